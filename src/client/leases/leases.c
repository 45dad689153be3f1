/*
 * Keeps a lease session with the master, and tracks which cached metadata the
 * master has invalidated.
 *
 * One `renew` call is always pending at the master (a long poll).  Its reply
 * extends the lease to LEASE_MS after the call was sent, and lists changes.
 * The journal position of each change is recorded under the changed key, so
 * every reply from an earlier position becomes invalid, whatever the order of
 * arrival.  Keys are hashed, but a collision matters only within a directory
 * that has changed.  The next call acknowledges the changes.  If the kernel may
 * still cache an affected entry, the acknowledgement waits until its TTL has
 * expired.
 *
 * If no reply arrives, the lease expires and all cached metadata is invalid
 * until the next reply.  That reply lists the missed changes, or invalidates
 * everything.
 *
 * Since a removal waits for that TTL, names that are likely to go soon get no
 * TTL: new entries of other clients, such as lock files, and files in a
 * directory in which others have just removed or replaced one.
 *
 * Known races: a removed or renamed name can still resolve for one TTL if, in
 * the middle of its lookup, the fuse process freezes or the calling program
 * pauses for over 100 ms.  A machine that resumes from suspension can show old
 * names for 5 s.
 */

#include "client/leases/leases.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/mem.h"
#include "client/leases/census.h"
#include "client/leases/held_leases.h"
#include "client/operations.h"
#include "runtime/loop/timeout.h"
#include "runtime/system/pid_space.h"

#define LOG_MODULE "client"
#include "runtime/report/log.h"

enum {
	/* Safety margin.  Clocks drift, and the kernel starts a TTL only when
	 * the calling program wakes up, and rounds it to ticks. */
	SLACK_MS = 100,
	RETRY_MS = 1000,      /* after the master has rejected a renewal */
	LEAVE_MS = 200,       /* timeout of the call that ends the session */
	CONTENDED_MS = 10000, /* see leases_dir_is_contended() */
	PROBATION_MS = 30000, /* see leases_on_probation() */

	/* A lease is given back if it has been unused for so long. */
	IDLE_MS = 6 * 3600 * 1000,
	IDLE_IF_CHANGED_MS = 60000, /* and also if the table is half full */
	IDLE_IF_RECALLED_MS = 5000,
};

/* Invalidation state, shared by all keys that hash to one slot. */
struct key_state {
	uint64_t changed;        /* replies before this position are invalid */
	uint64_t by_others;      /* the same, ignoring this session's changes */
	uint64_t invalidated_ms; /* earlier replies are invalid */
	uint64_t ttl_until_ms;   /* when the last kernel TTL expires */
	uint64_t contended_until_ms; /* only for the key of a listing */
	/* The last new entry with this slot, and the end of its probation. */
	uint64_t newcomer, probation_until_ms;
};

struct leases {
	struct loop *loop;
	struct leases_options o;
	uint64_t pid_space; /* of a program */
	uint64_t until_ms;  /* when the lease expires */
	bool refused;       /* a rejected renewal has been logged */
	bool late;          /* renew_reply.late of the last reply */

	struct key_state all; /* applies to every key */
	struct key_state *keys;
	struct held_leases held;
	struct census_taker *census;
	bool unmounted;
	struct lease_sharing sharing; /* without its position */
	uint64_t *pages_changed;      /* positions, by lease_slot() */
	/* Added to the positions in stamps and key states.  It keeps them
	 * increasing when the cluster's positions go back, which happens if the
	 * end of its journal is lost. */
	uint64_t offset;

	/* Journal positions.  Changes up to `done` are acknowledged.  Those up
	 * to `next` will be when the timer `ack_timer` fires.  Those up to
	 * `received` have been received, and may be acknowledged at
	 * `ack_due_ms`. */
	uint64_t done, next, received, ack_due_ms;
	struct timer ack_timer;

