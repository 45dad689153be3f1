/*
 * Serves the calls about cache space for unpersisted writes (wire/retention.h).
 *
 * `space` reports how many bytes a writer can still write, for statfs(2).
 * `draft_mounts` returns the mounts of files, so that a worker can limit the
 * space that each mount uses.
 */

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "core/namespace/changes/scratch.h"
#include "core/namespace/policy/rules.h"
#include "master/metadata/own_options.h"
#include "master/metadata/write_plan.h"
#include "master/serve/serve.h"

/* A worker with less free space counts as full. */
#define USABLE_BYTES (UINT64_C(1) << 20)

/* Scratch files must leave space for the writes to other mounts, so their mount
 * counts too.  The caller frees the array. */
static uint32_t *writable_mounts(const struct namespace *ns, size_t *n)
{
	struct mount_view m = { 0 };
	uint32_t *ids = NULL;

	*n = 0;
	while (namespace_next_mount(ns, m.id, &m) == 0) {
		const struct own_options own = own_options_of(ns, m.id);

		if (!own.writable && !own.has_scratch)
			continue;
		ids = mem_resize(ids, *n + 1, sizeof(*ids));
		ids[(*n)++] = m.id;
	}
	return ids;
}

/* The bytes in drafts that will be freed even if no file is removed. */
static uint64_t space_to_be_freed(const struct term *t)
{
	const struct namespace *ns = journal_namespace(t->o.journal);

	return backlog_without_scratch(ns, NAMESPACE_ROOT).bytes +
	       t->retention.replaced.draft_bytes;
}

void serve_draft_mounts(void *role, struct rpc_call *call, const void *request)
{
	const struct draft_mounts_request *req = request;
	const struct term *t = role;
	const struct namespace *ns = journal_namespace(t->o.journal);
	struct draft_mounts_reply reply = { 0 };
	uint32_t *mounts, *writable, *stalled;
	struct inode_view v;
	size_t i;

	reply.mounts.n =
		req->inos.n < KEEP_DRAFTS_MAX ? req->inos.n : KEEP_DRAFTS_MAX;
	reply.mounts.at = mounts =
		mem_array(reply.mounts.n + 1, sizeof(*mounts));
	for (i = 0; i < reply.mounts.n; i++)
		if (namespace_get_ino(ns, req->inos.at[i], &v) == 0)
			mounts[i] = v.mount;
	reply.writable.at = writable = writable_mounts(ns, &reply.writable.n);
	reply.stalled.at = stalled =
		mem_array(reply.writable.n + 1, sizeof(*stalled));
	for (i = 0; i < reply.writable.n; i++)
		if (persister_is_stalled(&t->persister, writable[i]))
			stalled[reply.stalled.n++] = writable[i];
	reply.frees_nothing =
		scratch_is_enabled(ns) && space_to_be_freed(t) < USABLE_BYTES;
	rpc_reply(call, &reply);
	free(mounts);
	free(writable);
	free(stalled);
}

/* A mount's use of the workers' space for drafts. */
struct mount_use {
	bool shares;    /* with another writable mount */
	uint64_t bytes; /* unpersisted, in the whole cluster */
};

/* Files of mounts below it count too, so this errs on the safe side. */
static struct mount_use use_of_mount(const struct namespace *ns, uint32_t mount)
{
	struct mount_view m = { .root = NAMESPACE_ROOT };
	size_t n;
	uint32_t *writable = writable_mounts(ns, &n);
	struct mount_use use = { n > 1, 0 };

	if (!mount || namespace_mount(ns, mount, &m) == 0)
		use.bytes = backlog_below(ns, m.root).bytes;
	free(writable);
	return use;
}

static uint64_t available_on(const struct known_worker *k, struct mount_use use)
{
	const uint64_t own =
		use.bytes < k->draft_bytes ? use.bytes : k->draft_bytes;
	const uint64_t limit = MOUNT_SHARE * k->draft_free;

	if (!use.shares)
		return k->draft_free;
	return limit > own ? (limit - own) / (MOUNT_SHARE + 1) : 0;
}

/*
 * A file is written to the worker on the writer's host, so the sum over the
 * cluster would promise too much.  If there is no such worker, and for further
 * replicas, any other worker that is not full may be chosen, so the one with
 * the least free space counts.
 */
static uint64_t available_for(const struct term *t, schema_str host,
			      struct mount_use use, unsigned durable)
{
	uint64_t local = UINT64_MAX, other = UINT64_MAX, bytes;
	const struct known_worker *k;
	schema_str its_host;
	size_t i;

	for (i = 0; i < t->workers.n; i++) {
		k = t->workers.at[i];
		if (!k->live || !workers_weight(k))
			continue;
		bytes = available_on(k, use);
		its_host = str_of(k->host);
		if (local == UINT64_MAX && schema_str_same(&its_host, &host))
			local = bytes;
		else if (bytes >= USABLE_BYTES && bytes < other)
			other = bytes;
	}
	if (local == UINT64_MAX || local < USABLE_BYTES)
		return other != UINT64_MAX   ? other
		       : local != UINT64_MAX ? local
					     : 0;
	return durable > 1 && other < local ? other : local;
}

static void space_add_quota(struct space_reply *reply,
			    const struct namespace *ns, uint64_t id)
{
	struct rules rules;

	if (namespace_rules(ns, id, &rules) || !rules.quota)
		return;
	reply->quota = rules.quota;
	reply->unpersisted = backlog_below(ns, rules.quota_dir).bytes;
}

void serve_space(void *role, struct rpc_call *call, const void *request)
{
	const struct space_request *req = request;
	const struct term *t = role;
	const struct namespace *ns = journal_namespace(t->o.journal);
	struct write_plan plan = { 0 };
	struct space_reply reply = { 0 };
	struct namespace_totals totals;
	struct inode_view v;
	size_t i;

	for (i = 0; i < t->workers.n; i++) {
		if (!t->workers.at[i]->live)
			continue;
		reply.capacity += t->workers.at[i]->capacity;
		reply.used += t->workers.at[i]->used;
	}
	/* fstatfs(2) works on a removed file too. */
	if (namespace_get_ino(ns, req->ino, &v) == 0) {
		plan = write_plan_of(ns, &v, t->o.durable);
		space_add_quota(&reply, ns, v.id);
	} else {
		v.mount = 0;
	}
	reply.available = available_for(t, req->host, use_of_mount(ns, v.mount),
					plan.durable);
	if (plan.quota && plan.quota < reply.available)
		reply.available = plan.quota;
	namespace_totals(ns, &totals);
	reply.inodes = totals.inodes;
	rpc_reply(call, &reply);
}
