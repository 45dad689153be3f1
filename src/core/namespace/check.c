/* Whether a tree is consistent; every byte of the arena accounted for. */

#include "core/namespace/arena/arena_pool.h"
#include "core/namespace/cluster/job_list.h"
#include "core/namespace/links/link_table.h"
#include "core/namespace/persist/written.h"
#include "core/namespace/tree/index.h"
#include "core/namespace/tree/uncompared.h"

struct sums {
	uint64_t bytes; /* live in the arena */
	uint64_t inodes, directories, references, mounts;

	void (*found)(void *owner, const char *what, uint64_t id);
	void *owner;
	uint64_t n_found;
};

static void want(struct sums *s, bool good, uint64_t id, const char *what)
{
	if (good)
		return;
	s->n_found++;
	s->found(s->owner, what, id);
}

static void check_dir(const struct namespace *ns, uint32_t slot, struct sums *s)
{
	const struct dir *d = dir_of(ns, slot);
	struct index_place p;
	uint32_t child, seen = 0, below = 0;

	s->directories++;
	s->bytes += arena_round(dir_size(d)) + index_check(ns, d);
	if (d->has_uncompared)
		s->bytes += index_check(ns, uncompared_of(dir_of(ns, slot)));
	if (d->rival)
		s->bytes += arena_round(rival_size(at_ref(ns, d->rival)));
	if (is_cut_off(ns, slot)) /* its mount may be no more */
		return;
	index_seek(ns, d, "", 0, &p);
	for (; (child = index_at(ns, &p)); index_step(&p)) {
		want(s, inode_at(ns, child)->attrs, inode_id(ns, slot),
		     "a directory contains a removed inode");
		want(s, inode_at(ns, child)->parent == slot,
		     inode_id(ns, child),
		     "an inode's parent is not the directory that contains it");
		seen += inode_seen(ns, child) == d->sweep;
		if (!is_dir(ns, child))
			continue;
		below += dir_of(ns, child)->mounts_below;
		below += tree_is_mount_point(ns, child);
	}
	want(s, below == d->mounts_below, inode_id(ns, slot),
	     "a directory has a wrong count of mount points");
	want(s, !(d->flags & DIR_SWEEPING) || seen == d->n_seen,
	     inode_id(ns, slot),
	     "a directory has a wrong count of listed entries");
}

/* What was cut off has no directory; how many children that had. */
static uint64_t check_cut(const struct namespace *ns, struct sums *s)
{
	const struct dir *d;
	uint64_t children = 0;
	uint32_t ref;

	for (ref = ns->image->cut; ref; ref = d->next_cut) {
		d = at_ref(ns, ref);
		s->bytes += arena_round(sizeof(*d)) + index_check(ns, d);
		children += d->n_children;
	}
	return children;
}

/* Every slot; that each is in its parent's index follows from the counts. */
static void check_slots(const struct namespace *ns, struct sums *s)
{
	const struct inode *i;
	uint64_t children = 1 + check_cut(ns, s);
	uint32_t slot;

	s->bytes += slots_bytes(ns) + arena_pool_overhead(&ns->arena);
	for (slot = ROOT_SLOT; slot; slot = slot_after(ns, slot)) {
		i = inode_at(ns, slot);
		if (i->data)
			s->bytes += arena_round(inode_data_size(ns, slot));
		if (!i->attrs)
			continue;
		s->inodes++;
		s->references += own_of(ns, slot) != NULL;
		want(s, is_dir(ns, i->parent) || is_cut_off(ns, slot),
		     inode_id(ns, slot),
		     "an inode's parent is not a directory");
		if (is_dir(ns, slot)) {
			children += dir_of(ns, slot)->n_children +
				    uncompared_count(ns, slot);
			check_dir(ns, slot, s);
		}
	}
	want(s, children == s->inodes, 0,
	     "some inodes are missing from their directories");
}

static void check_free(const struct namespace *ns, struct sums *s)
{
	const struct image *im = ns->image;
	uint32_t slot = im->first_free, n, tombs = 0;

	for (n = 0; n < im->n_free; n++) {
		want(s, !inode_at(ns, slot)->attrs, inode_id(ns, slot),
		     "a live inode is on the free list");
		tombs += inode_at(ns, slot)->data != 0;
		want(s, n + 1 < im->n_free || slot == im->last_free, 0,
		     "the free list of inodes has a wrong tail");
		slot = inode_at(ns, slot)->next_free;
	}
	want(s, tombs == im->n_tombs && tombs <= TOMBS, 0,
	     "the count of removed inodes is wrong");
}

static void check_attrs(const struct namespace *ns, struct sums *s)
{
	const struct attrs *a;
	uint32_t b, ref;

	for (b = 0; b < BUCKETS; b++)
		for (ref = ns->image->attrs_bucket[b]; ref; ref = a->next) {
			a = at_ref(ns, ref);
			want(s, a->refs, 0,
			     "a shared attribute record is unreferenced");
			s->references += a->refs;
			s->bytes += arena_round(sizeof(*a));
		}
	want(s, s->references == s->inodes, 0,
	     "the reference counts of attribute records are wrong");
}

