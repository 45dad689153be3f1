/* Serves the `keep` call, with which a worker finds out which of its drafts
 * (the bytes of written files) it may delete or turn into cached files, and
 * `announce_readers`. */

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "master/serve/serve.h"

static bool is_our_cluster(const struct term *t, schema_bytes cluster)
{
	struct namespace_totals totals;

	namespace_totals(journal_namespace(t->o.journal), &totals);
	return cluster.len == sizeof(totals.uuid) &&
	       memcmp(cluster.ptr, totals.uuid, cluster.len) == 0;
}

void serve_keep(void *role, struct rpc_call *call, const void *request)
{
	const struct keep_request *req = request;
	const size_t n = req->drafts.n < KEEP_DRAFTS_MAX ? req->drafts.n
							 : KEEP_DRAFTS_MAX;
	struct keep_reply reply = { 0 };
	struct draft_info *unneeded, *d;
	struct file_info *cached;
	uint64_t removed[KEEP_DRAFTS_MAX];
	struct inode_view v;
	struct term *t = role;
	size_t i;

	if (!is_our_cluster(t, req->cluster)) {
		rpc_fail(call, -EPROTO, "the drafts belong to another cluster");
		return;
	}
	if (req->crowded) {
		persister_hurry(&t->persister, req->worker);
		replaced_crowded(&t->retention.replaced);
	}
	reply.unneeded.at = unneeded = mem_array(n + 1, sizeof(*unneeded));
	reply.cached.at = cached = mem_array(n + 1, sizeof(*cached));
	reply.removed.at = removed;
	for (i = 0; i < n; i++) {
		d = &unneeded[reply.unneeded.n];
		*d = req->drafts.at[i];
		if (d->open &&
		    namespace_get_ino(journal_namespace(t->o.journal), d->ino,
				      &v))
			removed[reply.removed.n++] = d->draft;
		if (!retention_may_release(&t->retention, req->worker, d,
					   &cached[reply.cached.n]))
			continue;
		reply.unneeded.n++;
		reply.cached.n += d->id != 0;
	}
	rpc_reply(call, &reply);
	free(unneeded);
	free(cached);
}

void serve_announce_readers(void *role, struct rpc_call *call,
			    const void *request)
{
	struct term *t = role;

	readers_announced(&t->retention.replaced.readers, request);
	rpc_reply(call, &(struct announce_readers_reply){ true });
}
