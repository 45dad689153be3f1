/* The guard's rules for the calls that read metadata, other than `list`. */
#include "master/access/guarded.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/mem.h"

enum { GUARD_PATHS_MAX = 1000 };

/* ---- lookup ---- */

static void lookup_prepare(struct guarded *g)
{
	struct lookup_request *req = &g->request.lookup;

	req->session = guard_private_id(g, GUARD_ID_SESSION, req->session);
}

static int lookup_check(struct guarded *g, struct err *)
{
	const struct lookup_request *req = &g->request.lookup;

	return access_follow(g->ns, &g->caller,
			     &(struct path_at){ req->parent, req->name },
			     &g->place);
}

/* The names that follow are part of a listing. */
static bool lookup_may_list(const struct guarded *g)
{
	return g->place.dir_is_inside && (g->caller.rights & USER_READ) &&
	       access_permits(g->ns, &g->caller, &g->place.dir, ACCESS_READ);
}

static void lookup_reply(struct guarded *g, const void *reply)
{
	struct lookup_reply r = *(const struct lookup_reply *)reply;
	struct dirent next[NEXT_MAX];

	if (r.attr.id)
		guard_show_attr(g, &r.attr, g->place.scope);
	if ((r.next.n || r.referral.member) && !lookup_may_list(g)) {
		r.next.n = 0;
		r.referral = (struct referral){ 0 };
	}
	for (size_t i = 0; i < r.next.n; i++) {
		next[i] = r.next.at[i];
		guard_show_attr(g, &next[i].attr, SCOPE_BELOW);
	}
	r.next.at = next;
	rpc_reply(g->call, &r);
}

const struct guard_rule guard_rule_lookup = {
	.rights = GUARD_ANY_RIGHT,
	.prepare = lookup_prepare,
	.check = lookup_check,
	.rechecks = true,
	.reply = lookup_reply,
};

/* ---- getattr ---- */

static void getattr_prepare(struct guarded *g)
{
	struct getattr_request *req = &g->request.getattr;

	req->session = guard_private_id(g, GUARD_ID_SESSION, req->session);
}

static int getattr_check(struct guarded *g, struct err *)
{
	return access_reach(g->ns, &g->caller, g->request.getattr.id,
			    &g->place);
}

/* The caller may know the file by another hard link than the handler does. */
static void getattr_reply(struct guarded *g, const void *reply)
{
	struct getattr_reply r = *(const struct getattr_reply *)reply;

	guard_show_attr(g, &r.attr, g->place.scope);
	if (r.parent != g->place.dir.id) {
		r.parent = g->place.dir.id;
		r.leased = sessions_lease(&g->term->sessions,
					  g->request.getattr.session, r.parent,
					  COVER_ENTRIES);
	}
	rpc_reply(g->call, &r);
}

const struct guard_rule guard_rule_getattr = {
	.rights = GUARD_ANY_RIGHT,
	.prepare = getattr_prepare,
	.check = getattr_check,
	.rechecks = true,
	.reply = getattr_reply,
};

/* ---- stat ---- */

static int stat_check(struct guarded *g, struct err *)
{
	return guard_follow_path(g, g->request.stat.path);
}

static void stat_reply(struct guarded *g, const void *reply)
{
	struct stat_reply r = *(const struct stat_reply *)reply;

	guard_show_target(g, &r.attr);
	if (!scope_is_inside(g->place.scope))
		r = (struct stat_reply){ .attr = r.attr,
					 .path = r.path,
					 .block_size = r.block_size };
	else if (!access_permits(g->ns, &g->caller, &g->place.entry,
				 ACCESS_READ))
		r.unpersisted_files = r.unpersisted_bytes = 0;
	rpc_reply(g->call, &r);
}

const struct guard_rule guard_rule_stat = {
	.rights = GUARD_ANY_RIGHT,
	.check = stat_check,
	.rechecks = true,
	.reply = stat_reply,
};

/* ---- xattrs ---- */

static int xattrs_check(struct guarded *g, struct err *)
{
	return access_reach(g->ns, &g->caller, g->request.xattrs.ino,
			    &g->place);
}

