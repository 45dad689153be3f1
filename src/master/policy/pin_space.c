/* Sums the cache space that a new pin needs, then the space that existing pins
 * take (pin_space.h). */
#include "master/policy/pin_space.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "core/policy/disk_space.h"

#define SLICE        2000 /* inodes visited per loop iteration */
#define EXACT_SLICES 5    /* of the other pins, before the estimate is used */
#define ESTIMATE_MS  3600000
#define PATH_SIZE    16384

/* What a store adds to the data, in bytes.  test_pin_space.py compares the
 * result with a worker's count. */
static constexpr uint64_t CHECKSUM_PAGE = 128 << 10;
/* The inode, the name, and the records in the index and the recency file. */
static constexpr uint64_t PER_FILE = INODE_SHARE + 256;
static constexpr uint64_t PER_PAGE = 8;
/* The subdirectories, and the slack for the index. */
static constexpr uint64_t PER_CACHE_DIR = (N_SUBDIRS + 16) * DISK_UNIT;

static uint64_t least(uint64_t a, uint64_t b)
{
	return a < b ? a : b;
}

static const struct namespace *tree(const struct pin_space *p)
{
	return journal_namespace(p->journal);
}

/* The cache space of all replicas of an entry. */
static uint64_t bytes_of(const struct inode_view *v, const struct rules *r)
{
	if (!S_ISREG(v->mode) || r->never || !v->length)
		return 0;

	const uint64_t pages = (v->length - 1) / CHECKSUM_PAGE + 1;
	const uint64_t data_blocks = (v->length - 1) / DISK_UNIT + 1;

	return (data_blocks * DISK_UNIT + disk_space_of_extents(pages) +
		PER_FILE + pages * PER_PAGE) *
	       (r->min ? r->min : 1);
}

/* Whether an existing pin counts against the tiers of the new one. */
static bool competes(const struct pin_space *p, const struct rules *r)
{
	return !p->tiers || (r->tiers && !(r->tiers & ~p->tiers));
}

/* Returns how many of `bytes` the quota of a file still has room for. */
static uint64_t take_quota(struct pin_space *p, const struct rules *r,
			   uint64_t bytes)
{
	uint64_t *taken;

	if (!r->quota)
		return bytes;
	taken = map_get(&p->quotas, r->quota_dir);
	if (!taken) {
		taken = mem_alloc(sizeof(*taken));
		map_put(&p->quotas, r->quota_dir, taken);
	}
	bytes = least(bytes, r->quota - least(*taken, r->quota));
	*taken += bytes;
	return bytes;
}

/* Returns the inode whose pin or exclusion applies to the path, or 0.  Another
 * call can change that between two slices. */
static uint64_t pin_of_root(const struct pin_space *p)
{
	uint64_t by[RULE_KINDS];

	return namespace_ruled_by(tree(p), p->root, by) ? 0 : by[RULE_PIN];
}

/* Counts a file at or below the path.  A more specific pin or exclusion than
 * `root_pin` keeps it out of the new pin. */
static void count_file(struct pin_space *p, const struct inode_view *v,
		       uint64_t root_pin)
{
	uint64_t by[RULE_KINDS], bytes;
	struct rules rules;

	if (namespace_rules(tree(p), v->id, &rules) ||
	    namespace_ruled_by(tree(p), v->id, by))
		return;
	bytes = bytes_of(v, &rules);
	if (by[RULE_PIN] == root_pin) {
		p->sums.below += bytes;
		p->within_quotas += take_quota(p, &rules, bytes);
	} else if (rules.pinned && competes(p, &rules)) {
		p->sums.pinned += bytes;
	}
}

/* Whether a listing has failed only because a subdirectory has been removed. */
static bool is_removal(const struct pin_space *p, int code)
{
	const uint64_t dir = tree_walk_place(&p->new, p->new.depth - 1).dir;
	struct inode_view v;

	return code == -ENOENT && dir != p->root &&
	       (namespace_get(tree(p), dir, &v) || !v.is_mount_point);
}

