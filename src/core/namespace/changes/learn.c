/*
 * What under-storage has: LEARN and FORGET.
 *
 * Where the storage is behind the namespace, what it says is passed over: of
 * names with persist operations, and of entries that it lacks.  An entry that
 * somebody has changed keeps what only the journal has for as long as the
 * storage has that version of it.  Its permissions also pass to the next
 * version, if the storage has none for that (file_access.h).
 */

#include <errno.h>
#include <string.h>

#include "base/acl_limits.h"
#include "base/path.h"
#include "base/time_ns.h"
#include "core/namespace/changes/access_bound.h"
#include "core/namespace/changes/file_access.h"
#include "core/namespace/format.h"
#include "core/namespace/links/link_ops.h"
#include "core/namespace/server_times.h"
#include "core/namespace/tree/index.h"
#include "core/namespace/tree/restored.h"
#include "core/namespace/tree/uncompared.h"

/* More than an entry can take beside its bytes: the inode's share of a segment,
 * attributes, a directory, nodes of its index. */
#define ENTRY_SPACE 4096

static bool same_bytes(schema_bytes a, schema_bytes b)
{
	return a.len == b.len &&
	       (a.len == 0 || memcmp(a.ptr, b.ptr, a.len) == 0);
}

static struct content content_of(const struct found *f, uint32_t mount)
{
	return (struct content){
		.mode = f->mode,
		.uid = f->uid,
		.gid = f->gid,
		.mount = mount,
		.length = mode_is_dir(f->mode) ? 0 : f->length,
		.mtime_ns = f->mtime_ns,
		.version = f->version,
		.target = f->target,
	};
}

static bool has_no_owner(const struct namespace *ns, const struct found *f)
{
	return f->no_owner && namespace_has_format(ns, FORMAT_0_9);
}

/* Whether the found mode is that of the entry, as it is stored without the ACL
 * that only the journal has. */
static bool is_stored_without_acl(const struct namespace *ns, uint32_t slot,
				  uint32_t found)
{
	const schema_bytes acl = namespace_access_acl(ns, inode_id(ns, slot));
	const uint32_t mode = (mode_of(ns, slot) & ~ACL_LIMITS) |
			      acl_limits_of_posix(acl.ptr, acl.len);

	return acl.len && namespace_has_format(ns, FORMAT_0_10) &&
	       (found & ~ACL_LIMITS) ==
		       (acl_limited_mode(mode) & ~mount_of(ns, slot)->umask);
}

/* What was found, with the owner, mode and time that only the journal has.  A
 * mode that a storage has stored has lost the umask of the mount. */
static struct content with_own(const struct namespace *ns, uint32_t slot,
			       const struct found *f,
			       const struct content *found)
{
	const struct own *o = own_of(ns, slot);
	struct content c = *found;
	bool overrides;

	if (!o)
		return c;
	/* All names of a file have one owner and mode. */
	overrides = has_no_owner(ns, f)
			    ? file_access_is_set(ns, slot)
			    : own_has(ns, slot, OWN_OWNER | OWN_LINKED);
	if (overrides ||
	    (!has_no_owner(ns, f) &&
	     (c.mode == (o->attrs.mode & ~mount_of(ns, slot)->umask) ||
	      is_stored_without_acl(ns, slot, c.mode))))
		c.mode = o->attrs.mode | (c.mode & ACL_LIMITS);
	if (overrides) {
		c.uid = o->attrs.uid;
		c.gid = o->attrs.gid;
	}
	if (o->flags & OWN_TIME)
		c.mtime_ns = inode_at(ns, slot)->mtime_ns;
	return c;
}

bool persist_ops_keep_owner(const struct namespace *ns, uint64_t id,
			    schema_bytes version)
{
	struct stored_version known;
	schema_bytes target;
	uint32_t slot;

	if (inode_lookup(ns, id, &slot) || !own_of(ns, slot) ||
	    !(own_of(ns, slot)->flags & (OWN_OWNER | OWN_LINKED)))
		return false;
	if (is_dir(ns, slot) || dirty_of(ns, slot) ||
	    own_has(ns, slot, OWN_UNSURE))
		return true;
	inode_strings(ns, slot, &known, &target);
	return version_is(known, version);
}

/* Whether a persist operation refers to this name, or to one below it. `node`
 * is the directory's path node. */
static bool has_ops(const struct namespace *ns, uint32_t node,
		    schema_bytes name)
{
	return node && node_below(ns, node, name);
}

