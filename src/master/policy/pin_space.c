/* Sums the cache space that a new pin needs, then the space that existing pins
 * take (pin_space.h). */
#include "master/policy/pin_space.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"

#define SLICE        2000 /* inodes visited per loop iteration */
#define EXACT_SLICES 5    /* of the other pins, before the estimate is used */
#define ESTIMATE_MS  3600000
#define PATH_SIZE    16384

static uint64_t least(uint64_t a, uint64_t b)
{
	return a < b ? a : b;
}

static const struct namespace *tree(const struct pin_space *p)
{
	return journal_namespace(p->journal);
}

static uint64_t bytes_of(const struct inode_view *v, const struct rules *r)
{
	if (!S_ISREG(v->mode) || r->never)
		return 0;
	return v->length * (r->min ? r->min : 1);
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
		p->below += bytes;
		p->within_quotas += take_quota(p, &rules, bytes);
	} else if (rules.pinned && competes(p, &rules)) {
		p->pinned += bytes;
	}
}

/* Adds a slice of the files below the path.  Returns false if it has to wait
 * for a listing. */
static bool count_below(struct pin_space *p)
{
	const uint64_t root_pin = pin_of_root(p);
	struct inode_view v;
	unsigned i;
	int rv;

	for (i = 0; i < SLICE; i++) {
		rv = tree_walk_next(&p->new, &v);
		if (rv == -EAGAIN)
			return false;
		if (rv == 0) {
			tree_walk_close(&p->new);
			p->counting = false;
			return true;
		}
		/* If a listing fails, the entries already known are counted. */
		if (rv == 1)
			count_file(p, &v, root_pin);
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
	p->partial_pins += r.partial && strcmp(r.path, p->path) != 0;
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
			p->pinned += bytes_of(&v, &rules);
	}
	return true;
}

static bool fits_by_estimate(const struct pin_space *p)
{
	return loop_now_ms(p->loop) < p->estimate->until_ms &&
	       p->estimate->bytes + p->below <= p->capacity;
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

static void count_slice(struct task *task)
{
	struct pin_space *p = container_of(task, struct pin_space, slice);
	const struct map_slot *slot;
	bool estimated;

	p->posted = false;
	if (p->counting) {
		if (count_below(p))
			schedule_slice(p);
		return;
	}
	estimated = p->slices++ == EXACT_SLICES && fits_by_estimate(p);
	if (!estimated && count_pinned(p)) {
		schedule_slice(p);
		return;
	}
	if (estimated)
		p->pinned = p->estimate->bytes;
	else if (!p->tiers)
		*p->estimate =
			(struct pin_estimate){ p->pinned, loop_now_ms(p->loop) +
								  ESTIMATE_MS };
	if (p->below + p->pinned <= p->capacity || !p->capacity)
		p->estimate->bytes += p->below;
	else /* The old pin of the path stays if the new one is refused. */
		p->estimate->until_ms = 0;
	for (size_t at = 0; (slot = map_next(&p->quotas, &at));)
		free(slot->value);
	map_close(&p->quotas);
	subtree_end(&p->old);
	free(p->path);
	p->done(p);
}

void pin_space_measure(struct pin_space *p, const struct inode_view *root)
{
	ssize_t n;

	p->path = mem_alloc(PATH_SIZE);
	n = namespace_path(tree(p), root->id, p->path, PATH_SIZE);
	if (n < 0)
		p->path[0] = '\0';
	p->root = root->id;
	p->new = (struct tree_walk){
		.loader = p->loader,
		.recursive = true,
		.go_on = on_listed,
	};
	if (S_ISDIR(root->mode)) {
		p->counting = true;
		tree_walk_start(&p->new, root->id);
	} else {
		count_file(p, root, pin_of_root(p));
	}
	schedule_slice(p);
}

/* The two thirds are those of store/eviction/kept.c. */
uint64_t pin_space_keeps(const struct pin_space *p)
{
	const uint64_t left = p->capacity - least(p->pinned, p->capacity);

	return least(p->within_quotas, least(left, p->capacity / 3 * 2));
}

uint64_t pin_capacity(const struct workers *w, uint32_t tiers)
{
	const struct known_worker *k;
	uint64_t sum = 0;
	unsigned t;
	size_t i;

	for (i = 0; i < w->n; i++) {
		k = w->at[i];
		if (!k->live && !workers_is_restarting(w, k->id))
			continue;
		if (!tiers)
			sum += k->capacity;
		for (t = 0; tiers && t < k->n_tiers; t++)
			if (tiers & 1U << tier_find(k->tiers[t].name.ptr))
				sum += k->tiers[t].capacity;
	}
	return sum;
}
