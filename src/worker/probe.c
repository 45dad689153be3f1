/*
 * Serves the `worker_probe` call, which checks that this worker can reach a
 * mount's storage by listing one entry.
 *
 * An error in opening or listing the storage becomes the reply.  The caller may
 * cancel at any time.
 */

#include <stdlib.h>

#include "base/mem.h"
#include "worker/state.h"

enum { PROBE_ATTEMPTS = 4 }; /* few, since a user is waiting at a terminal */

struct probe {
	struct rpc_call *call;
	struct mount_wait wait;
	struct open_mount *mount; /* NULL until the listing has begun */
	struct ufs_req list;
};

static void on_probe_cancel(void *owner)
{
	struct probe *p = owner;

	if (p->mount)
		p->mount->ufs->ops->cancel(p->mount->ufs, &p->list);
}

static void on_probe_listed(struct ufs_req *list, ssize_t rv)
{
	struct probe *p = container_of(list, struct probe, list);
	const struct worker_probe_reply reply = { !list->n_entries &&
						  !list->more };

	/* First, since the last reply may complete a shutdown. */
	mount_put(p->mount);
	if (rv < 0)
		rpc_fail_err(p->call, (int)rv, &list->err);
	else
		rpc_reply(p->call, &reply);
	ufs_req_close(list);
	free(p);
}

static void on_probe_mount(struct mount_wait *wait, struct open_mount *m,
			   int code, const struct err *err)
{
	struct probe *p = container_of(wait, struct probe, wait);

	if (!m) {
		rpc_fail_err(p->call, code, err);
		free(p);
		return;
	}
	p->mount = m;
	p->list = (struct ufs_req){ .path = "",
				    .attempts = PROBE_ATTEMPTS,
				    .limit = 1 };
	m->ufs->ops->list(m->ufs, &p->list, on_probe_listed);
}

void serve_worker_probe(void *role, struct rpc_call *call, const void *request)
{
	const struct worker_probe_request *req = request;
	struct probe *p = mem_alloc(sizeof(*p));
	struct worker *w = role;

	p->call = call;
	p->wait.done = on_probe_mount;
	rpc_call_on_cancel(call, on_probe_cancel, p);
	mount_get_current(&w->mounts, &p->wait, req->mount);
}