	struct cluster_call call;
	bool calling;   /* `call` is in flight; otherwise `pause` is running */
	bool tell_held; /* the next call must include `held` */
	/* While the leader wants the leases reported: its number for that, the
	 * index at which the next batch starts, and the one after it. */
	uint64_t report;
	uint32_t report_from, report_next;
	uint64_t epoch;               /* see leases_epoch() */
	uint64_t unused[LEASE_BATCH]; /* leases for the next call to offer */
	size_t n_unused;
	uint32_t idle_from; /* where the search for idle leases goes on */
	uint64_t sent_ms;
	struct timer retry_timer;
	void (*closed)(void *owner); /* not NULL while the session is closing */
};

static uint64_t now_ms(const struct leases *l)
{
	return loop_clock_us(l->loop) / 1000;
}

static void raise_to(uint64_t *value, uint64_t least)
{
	if (*value < least)
		*value = least;
}

static uint64_t ms_until(uint64_t at_ms, uint64_t now)
{
	return at_ms > now ? at_ms - now : 0;
}

/* ---- validity of cached replies ---- */

uint64_t leases_epoch(const struct leases *l)
{
	return l->epoch;
}

struct lease_sharing leases_sharing(const struct leases *l)
{
	struct lease_sharing sharing = l->sharing;

	sharing.position = now_ms(l) < l->until_ms ? l->received : 0;
	return sharing;
}

uint64_t leases_pages_changed(const struct leases *l, uint64_t dir)
{
	return l->pages_changed ? l->pages_changed[lease_slot(dir)] : 0;
}

size_t leases_count(const struct leases *l)
{
	return l->held.by_dir.used;
}

static struct lease_stamp make_stamp(const struct leases *l, uint32_t lease,
				     uint64_t leased, bool lasting)
{
	return (struct lease_stamp){
		.position = leased ? leased + l->offset : 0,
		.at_ms = now_ms(l) & ((UINT64_C(1) << 42) - 1),
		.lease = lease & (HELD_LEASES_MAX - 1),
		.lasting = leased && lasting,
	};
}

/* Returns LEASE_ANY if the reply has no lease, or the table no space for it. */
static uint32_t hold(struct leases *l, uint64_t dir, enum lease_cover cover,
		     uint64_t leased)
{
	return leased ? held_leases_add(&l->held, dir, cover,
					leased + l->offset, now_ms(l))
		      : LEASE_ANY;
}

struct lease_stamp leases_stamp(struct leases *l, uint64_t dir, uint64_t leased,
				bool lasting)
{
	const uint32_t lease = hold(l, dir, COVER_PAGES, leased);

	return make_stamp(l, lease, lease ? leased : 0, lasting);
}

struct lease_stamp leases_stamp_entry(struct leases *l, uint64_t dir,
				      const struct attr *a, uint64_t leased,
				      bool lasting)
{
	const uint32_t lease =
		hold(l, dir, a->id ? COVER_ENTRIES : COVER_NAMES, leased);

	if (!lease ||
	    (S_ISDIR(a->mode) && !hold(l, a->id, COVER_ENTRIES, leased)))
		leased = 0;
	return make_stamp(l, lease, leased, lasting);
}

enum ignoring { IGNORE_NOTHING, IGNORE_OWN, IGNORE_LATE };

/* How long from `now` the reply is valid if no change is reported, or 0 if it
 * is already invalid. */
static uint64_t valid_ms(const struct leases *l, uint64_t key,
			 struct lease_stamp stamp, enum ignoring ignoring,
			 uint64_t now)
{
	const struct key_state *k = &l->keys[lease_slot(key)];
	struct held_lease *lease = &l->held.at[stamp.lease];
	const uint64_t at_ms = stamp.at_ms,
		       brief_ms = at_ms + l->o.kernel_ttl_ms;

	if (at_ms <= k->invalidated_ms || at_ms <= l->all.invalidated_ms ||
	    l->closed)
		return 0;
	if (stamp.position < lease->since || stamp.position < l->all.changed)
		return 0;
	if (stamp.position < lease->changed &&
	    stamp.position <
		    (ignoring == IGNORE_OWN ? k->by_others : k->changed))
		return 0;
	lease->used_ms = now;
	if ((stamp.lasting && (!l->late || ignoring == IGNORE_LATE)) ||
	    l->until_ms < brief_ms)
		return ms_until(l->until_ms, now);
	return ms_until(brief_ms, now);
}

