/*
 * Implements local_replicas.h.
 *
 * The home of a file does not see the opens of its replicas.  They are reported
 * to it in batches, so that it keeps the primary copy, and retains a version
 * that is replaced while it is open.
 *
 * A client sends `open` to the worker on its own host first.  If fewer than an
 * eighth of these calls find or start a replica, clients only report small
 * files, in batches.  A file that stays open is asked for again after each pass
 * over it.
 */

#include <errno.h>
#include <stdlib.h>

#include "base/mem.h"
#include "client/internal.h"
#include "runtime/loop/timeout.h"

#define REPORTS 6 /* per client_in_use_ms() */
/* The worker may have to ask the home. */
#define ANSWER_MS timeout_scaled(1500)
/* Until a worker is asked again that keeps no replicas, or has not answered. */
#define OFF_MS 10000

/* A call that no caller waits for. */
struct detached_call {
	struct cluster_call call;
	struct client *client;
	uint64_t file;
};

void local_reports_init(struct client *c)
{
	c->cluster.set.local = local_files_new();
	list_init(&c->local.timer.link);
}

void local_reports_stop(struct client *c)
{
	loop_timer_stop(&c->local.timer);
}

/* ---- reports ---- */

static void on_reported(struct cluster_call *call, int code, const void *reply)
{
	struct detached_call *d =
		container_of(call, struct detached_call, call);

	d->client->local.quiet =
		!code && ((const struct release_reply *)reply)->quiet;
	free(d);
}

static void report_unasked(struct client *c)
{
	const struct cluster_call_options how = {
		.target = CLUSTER_WORKER_NOW,
		.worker = peer_set_near(&c->cluster.set),
		.once = true,
	};
	const struct release_request req = {
		.opened = { c->local.unasked, c->local.n_unasked },
		.replicas = true,
	};
	struct detached_call *d;

	c->local.n_unasked = 0;
	if (!req.opened.n || !how.worker)
		return;
	d = mem_alloc(sizeof(*d));
	d->client = c;
	cluster_send(&c->cluster, &d->call, &how, RPC_WORKER_METHOD(release),
		     &req, on_reported);
}

static void report_opened(struct client *c)
{
	if (c->local.n_opened)
		client_opened(c, c->local.opened, c->local.n_opened);
	c->local.n_opened = 0;
}

void local_reports_send(struct client *c)
{
	loop_timer_stop(&c->local.timer);
	report_unasked(c);
	report_opened(c);
}

static void on_report_timer(struct timer *t)
{
	local_reports_send(container_of(t, struct client, local.timer));
}

static void schedule_reports(struct client *c)
{
	if (list_empty(&c->local.timer.link) && !c->closed)
		loop_timer_start(c->loop, &c->local.timer,
				 client_in_use_ms(c) / REPORTS,
				 on_report_timer);
}

static void note_unasked(struct client *c, uint64_t file)
{
	struct local_reports *r = &c->local;

	if (r->n_unasked == LOCAL_UNASKED_MAX)
		report_unasked(c);
	r->unasked[r->n_unasked++] = file;
	schedule_reports(c);
}

static void note_opened(struct client *c, uint64_t file)
{
	struct local_reports *r = &c->local;

	if (r->n_opened == LOCAL_OPENED_MAX)
		report_opened(c);
	r->opened[r->n_opened++] = (struct client_file){ .id = file };
	schedule_reports(c);
}

void local_replica_reopened(struct client *c, uint64_t file)
{
	note_unasked(c, file);
	note_opened(c, file);
}

/* ---- asking ---- */

static bool has_home_here(const struct peer_set *set, uint64_t file)
{
	const struct peer *home = peer_set_get(
		set, peer_set_home(set, (struct block_id){ file, 0 }));

	return home && peer_is_near(home);
}

static bool could_use_replica(const struct client *c, uint64_t file,
			      uint64_t length)
{
	const struct peer_set *set = &c->cluster.set;
	const struct peer *near = peer_set_get_near(set);

	return set->n_far && length && near && !peer_is_suspect(near) &&
	       loop_now_ms(c->loop) >= c->local.off_until_ms &&
	       (length > set->block_size || !has_home_here(set, file));
}

bool client_may_have_replica(const struct client *c, uint64_t id,
			     uint64_t length)
{
	return (!c->local.quiet || length > LOCAL_FILES_SMALL) &&
	       could_use_replica(c, id, length);
}

void client_opens_without_replica(struct client *c, uint64_t id,
				  uint64_t length)
{
	local_files_remove(c->cluster.set.local, id);
	if (could_use_replica(c, id, length))
		note_unasked(c, id);
}

bool client_reads_locally(const struct client *c, uint64_t id)
{
	return local_files_has(c->cluster.set.local, id);
}

void local_replica_ask(struct client *c, struct cluster_call *call,
		       uint64_t file, bool grant, cluster_done_fn done)
{
	const struct peer *near = peer_set_get_near(&c->cluster.set);
	const struct cluster_call_options how = {
		.target = CLUSTER_WORKER_NOW,
		.worker = near->id,
		.file = file,
		.once = true,
		.answer_ms = ANSWER_MS,
	};
	const struct open_request req = {
		.id = file,
		.grant = grant && peer_is_local(near),
		.near = near->id,
		.replica = true,
	};

	local_files_reset_count(c->cluster.set.local, file);
	cluster_send(&c->cluster, call, &how, RPC_WORKER_METHOD(open), &req,
		     done);
}

bool local_replica_answered(struct client *c, uint64_t file, int code,
			    const struct open_reply *reply)
{
	if (!code && reply->replica)
		c->local.quiet = reply->quiet;
	else if (code == -ETIMEDOUT || (!code && !reply->complete))
		c->local.off_until_ms = loop_now_ms(c->loop) + OFF_MS;
	if (code || !reply->complete) {
		local_files_remove(c->cluster.set.local, file);
		return false;
	}
	local_files_add(c->cluster.set.local, file, reply->length);
	if (reply->replica)
		note_opened(c, file);
	return true;
}

static void on_asked_while_open(struct cluster_call *call, int code,
				const void *reply)
{
	struct detached_call *d =
		container_of(call, struct detached_call, call);

	local_replica_answered(d->client, d->file, code, reply);
	free(d);
}

void local_replica_note_read(struct client *c, const struct client_read *read,
			     size_t len)
{
	struct detached_call *d;

	if (read->length <= LOCAL_FILES_SMALL || !c->cluster.set.n_far ||
	    client_reads_locally(c, read->id) ||
	    !local_files_count_read(c->cluster.set.local, read->id,
				    read->length, len) ||
	    !client_may_have_replica(c, read->id, read->length))
		return;
	d = mem_alloc(sizeof(*d));
	d->client = c;
	d->file = read->id;
	local_replica_ask(c, &d->call, read->id, false, on_asked_while_open);
}
