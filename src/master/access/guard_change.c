/*
 * The guard's rules for the calls that change entries, and for those by which a
 * writer prepares and awaits its changes.
 *
 * A change is authorized as a journal record, right before serve_entry.c
 * submits it (core/namespace/security/access_change.h).  The rules here give it
 * a private origin and session, and edit its reply.
 */
#include "master/access/guarded.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "base/path.h"
#include "core/namespace/changes/spill.h"
#include "core/namespace/format.h"
#include "ufs/ufs_temporary.h"

/* ---- parts of requests and replies ---- */

/* The clients of one writer keep common ORIGIN_WRITER_BITS.  A leader below
 * FORMAT_0_6 did not do that, and a retry must get the id of its first attempt,
 * which may have come before the migration. */
static uint64_t change_private_client(struct guarded *g, struct origin origin)
{
	const uint64_t id = guard_private_id(g, GUARD_ID_CHANGE, origin.client);

	if (!id || namespace_has_applied(g->ns, id, origin.sequence) ||
	    namespace_may_have_applied(g->ns, id, origin.sequence))
		return id;
	return (id & ~ORIGIN_WRITER_BITS) |
	       (guard_private_id(g, GUARD_ID_WRITER,
				 origin.client | ~ORIGIN_WRITER_BITS) &
		ORIGIN_WRITER_BITS);
}

static void change_prepare(struct guarded *g, struct origin *origin,
			   uint64_t *session)
{
	origin->client = change_private_client(g, *origin);
	*session = guard_private_id(g, GUARD_ID_SESSION, *session);
}

#define CHANGE_PREPARE(name)                               \
	static void name##_prepare(struct guarded *g)      \
	{                                                  \
		change_prepare(g, &g->request.name.origin, \
			       &g->request.name.session);  \
	}
CHANGE_PREPARE(create)
CHANGE_PREPARE(rename)
CHANGE_PREPARE(link)
CHANGE_PREPARE(remove)
CHANGE_PREPARE(set_attr)
CHANGE_PREPARE(set_xattr)
#undef CHANGE_PREPARE

/* A retried call describes its entry as it is now, which may be hidden.  Sets
 * g->place, and returns whether the entry is in the scope. */
static bool change_show_attr(struct guarded *g, struct attr *a)
{
	if (access_reach(g->ns, &g->caller, a->id, &g->place) == 0) {
		guard_show_attr(g, a, g->place.scope);
		return scope_is_inside(g->place.scope);
	}
	if (!guard_is_gone(g, a->id))
		*a = (struct attr){ .id = a->id };
	else if (guard_may_read_version(g, a->id) == 0)
		a->ticket = guard_ticket(g, TICKET_READ, a->id);
	return false;
}

/* The owner can read back what it writes, whatever the mode. */
static bool change_show_written(struct guarded *g, struct attr *a)
{
	if (!change_show_attr(g, a))
		return false;
	if (S_ISREG(a->mode) && !a->ticket && (g->caller.rights & USER_READ) &&
	    access_owns(&g->caller, a->uid))
		a->ticket = guard_ticket(g, TICKET_READ, a->id);
	return true;
}

/* The plan is that of g->place.  Only its writer may know a draft's id. */
static void change_show_plan(struct guarded *g, struct write_plan *plan)
{
	const struct inode_view *v = &g->place.entry;

	if (plan->staged.draft)
		plan->staged.draft = DRAFT_OF_BASE;
	if (S_ISREG(v->mode) && access_may_write(g->ns, &g->caller, &g->place))
		plan->ticket = guard_ticket(g, TICKET_WRITE, v->file_ino);
}

/* A hard link can make a change affect directories outside the scope.  The new
 * arrays are in g->owned. */
static void change_show_applied(struct guarded *g, struct applied *a)
{
	const struct applied all = *a;
	struct change *changes;
	struct inode_view v;
	struct attr *attrs;

	assert(!g->owned);
	g->owned = mem_alloc(1 + all.attrs.n * sizeof(*attrs) +
			     all.changes.n * sizeof(*changes));
	attrs = g->owned;
	changes = (struct change *)(attrs + all.attrs.n);
	a->attrs = (schema_attr_array){ attrs, 0 };
	a->changes = (schema_change_array){ changes, 0 };
	for (size_t i = 0; i < all.attrs.n; i++) {
		attrs[a->attrs.n] = all.attrs.at[i];
		a->attrs.n += change_show_attr(g, &attrs[a->attrs.n]);
	}
	for (size_t i = 0; i < all.changes.n; i++)
		if (namespace_get(g->ns, all.changes.at[i].dir, &v) ||
		    access_locate(g->ns, g->caller.paths, v.id) !=
			    SCOPE_OUTSIDE)
			changes[a->changes.n++] = all.changes.at[i];
}

/* ---- changes ---- */

