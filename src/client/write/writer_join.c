/*
 * Starts a writer's draft from the drafts of other files (writer_join.h).
 *
 * The leader is asked where each part is.  The workers that have all of them
 * get the call `draft_join`, and those that succeed become the writer's
 * workers.  The joined content counts as the writer's first edit.  If there are
 * fewer workers than replication.durable, the commit copies the draft to more.
 *
 * Failures: any error, and a peer that is too old, leaves the writer empty.
 */
#include "client/write/writer_join.h"

#include <stdlib.h>

#include "base/mem.h"
#include "client/internal.h"
#include "client/operations.h"
#include "client/write/draft_private.h"
#include "client/write/writer_private.h"
#include "runtime/secrets/secret.h"

#define LOG_MODULE "client"
#include "runtime/report/log.h"

struct writer_join {
	struct draft *draft;
	const struct attr *parts;
	size_t n, located;
	writer_join_fn done;
	void *owner;

	uint64_t length; /* of the parts located so far */
	uint64_t *drafts, *marks;
	size_t n_drafts; /* Empty parts have none. */
	/* The new draft, and the workers that have all those parts. */
	struct draft_location place;

	struct cluster_call locate;
	struct join_call {
		struct cluster_call call;
		struct writer_join *join;
		bool succeeded;
	} calls[DURABLE_MAX];
	unsigned n_pending;
};

uint32_t writers_local_worker(const struct client *c)
{
	const struct peer_set *set = &c->cluster.set;

	for (unsigned i = 0; i < set->live.n; i++)
		if (set->live.workers[i].weight &&
		    peer_is_near(peer_set_get(set, set->live.workers[i].id)))
			return set->live.workers[i].id;
	return 0;
}

static void join_end(struct writer_join *j)
{
	j->done(j->owner);
	free(j->drafts);
	free(j->marks);
	free(j);
}

static void join_decline(struct writer_join *j, const char *why)
{
	log_debug("cannot join the parts of a file", "why=\"%s\"", why);
	join_end(j);
}

/* The edit is not in the writer's memory, so the draft is never restarted. */
static void join_adopt(struct writer_join *j)
{
	struct draft *d = j->draft;

	for (unsigned i = 0; i < j->place.n_workers; i++)
		if (j->calls[i].succeeded)
			draft_add_worker(d, j->place.workers[i], 1);
	if (!d->s.place.n_workers) {
		join_decline(j, j->calls[0].call.err.msg);
		return;
	}
	d->s.place.draft = j->place.draft;
	d->s.last = d->s.released = d->frozen = 1;
	d->s.length = d->s.draft_bytes = d->written_end = j->length;
	state_set_edit_pattern(&d->s, EDITS_EXTEND);
	draft_save(d);
	join_end(j);
}

static void on_joined(struct cluster_call *call, int code, const void *reply)
{
	struct join_call *c = container_of(call, struct join_call, call);
	const struct draft_join_reply *r = reply;
	struct writer_join *j = c->join;

	c->succeeded = !code && r->length == j->length;
	if (!c->succeeded)
		open_drafts_close(j->draft->client,
				  j->place.workers[c - j->calls],
				  j->place.draft);
	if (--j->n_pending == 0)
		join_adopt(j);
}

static void join_call_workers(struct writer_join *j)
{
	const struct writer_state *s = &j->draft->s;
	struct draft_join_request req = {
		.ino = s->ino,
		.parts = { j->drafts, j->n_drafts },
		.marks = { j->marks, j->n_drafts },
	};
	struct cluster_call_options how = { .target = CLUSTER_WORKER_NOW };

	while (!j->place.draft) {
		secret_random(&j->place.draft, sizeof(j->place.draft));
		j->place.draft =
			draft_id_from(j->place.draft, j->draft->s.is_scratch);
	}
	req.draft = j->place.draft;
	for (unsigned i = j->place.n_workers; i-- && j->place.n_workers > 1;)
		if (!draft_worker_is_up(j->draft, j->place.workers[i]) &&
		    j->draft->client->cluster.set.live.n)
			j->place.workers[i] =
				j->place.workers[--j->place.n_workers];
	if (j->place.n_workers > state_replicas(s))
		j->place.n_workers = state_replicas(s);
	how.once = how.yields = state_replicas(s) > 1;
	j->n_pending = j->place.n_workers;
	for (unsigned i = 0; i < j->place.n_workers; i++) {
		j->calls[i].join = j;
		how.worker = j->place.workers[i];
		cluster_send(&j->draft->client->cluster, &j->calls[i].call,
			     &how, RPC_WORKER_METHOD(draft_join), &req,
			     on_joined);
	}
}

/* Keeps only the workers that have this part too. */
static void join_add_part(struct writer_join *j, const struct staged *part)
{
	const struct draft_location before =
		j->n_drafts ? j->place : location_from_wire(part);

	j->place.n_workers = 0;
	for (unsigned i = 0; i < before.n_workers; i++)
		for (size_t k = 0; k < part->workers.n; k++)
			if (part->workers.at[k] == before.workers[i]) {
				j->place.workers[j->place.n_workers++] =
					before.workers[i];
				break;
			}
	j->drafts[j->n_drafts] = part->draft;
	j->marks[j->n_drafts++] = part->mark;
}

static void join_locate_next(struct writer_join *j);

static void on_located(struct cluster_call *call, int code, const void *reply)
{
	struct writer_join *j = container_of(call, struct writer_join, locate);
	const struct attr *part = &j->parts[j->located++];
	const uint64_t quota = j->draft->s.quota;
	const struct plan_write_reply *r = reply;

	j->length += part->length;
	if (!code && part->length)
		join_add_part(j, &r->plan.staged);
	if (code)
		join_decline(j, call->err.msg);
	else if (r->attr.id != part->id)
		join_decline(j, "a part has changed");
	else if (quota && j->length > quota)
		join_decline(j, "the file exceeds its quota");
	else if (!j->place.n_workers)
		join_decline(j, "no worker has all parts as drafts");
	else if (j->located < j->n)
		join_locate_next(j);
	else
		join_call_workers(j);
}

static void join_locate_next(struct writer_join *j)
{
	const struct attr *part = &j->parts[j->located];

	client_run(j->draft->client, &j->locate,
		   client_plan_write(part->ino ? part->ino : part->id),
		   on_located);
}

void writer_join(struct writer *w, const struct attr *parts, size_t n,
		 writer_join_fn done, void *owner)
{
	struct writer_join *j = mem_alloc(sizeof(*j));

	assert(n > 0 && !w->draft.s.last && state_replaces_file(&w->draft.s));
	j->draft = &w->draft;
	j->parts = parts;
	j->n = n;
	j->done = done;
	j->owner = owner;
	j->drafts = mem_array(n, sizeof(*j->drafts));
	j->marks = mem_array(n, sizeof(*j->marks));
	/* The calls to the workers will need the worker set. */
	(void)client_knows_workers(w->draft.client);
	join_locate_next(j);
}
