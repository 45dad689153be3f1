/* Checks cached names against their leases, and updates them after changes
 * made through this mountpoint. */
#include "fuse/view/name_cache.h"

#include <string.h>

/* Other programs may write directly to the storage.  So a directory's cached
 * names count as complete only for this long after its last listing or local
 * change. */
enum { COMPLETE_MS = 5000 };

static bool is_complete(const struct fs_view *view, uint64_t dir)
{
	const struct lease_stamp stamp = names_complete(&view->names, dir);

	return loop_now_ms(view->env->loop) <
		       (uint64_t)stamp.at_ms + COMPLETE_MS &&
	       leases_is_valid_ignoring_own(view->leases, lease_listing(dir),
					    stamp);
}

/* `dir` is 0 if only the attributes are meant. */
static bool entry_is_valid(const struct fs_view *view, uint64_t dir,
			   const struct known_name *k)
{
	struct lease_stamp named = k->stamp;

	named.position = k->named;
	return leases_is_valid(view->leases, k->attr.id, k->stamp) &&
	       (!dir || !k->named ||
		leases_is_valid_ignoring_own(view->leases, lease_listing(dir),
					     named));
}

const struct known_name *name_cache_lookup(const struct fs_view *view,
					   uint64_t dir, const char *name,
					   struct known_name *out)
{
	static const struct known_name missing;
	const struct known_name *k =
		names_get(&view->names, dir, name, strlen(name), out);

	if (k && k->attr.id)
		return entry_is_valid(view, dir, k) ? k : NULL;
	if (k && leases_is_valid_ignoring_own(view->leases, lease_listing(dir),
					      k->stamp))
		return k;
	return view->env->o.writable && is_complete(view, dir) ? &missing
							       : NULL;
}

struct known_name name_cache_put_lookup(struct fs_view *view, uint64_t dir,
					const char *name,
					const struct lookup_reply *p)
{
	const struct known_name k = {
		.attr = p->attr,
		.stamp = leases_stamp_entry(view->leases, dir, &p->attr,
					    p->leased, p->change != 0),
	};
	const struct dirent *d;

	for (size_t i = 0; p->change && i < p->next.n; i++) {
		d = &p->next.at[i];
		if (!S_ISDIR(
			    d->attr.mode)) /* This lease does not cover them. */
			names_put(&view->names, dir, d->name.ptr, d->name.len,
				  &d->attr, k.stamp);
	}
	/* One of our own changes may have overtaken the answer. */
	if (k.attr.id || !view->env->o.writable ||
	    leases_is_valid(view->leases, lease_listing(dir), k.stamp))
		names_put(&view->names, dir, name, strlen(name), &k.attr,
			  k.stamp);
	return k;
}

struct known_name name_cache_put_attrs(struct fs_view *view,
				       const struct getattr_reply *p)
{
	const struct known_name k = {
		.attr = p->attr,
		.stamp = leases_stamp_entry(view->leases, p->parent, &p->attr,
					    p->leased, true),
	};

	if (p->leased)
		names_put(&view->names, p->attr.id, "", 0, &k.attr, k.stamp);
	return k;
}

const struct known_name *name_cache_attrs(const struct fs_view *view,
					  uint64_t id, struct known_name *out)
{
	const struct known_name *k = names_get_id(&view->names, id, out);

	return k && k->stamp.position && entry_is_valid(view, 0, k) ? k : NULL;
}

bool name_cache_has_attrs(const struct fs_view *view, uint64_t id)
{
	struct known_name k;

	return name_cache_attrs(view, id, &k) != NULL;
}

void name_cache_note_listing(struct fs_view *view, uint64_t dir,
			     struct lease_stamp stamp)
{
	stamp.lasting = false;
	if (!is_complete(view, dir) &&
	    leases_is_valid(view->leases, lease_listing(dir), stamp))
		names_set_complete(&view->names, dir, stamp);
}

/* ---- changes made through this mountpoint ---- */

/* The effect of a change on one entry. */
struct entry_update {
	struct fs_view *view;
	const struct attr *attr; /* after the change; NULL if unknown */
	struct lease_stamp stamp;
	uint64_t left; /* lease position at which it lost its name, or 0 */
};

/* Runs before the leases learn of the change.  Drops an entry that is already
 * invalid, because a new stamp would make it look valid. */
static void drop_if_invalid(void *arg, uint64_t dir, struct known_name *k)
{
	const struct entry_update *m = arg;

	if (!entry_is_valid(m->view, dir, k))
		k->stamp = (struct lease_stamp){ 0 };
}

