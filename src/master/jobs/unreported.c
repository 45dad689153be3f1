/* The list of files for which a job awaits a block report (unreported.h). */
#include "master/jobs/unreported.h"

#include <stdlib.h>

#include "base/mem.h"

/* The next heartbeat may have been sent before the file was cached.  The one
 * after it is built only once that has been answered. */
#define HEARTBEATS_AWAITED 2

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
	    held_blocks_count(&known->blocks, f->file, f->worker) >= f->blocks)
		return false;
	return !holders_is_complete(&known->holders, f->file, f->worker);
}

size_t unreported_prune(struct unreported *u, const struct workers *w)
{
	size_t i, left = 0;

	for (i = 0; i < u->n; i++)
		if (is_awaited(&u->at[i], w))
			u->at[left++] = u->at[i];
	u->n = left;
	return left;
}

void unreported_add(struct unreported *u, const struct workers *w,
		    uint64_t file, uint32_t worker, uint32_t blocks)
{
	const struct known_worker *k = workers_get(w, worker);
	const struct unreported_file f = { file, k ? k->heartbeats : 0, worker,
					   blocks };

	if (!is_awaited(&f, w))
		return;
	if (u->n == u->capacity && unreported_prune(u, w) >= u->capacity / 2) {
		u->capacity = u->capacity ? 2 * u->capacity : 64;
		u->at = mem_resize(u->at, u->capacity, sizeof(*u->at));
	}
	u->at[u->n++] = f;
}

void unreported_clear(struct unreported *u)
{
	u->n = 0;
}

void unreported_close(struct unreported *u)
{
	free(u->at);
}
