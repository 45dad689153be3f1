/*
 * Chooses, fetches and delivers groups of directories (list_groups.h).
 *
 * A group counts in loader_oldest() until it ends.  Changes that are persisted
 * meanwhile therefore keep hiding their paths from its keys.
 */
#include "master/metadata/list_groups.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/amount.h"
#include "base/mem.h"
#include "core/namespace/changes/forget_ids.h"
#include "core/namespace/persist/persist_ops.h"
#include "master/metadata/key_tree.h"
#include "master/metadata/listing.h"
#include "runtime/report/metrics.h"

#define LOG_MODULE "master"
#include "runtime/report/log.h"

enum {
	/* Directories on their way into the journal, where they queue together
	 * with the commands of clients.  Each group may have one. */
	MAX_DELIVERING = 256,
	NAMES_PER_TURN = 1000,
	FAILURE_PAUSE_MS = 60000,
	/* A group has stalled after this time, and after that of this many
	 * lookups.  No lookup waits for it then. */
	STALL_MS = 2000,
	STALL_LOOKUPS = 3,
};

struct group {
	struct loader *l;
	struct group_request *req;
	struct list link; /* in list_groups.running */
	struct list waiters;
	enum { GROUP_FETCHING, GROUP_DELIVERING } state;
	struct listing_group counts;
	uint64_t asked; /* its place in loader.n_asked */
	uint64_t asked_ms;

	struct storage *storage;
	struct storage_req list;
	char *prefix; /* to which the keys are relative */
	struct key_tree tree;

	uint64_t *claimed; /* in the order of delivery */
	size_t n_claimed, next;
	unsigned delivering;
	struct task task;
	bool posted;
	struct loader_found found;
};

/* A directory on its way into the journal. */
struct delivery {
	struct loader_wait wait;
	struct group *group;
	uint64_t dir;
};

/* A lookup or listing that waits for a group. */
struct intercepted {
	struct loader_wait wait, *caller;
	struct timer patience;
	struct loader *l;
	uint64_t dir;
	size_t len;
	char name[];
};

static struct namespace *tree(const struct loader *l)
{
	return journal_namespace(l->o.journal);
}

void list_groups_init(struct list_groups *all)
{
	*all = (struct list_groups){ 0 };
	list_init(&all->running);
	map_init(&all->claims);
	map_init(&all->probes);
	map_init(&all->superseded[0]);
	map_init(&all->superseded[1]);
}

void list_groups_close(struct list_groups *all)
{
	map_close(&all->claims);
	map_close(&all->probes);
	map_close(&all->superseded[0]);
	map_close(&all->superseded[1]);
}

/* ---- order ---- */

uint64_t list_groups_oldest(const struct list_groups *all)
{
	if (list_empty(&all->running))
		return UINT64_MAX;
	return list_entry(all->running.next, struct group, link)->asked;
}

void list_groups_supersede(struct loader *l, uint64_t dir)
{
	struct list_groups *all = &l->groups;

	if (list_empty(&all->running))
		return;
	if (list_groups_oldest(all) > all->rotated) {
		map_close(&all->superseded[1]);
		all->superseded[1] = all->superseded[0];
		map_init(&all->superseded[0]);
		all->rotated = l->n_asked;
	}
	map_put(&all->superseded[0], dir, (void *)(uintptr_t)l->n_asked);
}

static bool is_superseded(const struct group *g, uint64_t dir)
{
	const struct map *maps = g->l->groups.superseded;

	return (uintptr_t)map_get(&maps[0], dir) >= g->asked ||
	       (uintptr_t)map_get(&maps[1], dir) >= g->asked;
}

/* ---- claims ---- */

static bool is_claimable(const struct loader *l, const struct inode_view *v)
{
	return S_ISDIR(v->mode) && v->mount && !v->is_mount_point &&
	       !map_get(&l->listings, v->id) &&
	       !map_get(&l->groups.claims, v->id);
}

