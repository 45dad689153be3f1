/*
 * The guard's rules for jobs, for `free` and for policies.
 *
 * A job remembers its owner (master/jobs/job_owner.h), and its walk has the
 * owner's permissions.  A user needs the right USER_ADMIN to load, free and
 * pin, as in the web UI.
 */
#include "master/access/guarded.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "core/namespace/security/subjects.h"
#include "master/jobs/job_owner.h"
#include "wire/copy_job.h"

static bool jobs_is_user(const struct guarded *g)
{
	return rpc_call_principal(g->call)->user != 0;
}

static int jobs_require_admin_right(const struct guarded *g, const char *action,
				    struct err *err)
{
	if (g->caller.rights & USER_ADMIN)
		return 0;
	return err_set(err, -EACCES,
		       "only an administrator, or a user with the right "
		       "`admin`, may %s",
		       action);
}

static int jobs_require_writer(const struct guarded *g, struct err *err)
{
	if (g->caller.rights & USER_WRITE)
		return 0;
	return err_set(err, -EROFS, "the credential is read-only");
}

/* For a change that affects g->place and everything below it. */
static int jobs_require_writable_tree(const struct guarded *g, struct err *err)
{
	if (g->place.is_read_only || g->place.has_read_only_below)
		return access_refuse_read_only(&g->place, err);
	return jobs_require_writer(g, err);
}

static int jobs_follow_inside(struct guarded *g, schema_bytes path,
			      struct err *err)
{
	const int rv = guard_follow_path(g, path);

	return rv ? rv : guard_require_inside(g, err);
}

/* ---- submit_job ---- */

static bool jobs_kind_is(const struct submit_job_request *req, const char *kind)
{
	const schema_str text = str_of(kind);

	return schema_str_same(&req->kind, &text);
}

static void submit_job_prepare(struct guarded *g)
{
	struct origin *origin = &g->request.submit_job.origin;

	origin->client = guard_private_id(g, GUARD_ID_JOB, origin->client);
}

/* The job writes a temporary file beside its destination, and a move removes
 * its source, so their directories must be in the scope too. */
static int submit_job_check_copy(struct guarded *g, struct err *err)
{
	const struct submit_job_request *req = &g->request.submit_job;
	const schema_bytes_array scope = g->caller.paths;
	size_t depth;
	int rv = jobs_require_writer(g, err);

	if (!rv && g->caller.checks_modes)
		rv = err_set(err, -EACCES,
			     "a copy job does not check modes, so only root "
			     "may start one: use `acached fs cp` or `mv`");
	if (!rv)
		rv = req->paths.n == COPY_JOB_WORDS
			     ? jobs_follow_inside(g, req->path, err)
			     : -EINVAL;
	if (rv)
		return rv;
	if (scope_locate(scope, req->paths.at[COPY_JOB_TO], &depth) !=
		    SCOPE_BELOW ||
	    (jobs_kind_is(req, MOVE_JOB) && g->place.scope != SCOPE_BELOW))
		return err_set(err, -EACCES,
			       "the credential allows changes only below its "
			       "paths");
	if (!g->caller.writable)
		return 0;
	if (jobs_kind_is(req, MOVE_JOB) && access_is_fixed(&g->place))
		return access_refuse_read_only(&g->place, err);
	rv = guard_follow_path(g, req->paths.at[COPY_JOB_TO]);
	if (!rv && access_is_fixed(&g->place))
		return access_refuse_read_only(&g->place, err);
	return rv;
}

/* The walk checks each path of a list, and counts a hidden one as missing. */
static int submit_job_check_load(struct guarded *g, struct err *err)
{
	const struct submit_job_request *req = &g->request.submit_job;

	if (jobs_kind_is(req, "load"))
		return jobs_is_user(g)
			       ? jobs_require_admin_right(g, "load files", err)
			       : 0;
	if (jobs_kind_is(req, "loadMetadata"))
		return 0;
	return err_set(err, -EINVAL, "unknown kind of job \"%.*s\"",
		       (int)req->kind.len, req->kind.ptr);
}

static int submit_job_check(struct guarded *g, struct err *err)
{
	const struct submit_job_request *req = &g->request.submit_job;
	int rv;

	if (jobs_kind_is(req, COPY_JOB) || jobs_kind_is(req, MOVE_JOB))
		return submit_job_check_copy(g, err);
	rv = submit_job_check_load(g, err);
	return rv || req->paths.n ? rv : jobs_follow_inside(g, req->path, err);
}

const struct guard_rule guard_rule_submit_job = {
	.rights = USER_READ,
	.prepare = submit_job_prepare,
	.check = submit_job_check,
};

/* Its request has the same fields as that of `submit_job`. */
const struct guard_rule guard_rule_submit_list = {
	.rights = USER_READ,
	.prepare = submit_job_prepare,
	.check = submit_job_check_load,
};

/* ---- jobs, job_found, add_job_paths, cancel_job ---- */

static bool jobs_owns(const struct guarded *g, uint64_t job)
{
	return job_owner_is(&g->term->jobs, job, rpc_call_principal(g->call));
}

static bool jobs_may_see(const struct guarded *g, uint64_t job)
{
	return access_reaches_all(&g->caller) || jobs_owns(g, job);
}

/* Another owner's job is replaced by one that cannot exist, so that the handler
 * gives its usual error. */
#define NO_JOB UINT64_MAX

static int jobs_check_id(struct guarded *g, struct err *)
{
	uint64_t *id = &g->request.jobs.id;

	if (*id && !jobs_may_see(g, *id))
		*id = NO_JOB;
	return 0;
}

