/* Connects the listing policy to the namespace and the loader. */

#include "master/metadata/speculation.h"

#include <assert.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "core/namespace/changes/forget_ids.h"
#include "core/namespace/persist/persist_ops.h"
#include "master/metadata/listing.h"
#include "master/metadata/mount_origin.h"

enum {
	MAX_RUNNING = 48, /* A storage initially allows 64 requests. */
	NAMES_PER_SLICE = 4096,
	NEIGHBOURS = 32, /* searched for one that can start a group */
	/* A snapshot is listed so fast that a few random reads would load
	 * millions of names.  So only one in this many of its lookups counts.
	 */
	MANIFEST_LOOKUPS = 16,
};

struct speculative_group {
	struct group_request req;
	struct loader *l;
	enum listing_reach reach;
	unsigned cost; /* that was charged for each directory */
	bool is_guess; /* see listing_policy_is_proven() */
};

static void list_ahead(struct loader *l);
static void speculate(struct loader *l, const struct inode_view *dir,
		      enum listing_reach reach);

static struct namespace *tree(const struct loader *l)
{
	return journal_namespace(l->o.journal);
}

void speculation_init(struct speculation *s)
{
	*s = (struct speculation){ 0 };
	map_init(&s->direct);
}

void speculation_close(struct speculation *s)
{
	map_close(&s->direct);
}

/* Returns false unless the directory lies below the root of a mount that caches
 * its metadata. */
static bool find_path(struct loader *l, uint64_t dir, struct listing_path *path)
{
	struct inode_view v = { .parent = dir };

	path->n = 0;
	while (path->n < ARRAY_SIZE(path->dirs) && !v.is_mount_point &&
	       !namespace_get(tree(l), v.parent, &v) && v.mount)
		path->dirs[path->n++] = v.id;
	return path->n >= 2 && freshness_interval(l, v.mount);
}

static bool is_untried(const struct loader *l, const struct inode_view *v)
{
	return S_ISDIR(v->mode) && v->mount && !v->complete_ms &&
	       !v->is_mount_point && listing_policy_may_try(&l->policy, v->id);
}

static bool may_speculate(const struct loader *l)
{
	return l->speculation.direct.used + l->speculation.groups <
		       MAX_RUNNING &&
	       !l->stopped && listing_has_spare_memory(l) &&
	       !memory_limit_is_forgetting(&l->memory);
}

static bool group_wants(struct group_request *r, const struct inode_view *dir)
{
	return is_untried(container_of(r, struct speculative_group, req)->l,
			  dir);
}

static void on_group_done(struct group_request *r,
			  const struct loader_found *found)
{
	struct speculative_group *g =
		container_of(r, struct speculative_group, req);
	const int64_t charged = (int64_t)g->cost * r->n_dirs;
	struct loader *l = g->l;
	struct listing_path path;
	struct inode_view v;

	l->speculation.groups--;
	listing_policy_charge(&l->policy,
			      (int64_t)found->pages * LISTING_PAGE - charged,
			      false);
	if (!l->stopped && find_path(l, r->dirs[0], &path))
		listing_policy_waited(&l->policy, &path,
				      loop_now_ms(l->o.loop));
	for (unsigned i = r->n_dirs; i-- && !l->stopped;)
		if (!namespace_get(tree(l), r->dirs[i], &v) && !v.complete_ms)
			listing_policy_try_again(&l->policy, v.id);
	if (may_speculate(l) && !namespace_get(tree(l), r->dirs[0], &v))
		speculate(l, &v, g->reach);
	free(g);
	list_ahead(l);
}

static bool start_group(struct loader *l, const struct inode_view *dir,
			enum listing_reach reach)
{
	struct speculative_group *g = mem_alloc(sizeof(*g));
	struct group_request *r = &g->req;

	g->l = l;
	g->reach = reach;
	r->aim = l->speculation.last_use == USED_BY_LOOKUP
			 ? GROUP_PAGES_LOOKUP
			 : listing_policy_group_pages(&l->policy);
	r->siblings = reach == REACH_SIBLINGS ? SIBLINGS_ALL : SIBLINGS_NONE;
	r->wants = group_wants;
	r->done = on_group_done;
	if (!list_groups_start(l, r, dir)) {
		free(g);
		return false;
	}
	l->speculation.groups++;
	g->cost = listing_policy_child_cost(&l->policy, dir->parent);
	if (g->cost * r->n_dirs < LISTING_PAGE)
		g->cost = (LISTING_PAGE + r->n_dirs - 1) / r->n_dirs;
	for (unsigned i = 0; i < r->n_dirs; i++)
		listing_policy_try(&l->policy, r->dirs[i], dir->parent, g->cost,
				   loop_now_ms(l->o.loop));
	return true;
}

static void speculate(struct loader *l, const struct inode_view *dir,
		      enum listing_reach reach)
{
	const struct storage_bulk *b;