/* Whether what was found says nothing of the entry `slot`, which may be 0. */
static bool is_passed_over(const struct namespace *ns, uint32_t node,
			   uint32_t slot, const struct found *f)
{
	if (has_ops(ns, node, f->name))
		return true;
	if (!slot || !own_of(ns, slot) || !sums_of(ns, slot).kept)
		return false;
	return dirty_of(ns, slot) || is_scratch(ns, slot) ||
	       !is_dir(ns, slot) || !mode_is_dir(f->mode);
}

/* Notes that it was found, if there is a listing. */
static void saw(struct namespace *ns, struct dir *d, uint32_t slot)
{
	if (!(d->flags & DIR_SWEEPING) || inode_seen(ns, slot) == d->sweep)
		return;
	inode_set_seen(ns, slot, d->sweep);
	d->n_seen++;
}

/* Whether the record also has a directory of this name. */
static bool has_dir(const struct learn_record *r, schema_bytes name)
{
	size_t i;

	for (i = 0; i < r->found.n; i++)
		if (mode_is_dir(r->found.at[i].mode) &&
		    same_bytes(r->found.at[i].name, name))
			return true;
	return false;
}

static void keep_rival(struct namespace *ns, struct dir *d, uint8_t sweep,
		       const struct found *f)
{
	struct rival *r;

	tree_drop_rival(ns, d);
	d->rival = arena_alloc(&ns->arena,
			       sizeof(*r) + f->version.len + f->target.len);
	r = at_ref(ns, d->rival);
	r->sweep = sweep;
	r->mode = f->mode;
	r->uid = f->uid;
	r->gid = f->gid;
	r->length = f->length;
	r->mtime_ns = f->mtime_ns;
	r->version_len = (uint8_t)f->version.len;
	r->target_len = (uint16_t)f->target.len;
	if (f->version.len)
		memcpy(r->bytes, f->version.ptr, f->version.len);
	if (f->target.len)
		memcpy(r->bytes + f->version.len, f->target.ptr, f->target.len);
}

/* A file was found where we know a directory.  If both are there the directory
 * wins, so a listing decides at its end.  Whether it has taken its place. */
static bool file_over_dir(struct namespace *ns, uint32_t dir, uint32_t slot,
			  const struct learn_record *r, const struct found *f,
			  const struct content *c)
{
	struct dir *d = dir_of(ns, dir);

	if (tree_leads_to_mount(ns, slot))
		return false;
	if (d->flags & DIR_SWEEPING) {
		if (inode_seen(ns, slot) != d->sweep)
			keep_rival(ns, dir_of(ns, slot), d->sweep, f);
		return false;
	}
	if (has_dir(r, f->name))
		return false;
	tree_remove(ns, slot);
	file_access_found(ns, tree_add(ns, dir, f->name, c),
			  has_no_owner(ns, f));
	return true;
}

static void dir_over_dir(struct namespace *ns, uint32_t slot,
			 const struct found *f, const struct content *found)
{
	struct dir *d = dir_of(ns, slot);
	struct content c = with_own(ns, slot, f, found);

	if (tree_is_mount_point(ns, slot))
		return;
	if (own_has(ns, slot, OWN_JOURNAL_ONLY)) {
		sums_subtract(ns, slot);
		own_of(ns, slot)->flags &= ~(uint32_t)OWN_JOURNAL_ONLY;
		sums_add(ns, slot);
		note_attrs(ns, slot);
	}
	d->flags &= (uint8_t)~DIR_MADE;
	tree_drop_rival(ns, d);
	c.mtime_ns = inode_at(ns, slot)->mtime_ns;
	inode_set_attrs(ns, slot, &c);
	xattrs_follow_mode(ns, slot);
	dir_time_found(ns, slot, found->mtime_ns);
}

/* Another writer's object takes the name, as a new file with `c`. */
static uint32_t file_replace(struct namespace *ns, uint32_t slot,
			     schema_bytes name, const struct content *c)
{
	const uint32_t dir = inode_at(ns, slot)->parent;

	slot = links_split(ns, slot);
	if (own_of(ns, slot))
		inode_disown(ns, slot);
	if (inode_renew(ns, slot, c))
		return slot;
	tree_remove(ns, slot);
	return tree_add(ns, dir, name, c);
}

