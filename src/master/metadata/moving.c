/*
 * Looks up names in, and lists, a directory whose rename in the storage (a
 * *move*) is still in progress.
 *
 * A request runs these stages, first at the move's source and then at its
 * target: query the storage, check that the route (the pair of paths) is still
 * valid, and journal the new names.
 *
 * If a move ends in the meantime, the waiting requests are resubmitted to
 * loader.c, which loads metadata from the storage.  It then uses another route
 * or needs none.
 */

#include "master/metadata/moving.h"

#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#define XXH_INLINE_ALL
#include <xxhash.h>

#include "base/mem.h"
#include "core/namespace/persist/route.h"
#include "master/metadata/listing.h"

enum {
	PAGE = 1000,       /* names per listing request */
	COPIES_MAX = 65536 /* in each of the two maps */
};

enum moving_side { AT_START, AT_SOURCE, AT_TARGET };

struct moving_op {
	struct loader *l;
	uint64_t key, dir;
	uint32_t mount;
	struct list waiters;
	struct move_route route;
	enum moving_side side;
	uint64_t asked; /* sequence number among the loader's requests */
	unsigned pages; /* pages that a listing may still read */
	struct storage *storage; /* of `req`, kept between its pages */
	struct storage_req req;
	size_t at;  /* entries of the page that are processed */
	bool found; /* the storage has the name */
	struct journal_req journal;
	struct loader_found counts;
	size_t len; /* of `name`; 0 for a listing */
	char name[];
};

static void moving_continue(struct moving_op *op);

static struct namespace *tree(const struct loader *l)
{
	return journal_namespace(l->o.journal);
}

/* ---- versions of copies ---- */

static void copies_free(struct map *copies)
{
	struct map_slot *slot;
	size_t at = 0;

	while ((slot = map_next(copies, &at)))
		free(slot->value);
	map_close(copies);
}

/* `path` is relative to the directory that the persist operation moves. */
static uint64_t copy_key(uint64_t op_number, schema_bytes path,
			 schema_bytes was)
{
	return XXH3_64bits_withSeed(
		was.ptr, was.len,
		XXH3_64bits_withSeed(path.ptr, path.len, op_number));
}

void moving_note_copies(struct loader *l, const struct moved_record *r)
{
	struct map *copies = l->moving.copies;
	struct ufs_version *v;
	schema_bytes was, is;

	if (r->were.n != r->paths.n || r->versions.n != r->paths.n)
		return;
	for (size_t i = 0; i < r->paths.n; i++) {
		was = r->were.at[i];
		is = r->versions.at[i];
		if (!was.len || !is.len || is.len > sizeof(v->bytes) ||
		    (was.len == is.len && !memcmp(was.ptr, is.ptr, is.len)))
			continue;
		if (copies[0].used >= COPIES_MAX) {
			copies_free(&copies[1]);
			copies[1] = copies[0];
			map_init(&copies[0]);
		}
		v = mem_alloc(sizeof(*v));
		v->len = (uint8_t)is.len;
		memcpy(v->bytes, is.ptr, is.len);
		free(map_put(&copies[0], copy_key(r->step, r->paths.at[i], was),
			     v));
	}
}

/* The source file may be deleted at any moment once its copy is journalled. */
static void take_version_of_copy(const struct moving_op *op, struct found *f)
{
	const struct map *copies = op->l->moving.copies;
	const char *below = op->route.source + op->route.moved_len;
	const struct ufs_version *v;
	uint64_t key;
	char *path;

	if (op->side != AT_SOURCE || !op->route.move || !copies[0].used)
		return;
	path = mem_printf("%s/%.*s", below, (int)f->name.len,
			  (const char *)f->name.ptr);
	key = copy_key(op->route.move,
		       (schema_bytes){ path + 1, strlen(path + 1) },
		       f->version);
	free(path);
	v = map_get(&copies[0], key);
	if (!v)
		v = map_get(&copies[1], key);
	if (v)
		f->version = (schema_bytes){ v->bytes, v->len };
}

/* ---- completion ---- */

static void moving_free(struct moving_op *op)
{
	storage_req_close(&op->req);
	if (op->storage)
		storage_put(op->storage);
	free(op);
}

