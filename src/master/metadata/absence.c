/* Runs the checks for missing names, and keeps their results (absence.h). */

#include "master/metadata/absence.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "base/path.h"
#include "core/namespace/changes/forget_ids.h"
#include "core/namespace/persist/persist_ops.h"
#include "core/namespace/tree/restored.h"
#include "core/policy/miss_policy.h"
#include "master/metadata/listing.h"
#include "master/metadata/tree_size.h"

enum {
	DIRS_MAX = 16384,
	LEVELS = 6,      /* a directory, and the trees above it */
	NEW_MAX = 65536, /* unknown names, after which a check gives up */
	WAIT_MS = 1000, /* from its start, for which lookups wait for a check */
	SIZED_MS = 5000, /* for which the estimated size of a tree holds */
};

enum miss_scope { MISS_DIRECTORY, MISS_TREE, MISS_SCOPES };

/* A directory with misses in it or below it. */
struct missed_dir {
	struct list link;
	uint64_t id;
	struct miss_account accounts[MISS_SCOPES];
	/* The latest check that was complete, and the next one; or NULL. */
	struct absence_check *finished[MISS_SCOPES], *running[MISS_SCOPES];
	struct tree_size size;
	uint64_t sized_until_ms;
};

struct absence_check {
	enum { CHECK_AWAITED, CHECK_SLOW, CHECK_FINISHED } state;
	struct loader *l;
	struct missed_dir *top;
	enum miss_scope scope;
	uint32_t mount;
	uint64_t began_ms, generation;
	struct miss_plan plan;
	unsigned pages;
	struct storage *storage;
	struct storage_req req;
	struct timer slow;
	struct list waiters;
	struct list link;     /* in absence.finished */
	struct map covered;   /* the directories that it has listed */
	struct map used;      /* the misses that have paid in each of them */
	struct map new_names; /* by negative_hash() */
};

struct absence_waiter {
	struct list link;
	struct loader_wait *wait;
	uint64_t dir;
	size_t len;
	char name[];
};

static struct namespace *tree(const struct loader *l)
{
	return journal_namespace(l->o.journal);
}

static bool is_checkable(const struct loader *l, const struct inode_view *dir)
{
	return dir->complete_ms && !restored_has(tree(l), dir->id) &&
	       !persist_ops_hide_dir(tree(l), dir->id);
}

/* Returns NULL unless the mount's names can be checked now.  Only object stores
 * qualify: the others can have names that no listing shows, such as .snapshot,
 * or a file without a link on a web page. */
static struct storage *checkable_storage(struct loader *l, uint32_t mount)
{
	struct storage *storage;
	struct err err;

	if (l->stopped || freshness_interval(l, mount) < l->o.negative_ttl_ms ||
	    outage_is_active(l, mount) || outage_cause(l, mount) ||
	    mounts_storage(l->o.mounts, tree(l), mount, &storage, &err) ||
	    !storage_bulk(storage)->recursive)
		return NULL;
	return storage;
}

static bool may_list_trees(const struct loader *l, struct storage *storage)
{
	return loop_now_ms(l->o.loop) >=
	       storage_bulk(storage)->recursive_from_ms;
}

static struct miss_context context_of(const struct loader *l,
				      struct storage *storage)
{
	return (struct miss_context){
		.ttl_ms = l->o.negative_ttl_ms,
		.now_ms = loop_now_ms(l->o.loop),
		.paced_ms = &storage_bulk(storage)->checks_paced_ms,
		.lookups = l->stats.used,
		.is_throttling = storage_throttling_ms(storage) > 0,
	};
}

/* ---- results ---- */

static uint64_t check_age_ms(const struct absence_check *c)
{
	return loop_now_ms(c->l->o.loop) - c->began_ms;
}

static bool check_is_valid(const struct absence_check *c)
{
	return check_age_ms(c) < c->l->o.negative_ttl_ms &&
	       c->generation == c->l->absence.generation && !c->l->stopped;
}

static void check_free(struct absence_check *c)
{
	if (!c)
		return;
	assert(c->state == CHECK_FINISHED);
	if (c->top->finished[c->scope] == c)
		c->top->finished[c->scope] = NULL;
	list_remove(&c->link);
	map_close(&c->covered);
	map_close(&c->used);
	map_close(&c->new_names);
	free(c);
}

static void missed_dir_free(struct absence *a, struct missed_dir *d)
{
	check_free(d->finished[MISS_DIRECTORY]);
	check_free(d->finished[MISS_TREE]);
	map_remove(&a->dirs, d->id);
	list_remove(&d->link);
	free(d);
}

static struct missed_dir *missed_dir_get(struct absence *a, uint64_t id)
{
	struct missed_dir *d = map_get(&a->dirs, id);