static void jobs_reply(struct guarded *g, const void *reply)
{
	const schema_job_info_array all =
		((const struct jobs_reply *)reply)->jobs;
	struct job_info *shown = mem_array(all.n + 1, sizeof(*shown));
	size_t n = 0;

	for (size_t i = 0; i < all.n; i++)
		if (jobs_may_see(g, all.at[i].id))
			shown[n++] = all.at[i];
	rpc_reply(g->call, &(struct jobs_reply){ { shown, n } });
	free(shown);
}

const struct guard_rule guard_rule_jobs = {
	.rights = GUARD_ANY_RIGHT,
	.check = jobs_check_id,
	.reply = jobs_reply,
};

static int job_found_check(struct guarded *g, struct err *)
{
	if (!jobs_may_see(g, g->request.job_found.id))
		g->request.job_found.id = NO_JOB;
	return 0;
}

const struct guard_rule guard_rule_job_found = {
	.rights = GUARD_ANY_RIGHT,
	.check = job_found_check,
};

static int add_job_paths_check(struct guarded *g, struct err *)
{
	if (!jobs_owns(g, g->request.add_job_paths.id))
		g->request.add_job_paths.id = NO_JOB;
	return 0;
}

const struct guard_rule guard_rule_add_job_paths = {
	.rights = USER_READ,
	.check = add_job_paths_check,
};

static void cancel_job_prepare(struct guarded *g)
{
	struct origin *origin = &g->request.cancel_job.origin;

	origin->client = guard_private_id(g, GUARD_ID_JOB, origin->client);
}

static int cancel_job_check(struct guarded *g, struct err *err)
{
	const uint64_t id = g->request.cancel_job.id;

	if (jobs_owns(g, id))
		return 0;
	if (access_reaches_all(&g->caller))
		return err_set(err, -EACCES,
			       "only its owner or an administrator may cancel "
			       "a job");
	return err_set(err, -ENOENT, "no such job is running");
}

const struct guard_rule guard_rule_cancel_job = {
	.rights = GUARD_ANY_RIGHT,
	.prepare = cancel_job_prepare,
	.check = cancel_job_check,
};

/* ---- free ---- */

/* A directory that others may write can contain their private files. */
static bool jobs_is_own_entry(const struct guarded *g)
{
	const struct inode_view *v = &g->place.entry;

	return S_ISDIR(v->mode)
		       ? access_owns(&g->caller, v->uid)
		       : access_may_write(g->ns, &g->caller, &g->place);
}

static int free_check(struct guarded *g, struct err *err)
{
	const struct free_request *req = &g->request.free;
	int rv = jobs_follow_inside(g, req->path, err);

	if (rv)
		return rv;
	if (jobs_is_user(g) || req->force)
		return jobs_require_admin_right(
			g, req->force ? "free pinned files" : "free files",
			err);
	rv = jobs_require_writable_tree(g, err);
	if (rv || g->place.missing || jobs_is_own_entry(g))
		return rv;
	return err_set(err, -EACCES,
		       "only the owner may free a directory, and only a writer "
		       "may free a file");
}

static void free_serve(struct guarded *g)
{
	guard_resolve_and_run(
		g, &(struct path_at){ NAMESPACE_ROOT, g->request.free.path });
}

const struct guard_rule guard_rule_free = {
	.rights = GUARD_ANY_RIGHT,
	.check = free_check,
	.serve = free_serve,
};

/* ---- set_rule ---- */

static void set_rule_prepare(struct guarded *g)
{
	struct origin *origin = &g->request.set_rule.origin;

	origin->client = guard_private_id(g, GUARD_ID_RULE, origin->client);
}

/* A local program has its mountpoint's token, but not this right. */
static bool set_rule_is_by_provisioner(const struct guarded *g)
{
	const struct principal *p = rpc_call_principal(g->call);
	struct subject_view token;

	return p->token && !p->has_uid &&
	       namespace_subject(g->ns, p->token, &token) &&
	       token.info.provisioner && !token.info.revoked_ms;
}

static int set_rule_check_quota(const struct guarded *g, struct err *err)
{
	if (!set_rule_is_by_provisioner(g))
		return err_set(err, -EACCES,
			       "only an administrator may set a quota, or a "
			       "token with --role provisioner");
	if (g->place.scope != SCOPE_BELOW)
		return err_set(err, -EACCES,
			       "a provisioner may set quotas only below the "
			       "paths of its token");
	return 0;
}

/* The other policies divide the cache among its tenants. */
static int set_rule_check(struct guarded *g, struct err *err)
{
	const struct set_rule_request *req = &g->request.set_rule;
	int rv = jobs_follow_inside(g, req->path, err);

	if (rv)
		return rv;
	if (req->given == GIVEN_PIN)
		return jobs_require_admin_right(g, "pin or unpin", err);
	if (req->given == GIVEN_QUOTA)
		return set_rule_check_quota(g, err);
	if (req->given != GIVEN_WRITE_TYPE)
		return err_set(err, -EACCES,
			       "only an administrator may set a TTL, a quota "
			       "or the number of replicas");
	rv = jobs_require_writable_tree(g, err);
	if (rv || g->place.missing || jobs_is_own_entry(g))
		return rv;
	return err_set(err, -EACCES, "only the owner may set the write type");
}

static void set_rule_serve(struct guarded *g)
{
	guard_resolve_and_run(g, &(struct path_at){ NAMESPACE_ROOT,
						    g->request.set_rule.path });
}

const struct guard_rule guard_rule_set_rule = {
	.rights = GUARD_ANY_RIGHT,
	.prepare = set_rule_prepare,
	.check = set_rule_check,
	.serve = set_rule_serve,
};
