/*
 * Serves NodePublishVolume.
 *
 * It inspects the target.  If the volume is there already, it answers without
 * the cluster, because the kubelet repeats the call for running pods when it
 * restarts.  Otherwise it gets a mountpoint, which checks the token and the
 * path, makes sure that the mountpoint answers, and binds it at the target.
 *
 * Only the last step changes the target.  Before it, a cancellation or an
 * unpublish ends the call at once, and the step in progress ends unobserved.
 */
#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "csi/common/volume.h"
#include "csi/node/preload.h"
#include "csi/node/service.h"
#include "csi/node/target.h"
#include "runtime/loop/timeout.h"

#define LOG_MODULE "csi"
#include "runtime/report/log.h"

/* A lost connection fails at once. */
#define PROBE_TARGET_MS     timeout_scaled(1000)
#define PROBE_MOUNTPOINT_MS timeout_scaled(15000)

enum publish_state {
	PUBLISH_QUEUED,
	PUBLISH_PREPARING,
	PUBLISH_BINDING,
	PUBLISH_ABANDONED, /* answered, but a step is still in progress */
};

struct publish {
	struct node_change change;
	struct grpc_call *call;
	enum publish_state state;
	struct csi_volume volume;
	char *token;
	const char *tenant; /* in the request, so valid until the answer */
	char *point;        /* source.point */
	struct target found;
	struct target_source source;
	struct err err;

	struct task task;
	struct probe probe;
	struct csi_mountpoint_request ensure;
	struct sweeper_hold hold;
};

static void publish_free(struct publish *p)
{
	node_change_end(&p->change);
	sweeper_release(&p->hold);
	csi_volume_close(&p->volume);
	csi_volume_token_free(p->token);
	free(p->change.target);
	free(p->point);
	free(p);
}

/* A failure's message is in p->err.  The kubelet shows it in a pod event. */
static void publish_finish(struct publish *p, enum grpc_code code)
{
	if (code == GRPC_OK)
		grpc_reply(p->call, NULL);
	else
		grpc_fail(p->call, code, "%s", p->err.msg);
	publish_free(p);
}

static enum grpc_code publish_code_of(int code)
{
	switch (code) {
	case -EINVAL:
		return GRPC_INVALID_ARGUMENT;
	case -EACCES:
		return GRPC_PERMISSION_DENIED;
	case -ENOENT:
	case -ENOTDIR:
		return GRPC_NOT_FOUND;
	case -EMFILE:
	case -ENOSPC:
		return GRPC_RESOURCE_EXHAUSTED;
	case -EAGAIN:
	case -ESHUTDOWN:
	case -ESTALE:
	case -ETIMEDOUT:
		return GRPC_UNAVAILABLE;
	default:
		return GRPC_INTERNAL;
	}
}

/* ---- giving up ---- */

static void publish_abandon(struct publish *p, enum grpc_code code,
			    const char *why)
{
	if (p->state != PUBLISH_QUEUED && p->state != PUBLISH_PREPARING)
		return;
	grpc_fail(p->call, code, "%s was not published: %s", p->change.target,
		  why);
	if (p->state == PUBLISH_QUEUED) {
		publish_free(p);
		return;
	}
	p->state = PUBLISH_ABANDONED;
	node_change_end(&p->change);
}

static void publish_on_cancel(void *arg)
{
	publish_abandon(arg, GRPC_CANCELLED, "the call was cancelled");
}

static void publish_supersede(struct node_change *c)
{
	publish_abandon(container_of(c, struct publish, change), GRPC_ABORTED,
			"a later call unpublishes it");
}

/* For the callback of each step but the last.  False: `p` is freed. */
static bool publish_goes_on(struct publish *p)
{
	if (p->state == PUBLISH_PREPARING)
		return true;
	assert(p->state == PUBLISH_ABANDONED);
	publish_free(p);
	return false;
}

/* ---- a new bind mount ---- */

static ssize_t publish_bind(struct task *t)
{
	struct publish *p = container_of(t, struct publish, task);
	const char *target = p->change.target;
	const int rv = p->found.state == TARGET_VOLUME
			       ? target_unpublish(target, &p->err)
			       : 0;

	return rv ? rv : target_publish(target, &p->source, &p->err);
}

static void publish_on_bound(struct task *t)
{
	struct publish *p = container_of(t, struct publish, task);
	const int code = (int)t->status;

	if (code == -ENOENT || code == -ENOTDIR) {
		publish_finish(p, GRPC_FAILED_PRECONDITION);
	} else if (code) {
		publish_finish(p, publish_code_of(code));
	} else {
		log_info("volume published", "target=%s path=%s read_only=%d",
			 p->change.target, p->volume.path, p->source.read_only);
		publish_finish(p, GRPC_OK);
	}
}

/* A container's start would hang or fail on a mountpoint that does not work. */
static void publish_on_mountpoint_probed(struct probe *probe, int code,
					 const struct statfs *)
{
	struct publish *p = container_of(probe, struct publish, probe);
	struct node_service *s = p->change.service;

	if (!publish_goes_on(p))
		return;
	if (code == -EACCES) {
		err_set(&p->err, code,
			"%s: the cluster refuses this node's mountpoint; put a "
			"new token into the volume's Secret",
			p->volume.path);
		publish_finish(p, GRPC_PERMISSION_DENIED);
	} else if (code) {
		err_set(&p->err, code,
			"%s: this node's mountpoint does not answer (%s); see "
			"the log of the driver's pod",
			p->volume.path, err_text(code));
		publish_finish(p, GRPC_UNAVAILABLE);
	} else {
		p->state = PUBLISH_BINDING;
		workpool_submit(s->pool, s->driver->loop, &p->task,
				publish_bind, publish_on_bound);
	}
}

