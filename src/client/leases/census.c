/* Implements census.h.  An answer is sent once.  If it is lost, the leader asks
 * again. */
#include "client/leases/census.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "client/internal.h"
#include "runtime/system/held_dirs.h"

#define LOG_MODULE "client"
#include "runtime/report/log.h"

enum { PAUSE_FACTOR = 19, RETRY_MS = 60000, PATH_BYTES_MAX = 256 << 10 };

enum taker_state { TAKER_IDLE, TAKER_SEARCHING, TAKER_DONE, TAKER_ABANDONED };

struct census_taker {
	struct client *client;
	enum taker_state state;
	uint64_t number, began_ms, next_ms;
	bool warned;

	/* These belong to the disk thread during a search. */
	struct task task;
	struct held_dirs found;
	uint64_t *ids;
	schema_bytes *paths;
	struct err err;
};

struct census_taker *census_taker_new(struct client *c)
{
	struct census_taker *t = mem_alloc(sizeof(*t));

	t->client = c;
	return t;
}

void census_taker_free(struct census_taker *t)
{
	if (t->state == TAKER_SEARCHING) {
		t->state = TAKER_ABANDONED;
		return;
	}
	held_dirs_close(&t->found);
	free(t->ids);
	free(t->paths);
	free(t);
}

static ssize_t census_taker_search(struct task *task)
{
	struct census_taker *t = container_of(task, struct census_taker, task);
	struct held_dirs *h = &t->found;
	const struct map_slot *slot;
	size_t at = 0, bytes = 0;
	int rv;

	held_dirs_close(h);
	rv = held_dirs_find(h, &t->err);
	if (rv)
		return rv;
	t->ids = mem_resize(t->ids, h->inos.used + 1, sizeof(*t->ids));
	t->paths = mem_resize(t->paths, h->n_paths + 1, sizeof(*t->paths));
	for (size_t i = 0; (slot = map_next(&h->inos, &at)); i++)
		t->ids[i] = slot->key;
	for (size_t i = 0; i < h->n_paths; i++) {
		t->paths[i] =
			(schema_bytes){ h->paths[i], strlen(h->paths[i]) };
		bytes += t->paths[i].len;
	}
	if (h->inos.used + h->n_paths > CENSUS_MAX || bytes > PATH_BYTES_MAX)
		return err_set(&t->err, -E2BIG, "too many are in use");
	return 0;
}

static void census_taker_on_searched(struct task *task)
{
	struct census_taker *t = container_of(task, struct census_taker, task);
	uint64_t now_ms;

	if (t->state == TAKER_ABANDONED) {
		census_taker_free(t);
		return;
	}
	now_ms = loop_now_ms(t->client->loop);
	t->next_ms = now_ms + PAUSE_FACTOR * (now_ms - t->began_ms);
	if (task->status)
		t->next_ms += RETRY_MS;
	t->state = task->status ? TAKER_IDLE : TAKER_DONE;
	if (task->status && !t->warned)
		log_warn("cannot find the directories in use, so the master "
			 "cannot forget visited ones",
			 "error=\"%s\"", t->err.msg);
	t->warned = task->status != 0;
}

void census_taker_ask(struct census_taker *t, uint64_t number)
{
	struct client *c = t->client;

	if (!number || !c->disk || t->state != TAKER_IDLE ||
	    loop_now_ms(c->loop) < t->next_ms)
		return;
	t->state = TAKER_SEARCHING;
	t->number = number;
	t->began_ms = loop_now_ms(c->loop);
	workpool_submit(c->disk, c->loop, &t->task, census_taker_search,
			census_taker_on_searched);
}

void census_taker_answer(struct census_taker *t, struct renew_request *req)
{
	if (t->state != TAKER_DONE)
		return;
	t->state = TAKER_IDLE;
	req->census = t->number;
	req->held_dirs = (schema_u64_array){ t->ids, t->found.inos.used };
	req->held_paths = (schema_bytes_array){ t->paths, t->found.n_paths };
}