/* A known file was found: the slot, another one if need be. */
static uint32_t file_over_file(struct namespace *ns, uint32_t slot,
			       const struct found *f, const struct content *c)
{
	const struct inode *i = inode_at(ns, slot);
	const struct content ours = with_own(ns, slot, f, c);
	struct stored_version version;
	struct file_access access;
	schema_bytes target;
	bool alike, passes;

	inode_strings(ns, slot, &version, &target);
	alike = ((attrs_of(ns, i)->mode ^ c->mode) & MODE_TYPE) == 0 &&
		i->length == c->length &&
		(!mode_is_link(c->mode) || same_bytes(target, c->target));
	if (alike && version_is(version, c->version)) {
		inode_set_attrs(ns, slot, &ours);
		xattrs_follow_mode(ns, slot);
		return slot;
	}
	/* The id is new, since the bytes may be others. */
	if (alike && own_has(ns, slot, OWN_UNSURE) &&
	    !(own_has(ns, slot, OWN_FOREIGN) && has_no_owner(ns, f)) &&
	    inode_renew(ns, slot, &ours)) {
		own_of(ns, slot)->flags &=
			~(uint32_t)(OWN_UNSURE | OWN_FOREIGN);
		xattrs_follow_mode(ns, slot);
		return slot;
	}
	passes = has_no_owner(ns, f) && file_access_get(ns, slot, &access);
	slot = file_replace(ns, slot, f->name, c);
	if (passes)
		file_access_set(ns, slot, &access);
	return slot;
}

/* The first known time of an id stays, so that small steps add up. */
static uint32_t learn_file(struct namespace *ns, uint32_t slot,
			   const struct learn_record *r, const struct found *f,
			   const struct content *c)
{
	const uint64_t id = inode_id(ns, slot);
	const uint64_t time = f->server_time ? server_times_at(ns, slot) : 0;

	slot = file_over_file(ns, slot, f, c);
	server_times_found(ns, slot, r, f);
	if (inode_id(ns, slot) == id && server_time_is_known(time))
		server_times_set(ns, slot, time);
	return slot;
}

/* Whether it was not known so. */
static bool learn_one(struct namespace *ns, uint32_t dir, uint32_t node,
		      const struct learn_record *r, const struct found *f,
		      uint64_t time_ms)
{
	struct content c =
		content_of(f, attrs_of(ns, inode_at(ns, dir))->mount);
	uint32_t slot = tree_child(ns, dir, f->name.ptr, f->name.len);
	const uint64_t was = slot ? inode_id(ns, slot) : 0;

	if (is_passed_over(ns, node, slot, f)) {
		if (slot)
			saw(ns, dir_of(ns, dir), slot);
		return false;
	}
	if (slot && is_dir(ns, slot) && !mode_is_dir(f->mode))
		return file_over_dir(ns, dir, slot, r, f, &c);
	if (slot && is_dir(ns, slot)) {
		dir_over_dir(ns, slot, f, &c);
	} else if (slot && !mode_is_dir(f->mode)) {
		slot = learn_file(ns, slot, r, f, &c);
	} else {
		/* In an object store, the directory only hides the file. */
		if (slot && namespace_has_format(ns, FORMAT_0_10) &&
		    has_no_owner(ns, f))
			file_access_leave(ns, slot);
		if (slot)
			tree_remove(ns, slot);
		if (mode_is_dir(f->mode) && !f->mtime_ns)
			c.mtime_ns = time_ms * (uint64_t)TIME_NS_MS;
		slot = uncompared_take(ns, dir, f->name, &c);
		if (!slot) {
			slot = tree_add(ns, dir, f->name, &c);
			server_times_found(ns, slot, r, f);
		} else if (!mode_is_dir(f->mode)) {
			slot = learn_file(ns, slot, r, f, &c);
		}
		if (mode_is_dir(f->mode))
			dir_time_found(ns, slot, f->mtime_ns);
	}
	if (inode_id(ns, slot) != was)
		file_access_found(ns, slot, has_no_owner(ns, f));
	if (inode_id(ns, slot) != was && has_no_owner(ns, f))
		file_access_keep_private(ns, slot, f->mode);
	saw(ns, dir_of(ns, dir), slot);
	if ((dir_of(ns, dir)->flags & DIR_SWEEPING) && !mode_is_dir(f->mode))
		dir_time_listed(ns, dir, f->mtime_ns);
	return inode_id(ns, slot) != was;
}