static void group_claim(struct group *g, uint64_t dir)
{
	if (!(g->n_claimed & (g->n_claimed - 1)))
		g->claimed = mem_resize(g->claimed, 2 * g->n_claimed + 1,
					sizeof(*g->claimed));
	g->claimed[g->n_claimed++] = dir;
	map_put(&g->l->groups.claims, dir, g);
}

static void group_end(struct group *g)
{
	struct list_groups *all = &g->l->groups;
	uint64_t *dirs = g->req->dirs;

	assert(!g->delivering && !g->posted);
	for (size_t i = 0; i < g->n_claimed; i++)
		if (map_get(&all->claims, g->claimed[i]) == g)
			map_remove(&all->claims, g->claimed[i]);
	if (map_get(&all->probes, g->counts.parent) == g)
		map_remove(&all->probes, g->counts.parent);
	list_remove(&g->link);
	storage_bulk(g->storage)->running -= g->req->bulk;
	storage_req_close(&g->list);
	storage_put(g->storage);
	key_tree_close(&g->tree);
	g->found.pages = g->counts.pages;
	g->req->done(g->req, &g->found);
	loader_tell(&g->waiters, 0, &(struct err){ 0 },
		    &(struct loader_found){ 0 });
	free(dirs);
	free(g->claimed);
	free(g->prefix);
	free(g);
}

/* ---- delivery ---- */

static void on_turn(struct task *t);

static void group_wake(struct group *g)
{
	if (!g->posted)
		loop_post(g->l->o.loop, &g->task, on_turn);
	g->posted = true;
}

static void claim_children(struct group *g, uint64_t dir)
{
	struct inode_view v = { 0 };

	/* Unpersisted entries can be far more than the keys. */
	for (size_t i = 0;
	     i < g->tree.n && !namespace_next(tree(g->l), dir, v.id, &v); i++)
		if (is_claimable(g->l, &v) && g->req->wants(g->req, &v))
			group_claim(g, v.id);
}

static void on_delivered(struct loader_wait *w, int code, const struct err *)
{
	struct delivery *d = container_of(w, struct delivery, wait);
	struct group *g = d->group;

	g->delivering--;
	g->l->groups.delivering--;
	loader_found_add(&g->found, &w->found);
	if (!code && g->req->delivered)
		g->req->delivered(g->req, d->dir);
	if (!code && !is_superseded(g, d->dir))
		claim_children(g, d->dir);
	free(d);
	group_wake(g);
}

/* The entries of the directory, if the keys are still valid for it. */
static bool group_entries(struct group *g, uint64_t dir,
			  struct storage_page *out)
{
	const size_t top = strlen(g->prefix);
	char path[LOADER_PATH + 1];
	struct loader *l = g->l;
	struct storage *s;
	uint32_t mount;

	if (is_superseded(g, dir) || map_get(&l->listings, dir) ||
	    loader_storage(l, dir, path, &mount, &s, NULL) || s != g->storage ||
	    persist_ops_hide_dir(tree(l), dir))
		return false;
	memcpy(path + strlen(path), "/", 2);
	return strncmp(path, g->prefix, top) == 0 &&
	       key_tree_list(&g->tree, s, path + top, out);
}

/* A job's lookups overtake a refresh only by chance (freshness.c). */
static bool is_overtaken_by_chance(const struct group *g, uint64_t dir)
{
	struct inode_view v;

	return g->l->o.mounts->env.is_job &&
	       (is_superseded(g, dir) || map_get(&g->l->listings, dir)) &&
	       !namespace_get(tree(g->l), dir, &v) && v.complete_ms;
}