static void moving_end(struct moving_op *op, int code, const struct err *err)
{
	struct loader *l = op->l;
	struct err own = { 0 };
	struct inode_view v;

	map_remove(&l->moving.ops, op->key);
	if (!code && op->len)
		code = namespace_child(tree(l), op->dir, op->name, op->len, &v);
	if (code == -ENOENT && op->len)
		negative_add(&l->negative, op->dir, op->name, op->len,
			     loop_now_ms(l->o.loop));
	if (code)
		err_set(&own, code, "%s",
			err && err->code ? err->msg : err_text(code));
	loader_tell(&op->waiters, code, &own, &op->counts);
	moving_free(op);
}

static void moving_start_over(struct moving_op *op)
{
	struct loader_wait *w;
	struct list *link;

	map_remove(&op->l->moving.ops, op->key);
	while ((link = list_pop_front(&op->waiters))) {
		w = list_entry(link, struct loader_wait, link);
		if (op->len)
			loader_stat(op->l, op->dir, op->name, op->len, false, w,
				    w->done);
		else
			loader_list(op->l, op->dir, false, w, w->done);
	}
	moving_free(op);
}

/* ---- journalling ---- */

struct removed_names {
	uint64_t dir;
	bool known;
	struct map by_hash;
};

static void note_removed(void *owner, schema_bytes name)
{
	struct removed_names *r = owner;

	map_put(&r->by_hash, negative_hash(r->dir, name.ptr, name.len), r);
}

/* As in any listing, a directory hides a file of the same name. */
static bool is_new(const struct moving_op *op, const struct found *f,
		   struct removed_names *removed)
{
	const struct namespace *ns = tree(op->l);
	struct inode_view v;

	if (!namespace_child(ns, op->dir, f->name.ptr, f->name.len, &v) &&
	    (S_ISDIR(v.mode) || !S_ISDIR(f->mode)))
		return false;
	if (!route_may_have_removed(ns, op->dir, f->name))
		return true;
	if (!removed->known)
		route_each_removed(ns, op->dir, &op->route, note_removed,
				   removed);
	removed->known = true;
	return !map_get(&removed->by_hash,
			negative_hash(op->dir, f->name.ptr, f->name.len));
}

static void on_learned(struct journal_req *req,
		       const struct namespace_result *res)
{
	struct moving_op *op = container_of(req, struct moving_op, journal);

	if (res->code)
		moving_end(op, res->code, NULL);
	else
		moving_continue(op);
}

static void on_completed(struct journal_req *req,
			 const struct namespace_result *res)
{
	moving_end(container_of(req, struct moving_op, journal), res->code,
		   NULL);
}

static void moving_submit(struct moving_op *op, struct learn_record what,
			  void (*done)(struct journal_req *req,
				       const struct namespace_result *res))
{
	struct journal_record r = { .type = JOURNAL_learn, .learn = what };

	r.learn.dir = op->dir;
	r.learn.moving = true;
	op->counts.new += what.found.n;
	journal_submit(op->l->o.journal, &r, &op->journal, done);
}

/* Submits a record with the next new names of the page.  Returns false if there
 * are none. */
static bool journal_new_names(struct moving_op *op)
{
	struct removed_names removed = { .dir = op->dir };
	struct found *page = op->req.page.at;
	const size_t from = op->at;
	size_t n = 0;

	map_init(&removed.by_hash);
	for (; op->at < op->req.page.n && n < LOADER_BATCH; op->at++) {
		if (!is_new(op, &page[op->at], &removed))
			continue;
		page[from + n] = page[op->at];
		take_version_of_copy(op, &page[from + n++]);
	}
	map_close(&removed.by_hash);
	if (n)
		moving_submit(
			op,
			(struct learn_record){ .found = { page + from, n } },
			on_learned);
	return n > 0;
}

/* ---- storage requests ---- */

static void on_storage_reply(struct storage_req *req)
{
	struct moving_op *op = container_of(req, struct moving_op, req);

	outage_note(op->l, op->mount, req);
	op->counts.pages++;
	op->at = 0;
	if (req->code && req->code != -ENOENT && req->code != -ENOTDIR &&
	    !op->l->stopped) {
		moving_end(op, req->code, &req->err);
		return;
	}
	if (op->len && !req->code) {
		req->page.at[0].name = (schema_bytes){ op->name, op->len };
		op->found = true;
	}
	moving_continue(op);
}

static int moving_read(struct moving_op *op, enum moving_side side,
		       struct err *err)
{
	const char *dir =
		side == AT_SOURCE ? op->route.source : op->route.target;
	struct loader *l = op->l;
	struct storage *storage;
	char *path;
	const int rv =
		mounts_storage(l->o.mounts, tree(l), op->mount, &storage, err);