static void begin_sweep(struct namespace *ns, struct dir *d)
{
	struct index_place p;
	uint32_t slot;

	d->flags |= DIR_SWEEPING;
	d->n_seen = 0;
	if (++d->sweep)
		return;
	/* It wrapped: marks of the sweep before the last 255 are still there.
	 */
	d->sweep = 1;
	index_seek(ns, d, "", 0, &p);
	for (; (slot = index_at(ns, &p)); index_step(&p)) {
		inode_set_seen(ns, slot, 0);
		if (is_dir(ns, slot))
			tree_drop_rival(ns, dir_of(ns, slot));
	}
}

/* The directory was not found in this sweep, but a file of its name was. */
static void become_rival(struct namespace *ns, uint32_t slot)
{
	const uint32_t dir = inode_at(ns, slot)->parent;
	const struct rival *r = at_ref(ns, dir_of(ns, slot)->rival);
	unsigned char bytes[VERSION_MAX + TARGET_MAX], name[PATH_NAME_MAX];
	schema_bytes n = inode_name(ns, slot);
	struct content c = {
		.mode = r->mode,
		.uid = r->uid,
		.gid = r->gid,
		.mount = attrs_of(ns, inode_at(ns, dir))->mount,
		.length = r->length,
		.mtime_ns = r->mtime_ns,
		.version = { bytes, r->version_len },
		.target = { bytes + r->version_len, r->target_len },
	};

	memcpy(bytes, r->bytes, (size_t)r->version_len + r->target_len);
	memcpy(name, n.ptr, n.len);
	n.ptr = name;
	tree_remove(ns, slot);
	slot = tree_add(ns, dir, n, &c);
	file_access_found(
		ns, slot,
		file_access_is_default(ns, dir, c.mode, c.uid, c.gid));
	saw(ns, dir_of(ns, dir), slot);
}

static bool has_rival(const struct namespace *ns, uint32_t slot, uint8_t sweep)
{
	const struct rival *r;

	if (!is_dir(ns, slot) || !dir_of(ns, slot)->rival)
		return false;
	r = at_ref(ns, dir_of(ns, slot)->rival);
	return r->sweep == sweep && !tree_leads_to_mount(ns, slot);
}

/* Removes what was not seen, and ends the listing.  Whether there was any. */
static bool end_sweep(struct namespace *ns, uint32_t dir, uint32_t node)
{
	struct dir *d = dir_of(ns, dir);
	bool changed = false;
	struct index_place p;
	schema_bytes name;
	uint32_t slot;

	index_seek(ns, d, "", 0, &p);
	while (d->n_seen < d->n_children && (slot = index_at(ns, &p))) {
		if (inode_seen(ns, slot) == d->sweep ||
		    tree_is_mount_point(ns, slot) ||
		    has_ops(ns, node, inode_name(ns, slot))) {
			index_step(&p);
			continue;
		}
		if (sums_of(ns, slot).kept) {
			tree_prune(ns, slot);
			index_step(&p);
			continue;
		}
		changed = true;
		if (has_rival(ns, slot, d->sweep))
			become_rival(ns, slot);
		else
			slot = tree_remove(ns, slot);
		name = inode_name(ns, slot); /* a removed one has it yet */
		if (index_seek(ns, d, name.ptr, name.len, &p))
			index_step(&p);
	}
	d->flags &= (uint8_t)~DIR_SWEEPING;
	return changed;
}

/* The directory that a record is about, if it is one in a mount and not hidden,
 * and its node among the paths of persist operations. */
static int find_dir(const struct namespace *ns, uint64_t id, uint32_t *slot,
		    uint32_t *node)
{
	struct persist_ops_above ops;
	int rv = inode_lookup(ns, id, slot);

	if (rv)
		return rv;
	if (!is_dir(ns, *slot))
		return -ENOTDIR;
	if (!mount_of(ns, *slot))
		return -EINVAL;
	ops = persist_ops_above_dir(ns, *slot);
	*node = ops.node;
	return ops.covered ? -EAGAIN : 0;
}