/* Returns the number of names. */
static size_t group_deliver(struct group *g, uint64_t dir)
{
	struct loader *l = g->l;
	struct storage_page page;
	struct inode_view v;
	struct delivery *d;

	if (!listing_has_spare_memory(l) ||
	    map_get(&l->groups.claims, dir) != g)
		return 0;
	if (g->req->keeps_complete && !namespace_get(tree(l), dir, &v) &&
	    v.complete_ms) {
		if (!is_superseded(g, dir))
			claim_children(g, dir);
		return namespace_count_children(tree(l), dir);
	}
	if (!group_entries(g, dir, &page)) {
		if (!is_overtaken_by_chance(g, dir))
			listing_policy_set_direct(&l->policy, dir,
						  loop_now_ms(l->o.loop));
		return 0;
	}
	d = mem_alloc(sizeof(*d));
	*d = (struct delivery){ .wait.done = on_delivered,
				.group = g,
				.dir = dir };
	g->delivering++;
	l->groups.delivering++;
	listing_deliver(l, dir, &page, g->asked_ms, &d->wait);
	return page.n;
}

static void on_turn(struct task *t)
{
	struct group *g = container_of(t, struct group, task);
	size_t names = 0;

	g->posted = false;
	while (g->next < g->n_claimed && names < NAMES_PER_TURN &&
	       (!g->delivering || g->l->groups.delivering < MAX_DELIVERING))
		names += 1 + group_deliver(g, g->claimed[g->next++]);
	if (names >= NAMES_PER_TURN)
		group_wake(g);
	else if (!g->delivering)
		group_end(g);
}

/* ---- pages ---- */

/* The part of a key before its first slash. */
static schema_bytes member_of(schema_bytes key)
{
	const char *slash = memchr(key.ptr, '/', key.len);

	if (slash)
		key.len = (size_t)(slash - (const char *)key.ptr);
	return key;
}

static schema_bytes directory_of(schema_bytes key)
{
	while (key.len && ((const char *)key.ptr)[key.len - 1] != '/')
		key.len--;
	return key;
}

static bool differ(schema_bytes a, schema_bytes b)
{
	return a.len != b.len || memcmp(a.ptr, b.ptr, a.len) != 0;
}

/* The counts are too high if the keys are not sorted, which only costs time. */
static void count_keys(struct group *g)
{
	struct listing_group *c = &g->counts;
	const struct found *k;

	for (; c->keys < g->tree.n; c->keys++) {
		k = &g->tree.keys[c->keys];
		if (!c->keys ||
		    (c->members > 1 &&
		     differ(member_of(k[-1].name), member_of(k->name)))) {
			c->members_seen++;
			c->last_keys = 0;
		}
		c->last_keys++;
		c->dirs_seen += !c->keys || differ(directory_of(k[-1].name),
						   directory_of(k->name));
	}
}

static uint64_t last_member(const struct group *g)
{
	struct inode_view v;
	schema_bytes name;

	if (g->counts.members == 1 || !g->tree.n)
		return g->claimed[0];
	name = member_of(g->tree.keys[g->tree.n - 1].name);
	if (namespace_child(tree(g->l), g->counts.parent, name.ptr, name.len,
			    &v))
		return 0;
	return v.id;
}

/* Credentials may allow only listings with a delimiter, for example. */
static void group_fail(struct group *g, const char *why)
{
	log_debug("recursive listing failed", "error=\"%s\"", why);
	storage_bulk(g->storage)->recursive_from_ms =
		loop_now_ms(g->l->o.loop) + FAILURE_PAUSE_MS;
	group_end(g);
}

static void on_page(struct storage_req *list)
{
	struct group *g = container_of(list, struct group, list);
	const uint64_t now_ms = loop_now_ms(g->l->o.loop);
	struct listing_policy *policy = &g->l->policy;

	g->counts.pages++;
	if (list->code || list->skipped) {
		group_fail(g,
			   list->code ? list->err.msg : "it has invalid keys");
		return;
	}
	metric_add(METRIC_pages_by_leader, g->req->bulk);
	key_tree_add(&g->tree, &list->page);
	count_keys(g);
	if (g->l->stopped) {
		group_end(g);
	} else if (!list->more) {
		listing_policy_group_completed(policy, &g->counts, now_ms);
		key_tree_sort(&g->tree);
		g->state = GROUP_DELIVERING;
		group_wake(g);
	} else if (listing_policy_group_continues(&g->counts)) {
		storage_list_more(list);
	} else {
		listing_policy_group_abandoned(policy, &g->counts,
					       last_member(g), now_ms);
		group_end(g);
	}
}

