/* Authorizes the changes of restricted callers (access_change.h). */
#include "core/namespace/security/access_change.h"

#include <errno.h>
#include <string.h>

#include "core/acl.h"
#include "core/namespace/tree/tree.h"
#include "core/ownership.h"

#define MODE_SET_IDS 06000U
#define MODE_SET_GID 02000U

/* One record that is being checked. */
struct change_check {
	const struct namespace *ns;
	const struct access_caller *caller;
	struct err *err;
	struct access_place first, second; /* of the record's paths */
	/* Whether the verdict depends on the entry at each path, and not only
	 * on its directory. */
	bool first_matters, second_matters;
};

static int change_refuse_outside(const struct change_check *k)
{
	return err_set(k->err, -EACCES,
		       "the credential allows changes only below its paths: "
		       "ask an administrator for a token with this path");
}

/* ---- paths ---- */

/* For a path that need not exist. */
static int change_follow_new(struct change_check *k, const struct path_at *at,
			     struct access_place *out)
{
	const int rv = access_follow(k->ns, k->caller, at, out);

	return rv == -ENOENT ? change_refuse_outside(k) : rv;
}

/* A writer takes -ESTALE to mean that its file was removed, and discards its
 * data without an error.  So a file that still exists must not give that. */
static int change_follow_written(struct change_check *k, uint64_t ino)
{
	struct inode_view v;

	if (namespace_get_ino(k->ns, ino, &v) == -ESTALE)
		return -ESTALE;
	if (access_reach(k->ns, k->caller, ino, &k->first))
		return err_set(k->err, -EACCES,
			       "the credential does not give access to the "
			       "file, which may have been moved");
	return 0;
}

static int change_follow_rename(struct change_check *k,
				const struct rename_record *r)
{
	const struct access_place *from = &k->first, *to = &k->second;
	int rv = access_follow(k->ns, k->caller, &r->from, &k->first);

	if (!rv)
		rv = change_follow_new(k, &r->to, &k->second);
	if (rv || !r->into || from->missing || to->missing ||
	    !mode_is_dir(to->entry.mode))
		return rv;
	return change_follow_new(
		k, &(struct path_at){ to->entry.id, from->entry.name },
		&k->second);
}

static int change_follow(struct change_check *k, const struct journal_record *r)
{
	int rv;

	switch (r->type) {
	case JOURNAL_create:
		return change_follow_new(k, &r->create.at, &k->first);
	case JOURNAL_rename:
		return change_follow_rename(k, &r->rename);
	case JOURNAL_link:
		rv = access_follow_file(k->ns, k->caller, &r->link.from,
					&k->first);
		return rv ? rv : change_follow_new(k, &r->link.to, &k->second);
	case JOURNAL_remove:
		return access_follow(k->ns, k->caller, &r->remove.at,
				     &k->first);
	case JOURNAL_set_attr:
		return access_follow_file(k->ns, k->caller, &r->set_attr.at,
					  &k->first);
	case JOURNAL_set_xattr:
		return access_follow_file(k->ns, k->caller, &r->set_xattr.at,
					  &k->first);
	case JOURNAL_commit:
		return change_follow_written(k, r->commit.ino);
	default:
		return -EACCES;
	}
}

int access_check_paths(const struct namespace *ns,
		       const struct access_caller *c,
		       const struct journal_record *r, struct err *err)
{
	struct change_check k = { .ns = ns, .caller = c, .err = err };

	return change_follow(&k, r);
}

/* ---- rules that several changes share ---- */

static bool change_permits(const struct change_check *k,
			   const struct inode_view *v, unsigned wanted)
{
	return access_permits(k->ns, k->caller, v, wanted);
}

static bool change_is_member(const struct change_check *k, uint32_t gid)
{
	return access_is_member(&k->caller->user, gid);
}

/* Names are not looked up in a read-only mount, so they may exist there. */
static int change_refuse_missing(const struct access_place *p)
{
	return p->dir.flags & ATTR_WRITABLE ? -ENOENT : -EROFS;
}

/* Whether the caller may change the entry itself, as far as its place goes. */
static int change_may_touch(const struct change_check *k,
			    const struct access_place *p)
{
	if (p->missing)
		return change_refuse_missing(p);
	if (!scope_is_inside(p->scope))
		return change_refuse_outside(k);
	if (p->is_read_only)
		return access_refuse_read_only(p, k->err);
	return p->entry.flags & ATTR_WRITABLE ? 0 : -EROFS;
}

