/*
 * Implements link_races.h.
 *
 * After a conflict of two links, the leader follows the other link through the
 * storage, one name at a time.  It compares each name with our pending deletes
 * and moves, and with those that have ended recently.  A missing name counts as
 * a directory, since the other program may be about to store it.
 *
 * A target that leaves the mount, such as an absolute one, may enter it again
 * at any of its names.  So each of its suffixes is followed from the root.
 *
 * A new leader does not know what earlier ones have removed.  For as long as
 * that would count, the other link must lead to something that exists.
 *
 * Failures: if a lookup fails, the operation is retried.  If the storage denies
 * one, or too many are needed, the conflict stands.
 */

#include "master/persist/attempts/link_races.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#define XXH_INLINE_ALL
#include <xxhash.h>

#include "base/array.h"
#include "base/mem.h"
#include "base/path.h"
#include "core/namespace/conditions/seen.h"
#include "core/path_walk.h"
#include "master/persist/attempts/history.h"
#include "master/persist/checks/recheck.h"
#include "master/persist/steps/steps.h"

#define LOG_MODULE "master"
#include "runtime/report/log_job.h"

constexpr unsigned LOOKUPS_MAX = 256; /* for one link */
constexpr size_t VACATED_MAX = 65536; /* keys in each map */
/* A delete or move counts if it has ended at most this long before the job made
 * its link. */
constexpr uint64_t VACATED_MS = 60000;

/* ---- the paths that we remove or rename ---- */

enum vacated_scope : uint8_t {
	VACATED_AT,    /* the path itself */
	VACATED_BELOW, /* the path, or anything below it */
};

static uint64_t vacated_key(uint32_t mount, schema_bytes path,
			    enum vacated_scope scope)
{
	return XXH3_64bits_withSeed(path.ptr, path.len,
				    (uint64_t)mount << 1 | scope);
}

void link_races_note_vacated(const struct scheduled_op *s)
{
	struct map *vacated = s->p->vacated;
	void *now = (void *)(uintptr_t)(persister_now_ms(s->p) + 1);
	struct persist_op_view v;

	if (!op_view(s, &v) || v.journal_only)
		return;
	if (vacated[0].used >= VACATED_MAX) {
		map_close(&vacated[1]);
		vacated[1] = vacated[0];
		map_init(&vacated[0]);
	}
	map_put(vacated, vacated_key(v.mount, v.path, VACATED_AT), now);
	for (schema_bytes top = { v.path.ptr, 0 }; top.len <= v.path.len;
	     top.len++)
		if (!top.len || is_at_or_below(v.path, top))
			map_put(vacated,
				vacated_key(v.mount, top, VACATED_BELOW), now);
}

void link_races_init(struct persister *p)
{
	if (persist_ops_totals(persister_tree(p)).ended)
		p->vacated_since_ms = persister_now_ms(p) + 1;
}

void link_races_close(struct persister *p)
{
	map_close(&p->vacated[0]);
	map_close(&p->vacated[1]);
}

struct vacated_search {
	schema_bytes path;
	enum vacated_scope scope;
	size_t found;
};

static void count_vacating(void *owner, struct order_entry *e)
{
	struct vacated_search *search = owner;
	struct persist_op_view v;

	if (op_is_claimed(op_of_order(e)) || !op_view(op_of_order(e), &v))
		return;
	if (search->scope == VACATED_AT)
		search->found += is_same_path(v.path, search->path);
	else
		search->found += !search->path.len ||
				 is_at_or_below(v.path, search->path);
}

/* Whether an operation that ended then counts for the link of `s`.  0: never.
 */
static bool is_recent(const struct scheduled_op *s, uint64_t ended_ms)
{
	return ended_ms && ended_ms + VACATED_MS > steps_role(s).made_ms;
}

/* Whether we remove or rename the path, as far as the link of `s` is concerned.
 */
static bool is_vacated(const struct scheduled_op *s, schema_bytes path,
		       enum vacated_scope scope)
{
	const uint64_t key = vacated_key(s->storage->mount, path, scope);
	const uintptr_t ended_ms =
		(uintptr_t)(map_get(&s->p->vacated[0], key)
				    ?: map_get(&s->p->vacated[1], key));
	struct vacated_search search = { path, scope, 0 };

	if (is_recent(s, ended_ms))
		return true;
	order_each(&s->p->order, s->storage->mount, path, count_vacating,
		   &search);
	return search.found > 0;
}