/* ---- the start ---- */

static bool is_direct(const struct loader *l, const struct inode_view *v)
{
	return S_ISDIR(v->mode) &&
	       (listing_policy_is_direct(&l->policy, v->id) ||
		namespace_count_children(tree(l), v->id) >= LISTING_LARGE_DIR);
}

/* Makes the first `len` bytes of the directory's name the stem.  Returns false
 * if that group is too large or not worthwhile. */
static bool try_stem(struct group *g, const struct inode_view *dir, size_t len,
		     unsigned most)
{
	const struct namespace *ns = tree(g->l);
	struct listing_group *c = &g->counts;
	struct group_request *r = g->req;
	bool eligible = r->siblings == SIBLINGS_ALL;
	struct inode_view v;
	int rv = len ? namespace_child(ns, c->parent, dir->name.ptr, len, &v)
		     : namespace_next(ns, c->parent, 0, &v);

	if (rv)
		rv = namespace_next_name(ns, c->parent, dir->name.ptr, len, &v);
	c->members = 0;
	c->wanted = 1;
	while (!rv && v.name.len >= len &&
	       memcmp(v.name.ptr, dir->name.ptr, len) == 0) {
		if (++c->members > most || is_direct(g->l, &v))
			return false;
		if (v.id == dir->id)
			eligible = true;
		else if (eligible && is_claimable(g->l, &v) && r->wants(r, &v))
			r->dirs[c->wanted++] = v.id;
		rv = namespace_next(ns, c->parent, v.id, &v);
	}
	return listing_policy_group_pays(&g->l->policy, c);
}

/* Storages reject a prefix that ends within a UTF-8 character, and some reject
 * "." and "..". */
static size_t valid_stem(schema_bytes name, size_t len)
{
	const unsigned char *s = name.ptr;

	while (len && len < name.len &&
	       ((s[len] & 0xc0) == 0x80 || (len <= 2 && s[len - 1] == '.')))
		len++;
	return len;
}

/* Searches for the shortest stem.  Returns NULL if `dir` stays alone. */
static char *choose_stem(struct group *g, const struct inode_view *dir,
			 unsigned most)
{
	size_t low = 0, high = dir->name.len, len;

	while (low < high) {
		len = (low + high) / 2;
		if (try_stem(g, dir, valid_stem(dir->name, len), most))
			high = len;
		else
			low = len + 1;
	}
	len = valid_stem(dir->name, low);
	if (!try_stem(g, dir, len, most) || g->counts.wanted == 1)
		return NULL;
	return mem_strn(dir->name.ptr, len);
}

/* Mounting has learned the first page of the root, and lookups have the first
 * pages of a huge directory listed.  A stem at their end may cover unknown
 * children too, which at worst wastes that group. */
bool list_groups_know_children(const struct loader *l, uint64_t dir)
{
	const uint32_t known = namespace_count_children(tree(l), dir);
	struct inode_view v;

	return !namespace_get(tree(l), dir, &v) &&
	       (v.complete_ms || known > 2 * LISTING_PAGE ||
		(v.is_mount_point && known < LISTING_PAGE));
}

/* Claims at most `most` directories and requests the first page.  `path` is
 * that of `dir` in the storage. */
static void group_fetch(struct group *g, const struct inode_view *dir,
			char *path, unsigned most)
{
	char *stem = NULL, *slash = strrchr(path, '/');
	struct group_request *r = g->req;

	r->dirs = mem_array(most + 1, sizeof(*r->dirs));
	r->dirs[0] = dir->id;
	if (most > 1 && r->siblings != SIBLINGS_NONE &&
	    list_groups_know_children(g->l, dir->parent))
		stem = choose_stem(g, dir, most);
	if (stem)
		*(slash ? slash : path) = '\0';
	else
		g->counts.members = g->counts.wanted = 1;
	r->n_dirs = g->counts.wanted;
	for (unsigned i = 0; i < r->n_dirs; i++)
		group_claim(g, r->dirs[i]);
	g->prefix = mem_printf("%s%s", path, path[0] ? "/" : "");
	g->l->n_lists++;
	storage_list_recursive(g->storage, &g->list, path, stem ? stem : "",
			       on_page);
	free(stem);
}

