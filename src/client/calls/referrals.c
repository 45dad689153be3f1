/*
 * Sends a listing or a lookup to the leader, and follows its referral
 * (referrals.h).
 *
 * If the follower fails or falls silent, a listing goes to the leader again,
 * and a lookup is answered without the entries that follow it.  A follower that
 * is only busy is waited for, because its queue would otherwise move to the
 * leader.  All steps use the caller's struct cluster_call, so the caller can
 * cancel at any time.
 *
 * The client waits up to 15 s for a busy follower.  If the follower is behind
 * for 250 ms, fails, or answers no ping for 2 s, the client asks the leader
 * again.  It then declines referrals for a second, and for twice as long after
 * each further failure.  Listings that show what is cached always come from the
 * leader.
 */

#include "client/calls/referrals.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "client/internal.h"
#include "runtime/loop/timeout.h"

enum {
	CHECK_MS = 500,
	SILENT_MS = 2000,    /* a follower that answers no ping is given up */
	FOLLOWER_MS = 15000, /* timeout of a `page` call */
	DECLINE_FIRST_MS = 1000,
	DECLINE_MAX_MS = 300000,
};

struct referred {
	struct client *client;
	cluster_done_fn done;
	struct client_operation operation; /* its strings are in `strings` */
	uint64_t reports;                  /* when the referral came */
	/* While the follower is asked. */
	struct cluster_call *call;
	struct timer silence_check;
	uint64_t heard_ms, silent_ms;
	/* The leader's reply.  Its strings are in `reply_strings`. */
	union {
		struct list_reply list;
		struct lookup_reply lookup;
	} reply;
	char *reply_strings;
	char strings[];
};

/* Copies the bytes to *to, which it advances. */
static void move_bytes(schema_bytes *b, char **to)
{
	if (b->len)
		memcpy(*to, b->ptr, b->len);
	b->ptr = *to;
	*to += b->len;
}

static bool is_listing(const struct referred *r)
{
	return r->operation.method == RPC_MASTER_METHOD(list);
}

static void referred_finish(struct cluster_call *call, int code,
			    const void *reply)
{
	struct referred *r = call->how.context;

	r->done(call, code, reply);
	free(r->reply_strings);
	free(r);
}

static void ask_leader(struct cluster_call *call, struct referred *r,
		       cluster_done_fn done)
{
	const struct cluster_call_options how = {
		.target = CLUSTER_MASTER,
		.endless = r->operation.endless,
		.context = r,
	};

	cluster_send(&r->client->cluster, call, &how, r->operation.method,
		     &r->operation.request, done);
}

/* ---- the follower ---- */

/* The connection pings the follower while a call waits.  A handshake may be
 * queued behind those of a thousand other hosts, and has its own timeout. */
static void on_silence_check(struct timer *t)
{
	struct referred *r = container_of(t, struct referred, silence_check);
	struct rpc_pending *pending = &r->call->pending;
	const struct rpc_client *rpc = pending->client;

	if (r->call->wait != CLUSTER_WAIT_ANSWER) /* on_page() is due */
		return;
	if (rpc_client_heard_ms(rpc) != r->heard_ms && rpc_client_is_ready(rpc))
		r->silent_ms = 0;
	else if (!rpc_client_is_securing(rpc))
		r->silent_ms += CHECK_MS;
	r->heard_ms = rpc_client_heard_ms(rpc);
	if (r->silent_ms >= timeout_scaled(SILENT_MS))
		rpc_cancel(pending);
	else
		loop_timer_start(r->client->loop, t, CHECK_MS,
				 on_silence_check);
}

/* An error about the directory says nothing against the follower. */
static void note_result(struct client *c, const struct cluster_call *call,
			int code)
{
	const uint64_t now_ms = loop_now_ms(c->loop);
	struct referrals *r = &c->referrals;

	if (!code)
		r->decline_ms = 0;
	if (!code || now_ms < r->decline_until_ms ||
	    (call->heard && code == -ESTALE))
		return;
	r->decline_ms = r->decline_ms ? 2 * r->decline_ms : DECLINE_FIRST_MS;
	if (r->decline_ms > DECLINE_MAX_MS)
		r->decline_ms = DECLINE_MAX_MS;
	r->decline_until_ms = now_ms + r->decline_ms;
}

/* Gives the entries as the leader does; see LOOKUP_REQUEST. */
static void finish_lookup(struct cluster_call *call, struct referred *r,
			  schema_dirent_array entries)
{
	struct dirent *next = mem_array(entries.n + 1, sizeof(*next));
	size_t n = 0;

	for (size_t i = 0; i < entries.n; i++) {
		if (r->operation.request.lookup.session &&
		    S_ISDIR(entries.at[i].attr.mode))
			continue;
		next[n] = entries.at[i];
		next[n++].attr.version.len = 0;
	}
	r->reply.lookup.next = (schema_dirent_array){ next, n };
	call->heard = true;
	call->err.code = 0;
	call->err.msg[0] = '\0';
	referred_finish(call, 0, &r->reply.lookup);
	free(next);
}

