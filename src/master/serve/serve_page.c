/*
 * Refers clients to followers, and serves their `page` calls (serve_page.h).
 *
 * A follower queues these calls and sends one full page in each loop iteration,
 * so that a thousand of them delay neither its part in the journal nor the TLS
 * handshakes of further clients.
 *
 * Known race: a program that sends this call directly to a follower can list a
 * directory for a second after it has lost the right to.
 */
#include "master/serve/serve_page.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "master/serve/serve.h"
#include "runtime/loop/timeout.h"
#include "runtime/report/metrics.h"

enum {
	FOLLOWERS_MAX = 16,
	/* A master that has been silent for so long is out of contact. */
	SILENT_MS = 1000,
	BEHIND_ENTRIES = 64, /* a follower that lacks more gets no referrals */
	/* A follower learns of a commit with the leader's next message, which
	 * comes within 50 ms. */
	CATCH_UP_MS = 250,
	TURN_ENTRIES = LIST_MAX,
	TURN_PAUSE_MS = 1, /* while all calls wait for the journal */
};

int page_first(const struct namespace *ns, uint64_t dir, uint64_t after,
	       schema_bytes after_name, struct inode_view *out)
{
	return after_name.len ? namespace_next_name(ns, dir, after_name.ptr,
						    after_name.len, out)
			      : namespace_next(ns, dir, after, out);
}

struct dirent dirent_of(const struct inode_view *v, struct attr attr)
{
	return (struct dirent){
		.name = v->name,
		.attr = attr,
		.cursor = v->file_id == v->id ? 0 : v->id,
	};
}

size_t dirent_bytes(const struct dirent *e)
{
	return 120 + e->name.len + e->attr.version.len + e->attr.target.len;
}

static bool is_complete(const struct inode_view *dir)
{
	return S_ISDIR(dir->mode) && (!dir->mount || dir->complete_ms);
}

/* ---- the leader ---- */

bool page_dirs_are_transient(const struct term *t)
{
	return t->forgetter.released ||
	       memory_limit_reached(&t->loader.memory,
				    MEMORY_TRANSIENT_DIRECTORIES);
}

static bool may_serve(const struct master *m, const struct journal_member *f,
		      uint64_t index)
{
	return !f->self && f->votes && f->index + BEHIND_ENTRIES >= index &&
	       peers_silent_ms(m->peers, f->id) < timeout_scaled(SILENT_MS) &&
	       *member_addresses(&m->roster, f);
}

/* A connection keeps its follower, so a client needs to connect to only one. */
static struct referral choose_follower(struct term *t, uint64_t connection)
{
	const struct master *m = t->o.owner;
	struct journal_member followers[FOLLOWERS_MAX], *f;
	struct journal_numbers numbers;
	unsigned n = 0;

	journal_numbers(m->journal, &numbers);
	for (unsigned i = 0;
	     n < FOLLOWERS_MAX && journal_member(m->journal, i, &followers[n]);
	     i++)
		n += may_serve(m, &followers[n], numbers.index);
	if (!n)
		return (struct referral){ 0 };
	/* Connections may be numbered in strides. */
	f = &followers[(connection * UINT64_C(0x9e3779b97f4a7c15) >> 32) * n >>
		       32];
	metric_add(METRIC_referrals, 1);
	return (struct referral){
		.member = f->id,
		.position = sessions_position(&t->sessions),
	};
}

/* The directory's time makes it a new page when names come or go. */
struct referral page_refer(struct term *t, struct rpc_call *call,
			   const struct inode_view *dir, uint64_t first)
{
	const uint64_t connection = rpc_session_number(rpc_call_session(call));
	const uint64_t page = (first ? first : ~dir->id) + 3 * dir->mtime_ns;
	const struct master *m = t->o.owner;

	if (t->state != TERM_SERVES || !is_complete(dir) ||
	    roster_is_single(&m->roster) ||
	    !page_demand_note(&t->page_demand, page, connection,
			      loop_now_ms(t->o.loop)))
		return (struct referral){ 0 };
	return choose_follower(t, connection);
}

