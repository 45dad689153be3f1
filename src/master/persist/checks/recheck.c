/*
 * Checks the versions that overwrites replace (recheck.h).
 *
 * Each mount has a limited number of requests in flight.  Further checks wait,
 * and the newest goes first: in an overload, the others are about to expire.
 * A check that waits lives for ANSWER_MS at most, which bounds their memory.
 */

#include "master/persist/checks/recheck.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#define XXH_INLINE_ALL
#include <xxhash.h>

#include "base/mem.h"
#include "core/namespace/conditions/seen.h"
#include "core/namespace/persist/route.h"
#include "master/persist/checks/op_checks.h"

enum {
	CONFIRMED_MS = 5000,   /* A version that is younger needs no check. */
	ANSWER_MS = 2000,      /* from the client's call */
	REQUESTS_MAX = 128,    /* in flight, for each mount */
	CONFIRMED_MAX = 65536, /* names in each map */
};

struct rechecks {
	struct map by_ino;  /* the checks that operations wait for */
	struct map queues;  /* struct recheck_queue, by mount */
	unsigned in_flight; /* requests and journal records */
	/* When names were last checked or stored, by hash.  When the first map
	 * is full, it replaces the second. */
	struct map confirmed[2];
};

struct recheck_queue {
	struct list waiting; /* the newest first */
	unsigned requests;
};

enum recheck_state { RECHECK_WAITING, RECHECK_ASKING, RECHECK_JOURNALLING };

struct recheck {
	struct persister *p;
	struct list link; /* in `waiting` */
	struct timer deadline;
	enum recheck_state state;
	uint32_t mount;
	uint64_t ino, name, began_ms, began_wall_ms;
	uint64_t move; /* of its directory, which waits for it too; or 0 */
	struct recheck_request *request; /* NULL while it waits */
	size_t was_len;
	char was[]; /* the expected version */
};

struct recheck_request {
	struct recheck *check;
	struct storage_req stat;
	struct journal_req journal;
	char *path; /* until a link object is sought there */
	char link_version[LINK_VERSION_SIZE];
};

/* ---- the age of a version ---- */

/* In place of a time: the known version is wrong. */
constexpr uint64_t OUTDATED_MS = UINTPTR_MAX - 1;

static uint64_t name_hash(const struct inode_view *v)
{
	return XXH3_64bits_withSeed(v->name.ptr, v->name.len, v->parent);
}

static void note_confirmed(struct rechecks *all, uint64_t name, uint64_t at_ms)
{
	if (all->confirmed[0].used >= CONFIRMED_MAX) {
		map_close(&all->confirmed[1]);
		all->confirmed[1] = all->confirmed[0];
		map_init(&all->confirmed[0]);
	}
	map_put(&all->confirmed[0], name, (void *)(uintptr_t)(at_ms + 1));
}

void recheck_note_listed(struct persister *p, const struct learn_record *r)
{
	const struct namespace *ns = persister_tree(p);
	struct inode_view v;

	/* A complete directory has one time for all its names. */
	if (namespace_get(ns, r->dir, &v) || v.complete_ms ||
	    !(v.flags & ATTR_WRITABLE))
		return;
	v.parent = r->dir;
	for (size_t i = 0; i < r->found.n; i++) {
		v.name = r->found.at[i].name;
		if (!S_ISDIR(r->found.at[i].mode) &&
		    !persist_ops_hide_name(ns, r->dir, v.name))
			note_confirmed(p->rechecks, name_hash(&v),
				       persister_now_ms(p));
	}
}

static void note_op_confirmed(const struct scheduled_op *s, uint64_t at_ms)
{
	struct persist_op_view op;
	struct inode_view v;

	if ((s->kind == PERSIST_OP_PUT || s->kind == PERSIST_OP_MOVE) &&
	    !S_ISDIR(s->mode) &&
	    persist_ops_get(persister_tree(s->p), s->number, &op) &&
	    !namespace_get_ino(persister_tree(s->p), op.ino, &v))
		note_confirmed(s->p->rechecks, name_hash(&v), at_ms);
}