bool leases_is_valid(const struct leases *l, uint64_t key,
		     struct lease_stamp stamp)
{
	return valid_ms(l, key, stamp, IGNORE_NOTHING, now_ms(l)) > 0;
}

bool leases_is_valid_at_any_age(const struct leases *l, uint64_t key,
				struct lease_stamp stamp)
{
	return valid_ms(l, key, stamp, IGNORE_LATE, now_ms(l)) > 0;
}

bool leases_changed_since(const struct leases *l, uint64_t key,
			  struct lease_stamp stamp)
{
	return stamp.position < l->keys[lease_slot(key)].changed;
}

bool leases_is_valid_ignoring_own(const struct leases *l, uint64_t key,
				  struct lease_stamp stamp)
{
	return valid_ms(l, key, stamp, IGNORE_OWN, now_ms(l)) > 0;
}

uint64_t leases_issue_attr_ttl(struct leases *l, uint64_t key,
			       struct lease_stamp stamp)
{
	const uint64_t now = now_ms(l);
	uint64_t ms = valid_ms(l, key, stamp, IGNORE_NOTHING, now);

	if (!ms || !l->o.kernel_ttl_ms)
		return 0;
	if (l->o.kernel_ttl_ms > LEASE_MS)
		return l->o.kernel_ttl_ms;
	if (ms > l->o.kernel_ttl_ms)
		ms = l->o.kernel_ttl_ms;
	raise_to(&l->all.ttl_until_ms, now + ms + SLACK_MS);
	return ms;
}

uint64_t leases_issue_ttl(struct leases *l, uint64_t key,
			  struct lease_stamp stamp)
{
	const uint64_t ms = leases_issue_attr_ttl(l, key, stamp);

	if (ms && l->o.kernel_ttl_ms <= LEASE_MS)
		raise_to(&l->keys[lease_slot(key)].ttl_until_ms,
			 now_ms(l) + ms + SLACK_MS);
	return ms;
}

bool leases_ttl_is_running(const struct leases *l, uint64_t key)
{
	return l->o.kernel_ttl_ms > LEASE_MS ||
	       now_ms(l) < l->keys[lease_slot(key)].ttl_until_ms;
}

bool leases_ttl_may_linger(const struct leases *l, uint64_t key)
{
	const uint64_t until_ms = l->keys[lease_slot(key)].ttl_until_ms;

	return leases_ttl_is_running(l, key) ||
	       (until_ms && now_ms(l) < until_ms + LEASE_MS);
}

void leases_transfer_ttl(struct leases *l, uint64_t from, uint64_t to)
{
	raise_to(&l->keys[lease_slot(to)].ttl_until_ms,
		 l->keys[lease_slot(from)].ttl_until_ms);
}

bool leases_dir_is_contended(const struct leases *l, uint64_t dir)
{
	return loop_now_ms(l->loop) <
	       l->keys[lease_slot(lease_listing(dir))].contended_until_ms;
}

bool leases_on_probation(struct leases *l, uint64_t id)
{
	struct key_state *k = &l->keys[lease_slot(id)];

	if (k->newcomer != id) {
		k->newcomer = id;
		k->probation_until_ms = loop_now_ms(l->loop) + PROBATION_MS;
	}
	return loop_now_ms(l->loop) < k->probation_until_ms;
}

void leases_waive_probation(struct leases *l, uint64_t id)
{
	struct key_state *k = &l->keys[lease_slot(id)];

	k->newcomer = id;
	k->probation_until_ms = 0;
}

