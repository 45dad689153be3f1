/*
 * The worker's rules for clients and users.
 *
 * A call about a file needs a ticket for it (security/ticket_needs.h).  The
 * ticket is checked before anything else, so a refusal does not show whether
 * the file exists.  A call about a draft must come from the draft's writer.
 *
 * Reports that list many files or drafts are not refused.  The entries to which
 * the caller has no right are left out.
 */
#include "worker/guard.h"

#include <errno.h>
#include <stdlib.h>

#include "base/mem.h"
#include "runtime/report/metrics.h"
#include "security/ticket.h"
#include "security/ticket_needs.h"
#include "worker/state.h"

/* Twice what clients send.  It bounds the time and the reply of one call. */
#define REPORT_FILES_MAX 8192

/* A session's principal never changes, and the session ends if the worker joins
 * another cluster. */
struct guard_session {
	struct ticket_signer *signer;
	uint64_t generation; /* of the credential when `signer` was made */
};

/* Returns NULL while the worker cannot check tickets. */
static struct ticket_signer *guard_signer(struct worker *w,
					  const struct rpc_call *call)
{
	const uint64_t number = rpc_session_number(rpc_call_session(call));
	struct guard_session *s = map_get(&w->guard.sessions, number);
	struct credential *credential = w->guard.credential;
	uint64_t generation;

	if (!credential || !store_is_bound(w->env.store))
		return NULL;
	if (!s) {
		s = mem_alloc(sizeof(*s));
		map_put(&w->guard.sessions, number, s);
	}
	generation = credential_generation(credential);
	if (!s->signer || s->generation != generation) {
		ticket_signer_free(s->signer);
		s->generation = generation;
		s->signer = ticket_signer_new(credential,
					      store_cluster(w->env.store),
					      rpc_call_principal(call));
	}
	return s->signer;
}

static void guard_session_free(struct guard_session *s)
{
	if (s)
		ticket_signer_free(s->signer);
	free(s);
}

void guard_session_ended(struct guard *g, const struct rpc_session *s)
{
	guard_session_free(map_remove(&g->sessions, rpc_session_number(s)));
}

void guard_close(struct guard *g)
{
	struct map_slot *slot;
	size_t at = 0;

	while ((slot = map_next(&g->sessions, &at)))
		guard_session_free(slot->value);
	map_close(&g->sessions);
}

/* ---- reports ---- */

/* The result of checking a report. */
struct guard_report {
	schema_u64_array allowed[TICKET_GROUPS];
	schema_ticket_array changed; /* renewed or refused tickets */
	uint64_t *ids;
	struct ticket *tickets;
};

static void guard_check_report(struct ticket_signer *signer,
			       const struct ticket_needs *needs,
			       struct guard_report *r)
{
	size_t next = 0, n_allowed = 0;
	struct ticket t;
	uint64_t shown;

	*r = (struct guard_report){
		.ids = mem_array(needs->n + 1, sizeof(*r->ids)),
		.tickets = mem_array(needs->n + 1, sizeof(*r->tickets)),
	};
	r->changed.at = r->tickets;
	for (unsigned g = 0; g < TICKET_GROUPS; g++) {
		r->allowed[g].at = r->ids + n_allowed;
		for (size_t i = 0; i < needs->groups[g].ids.n; i++) {
			t = ticket_needs_get(needs, next++);
			shown = t.mac;
			t.mac = ticket_check(signer, t.right, t.id, shown);
			if (t.mac) {
				r->ids[n_allowed++] = t.id;
				r->allowed[g].n++;
			}
			if (needs->groups[g].held && (!t.mac || t.mac != shown))
				r->tickets[r->changed.n++] = t;
		}
	}
}

static void guard_serve_report(struct worker *w, struct rpc_call *call,
			       unsigned number, const void *request,
			       const struct ticket_needs *needs)
{
	struct ticket_signer *signer = guard_signer(w, call);
	struct release_request release;
	struct stale_request stale;
	struct guard_report r;

	if (needs->n > REPORT_FILES_MAX) {
		rpc_fail(call, -E2BIG, "a report may name at most %d files",
			 REPORT_FILES_MAX);
		return;
	}
	guard_check_report(signer, needs, &r);
	if (number == WORKER_CALL_release) {
		release = *(const struct release_request *)request;
		release.opened = r.allowed[0];
		release.in_use = r.allowed[1];
		release.used = r.allowed[3];
		serve_release(&w->reads, call, &release, r.changed);
	} else {
		stale = *(const struct stale_request *)request;
		stale.in_use = r.allowed[0];
		/* A version that another client keeps open must be named by
		 * this one too, or its ticket is not renewed. */
		serve_stale(&w->fetcher, call, &stale, r.changed,
			    ticket_keys_are_rotating(signer));
	}
	free(r.ids);
	free(r.tickets);
}

