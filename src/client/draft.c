/*
 * When all goes well: workers are chosen when the first edits are to leave, the
 * one on this host first.  Each is fed the same edits, several calls at a time;
 * the last call of a commit seals, so a short file is one call.
 *
 * A worker that fails or is away is left out if the draft has another.  The
 * last one is replaced while all edits since the last commit are still in
 * memory: another draft begins.  Else it is waited for.  What then lacks of
 * `durable` is made up for at the seal, by copies on other workers.
 *
 * A base that is no more costs nothing but reading: the draft begins again
 * without one, and the commit lays its edits over what there is (merge.h).
 *
 * The last worker that is left may spill a draft that is to wait for its
 * storage anyway.  Then the commit is the writer's last.
 */
#include "client/draft.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "client/internal.h"
#include "client/writer.h"
#include "runtime/secret.h"

enum {
	FEED_CALLS = 6,   /* under way to one worker */
	CALL_EDITS = 128, /* so many are worth a call, and the most of one */
	WATCH_MS = 250,
	RESTARTS = 3, /* between two seals, for a worker that has lost edits */
	CANDIDATES = 16,
};

/* A draft that has so much more than its content makes way for another. */
#define GARBAGE_BYTES (UINT64_C(64) << 20)

/* A call of draft_write or draft_copy, which outlives a draft that ends. */
struct draft_call {
	struct cluster_call call;
	struct list link;
	struct draft *draft; /* NULL: nobody wants the answer */
	uint32_t worker;
	uint64_t last, length; /* its last edit; of the file if it seals */
	bool seals, may_spill;
	bool alone; /* the worker had answered for all edits before it */
};

static void feed_all(struct draft *d);

static void save(struct draft *d)
{
	writer_memory_save(d->memory, &d->s);
}

/* ---- workers ---- */

static bool is_among(uint32_t worker, const uint32_t *ids, unsigned n)
{
	while (n--)
		if (ids[n] == worker)
			return true;
	return false;
}

static bool is_there(const struct draft *d, uint32_t worker)
{
	const struct peer *p =
		peer_set_get_live(&d->client->cluster.set, worker);

	return p && !p->away && peer_has_address(p);
}

static bool is_candidate(const struct draft *d, uint32_t worker)
{
	return is_there(d, worker) &&
	       !is_among(worker, d->s.place.workers, d->s.place.n_workers) &&
	       !is_among(worker, d->shunned, d->n_shunned);
}

/* The best worker that the draft has not: on this host, else one that has its
 * base, else by the order of the file.  0: there is none. */
static uint32_t next_worker(const struct draft *d)
{
	const struct peer_set *set = &d->client->cluster.set;
	const struct draft_place *base = &d->s.version_place;
	uint32_t order[CANDIDATES], with_base = 0;
	unsigned i, n;

	for (i = 0; i < set->live.n; i++) {
		const struct placement_worker *w = &set->live.workers[i];

		if (!w->weight || !is_candidate(d, w->id))
			continue;
		if (peer_is_local(peer_set_get(set, w->id)))
			return w->id;
		if (is_among(w->id, base->workers, base->n_workers))
			with_base = w->id;
	}
	if (with_base)
		return with_base;
	n = placement_order(&set->live, (struct block_id){ d->s.ino, 0 }, order,
			    CANDIDATES);
	for (i = 0; i < n; i++)
		if (is_candidate(d, order[i]))
			return order[i];
	return 0;
}

static void shun(struct draft *d, uint32_t worker)
{
	if (d->n_shunned < DRAFT_SHUNNED)
		d->shunned[d->n_shunned++] = worker;
}

static void add_worker(struct draft *d, uint32_t worker, uint64_t has)
{
	struct draft_place *p = &d->s.place;

	d->feeds[p->n_workers] = (struct feed){ .sent = has, .taken = has };
	p->workers[p->n_workers++] = worker;
}