static void on_page(struct cluster_call *call, int code, const void *reply)
{
	struct referred *r = call->how.context;
	const struct page_reply *page = reply;

	loop_timer_stop(&r->silence_check);
	if (code == -ECANCELED) {
		referred_finish(call, code, NULL);
		return;
	}
	note_result(r->client, call, code);
	if (r->reports != r->client->referrals.reports ||
	    (code && is_listing(r))) {
		/* A report to a new leader has lacked the referral's lease. */
		if (is_listing(r))
			r->operation.request.list.refer = false;
		else
			r->operation.request.lookup.refer = false;
		ask_leader(call, r, referred_finish);
	} else if (is_listing(r)) {
		r->reply.list.entries = page->entries;
		r->reply.list.more = page->more;
		referred_finish(call, 0, &r->reply.list);
	} else {
		finish_lookup(call, r,
			      code ? (schema_dirent_array){ 0 }
				   : page->entries);
	}
}

static void ask_follower(struct cluster_call *call, struct referred *r,
			 const struct referral *to, struct page_request req)
{
	const struct cluster_call_options how = {
		.target = CLUSTER_FOLLOWER,
		.follower =
			masters_member(&r->client->cluster.masters, to->member),
		.once = true,
		.answer_ms = timeout_scaled(FOLLOWER_MS),
		.context = r,
	};

	req.position = to->position;
	r->reports = r->client->referrals.reports;
	r->call = call;
	list_init(&r->silence_check.link);
	if (!how.follower) { /* no address of it is usable from this host */
		on_page(call, -EHOSTUNREACH, NULL);
		return;
	}
	r->heard_ms = rpc_client_heard_ms(how.follower);
	loop_timer_start(r->client->loop, &r->silence_check, CHECK_MS,
			 on_silence_check);
	cluster_send(&r->client->cluster, call, &how, RPC_MASTER_METHOD(page),
		     &req, on_page);
}

/* ---- the leader ---- */

static void on_listed(struct cluster_call *call, int code, const void *reply)
{
	struct referred *r = call->how.context;
	const struct list_request *req = &r->operation.request.list;
	const struct list_reply *p = reply;

	if (code || !p->referral.member) {
		referred_finish(call, code, reply);
		return;
	}
	r->reply.list = (struct list_reply){
		.id = p->id,
		.parent = p->parent,
		.change = p->change,
		.leased = p->leased,
		.mtime_ns = p->mtime_ns,
		.rename_position = p->rename_position,
		.transient_dirs = p->transient_dirs,
	};
	ask_follower(call, r, &p->referral,
		     (struct page_request){ .id = p->id,
					    .after = req->after,
					    .after_name = req->after_name,
					    .limit = req->limit });
}

static void on_looked_up(struct cluster_call *call, int code, const void *reply)
{
	struct referred *r = call->how.context;
	const struct lookup_request *req = &r->operation.request.lookup;
	const struct lookup_reply *p = reply;
	struct attr *attr = &r->reply.lookup.attr;
	char *to;

	if (code || !p->referral.member) {
		referred_finish(call, code, reply);
		return;
	}
	r->reply.lookup = (struct lookup_reply){ .attr = p->attr,
						 .change = p->change,
						 .leased = p->leased };
	to = r->reply_strings =
		mem_alloc(attr->version.len + attr->target.len + 1);
	move_bytes(&attr->version, &to);
	move_bytes(&attr->target, &to);
	ask_follower(call, r, &p->referral,
		     (struct page_request){ .id = req->parent,
					    .after_name = req->name,
					    .limit = req->next });
}

static struct referred *referred_new(struct client *c,
				     const struct client_operation *operation,
				     size_t string_bytes, cluster_done_fn done)
{
	struct referred *r = mem_alloc(sizeof(*r) + string_bytes);

	r->client = c;
	r->done = done;
	r->operation = *operation;
	return r;
}

static void note_renewal(struct referrals *r, const struct renew_request *req)
{
	if (req->held.len || (req->report && req->report != r->report))
		r->reports++;
	r->report = req->report;
}

bool referrals_run(struct client *c, struct cluster_call *call,
		   const struct client_operation *operation,
		   cluster_done_fn done)
{
	const struct lookup_request *lookup = &operation->request.lookup;
	const struct list_request *list = &operation->request.list;
	const struct rpc_method *method = operation->method;
	struct referred *r;
	char *to;

	if (method == RPC_MASTER_METHOD(renew))
		note_renewal(&c->referrals, &operation->request.renew);
	if (loop_now_ms(c->loop) < c->referrals.decline_until_ms)
		return false;
	if (method == RPC_MASTER_METHOD(list) && operation->may_refer) {
		r = referred_new(c, operation,
				 list->path.len + list->after_name.len, done);
		to = r->strings;
		move_bytes(&r->operation.request.list.path, &to);
		move_bytes(&r->operation.request.list.after_name, &to);
		r->operation.request.list.refer = true;
		ask_leader(call, r, on_listed);
	} else if (method == RPC_MASTER_METHOD(lookup) && lookup->next) {
		r = referred_new(c, operation, lookup->name.len, done);
		to = r->strings;
		move_bytes(&r->operation.request.lookup.name, &to);
		r->operation.request.lookup.refer = true;
		ask_leader(call, r, on_looked_up);
	} else {
		return false;
	}
	return true;
}
