#include "client/internal.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/mem.h"
#include "client/read/granted.h"

#define SWEEP_MS    100
#define TELLS       3    /* reports of opens per client_in_use_ms() */
#define LATE_MS     20   /* between two tries for a late grant */
#define RELEASE_MAX 1024 /* ids of one call */
#define EVICT_MAX   64   /* grants that make room at a time */

#define TELL_OPEN_MS 100 /* for who is told of an open, and grants nothing */

struct release {
	struct cluster_call call;
	struct client *client;
};

static void on_released(struct cluster_call *call, int code, const void *reply)
{
	struct release *r = container_of(call, struct release, call);
	const struct release_reply *p = reply;

	if (!code) {
		in_use_set_interval(r->client, call->worker, p->report_ms);
		cluster_note_epoch(call, p->epoch);
	}
	free(r);
}

void grants_tell(struct client *c, uint32_t worker,
		 const struct release_request *req)
{
	const struct cluster_call_options how = {
		.target = CLUSTER_WORKER,
		.worker = worker,
		.once = true,
	};
	struct release *r;

	if (c->closed)
		return;
	r = mem_alloc(sizeof(*r));
	r->client = c;
	cluster_send(&c->cluster, &r->call, &how, RPC_WORKER_METHOD(release),
		     req, on_released);
}

static void release(struct client *c, uint32_t worker, const uint64_t *ids,
		    size_t n)
{
	const struct release_request req = { .ids = { ids, n } };

	if (n)
		grants_tell(c, worker, &req);
}

/* Forgets it; readers that hold it may go on reading. */
static void drop(struct client *c, struct client_grant *g)
{
	map_remove(&c->grants, g->id);
	list_remove(&g->link);
	list_remove(&g->opened);
	c->n_grants--;
	client_grant_put(g);
}

/* The map holds one reference, and each reader one.  Only the loop adds any, so
 * an idle grant stays idle while the loop looks at it. */
static bool is_idle(struct client_grant *g)
{
	return atomic_load(&g->refs) == 1;
}

static void drop_and_release(struct client *c, struct client_grant *g)
{
	uint64_t id = g->id;
	uint32_t worker = g->worker;

	drop(c, g);
	release(c, worker, &id, 1);
}

/* Makes room, if anything is idle.  Several grants of one worker go together,
 * so that a reader of many files does not pay a call for each. */
static void evict(struct client *c)
{
	uint64_t ids[EVICT_MAX];
	struct list *at, *next;
	struct client_grant *g;
	uint32_t worker = 0;
	size_t n = 0;

	for (at = c->lru.next;
	     at != &c->lru && n < EVICT_MAX && n <= c->max_grants / 16;
	     at = next) {
		next = at->next;
		g = list_entry(at, struct client_grant, link);
		if (!is_idle(g))
			continue;
		if (n && g->worker != worker)
			break;
		worker = g->worker;
		ids[n++] = g->id;
		drop(c, g);
	}
	release(c, worker, ids, n);
}

/* Takes the descriptor that the reply to an `open` has brought, if any. */
static void grants_add(struct client *c, uint64_t id, struct cluster_call *call,
		       const struct open_reply *reply)
{
	struct client_grant *g = map_get(&c->grants, id);
	const uint32_t worker = call->worker;
	const int fd = call->pending.fd;
	struct stat st;

	if (fd < 0)
		return;
	call->pending.fd = -1;
	if (g && g->worker == worker) { /* two opens at once */
		close(fd);
		return;
	}
	if (g)
		drop_and_release(c, g);
	if (c->n_grants >= c->max_grants)
		evict(c);
	if (c->n_grants >= c->max_grants || c->closed) {
		close(fd);
		release(c, worker, &id, 1);
		return;
	}
	g = mem_alloc(sizeof(*g));
	g->id = id;
	g->length = reply->length; /* The reply to a late request has none. */
	if (!g->length && fstat(fd, &st) == 0)
		g->length = (uint64_t)st.st_size;
	g->worker = worker;
	g->fd = fd;
	g->replica = reply->replica != LOCAL_REPLICA_OFF;
	atomic_init(&g->refs, 1);
	list_init(&g->opened);
	list_push_back(&c->lru, &g->link);
	map_put(&c->grants, id, g);
	c->n_grants++;
}

