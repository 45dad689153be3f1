/*
 * Extended attributes, including POSIX ACLs.  They are kept only in the
 * journal, and never written to the storage.
 *
 * An entry's attributes are in one allocation, which every change replaces.  It
 * holds the total size and then, for each attribute, a struct xattr_head, the
 * name and the value.  An iteration cursor (`place`) is an offset into these
 * records.
 */

#include <errno.h>
#include <string.h>

#include "core/acl.h"
#include "core/namespace/changes/target.h"
#include "core/namespace/links/link_table.h"

#define XATTR_NAME_BYTES 255

struct xattr_list {
	uint32_t size; /* of `bytes` */
	unsigned char bytes[];
};

struct xattr_head {
	uint16_t name_len, value_len;
};

static const schema_bytes access_name = { ACL_ACCESS_NAME,
					  sizeof(ACL_ACCESS_NAME) - 1 };
static const schema_bytes default_name = { ACL_DEFAULT_NAME,
					   sizeof(ACL_DEFAULT_NAME) - 1 };

static struct xattr_list *list_of(const struct namespace *ns, uint32_t slot)
{
	const struct own *o = own_of(ns, slot);

	return o && o->attrs.xattrs ? at_ref(ns, o->attrs.xattrs) : NULL;
}

size_t xattrs_size(const struct namespace *ns, const struct own *o)
{
	const struct xattr_list *l;

	if (!o->attrs.xattrs)
		return 0;
	l = at_ref(ns, o->attrs.xattrs);
	return sizeof(*l) + l->size;
}

static bool list_next(const struct xattr_list *l, uint32_t *place,
		      struct xattr *out)
{
	struct xattr_head h;

	if (!l || *place >= l->size)
		return false;
	memcpy(&h, l->bytes + *place, sizeof(h));
	*place += sizeof(h);
	out->name = (schema_bytes){ l->bytes + *place, h.name_len };
	*place += h.name_len;
	out->value = (schema_bytes){ l->bytes + *place, h.value_len };
	*place += h.value_len;
	return true;
}

bool namespace_next_xattr(const struct namespace *ns, uint64_t id,
			  uint32_t *place, struct xattr *out)
{
	uint32_t slot;

	return inode_lookup_ino(ns, id, &slot) == 0 &&
	       list_next(list_of(ns, link_primary(ns, slot)), place, out);
}

static bool same_name(schema_bytes a, schema_bytes b)
{
	return a.len == b.len && memcmp(a.ptr, b.ptr, a.len) == 0;
}

/* The result's `ptr` is NULL if there is no such attribute. */
static schema_bytes value_of(const struct xattr_list *l, schema_bytes name)
{
	struct xattr x;

	for (uint32_t place = 0; list_next(l, &place, &x);)
		if (same_name(x.name, name))
			return x.value;
	return (schema_bytes){ NULL, 0 };
}

/* Returns the bytes of names and values of all attributes except `name`, and
 * sets *n to their number. */
static size_t others_bytes(const struct xattr_list *l, schema_bytes name,
			   size_t *n)
{
	size_t bytes = 0;
	struct xattr x;

	*n = 0;
	for (uint32_t place = 0; list_next(l, &place, &x);) {
		if (same_name(x.name, name))
			continue;
		bytes += x.name.len + x.value.len;
		++*n;
	}
	return bytes;
}

static void list_append(struct xattr_list *l, const struct xattr *x)
{
	const struct xattr_head h = { (uint16_t)x->name.len,
				      (uint16_t)x->value.len };
	unsigned char *to = l->bytes + l->size;

	memcpy(to, &h, sizeof(h));
	memcpy(to + sizeof(h), x->name.ptr, h.name_len);
	if (h.value_len)
		memcpy(to + sizeof(h) + h.name_len, x->value.ptr, h.value_len);
	l->size += (uint32_t)sizeof(h) + h.name_len + h.value_len;
}

/* Sets the attribute, or removes it if `removes` is set. */
static void xattr_store(struct namespace *ns, uint32_t slot,
			const struct xattr *x, bool removes)
{
	struct own *o = own_of(ns, slot);
	const struct xattr_list *old = list_of(ns, slot);
	size_t n, bytes = others_bytes(old, x->name, &n);
	struct xattr other;
	uint32_t ref = 0;

	if (!removes) {
		bytes += x->name.len + x->value.len;
		n++;
	}
	if (n)
		ref = arena_alloc(&ns->arena,
				  sizeof(*old) + bytes +
					  n * sizeof(struct xattr_head));
	for (uint32_t place = 0; list_next(old, &place, &other);)
		if (!same_name(other.name, x->name))
			list_append(at_ref(ns, ref), &other);
	if (!removes)
		list_append(at_ref(ns, ref), x);
	arena_free(&ns->arena, o->attrs.xattrs, xattrs_size(ns, o));
	o->attrs.xattrs = ref;
}

/* ---- ACLs ---- */

schema_bytes xattrs_access_acl(const struct namespace *ns, uint32_t slot)
{
	return value_of(list_of(ns, link_primary(ns, slot)), access_name);
}