static struct feed *feed_of(struct draft *d, uint32_t worker)
{
	for (unsigned i = 0; i < d->s.place.n_workers; i++)
		if (d->s.place.workers[i] == worker)
			return &d->feeds[i];
	return NULL;
}

/* Gives up the calls to a worker, or with 0 to all: what it has not answered
 * for is to be sent again. */
static void recall(struct draft *d, uint32_t worker)
{
	struct list *at, *next;
	struct draft_call *c;
	struct feed *f;

	for (at = d->calls.next; at != &d->calls; at = next) {
		next = at->next;
		c = list_entry(at, struct draft_call, link);
		if (worker && c->worker != worker)
			continue;
		list_remove(at);
		c->draft = NULL;
		cluster_cancel(&c->call);
	}
	for (unsigned i = 0; i < d->s.place.n_workers; i++) {
		f = &d->feeds[i];
		if (!worker || d->s.place.workers[i] == worker)
			*f = (struct feed){ f->taken,  f->taken,     f->sealed,
					    f->sealed, f->sealed_ms, 0 };
	}
	if (!worker || worker == d->recruit)
		d->recruit = 0;
}

static void tell_closed(struct draft *d, uint32_t worker)
{
	const struct commit_intent *intent = &d->s.intent;

	if (!intent->origin.client || intent->place.draft != d->s.place.draft)
		open_drafts_close(d->client, worker, d->s.place.draft);
}

static void forget_spilled(struct draft *d)
{
	free((void *)(uintptr_t)d->spilled.path.ptr);
	free((void *)(uintptr_t)d->spilled.version.ptr);
	d->spilled = (struct spilled){ 0 };
}

/* The edits since the last commit will go to another draft. */
static void end_draft(struct draft *d)
{
	recall(d, 0);
	for (unsigned i = 0; i < d->s.place.n_workers; i++)
		tell_closed(d, d->s.place.workers[i]);
	d->s.place = (struct draft_place){ 0 };
	d->s.before_draft = d->s.committed;
	d->s.hollow = d->s.diverged;
	d->s.draft_bytes = 0;
	d->spill = SPILL_NONE;
	forget_spilled(d);
}

static bool can_restart(const struct draft *d)
{
	return d->s.released <= d->s.committed && !d->s.intent.origin.client;
}

/* Goes on without a worker, if that is possible. */
static bool leave_worker(struct draft *d, uint32_t worker)
{
	struct draft_place *p = &d->s.place;
	const unsigned i = (unsigned)(feed_of(d, worker) - d->feeds);
	const unsigned behind = p->n_workers - i - 1;
	bool another = false;

	for (unsigned k = 0; k < p->n_workers; k++)
		another |= k != i && is_there(d, p->workers[k]);
	if (another) {
		recall(d, worker);
		tell_closed(d, worker);
		memmove(p->workers + i, p->workers + i + 1,
			behind * sizeof(*p->workers));
		memmove(d->feeds + i, d->feeds + i + 1,
			behind * sizeof(*d->feeds));
		p->n_workers--;
	} else if (can_restart(d) && d->n_shunned < DRAFT_SHUNNED &&
		   next_worker(d)) {
		end_draft(d);
	} else {
		return false;
	}
	shun(d, worker);
	save(d);
	return true;
}

static void leave_recruit(struct draft *d)
{
	const uint32_t worker = d->recruit;

	recall(d, worker);
	tell_closed(d, worker);
	shun(d, worker);
}

static void fail(struct draft *d, int code)
{
	recall(d, 0);
	d->failed = code;
	d->workerless_ms = 0;
}

/* ---- waiting for workers ---- */

static void go_on(struct draft *d)
{
	feed_all(d);
	d->moved(d);
}

static void on_set(struct peer_set_wait *wait, int code ATTR_UNUSED,
		   const struct err *err ATTR_UNUSED)
{
	struct draft *d = container_of(wait, struct draft, set_wait);

	if (next_worker(d) || d->client->cluster.stopped)
		go_on(d);
}