static void create_reply(struct guarded *g, const void *reply)
{
	struct create_reply r = *(const struct create_reply *)reply;

	if (change_show_written(g, &r.attr))
		change_show_plan(g, &r.plan);
	else
		r.plan = (struct write_plan){ 0 };
	change_show_applied(g, &r.applied);
	rpc_reply(g->call, &r);
}

const struct guard_rule guard_rule_create = {
	.rights = USER_WRITE,
	.prepare = create_prepare,
	.reply = create_reply,
};

#define CHANGE_RULE(name, show)                                              \
	static void name##_reply(struct guarded *g, const void *reply)       \
	{                                                                    \
		struct name##_reply r = *(const struct name##_reply *)reply; \
                                                                             \
		show;                                                        \
		change_show_applied(g, &r.applied);                          \
		rpc_reply(g->call, &r);                                      \
	}                                                                    \
	const struct guard_rule guard_rule_##name = {                        \
		.rights = USER_WRITE,                                        \
		.prepare = name##_prepare,                                   \
		.reply = name##_reply,                                       \
	}
CHANGE_RULE(rename, (void)0);
CHANGE_RULE(remove, (void)0);
CHANGE_RULE(link, change_show_attr(g, &r.attr));
CHANGE_RULE(set_attr, change_show_attr(g, &r.attr));
CHANGE_RULE(set_xattr, change_show_attr(g, &r.attr));
#undef CHANGE_RULE

/* ---- commit ---- */

static void commit_prepare(struct guarded *g)
{
	struct commit_request *req = &g->request.commit;

	change_prepare(g, &req->origin, &req->session);
	req->lock_session = lock_session_if_private(req->lock_session);
}

/* Whether the object is in a directory of the scope, or above it.  `path` is
 * the object's, with a leading slash.  Other errors are left to the handler. */
static bool commit_spills_in_scope(const struct guarded *g, const char *path)
{
	const struct commit_request *req = &g->request.commit;
	struct path_at dir = { .dir = req->spilled.dir };
	struct access_place place;
	struct mount_view mount;

	if (dir.dir)
		return guard_is_gone(g, dir.dir) ||
		       access_reach(g->ns, &g->caller, dir.dir, &place) !=
			       -ESTALE;
	if (access_reach(g->ns, &g->caller, req->ino, &place) ||
	    namespace_mount(g->ns, place.entry.mount, &mount))
		return true;
	dir = (struct path_at){ mount.root,
				{ path, (size_t)(strrchr(path, '/') - path) } };
	return access_follow(g->ns, &g->caller, &dir, &place) != -ENOENT;
}

/* Committing a spilled object moves it to the file's name, so it must not be
 * any other object.  The names of spills are random, and listings hide them. */
static int commit_check(struct guarded *g, struct err *err)
{
	const schema_bytes path = g->request.commit.spilled.path;
	char text[1 + SPILL_PATH_BYTES] = "/";

	if (!path.len)
		return 0;
	if (path.len < SPILL_PATH_BYTES) {
		memcpy(text + 1, path.ptr, path.len);
		if (path_ok(text, 1 + path.len) && ufs_is_spill(text) &&
		    commit_spills_in_scope(g, text))
			return 0;
	}
	return err_set(err, -EINVAL,
		       "the committed object is not one that a worker has "
		       "uploaded for this caller");
}

static void commit_reply(struct guarded *g, const void *reply)
{
	struct commit_reply r = *(const struct commit_reply *)reply;
	const struct attr committed = r.attr;

	/* A writer needs the ino and length of its version in any case. */
	if (!change_show_written(g, &r.attr) && !r.attr.mode)
		r.attr = (struct attr){ .id = committed.id,
					.ino = g->request.commit.ino,
					.mode = S_IFREG,
					.length = g->request.commit.length,
					.persistence = TO_BE_PERSISTED };
	change_show_applied(g, &r.applied);
	rpc_reply(g->call, &r);
}

const struct guard_rule guard_rule_commit = {
	.rights = USER_WRITE,
	.prepare = commit_prepare,
	.check = commit_check,
	.reply = commit_reply,
};

/* ---- plan_write ---- */

/* Readers call it too, to find a file's present version.  For a file that is
 * gone, the handler's error tells the writer why. */
static int plan_write_check(struct guarded *g, struct err *)
{
	const uint64_t ino = g->request.plan_write.ino;

	return guard_is_gone(g, ino)
		       ? 0
		       : access_reach(g->ns, &g->caller, ino, &g->place);
}

static void plan_write_reply(struct guarded *g, const void *reply)
{
	struct plan_write_reply r = *(const struct plan_write_reply *)reply;

	guard_show_target(g, &r.attr);
	if (scope_is_inside(g->place.scope))
		change_show_plan(g, &r.plan);
	else
		r.plan = (struct write_plan){ .type = WRITE_ASYNC_THROUGH,
					      .durable = 1 };
	rpc_reply(g->call, &r);
}

