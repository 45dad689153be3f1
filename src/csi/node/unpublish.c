/*
 * Serves NodeUnpublishVolume.
 *
 * It needs neither the cluster nor a working mountpoint, and runs to its end
 * even if the call is cancelled.  If this was a mountpoint's last volume, the
 * answer waits briefly for the mountpoint to stop.
 */
#include <errno.h>
#include <stdlib.h>

#include "base/mem.h"
#include "csi/node/service.h"
#include "csi/node/target.h"

#define LOG_MODULE "csi"
#include "runtime/report/log.h"

#define STOP_WAIT_MS 2000

struct unpublish {
	struct node_change change;
	struct grpc_call *call;
	struct task task;
	struct sweeper_wait wait;
	struct err err;
};

static void unpublish_free(struct unpublish *u)
{
	node_change_end(&u->change);
	free(u->change.target);
	free(u);
}

static ssize_t unpublish_unmount(struct task *t)
{
	struct unpublish *u = container_of(t, struct unpublish, task);

	return target_unpublish(u->change.target, &u->err);
}

static void unpublish_on_swept(struct sweeper_wait *w)
{
	struct unpublish *u = container_of(w, struct unpublish, wait);

	grpc_reply(u->call, NULL);
	unpublish_free(u);
}

static void unpublish_on_unmounted(struct task *t)
{
	struct unpublish *u = container_of(t, struct unpublish, task);

	if (t->status) {
		grpc_fail(u->call,
			  t->status == -EAGAIN ? GRPC_ABORTED : GRPC_INTERNAL,
			  "%s", u->err.msg);
		unpublish_free(u);
		return;
	}
	log_info("volume unpublished", "target=%s", u->change.target);
	sweeper_run(u->change.service->sweeper, &u->wait, STOP_WAIT_MS,
		    unpublish_on_swept);
}

static void unpublish_run(struct node_change *c)
{
	struct unpublish *u = container_of(c, struct unpublish, change);

	workpool_submit(c->service->pool, c->service->driver->loop, &u->task,
			unpublish_unmount, unpublish_on_unmounted);
}

void node_serve_unpublish(void *service, struct grpc_call *call,
			  const void *request)
{
	const Csi__NodeUnpublishVolumeRequest *req = request;
	char *target = node_check_request(
		call, req->volume_id, req->target_path, GRPC_INVALID_ARGUMENT);
	struct unpublish *u;

	if (!target)
		return;
	u = mem_alloc(sizeof(*u));
	u->call = call;
	u->change = (struct node_change){ .service = service,
					  .target = target,
					  .run = unpublish_run };
	node_change_begin(&u->change);
}