static void on_watch(struct timer *t)
{
	struct draft *d = container_of(t, struct draft, watch);

	if (d->recruit && !is_there(d, d->recruit))
		leave_recruit(d);
	for (unsigned i = 0; i < d->s.place.n_workers; i++)
		if (d->feeds[i].calls && !is_there(d, d->s.place.workers[i]) &&
		    leave_worker(d, d->s.place.workers[i]))
			break;
	go_on(d);
}

static void watch(struct draft *d)
{
	if (list_empty(&d->watch.link))
		loop_timer_start(d->client->loop, &d->watch, WATCH_MS,
				 on_watch);
}

static void wait_for_workers(struct draft *d)
{
	struct cluster *c = &d->client->cluster;
	const uint64_t now_ms = loop_now_ms(d->client->loop) + 1;

	if (!d->workerless_ms)
		d->workerless_ms = now_ms;
	if (c->stopped) {
		fail(d, err_set(&d->err, -ECANCELED, "the client has ended"));
	} else if (now_ms - d->workerless_ms >= c->o.wait_ms) {
		fail(d, err_set(&d->err, -ETIMEDOUT,
				"waited %" PRIu64 " ms for a worker to take "
				"what is written: start one",
				c->o.wait_ms));
	} else {
		if (list_empty(&d->set_wait.link))
			peer_set_wait(&c->set, &d->set_wait, 0);
		cluster_refresh(c);
		watch(d);
	}
}

static void choose_workers(struct draft *d)
{
	struct draft_place *p = &d->s.place;
	uint32_t worker;

	while (p->n_workers < d->s.durable && (worker = next_worker(d)))
		add_worker(d, worker, d->s.before_draft);
	if (!p->n_workers) {
		wait_for_workers(d);
		return;
	}
	/* Others may have come since the set was asked for. */
	if (p->n_workers < d->s.durable)
		cluster_refresh(&d->client->cluster);
	list_remove(&d->set_wait.link);
	d->workerless_ms = 0;
	while (!p->draft)
		secret_random(&p->draft, sizeof(p->draft));
	save(d);
}

/* ---- calls ---- */

static struct draft_call *ask(struct draft *d, uint32_t worker,
			      const struct rpc_method *method,
			      const void *request, cluster_done_fn done)
{
	const struct cluster_how how = { CLUSTER_WORKER, .worker = worker };
	struct draft_call *c = mem_alloc(sizeof(*c));

	c->draft = d;
	c->worker = worker;
	list_push_back(&d->calls, &c->link);
	cluster_ask(&d->client->cluster, &c->call, &how, method, request, done);
	watch(d);
	return c;
}

/* The worker has not what it had answered for, or other bytes. */
static void on_worker_has_lost(struct draft *d, uint32_t worker)
{
	if (leave_worker(d, worker))
		return;
	if (can_restart(d) && d->restarts++ < RESTARTS) {
		end_draft(d);
	} else {
		d->s.lost = -EIO;
		fail(d, -EIO);
	}
	save(d);
}

/* Whether the draft could go on elsewhere if this worker had no room.  A large
 * one that began again would soon fill the next worker too. */
static bool has_other_room(const struct draft *d, uint32_t worker)
{
	const struct draft_place *p = &d->s.place;

	for (unsigned i = 0; i < p->n_workers; i++)
		if (p->workers[i] != worker && is_there(d, p->workers[i]))
			return true;
	return can_restart(d) && d->n_shunned < DRAFT_SHUNNED &&
	       next_worker(d) &&
	       d->s.length <= writers_least_capacity(d->client) / 2;
}

/* Its edits are to wait for the storage, and no commit of it is undecided.  A
 * spill is the last resort, since the program may yet seek back. */
static bool may_spill(const struct draft *d, uint32_t worker)
{
	const struct writer_state *s = &d->s;

	return (s->type == WRITE_THROUGH || s->type == WRITE_CACHE_THROUGH) &&
	       !s->hollow && !s->diverged && !s->intent.origin.client &&
	       !has_other_room(d, worker);
}