	if (d) {
		list_remove(&d->link);
	} else {
		d = mem_alloc(sizeof(*d));
		d->id = id;
		map_put(&a->dirs, id, d);
	}
	list_push_back(&a->by_use, &d->link);
	return d;
}

/* Frees expired results, and the least recently used directories. */
static void absence_trim(struct absence *a, size_t max_dirs)
{
	struct list *link, *next;

	for (link = a->finished.next; link != &a->finished; link = next) {
		struct absence_check *c =
			list_entry(link, struct absence_check, link);

		if (check_is_valid(c))
			break;
		next = link->next;
		check_free(c);
	}
	for (link = a->by_use.next;
	     link != &a->by_use && a->dirs.used > max_dirs; link = next) {
		struct missed_dir *d =
			list_entry(link, struct missed_dir, link);

		next = link->next;
		if (!d->running[MISS_DIRECTORY] && !d->running[MISS_TREE])
			missed_dir_free(a, d);
	}
}

void absence_init(struct absence *a)
{
	*a = (struct absence){ 0 };
	map_init(&a->dirs);
	list_init(&a->by_use);
	list_init(&a->finished);
}

void absence_close(struct absence *a)
{
	assert(!a->running);
	absence_trim(a, 0);
	map_close(&a->dirs);
}

void absence_forget(struct absence *a)
{
	a->generation++;
}

/* Fills `ids` with the directory and its nearest ancestors in the same mount,
 * and returns their number. */
static size_t absence_levels(const struct loader *l,
			     const struct inode_view *dir, uint64_t ids[LEVELS])
{
	struct inode_view v = *dir;
	size_t n = 0;

	do
		ids[n++] = v.id;
	while (n < LEVELS && !v.is_mount_point &&
	       !namespace_get(tree(l), v.parent, &v));
	return n;
}

static bool check_applies(const struct absence_check *c,
			  const struct inode_view *dir)
{
	return c && c->mount == dir->mount && check_is_valid(c);
}

/* The widest valid check that has listed `dir`, so that only that one is
 * renewed; else one that is worth waiting for; else NULL. */
static struct absence_check *check_find(const struct loader *l,
					const struct inode_view *dir)
{
	struct absence_check *found = NULL, *awaited = NULL, *c;
	uint64_t ids[LEVELS];
	const size_t n = absence_levels(l, dir, ids);

	for (size_t i = 0; i < n; i++) {
		const struct missed_dir *d = map_get(&l->absence.dirs, ids[i]);

		for (unsigned s = i ? MISS_TREE : MISS_DIRECTORY;
		     d && s < MISS_SCOPES; s++) {
			c = d->finished[s];
			if (check_applies(c, dir) &&
			    map_get(&c->covered, dir->id))
				found = c;
			c = d->running[s];
			if (!awaited && check_applies(c, dir) &&
			    c->state == CHECK_AWAITED)
				awaited = c;
		}
	}
	return found ? found : awaited;
}

/* ---- a check ---- */

/* The name may have been created through acached meanwhile.  With `may_wait`,
 * it may wait for another check. */
static void waiter_answer(struct loader *l, const struct absence_waiter *q,
			  bool may_wait)
{
	const schema_bytes name = { q->name, q->len };
	struct loader_wait *w = q->wait;
	struct inode_view dir, v;
	struct err err;
	const bool unknown = !namespace_get(tree(l), q->dir, &dir) &&
			     namespace_child(tree(l), q->dir, q->name, q->len,
					     &v) == -ENOENT;

	if (unknown && absence_is_known(l, &dir, name, true)) {
		w->found = (struct loader_found){ 0 };
		w->done(w, err_set(&err, -ENOENT, "%s", err_text(-ENOENT)),
			&err);
	} else if (!unknown || !may_wait || !absence_await(l, &dir, name, w)) {
		loader_stat(l, q->dir, q->name, q->len, false, w, w->done);
	}
}

static void waiters_answer(struct loader *l, struct list *waiters,
			   bool may_wait)
{
	struct list *link;

	while ((link = list_pop_front(waiters))) {
		struct absence_waiter *q =
			list_entry(link, struct absence_waiter, link);

		waiter_answer(l, q, may_wait);
		free(q);
	}
}

static void check_on_slow(struct timer *t)
{
	struct absence_check *c = container_of(t, struct absence_check, slow);

	c->state = CHECK_SLOW;
	waiters_answer(c->l, &c->waiters, false);
}