const struct guard_rule guard_rule_plan_write = {
	.rights = GUARD_ANY_RIGHT,
	.check = plan_write_check,
	.rechecks = true,
	.reply = plan_write_reply,
};

/* ---- persist ---- */

/* Anyone may wait, but `all` also uploads must_cache files. */
static int persist_check(struct guarded *g, struct err *err)
{
	const struct persist_request *req = &g->request.persist;
	int rv;

	if (guard_is_gone(g, req->at.dir)) {
		g->place.missing = 0;
		return 0;
	}
	rv = access_follow_file(g->ns, &g->caller, &req->at, &g->place);
	/* A writer takes -ESTALE to mean that nothing is left to wait for. */
	if (rv == -ESTALE && !req->at.path.len)
		return err_set(err, -EACCES,
			       "the credential does not give access to the "
			       "file, which may have been moved");
	if (!rv)
		rv = guard_require_inside(g, err);
	if (rv || !req->all || g->place.missing ||
	    access_may_write(g->ns, &g->caller, &g->place))
		return rv;
	if (g->place.is_read_only)
		return access_refuse_read_only(&g->place, err);
	return err_set(err, g->caller.rights & USER_WRITE ? -EACCES : -EROFS,
		       "persisting a path needs the permission to write it");
}

static void persist_serve(struct guarded *g)
{
	guard_resolve_and_run(g, &g->request.persist.at);
}

/* The texts may name any path whose persist operation is in the way. */
static void persist_reply(struct guarded *g, const void *reply)
{
	struct persist_reply r = *(const struct persist_reply *)reply;
	char why[200];

	if (r.why.len && !access_reaches_all(&g->caller)) {
		snprintf(why, sizeof(why),
			 "%s (an administrator sees details with `acached fs "
			 "persist`)",
			 err_text(-(int)r.trouble));
		r.why = str_of(why);
	}
	if (r.stalled.len && !access_reaches_all(&g->caller))
		r.stalled = str_of("the storage makes no progress");
	rpc_reply(g->call, &r);
}

const struct guard_rule guard_rule_persist = {
	.rights = GUARD_ANY_RIGHT,
	.check = persist_check,
	.serve = persist_serve,
	.reply = persist_reply,
};

/* ---- unstored ---- */

static int unstored_check(struct guarded *g, struct err *err)
{
	const int rv = access_reach(g->ns, &g->caller, g->request.unstored.ino,
				    &g->place);

	return rv ? rv : guard_require_inside(g, err);
}

/* Whether the caller could find the path by listing from g->place down. */
static bool unstored_may_see(const struct guarded *g, schema_bytes path)
{
	struct access_place p;

	if (access_follow(g->ns, &g->caller,
			  &(struct path_at){ NAMESPACE_ROOT, path }, &p) ||
	    p.missing || !scope_is_inside(p.scope))
		return false;
	while (g->caller.checks_modes && p.entry.id != g->place.entry.id)
		if (p.entry.id == NAMESPACE_ROOT ||
		    namespace_get(g->ns, p.entry.parent, &p.entry) ||
		    !access_permits(g->ns, &g->caller, &p.entry, ACCESS_READ))
			return false;
	return true;
}

static void unstored_reply(struct guarded *g, const void *reply)
{
	const struct unstored_reply *all = reply;
	uint32_t modes[UNSTORED_MAX], reasons[UNSTORED_MAX];
	schema_bytes paths[UNSTORED_MAX];
	struct unstored_reply r = *all;
	size_t n = 0;

	if (access_reaches_all(&g->caller)) {
		rpc_reply(g->call, all);
		return;
	}
	r.causes.n = 0; /* They may name any path of the storage. */
	for (size_t i = 0; i < all->paths.n; i++) {
		/* The search has checked dropped files, which have no entry. */
		if (all->reasons.at[i] != UNSTORED_DROPPED &&
		    !unstored_may_see(g, all->paths.at[i]))
			continue;
		paths[n] = all->paths.at[i];
		modes[n] = all->modes.at[i];
		reasons[n++] = all->reasons.at[i];
	}
	r.paths = (schema_bytes_array){ paths, n };
	r.modes = (schema_u32_array){ modes, n };
	r.reasons = (schema_u32_array){ reasons, n };
	rpc_reply(g->call, &r);
}

const struct guard_rule guard_rule_unstored = {
	.rights = GUARD_ANY_RIGHT,
	.check = unstored_check,
	.rechecks = true,
	.reply = unstored_reply,
};

/* ---- recover ---- */

/* The plan checks each path that it changes (persist/recovery_plan.h). */
static int recover_check(struct guarded *g, struct err *err)
{
	const int rv = guard_follow_path(g, g->request.recover.path);

	return rv ? rv : guard_require_inside(g, err);
}

const struct guard_rule guard_rule_recover = {
	.rights = USER_WRITE,
	.check = recover_check,
};
