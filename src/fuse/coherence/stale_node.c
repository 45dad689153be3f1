/* Chooses between ESTALE and the last known attributes for a node that the
 * master no longer has. */
#include "fuse/coherence/stale_node.h"

#include <errno.h>

#include "fuse/coherence/intent.h"
#include "fuse/coherence/tail.h"

/* A re-created cluster also refuses the connection with ESTALE. */
bool stale_is_reported(const struct request *r, int code)
{
	return code == -ESTALE && r->call.heard && r->view->leases;
}

/* The flags of an open file are lost when the fuse process restarts. */
static bool stale_is_handled(const struct coherence *coherence, fuse_ino_t node,
			     struct attr *last)
{
	if (!coherence->view->leases || node == FUSE_ROOT_ID ||
	    !view_known_node(coherence->view, node, last))
		return false;
	return (last->flags & ATTR_WRITABLE) || S_ISDIR(last->mode) ||
	       (coherence->env->o.writable &&
		open_files_get(&coherence->view->open, node));
}

static bool stale_refuse(fuse_req_t req, fuse_ino_t node)
{
	return retry_refuse(&coherence_of(req)->retries, fuse_req_ctx(req)->pid,
			    node);
}

/* The kernel does not retry a call on a descriptor, and fstat(2) and fchmod(2)
 * look like stat(2) and chmod(2) to us. */
static bool stale_is_open(const struct coherence *coherence, fuse_ino_t node)
{
	const struct node *n = nodes_get(&coherence->view->nodes, node);

	return open_files_count(&coherence->view->open, node).all ||
	       (n && n->write_handle) ||
	       view_dir_is_open(coherence->view, node);
}

/* If the kernel has not cached the name, the node has come from a lookup in the
 * same system call, or from a descriptor that we do not know (O_PATH, the
 * working directory). */
bool stale_must_serve(fuse_req_t req, fuse_ino_t node)
{
	struct coherence *coherence = coherence_of(req);
	const uint64_t id = view_id(coherence->view, node);
	struct attr last;

	if (!stale_is_handled(coherence, node, &last))
		return false;
	leases_invalidate(coherence->view->leases, id);
	return stale_is_open(coherence, node) ||
	       !leases_ttl_is_running(coherence->view->leases, id) ||
	       !stale_refuse(req, node);
}

void stale_announce_readers(struct coherence *coherence, uint64_t id)
{
	const struct node *n = nodes_of_version(&coherence->view->nodes, id);
	const fuse_ino_t node = n ? n->s.id : id;
	struct attr a;

	if ((open_files_count(&coherence->view->open, node).all ||
	     retry_has_found(&coherence->retries, node)) &&
	    !(n && node_was_emptied(n)) &&
	    stale_is_handled(coherence, node, &a) && a.id == id &&
	    S_ISREG(a.mode) && a.length)
		client_opened(coherence->env->client,
			      &(struct client_file){ id, a.length }, 1);
}

bool stale_refuses_open(fuse_req_t req, fuse_ino_t node)
{
	struct coherence *coherence = coherence_of(req);
	const uint64_t id = view_id(coherence->view, node);
	struct known_name room;
	const struct known_name *k =
		names_get_id(&coherence->view->names, id, &room);

	return coherence->view->leases && k &&
	       (k->attr.flags & ATTR_WRITABLE) &&
	       leases_changed_since(coherence->view->leases, id, k->stamp) &&
	       stale_refuse(req, node);
}

bool stale_replace_node(fuse_req_t req, fuse_ino_t node)
{
	struct fs_view *view = coherence_of(req)->view;
	struct nodes *nodes = &view->nodes;
	struct node *bound, *fresh;
	struct attr a;

	if (!nodes->table || !view_known(view, view_id(view, node), &a))
		return false;
	bound = nodes_of_file(nodes, attr_ino(&a));
	if (bound &&
	    (bound->s.id != node || bound->write_handle || bound->s.memory))
		return stale_refuse(req, node);
	fresh = nodes_add(nodes, 0, &a);
	if (!fresh)
		return false;
	if (bound) /* It is open, so the table has kept it. */
		nodes_bind(nodes, bound, false);
	nodes_bind(nodes, fresh, true);
	return stale_refuse(req, node);
}