void recheck_note_stored(const struct scheduled_op *s)
{
	note_op_confirmed(s, persister_now_ms(s->p));
}

void recheck_note_replaced(const struct scheduled_op *s)
{
	note_op_confirmed(s, OUTDATED_MS);
}

static void note_earliest_op(void *earliest_ms, struct order_entry *e)
{
	const struct scheduled_op *s =
		container_of(e, struct scheduled_op, order);
	uint64_t *ms = earliest_ms;

	if (s->made_ms < *ms)
		*ms = s->made_ms;
}

/* A listing or lookup confirms nothing about a name with a pending change, so
 * it counts only if it is older than that.  It is remembered for the file's
 * next commits. */
static bool is_confirmed(struct persister *p, const struct inode_view *v,
			 bool was_dirty)
{
	const struct map *confirmed = p->rechecks->confirmed;
	const uint64_t now_ms = persister_now_ms(p);
	uintptr_t at = (uintptr_t)map_get(&confirmed[0], name_hash(v));
	uint64_t age_ms, hidden_ms = UINT64_MAX;
	char path[PERSIST_PATH];
	ssize_t len;

	if (!at)
		at = (uintptr_t)map_get(&confirmed[1], name_hash(v));
	if (at == OUTDATED_MS + 1)
		return false;
	if (at && now_ms - (at - 1) < CONFIRMED_MS)
		return true;
	age_ms = freshness_age_ms(p->o.loader, v);
	if (was_dirty || age_ms >= CONFIRMED_MS || age_ms > now_ms)
		return false;
	len = namespace_ufs_path(persister_tree(p), v->id, path, sizeof(path));
	if (len >= 0)
		order_each(&p->order, v->mount,
			   (schema_bytes){ path, (size_t)len },
			   note_earliest_op, &hidden_ms);
	if (hidden_ms <= now_ms - age_ms)
		return false;
	note_confirmed(p->rechecks, name_hash(v), now_ms - age_ms);
	return true;
}

/* ---- a check ---- */

static bool recheck_is_wanted(const struct recheck *c)
{
	return map_get(&c->p->rechecks->by_ino, c->ino) == c;
}

/* Lets the file's operations start.  A check with a request in flight is freed
 * when that ends. */
static void recheck_cancel(struct recheck *c)
{
	struct scheduled_op *move = map_get(&c->p->ops, c->move);

	if (move)
		op_checks(move)->rechecks--;
	c->move = 0;
	if (recheck_is_wanted(c))
		map_remove(&c->p->rechecks->by_ino, c->ino);
	loop_timer_stop(&c->deadline);
	list_remove(&c->link);
	if (c->state == RECHECK_WAITING)
		free(c);
}

static void recheck_end(struct recheck *c)
{
	assert(c->state != RECHECK_WAITING);
	c->p->rechecks->in_flight--;
	recheck_cancel(c);
	storage_req_close(&c->request->stat);
	free(c->request->path);
	free(c->request);
	free(c);
}

static void note_directory_move(void *found, struct order_entry *e)
{
	const struct scheduled_op *s =
		container_of(e, struct scheduled_op, order);

	*(bool *)found |= s->kind == PERSIST_OP_MOVE && S_ISDIR(s->mode);
}

/* Returns false if the file has left the name that is being checked. */
static bool recheck_find(const struct recheck *c, struct inode_view *v)
{
	return !namespace_get_ino(persister_tree(c->p), c->ino, v) &&
	       v->mount == c->mount && name_hash(v) == c->name;
}

/* Sets `path` to where the storage has the object that the file will replace.
 * If its directory is yet to be moved, makes that move wait.  Returns false if
 * the move is due already, which also keeps checks from starving it. */