static int change_may_add_name(const struct change_check *k,
			       const struct access_place *p)
{
	if (!p->dir_is_inside)
		return change_refuse_outside(k);
	if (p->dir_is_read_only)
		return access_refuse_read_only(p, k->err);
	if (!(p->dir.flags & ATTR_WRITABLE))
		return -EROFS;
	return change_permits(k, &p->dir, ACCESS_WRITE | ACCESS_SEARCH)
		       ? 0
		       : -EACCES;
}

static int change_may_remove_name(const struct change_check *k,
				  const struct access_place *p)
{
	const int rv = p->missing ? change_refuse_missing(p)
				  : change_may_add_name(k, p);

	if (!rv && access_is_fixed(p))
		return access_refuse_read_only(p, k->err);
	if (rv || !k->caller->checks_modes ||
	    ownership_may_unlink(k->caller->user.uid, OWNERSHIP_OF(&p->dir),
				 p->entry.uid))
		return rv;
	return err_set(k->err, -EPERM,
		       "the directory is sticky, so only its owner or the "
		       "entry's may remove or rename the entry");
}

static int change_require_owner(const struct change_check *k,
				const char *action)
{
	return access_owns(k->caller, k->first.entry.uid)
		       ? 0
		       : err_set(k->err, -EPERM, "only the owner may %s",
				 action);
}

/* ---- the changes ---- */

/* A host may create a missing directory that its token names. */
static bool change_creates_root(const struct change_check *k,
				const struct create_record *r)
{
	return k->first.root_is_missing && !k->caller->checks_modes &&
	       (k->first.missing > 1 || mode_is_dir(r->mode));
}

static int change_check_create(struct change_check *k, struct create_record *r)
{
	const struct access_place *p = &k->first;
	const struct access_user *user = &k->caller->user;
	int rv;

	k->first_matters = !p->missing;
	if (p->is_read_only && scope_is_inside(p->scope) &&
	    !mode_is_dir(r->mode))
		return access_refuse_read_only(p, k->err);
	if (!p->missing) /* The record cannot create anything. */
		return 0;
	if (p->missing > 1 && !r->parents)
		return change_refuse_missing(p);
	/* A symbolic link would decide what the read-only path shows. */
	if (p->dir_is_inside && p->has_read_only_below && !mode_is_dir(r->mode))
		return access_refuse_read_only(p, k->err);
	if (k->caller->drops_set_ids && !mode_is_dir(r->mode))
		r->mode &= ~MODE_SET_IDS;
	rv = change_creates_root(k, r) ? 0 : change_may_add_name(k, p);
	if (rv || !k->caller->checks_modes)
		return rv;
	r->uid = user->uid;
	if (!change_is_member(k, r->gid))
		r->gid = user->gid;
	if (!mode_is_dir(r->mode))
		r->mode = ownership_mode_of_new_file(
			r->mode, OWNERSHIP_OF(&p->dir),
			change_is_member(k, p->dir.gid));
	return 0;
}

/* A directory that gets another parent must be writable itself. */
static bool change_may_reparent(const struct change_check *k,
				const struct inode_view *v)
{
	return !mode_is_dir(v->mode) || k->first.dir.id == k->second.dir.id ||
	       change_permits(k, v, ACCESS_WRITE);
}

static int change_check_rename(struct change_check *k,
			       const struct rename_record *r)
{
	const struct access_place *from = &k->first, *to = &k->second;
	const bool replaces = !to->missing && !r->keep;
	int rv = change_may_remove_name(k, from);

	if (!rv && to->missing > 1)
		rv = change_refuse_missing(to);
	if (!rv)
		rv = replaces ? change_may_remove_name(k, to)
			      : change_may_add_name(k, to);
	if (!rv && access_is_fixed(to))
		rv = access_refuse_read_only(to, k->err);
	if (rv)
		return rv;
	k->first_matters = k->caller->checks_modes;
	/* Many hosts may replace one name at once, without further checks. */
	k->second_matters = k->caller->checks_modes &&
			    (r->exchange || ownership_is_sticky(to->dir.mode));
	/* With `into`, the new path depends on the name that the source has by
	 * then. */
	k->second_matters |= r->into && k->caller->writable;
	if (!change_may_reparent(k, &from->entry) ||
	    (r->exchange && replaces && !change_may_reparent(k, &to->entry)))
		return -EACCES;
	return 0;
}