static void on_refused(struct draft *d, const struct draft_call *c, int code)
{
	d->err = c->call.err;
	if (code == -ENODATA && !c->alone) {
		recall(d, c->worker); /* a call was tried again out of turn */
	} else if (code == -ENODATA) {
		on_worker_has_lost(d, c->worker);
	} else if (code == -ENOSPC && !c->may_spill &&
		   may_spill(d, c->worker)) {
		recall(d, c->worker);
	} else if (code == -ESTALE && can_restart(d) && !d->s.hollow) {
		d->s.diverged = true;
		end_draft(d);
		save(d);
	} else if (code == -ECANCELED || !leave_worker(d, c->worker)) {
		fail(d, code);
	}
}

static schema_bytes bytes_copy(schema_bytes b)
{
	return (schema_bytes){ b.len ? mem_copy(b.ptr, b.len) : NULL, b.len };
}

static void on_spilling(struct draft *d, uint32_t worker,
			const struct draft_write_reply *r)
{
	struct draft_place *p = &d->s.place;

	if (p->n_workers > 1) {
		for (unsigned i = 0; i < p->n_workers; i++) {
			if (p->workers[i] == worker)
				continue;
			recall(d, p->workers[i]);
			tell_closed(d, p->workers[i]);
		}
		d->feeds[0] = *feed_of(d, worker);
		p->workers[0] = worker;
		p->n_workers = 1;
		save(d);
	}
	if (r->released > d->written_end)
		d->written_end = r->released;
	if (d->spill == SPILL_NONE)
		d->spill = SPILL_OPEN;
	if (!r->spilled.path.len)
		return;
	d->spill = SPILL_COMPLETE;
	forget_spilled(d);
	d->spilled =
		(struct spilled){ bytes_copy(r->spilled.path), r->spilled.dir,
				  bytes_copy(r->spilled.version) };
}

static void on_written(struct cluster_call *call, int code, const void *reply)
{
	struct draft_call *c = container_of(call, struct draft_call, call);
	const struct draft_write_reply *r = reply;
	struct draft *d = c->draft;
	struct feed *f;

	if (!d) {
		free(c);
		return;
	}
	list_remove(&c->link);
	f = feed_of(d, c->worker);
	f->calls--;
	if (code) {
		on_refused(d, c, code);
	} else if (c->seals && !d->s.hollow &&
		   r->mark == c->last - d->s.before_draft &&
		   r->length != c->length) {
		on_worker_has_lost(d, c->worker);
	} else {
		f->taken = c->last > f->taken ? c->last : f->taken;
		if (c->seals && c->last > f->sealed) {
			f->sealed = c->last;
			f->sealed_ms = loop_now_ms(d->client->loop);
		}
		if (r->spills)
			on_spilling(d, c->worker, r);
	}
	free(c);
	go_on(d);
}

/* Not if the first edit empties the file, which may be larger than a worker. */
static bool needs_base(const struct draft *d)
{
	const struct writer_state *s = &d->s;
	struct edit first;

	if (s->hollow || !s->committed_length)
		return false;
	if (s->last == s->before_draft)
		return true;
	first = writer_memory_edit(d->memory, s->before_draft + 1);
	return first.kind != EDIT_RESIZE || first.offset;
}