void leases_invalidate(struct leases *l, uint64_t id)
{
	l->keys[lease_slot(id)].invalidated_ms = now_ms(l);
}

bool leases_was_invalidated(const struct leases *l, uint64_t id)
{
	uint64_t at_ms = l->keys[lease_slot(id)].invalidated_ms;

	raise_to(&at_ms, l->all.invalidated_ms);
	return at_ms && now_ms(l) < at_ms + LEASE_MS;
}

void leases_invalidate_all(struct leases *l)
{
	l->all.invalidated_ms = now_ms(l);
}

/* ---- giving leases back ---- */

/* Offers the lease if it has been unused for `idle_ms`.  The kernel may use an
 * entry for a whole TTL without asking. */
static void offer(struct leases *l, uint64_t dir, uint64_t idle_ms)
{
	struct held_lease *lease = held_leases_find(&l->held, dir);
	const uint64_t now = loop_now_ms(l->loop);

	if (l->n_unused == LEASE_BATCH)
		return;
	if (lease && (now < lease->used_ms + l->o.kernel_ttl_ms + idle_ms ||
		      (lease->offered_ms && now < lease->offered_ms + idle_ms)))
		return;
	if (lease)
		lease->offered_ms = now;
	l->unused[l->n_unused++] = dir;
}

/* Looks at a part of the table each time. */
static void offer_idle(struct leases *l)
{
	const uint64_t idle_ms = l->held.by_dir.used < HELD_LEASES_MAX / 2
					 ? IDLE_MS
					 : IDLE_IF_CHANGED_MS;
	const struct held_lease *lease;

	if (l->idle_from >= l->held.n)
		l->idle_from = 0;
	for (size_t i = 0; i < LEASE_BATCH && l->idle_from < l->held.n; i++) {
		lease = &l->held.at[l->idle_from++];
		if (lease->dir)
			offer(l, lease->dir, idle_ms);
	}
}

/* The leader drops the lease when we acknowledge this, which must wait for the
 * TTLs that were issued under it. */
static void end_lease(struct leases *l, uint64_t dir, uint64_t position)
{
	const struct held_lease *lease = held_leases_find(&l->held, dir);
	uint64_t used_ms = l->held.at[LEASE_ANY].used_ms;

	if (lease)
		raise_to(&used_ms, lease->used_ms);
	if (l->o.kernel_ttl_ms && l->o.kernel_ttl_ms <= LEASE_MS)
		raise_to(&l->ack_due_ms,
			 used_ms + l->o.kernel_ttl_ms + 2 * SLACK_MS);
	held_leases_end(&l->held, dir, position);
	l->o.relisted(l->o.owner, dir);
}

/* ---- changes ---- */

static void on_ttls_expired(struct timer *t);

/* Advances `done` as far as the kernel TTLs allow.  Later changes do not delay
 * the acknowledgement of earlier ones. */
static void acknowledge(struct leases *l)
{
	const uint64_t wait_ms = ms_until(l->ack_due_ms, loop_now_ms(l->loop));

	if (!list_empty(&l->ack_timer.link))
		return;
	l->next = l->received;
	if (wait_ms)
		loop_timer_start(l->loop, &l->ack_timer, wait_ms,
				 on_ttls_expired);
	else
		l->done = l->received;
}

static void on_ttls_expired(struct timer *t)
{
	struct leases *l = container_of(t, struct leases, ack_timer);

	l->done = l->next;
	acknowledge(l);
	if (l->calling) /* Renew now, to send the acknowledgement. */
		client_cancel(&l->call);
}