static bool xattrs_have_prefix(schema_bytes name, const char *prefix)
{
	return name.len >= strlen(prefix) &&
	       memcmp(name.ptr, prefix, strlen(prefix)) == 0;
}

static bool xattrs_may_see(const struct guarded *g, schema_bytes name)
{
	if (!scope_is_inside(g->place.scope))
		return false;
	if (xattrs_have_prefix(name, "system.") ||
	    xattrs_have_prefix(name, "security."))
		return true;
	if (!(g->caller.rights & USER_READ))
		return false;
	return xattrs_have_prefix(name, "user.")
		       ? access_permits(g->ns, &g->caller, &g->place.entry,
					ACCESS_READ)
		       : !g->caller.checks_modes;
}

static void xattrs_reply(struct guarded *g, const void *reply)
{
	const schema_xattr_array all =
		((const struct xattrs_reply *)reply)->xattrs;
	struct xattr *shown = mem_array(all.n + 1, sizeof(*shown));
	size_t n = 0;

	for (size_t i = 0; i < all.n; i++)
		if (xattrs_may_see(g, all.at[i].name))
			shown[n++] = all.at[i];
	rpc_reply(g->call, &(struct xattrs_reply){ { shown, n } });
	free(shown);
}

const struct guard_rule guard_rule_xattrs = {
	.rights = GUARD_ANY_RIGHT,
	.check = xattrs_check,
	.rechecks = true,
	.reply = xattrs_reply,
};

/* ---- file ---- */

static int file_check(struct guarded *g, struct err *)
{
	g->request.file.next = 0;
	g->request.file.others.n = 0;
	return access_reach(g->ns, &g->caller, g->request.file.id, &g->place);
}

/* The bytes may still be at a path that the caller cannot see, so it gets the
 * path that its own name for the file has or will have in the storage. */
static void file_reply(struct guarded *g, const void *reply)
{
	const struct file_reply *full = reply;
	char path[ACCESS_PATH_BYTES];
	const ssize_t len = namespace_ufs_path(g->ns, g->place.entry.id, path,
					       sizeof(path));
	const struct file_reply r = {
		.file = { .id = full->file.id,
			  .mount = full->file.mount,
			  .path = { path, len < 0 ? 0 : (size_t)len },
			  .length = full->file.length,
			  .version = full->file.version },
		.live = full->live,
		.holders = full->holders,
		.epoch = full->epoch,
	};

	rpc_reply(g->call, &r);
}

const struct guard_rule guard_rule_file = {
	.rights = GUARD_ANY_RIGHT,
	.check = file_check,
	.rechecks = true,
	.reply = file_reply,
};

/* ---- paths ---- */

/* Replaces each id by that of a name which the caller reaches, or by 0. */
static int paths_check(struct guarded *g, struct err *)
{
	schema_u64_array *ids = &g->request.paths.ids;
	const size_t n = ids->n < GUARD_PATHS_MAX ? ids->n : GUARD_PATHS_MAX;
	uint64_t *reached = mem_array(n + 1, sizeof(*reached));
	struct inode_view v;

	for (size_t i = 0; i < n; i++)
		if (namespace_get(g->ns, ids->at[i], &v) == 0 &&
		    access_reach(g->ns, &g->caller, v.id, &g->place) == 0)
			reached[i] = g->place.entry.id;
	free(g->owned);
	g->owned = reached;
	*ids = (schema_u64_array){ reached, n };
	return 0;
}

const struct guard_rule guard_rule_paths = {
	.rights = GUARD_ANY_RIGHT,
	.check = paths_check,
};

/* ---- check ---- */

static int check_check(struct guarded *g, struct err *err)
{
	const struct inode_view *v = &g->place.entry;
	int rv = guard_follow_path(g, g->request.check.path);

	if (!rv)
		rv = guard_require_inside(g, err);
	if (!rv && !g->place.missing && S_ISDIR(v->mode) &&
	    !access_permits(g->ns, &g->caller, v, ACCESS_READ | ACCESS_SEARCH))
		rv = -EACCES;
	return rv;
}

static void check_serve(struct guarded *g)
{
	guard_resolve_and_run(
		g, &(struct path_at){ NAMESPACE_ROOT, g->request.check.path });
}