/* ---- following the other link ---- */

/* It may outlive its operation, which stays OP_RUNNING without a call. */
struct link_check {
	struct persister *p;
	uint64_t op, clear_ms;
	struct persist_op_end conflict; /* owns its version */
	struct storage *storage;
	struct storage_req req;
	unsigned lookups;
	bool has_target; /* A walk has ended at an existing entry. */
	/* Its paths begin with a slash, at the mount's root.  Between two walks
	 * its `path` is NULL. */
	struct path_walk walk;
	struct {
		char **at;
		size_t n, capacity;
	} suffixes; /* yet to be followed */
};

static void check_free(struct link_check *c)
{
	storage_req_close(&c->req);
	storage_put(c->storage);
	c->p->tree_tasks--;
	while (c->suffixes.n)
		free(c->suffixes.at[--c->suffixes.n]);
	free(c->suffixes.at);
	free(c->walk.path);
	free((void *)(uintptr_t)c->conflict.version.ptr);
	free(c);
}

static void check_keep_conflict(struct link_check *c, struct scheduled_op *s)
{
	op_ended(s, &c->conflict, c->clear_ms);
	check_free(c);
}

static void warn_of_other_link(const struct scheduled_op *s,
			       struct persist_op_view v)
{
	char path[2 * PERSIST_PATH];

	if (v.kind == PERSIST_OP_MOVE)
		v.path = v.to;
	if (persister_op_path(s->p, &v, path) >= 0)
		log_job_outcome(
			"a symbolic link was dropped",
			"link of another writer stays",
			"error=\"another program has also made the link "
			"%s in the storage, and its link stays; to keep "
			"both, give each its own name\"",
			path);
}

static void check_give_way(struct link_check *c, struct scheduled_op *s,
			   const struct persist_op_view *v)
{
	warn_of_other_link(s, *v);
	recheck_note_replaced(s);
	op_history(s)->link_race = LINK_GIVES_WAY;
	if (s->kind == PERSIST_OP_MOVE)
		op_repeat(s, c->clear_ms);
	else
		op_ended(s,
			 &(struct persist_op_end){ .result = PERSIST_OP_DONE },
			 c->clear_ms);
	check_free(c);
}

static void walk_end(struct link_check *c)
{
	free(c->walk.path);
	c->walk.path = nullptr;
}

/* The walk leaves the mount at its next name, which stands for `target`. */
static void walk_leave_mount(struct link_check *c, schema_bytes target)
{
	char *outside =
		mem_printf("%.*s%s", (int)target.len, (const char *)target.ptr,
			   c->walk.path + path_walk_name_end(&c->walk));
	const size_t len = strlen(outside);
	const char *name;

	for (size_t at = 0, n; (name = path_component(outside, len, &at, &n));
	     at += n)
		if (n > 2 || strspn(name, ".") < n)
			ARRAY_PUSH(&c->suffixes, mem_printf("/%s", name));
	free(outside);
	walk_end(c);
}

/* Returns the walk's path in the storage, up to `end`. */
static schema_bytes walk_prefix(const struct link_check *c, size_t end)
{
	return (schema_bytes){ c->walk.path + 1, end ? end - 1 : 0 };
}

static void check_on_name(struct storage_req *req);

static void check_look_up(struct link_check *c)
{
	const schema_bytes name = walk_prefix(c, path_walk_name_end(&c->walk));
	char *path = mem_strn(name.ptr, name.len);

	c->lookups++;
	storage_req_close(&c->req);
	c->req = (struct storage_req){ 0 };
	storage_stat_target(c->storage, &c->req, path, check_on_name);
	free(path);
}

static void check_continue(struct link_check *c, struct scheduled_op *s,
			   const struct persist_op_view *v)
{
	struct path_walk *w = &c->walk;

	while (w->path || c->suffixes.n) {
		if (!w->path) {
			path_walk_start(w, c->suffixes.at[--c->suffixes.n]);
		} else if (path_walk_at_dotdot(w)) {
			if (path_walk_up(w))
				walk_leave_mount(c, (schema_bytes){ "", 0 });
		} else if (path_walk_at_end(w) &&
			   !is_vacated(s, walk_prefix(c, w->resolved),
				       VACATED_BELOW)) {
			c->has_target |= !c->req.code;
			walk_end(c);
		} else if (path_walk_at_end(w) || c->lookups == LOOKUPS_MAX ||
			   is_vacated(s, walk_prefix(c, path_walk_name_end(w)),
				      VACATED_AT)) {
			check_keep_conflict(c, s);
			return;
		} else {
			check_look_up(c);
			return;
		}
	}
	if (!c->has_target && is_recent(s, s->p->vacated_since_ms))
		check_keep_conflict(c, s);
	else
		check_give_way(c, s, v);
}

