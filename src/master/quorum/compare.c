/* Compares the masters' namespaces by digest (compare.h): first the part that
 * every master runs, then the leader's. */
#include "master/quorum/compare.h"

#include <errno.h>
#include <inttypes.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "runtime/loop/timeout.h"
#include "runtime/report/metrics.h"

#define LOG_MODULE "master"
#include "runtime/report/log.h"

#define FIRST_MS  60000  /* after a master becomes the leader */
#define PERIOD_MS 600000 /* between rounds */
#define LATE_MS   60000  /* a digest that takes longer is left out */
#define SEND_MS   timeout_scaled(10000) /* timeout for sending a digest */

/* ---- each master's digest ---- */

static void compute_digest(struct forked_task *child)
{
	const struct compare *c = container_of(child, struct compare, child);
	const uint64_t digest =
		namespace_digest(journal_namespace(c->roster->journal));

	/* The parent detects a failed write by the length. */
	(void)!write(STDIN_FILENO, &digest, sizeof(digest));
}

static void on_digest_sent(struct rpc_pending *p, int, const void *)
{
	container_of(p, struct compare, pending)->state = COMPARE_IDLE;
	rpc_client_close(p->client);
}

static void send_digest(struct compare *c)
{
	struct journal_member member;
	struct rpc_client *leader;
	unsigned i = 0;

	while (journal_member(c->roster->journal, i++, &member))
		if (member.leads)
			break;
	if (!member.leads || member.self)
		return; /* a new leader will start its own round
			 */
	c->state = COMPARE_SENDING;
	c->pending = (struct rpc_pending){
		.deadline_ms = loop_now_ms(c->loop) + SEND_MS, .fd = -1
	};
	leader = rpc_client_new(
		c->loop,
		locator_route(c->roster->locator, member.id, member.address),
		c->identity);
	rpc_client_expect(leader, RPC_MASTER, 0);
	rpc_call(leader, RPC_MASTER_METHOD(digest), &c->pending, &c->mine,
		 on_digest_sent);
}

static void on_digest(struct forked_task *child)
{
	struct compare *c = container_of(child, struct compare, child);
	const bool good =
		child->status == 0 && child->len == sizeof(c->mine.digest);

	if (good)
		memcpy(&c->mine.digest, child->text, child->len);
	free(child->text);
	c->state = COMPARE_IDLE;
	if (good && c->leads)
		compare_add_digest(c, &c->mine);
	else if (good && c->active(c->owner))
		send_digest(c);
}

void compare_applied(struct compare *c, const struct compare_record *r)
{
	struct namespace_totals t;
	struct err err;

	if (c->state != COMPARE_IDLE || !c->active(c->owner))
		return;
	namespace_totals(journal_namespace(c->roster->journal), &t);
	c->mine = (struct digest_request){ .member = c->self,
					   .round = r->round,
					   .format = t.format };
	c->child = (struct forked_task){ .loop = c->loop,
					 .pool = c->pool,
					 .run = compute_digest,
					 .done = on_digest };
	if (forked_task_start(&c->child, &err))
		log_warn("cannot compute the namespace digest", "error=\"%s\"",
			 err.msg);
	else
		c->state = COMPARE_HASHING;
}

/* ---- the leader compares ---- */

struct compare_waiter {
	struct list link;
	struct rpc_call *call;
};

static const char *address_of_id(const struct compare *c, raft_id id)
{
	struct journal_member member;
	unsigned i;

	for (i = 0; journal_member(c->roster->journal, i, &member); i++)
		if (member.id == id)
			return member_address(c->roster, &member);
	return "";
}

static void answer_calls(struct compare *c, int code)
{
	schema_str diverged[COMPARE_MAX];
	struct compare_reply reply = {
		.masters = c->n_compared,
		.differ = { diverged, c->n_diverged },
	};
	struct list *link;
	struct compare_waiter *w;
	unsigned i;

	for (i = 0; i < c->n_diverged; i++) {
		diverged[i].ptr = address_of_id(c, c->diverged[i]);
		diverged[i].len = strlen(diverged[i].ptr);
	}
	while ((link = list_pop_front(&c->calls))) {
		w = list_entry(link, struct compare_waiter, link);
		if (code)
			rpc_fail(w->call, code, "%s", err_text(code));
		else
			rpc_reply(w->call, &reply);
		free(w);
	}
}

/* The number of members that sent this digest with this format. */
static unsigned count_equal(const struct compare *c,
			    const struct digest_request *d)
{
	unsigned i, n = 0;

	for (i = 0; i < c->n_digests; i++)
		n += c->digests[i].format == d->format &&
		     c->digests[i].digest == d->digest;
	return n;
}

/* Finds the members that differ from the most frequent digest; the leader's
 * wins a tie.  Members with another namespace format, which run another
 * release, are not comparable and are skipped. */