	if (rv)
		return rv;
	storage_get(storage);
	if (op->storage)
		storage_put(op->storage);
	op->storage = storage;
	op->side = side;
	storage_req_close(&op->req);
	if (!op->len) {
		l->n_lists++;
		storage_list(storage, &op->req, dir, PAGE, on_storage_reply);
		return 0;
	}
	l->n_stats++;
	path = mem_printf("%s/%s", dir, op->name);
	storage_stat(storage, &op->req, path, on_storage_reply);
	free(path);
	return 0;
}

/* Issues the next request, once all results so far are journalled. */
static void moving_read_next(struct moving_op *op)
{
	struct err err;
	int rv = 0;

	if (op->side == AT_START) {
		rv = moving_read(op, AT_SOURCE, &err);
	} else if (op->req.more && op->pages != UINT_MAX && !--op->pages) {
		moving_end(op, -ECANCELED, NULL);
	} else if (op->req.more) {
		storage_list_more(&op->req);
	} else if (op->side == AT_SOURCE && !op->found &&
		   route_reaches_target(tree(op->l), &op->route)) {
		rv = moving_read(op, AT_TARGET, &err);
	} else if (op->len) {
		moving_end(op, 0, NULL);
	} else {
		moving_submit(op, (struct learn_record){ .whole = true },
			      on_completed);
	}
	if (rv)
		moving_end(op, rv, &err);
}

static void moving_continue(struct moving_op *op)
{
	if (op->l->stopped)
		moving_end(op, -ESHUTDOWN, NULL);
	else if (!route_is_valid(tree(op->l), op->dir, &op->route))
		moving_start_over(op);
	else if (!journal_new_names(op))
		moving_read_next(op);
}

/* ---- starting a request ---- */

/* Returns NULL if the storage cannot be queried. */
static struct moving_op *moving_start(struct loader *l, uint64_t dir,
				      schema_bytes name, unsigned pages)
{
	struct moving_op *op = mem_alloc(sizeof(*op) + name.len + 1);
	struct inode_view v;
	struct err err;

	op->l = l;
	op->key = negative_hash(dir, name.ptr, name.len);
	op->dir = dir;
	op->pages = pages;
	op->len = name.len;
	memcpy(op->name, name.ptr, name.len);
	list_init(&op->waiters);
	op->mount = namespace_get(tree(l), dir, &v) ? 0 : v.mount;
	if (!route_find(tree(l), dir, &op->route) ||
	    (name.len && moving_read(op, AT_SOURCE, &err))) {
		free(op);
		return NULL;
	}
	if (!name.len)
		moving_submit(op, (struct learn_record){ .first = true },
			      on_learned);
	op->asked = ++l->n_asked;
	map_put(&l->moving.ops, op->key, op);
	return op;
}

/* After repeated lookups in one directory, a listing is cheaper. */
static void prefetch_listing(struct loader *l, uint64_t dir)
{
	const unsigned pages =
		listing_policy_lookup(&l->policy, dir, loop_now_ms(l->o.loop));

	if (pages && !map_get(&l->moving.ops, negative_hash(dir, "", 0)))
		moving_start(l, dir, (schema_bytes){ "", 0 }, pages);
}

bool moving_request(struct loader *l, uint64_t dir, schema_bytes name,
		    struct loader_wait *w)
{
	struct moving_op *op =
		map_get(&l->moving.ops, negative_hash(dir, name.ptr, name.len));

	if (op && (op->dir != dir || op->len != name.len ||
		   memcmp(op->name, name.ptr, name.len) != 0))
		return false; /* another request has the same hash */
	if (!op)
		op = moving_start(l, dir, name, UINT_MAX);
	if (!op)
		return false;
	op->pages = UINT_MAX;
	list_push_back(&op->waiters, &w->link);
	if (name.len)
		prefetch_listing(l, dir);
	return true;
}

uint64_t moving_oldest(const struct loader *l)
{
	uint64_t oldest = UINT64_MAX;
	const struct map_slot *slot;
	const struct moving_op *op;
	size_t at = 0;

	while ((slot = map_next(&l->moving.ops, &at))) {
		op = slot->value;
		if (op->asked < oldest)
			oldest = op->asked;
	}
	return oldest;
}

void moving_init(struct moving_dirs *m)
{
	map_init(&m->ops);
	map_init(&m->copies[0]);
	map_init(&m->copies[1]);
}

void moving_release(struct moving_dirs *m)
{
	map_close(&m->ops);
	copies_free(&m->copies[0]);
	copies_free(&m->copies[1]);
}