/* Gets the next entry below the path.  Returns 1, 0 at the end or after a
 * failure, or -EAGAIN if it has to wait for a listing. */
static int next_below(struct pin_space *p, struct inode_view *v)
{
	if (!p->loader) {
		if (!subtree_next(&p->known, tree(p), v))
			return 0;
		p->has_unlisted |=
			S_ISDIR(v->mode) && v->mount && !v->complete_ms;
		return 1;
	}
	while (!p->err.code) {
		const int rv = tree_walk_next(&p->new, v);

		if (rv >= 0 || rv == -EAGAIN)
			return rv;
		if (!is_removal(p, rv))
			err_set(&p->err, rv, "%s", tree_walk_error(&p->new));
	}
	return tree_walk_busy(&p->new) ? -EAGAIN : 0;
}

static void finish_below(struct pin_space *p)
{
	struct rules rules;

	p->counting = false;
	if (!p->has_unlisted && p->within_quotas < p->sums.below)
		p->sums.quota_limit = p->within_quotas;
	else if (p->has_unlisted &&
		 !namespace_rules(tree(p), p->root, &rules) && rules.quota)
		p->sums.quota_limit = rules.quota;
}

/* Adds a slice of the files below the path.  Returns false if it has to wait
 * for a listing. */
static bool count_below(struct pin_space *p)
{
	const uint64_t root_pin = pin_of_root(p);

	for (unsigned i = 0; i < SLICE && p->counting; i++) {
		struct inode_view v;
		const int rv = next_below(p, &v);

		if (rv == -EAGAIN)
			return false;
		if (rv)
			count_file(p, &v, root_pin);
		else
			finish_below(p);
	}
	return true;
}

/* Advances to the next policy, and starts a walk if it pins a path that is not
 * at or below the new one.  Returns false after the last policy. */
static bool next_pin(struct pin_space *p)
{
	const size_t len = strcmp(p->path, "/") == 0 ? 0 : strlen(p->path);
	struct ruled_path r;
	struct inode_view v;
	size_t rest;

	if (!namespace_next_ruled(tree(p), &p->at, &r))
		return p->at != 0;
	p->sums.partial_pins += r.partial && strcmp(r.path, p->path) != 0;
	if (r.pinned &&
	    (strncmp(r.path, p->path, len) != 0 ||
	     (r.path[len] && r.path[len] != '/')) &&
	    namespace_find(tree(p), r.path, strlen(r.path), &v, &rest) == 0) {
		p->old_root = v.id;
		subtree_start(&p->old, v.id);
	}
	return true;
}

/* Adds a slice of the files pinned elsewhere.  Returns false when done. */
static bool count_pinned(struct pin_space *p)
{
	uint64_t by[RULE_KINDS];
	struct inode_view v;
	struct rules rules;
	unsigned i;

	for (i = 0; i < SLICE; i++) {
		if (!subtree_next(&p->old, tree(p), &v)) {
			if (!next_pin(p))
				return false;
			continue;
		}
		if (v.id == p->root && S_ISDIR(v.mode))
			subtree_skip(&p->old);
		if (v.id != p->root && !S_ISDIR(v.mode) &&
		    namespace_ruled_by(tree(p), v.id, by) == 0 &&
		    by[RULE_PIN] == p->old_root &&
		    namespace_rules(tree(p), v.id, &rules) == 0 &&
		    competes(p, &rules))
			p->sums.pinned += bytes_of(&v, &rules);
	}
	return true;
}

/* ---- known entries ---- */

void pin_space_begin(struct pin_space *p, const struct inode_view *root)
{
	p->path = mem_alloc(PATH_SIZE);
	if (namespace_path(tree(p), root->id, p->path, PATH_SIZE) < 0)
		p->path[0] = '\0';
	p->root = root->id;
	p->sums.quota_limit = UINT64_MAX;
	p->counting = true;
	subtree_start(&p->known, root->id);
	if (!S_ISDIR(root->mode)) {
		count_file(p, root, pin_of_root(p));
		finish_below(p);
	}
}