/* Returns NULL unless the keys below `dir` may be listed recursively now. */
static struct storage *group_storage(struct loader *l, uint64_t dir, char *path)
{
	struct storage *s;
	uint32_t mount;

	if (loader_storage(l, dir, path, &mount, &s, NULL) ||
	    !storage_bulk(s)->recursive ||
	    loop_now_ms(l->o.loop) < storage_bulk(s)->recursive_from_ms ||
	    persist_ops_hide_dir(tree(l), dir) || !listing_has_spare_memory(l))
		return NULL;
	return s;
}

static struct group *group_new(struct loader *l, struct group_request *r,
			       struct storage *s, uint64_t parent)
{
	struct group *g = mem_alloc(sizeof(*g));

	g->l = l;
	g->req = r;
	g->counts.parent = parent;
	g->counts.aim = r->aim;
	g->asked = ++l->n_asked;
	g->asked_ms = loop_now_ms(l->o.loop);
	g->storage = s;
	storage_get(s);
	storage_bulk(s)->running += r->bulk;
	list_init(&g->waiters);
	list_push_back(&l->groups.running, &g->link);
	return g;
}

bool list_groups_start(struct loader *l, struct group_request *r,
		       const struct inode_view *dir)
{
	char path[LOADER_PATH];
	struct storage *s;
	struct group *g;
	unsigned most;

	if (!is_claimable(l, dir) || is_direct(l, dir))
		return false;
	s = group_storage(l, dir->id, path);
	if (!s)
		return false;
	most = listing_policy_group_size(&l->policy, dir->parent, r->aim,
					 loop_now_ms(l->o.loop));
	if (!most)
		return false;
	g = group_new(l, r, s, dir->parent);
	if (!listing_policy_child_cost(&l->policy, dir->parent))
		map_put(&l->groups.probes, dir->parent, g);
	group_fetch(g, dir, path, most);
	return true;
}

/* ---- keys that the caller lists ---- */

static bool reserved_wants(struct group_request *, const struct inode_view *dir)
{
	return !dir->complete_ms;
}

static void on_reserved_ended(struct group_request *r,
			      const struct loader_found *)
{
	free(r);
}

struct group *list_groups_reserve(struct loader *l, struct storage *s,
				  const char *path)
{
	struct group_request *r = mem_alloc(sizeof(*r));
	struct group *g;

	*r = (struct group_request){ .aim = GROUP_PAGES_LOOKUP,
				     .wants = reserved_wants,
				     .done = on_reserved_ended };
	g = group_new(l, r, s, 0);
	g->prefix = mem_printf("%s/", path);
	return g;
}

/* The keys go before those of a group for which lookups do not wait. */
void list_groups_fill(struct group *g, uint64_t dir, struct key_tree *keys)
{
	const struct group *other =
		dir ? map_get(&g->l->groups.claims, dir) : NULL;
	struct inode_view v;

	if (other && other->state == GROUP_FETCHING &&
	    other->req->aim > GROUP_PAGES_LOOKUP &&
	    !namespace_get(tree(g->l), dir, &v) && !v.complete_ms)
		map_remove(&g->l->groups.claims, dir);
	if (dir && !memory_limit_is_forgetting(&g->l->memory) &&
	    !namespace_get(tree(g->l), dir, &v) && is_claimable(g->l, &v) &&
	    !v.complete_ms) {
		g->tree = *keys;
		*keys = (struct key_tree){ 0 };
		group_claim(g, dir);
	}
	g->state = GROUP_DELIVERING;
	group_wake(g);
}

/* ---- waiting ---- */