struct client_grant *client_grant_get(struct client *c, uint64_t id)
{
	struct client_grant *g = map_get(&c->grants, id);

	if (!g || g->wanted)
		return NULL;
	atomic_fetch_add(&g->refs, 1);
	list_remove(&g->link);
	list_push_back(&c->lru, &g->link);
	return g;
}

struct client_grant *client_grant_share(struct client *c, uint64_t id)
{
	struct client_grant *g = map_get(&c->grants, id);

	return g && !g->doubted ? client_grant_ref(g) : NULL;
}

bool client_grant_is_trusted(const struct client *c,
			     const struct client_grant *g)
{
	return !g->doubted && map_get(&c->grants, g->id) == g;
}

/* Those of one worker; the rest stays. */
static void tell_one(struct client *c)
{
	struct list *at = c->opened.next, *next;
	struct client_grant *g = list_entry(at, struct client_grant, opened);
	const uint32_t worker = g->worker;
	uint64_t ids[RELEASE_MAX];
	struct release_request req = { .opened = { ids, 0 } };

	for (; at != &c->opened && req.opened.n < RELEASE_MAX; at = next) {
		next = at->next;
		g = list_entry(at, struct client_grant, opened);
		if (g->worker != worker)
			continue;
		in_use_note_opened_at(c,
				      (struct client_file){ g->id, g->length },
				      g->replica ? 0 : worker);
		if (g->replica)
			local_replica_reopened(c, g->id);
		else
			ids[req.opened.n++] = g->id;
		list_remove(at);
	}
	if (req.opened.n)
		grants_tell(c, worker, &req);
}

static void on_tell(struct timer *t)
{
	struct client *c = container_of(t, struct client, tell);

	c->telling = false;
	while (!list_empty(&c->opened))
		tell_one(c);
	local_reports_send(c);
}

/* What is opened without the worker would look cold to it. */
static void note_open(struct client *c, struct client_grant *g)
{
	if (list_empty(&g->opened))
		list_push_back(&c->opened, &g->opened);
	if (c->telling)
		return;
	c->telling = true;
	loop_timer_start(c->loop, &c->tell, client_in_use_ms(c) / TELLS,
			 on_tell);
}

bool client_grant_open(struct client *c, uint64_t id)
{
	struct client_grant *g = map_get(&c->grants, id);

	if (!g || g->wanted)
		return false;
	note_open(c, g);
	return true;
}

/* `worker` 0: of all. */
void grants_forget(struct client *c, uint32_t worker)
{
	struct list *at = c->lru.next, *next;
	struct client_grant *g;

	for (; at != &c->lru; at = next) {
		next = at->next;
		g = list_entry(at, struct client_grant, link);
		if (!worker || g->worker == worker)
			drop(c, g);
	}
}

static void start_sweep(struct client *c);

/* Those that the worker wants back and that have become idle. */
static void on_sweep(struct timer *t)
{
	struct client *c = container_of(t, struct client, sweep);
	struct list *at = c->lru.next, *next;
	struct client_grant *g;
	bool more = false;

	c->sweeping = false;
	for (; at != &c->lru; at = next) {
		next = at->next;
		g = list_entry(at, struct client_grant, link);
		if (!g->wanted)
			break;
		if (is_idle(g))
			drop_and_release(c, g);
		else
			more = true;
	}
	if (more)
		start_sweep(c);
}

static void start_sweep(struct client *c)
{
	if (c->sweeping)
		return;
	c->sweeping = true;
	loop_timer_start(c->loop, &c->sweep, SWEEP_MS, on_sweep);
}