	if (!is_untried(l, dir) || map_get(&l->listings, dir->id) ||
	    list_groups_cover(l, dir->id) ||
	    persist_ops_hide_dir(tree(l), dir->id) ||
	    start_group(l, dir, reach))
		return;
	/* Elsewhere, a listing can cost as much as a lookup of every name. */
	b = mounts_bulk(l->o.mounts, tree(l), dir->mount);
	if ((reach == REACH_SUBTREE && !(b && b->recursive)) ||
	    !listing_may_begin_ahead(l, dir->mount))
		return;
	map_put(&l->speculation.direct, dir->id, l);
	listing_policy_try(&l->policy, dir->id, dir->parent, LISTING_PAGE,
			   loop_now_ms(l->o.loop));
	listing_begin(l, dir->id,
		      listing_policy_direct_pages(&l->policy, dir->parent));
}

static void list_ahead(struct loader *l)
{
	struct listing_cursor *c;
	struct inode_view v;

	for (unsigned i = 0; i < NAMES_PER_SLICE; i++) {
		c = listing_policy_next(&l->policy, loop_now_ms(l->o.loop));
		if (!c || !may_speculate(l) ||
		    list_groups_are_probing(l, c->dir))
			return;
		if (namespace_next(tree(l), c->dir, c->after, &v)) {
			listing_policy_at_end(c);
		} else if (!listing_may_begin_ahead(l, v.mount)) {
			return;
		} else {
			c->after = v.id;
			speculate(l, &v, REACH_SIBLINGS);
		}
	}
}

bool speculation_counts_lookup(struct loader *l, uint64_t dir)
{
	struct mount_origin origin;
	struct inode_view v;

	return namespace_get(tree(l), dir, &v) ||
	       !mounts_origin(tree(l), v.mount, &origin) || !origin.snapshot ||
	       ++l->speculation.manifest_lookups % MANIFEST_LOOKUPS == 0;
}

bool speculation_is_walked(const struct loader *l, uint64_t dir)
{
	struct inode_view v;

	return !namespace_get(tree(l), dir, &v) &&
	       last_use_has(&l->use, v.parent, USE_LISTED);
}

void speculation_note_use(struct loader *l, uint64_t dir, enum listing_use by)
{
	struct listing_path path;
	enum listing_reach reach;
	struct inode_view v;

	if (by == USED_BY_LISTING)
		last_use_set(&l->use, dir, USE_LISTED);
	/* A path says nothing about the directories beside it. */
	if (by == USED_BY_LOOKUP && !speculation_is_walked(l, dir) &&
	    !listing_policy_awaits_use(&l->policy, dir))
		return;
	if (!find_path(l, dir, &path) || namespace_get(tree(l), dir, &v))
		return;
	reach = listing_policy_use(&l->policy, &path, by, v.complete_ms != 0,
				   loop_now_ms(l->o.loop));
	if (by != USED_BY_STAT)
		l->speculation.last_use = by;
	if (reach == REACH_NOTHING || !may_speculate(l))
		return;
	speculate(l, &v, reach);
	list_ahead(l);
}

bool speculation_await_names(struct loader *l, const struct inode_view *dir,
			     bool is_expected, struct loader_wait *w)
{
	const unsigned known = namespace_count_children(tree(l), dir->id);

	if (list_groups_await(l, dir, w))
		return true;
	if (!map_get(&l->listings, dir->id) &&
	    (!is_expected || !may_speculate(l) ||
	     map_get(&l->unlisted, dir->mount) ||
	     persist_ops_hide_dir(tree(l), dir->id) ||
	     !listing_may_begin_ahead(l, dir->mount)))
		return false;
	listing_await_pages(l, dir->id,
			    is_expected ? 2 + 2 * known / LISTING_PAGE : 1, w);
	return true;
}

/* The number of entries, or 0 unless they are a few files. */
static unsigned count_files(const struct loader *l, uint64_t dir)
{
	const uint32_t n = namespace_count_children(tree(l), dir);
	struct inode_view v = { 0 };

	if (n >= LISTING_LARGE_DIR)
		return 0;
	while (!namespace_next(tree(l), dir, v.id, &v))
		if (S_ISDIR(v.mode))
			return 0;
	return n;
}

void speculation_note_listed(struct loader *l, uint64_t dir, int code,
			     uint64_t pages)
{
	const bool ours = map_remove(&l->speculation.direct, dir) != NULL;
	const uint64_t now_ms = loop_now_ms(l->o.loop);
	struct listing_path path;
	unsigned files;
	uint64_t most;

	if (l->stopped || !find_path(l, dir, &path))
		return;
	/* A listing takes more pages only for a client that has joined it. */
	most = listing_policy_direct_pages(&l->policy, path.dirs[1]);
	if (ours)
		listing_policy_charge(&l->policy,
				      pages && pages <= most
					      ? (int64_t)(pages - 1) *
							LISTING_PAGE
					      : 0,
				      code != 0);
	listing_policy_waited(&l->policy, &path, now_ms);
	if (!code)
		listing_policy_listed(&l->policy, &path,
				      namespace_count_children(tree(l), dir),
				      now_ms);
	if (ours)
		list_ahead(l);
	else if (!code && listing_policy_has_lookups(&l->policy, dir) &&
		 (files = count_files(l, dir)))
		speculation_note_entry(l, dir, files);
}

