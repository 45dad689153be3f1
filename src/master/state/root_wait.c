/* Delays calls until --ufs is mounted (root_wait.h). */
#include "master/state/root_wait.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/path.h"
#include "master/state/state.h"

#define LOG_MODULE "master"
#include "runtime/report/log.h"

struct root_call {
	struct list link;
	struct rpc_call *call;
	const void *request;
	rpc_handler handler;
};

void root_wait_init(struct master *m)
{
	m->root_wait.over = !m->o.root_uri;
	list_init(&m->root_wait.calls);
	list_init(&m->root_wait.resume.link);
}

static bool root_is_mounted(const struct master *m)
{
	const struct namespace *ns = journal_namespace(m->journal);
	const size_t len = path_trimmed(m->o.root_uri, strlen(m->o.root_uri));
	struct mount_view mount;
	struct inode_view root;

	/* An administrator may have unmounted it since the first start. */
	if (m->o.restarted)
		return namespace_has_had_mount(ns);
	return !namespace_get(ns, NAMESPACE_ROOT, &root) && root.mount &&
	       !namespace_mount(ns, root.mount, &mount) &&
	       path_trimmed(mount.uri.ptr, mount.uri.len) == len &&
	       memcmp(mount.uri.ptr, m->o.root_uri, len) == 0;
}

static void on_root_mounted(struct timer *t)
{
	root_wait_resume(container_of(t, struct master, root_wait.resume));
}

/* Before the master serves, it replays mounts that may be gone by now. */
void root_wait_update(struct master *m)
{
	struct root_wait *w = &m->root_wait;

	if (w->over || !m->serves || !root_is_mounted(m))
		return;
	w->over = true;
	if (!list_empty(&w->calls))
		loop_timer_start(m->o.loop, &w->resume, 0, on_root_mounted);
}

/* The other calls name no entry, or need an id from one of these. */
static bool call_needs_root(unsigned number, const void *request)
{
	switch (number) {
	case MASTER_CALL_mount:
		return ((const struct mount_request *)request)->path.len > 1;
	case MASTER_CALL_check:
	case MASTER_CALL_create:
	case MASTER_CALL_free:
	case MASTER_CALL_getattr:
	case MASTER_CALL_join:
	case MASTER_CALL_link:
	case MASTER_CALL_list:
	case MASTER_CALL_lookup:
	case MASTER_CALL_remove:
	case MASTER_CALL_rename:
	case MASTER_CALL_rename_if:
	case MASTER_CALL_set_attr:
	case MASTER_CALL_set_rule:
	case MASTER_CALL_set_xattr:
	case MASTER_CALL_share_page:
	case MASTER_CALL_stat:
	case MASTER_CALL_submit_job:
	case MASTER_CALL_submit_list:
	case MASTER_CALL_usage:
		return true;
	default:
		return false;
	}
}

bool root_wait_delays(struct master *m, unsigned number, struct rpc_call *call,
		      const void *request, rpc_handler handler)
{
	struct root_call *c;

	if (m->root_wait.over || !call_needs_root(number, request))
		return false;
	if (list_empty(&m->root_wait.calls))
		log_info("delaying requests until --ufs is mounted", "uri=%s",
			 m->o.root_uri);
	c = mem_alloc(sizeof(*c));
	c->call = call;
	c->request = request;
	c->handler = handler;
	list_push_back(&m->root_wait.calls, &c->link);
	return true;
}

void root_wait_resume(struct master *m)
{
	struct list *link;

	loop_timer_stop(&m->root_wait.resume);
	while ((link = list_pop_front(&m->root_wait.calls))) {
		struct root_call *c = list_entry(link, struct root_call, link);

		c->handler(m, c->call, c->request);
		free(c);
	}
}