/* If a tree was too large, a smaller check may still serve its waiters. */
static void check_end(struct absence_check *c, enum miss_outcome outcome)
{
	const bool may_wait = outcome != MISS_CHECKED && !c->req.code &&
			      c->scope == MISS_TREE;
	const struct miss_result result = { outcome, c->pages,
					    check_age_ms(c) };
	const struct miss_context context = context_of(c->l, c->storage);
	struct missed_dir *top = c->top;
	struct loader *l = c->l;
	struct list waiters;

	assert(top->running[c->scope] == c);
	miss_policy_checked(&top->accounts[c->scope], &c->plan, &result,
			    &context);
	loop_timer_stop(&c->slow);
	storage_req_close(&c->req);
	storage_put(c->storage);
	list_take(&waiters, &c->waiters);
	c->state = CHECK_FINISHED;
	list_push_back(&l->absence.finished, &c->link);
	top->running[c->scope] = NULL;
	if (outcome == MISS_CHECKED) {
		check_free(top->finished[c->scope]);
		top->finished[c->scope] = c;
	} else {
		check_free(c);
	}
	l->absence.running--;
	waiters_answer(l, &waiters, may_wait);
}

static void check_cover(struct absence_check *c, const struct inode_view *dir)
{
	if (!map_get(&c->covered, dir->id) && is_checkable(c->l, dir))
		map_put(&c->covered, dir->id, c);
}

/* Follows a listed path to its first name that the namespace lacks. */
static void check_note_path(struct absence_check *c, schema_bytes path)
{
	uint64_t dir = c->top->id;
	struct inode_view v;
	size_t at = 0, len;
	const char *name;

	while ((name = path_component(path.ptr, path.len, &at, &len))) {
		if (namespace_child(tree(c->l), dir, name, len, &v)) {
			map_put(&c->new_names, negative_hash(dir, name, len),
				c);
			return;
		}
		if (c->scope != MISS_TREE || !S_ISDIR(v.mode) ||
		    v.mount != c->mount)
			return;
		check_cover(c, &v);
		dir = v.id;
		at += len;
	}
}

/* Pages that are fetched ahead are still newer than the check's start. */
static void check_ask_more(struct absence_check *c)
{
	if (c->plan.is_parallel)
		storage_list_ahead(&c->req);
	storage_list_more(&c->req);
}

/* A path that the listing of a tree skips may begin with a valid new name. */
static void check_on_page(struct storage_req *req)
{
	struct absence_check *c = container_of(req, struct absence_check, req);
	struct loader *l = c->l;
	struct inode_view top;

	outage_note(l, c->mount, req);
	c->pages++;
	if ((req->code && (req->code != -ENOENT || c->pages > 1)) ||
	    !check_is_valid(c) || (req->skipped && c->scope == MISS_TREE) ||
	    namespace_get(tree(l), c->top->id, &top) ||
	    persist_ops_hide_dir(tree(l), top.id)) {
		check_end(c, MISS_FAILED);
		return;
	}
	check_cover(c, &top);
	for (size_t i = 0; i < req->page.n; i++)
		check_note_path(c, req->page.at[i].name);
	storage_page_free(&req->page);
	if (req->code || !req->more)
		check_end(c, MISS_CHECKED);
	else if (c->pages == c->plan.max_pages || c->new_names.used > NEW_MAX)
		check_end(c, MISS_TOO_LARGE);
	else
		check_ask_more(c);
}

/* Returns NULL if the plan has no check, or the storage cannot be listed. */
static struct absence_check *check_start(struct loader *l,
					 struct missed_dir *top,
					 enum miss_scope scope,
					 struct miss_plan plan)
{
	char path[LOADER_PATH];
	struct absence_check *c;
	struct storage *storage;
	struct err err;
	uint32_t mount;

	if (!plan.pages ||
	    loader_storage(l, top->id, path, &mount, &storage, &err))
		return NULL;
	assert(!top->running[scope]);
	c = top->running[scope] = mem_alloc(sizeof(*c));
	*c = (struct absence_check){
		.l = l,
		.top = top,
		.scope = scope,
		.mount = mount,
		.began_ms = loop_now_ms(l->o.loop),
		.generation = l->absence.generation,
		.plan = plan,
		.storage = storage,
	};
	list_init(&c->waiters);
	map_init(&c->covered);
	map_init(&c->used);
	map_init(&c->new_names);
	l->absence.running++;
	l->n_lists++;
	storage_get(storage);
	loop_timer_start(l->o.loop, &c->slow, WAIT_MS, check_on_slow);
	if (scope == MISS_TREE)
		storage_list_recursive(storage, &c->req, path, "",
				       check_on_page);
	else
		storage_list(storage, &c->req, path, LISTING_PAGE,
			     check_on_page);
	return c;
}

/* ---- a miss that a check answers ---- */

/* A tree earns no more in a directory than that one's own check would cost. */
static void check_earn(struct absence_check *c, uint64_t dir)
{
	if (c->scope == MISS_TREE) {
		const uintptr_t paid = (uintptr_t)map_get(&c->used, dir);

		if (paid && paid * LISTING_PAGE >=
				    namespace_count_children(tree(c->l), dir))
			return;
		map_put(&c->used, dir, (void *)(paid + 1));
	}
	miss_policy_saved(&c->top->accounts[c->scope]);
}

