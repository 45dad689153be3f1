/* The list of files for which a job awaits a block report (unreported.h). */
#include "master/jobs/unreported.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"

/* The next heartbeat may have been sent before the file was cached.  The one
 * after it is built only once that has been answered. */
#define HEARTBEATS_AWAITED 2

#define PRUNE_FILES 16384 /* per call of unreported_prune() */

struct unreported_file {
	uint64_t file;
	uint64_t
		heartbeats; /* the worker's count when it had cached the file */
	uint32_t worker;
	uint32_t blocks; /* as in unreported_add() */
};

static bool is_awaited(const struct unreported_file *f, const struct workers *w)
{
	const struct known_worker *k = workers_get(w, f->worker);
	const struct reports *known = w->o.reports;

	if (!k || !k->live ||
	    k->heartbeats >= f->heartbeats + HEARTBEATS_AWAITED)
		return false;
	if (f->blocks &&
	    held_blocks_of(&known->blocks, f->file, f->worker).n >= f->blocks)
		return false;
	return !holders_is_complete(&known->holders, f->file, f->worker);
}

/* A file that is still awaited hides later ones only for two heartbeats. */
static void drop_oldest(struct unreported *u, const struct workers *w,
			size_t most)
{
	while (most-- && u->first < u->n && !is_awaited(&u->at[u->first], w))
		u->first++;
}

bool unreported_prune(struct unreported *u, const struct workers *w)
{
	drop_oldest(u, w, PRUNE_FILES);
	return u->first < u->n;
}

void unreported_add(struct unreported *u, const struct workers *w,
		    uint64_t file, uint32_t worker, uint32_t blocks)
{
	const struct known_worker *k = workers_get(w, worker);
	const struct unreported_file f = { file, k ? k->heartbeats : 0, worker,
					   blocks };

	drop_oldest(u, w, 2);
	if (!is_awaited(&f, w))
		return;
	if (u->n == u->capacity && u->first > u->n / 2) {
		u->n -= u->first;
		memmove(u->at, u->at + u->first, u->n * sizeof(*u->at));
		u->first = 0;
	} else if (u->n == u->capacity) {
		u->capacity = u->capacity ? 2 * u->capacity : 64;
		u->at = mem_resize(u->at, u->capacity, sizeof(*u->at));
	}
	u->at[u->n++] = f;
}

void unreported_clear(struct unreported *u)
{
	u->first = u->n = 0;
}

void unreported_close(struct unreported *u)
{
	free(u->at);
}