void client_grants_let_go(struct client *c, uint32_t worker,
			  const struct let_go_notice *notice)
{
	uint64_t *ids = mem_array(notice->ids.n, sizeof(*ids));
	struct client_grant *g;
	size_t i, n = 0;

	/* The worker has chosen its victims without seeing their reads, and the
	 * next periodic report would come too late. */
	if (notice->for_room)
		in_use_report_recalled(c, worker, notice->ids);
	for (i = 0; i < notice->ids.n; i++) {
		g = map_get(&c->grants, notice->ids.at[i]);
		if (g && g->worker == worker && !is_idle(g)) {
			g->wanted = true;
			g->doubted |= !notice->for_room;
			list_remove(&g->link);
			list_push_back(c->lru.next, &g->link);
			start_sweep(c);
			continue;
		}
		if (g && g->worker == worker)
			drop(c, g);
		/* One that we do not hold (any more) too: its grant may have
		 * crossed a cancelled open. */
		ids[n++] = notice->ids.at[i];
		if (n == RELEASE_MAX) {
			release(c, worker, ids, n);
			n = 0;
		}
	}
	release(c, worker, ids, n);
	free(ids);
}

void client_abandon(struct client *c)
{
	const struct list *at = c->lru.next;

	for (; at != &c->lru; at = at->next)
		close(list_entry(at, struct client_grant, link)->fd);
}

void client_grants_close(struct client *c)
{
	loop_timer_stop(&c->sweep);
	loop_timer_stop(&c->tell);
	grants_forget(c, 0);
}

/* ---- for a file that is open already ---- */

static void on_grant_answer(struct cluster_call *call, int code,
			    const void *reply)
{
	struct client_grant_ask *ask =
		container_of(call, struct client_grant_ask, call);

	if (!code)
		grants_add(ask->client, ask->id, call, reply);
	ask->done(ask);
}

bool client_grant_ask(struct client *c, struct client_grant_ask *ask)
{
	const struct peer *p = peer_set_get(&c->cluster.set, ask->worker);
	const struct open_request req = { .id = ask->id,
					  .grant = true,
					  .again = true };
	const struct cluster_call_options how = {
		.target = CLUSTER_WORKER,
		.worker = ask->worker,
		.once = true,
	};

	if (!c->max_grants || c->closed || map_get(&c->grants, ask->id) || !p ||
	    !peer_is_local(p))
		return false;
	ask->client = c;
	cluster_send(&c->cluster, &ask->call, &how, RPC_WORKER_METHOD(open),
		     &req, on_grant_answer);
	return true;
}

static void on_late_grant(struct client_grant_ask *ask)
{
	ask->client->late_ms = loop_now_ms(ask->client->loop) + LATE_MS;
}

void client_grant_late(struct client *c, const struct client_read *read)
{
	if (!read->cached_by || loop_now_ms(c->loop) < c->late_ms)
		return;
	c->late.id = read->id;
	c->late.worker = read->cached_by;
	c->late.done = on_late_grant;
	if (client_grant_ask(c, &c->late))
		c->late_ms = UINT64_MAX;
}

/* ---- opening ---- */

static bool is_near(const struct client *c, uint32_t worker)
{
	const struct peer *p = peer_set_get(&c->cluster.set, worker);

	return p && peer_is_near(p);
}

static bool is_socket_hidden(const struct client *c, uint32_t worker)
{
	const struct peer *p = peer_set_get(&c->cluster.set, worker);

	return p && peer_is_near(p) && !peer_is_local(p);
}

static void open_at_home(struct client_open *open);

static void on_near_answer(struct cluster_call *call, int code,
			   const void *reply)
{
	struct client_open *open = container_of(call, struct client_open, call);
	struct client *c = open->client;
	const struct open_reply *r = reply;

	if (code == -ECANCELED) {
		open->err = call->err;
		open->done(open, code);
		return;
	}
	if (local_replica_answered(c, open->id, code, r)) {
		grants_add(c, open->id, call, r);
		in_use_set_interval(c, call->worker, r->report_ms);
		cluster_note_epoch(call, r->epoch);
		in_use_note_opened_at(
			c, (struct client_file){ open->id, r->length },
			r->replica ? 0 : call->worker);
		open->length = r->length;
		open->complete = true;
		if (r->hint)
			open->hint = r->hint;
		open->near = is_socket_hidden(c, call->worker);
	} else if (!open->asked_home) {
		open_at_home(open);
		return;
	}
	open->done(open, 0);
}

/* Asks the worker on this host for a local replica, unless that is useless or
 * has been done.  Returns whether it has asked. */