static void apply_change(struct leases *l, const struct change *c)
{
	const uint64_t position = c->position + l->offset;
	struct key_state *k = &l->keys[lease_slot(c->id)];
	struct key_state *listing = &l->keys[lease_slot(lease_listing(c->dir))];

	if (!c->id && c->gone) {
		end_lease(l, c->dir, position);
		return;
	}
	held_leases_note_change(&l->held, c->dir, position);
	if (held_leases_find(&l->held, c->dir))
		offer(l, c->dir, IDLE_IF_CHANGED_MS);
	if (c->gone)
		listing->contended_until_ms =
			loop_now_ms(l->loop) + CONTENDED_MS;
	if (!c->id || c->gone) {
		raise_to(&listing->changed, position);
		raise_to(&listing->by_others, position);
		l->o.relisted(l->o.owner, c->dir);
	}
	if (!c->id)
		return;
	raise_to(&k->changed, position);
	raise_to(&k->by_others, position);
	if (!l->o.changed(l->o.owner, c->id) || c->gone)
		raise_to(&l->ack_due_ms, k->ttl_until_ms);
	if (c->gone && l->o.gone)
		l->o.gone(l->o.owner, c->id);
}

/* Notes the leases on the entries that the reply describes.  Returns false if
 * the table has no space for one. */
static bool hold_applied(struct leases *l, const struct applied *a)
{
	bool held = true;
	size_t i;

	for (i = 0; i < a->changes.n; i++)
		held &= hold(l, a->changes.at[i].dir, COVER_ENTRIES,
			     a->position) != LEASE_ANY;
	for (i = 0; i < a->attrs.n; i++)
		if (S_ISDIR(a->attrs.at[i].mode))
			held &= hold(l, a->attrs.at[i].id, COVER_ENTRIES,
				     a->position) != LEASE_ANY;
	return held;
}

/* After leaving, the session learns of earlier changes when it joins again. */
static void leave_shares(struct leases *l)
{
	l->sharing.epoch++;
	free(l->pages_changed);
	l->pages_changed = NULL;
}

static void outdate_pages(struct leases *l, uint64_t dir, uint64_t position)
{
	if (!l->pages_changed)
		l->pages_changed = mem_array(LEASE_SLOTS, sizeof(uint64_t));
	raise_to(&l->pages_changed[lease_slot(dir)], position);
}

/* A command changes one mount.  A reply without attributes may concern any. */
static bool may_concern_scratch(const struct applied *a)
{
	for (size_t i = 0; i < a->attrs.n; i++)
		if (a->attrs.at[i].flags & ATTR_SCRATCH_MOUNT)
			return true;
	return !a->attrs.n;
}

/* A session may create scratch entries in a shared directory.  The leader does
 * not wait until it has told that session of the outdated pages. */
static void outdate_own_pages(struct leases *l, const struct applied *a)
{
	if (l->sharing.mountpoints < 2 || !may_concern_scratch(a))
		return;
	if (a->all)
		leave_shares(l);
	for (size_t i = 0; i < a->changes.n; i++) {
		const struct change *c = &a->changes.at[i];

		outdate_pages(l, c->dir, c->position);
		if (c->id)
			outdate_pages(l, c->id, c->position);
	}
}

/* The stamp serves for entries of several directories. */
struct lease_stamp leases_apply_own(struct leases *l, const struct applied *a)
{
	const bool leased = a->changes.n && hold_applied(l, a);
	const struct lease_stamp stamp =
		make_stamp(l, LEASE_ANY, leased ? a->position : 0, true);
	const struct change *c;
	uint64_t position;
	size_t i;

	for (i = 0; i < a->changes.n; i++) {
		c = &a->changes.at[i];
		position = c->position + l->offset;
		held_leases_note_change(&l->held, c->dir, position);
		if (!c->id || c->gone)
			raise_to(&l->keys[lease_slot(lease_listing(c->dir))]
					  .changed,
				 position);
		if (c->id)
			raise_to(&l->keys[lease_slot(c->id)].changed, position);
	}
	outdate_own_pages(l, a);
	if (a->all) {
		leases_invalidate_all(l);
		if (a->position)
			raise_to(&l->all.changed, a->position + l->offset);
		l->o.relisted(l->o.owner, 0);
	}
	return stamp;
}