const struct guard_rule guard_rule_check = {
	.rights = USER_READ,
	.check = check_check,
	.serve = check_serve,
	.rechecks = true,
};

/* ---- mounts ---- */

static int mounts_check(struct guarded *g, struct err *err)
{
	if (!g->request.mounts.keys)
		return 0;
	return err_set(err, -EACCES,
		       "only administrators and workers may read storage "
		       "credentials");
}

/* A mount above the scope is shown only if it holds a part of the scope. */
static bool mounts_may_see(const struct guarded *g, uint32_t id)
{
	const schema_bytes_array scope = g->caller.paths;
	struct access_place place;
	struct mount_view m;

	if (namespace_mount(g->ns, id, &m) ||
	    access_reach(g->ns, &g->caller, m.root, &place))
		return false;
	if (scope_is_inside(place.scope))
		return true;
	for (size_t i = 0; i < scope.n; i++)
		if (!access_follow(
			    g->ns, &g->caller,
			    &(struct path_at){ NAMESPACE_ROOT, scope.at[i] },
			    &place) &&
		    (place.missing ? place.dir : place.entry).mount == id)
			return true;
	return false;
}

static bool mounts_is_public_option(const struct mount_option *o)
{
	const schema_str writable = str_of(WRITABLE_OPTION);
	const schema_str write_type = str_of(WRITE_TYPE_OPTION);

	return schema_str_same(&o->key, &writable) ||
	       schema_str_same(&o->key, &write_type);
}

static void mounts_reply(struct guarded *g, const void *reply)
{
	enum { PUBLIC_MAX = 2 };
	const schema_mount_info_array all =
		((const struct mounts_reply *)reply)->mounts;
	struct mount_info *shown = mem_array(all.n + 1, sizeof(*shown)), *m;
	struct mount_option(*options)[PUBLIC_MAX] =
		mem_array(all.n + 1, sizeof(*options));
	size_t n = 0, kept;

	for (size_t i = 0; i < all.n; i++) {
		if (!mounts_may_see(g, all.at[i].id))
			continue;
		m = &shown[n++];
		*m = all.at[i];
		kept = 0;
		for (size_t k = 0; k < m->options.n && kept < PUBLIC_MAX; k++)
			if (mounts_is_public_option(&m->options.at[k]))
				options[i][kept++] = m->options.at[k];
		m->options = (schema_mount_option_array){ options[i], kept };
	}
	rpc_reply(g->call, &(struct mounts_reply){ .mounts = { shown, n } });
	free(shown);
	free(options);
}

const struct guard_rule guard_rule_mounts = {
	.rights = GUARD_ANY_RIGHT,
	.check = mounts_check,
	.reply = mounts_reply,
};

/* ---- space ---- */

static int space_check(struct guarded *g, struct err *)
{
	struct space_request *req = &g->request.space;

	if (access_reach(g->ns, &g->caller, req->ino, &g->place) ||
	    !scope_is_inside(g->place.scope))
		req->ino = 0;
	return 0;
}

static void space_reply(struct guarded *g, const void *reply)
{
	struct space_reply r = *(const struct space_reply *)reply;

	if (g->caller.paths.n)
		r.inodes = 0;
	rpc_reply(g->call, &r);
}

const struct guard_rule guard_rule_space = {
	.rights = GUARD_ANY_RIGHT,
	.check = space_check,
	.reply = space_reply,
};

/* ---- report ---- */

static int report_check(struct guarded *g, struct err *err)
{
	if (g->request.report.brief)
		return 0;
	return err_set(err, -EACCES,
		       "the role %s may not ask for the full report: use the "
		       "cluster key",
		       principal_role_name(rpc_call_principal(g->call)->role));
}

/* The reasons may name the hosts and paths of other tenants. */
static void report_reply(struct guarded *g, const void *reply)
{
	const struct report_reply *full = reply;

	rpc_reply(g->call, &(struct report_reply){ .verdict = full->verdict });
}

const struct guard_rule guard_rule_report = {
	.rights = GUARD_ANY_RIGHT,
	.check = report_check,
	.reply = report_reply,
};