/* ---- a follower ---- */

struct page_call {
	struct list link;
	struct rpc_call *call;
	const struct page_request *req;
	page_turn_fn turn;
	uint64_t deadline_ms; /* for reaching the position */
};

/* Without a leader, it would check access by ever older rights. */
static bool is_in_contact(const struct master *m)
{
	struct journal_member member;

	if (m->stopped || m->removed || !m->leader ||
	    !journal_has_caught_up(m->journal))
		return false;
	for (unsigned i = 0; journal_member(m->journal, i, &member); i++)
		if (member.leads)
			return peers_silent_ms(m->peers, member.id) <
			       timeout_scaled(SILENT_MS);
	return false;
}

static void on_page_turn(struct timer *timer)
{
	struct master *m = container_of(timer, struct master, page_turn);
	const bool in_contact = is_in_contact(m);
	struct namespace_totals totals = { 0 };
	struct list *l, *next;
	struct page_call *c;
	size_t entries = 0;

	if (in_contact)
		namespace_totals(journal_namespace(m->journal), &totals);
	for (l = m->page_calls.next;
	     l != &m->page_calls && entries < TURN_ENTRIES; l = next) {
		next = l->next;
		c = list_entry(l, struct page_call, link);
		if (in_contact && totals.change >= c->req->position) {
			entries += page_limit(c->req->limit);
			c->turn(m, c->call, c->req);
		} else if (in_contact &&
			   loop_now_ms(m->o.loop) < c->deadline_ms) {
			continue;
		} else {
			rpc_fail(c->call, -EAGAIN,
				 "this master lags behind the leader: list the "
				 "directory at the leader");
		}
		list_remove(l);
		free(c);
	}
	if (!list_empty(&m->page_calls))
		loop_timer_start(m->o.loop, timer, entries ? 0 : TURN_PAUSE_MS,
				 on_page_turn);
}

void page_wait(struct master *m, struct rpc_call *call,
	       const struct page_request *req, page_turn_fn turn)
{
	struct page_call *c = mem_alloc(sizeof(*c));

	c->call = call;
	c->req = req;
	c->turn = turn;
	c->deadline_ms = loop_now_ms(m->o.loop) + CATCH_UP_MS;
	if (list_empty(&m->page_calls))
		loop_timer_start(m->o.loop, &m->page_turn, 0, on_page_turn);
	list_push_back(&m->page_calls, &c->link);
}

void page_answer(struct master *m, struct rpc_call *call,
		 const struct page_request *req,
		 void (*edit)(void *arg, struct attr *a), void *arg)
{
	const struct namespace *ns = journal_namespace(m->journal);
	char versions[LIST_MAX][VERSION_MAX];
	struct dirent entries[LIST_MAX], *e;
	size_t n = 0, bytes = 0;
	bool replaceable;
	struct inode_view v;
	int rv;

	if (namespace_get(ns, req->id, &v) || !is_complete(&v)) {
		rpc_fail(call, -ESTALE,
			 "this master does not have the complete directory: "
			 "list it at the leader");
		return;
	}
	replaceable = freshness_mount_is_replaceable(ns, v.mount);
	for (rv = page_first(ns, req->id, req->after, req->after_name, &v);
	     !rv && n < page_limit(req->limit) && bytes <= REPLY_BYTES;
	     rv = namespace_next(ns, req->id, v.id, &v)) {
		e = &entries[n];
		*e = dirent_of(&v, stored_attr(&v, replaceable, versions[n++]));
		if (edit)
			edit(arg, &e->attr);
		bytes += dirent_bytes(e);
	}
	if (rv && rv != -ENOENT && n == 0) {
		rpc_fail_err(call, rv, NULL);
		return;
	}
	metric_add(METRIC_entries_by_follower, n);
	rpc_reply(call, &(struct page_reply){ { entries, n }, rv != -ENOENT });
}
