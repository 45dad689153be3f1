/*
 * Who holds which descriptor.
 *
 * A session holds a file or not, however often it opened it; what it holds ends
 * with a release or with the session.
 */

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "worker/read/reads.h"

struct held {
	struct rpc_session *session;
	struct map files; /* id -> this */
};

/* Ids that the store wants back, on their way to the loop. */
struct let_go {
	struct reads *reads;
	struct task task;
	size_t n;
	uint64_t ids[];
};

static uint64_t key_of(const struct rpc_session *s)
{
	return (uint64_t)(uintptr_t)s;
}

int grant_take(struct reads *reads, struct rpc_session *s, uint64_t file,
	       bool check)
{
	struct held *h = map_get(&reads->grants.sessions, key_of(s));
	int fd;

	if (first_reads_awaits(reads->loads, file))
		return -EBUSY;
	fd = check ? store_grant(reads->store, file)
		   : store_try_grant(reads->store, file);
	if (fd < 0)
		return fd;
	if (!h) {
		h = mem_alloc(sizeof(*h));
		h->session = s;
		map_put(&reads->grants.sessions, key_of(s), h);
	}
	if (map_put(&h->files, file, h))
		store_release(reads->store, file);
	return fd;
}

bool grant_release(struct reads *reads, struct rpc_session *s, uint64_t file)
{
	struct held *h = map_get(&reads->grants.sessions, key_of(s));
	const uint64_t ids[] = { file, store_replica_id(file) };
	bool held = false;

	for (size_t i = 0; h && i < ARRAY_SIZE(ids); i++) {
		if (!map_remove(&h->files, ids[i]))
			continue;
		mappings_check(reads, ids[i]);
		store_release(reads->store, ids[i]);
		held = true;
	}
	return held;
}

static void free_held(struct reads *reads, struct held *h)
{
	struct map_slot *slot;
	size_t at = 0;

	while ((slot = map_next(&h->files, &at))) {
		mappings_check_later(reads, slot->key);
		store_release(reads->store, slot->key);
	}
	map_close(&h->files);
	free(h);
}

void grants_session_ended(struct reads *reads, struct rpc_session *s)
{
	struct held *h = map_remove(&reads->grants.sessions, key_of(s));

	if (h)
		free_held(reads, h);
}

static void notify(struct held *h, const uint64_t *ids, size_t n, bool for_room)
{
	const struct let_go_notice notice = { .ids = { ids, n },
					      .for_room = for_room };
	msgpack_sbuffer buf;
	msgpack_packer pk;

	msgpack_sbuffer_init(&buf);
	msgpack_packer_init(&pk, &buf, msgpack_sbuffer_write);
	let_go_notice_encode(&notice, &pk);
	rpc_notify(h->session, WORKER_NOTICE_let_go, buf.data, buf.size);
	msgpack_sbuffer_destroy(&buf);
}

/* Whether the copy that was granted is the one that the store still serves.  It
 * grants no other while one that it has dropped is held. */
static bool is_still_cached(struct reads *reads, uint64_t file)
{
	struct store_file_state st;

	return store_file_state(reads->store, file, &st) == 0 && st.granted &&
	       !in_use_is_stale(reads->fetcher, file);
}

static void ask(struct held *h, const struct let_go *l)
{
	uint64_t *ids = mem_array(l->n, sizeof(*ids));
	size_t i, n_gone = 0, first_cached = l->n;

	for (i = 0; i < l->n; i++) {
		if (!map_get(&h->files, l->ids[i]))
			continue;
		if (is_still_cached(l->reads, l->ids[i]))
			ids[--first_cached] = store_file_id(l->ids[i]);
		else
			ids[n_gone++] = store_file_id(l->ids[i]);
	}
	if (n_gone)
		notify(h, ids, n_gone, false);
	if (first_cached < l->n)
		notify(h, ids + first_cached, l->n - first_cached, true);
	free(ids);
}

static void on_let_go(struct task *t)
{
	struct let_go *l = container_of(t, struct let_go, task);
	struct reads *reads = l->reads;
	struct map_slot *slot;
	size_t at = 0;

	while ((slot = map_next(&reads->grants.sessions, &at)))
		ask(slot->value, l);
	free(l);
}

void grants_recall(void *owner, const uint64_t *files, size_t n)
{
	struct reads *reads = owner;
	struct let_go *l = mem_alloc(sizeof(*l) + n * sizeof(*files));

	l->reads = reads;
	l->n = n;
	memcpy(l->ids, files, n * sizeof(*files));
	loop_post(reads->loop, &l->task, on_let_go);
}

void grants_close(struct reads *reads)
{
	struct map_slot *slot;
	size_t at = 0;

	while ((slot = map_next(&reads->grants.sessions, &at)))
		free_held(reads, slot->value);
	map_close(&reads->grants.sessions);
}