bool pin_space_step(struct pin_space *p)
{
	return p->counting ? count_below(p) : count_pinned(p);
}

void pin_space_end(struct pin_space *p)
{
	const struct map_slot *slot;

	for (size_t at = 0; (slot = map_next(&p->quotas, &at));)
		free(slot->value);
	map_close(&p->quotas);
	subtree_end(&p->known);
	subtree_end(&p->old);
	free(p->path);
}

/* ---- a new pin ---- */

static bool fits_by_estimate(const struct pin_space *p)
{
	return loop_now_ms(p->loop) < p->estimate->until_ms &&
	       p->estimate->bytes + p->sums.below <= p->capacity.usable;
}

static void count_slice(struct task *task);

static void schedule_slice(struct pin_space *p)
{
	if (p->posted)
		return;
	p->posted = true;
	loop_post(p->loop, &p->slice, count_slice);
}

static void on_listed(struct tree_walk *w)
{
	schedule_slice(container_of(w, struct pin_space, new));
}

static void finish_measuring(struct pin_space *p)
{
	if (!p->err.code &&
	    (pin_fits(&p->sums, p->capacity) || !p->capacity.total))
		p->estimate->bytes += p->sums.below;
	else /* The old pin of the path stays if the new one is refused. */
		p->estimate->until_ms = 0;
	tree_walk_close(&p->new);
	pin_space_end(p);
	p->done(p);
}

static void count_slice(struct task *task)
{
	struct pin_space *p = container_of(task, struct pin_space, slice);

	p->posted = false;
	if (p->counting) {
		if (count_below(p))
			schedule_slice(p);
	} else if (p->err.code) {
		finish_measuring(p);
	} else if (p->slices++ == EXACT_SLICES && fits_by_estimate(p)) {
		p->sums.pinned = p->estimate->bytes;
		finish_measuring(p);
	} else if (count_pinned(p)) {
		schedule_slice(p);
	} else {
		if (!p->tiers)
			*p->estimate =
				(struct pin_estimate){ p->sums.pinned,
						       loop_now_ms(p->loop) +
							       ESTIMATE_MS };
		finish_measuring(p);
	}
}

void pin_space_measure(struct pin_space *p, const struct inode_view *root)
{
	pin_space_begin(p, root);
	p->new = (struct tree_walk){
		.loader = p->loader,
		.uses_known = true, /* keeps the place for is_removal() */
		.recursive = true,
		.go_on = on_listed,
	};
	if (p->counting)
		tree_walk_start(&p->new, root->id);
	schedule_slice(p);
}

/* ---- the capacity ---- */

bool pin_fits(const struct pin_sums *s, struct pin_capacity c)
{
	return s->below + s->pinned <= c.usable;
}

/* The two thirds are those of store/eviction/kept.c. */
uint64_t pin_keeps(const struct pin_sums *s, struct pin_capacity c)
{
	const uint64_t left = c.usable - least(s->pinned, c.usable);

	return least(s->quota_limit, least(left, c.total / 3 * 2));
}

/* A tiny cache has too few files to need all subdirectories. */
static void add_capacity(struct pin_capacity *sum, uint64_t bytes,
			 unsigned n_tiers)
{
	sum->total += bytes;
	sum->usable += bytes - least(n_tiers * PER_CACHE_DIR, bytes / 8);
}

struct pin_capacity pin_capacity(const struct workers *w, uint32_t tiers)
{
	struct pin_capacity sum = {};

	for (size_t i = 0; i < w->n; i++) {
		const struct known_worker *k = w->at[i];

		if (!k->live && !workers_is_restarting(w, k->id))
			continue;
		if (!tiers)
			add_capacity(&sum, k->capacity,
				     k->n_tiers ? k->n_tiers : 1);
		for (unsigned t = 0; tiers && t < k->n_tiers; t++)
			if (tiers & 1U << tier_find(k->tiers[t].name.ptr))
				add_capacity(&sum, k->tiers[t].capacity, 1);
	}
	return sum;
}
