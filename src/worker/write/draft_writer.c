/*
 * Records which client or user writes a draft, so that no other can use it.
 *
 * This is the second of two defenses.  The first is that a draft's random id is
 * a secret: no reply to a client or user has the id of another's draft.  Only
 * that one protects a draft that was loaded from disk, replicated by a master
 * or written with the cluster key, since its writer is not recorded.
 */
#include "worker/write/draft.h"

struct draft_writer draft_writer_of(const struct rpc_call *call)
{
	const struct principal *p = rpc_call_principal(call);

	if (!principal_is_restricted(p))
		return (struct draft_writer){ 0 };
	return (struct draft_writer){
		.identity = p->identity,
		.token = p->token,
		.user = p->user,
		/* A user's uid may change while it writes. */
		.uid = p->has_uid && p->role != PRINCIPAL_USER
			       ? (uint64_t)p->uid + 1
			       : 0,
		.known = true,
	};
}

static bool draft_writer_admits(const struct draft_writer *recorded,
				const struct draft_writer *caller)
{
	return !recorded || !recorded->known ||
	       (recorded->identity == caller->identity &&
		recorded->token == caller->token &&
		recorded->user == caller->user && recorded->uid == caller->uid);
}

bool drafts_admit(const struct drafts *drafts, const struct rpc_call *call,
		  uint64_t draft, uint64_t ino)
{
	const struct worker_draft *d = map_get(&drafts->by_id, draft);
	const struct draft_writer caller = draft_writer_of(call);
	struct store_draft_state st;

	if (ino && store_draft_state(drafts->store, draft, &st) &&
	    st.ino != ino)
		return false;
	return draft_writer_admits(d ? &d->writer : NULL, &caller) &&
	       draft_writer_admits(spill_writer(drafts, draft), &caller);
}