static void send_edits(struct draft *d, uint32_t worker, struct feed *f)
{
	const struct writer_state *s = &d->s;
	struct edit edits[CALL_EDITS];
	struct draft_write_request req = {
		.draft = s->place.draft,
		.ino = s->ino,
		.first = f->sent + 1 - s->before_draft,
		.edits.at = edits,
		.may_spill = may_spill(d, worker),
	};
	/* The last edit stays if others leave without it, and it may grow. */
	const uint64_t until =
		s->last - (!d->want && s->last - f->sent > 1 &&
			   writer_memory_last_may_grow(d->memory, s));
	struct draft_call *c;
	size_t bytes = 0;

	if (req.first == 1 && needs_base(d)) {
		req.base = s->version;
		req.base_length = s->committed_length;
		req.base_staged = place_as_staged(&s->version_place);
	}
	for (; f->sent < until && req.edits.n < CALL_EDITS; f->sent++) {
		edits[req.edits.n] = writer_memory_edit(d->memory, f->sent + 1);
		bytes += edits[req.edits.n].bytes.len;
		if (bytes > DRAFT_CALL_BYTES)
			break;
		req.edits.n++;
	}
	req.seal = d->want == WANT_SEALED && f->sent == s->last;
	if (req.seal)
		f->seal_sent = s->last;
	if (f->sent > d->frozen)
		d->frozen = f->sent;
	c = ask(d, worker, RPC_WORKER_METHOD(draft_write), &req, on_written);
	c->last = f->sent;
	c->length = s->length;
	c->seals = req.seal;
	c->may_spill = req.may_spill;
	c->alone = !f->calls++;
}

/* Whether the edits behind number `sent` are to leave now.  The first of a
 * draft that has a base is: the worker takes hold of the base while it can. */
static bool is_due(const struct draft *d, uint64_t sent)
{
	const struct writer_state *s = &d->s;

	return sent < s->last &&
	       (d->want || s->last - sent >= CALL_EDITS ||
		(sent == s->before_draft && s->committed_length) ||
		writer_memory_bytes_behind(d->memory, s, sent) >=
			EDIT_BYTES_MAX);
}

static void feed_all(struct draft *d)
{
	struct draft_place *p = &d->s.place;
	struct feed *f;

	if (d->failed || d->s.lost)
		return;
	if (!p->draft && is_due(d, d->s.before_draft))
		choose_workers(d);
	for (unsigned i = 0; i < p->n_workers; i++) {
		f = &d->feeds[i];
		while (f->calls < FEED_CALLS &&
		       (is_due(d, f->sent) ||
			(d->want == WANT_SEALED && f->seal_sent < d->s.last)))
			send_edits(d, p->workers[i], f);
	}
	if (!list_empty(&d->calls))
		watch(d);
}

static void on_copied(struct cluster_call *call, int code,
		      const void *reply ATTR_UNUSED)
{
	struct draft_call *c = container_of(call, struct draft_call, call);
	struct draft *d = c->draft;
	struct feed *f;

	list_remove(&c->link);
	if (d && code) {
		leave_recruit(d);
	} else if (d) {
		d->recruit = 0;
		add_worker(d, c->worker, c->last);
		f = feed_of(d, c->worker);
		f->seal_sent = f->sealed = c->last;
		f->sealed_ms = loop_now_ms(d->client->loop);
		save(d);
	}
	free(c);
	if (d)
		go_on(d);
}

/* Whether another worker is getting a copy of what is sealed. */
static bool recruit(struct draft *d)
{
	const struct draft_place place = draft_place_now(d);
	const struct draft_copy_request req = { d->s.ino,
						place_as_staged(&place) };

	if (d->recruit)
		return true;
	if (place.n_workers >= d->s.durable || d->s.hollow ||
	    d->spill != SPILL_NONE || d->n_shunned == DRAFT_SHUNNED)
		return false;
	d->recruit = next_worker(d);
	if (d->recruit)
		ask(d, d->recruit, RPC_WORKER_METHOD(draft_copy), &req,
		    on_copied)
			->last = d->s.last;
	return d->recruit != 0;
}

/* ---- for the owner ---- */

uint64_t writers_least_capacity(struct client *c)
{
	const struct worker_set *live = &c->cluster.set.live;
	uint64_t least = 0, one;

	if (!live->n)
		cluster_refresh(&c->cluster);
	for (unsigned i = 0; i < live->n; i++) {
		one = live->workers[i].weight;
		if (one && (!least || one < least))
			least = one;
	}
	return least;
}

