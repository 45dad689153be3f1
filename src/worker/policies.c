/*
 * Answers the call `heed`: what people say of files has changed.
 *
 * Rules come with the info of a file, and are kept with what is cached of it;
 * so both are told.  The master names only files that are cached here; the
 * rules of others are asked for again before their next fetch.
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

	if (req->others)
		files_note_policy_change(&w->fetcher);
	for (i = 0; i < req->ids.n && i < req->rules.n; i++) {
		copies_ruled(&w->replicator, req->ids.at[i], &req->rules.at[i]);
		rules = file_rules(&req->rules.at[i]);
		f = file_find(&w->fetcher, req->ids.at[i]);
		if (f)
			f->rules = rules;
		if (!store_set_rules(w->env.store, req->ids.at[i], &rules))
			continue;
		reply.files++;
		if (rules.pinned)
			pins_look_at(&w->replicator, req->ids.at[i]);
	}
	rpc_reply(call, &reply);
}