static bool open_near(struct client_open *open)
{
	struct client *c = open->client;

	if (open->asked_near || !c->cluster.set.live.workers)
		return false;
	open->asked_near = true;
	if (!client_may_have_replica(c, open->id, open->length)) {
		client_opens_without_replica(c, open->id, open->length);
		return false;
	}
	local_replica_ask(c, &open->call, open->id, c->max_grants > 0,
			  on_near_answer);
	return true;
}

static void on_open_answer(struct cluster_call *call, int code,
			   const void *reply)
{
	struct client_open *open = container_of(call, struct client_open, call);
	const struct open_reply *r = reply;

	if (!code) {
		grants_add(open->client, open->id, call, r);
		cluster_record_hints(call, &r->copies, 0, true);
		in_use_set_interval(open->client, call->worker, r->report_ms);
		cluster_note_epoch(call, r->epoch);
		in_use_note_opened_at(
			open->client,
			(struct client_file){ open->id, r->length },
			call->worker);
	}
	loop_timer_stop(&open->limit);
	if (open->late && code == -ECANCELED)
		code = 0;
	/* For want of a worker reading waits, not opening. */
	if (code && !call->heard && code != -ECANCELED)
		code = 0;
	if (code == ERR_NO_WORKER || code == ERR_WRONG_EPOCH ||
	    code == ERR_NO_TICKET || code == -ESHUTDOWN)
		code = 0;
	if (r && !code) {
		open->length = r->length;
		open->hint = r->hint;
	}
	open->complete = r && !code && r->complete;
	open->near =
		open->complete && is_socket_hidden(open->client, call->worker);
	open->err = call->err;
	/* A client's first opens begin before it knows the workers. */
	if (code || !r || r->granted || !open_near(open))
		open->done(open, code);
}

static void on_held(struct task *t)
{
	struct client_open *open = container_of(t, struct client_open, task);
	struct client *c = open->client;

	open->complete = true;
	open->near = false;
	open->done(open, 0);
	client_put(c);
}

static void on_open_late(struct timer *t)
{
	struct client_open *open = container_of(t, struct client_open, limit);

	open->late = true;
	cluster_cancel(&open->call);
}

/* A grant is worth asking for over a unix socket only. */
static void prepare_open(struct cluster_call *call)
{
	struct client_open *open = container_of(call, struct client_open, call);
	struct client *c = open->client;
	const struct open_request req = {
		.id = open->id,
		.grant = c->max_grants > 0 &&
			 peer_is_local(
				 peer_set_get(&c->cluster.set, call->worker)),
		.near = peer_set_near(&c->cluster.set),
	};

	cluster_encode(call, &req);
	/* Of who cannot grant it the open is only told. */
	if (!(c->max_grants && is_near(c, call->worker)) &&
	    c->cluster.set.live.n > 1) {
		loop_timer_stop(&open->limit);
		loop_timer_start(c->loop, &open->limit, TELL_OPEN_MS,
				 on_open_late);
	}
}

static void open_at_home(struct client_open *open)
{
	const struct cluster_call_options how = {
		.target = CLUSTER_HOME,
		.file = open->id,
		.once = true,
		.prepare = prepare_open,
	};

	open->asked_home = true;
	cluster_send(&open->client->cluster, &open->call, &how,
		     RPC_WORKER_METHOD(open), NULL, on_open_answer);
}

void client_open(struct client *c, struct client_open *open,
		 client_open_fn done)
{
	struct client_grant *g;

	open->client = c;
	open->done = done;
	open->err.code = 0;
	open->err.msg[0] = '\0';
	open->call.wait = CLUSTER_WAIT_NOTHING;
	open->late = open->asked_near = open->asked_home = false;
	open->complete = open->near = false;
	open->hint = 0;
	list_init(&open->limit.link);
	g = map_get(&c->grants, open->id);
	if (g) {
		note_open(c, g);
		c->refs++;
		loop_post(c->loop, &open->task, on_held);
		return;
	}
	if (!open_near(open))
		open_at_home(open);
}

void client_open_cancel(struct client_open *open)
{
	open->late = false;
	cluster_cancel(&open->call);
}