static int change_check_link(struct change_check *k)
{
	const struct inode_view *file = &k->first.entry;
	int rv = change_may_touch(k, &k->first);

	if (!rv && k->second.missing > 1)
		rv = change_refuse_missing(&k->second);
	if (!rv)
		rv = k->second.missing ? change_may_add_name(k, &k->second)
				       : -EEXIST;
	if (!rv && access_is_fixed(&k->second))
		rv = access_refuse_read_only(&k->second, k->err);
	k->first_matters = k->caller->checks_modes;
	if (rv || (mode_is_file(file->mode) && !(file->mode & MODE_SET_IDS) &&
		   change_permits(k, file, ACCESS_READ | ACCESS_WRITE)))
		return rv;
	return change_require_owner(
		k, "link to a file without read and write permission");
}

static int change_check_remove(struct change_check *k, struct remove_record *r)
{
	const bool is_directory = mode_is_dir(k->first.entry.mode);
	const int rv = change_may_remove_name(k, &k->first);

	k->first_matters = k->caller->checks_modes;
	if (rv || !k->caller->checks_modes)
		return rv;
	/* The entries would come back with the mount's owner and mode. */
	if (r->cache_only && is_directory)
		return err_set(k->err, -EPERM,
			       "only root may remove a directory from the "
			       "cache alone: name its files instead");
	if (r->what != REMOVE_FILE && r->what != REMOVE_DIRECTORY)
		r->what = is_directory ? REMOVE_DIRECTORY : REMOVE_FILE;
	return r->cache_only ? change_require_owner(
				       k, "remove a file from the cache alone")
			     : 0;
}

/* Whether the record does only what a write to the file would do. */
static bool change_is_like_write(const struct change_check *k,
				 const struct set_attr_record *r)
{
	const struct inode_view *v = &k->first.entry;
	const uint32_t differs = (r->mode ^ v->mode) & MODE_BITS;

	if (r->given & (GIVEN_UID | GIVEN_GID))
		return false;
	return !(r->given & GIVEN_MODE) ||
	       (mode_is_file(v->mode) && differs &&
		!(differs & ~(v->mode & MODE_SET_IDS)));
}

static int change_check_set_attr(struct change_check *k,
				 struct set_attr_record *r)
{
	const struct inode_view *v = &k->first.entry;
	struct ownership wanted = {
		.mode = r->mode,
		.uid = r->given & GIVEN_UID ? r->uid : v->uid,
		.gid = r->given & GIVEN_GID ? r->gid : v->gid,
	};
	const int rv = change_may_touch(k, &k->first);

	k->first_matters = k->caller->checks_modes;
	if (rv || !k->caller->checks_modes ||
	    (change_is_like_write(k, r) && change_permits(k, v, ACCESS_WRITE)))
		return rv;
	switch (ownership_check_change(k->caller->user.uid,
				       change_is_member(k, wanted.gid),
				       OWNERSHIP_OF(v), &wanted)) {
	case OWNERSHIP_ALLOWED:
		r->mode = wanted.mode;
		return 0;
	case OWNERSHIP_NEW_OWNER:
		return err_set(k->err, -EPERM,
			       "only root may change the owner");
	case OWNERSHIP_NOT_IN_GROUP:
		return err_set(k->err, -EPERM,
			       "the user is not a member of the group %u",
			       wanted.gid);
	default:
		return err_set(k->err, -EPERM,
			       "only the owner may change the attributes");
	}
}

static void change_drop_set_ids(struct change_check *k,
				struct set_attr_record *r)
{
	const uint32_t mode = k->first.entry.mode;

	if (!k->caller->drops_set_ids ||
	    !(r->given & (GIVEN_MODE | GIVEN_UID | GIVEN_GID)))
		return;
	k->first_matters = true;
	if (!mode_is_file(mode))
		return;
	if (!(r->given & GIVEN_MODE) && (mode & MODE_SET_IDS)) {
		r->given |= GIVEN_MODE;
		r->mode = mode;
	}
	r->mode &= ~MODE_SET_IDS;
}

/* An ACL can make the file executable.  The kernel clears set-group-ID then,
 * which this record cannot do. */
static int change_check_acl_of_set_gid(struct change_check *k)
{
	const struct inode_view *v = &k->first.entry;

	k->first_matters |= k->caller->drops_set_ids;
	if (!mode_is_file(v->mode) || !(v->mode & MODE_SET_GID) ||
	    (!k->caller->drops_set_ids &&
	     (!k->caller->checks_modes || change_is_member(k, v->gid))))
		return 0;
	return err_set(k->err, -EPERM,
		       "the file is set-group-ID: clear that with `chmod g-s` "
		       "before you change its ACL");
}