static void apply_sharing(struct leases *l, const struct renew_reply *r)
{
	if (l->sharing.mountpoints > 1 && now_ms(l) >= l->until_ms)
		log_info("directory leases expired before their renewal",
			 "waited_ms=%" PRIu64, now_ms(l) - l->sent_ms);
	l->sharing.mountpoints = r->sharers;
	if (r->sharers >= SHARE_CROWD) /* in time for the first lookup */
		client_knows_workers(l->o.client);
	if (r->all || r->tell_held || (r->report && r->report != l->report))
		leave_shares(l);
	for (size_t i = 0; i < r->outdated.n; i++)
		outdate_pages(l, r->outdated.at[i].dir,
			      r->outdated.at[i].position);
}

static void apply_reply(struct leases *l, const struct renew_reply *r)
{
	size_t i;

	if (r->position < l->received) {
		l->offset += 2 * l->received;
		l->done = l->next = 0;
	}
	for (i = 0; i < r->changes.n; i++)
		apply_change(l, &r->changes.at[i]);
	if (r->all) {
		raise_to(&l->all.changed, r->position + l->offset);
		l->o.relisted(l->o.owner, 0);
		raise_to(&l->ack_due_ms, l->all.ttl_until_ms);
	}
	apply_sharing(l, r);
	l->received = r->position;
	l->until_ms = l->sent_ms + LEASE_MS - 2 * SLACK_MS;
	l->tell_held = r->tell_held;
	l->epoch += r->tell_held || r->report;
	l->report_from = r->report == l->report ? l->report_next : 0;
	l->report = r->report;
	for (i = 0; i < r->recalled.n; i++)
		offer(l, r->recalled.at[i], IDLE_IF_RECALLED_MS);
	offer_idle(l);
	/* A longer TTL lets a program enter a directory without a lease. */
	if (l->o.kernel_ttl_ms <= LEASE_MS)
		census_taker_ask(l->census, r->census);
	l->late = r->late;
	if (l->late)
		l->o.relisted(l->o.owner, 0);
	l->refused = false;
	acknowledge(l);
}

/* ---- the session ---- */

static void on_renewed(struct cluster_call *call, int code, const void *reply);

static void send_renew(struct leases *l, struct renew_request req,
		       cluster_done_fn done)
{
	struct client_operation operation = {
		.method = RPC_MASTER_METHOD(renew),
		.endless = true,
	};

	if (l->o.program_renewed) {
		req.program = req.session;
		req.session = 0;
		req.pid_space = l->pid_space;
		req.pid = (uint32_t)getpid();
	}
	operation.request.renew = req;
	l->calling = true;
	l->sent_ms = now_ms(l);
	client_run(l->o.client, &l->call, operation, done);
}

/* What the arrays of a request point to. */
struct renew_space {
	struct lease_set held;
	uint64_t leased[LEASE_BATCH], open[LEASE_OPEN_MAX];
	uint8_t covers[LEASE_BATCH];
};

static void add_report(struct leases *l, struct renew_request *req,
		       struct renew_space *space)
{
	size_t n;

	if (l->report) {
		l->report_next = l->report_from;
		n = held_leases_list(&l->held, &l->report_next, space->leased,
				     space->covers);
		req->report = l->report;
		req->leased = (schema_u64_array){ space->leased, n };
		req->covers = (schema_bytes){ space->covers, n };
		req->reported = l->report_next == l->held.n;
	}
	if (l->tell_held && !req->reported) {
		held_leases_to_set(&l->held, &space->held);
		req->held = (schema_bytes){ &space->held, sizeof(space->held) };
	}
}

static void add_unused(struct leases *l, struct renew_request *req,
		       struct renew_space *space)
{
	size_t n = 0;