struct writer_state draft_first_state(const struct attr *attr,
				      const struct write_plan *plan)
{
	return (struct writer_state){
		.ino = attr->ino ? attr->ino : attr->id,
		.quota = plan->quota,
		.type = plan->type,
		.durable = plan->durable < 1             ? 1
			   : plan->durable > DURABLE_MAX ? DURABLE_MAX
							 : plan->durable,
		.version = attr->id,
		.version_place = place_of_staged(&plan->staged),
		.committed_length = attr->length,
		.only_appends = true,
		.length = attr->length,
	};
}

void draft_init(struct draft *d, struct client *c, struct writer_memory *m,
		const struct writer_state *s, void (*moved)(struct draft *d))
{
	*d = (struct draft){
		.client = c,
		.memory = m,
		.s = *s,
		.moved = moved,
		.frozen = s->last,
		.resumed = s->last > 0,
		.set_wait.done = on_set,
	};
	for (unsigned i = 0; i < s->place.n_workers; i++)
		d->feeds[i].sent = d->feeds[i].taken =
			s->released > s->before_draft ? s->released
						      : s->before_draft;
	list_init(&d->calls);
	list_init(&d->set_wait.link);
	list_init(&d->watch.link);
	c->refs++;
	open_drafts_add(c, d);
	save(d);
}

void draft_close(struct draft *d)
{
	if (d->recruit)
		leave_recruit(d);
	end_draft(d);
	list_remove(&d->link);
	list_remove(&d->set_wait.link);
	loop_timer_stop(&d->watch);
	client_put(d->client);
}

/* The last edit that all workers have taken, or have sealed. */
static uint64_t reached_by_all(const struct draft *d, bool sealed)
{
	uint64_t least = d->s.place.draft ? d->s.last : d->s.before_draft, one;

	for (unsigned i = 0; i < d->s.place.n_workers; i++) {
		one = sealed ? d->feeds[i].sealed : d->feeds[i].taken;
		least = one < least ? one : least;
	}
	return least;
}

/* Tells a failure, once. */
static int take_failure(struct draft *d)
{
	const int code = d->failed;

	if (d->s.lost == -ESPIPE)
		return err_set(&d->err, -ESPIPE,
			       "the file is larger than the cache and was not "
			       "written in order, so it stays as it was: write "
			       "it from start to end, or give the worker more "
			       "room");
	if (d->s.lost)
		return err_set(&d->err, d->s.lost,
			       "what was written since the last fsync or close "
			       "is lost: its worker has it no more");
	if (code)
		d->failed = d->n_shunned = d->restarts = 0;
	return code;
}

bool draft_is_congested(struct draft *d)
{
	if (writer_memory_has_room(d->memory, &d->s) || d->failed || d->s.lost)
		return false;
	writer_memory_release(d->memory, &d->s, reached_by_all(d, false));
	feed_all(d);
	return !writer_memory_has_room(d->memory, &d->s) && !d->failed;
}

int draft_reach_room(struct draft *d)
{
	return draft_is_congested(d) ? -EINPROGRESS : take_failure(d);
}

/* Whether the operation would begin a draft on a stored version that no worker
 * has room for.  The worker would say so too, but only to a later call. */
static bool is_base_too_large(const struct draft *d,
			      const struct edit *operation)
{
	const struct worker_set *live = &d->client->cluster.set.live;
	const struct writer_state *s = &d->s;
	bool known = false;

	if (s->last > s->before_draft || s->hollow || s->version_place.draft ||
	    (operation->kind == EDIT_RESIZE && !operation->offset))
		return false;
	for (unsigned i = 0; i < live->n; i++) {
		if (live->workers[i].weight >= s->committed_length)
			return false;
		known |= live->workers[i].weight != 0;
	}
	return known;
}