static void check_mounts(const struct namespace *ns, struct sums *s)
{
	const struct mount *m;
	uint32_t ref, last = 0;

	for (ref = ns->image->mounts; ref; ref = m->next, s->mounts++) {
		m = at_ref(ns, ref);
		want(s, m->id > last, inode_id(ns, m->root),
		     "mounts are out of order");
		last = m->id;
		want(s, tree_is_mount_point(ns, m->root), inode_id(ns, m->root),
		     "a mount has no mount point");
		want(s, attrs_of(ns, inode_at(ns, m->root))->mount == ref,
		     inode_id(ns, m->root),
		     "a mount point belongs to a different mount");
		s->bytes += arena_round(sizeof(*m)) + arena_round(m->uri_len);
		if (m->options)
			s->bytes += arena_round(m->options_size);
	}
	want(s, s->mounts == ns->image->n_mounts, 0,
	     "the count of mounts is wrong");
}

static void check_rest(const struct namespace *ns, struct sums *s)
{
	const struct image *im = ns->image;
	const struct job *j;
	const struct job_load *l;
	const struct worker_id *w;
	const struct dedup_client *c;
	uint32_t ref, running = 0, ended = 0;

	for (ref = im->jobs; ref; ref = j->next) {
		j = at_ref(ns, ref);
		running += !j->end_order;
		ended += !!j->end_order;
		s->bytes += arena_round(sizeof(*j));
		s->bytes += arena_round((size_t)j->kind_len + j->path_len +
					j->state_len + j->error_len);
		if (job_has_list(j))
			s->bytes += job_list_bytes(ns, j);
		else if (j->paths)
			s->bytes += arena_round(j->paths_size);
		if (j->load) {
			l = at_ref(ns, j->load);
			s->bytes += arena_round(sizeof(*l) + l->hosts_len +
						l->excluded_len + l->owner_len);
		}
	}
	want(s, running == im->n_running && ended == im->n_ended, 0,
	     "the count of jobs is wrong");
	for (ref = im->workers; ref; ref = w->next) {
		w = at_ref(ns, ref);
		s->bytes += arena_round(sizeof(*w));
	}
	s->bytes += im->n_sessions * arena_round(sizeof(struct lease_session));
	for (ref = im->oldest_client; ref; ref = c->newer) {
		c = at_ref(ns, ref);
		s->bytes += arena_round(sizeof(*c));
		s->bytes += c->earlier ? arena_round(DEDUP_EARLIER_BYTES) : 0;
	}
}

static void check_rules(const struct namespace *ns, struct sums *s)
{
	const struct rule_table *t;
	const struct rule *r;
	uint32_t b, ref, n = 0;

	if (!ns->image->rules)
		return;
	t = at_ref(ns, ns->image->rules);
	s->bytes += arena_round(sizeof(*t));
	for (b = 0; b < RULE_BUCKETS; b++)
		for (ref = t->bucket[b]; ref; ref = r->next, n++) {
			r = at_ref(ns, ref);
			want(s, r->values.kinds || r->below, 0,
			     "the policy tree has an empty leaf");
			s->bytes += arena_round(sizeof(*r));
			if (r->name)
				s->bytes += arena_round(r->name_len);
		}
	want(s, n == t->n, 0, "the count of policies is wrong");
}

static void on_found(void *owner, const char *what, uint64_t id)
{
	want(owner, false, id, what);
}

uint64_t namespace_fsck(const struct namespace *ns,
			void (*found)(void *owner, const char *what,
				      uint64_t id),
			void *owner)
{
	const struct image *im = ns->image;
	struct sums s = { .found = found, .owner = owner };

	check_slots(ns, &s);
	check_free(ns, &s);
	check_attrs(ns, &s);
	check_mounts(ns, &s);
	check_rest(ns, &s);
	check_rules(ns, &s);
	s.bytes += check_written(ns, on_found, &s);
	s.bytes += link_table_check(ns, on_found, &s);
	s.bytes += check_users(ns, on_found, &s);
	s.bytes += check_subjects(ns, on_found, &s);
	s.bytes += check_keys(ns, on_found, &s);
	want(&s, s.inodes == im->n_inodes, 0, "the count of inodes is wrong");
	want(&s, s.directories == im->n_directories, 0,
	     "the count of directories is wrong");
	want(&s, s.inodes + im->n_free + im->n_retired + 1 == im->n_slots, 0,
	     "some inode slots are neither used nor free");
	want(&s, s.bytes == arena_live(&ns->arena), 0,
	     "some namespace memory is neither used nor free");
	return s.n_found;
}

static void fail(void *, const char *, uint64_t)
{
	assert(!"the tree is consistent");
}

void namespace_check(const struct namespace *ns)
{
	namespace_fsck(ns, fail, NULL);
}
