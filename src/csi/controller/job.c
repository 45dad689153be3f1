/* Implements job.h. */
#include "csi/controller/job.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "csi/common/token_client.h"
#include "csi/common/volume.h"

enum { JOB_MAX_MS = 60000 }; /* also for a call without a deadline */

/* ---- ending ---- */

static void job_free(struct controller_job *j)
{
	loop_timer_stop(&j->deadline);
	csi_token_client_close(j->client);
	free(j);
}

void controller_job_reply(struct controller_job *j,
			  const ProtobufCMessage *response)
{
	grpc_reply(j->call, response);
	job_free(j);
}

void controller_job_fail(struct controller_job *j, enum grpc_code code,
			 const char *fmt, ...)
{
	char text[800];
	va_list args;

	va_start(args, fmt);
	vsnprintf(text, sizeof(text), fmt, args);
	va_end(args);
	grpc_fail(j->call, code, "volume %s: %s", j->id, text);
	job_free(j);
}

enum grpc_code controller_status_of(int code)
{
	switch (code) {
	case -EACCES:
	case -EPERM:
		return GRPC_PERMISSION_DENIED;
	case -EROFS:
	case -EBUSY:
	case -ENOTDIR:
		return GRPC_FAILED_PRECONDITION;
	case -ENOSPC:
	case -EDQUOT:
		return GRPC_RESOURCE_EXHAUSTED;
	default:
		return GRPC_UNAVAILABLE;
	}
}

const char *controller_job_cause(const struct controller_job *j, int code)
{
	if (code == -ECANCELED)
		return "the cluster or its storage has not answered in time: "
		       "see `acached admin doctor`";
	return j->operation.err.msg[0] ? j->operation.err.msg : err_text(code);
}

void controller_job_fail_to(struct controller_job *j, const char *action,
			    int code)
{
	controller_job_fail(j, controller_status_of(code), "cannot %s: %s",
			    action, controller_job_cause(j, code));
}

/* ---- operations ---- */

static void job_on_deadline(struct timer *t)
{
	client_cancel(
		&container_of(t, struct controller_job, deadline)->operation);
}

static void job_on_reply(struct cluster_call *call, int code, const void *reply)
{
	struct controller_job *j =
		container_of(call, struct controller_job, operation);

	loop_timer_stop(&j->deadline);
	j->step(j, code, reply);
}

void controller_job_run(struct controller_job *j,
			struct client_operation operation,
			controller_step_fn step)
{
	const uint64_t now_ms = loop_now_ms(j->loop);

	j->step = step;
	loop_timer_start(j->loop, &j->deadline,
			 j->deadline_ms > now_ms ? j->deadline_ms - now_ms : 0,
			 job_on_deadline);
	client_run(csi_token_client_get(j->client), &j->operation, operation,
		   job_on_reply);
}

struct client_operation controller_set_quota(const char *path, uint64_t bytes)
{
	return client_set_rule(&(struct client_rule){
		.path = path, .given = GIVEN_QUOTA, .rules.quota = bytes });
}

/* ---- finding the volume ---- */

static void job_read_marker(struct controller_job *j, const struct xattr *x)
{
	struct found_volume *v = &j->volume;

	if (x->name.len != strlen(VOLUME_MARKER_NAME) ||
	    memcmp(x->name.ptr, VOLUME_MARKER_NAME, x->name.len) != 0 ||
	    !x->value.len || x->value.len >= sizeof(v->marker))
		return;
	memcpy(v->marker, x->value.ptr, x->value.len);
	if (volume_marker_read(v->marker, j->id, &v->delete_data))
		v->presence = VOLUME_PROVISIONED;
}

static void job_on_xattrs(struct controller_job *j, int code, const void *reply)
{
	const struct xattrs_reply *r = reply;

	if (code == -ESTALE) {
		controller_job_find(j);
		return;
	}
	if (code) {
		controller_job_fail_to(j, "read its directory", code);
		return;
	}
	for (size_t i = 0; i < r->xattrs.n; i++)
		job_read_marker(j, &r->xattrs.at[i]);
	j->found(j);
}

static void job_on_stat(struct controller_job *j, int code, const void *reply)
{
	const struct stat_reply *r = reply;

	if (code && code != -ENOENT && code != -ENOTDIR) {
		controller_job_fail_to(j, "look up its directory", code);
		return;
	}
	/* The masters report a path outside the token's as missing. */
	if (!csi_token_client_is_above(j->client, j->id)) {
		controller_job_fail(j, GRPC_PERMISSION_DENIED,
				    "it is not below the paths of the token: "
				    "use one from `acached admin token create "
				    "--role provisioner --path PARENT`");
		return;
	}
	j->volume = (struct found_volume){ .presence = code ? VOLUME_MISSING
							    : VOLUME_FOREIGN };
	if (code || !S_ISDIR(r->attr.mode)) {
		j->found(j);
		return;
	}
	j->volume.directory = r->attr.id;
	j->volume.quota = r->rules.quota_dir == r->attr.id ? r->rules.quota : 0;
	controller_job_run(j, client_xattrs(r->attr.id), job_on_xattrs);
}

/* The leader's listing of the parent may be old. */
static void job_on_first_stat(struct controller_job *j, int code,
			      const void *reply)
{
	if (code == -ENOENT && j->checks_storage)
		controller_job_run(j, client_stat(j->id, true), job_on_stat);
	else
		job_on_stat(j, code, reply);
}

void controller_job_find(struct controller_job *j)
{
	controller_job_run(j, client_stat(j->id, false), job_on_first_stat);
}

void controller_job_start(struct controller_job *j, const struct csi_driver *d,
			  Csi__Pair *const *secrets, size_t n_secrets,
			  controller_found_fn found)
{
	const uint64_t remaining_ms = grpc_remaining_ms(j->call);
	const uint64_t ms =
		remaining_ms < JOB_MAX_MS ? remaining_ms : JOB_MAX_MS;
	struct err err = { 0 };
	char *token;
	int rv = csi_volume_token(secrets, n_secrets, &token, &err);

	j->loop = d->loop;
	j->found = found;
	j->deadline_ms = loop_now_ms(d->loop) + ms * 9 / 10;
	list_init(&j->deadline.link);
	/* The client gives up first, because it knows what it has waited for.
	 */
	if (!rv)
		rv = csi_token_client_open(&j->client, d->loop, d->env->config,
					   token, 1 + ms * 7 / 10, &err);
	csi_volume_token_free(token);
	if (!n_secrets)
		controller_job_fail(
			j, GRPC_INVALID_ARGUMENT,
			"the call has no token: put one from `acached admin "
			"token create --role provisioner --path PARENT` under "
			"the key \"token\" of a Secret, and name that in the "
			"StorageClass as the provisioner's and as the "
			"controller-expand Secret");
	else if (rv)
		controller_job_fail(j, GRPC_INVALID_ARGUMENT, "%s", err.msg);
	else
		controller_job_find(j);
}