schema_bytes namespace_access_acl(const struct namespace *ns, uint64_t id)
{
	uint32_t slot;

	if (inode_lookup_ino(ns, id, &slot))
		return (schema_bytes){ NULL, 0 };
	return xattrs_access_acl(ns, slot);
}

void xattrs_follow_mode(struct namespace *ns, uint32_t slot)
{
	struct xattr_list *l = list_of(ns, slot);
	const schema_bytes acl = value_of(l, access_name);

	if (acl.ptr)
		acl_set_mode(
			l->bytes + ((const unsigned char *)acl.ptr - l->bytes),
			acl.len, mode_of(ns, slot));
}

void xattrs_set_access_acl(struct namespace *ns, uint32_t slot,
			   schema_bytes acl)
{
	xattr_store(ns, slot, &(struct xattr){ access_name, acl }, false);
	xattrs_follow_mode(ns, slot);
}

void xattrs_drop_access_acl(struct namespace *ns, uint32_t slot)
{
	if (value_of(list_of(ns, slot), access_name).ptr)
		xattr_store(ns, slot, &(struct xattr){ .name = access_name },
			    true);
}

size_t xattrs_inherited_space(const struct namespace *ns, uint32_t dir)
{
	return 6 * value_of(list_of(ns, dir), default_name).len;
}

void xattrs_inherit(struct namespace *ns, uint32_t slot, uint32_t umask)
{
	const schema_bytes acl =
		value_of(list_of(ns, inode_at(ns, slot)->parent), default_name);
	struct own *o = own_of(ns, slot);

	o->attrs.mode &= acl.ptr ? ~0777U | acl_mode(acl.ptr, acl.len) : ~umask;
	if (acl.ptr && is_dir(ns, slot))
		xattr_store(ns, slot, &(struct xattr){ default_name, acl },
			    false);
	if (acl_is_extended(acl.len))
		xattrs_set_access_acl(ns, slot, acl);
}

static int may_add(const struct namespace *ns, uint32_t slot,
		   const struct xattr *x)
{
	size_t n;
	const size_t others = others_bytes(list_of(ns, slot), x->name, &n);

	return others + x->name.len + x->value.len > XATTR_BYTES_MAX ? -ENOSPC
								     : 0;
}

/* As in the kernel, an empty list removes the ACL, and that succeeds even if
 * there was none. */
static int set_acl(struct namespace *ns, uint32_t slot,
		   const struct set_xattr_record *r)
{
	const schema_bytes acl = r->xattr.value;
	const bool access = same_name(r->xattr.name, access_name);
	const bool none =
		r->how == XATTR_REMOVE || !acl.len || acl.len == ACL_HEAD_BYTES;
	char version[VERSION_MAX];
	struct content c = inode_content(ns, slot, version);

	if (mode_is_link(c.mode))
		return -EOPNOTSUPP;
	if (!none && !access && !mode_is_dir(c.mode))
		return -EACCES;
	if (!none && !acl_is_valid(acl.ptr, acl.len))
		return -EINVAL;
	if (!none && (acl.len > ACL_BYTES_MAX || may_add(ns, slot, &r->xattr)))
		return -ENOSPC;
	inode_own(ns, slot);
	xattr_store(ns, slot, &r->xattr,
		    none || (access && !acl_is_extended(acl.len)));
	if (access && !none)
		c.mode = (c.mode & ~0777U) | acl_mode(acl.ptr, acl.len);
	entry_set_attrs(ns, slot, &c, OWN_OWNER);
	return 0;
}

static int set_plain(struct namespace *ns, uint32_t slot,
		     const struct set_xattr_record *r)
{
	const bool removes = r->how == XATTR_REMOVE;
	const bool there = value_of(list_of(ns, slot), r->xattr.name).ptr;

	if (there && r->how == XATTR_IF_NEW)
		return -EEXIST;
	if (!there && (removes || r->how == XATTR_IF_EXISTS))
		return -ENODATA;
	if (!removes && may_add(ns, slot, &r->xattr))
		return -ENOSPC;
	entry_changed(ns, slot);
	xattr_store(ns, slot, &r->xattr, removes);
	return 0;
}

int set_xattr_apply(struct namespace *ns, const struct set_xattr_record *r,
		    struct namespace_result *res)
{
	const schema_bytes name = r->xattr.name;
	struct target t;
	int rv;

	if (!name.len || name.len > XATTR_NAME_BYTES)
		return -ERANGE;
	if (r->how > XATTR_REMOVE || memchr(name.ptr, 0, name.len))
		return -EINVAL;
	rv = target_find(ns, &r->at, &t);
	if (!rv)
		rv = may_change(ns, t.slot);
	if (rv)
		return rv;
	t.slot = link_primary(ns, t.slot);
	res->id = inode_id(ns, t.slot);
	return same_name(name, access_name) || same_name(name, default_name)
		       ? set_acl(ns, t.slot, r)
		       : set_plain(ns, t.slot, r);
}