	if (l->n_unused && l->o.list_open)
		n = l->o.list_open(l->o.owner, space->open, LEASE_OPEN_MAX);
	if (n <= LEASE_OPEN_MAX) {
		req->unused = (schema_u64_array){ l->unused, l->n_unused };
		req->open = (schema_u64_array){ space->open, n };
	}
	l->n_unused = 0;
}

static void renew(struct leases *l)
{
	struct renew_request req = {
		.session = l->o.session,
		.heard = l->received,
		.done = l->done,
	};
	struct renew_space space;

	mutex_lock_optional(l->o.lock);
	add_report(l, &req, &space);
	add_unused(l, &req, &space);
	mutex_unlock_optional(l->o.lock);
	census_taker_answer(l->census, &req);
	send_renew(l, req, on_renewed);
}

static void on_retry(struct timer *t)
{
	renew(container_of(t, struct leases, retry_timer));
}

static void on_left(struct cluster_call *call, int, const void *)
{
	struct leases *l = container_of(call, struct leases, call);

	loop_timer_stop(&l->retry_timer);
	l->closed(l->o.owner);
	held_leases_close(&l->held);
	census_taker_free(l->census);
	free(l->keys);
	free(l->pages_changed);
	free(l);
}

static void on_leave_unanswered(struct timer *t)
{
	client_cancel(&container_of(t, struct leases, retry_timer)->call);
}

static void leave(struct leases *l)
{
	const struct renew_request req = {
		.session = l->o.session,
		.leave_ms =
			1 + (uint32_t)ms_until(l->all.ttl_until_ms, now_ms(l)),
		.unmounted = l->unmounted,
	};

	send_renew(l, req, on_left);
	loop_timer_start(l->loop, &l->retry_timer, timeout_scaled(LEAVE_MS),
			 on_leave_unanswered);
}

static void on_renewed(struct cluster_call *call, int code, const void *reply)
{
	struct leases *l = container_of(call, struct leases, call);

	l->calling = false;
	if (l->closed) {
		leave(l);
		return;
	}
	mutex_lock_optional(l->o.lock);
	if (!code) {
		apply_reply(l, reply);
	} else if (code != -ECANCELED) {
		l->until_ms = 0;
	}
	mutex_unlock_optional(l->o.lock);
	if (l->o.program_renewed)
		l->o.program_renewed(l->o.owner, code);
	if (l->closed)
		return;
	if (!code || code == -ECANCELED) {
		renew(l);
		return;
	}
	if (!l->refused)
		log_info("cannot get directory leases", "error=\"%s\"",
			 call->err.msg);
	l->refused = true;
	loop_timer_start(l->loop, &l->retry_timer, RETRY_MS, on_retry);
}

struct leases *leases_new(struct loop *loop, const struct leases_options *o)
{
	struct leases *l = mem_alloc(sizeof(*l));

	l->loop = loop;
	l->o = *o;
	l->pid_space = o->program_renewed ? pid_space() : 0;
	l->keys = mem_array(LEASE_SLOTS, sizeof(*l->keys));
	held_leases_init(&l->held);
	l->census = census_taker_new(o->client);
	list_init(&l->ack_timer.link);
	list_init(&l->retry_timer.link);
	if (o->successor && o->kernel_ttl_ms <= LEASE_MS)
		l->all.ttl_until_ms = now_ms(l) + o->kernel_ttl_ms + SLACK_MS;
	if (o->successor)
		l->held.at[LEASE_ANY].used_ms = now_ms(l);
	renew(l);
	return l;
}

void leases_close(struct leases *l, bool kernel_cache_gone,
		  void (*closed)(void *owner))
{
	l->closed = closed;
	l->unmounted = kernel_cache_gone;
	if (kernel_cache_gone)
		l->all.ttl_until_ms = 0;
	loop_timer_stop(&l->ack_timer);
	loop_timer_stop(&l->retry_timer);
	if (l->calling)
		client_cancel(&l->call);
	else
		leave(l);
}