static bool recheck_locate(struct recheck *c, char path[PERSIST_PATH])
{
	const struct namespace *ns = persister_tree(c->p);
	struct scheduled_op *move;
	struct move_route route;
	struct inode_view v;
	bool moves = false;
	ssize_t len;

	if (!recheck_find(c, &v) ||
	    (len = namespace_ufs_path(ns, v.id, path, PERSIST_PATH)) < 0)
		return false;
	order_each(&c->p->order, v.mount, (schema_bytes){ path, (size_t)len },
		   note_directory_move, &moves);
	if (!moves)
		return true;
	if (!route_find(ns, v.parent, &route) ||
	    !(move = map_get(&c->p->ops, route.move)) ||
	    op_effect(move) >= EFFECT_TRIED || op_state(move) != OP_BLOCKED)
		return false;
	c->move = move->number;
	op_checks(move)->rechecks++;
	snprintf(path, PERSIST_PATH, "%s/%.*s", route.source, (int)v.name.len,
		 (const char *)v.name.ptr);
	return true;
}

static void on_answer(struct storage_req *req);

static void recheck_ask(struct recheck *c, struct recheck_queue *q)
{
	struct persister *p = c->p;
	char path[PERSIST_PATH];
	struct storage *storage;
	struct err err;

	if (!recheck_locate(c, path) ||
	    mounts_storage(p->o.loader->o.mounts, persister_tree(p), c->mount,
			   &storage, &err)) {
		recheck_cancel(c);
		return;
	}
	c->state = RECHECK_ASKING;
	c->request = mem_alloc(sizeof(*c->request));
	c->request->check = c;
	c->request->path = mem_str(path);
	q->requests++;
	p->rechecks->in_flight++;
	storage_stat_key(storage, &c->request->stat, path, on_answer);
}

/* Frees the queue if it is unused afterwards. */
static void queue_run(struct rechecks *all, uint32_t mount)
{
	struct recheck_queue *q = map_get(&all->queues, mount);
	struct list *link;

	while (q->requests < REQUESTS_MAX &&
	       (link = list_pop_front(&q->waiting)))
		recheck_ask(list_entry(link, struct recheck, link), q);
	if (!q->requests)
		free(map_remove(&all->queues, mount));
}

static void on_journalled(struct journal_req *req,
			  const struct namespace_result *)
{
	recheck_end(container_of(req, struct recheck_request, journal)->check);
}

/* Whether the object's time lies between the client's call and now.  Clocks may
 * differ, so this can only reject an answer. */
static bool recheck_shows_later_write(const struct recheck *c)
{
	const uint64_t mtime_ms =
		c->request->stat.page.at[0].mtime_ns / 1000000;

	return mtime_ms > c->began_wall_ms &&
	       mtime_ms <= persister_wall_ms(c->p);
}

/* Returns the version that the answer shows, if it still counts.  A missing
 * object needs no record, because it causes no conflict. */
static schema_bytes recheck_version(const struct recheck *c)
{
	const struct storage_req *req = &c->request->stat;
	struct inode_view v;

	if (req->code || !recheck_is_wanted(c) ||
	    loop_clock_us(c->p->o.loop) / 1000 > c->began_ms + ANSWER_MS ||
	    S_ISDIR(req->page.at[0].mode) || !recheck_find(c, &v) ||
	    recheck_shows_later_write(c))
		return (schema_bytes){ 0 };
	if (S_ISLNK(req->page.at[0].mode))
		return seen_symlink_version(req->page.at[0].target,
					    c->request->link_version);
	return req->page.at[0].version;
}

/* A name without an object may have a link object.  Returns whether the request
 * now asks for that. */
static bool recheck_seek_link(struct recheck *c)
{
	const struct namespace *ns = persister_tree(c->p);
	struct recheck_request *r = c->request;
	struct storage *storage;
	struct err err;

	if (r->stat.code != -ENOENT || !r->path || !recheck_is_wanted(c) ||
	    !persist_ops_store_links(ns, c->mount) ||
	    mounts_storage(c->p->o.loader->o.mounts, ns, c->mount, &storage,
			   &err))
		return false;
	storage_req_close(&r->stat);
	storage_stat_link(storage, &r->stat, r->path, on_answer);
	free(r->path);
	r->path = NULL;
	return true;
}