static struct group *covering(const struct loader *l, uint64_t dir)
{
	struct group *g = map_get(&l->groups.claims, dir);

	return g && !is_superseded(g, dir) ? g : NULL;
}

bool list_groups_cover(const struct loader *l, uint64_t dir)
{
	return covering(l, dir) != NULL;
}

bool list_groups_are_probing(const struct loader *l, uint64_t parent)
{
	return map_get(&l->groups.probes, parent) != NULL;
}

bool list_groups_await(struct loader *l, const struct inode_view *dir,
		       struct loader_wait *w)
{
	struct group *g = covering(l, dir->id);

	if (!g && !is_direct(l, dir))
		g = map_get(&l->groups.probes, dir->parent);
	if (g)
		list_push_back(&g->waiters, &w->link);
	return g != NULL;
}

/* The answer that the namespace has by now, or -EAGAIN. */
static int known_answer(const struct intercepted *q)
{
	struct inode_view dir, v;

	if (q->l->stopped || namespace_get(tree(q->l), q->dir, &dir) ||
	    !dir.complete_ms || !loader_note_used(q->l, &dir))
		return -EAGAIN;
	if (!q->len ||
	    !namespace_child(tree(q->l), q->dir, q->name, q->len, &v))
		return 0;
	return loader_absent(q->l, &dir, q->name, q->len) ? -ENOENT : -EAGAIN;
}

static void on_group_ended(struct loader_wait *wait, int,
			   const struct err *none)
{
	struct intercepted *q = container_of(wait, struct intercepted, wait);
	struct loader_wait *w = q->caller;
	const int rv = known_answer(q);
	struct err err = *none;

	loop_timer_stop(&q->patience);
	w->found = wait->found;
	if (rv == -ENOENT)
		err_set(&err, rv, "%s", err_text(rv));
	if (rv != -EAGAIN)
		w->done(w, rv, &err);
	else if (q->len)
		loader_stat(q->l, q->dir, q->name, q->len, false, w, w->done);
	else
		loader_list(q->l, q->dir, false, w, w->done);
	free(q);
}

static void on_patience_over(struct timer *t)
{
	struct intercepted *q = container_of(t, struct intercepted, patience);

	list_remove(&q->wait.link);
	on_group_ended(&q->wait, 0, &(struct err){ 0 });
}

static uint64_t group_age_ms(const struct group *g)
{
	return loop_now_ms(g->l->o.loop) - g->asked_ms;
}

/* Returns 0 for a group that has stalled. */
static uint64_t group_ms_until_stalled(const struct group *g)
{
	return excess(most(STALL_MS, STALL_LOOKUPS * g->l->lookup_ms),
		      group_age_ms(g));
}

/* Whether it has stalled, or its keys can no longer show that a name is
 * missing. */
static bool is_too_old(const struct group *g)
{
	return !group_ms_until_stalled(g) ||
	       group_age_ms(g) > g->l->o.negative_ttl_ms;
}

bool list_groups_intercept(struct loader *l, uint64_t dir, const void *name,
			   size_t len, struct loader_wait *w)
{
	const unsigned pages = len ? GROUP_PAGES_LOOKUP : GROUP_PAGES_PROGRAM;
	struct group *g = covering(l, dir);
	struct intercepted *q;
	struct inode_view v;

	if (!g || (g->state == GROUP_FETCHING && g->counts.aim > pages) ||
	    (len && is_too_old(g)) || namespace_get(tree(l), dir, &v) ||
	    v.complete_ms || !freshness_interval(l, v.mount))
		return false;
	q = mem_alloc(sizeof(*q) + len);
	q->wait.done = on_group_ended;
	q->caller = w;
	q->l = l;
	q->dir = dir;
	q->len = len;
	list_init(&q->patience.link);
	if (len) {
		memcpy(q->name, name, len);
		loop_timer_start(l->o.loop, &q->patience,
				 group_ms_until_stalled(g), on_patience_over);
	}
	list_push_back(&g->waiters, &q->wait.link);
	return true;
}