/* `link` is the entry at the walk's next name, or NULL if that is no link. */
static void walk_pass_name(struct link_check *c, const struct found *link)
{
	const size_t end = path_walk_name_end(&c->walk);

	if (!link) {
		c->walk.resolved = end;
		return;
	}

	const int rv = path_walk_follow(&c->walk, end, link->target.ptr,
					link->target.len);

	if (rv == -EXDEV)
		walk_leave_mount(c, link->target);
	else if (rv)
		walk_end(c);
}

/* The first lookup is that of the contested name. */
static void check_on_name(struct storage_req *req)
{
	struct link_check *c = container_of(req, struct link_check, req);
	struct scheduled_op *s = map_get(&c->p->ops, c->op);
	const bool is_link = !req->code && S_ISLNK(req->page.at[0].mode);
	const bool is_missing = req->code == -ENOENT || req->code == -ENOTDIR;
	struct persist_op_view v;

	if (!s || c->p->stopped) {
		check_free(c);
	} else if (!op_view(s, &v)) {
		op_forget(s);
		check_free(c);
	} else if (req->code == -EACCES ||
		   (c->lookups == 1 && !req->code && !is_link)) {
		check_keep_conflict(c, s);
	} else if (req->code && (!is_missing || c->lookups == 1)) {
		op_failed(
			s, is_missing ? EAGAIN : (uint32_t)err_errno(req->code),
			is_missing ? "another writer has just changed the link"
				   : req->err.msg,
			c->clear_ms);
		check_free(c);
	} else {
		walk_pass_name(c, is_link ? req->page.at : nullptr);
		check_continue(c, s, &v);
	}
}

/* Returns false if the storage is not available. */
static bool check_start(struct scheduled_op *s, schema_bytes path,
			const struct persist_op_end *conflict,
			uint64_t clear_ms)
{
	struct storage *storage;
	struct err err;

	if (mounts_storage(s->p->o.loader->o.mounts, persister_tree(s->p),
			   s->storage->mount, &storage, &err))
		return false;

	struct link_check *c = mem_alloc(sizeof(*c));

	c->p = s->p;
	c->op = s->number;
	c->clear_ms = clear_ms;
	c->conflict = *conflict;
	c->conflict.was = c->conflict.why = (schema_bytes){ 0 };
	c->conflict.version.ptr =
		conflict->version.len
			? mem_copy(conflict->version.ptr, conflict->version.len)
			: nullptr;
	c->storage = storage;
	storage_get(storage);
	s->p->tree_tasks++;
	path_walk_start(&c->walk, mem_printf("/%.*s", (int)path.len,
					     (const char *)path.ptr));
	c->walk.resolved = (size_t)(strrchr(c->walk.path, '/') - c->walk.path);
	check_look_up(c);
	return true;
}

/* ---- attempts ---- */

/* A caller that waits gets an error instead.  A link that the job has moved on
 * or removed has no conflict, and must not take the other link along. */
static bool link_may_give_way(const struct scheduled_op *s,
			      const struct persist_op_view *v)
{
	return op_link_race(s) == LINK_UNCONTESTED &&
	       !write_type_waits(v->type) &&
	       !seen_has_left(persister_tree(s->p), s->number);
}

bool link_race_takes_reply(struct scheduled_op *s,
			   const struct carry_out_reply *r, uint64_t clear_ms)
{
	struct persist_op_view v;

	if (!S_ISLNK(s->mode) || s->p->stopped || !op_view(s, &v))
		return false;
	/* The source is not our link, so it must be moved after all. */
	if (op_link_race(s) == LINK_GIVES_WAY && r->kept.n) {
		op_history(s)->link_race = LINK_IN_CONFLICT;
		op_repeat(s, clear_ms);
		return true;
	}
	return r->end.result == PERSIST_OP_CONFLICT && S_ISLNK(r->end.mode) &&
	       link_may_give_way(s, &v) &&
	       check_start(s, s->kind == PERSIST_OP_MOVE ? v.to : v.path,
			   &r->end, clear_ms);
}
