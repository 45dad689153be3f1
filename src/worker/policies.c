/*
 * Serves the `heed` call, which applies changed pin, quota and replication
 * policies to cached files.
 *
 * A policy is stored both in a file's metadata entry and with its cached bytes,
 * so both are updated.  The master lists only the files that are cached here.
 * The policies of other files are looked up again before their next fetch.
 * In a job, it also lists the files whose paths or versions may have changed.
 */

#include "worker/state.h"

void serve_heed(void *role, struct rpc_call *call, const void *request)
{
	const struct heed_request *req = request;
	struct heed_reply reply = { 0 };
	struct store_rules rules;
	struct worker *w = role;
	struct file *f;
	size_t i;

	if (req->others) {
		files_note_policy_change(&w->fetcher);
		fetches_forget_never_cached(&w->fetcher);
	}
	for (i = 0; i < req->ids.n && i < req->rules.n; i++) {
		rules = file_rules(&req->rules.at[i]);
		f = file_find(&w->fetcher, req->ids.at[i]);
		if (f)
			f->rules = rules;
		if (!store_set_rules(w->env.store, req->ids.at[i], &rules))
			continue;
		reply.files++;
		if (rules.pinned || rules.partial)
			replicas_update_role(&w->replicas, req->ids.at[i]);
	}
	saves_note_moved(&w->drafts.saves, req->ids);
	rpc_reply(call, &reply);
}
