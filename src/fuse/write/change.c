/* Sends a FUSE request's change to the master, and applies the reply to the
 * name cache. */
#include "fuse/write/change.h"

#include <errno.h>
#include <limits.h>
#include <stdlib.h>

#include "base/mem.h"
#include "fuse/coherence/stale_node.h"
#include "fuse/common/squash_rules.h"
#include "fuse/view/name_cache.h"
#include "fuse/write/writable.h"

/* The request waits for its own call, for an awaited_call, or for the writer of
 * its file. */
static void change_hurry(struct wait *w)
{
	struct request *r = container_of(w, struct request, wait);

	client_hurry(&r->call);
	if (!w->binding)
		writable_hurry(r->modules->writes, r->node, r);
}

struct request *change_new(fuse_req_t req, const struct request_ops *ops,
			   fuse_ino_t node, const char *text)
{
	struct request *r = request_new(req, ops, node, text);

	r->unique = session_unique(req, &r->resent);
	r->drops_privileges = session_drops_privileges(req);
	r->wait.steadfast = true;
	r->wait.hurry = change_hurry;
	return r;
}

struct client_at change_at(const struct request *r)
{
	return (struct client_at){ request_id(r), "" };
}

static const struct applied *applied_of(const struct request *r,
					const void *reply)
{
	switch (r->change) {
	case MASTER_CALL_create:
		return &((const struct create_reply *)reply)->applied;
	case MASTER_CALL_rename:
		return &((const struct rename_reply *)reply)->applied;
	case MASTER_CALL_link:
		return &((const struct link_reply *)reply)->applied;
	case MASTER_CALL_remove:
		return &((const struct remove_reply *)reply)->applied;
	case MASTER_CALL_set_attr:
		return &((const struct set_attr_reply *)reply)->applied;
	default:
		assert(r->change == MASTER_CALL_set_xattr);
		return &((const struct set_xattr_reply *)reply)->applied;
	}
}

/* Leases do not report our own changes.  So if the outcome of one is unknown,
 * everything that is cached must be invalidated. */
static void on_changed(struct request *r, int code, const void *reply)
{
	r->wait.binding = false;
	if (!code)
		r->stamp = name_cache_apply(r->view, applied_of(r, reply));
	else if (!r->call.heard)
		leases_invalidate_all(r->view->leases);
}

/* The change may remove or replace the file with that name.  Leases do not
 * report our own changes, and the reply would come too late for its readers. */
static void announce_readers(struct coherence *coherence,
			     const struct path_at *at)
{
	struct known_name room;
	const struct known_name *k =
		names_get(&coherence->view->names, at->dir, at->path.ptr,
			  at->path.len, &room);

	if (k && k->attr.id)
		stale_announce_readers(coherence, k->attr.id);
}

static void change_send(struct request *r, struct client_operation change,
			struct origin origin)
{
	r->change = change.method->number;
	if (r->change == MASTER_CALL_remove)
		announce_readers(r->modules->coherence,
				 &change.request.remove.at);
	else if (r->change == MASTER_CALL_rename)
		announce_readers(r->modules->coherence,
				 &change.request.rename.to);
	change = client_change_for(change, fuse_req_ctx(r->req)->uid);
	r->changed = on_changed;
	r->wait.binding = true;
	request_call(r,
		     client_change_as(change, r->env->lease_session, origin));
}

void change_call(struct request *r, struct client_operation change)
{
	struct origin origin;

	session_origin(r->req, r->unique, &origin);
	change_send(r, change, origin);
}

void change_call_again(struct request *r, struct client_operation change)
{
	change_send(r, change, (struct origin){ 0 });
}

bool change_is_by_member(const struct request *r, uint32_t gid)
{
	const struct fuse_ctx *who = fuse_req_ctx(r->req);
	gid_t *groups;
	bool member = false;
	int n;

	if (r->env->o.root_squash && (who->uid == 0 || who->uid == NOBODY))
		return gid == NOBODY;
	if (who->gid == gid)
		return true;
	groups = mem_array(NGROUPS_MAX, sizeof(*groups));
	n = fuse_req_getgroups(r->req, NGROUPS_MAX, groups);
	while (n-- > 0 && !member)
		member = groups[n] == gid;
	free(groups);
	return member;
}

bool change_may_keep_group_id(const struct request *r, uint32_t gid)
{
	return (fuse_req_ctx(r->req)->uid == 0 && !r->env->o.root_squash) ||
	       change_is_by_member(r, gid);
}