static bool change_has_prefix(schema_bytes name, const char *prefix)
{
	return name.len >= strlen(prefix) &&
	       memcmp(name.ptr, prefix, strlen(prefix)) == 0;
}

static int change_check_set_xattr(struct change_check *k, schema_bytes name)
{
	const struct inode_view *v = &k->first.entry;
	int rv = change_may_touch(k, &k->first);

	k->first_matters = k->caller->checks_modes;
	if (!rv && change_has_prefix(name, ACL_ACCESS_NAME))
		rv = change_check_acl_of_set_gid(k);
	if (rv || !k->caller->checks_modes)
		return rv;
	if (change_has_prefix(name, "system.posix_acl_"))
		return change_require_owner(k, "change the ACL");
	if (!change_has_prefix(name, "user.") ||
	    !(mode_is_file(v->mode) || mode_is_dir(v->mode)))
		return err_set(k->err, -EPERM,
			       "only root may set this extended attribute");
	if (!ownership_may_set_user_xattr(k->caller->user.uid, OWNERSHIP_OF(v)))
		return change_require_owner(
			k, "set extended attributes of a sticky directory");
	return change_permits(k, v, ACCESS_WRITE) ? 0 : -EACCES;
}

/* A commit cannot clear these bits, so the writer must do that first, unless it
 * could set them itself.  `cp -p` sets them before it closes the file. */
static bool change_may_keep_set_ids(const struct change_check *k)
{
	const struct access_caller *c = k->caller;
	const struct inode_view *v = &k->first.entry;
	const bool in_group = !c->checks_modes || change_is_member(k, v->gid);
	const uint32_t cleared =
		v->mode ^ ownership_mode_after_write(v->mode, in_group);

	return !cleared || (!c->drops_set_ids && access_owns(c, v->uid) &&
			    (in_group || !(cleared & MODE_SET_GID)));
}

static int change_check_commit(struct change_check *k,
			       const struct commit_record *r)
{
	const int rv = change_may_touch(k, &k->first);

	if (rv)
		return rv;
	if (r->staged.draft == DRAFT_OF_BASE)
		return -EINVAL;
	if (!access_may_write(k->ns, k->caller, &k->first))
		return -EACCES;
	if (change_may_keep_set_ids(k))
		return 0;
	return err_set(k->err, -EPERM,
		       "the file is set-user-ID or set-group-ID: clear that "
		       "with `chmod ug-s` before you write it");
}

static int change_check(struct change_check *k, struct journal_record *r)
{
	int rv;

	switch (r->type) {
	case JOURNAL_create:
		return change_check_create(k, &r->create);
	case JOURNAL_rename:
		return change_check_rename(k, &r->rename);
	case JOURNAL_link:
		return change_check_link(k);
	case JOURNAL_remove:
		return change_check_remove(k, &r->remove);
	case JOURNAL_set_attr:
		rv = change_check_set_attr(k, &r->set_attr);
		if (!rv)
			change_drop_set_ids(k, &r->set_attr);
		return rv;
	case JOURNAL_set_xattr:
		return change_check_set_xattr(k, r->set_xattr.xattr.name);
	case JOURNAL_commit:
		return change_check_commit(k, &r->commit);
	default:
		return -EACCES;
	}
}

static void change_ignore_entry(uint64_t *expected)
{
	expected[EXPECTED_ENTRY] = expected[EXPECTED_OWNER] = EXPECTED_ANY;
}

int access_check_change(const struct namespace *ns,
			const struct access_caller *c, struct journal_record *r,
			uint64_t expected[EXPECTED_MAX], struct err *err)
{
	struct change_check k = { .ns = ns, .caller = c, .err = err };
	int rv = change_follow(&k, r);

	if (!rv)
		rv = change_check(&k, r);
	if (rv)
		return rv;
	r->stamp.expected.at = expected;
	r->stamp.expected.n = access_reaches_all(c) && !c->drops_set_ids
				      ? 0
				      : expected_now(ns, r, expected);
	if (!k.first_matters)
		change_ignore_entry(expected);
	if (!k.second_matters)
		change_ignore_entry(expected + EXPECTED_PER_PATH);
	return 0;
}