/* The replies to two changes may arrive in either order. */
static void update_name(void *arg, uint64_t dir, struct known_name *k)
{
	const struct entry_update *m = arg;
	const uint64_t named = k->named ? k->named : k->stamp.position;

	if (dir && named < m->left) {
		k->stamp = (struct lease_stamp){ 0 };
	} else if (m->attr && k->stamp.position &&
		   k->stamp.position < m->stamp.position) {
		k->named = named;
		k->stamp.position = m->stamp.position;
		k->stamp.lease = m->stamp.lease; /* it may have been moved */
		k->attr = *m->attr;
		k->attr.version.ptr = k->attr.target.ptr = NULL;
	}
}

static void update_entry(struct entry_update *m, uint64_t id)
{
	struct known_name k;

	if (m->attr)
		leases_waive_probation(m->view->leases, id);
	names_each_of(&m->view->names, id, update_name, m);
	if (m->attr && (!names_get_id(&m->view->names, id, &k) ||
			k.stamp.position < m->stamp.position))
		names_put(&m->view->names, id, "", 0, m->attr, m->stamp);
}

static const struct attr *attr_among(const struct applied *a, uint64_t id)
{
	size_t i;

	for (i = 0; i < a->attrs.n; i++)
		if (a->attrs.at[i].id == id)
			return &a->attrs.at[i];
	return NULL;
}

struct lease_stamp name_cache_apply(struct fs_view *view,
				    const struct applied *a)
{
	struct entry_update m = { .view = view };
	const struct change *c;
	size_t i;

	for (i = 0; i < a->changes.n; i++)
		names_each_of(&view->names, a->changes.at[i].id,
			      drop_if_invalid, &m);
	m.stamp = leases_apply_own(view->leases, a);
	for (i = 0; i < a->changes.n; i++) {
		c = &a->changes.at[i];
		m.attr = attr_among(a, c->id);
		m.left = !c->gone           ? 0
			 : m.stamp.position ? m.stamp.position
					    : UINT64_MAX;
		if (c->id)
			update_entry(&m, c->id);
	}
	return m.stamp;
}

void name_cache_apply_commit(struct fs_view *view, uint64_t from,
			     const struct commit_reply *p)
{
	struct entry_update m = { .view = view, .attr = &p->attr };

	names_each_of(&view->names, from, drop_if_invalid, &m);
	m.stamp = leases_apply_own(view->leases, &p->applied);
	m.left = m.stamp.position ? 0 : UINT64_MAX;
	leases_transfer_ttl(view->leases, from, p->attr.id);
	names_renew(&view->names, from, &p->attr);
	update_entry(&m, p->attr.id);
	for (size_t i = 0; i < p->applied.changes.n; i++)
		written_dirs_set(&view->written, p->applied.changes.at[i].dir,
				 WRITTEN_FULLY);
}

/* The name gets a lasting lease only in a directory that we created: only there
 * do we know that the master stays in sync with the storage. */
void name_cache_set(struct fs_view *view, uint64_t dir, const char *name,
		    const struct attr *a, struct lease_stamp stamp)
{
	struct lease_stamp complete = names_complete(&view->names, dir);

	written_dirs_set(&view->written, dir, WRITTEN_FULLY);
	stamp.lasting =
		stamp.position && complete.lasting && is_complete(view, dir);
	if (stamp.lasting) {
		complete.at_ms = stamp.at_ms;
		names_set_complete(&view->names, dir, complete);
	}
	if (a) {
		leases_waive_probation(view->leases, a->id);
		names_put(&view->names, dir, name, strlen(name), a, stamp);
	} else {
		names_put(&view->names, dir, name, strlen(name),
			  &(struct attr){ 0 }, (struct lease_stamp){ 0 });
	}
}

void name_cache_invalidate(struct fs_view *view, uint64_t dir, const char *name)
{
	name_cache_set(view, dir, name, NULL, (struct lease_stamp){ 0 });
	names_set_complete(&view->names, dir, (struct lease_stamp){ 0 });
}

static void mark_removed(void *, uint64_t, struct known_name *k)
{
	k->removed = true;
}

void name_cache_note_removed(struct fs_view *view, uint64_t id)
{
	struct known_name k;

	if (!names_get_id(&view->names, id, &k) || S_ISREG(k.attr.mode))
		return;
	names_put(&view->names, id, "", 0, &k.attr, (struct lease_stamp){ 0 });
	names_each_of(&view->names, id, mark_removed, NULL);
}

void name_cache_note_empty_dir(struct fs_view *view, uint64_t dir,
			       const struct applied *a)
{
	if (!a->all)
		names_set_complete(
			&view->names, dir,
			leases_stamp(view->leases, dir, a->position, true));
}