bool namespace_is_news(const struct namespace *ns, uint64_t dir,
		       const struct found *f)
{
	struct content c = content_of(f, 0), is;
	char version[VERSION_MAX];
	uint32_t slot, node;
	const int rv = find_dir(ns, dir, &slot, &node);

	if (rv)
		return true; /* the record is refused, and says why */
	slot = tree_child(ns, slot, f->name.ptr, f->name.len);
	if (is_passed_over(ns, node, slot, f))
		return false;
	if (!slot || own_has(ns, slot, OWN_JOURNAL_ONLY) ||
	    ((mode_of(ns, slot) ^ f->mode) & MODE_TYPE))
		return true;
	c = with_own(ns, slot, f, &c);
	is = inode_content(ns, slot, version);
	if (is.mode != c.mode || is.uid != c.uid || is.gid != c.gid)
		return true;
	/* Object storage does not know how old a directory is: we do. */
	if (mode_is_dir(c.mode))
		return f->mtime_ns && c.mtime_ns != dir_time(ns, slot);
	return is.length != c.length || is.mtime_ns != c.mtime_ns ||
	       !same_bytes(is.version, c.version) ||
	       !same_bytes(is.target, c.target) ||
	       (f->server_time &&
		server_time_differs(server_times_at(ns, slot), f->server_time));
}

bool namespace_expects_stored(const struct namespace *ns,
			      const struct inode_view *v)
{
	uint32_t slot, node;

	return v->persistence == PERSISTED &&
	       !find_dir(ns, v->parent, &slot, &node) &&
	       !has_ops(ns, node, v->name);
}

static bool found_ok(const struct found *f)
{
	return path_name_ok(f->name.ptr, f->name.len) &&
	       (f->mode & MODE_TYPE) && f->version.len <= VERSION_MAX &&
	       f->target.len <= TARGET_MAX;
}

static int may_learn(const struct namespace *ns, uint32_t dir,
		     const struct learn_record *r)
{
	uint64_t room = SEGMENT_SLOTS * sizeof(struct inode);

	for (size_t i = 0; i < r->found.n; i++) {
		if (!found_ok(&r->found.at[i]))
			return -EINVAL;
		room += ENTRY_SPACE + 2 * (r->found.at[i].name.len +
					   r->found.at[i].target.len);
		if (own_of(ns, dir) && has_no_owner(ns, &r->found.at[i]))
			room += ACL_BYTES_MAX;
	}
	return tree_has_space(ns, room, r->found.n) ? 0 : -ENOSPC;
}

/* A listing has ended, so the directory is known in full. */
static void dir_listed(struct namespace *ns, uint32_t slot, uint64_t time_ms)
{
	struct own *o = own_of(ns, slot);

	if (o && (o->flags & OWN_LISTING_STALE))
		return;
	if (o)
		o->flags &= ~(uint32_t)(OWN_ASSUMED | OWN_MERGED);
	dir_of(ns, slot)->complete_ms = time_ms;
	restored_end(ns, slot);
	uncompared_drop_all(ns, slot);
	bound_dir_listed(ns, slot);
}

/* Whether it may get entries from a directory that the storage had at a new
 * name, which are neither at the source nor at the target of its move. */
static bool is_merged(const struct namespace *ns, uint32_t slot)
{
	for (; !tree_is_mount_point(ns, slot);
	     slot = inode_at(ns, slot)->parent)
		if (own_has(ns, slot, OWN_MERGED))
			return true;
	return false;
}

static int learn_moving(struct namespace *ns, const struct learn_record *r,
			uint64_t time_ms)
{
	const struct found *f;
	uint32_t dir, slot, pending;
	int rv = inode_lookup(ns, r->dir, &dir);

	if (!rv && (!is_dir(ns, dir) || !may_be_stored(ns, dir)))
		rv = -EINVAL;
	if (!rv)
		rv = may_learn(ns, dir, r);
	if (rv)
		return rv;
	if (!inode_at(ns, dir)->mtime_ns)
		dir_time_found(ns, dir, 0);
	pending = dir_time_pending(ns, dir);
	if (r->first && own_of(ns, dir))
		own_of(ns, dir)->flags &= ~(uint32_t)OWN_LISTING_STALE;
	for (size_t i = 0; i < r->found.n; i++) {
		f = &r->found.at[i];
		slot = tree_child(ns, dir, f->name.ptr, f->name.len);
		if (!slot || (mode_is_dir(f->mode) && !is_dir(ns, slot) &&
			      !own_of(ns, slot)))
			learn_one(ns, dir, 0, r, f, time_ms);
	}
	if (r->whole && pending == ATTR_TIME_UNLISTED)
		dir_time_derive(ns, dir);
	if (r->whole && !is_merged(ns, dir))
		dir_listed(ns, dir, time_ms);
	dir_time_learned(ns, dir, pending);
	return 0;
}