/* Stores the caller's own drafts in `room`. */
static schema_u64_array guard_own_drafts(struct worker *w,
					 const struct rpc_call *call,
					 schema_u64_array drafts,
					 uint64_t *room)
{
	size_t n = 0;

	for (size_t i = 0; i < drafts.n; i++)
		if (drafts_admit(&w->drafts, call, drafts.at[i], 0))
			room[n++] = drafts.at[i];
	return (schema_u64_array){ room, n };
}

static void guard_serve_draft_use(struct worker *w, struct rpc_call *call,
				  const struct draft_use_request *req)
{
	uint64_t *room =
		mem_array(req->open.n + req->closed.n + 1, sizeof(*room));
	const struct draft_use_request own = {
		.open = guard_own_drafts(w, call, req->open, room),
		.closed = guard_own_drafts(w, call, req->closed,
					   room + req->open.n),
	};

	serve_draft_use(&w->drafts, call, &own);
	free(room);
}

/* ---- other calls ---- */

static int guard_check_tickets(struct worker *w, const struct rpc_call *call,
			       const struct ticket_needs *needs,
			       struct err *err)
{
	struct ticket_signer *signer = guard_signer(w, call);
	struct ticket t;

	/* Clients retry after this code. */
	if (!signer)
		return err_set(err, -ESHUTDOWN,
			       "the worker cannot check tickets until it has "
			       "reached a master");
	for (size_t i = 0; i < needs->n; i++) {
		t = ticket_needs_get(needs, i);
		if (ticket_check(signer, t.right, t.id, t.mac))
			continue;
		metric_add(METRIC_tickets_refused, 1);
		return err_set(err, ERR_NO_TICKET,
			       "the call has no valid ticket to %s the file",
			       t.right == TICKET_READ ? "read" : "write");
	}
	return 0;
}

static int guard_check_draft(struct worker *w, const struct rpc_call *call,
			     uint64_t draft, uint64_t ino, struct err *err)
{
	if (drafts_admit(&w->drafts, call, draft, ino))
		return 0;
	return err_set(err, -EACCES, "the draft belongs to another writer");
}

static int guard_refuse_peer_fields(bool present, struct err *err)
{
	if (!present)
		return 0;
	return err_set(err, -EACCES,
		       "the request has fields that only workers may set");
}

#define REQUEST(name) ((const struct name##_request *)request)

/* The rule for each call, apart from its tickets. */
static int guard_check_rule(struct worker *w, const struct rpc_call *call,
			    unsigned number, const void *request,
			    struct err *err)
{
	switch (number) {
	case WORKER_CALL_open:
	case WORKER_CALL_explain:
	case WORKER_CALL_known_set:
		return 0;
	case WORKER_CALL_read:
		return guard_refuse_peer_fields(
			REQUEST(read)->asker || REQUEST(read)->range ||
				REQUEST(read)->sent || REQUEST(read)->copy_for,
			err);
	case WORKER_CALL_fetch_ahead:
		return guard_refuse_peer_fields(
			REQUEST(fetch_ahead)->stream_at ||
				REQUEST(fetch_ahead)->window,
			err);
	case WORKER_CALL_draft_write:
		return guard_check_draft(w, call, REQUEST(draft_write)->draft,
					 REQUEST(draft_write)->ino, err);
	case WORKER_CALL_draft_copy:
		if (REQUEST(draft_copy)->from.workers.n > DURABLE_MAX)
			return err_set(err, -EINVAL,
				       "a draft has at most %d workers",
				       DURABLE_MAX);
		return guard_check_draft(w, call,
					 REQUEST(draft_copy)->from.draft,
					 REQUEST(draft_copy)->ino, err);
	case WORKER_CALL_draft_read:
		return guard_check_draft(w, call, REQUEST(draft_read)->draft, 0,
					 err);
	case WORKER_CALL_draft_edits:
		return guard_check_draft(w, call, REQUEST(draft_edits)->draft,
					 0, err);
	default:
		return err_set(err, -EACCES,
			       "clients and users may not make the call %s: "
			       "use the cluster key",
			       worker_call_name(number));
	}
}

void guard_serve(struct worker *w, struct rpc_call *call, unsigned number,
		 const void *request, rpc_handler handler)
{
	const enum rpc_role role = rpc_call_peer(call)->role;
	struct ticket_needs needs;
	const bool has_tickets = ticket_needs_of(number, request, &needs);
	struct err err;

	/* Handlers favor these two roles, and the peer chooses its role. */
	if (role == RPC_MASTER || role == RPC_WORKER)
		rpc_fail(call, -EACCES,
			 "a client or user may not act as a master or worker");
	else if (number == WORKER_CALL_release || number == WORKER_CALL_stale)
		guard_serve_report(w, call, number, request, &needs);
	else if (number == WORKER_CALL_draft_use)
		guard_serve_draft_use(w, call, request);
	else if ((has_tickets && guard_check_tickets(w, call, &needs, &err)) ||
		 guard_check_rule(w, call, number, request, &err))
		rpc_fail_err(call, err.code, &err);
	else
		handler(w, call, request);
}