/* `live` is the file's latest version, or NULL if the master has none. */
static void stale_reply_attr(struct request *r, const struct attr *live,
			     bool unlinked)
{
	struct attr last, a;
	struct stat st;

	if (!view_known_node(r->view, r->node, &last)) {
		fuse_reply_err(r->req, ESTALE);
		return;
	}
	a = live ? *live : last;
	a.id = last.id;
	a.ino = attr_ino(&last);
	a.length = last.length;
	a.mtime_ns = last.mtime_ns;
	a.ctime_ns = last.ctime_ns;
	coherence_stat_node(r->req, r->node, &a, &st);
	if (unlinked)
		st.st_nlink = 0;
	coherence_reply_stat(r->req, r->node, &st, 0);
}

static void stale_probe_answer(struct request *r, const void *reply)
{
	stale_reply_attr(r, &((const struct plan_write_reply *)reply)->attr,
			 false);
}

/* A file that its storage has replaced (ERR_CHANGED) has no name either, but
 * its writer must get an error from the commit. */
static void stale_probe_fail(struct request *r, int code)
{
	const bool removed = stale_is_reported(r, code);

	if (removed && nodes_get(&r->view->nodes, r->node))
		stale_unlinked_node(r->modules->coherence, r->node);
	stale_reply_attr(r, NULL, removed || code == ERR_CHANGED);
}

/* Whether a cached name may have led to the node.  That is so even if the TTL
 * should have expired, because the kernel may have started it late. */
static bool stale_name_may_linger(const struct request *r)
{
	return !stale_is_open(r->modules->coherence, r->node) &&
	       leases_ttl_may_linger(r->view->leases, request_id(r));
}

/* Any call that is not known to be fstat is sent back to its lookup.  That is
 * not safe for a directory: a path from a removed working directory may lead
 * through several stale ones, and the kernel retries only once.  Nor is it for
 * a pipe, which may be open without our knowledge. */
static bool stale_refuses_getattr(struct request *r, const struct attr *last,
				  enum intent intent)
{
	if (intent == INTENT_FSTAT)
		return false;
	if (S_ISDIR(last->mode) || S_ISFIFO(last->mode) ||
	    !stale_name_may_linger(r))
		return !stale_must_serve(r->req, r->node);
	leases_invalidate(r->view->leases, request_id(r));
	return stale_refuse(r->req, r->node);
}

/* A commit also makes a version id stale, so ask for the file by its ino. */
bool stale_getattr(struct request *r)
{
	static const struct request_ops probe = { "getattr", NULL,
						  stale_probe_answer,
						  stale_probe_fail };
	enum intent intent = INTENT_OTHER;
	struct attr last;

	tail_watch(r->modules->coherence, r->node);
	if (!stale_is_handled(r->modules->coherence, r->node, &last))
		return false;
	if (stale_name_may_linger(r))
		intent = intent_of_getattr(fuse_req_ctx(r->req)->pid,
					   attr_ino(&last));
	if (intent == INTENT_RUNNING && ++r->asked < INTENT_MAX_TRIES) {
		r->ops->ask(r);
	} else if (stale_refuses_getattr(r, &last, intent)) {
		fuse_reply_err(r->req, ESTALE);
	} else if (!S_ISREG(last.mode)) {
		stale_reply_attr(r, NULL, true);
	} else {
		r->ops = &probe;
		request_call(r, client_plan_write(attr_ino(&last)));
	}
	return true;
}

struct node *stale_unlinked_node(struct coherence *coherence, fuse_ino_t node)
{
	struct node *n = nodes_get(&coherence->view->nodes, node);
	struct attr last;

	if (!n && view_known(coherence->view, node, &last))
		n = nodes_add(&coherence->view->nodes, node, &last);
	if (n) {
		node_mark_removed(n);
		nodes_save(&coherence->view->nodes, n);
	}
	return n;
}

void stale_fail_in(struct request *r, fuse_ino_t dir, int code)
{
	if (stale_is_reported(r, code) && !stale_refuse(r->req, dir))
		code = -ENOENT;
	fs_reply_error(r->req, dir, r->ops->name, code, &r->call.err);
}