/* Whether a listing of a complete directory has left out entries that were
 * marked since.  Those of file_access_leave() come with an invalidation. */
static bool dir_was_marked(const struct namespace *ns, uint32_t slot)
{
	if (namespace_has_format(ns, FORMAT_0_9) &&
	    (dir_of(ns, slot)->complete_ms ||
	     own_has(ns, slot, OWN_LISTING_STALE)))
		return false;
	return uncompared_count(ns, slot) != 0;
}

static void learn_sampled(struct namespace *ns, uint32_t slot,
			  const struct learn_record *r)
{
	if (r->found.n)
		slot = tree_child(ns, slot, r->found.at[0].name.ptr,
				  r->found.at[0].name.len);
	if (slot && is_dir(ns, slot))
		dir_time_sampled(ns, slot, r->sampled_ns);
}

int learn_apply(struct namespace *ns, const struct learn_record *r,
		uint64_t time_ms)
{
	bool changed = false;
	const struct found *f;
	int64_t newest_ns = 0;
	struct dir *d;
	uint32_t slot, node, pending;
	size_t i;
	int rv;

	if (r->moving)
		return learn_moving(ns, r, time_ms);
	rv = find_dir(ns, r->dir, &slot, &node);
	if (!rv)
		rv = may_learn(ns, slot, r);
	if (rv)
		return rv;
	d = dir_of(ns, slot);
	if (r->last && !r->first && !(d->flags & DIR_SWEEPING))
		return -EINVAL;
	if (r->whole && dir_was_marked(ns, slot))
		return -EAGAIN;
	if (!inode_at(ns, slot)->mtime_ns)
		dir_time_found(ns, slot, 0);
	pending = dir_time_pending(ns, slot);
	if (r->first)
		begin_sweep(ns, d);
	if (r->first && own_of(ns, slot))
		own_of(ns, slot)->flags &= ~(uint32_t)OWN_LISTING_STALE;
	for (i = 0; i < r->found.n; i++) {
		f = &r->found.at[i];
		if (!learn_one(ns, slot, node, r, f, time_ms))
			continue;
		changed = true;
		if (!mode_is_dir(f->mode) && (int64_t)f->mtime_ns > newest_ns)
			newest_ns = (int64_t)f->mtime_ns;
	}
	d = dir_of(ns, slot); /* file_access_leave() may have moved it */
	if (r->last)
		changed |= end_sweep(ns, slot, node);
	if (!d->n_children)
		dir_time_listed(ns, slot, r->marker_ns);
	dir_time_swept(ns, slot, r->last || r->whole);
	if (changed && d->complete_ms)
		dir_time_differs(ns, slot, (uint64_t)newest_ns, time_ms);
	if (r->whole)
		d->flags &= (uint8_t)~DIR_SWEEPING;
	if (r->last || r->whole)
		dir_listed(ns, slot, time_ms);
	dir_time_learned(ns, slot, pending);
	if (r->sampled_ns)
		learn_sampled(ns, slot, r);
	return 0;
}

int forget_apply(struct namespace *ns, const struct forget_record *r,
		 uint64_t time_ms)
{
	uint32_t dir, slot, node;
	bool changed = false;
	size_t i;
	int rv = find_dir(ns, r->dir, &dir, &node);

	if (rv)
		return rv;
	if (r->uncompared && ns->image->version < FORMAT_0_6)
		return -EINVAL;
	if (r->uncompared && !tree_has_space(ns, ENTRY_SPACE * r->names.n, 0))
		return -ENOSPC;
	/* The next listing may not change the time, as few files count. */
	if (r->uncompared && dir_of(ns, dir)->complete_ms &&
	    ns->image->version >= FORMAT_0_7)
		dir_time_changed(ns, dir, time_ms);
	for (i = 0; i < r->names.n; i++) {
		if (r->uncompared) {
			if (!has_ops(ns, node, r->names.at[i]))
				uncompared_mark(ns, dir, r->names.at[i]);
			continue;
		}
		slot = tree_child(ns, dir, r->names.at[i].ptr,
				  r->names.at[i].len);
		if (!slot || tree_is_mount_point(ns, slot) ||
		    has_ops(ns, node, r->names.at[i]))
			continue;
		changed |= !sums_of(ns, slot).kept;
		tree_prune(ns, slot);
	}
	if (changed && dir_of(ns, dir)->complete_ms)
		dir_time_changed(ns, dir, time_ms);
	return 0;
}