static void find_diverged(struct compare *c)
{
	const struct digest_request *d, *most = NULL, *end;

	end = c->digests + c->n_digests;
	for (d = c->digests; d < end; d++)
		if (d->member == c->self)
			most = d;
	c->n_compared = c->n_diverged = 0;
	if (!most)
		return;
	for (d = c->digests; d < end; d++)
		if (d->format == most->format &&
		    count_equal(c, d) > count_equal(c, most))
			most = d;
	for (d = c->digests; d < end; d++) {
		if (d->format != most->format)
			continue;
		c->n_compared++;
		if (d->digest != most->digest)
			c->diverged[c->n_diverged++] = d->member;
	}
}

static void on_timer(struct timer *t);

static void end_round(struct compare *c)
{
	unsigned i;

	find_diverged(c);
	c->round = 0;
	metric_set(METRIC_masters_differ, c->n_diverged);
	for (i = 0; i < c->n_diverged; i++)
		log_error("a master's namespace has diverged",
			  "member=%016llx address=%s effect=\"%s\"",
			  c->diverged[i], address_of_id(c, c->diverged[i]),
			  "it must not become leader: replace it");
	answer_calls(c, 0);
	loop_timer_stop(&c->timer);
	loop_timer_start(c->loop, &c->timer, PERIOD_MS, on_timer);
}

static unsigned count_responsive(const struct compare *c)
{
	struct journal_member member;
	unsigned i, n = 0;

	for (i = 0; journal_member(c->roster->journal, i, &member); i++)
		n += member_responds(c->roster, &member);
	return n;
}

void compare_add_digest(struct compare *c, const struct digest_request *d)
{
	unsigned i;

	if (!c->leads || d->round != c->round || c->n_digests == COMPARE_MAX)
		return;
	for (i = 0; i < c->n_digests; i++)
		if (c->digests[i].member == d->member)
			return;
	c->digests[c->n_digests++] = *d;
	if (c->n_digests >= count_responsive(c))
		end_round(c);
}

static void on_submitted(struct journal_req *req,
			 const struct namespace_result *res)
{
	struct compare *c = container_of(req, struct compare, req);

	c->submitted = false;
	if (!res->code || !c->leads)
		return;
	c->round = 0;
	answer_calls(c, res->code);
}

void compare_now(struct compare *c)
{
	struct journal_record r = { .type = JOURNAL_compare };

	if (c->round || c->submitted)
		return;
	/* The term makes the id unique across leaders. */
	c->round = journal_term(c->roster->journal) << 32 | ++c->begun;
	c->n_digests = 0;
	r.compare.round = c->round;
	c->submitted = true;
	loop_timer_stop(&c->timer);
	loop_timer_start(c->loop, &c->timer, LATE_MS, on_timer);
	journal_submit(c->roster->journal, &r, &c->req, on_submitted);
}

static void on_timer(struct timer *t)
{
	struct compare *c = container_of(t, struct compare, timer);

	if (c->round)
		end_round(c);
	else if (!roster_is_single(c->roster))
		compare_now(c);
	else
		loop_timer_start(c->loop, t, PERIOD_MS, on_timer);
}

void compare_for_call(struct compare *c, struct rpc_call *call)
{
	const struct compare_reply alone = { .masters = 1 };
	struct compare_waiter *w;

	if (roster_is_single(c->roster)) {
		rpc_reply(call, &alone);
		return;
	}
	w = mem_alloc(sizeof(*w));
	w->call = call;
	list_push_back(&c->calls, &w->link);
	compare_now(c);
}

/* ---- lifecycle ---- */

void compare_init(struct compare *c)
{
	list_init(&c->calls);
	list_init(&c->timer.link);
}

void compare_lead(struct compare *c)
{
	c->leads = true;
	c->n_compared = c->n_diverged = 0;
	loop_timer_start(c->loop, &c->timer, FIRST_MS, on_timer);
}

void compare_follow(struct compare *c)
{
	if (!c->leads)
		return;
	c->leads = false;
	c->round = 0;
	loop_timer_stop(&c->timer);
	answer_calls(c, ERR_NOT_LEADER);
	metric_set(METRIC_masters_differ, 0);
}

bool compare_stop(struct compare *c)
{
	compare_follow(c);
	if (c->stopped)
		return c->state == COMPARE_IDLE;
	c->stopped = true;
	if (c->state == COMPARE_HASHING)
		forked_task_cancel(&c->child);
	else if (c->state == COMPARE_SENDING)
		rpc_cancel(&c->pending);
	return c->state == COMPARE_IDLE;
}

bool compare_has_diverged(const struct compare *c, raft_id member)
{
	unsigned i;

	for (i = 0; i < c->n_diverged; i++)
		if (c->diverged[i] == member)
			return true;
	return false;
}