static void check_renew_if_due(const struct absence_check *c)
{
	const struct miss_account *account = &c->top->accounts[c->scope];
	struct loader *l = c->l;
	struct miss_context context;
	struct storage *storage;

	if (c->top->running[c->scope] ||
	    !miss_policy_is_due(account, check_age_ms(c), l->o.negative_ttl_ms))
		return;
	storage = checkable_storage(l, c->mount);
	if (!storage || (c->scope == MISS_TREE && !may_list_trees(l, storage)))
		return;
	context = context_of(l, storage);
	check_start(l, c->top, c->scope, miss_policy_renew(account, &context));
}

bool absence_is_known(struct loader *l, const struct inode_view *dir,
		      schema_bytes name, bool saves)
{
	struct absence_check *c = l->absence.dirs.used && is_checkable(l, dir)
					  ? check_find(l, dir)
					  : NULL;

	if (!c || c->state != CHECK_FINISHED ||
	    map_get(&c->new_names, negative_hash(dir->id, name.ptr, name.len)))
		return false;
	/* A name that many programs poll counts once. */
	if (!negative_has(&l->negative, dir->id, name.ptr, name.len,
			  loop_now_ms(l->o.loop))) {
		negative_add(&l->negative, dir->id, name.ptr, name.len,
			     c->began_ms);
		if (saves)
			check_earn(c, dir->id);
	}
	if (saves)
		check_renew_if_due(c);
	return true;
}

/* ---- a miss that none answers ---- */

static struct miss_level level_of_tree(const struct loader *l,
				       struct missed_dir *d)
{
	const uint64_t now_ms = loop_now_ms(l->o.loop);

	if (now_ms >= d->sized_until_ms) {
		d->size = tree_size_estimate(tree(l), d->id);
		d->sized_until_ms = now_ms + SIZED_MS;
	}
	return (struct miss_level){ .account = &d->accounts[MISS_TREE],
				    .id = d->id,
				    .names = d->size.files,
				    .is_listed = d->size.is_listed };
}

/* The lookups of writers lead to a listing that they can trust for longer than
 * a check of the same size. */
static struct miss_level level_of_directory(const struct loader *l,
					    struct missed_dir *d,
					    const struct inode_view *dir)
{
	return (struct miss_level){
		.account = &d->accounts[MISS_DIRECTORY],
		.id = d->id,
		.names = namespace_count_children(tree(l), d->id),
		.is_listed = true,
		.is_barred = loader_needs_listing(l, dir),
	};
}

/* Starts the check that the policy wants for a miss in `dir`, or returns NULL.
 */
static struct absence_check *absence_note_miss(struct loader *l,
					       struct storage *storage,
					       const struct inode_view *dir)
{
	const struct miss_context context = context_of(l, storage);
	struct miss_level levels[LEVELS];
	struct missed_dir *dirs[LEVELS];
	struct miss_plan plan;
	uint64_t ids[LEVELS];
	size_t n = absence_levels(l, dir, ids);

	if (!may_list_trees(l, storage))
		n = 1;
	absence_trim(&l->absence, DIRS_MAX);
	for (size_t i = 0; i < n; i++) {
		const enum miss_scope scope = i ? MISS_TREE : MISS_DIRECTORY;

		dirs[i] = missed_dir_get(&l->absence, ids[i]);
		levels[i] = i ? level_of_tree(l, dirs[i])
			      : level_of_directory(l, dirs[i], dir);
		/* A check of a larger tree would not help either. */
		if (dirs[i]->running[scope] ||
		    check_applies(dirs[i]->finished[scope], dir))
			n = i;
	}
	plan = miss_policy_miss(levels, n, &context);
	return check_start(l, dirs[plan.level],
			   plan.level ? MISS_TREE : MISS_DIRECTORY, plan);
}

bool absence_await(struct loader *l, const struct inode_view *dir,
		   schema_bytes name, struct loader_wait *w)
{
	struct storage *storage =
		is_checkable(l, dir) ? checkable_storage(l, dir->mount) : NULL;
	struct absence_waiter *q;
	struct absence_check *c;

	if (!storage ||
	    map_get(&l->stats, negative_hash(dir->id, name.ptr, name.len)))
		return false;
	c = check_find(l, dir);
	if (!c)
		c = absence_note_miss(l, storage, dir);
	if (!c || c->state != CHECK_AWAITED)
		return false;
	q = mem_alloc(sizeof(*q) + name.len);
	q->wait = w;
	q->dir = dir->id;
	q->len = name.len;
	memcpy(q->name, name.ptr, name.len);
	list_push_back(&c->waiters, &q->link);
	return true;
}