static void publish_on_mountpoint(struct csi_mountpoint_request *r, int code,
				  const struct csi_mountpoint *m)
{
	struct publish *p = container_of(r, struct publish, ensure);
	struct node_service *s = p->change.service;

	if (!publish_goes_on(p))
		return;
	if (code) {
		p->err = r->err;
		publish_finish(p, publish_code_of(code));
		return;
	}
	sweeper_hold(s->sweeper, &p->hold, m->device);
	if (p->volume.preload)
		preload_start(s->driver, p->token, p->volume.path);
	p->source.point = p->point = mem_str(m->point);
	p->source.device = m->device;
	p->probe = (struct probe){ .path = p->point,
				   .device = m->device,
				   .timeout_ms = PROBE_MOUNTPOINT_MS };
	probe_start(&s->prober, &p->probe, publish_on_mountpoint_probed);
}

static void publish_get_mountpoint(struct publish *p)
{
	const struct csi_mountpoint_spec spec = {
		.token = p->token,
		.path = p->volume.path,
		.options = p->volume.options,
		.tenant = p->tenant,
	};

	csi_mountpoints_ensure(p->change.service->mountpoints, &p->ensure,
			       &spec, publish_on_mountpoint);
}

/* ---- an existing mount ---- */

/* The token may differ, since its Secret can change while the pod runs. */
static int publish_check_same(struct publish *p)
{
	const struct csi_mountpoint *m =
		node_find_mountpoint(p->change.service, p->found.device);
	const char *target = p->change.target;

	if (!m)
		return err_set(&p->err, -EEXIST,
			       "%s has a mountpoint that does not belong to "
			       "this driver: unmount it",
			       target);
	if (strcmp(m->path, p->volume.path) == 0 &&
	    strcmp(m->options, p->volume.options) == 0 &&
	    p->found.read_only == p->source.read_only)
		return 0;
	return err_set(&p->err, -EEXIST,
		       "%s already has the path %s, %s, with the options "
		       "\"%s\": recreate the pod to change its volume",
		       target, m->path,
		       p->found.read_only ? "read-only" : "writable",
		       m->options);
}

static void publish_on_target_probed(struct probe *probe, int code,
				     const struct statfs *)
{
	struct publish *p = container_of(probe, struct publish, probe);

	if (!publish_goes_on(p))
		return;
	if (probe_is_disconnected(code))
		publish_get_mountpoint(p);
	else
		publish_finish(p, publish_check_same(p) ? GRPC_ALREADY_EXISTS
							: GRPC_OK);
}

/* ---- the beginning ---- */

static ssize_t publish_inspect(struct task *t)
{
	struct publish *p = container_of(t, struct publish, task);

	return target_inspect(p->change.target, &p->found, &p->err);
}

static void publish_on_inspected(struct task *t)
{
	struct publish *p = container_of(t, struct publish, task);

	if (!publish_goes_on(p))
		return;
	if (t->status) {
		publish_finish(p, publish_code_of((int)t->status));
	} else if (p->found.state == TARGET_UNMOUNTED) {
		publish_get_mountpoint(p);
	} else if (p->found.state == TARGET_VOLUME) {
		p->probe = (struct probe){ .path = p->change.target,
					   .device = p->found.device,
					   .timeout_ms = PROBE_TARGET_MS };
		probe_start(&p->change.service->prober, &p->probe,
			    publish_on_target_probed);
	} else {
		err_set(&p->err, -EEXIST,
			"another file system is mounted at %s: unmount it",
			p->change.target);
		publish_finish(p, GRPC_ALREADY_EXISTS);
	}
}

static void publish_run(struct node_change *c)
{
	struct publish *p = container_of(c, struct publish, change);

	assert(p->state == PUBLISH_QUEUED);
	p->state = PUBLISH_PREPARING;
	workpool_submit(c->service->pool, c->service->driver->loop, &p->task,
			publish_inspect, publish_on_inspected);
}

static int publish_parse(struct publish *p,
			 const Csi__NodePublishVolumeRequest *req)
{
	int rv;

	if (!req->volume_capability)
		return err_set(&p->err, -EINVAL,
			       "the request has no volume capability");
	rv = csi_volume_parse(&p->volume, req->volume_context,
			      req->n_volume_context, req->volume_capability,
			      &p->err);
	/* The kubelet sets this, and overwrites an attribute of that name. */
	p->tenant = csi_pair_find(req->volume_context, req->n_volume_context,
				  "csi.storage.k8s.io/pod.namespace");
	p->source.read_only = req->readonly || p->volume.read_only;
	return rv ? rv
		  : csi_volume_token(req->secrets, req->n_secrets, &p->token,
				     &p->err);
}

void node_serve_publish(void *service, struct grpc_call *call,
			const void *request)
{
	const Csi__NodePublishVolumeRequest *req = request;
	char *target = node_check_request(
		call, req->volume_id, req->target_path, GRPC_INVALID_ARGUMENT);
	struct publish *p;

	if (!target)
		return;
	p = mem_alloc(sizeof(*p));
	p->call = call;
	p->change = (struct node_change){ .service = service,
					  .target = target,
					  .run = publish_run,
					  .supersede = publish_supersede };
	list_init(&p->change.link);
	list_init(&p->hold.link);
	if (publish_parse(p, req)) {
		publish_finish(p, GRPC_INVALID_ARGUMENT);
		return;
	}
	grpc_on_cancel(call, publish_on_cancel, p);
	node_change_begin(&p->change);
}