/* ---- programs that list nothing ---- */

static struct loader *loader_of(struct group_request *r)
{
	return container_of(r, struct speculative_group, req)->l;
}

/* Lookups have listed some of the directories above the unlisted ones. */
static bool neighbours_want(struct group_request *r,
			    const struct inode_view *dir)
{
	return dir->complete_ms || is_untried(loader_of(r), dir);
}

static void neighbours_on_delivered(struct group_request *r, uint64_t dir)
{
	struct loader *l = loader_of(r);

	listing_policy_delivered(
		&l->policy, dir, namespace_count_children(tree(l), dir),
		r->dirs[r->n_dirs - 1], loop_now_ms(l->o.loop));
	if (container_of(r, struct speculative_group, req)->is_guess)
		freshness_note_guess(l, dir);
}

static void neighbours_on_done(struct group_request *r,
			       const struct loader_found *found)
{
	struct loader *l = loader_of(r);

	assert(found->pages);
	l->speculation.groups--;
	listing_policy_charge_entries(&l->policy, (unsigned)found->pages - 1);
	free(container_of(r, struct speculative_group, req));
}

static void neighbours_list(struct loader *l, const struct inode_view *dir)
{
	struct speculative_group *g = mem_alloc(sizeof(*g));
	struct listing_path path;

	g->l = l;
	g->is_guess = !find_path(l, dir->id, &path) ||
		      !listing_policy_is_proven(&l->policy, &path);
	g->req = (struct group_request){ .aim = GROUP_PAGES_LOOKUP,
					 .siblings = SIBLINGS_ALL,
					 .keeps_complete = true,
					 .wants = neighbours_want,
					 .delivered = neighbours_on_delivered,
					 .done = neighbours_on_done };
	if (!list_groups_start(l, &g->req, dir)) {
		free(g);
		return;
	}
	l->speculation.groups++;
	listing_policy_charge_entries(&l->policy, 1);
}

/* Advances `v` to a nearby sibling that still needs a listing. */
static bool neighbours_find_unlisted(const struct loader *l,
				     struct inode_view *v)
{
	for (unsigned i = 0;
	     i < NEIGHBOURS && !namespace_next(tree(l), v->parent, v->id, v);
	     i++)
		if (is_untried(l, v) && !list_groups_cover(l, v->id))
			return true;
	return false;
}

static bool find_entry(struct loader *l, uint64_t dir, struct listing_entry *e)
{
	if (!find_path(l, dir, &e->path))
		return false;
	for (unsigned i = 1; i < e->path.n; i++)
		if (list_groups_know_children(l, e->path.dirs[i]))
			e->children[i] = namespace_count_children(
				tree(l), e->path.dirs[i]);
	return true;
}

void speculation_note_entry(struct loader *l, uint64_t dir, unsigned keys)
{
	struct listing_entry e = { .keys = keys };
	struct inode_view v;
	unsigned level;

	if (!may_speculate(l) || speculation_is_walked(l, dir) ||
	    namespace_get(tree(l), dir, &v) || (v.complete_ms && !keys) ||
	    !find_entry(l, dir, &e))
		return;
	level = listing_policy_enter(&l->policy, &e, loop_now_ms(l->o.loop));
	if (!level || list_groups_are_probing(l, e.path.dirs[level]) ||
	    namespace_get(tree(l), e.path.dirs[level - 1], &v))
		return;
	if (level > 1 || !keys || neighbours_find_unlisted(l, &v))
		neighbours_list(l, &v);
}

void speculation_list_tree(struct loader *l, uint64_t dir)
{
	struct listing_path path;
	struct inode_view v;

	if (may_speculate(l) && !speculation_is_walked(l, dir) &&
	    listing_policy_take_tree(&l->policy, dir) &&
	    find_path(l, dir, &path) && !namespace_get(tree(l), dir, &v))
		neighbours_list(l, &v);
}

static void neighbours_note_hit(struct loader *l, uint64_t dir)
{
	struct listing_entry e = { 0 };
	struct inode_view v;
	uint64_t last;

	if (find_entry(l, dir, &e))
		listing_policy_spared(&l->policy, e, loop_now_ms(l->o.loop));
	last = listing_policy_hit(&l->policy, dir);
	if (last && may_speculate(l) && !namespace_get(tree(l), last, &v) &&
	    neighbours_find_unlisted(l, &v))
		neighbours_list(l, &v);
}

void speculation_note_hit(struct loader *l, uint64_t dir)
{
	if (listing_policy_awaits_hit(&l->policy, dir))
		neighbours_note_hit(l, dir);
	if (listing_policy_awaits_use(&l->policy, dir))
		speculation_note_use(l, dir, USED_BY_LOOKUP);
}