static void on_answer(struct storage_req *req)
{
	struct recheck *c =
		container_of(req, struct recheck_request, stat)->check;
	struct rechecks *all = c->p->rechecks;
	struct recheck_queue *q = map_get(&all->queues, c->mount);
	const schema_bytes version = recheck_version(c);
	struct journal_record record = {
		.type = JOURNAL_seen,
		.seen = { c->ino, { c->was, c->was_len }, version },
	};

	if (recheck_seek_link(c))
		return;
	q->requests--;
	queue_run(all, c->mount);
	if (version.len)
		note_confirmed(all, c->name, c->began_ms);
	if (!version.len || (version.len == c->was_len &&
			     !memcmp(version.ptr, c->was, c->was_len))) {
		recheck_end(c);
		return;
	}
	c->state = RECHECK_JOURNALLING;
	loop_timer_stop(&c->deadline);
	journal_submit(c->p->o.journal, &record, &c->request->journal,
		       on_journalled);
}

static void on_deadline(struct timer *t)
{
	recheck_cancel(container_of(t, struct recheck, deadline));
}

static void recheck_begin(struct persister *p, const struct inode_view *v,
			  schema_bytes was)
{
	struct rechecks *all = p->rechecks;
	struct recheck_queue *q = map_get(&all->queues, v->mount);
	struct recheck *c = mem_alloc(sizeof(*c) + was.len);

	if (!q) {
		q = mem_alloc(sizeof(*q));
		list_init(&q->waiting);
		map_put(&all->queues, v->mount, q);
	}
	c->p = p;
	c->mount = v->mount;
	c->ino = v->ino;
	c->name = name_hash(v);
	c->began_ms = persister_now_ms(p);
	c->began_wall_ms = persister_wall_ms(p);
	c->was_len = was.len;
	if (was.len)
		memcpy(c->was, was.ptr, was.len);
	map_put(&all->by_ino, c->ino, c);
	list_push_front(&q->waiting, &c->link);
	loop_timer_start(p->o.loop, &c->deadline, ANSWER_MS, on_deadline);
	queue_run(all, v->mount);
}

void recheck_entry(struct persister *p, const struct inode_view *v,
		   bool was_dirty)
{
	const struct namespace *ns = persister_tree(p);
	struct recheck *earlier = map_get(&p->rechecks->by_ino, v->ino);
	struct backlog_view b;
	schema_bytes was;

	if (earlier && earlier->name == name_hash(v))
		return;
	if (earlier)
		recheck_cancel(earlier);
	if (backlog_get(ns, v->ino, &b) &&
	    (write_type_waits(b.type) ||
	     (b.backlog == BACKLOG_HELD && b.hold_reason == HELD_UNCOMMITTED)))
		return;
	if (seen_of_file(ns, v->ino, &was) && !is_confirmed(p, v, was_dirty) &&
	    !outage_is_active(p->o.loader, v->mount))
		recheck_begin(p, v, was);
}

bool recheck_is_pending(const struct scheduled_op *s,
			const struct persist_op_view *v)
{
	return (s->checks && s->checks->rechecks) ||
	       ((s->kind == PERSIST_OP_PUT || s->kind == PERSIST_OP_MOVE) &&
		map_get(&s->p->rechecks->by_ino, v->ino));
}

/* ---- lifecycle ---- */

void rechecks_init(struct persister *p)
{
	p->rechecks = mem_alloc(sizeof(*p->rechecks));
}

void rechecks_stop(struct persister *p)
{
	struct map pending = p->rechecks->by_ino;
	struct map_slot *slot;

	map_init(&p->rechecks->by_ino);
	for (size_t at = 0; (slot = map_next(&pending, &at));)
		recheck_cancel(slot->value);
	map_close(&pending);
}

bool rechecks_idle(const struct persister *p)
{
	return !p->rechecks->in_flight;
}

void rechecks_close(struct persister *p)
{
	struct rechecks *all = p->rechecks;

	assert(!all->by_ino.used && !all->queues.used);
	map_close(&all->by_ino);
	map_close(&all->queues);
	map_close(&all->confirmed[0]);
	map_close(&all->confirmed[1]);
	free(all);
}