int draft_check_edit(struct draft *d, const struct edit *operation)
{
	if (d->spill == SPILL_COMPLETE)
		return err_set(&d->err, -EFBIG,
			       "the file is larger than the cache, and fsync "
			       "or close has completed its upload: it takes no "
			       "more writes");
	if (is_base_too_large(d, operation))
		return err_set(
			&d->err, -ENOSPC,
			"the file is larger than the cache of each "
			"worker, so it cannot be changed: write it anew");
	if (d->spill == SPILL_NONE || d->resumed ||
	    operation->offset >= d->written_end)
		return 0;
	d->s.lost = -ESPIPE;
	save(d);
	return take_failure(d);
}

void draft_add(struct draft *d, const struct edit *operation)
{
	const uint64_t end = operation->offset + operation->bytes.len;

	if (operation->kind == EDIT_RESIZE
		    ? end < d->written_end
		    : operation->kind == EDIT_WRITE && end > d->written_end)
		d->written_end = end;
	d->resumed = false;
	if (d->recruit)
		leave_recruit(d);
	d->want = WANT_NOTHING;
	writer_memory_add(d->memory, &d->s, operation, d->frozen);
	feed_all(d);
}

static int reach(struct draft *d, bool sealed)
{
	int rv;

	d->want = sealed ? WANT_SEALED : WANT_TAKEN;
	feed_all(d);
	rv = take_failure(d);
	if (rv)
		return rv;
	return reached_by_all(d, sealed) < d->s.last ? -EINPROGRESS : 0;
}

int draft_reach_taken(struct draft *d)
{
	return reach(d, false);
}

int draft_reach_shed(struct draft *d)
{
	const int rv = reach(d, false);

	if (!rv)
		writer_memory_release(d->memory, &d->s, d->s.last);
	return rv;
}

int draft_reach_sealed(struct draft *d)
{
	const uint64_t now_ms = loop_now_ms(d->client->loop);
	struct feed *f;
	int rv;

	for (f = d->feeds; f < d->feeds + d->s.place.n_workers; f++)
		if (!f->calls && now_ms - f->sealed_ms > DRAFT_SEAL_MS)
			f->seal_sent = f->sealed = 0;
	rv = reach(d, true);
	if (rv)
		return rv;
	d->restarts = 0;
	return recruit(d) ? -EINPROGRESS : 0;
}

struct draft_place draft_place_now(const struct draft *d)
{
	struct draft_place p = d->s.place;

	p.mark = d->s.last - d->s.before_draft;
	return p;
}

bool draft_is_spilled(const struct draft *d)
{
	return d->spill != SPILL_NONE;
}

void draft_fill_commit(const struct draft *d, struct commit_request *req)
{
	if (!d->spilled.path.len || req->staged.draft != d->s.place.draft)
		return;
	req->staged = (struct staged){ 0 };
	req->spilled = d->spilled;
}

void draft_read(struct draft *d, struct cluster_call *call, uint64_t offset,
		void *buf, size_t len, cluster_done_fn done)
{
	const struct draft_place p = draft_place_now(d);
	const struct draft_read_request req = { p.draft, p.mark, offset,
						(uint32_t)len };
	struct cluster_how how = { CLUSTER_WORKER, .worker = p.workers[0],
				   .data = buf, .data_len = len };

	for (unsigned i = p.n_workers; i--;)
		if (is_there(d, p.workers[i]))
			how.worker = p.workers[i];
	cluster_ask(&d->client->cluster, call, &how,
		    RPC_WORKER_METHOD(draft_read), &req, done);
}

void draft_committed(struct draft *d)
{
	struct writer_state *s = &d->s;

	if (d->spill == SPILL_COMPLETE) {
		/* The object has yet to be moved to the name of the file. */
		s->owes_storage = true;
		s->version_place = (struct draft_place){ 0 };
		end_draft(d);
		d->spill = SPILL_COMPLETE;
	} else if (s->place.draft != s->version_place.draft ||
		   !s->place.draft || d->n_shunned ||
		   s->draft_bytes > 2 * s->length + GARBAGE_BYTES)
		end_draft(d);
	d->n_shunned = 0;
	d->want = WANT_NOTHING;
	writer_memory_release(d->memory, s, s->last);
}
