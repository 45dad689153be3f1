/* Implements coherence.h. */
#include "fuse/coherence/coherence.h"

#include <fcntl.h>

#include "base/mem.h"
#include "base/time_ns.h"
#include "fuse/coherence/page_cache.h"
#include "fuse/coherence/stale_node.h"
#include "fuse/coherence/tail.h"
#include "fuse/view/moved_dirs.h"
#include "fuse/view/moved_files.h"
#include "runtime/system/clock.h"

/* A descriptor with passthrough can never see what is written later.  A file
 * that was written this recently is likely to be written again. */
#define YOUNG_NS (10 * TIME_NS_S)
/* An entry is new for so long after its last change. */
#define NEW_NS (30 * TIME_NS_S)

void coherence_init(struct coherence *coherence, struct fs_view *view,
		    bool successor)
{
	*coherence = (struct coherence){ .env = view->env,
					 .view = view,
					 .root_is_new = !successor };
	retries_init(&coherence->retries, view->env->loop);
}

void coherence_start(struct coherence *coherence)
{
	pages_init(coherence);
	tails_start(coherence);
}

/*
 * The kernel needs the attributes for the next use of the entry.  For one that
 * is gone it gets ESTALE then, and looks the name up again.
 *
 * Names are not taken from it: that waits for the lock of their directory,
 * which a lookup may hold that waits for us, and a process that waits there
 * cannot be killed and replaced.
 */
bool coherence_note_change(struct coherence *coherence, uint64_t id)
{
	const struct node *n = nodes_of_version(&coherence->view->nodes, id);
	const bool expired =
		(coherence->root_is_new && id == coherence->view->root) ||
		session_expire_attrs(coherence->env->device,
				     view_node(coherence->view, id));

	if (!n || !n->write_handle) /* Otherwise see write/own_copy.h. */
		stale_announce_readers(coherence, id);
	tail_watch(coherence, id);
	if (n) {
		tail_watch(coherence, n->s.id);
		pages_note_expiry(coherence, n->s.id);
	}
	if (n && n->s.id != id)
		return session_expire_attrs(coherence->env->device, n->s.id);
	return expired;
}

/* ---- entries and attributes ---- */

static void stat_node(fuse_req_t req, struct node *n, struct stat *st)
{
	struct coherence *coherence = coherence_of(req);
	const struct attr a = node_attr(n);

	view_fill_stat(coherence->view, &a, st);
	n->seen_ctime_ns = n->s.ctime_ns;
	if (node_is_removed(n))
		st->st_nlink = 0;
	pages_before_attrs(coherence, n, fuse_req_ctx(req)->pid);
}

void coherence_stat_node(fuse_req_t req, fuse_ino_t node, const struct attr *a,
			 struct stat *st)
{
	struct coherence *coherence = coherence_of(req);
	struct node *n = nodes_get(&coherence->view->nodes, node);

	if (n) {
		nodes_update(&coherence->view->nodes, n, a);
		stat_node(req, n, st);
	} else {
		view_stat(coherence->view, a, st);
	}
}

/* As nodes_resolve().  A writer that was sent to look the name up again must
 * find the node that was bound for it, so that one takes the new version even
 * if readers have it open. */
static struct node *resolve_node(struct coherence *coherence,
				 const struct attr *a)
{
	struct node *n = nodes_of_file(&coherence->view->nodes, attr_ino(a));

	if (n && a->id > n->s.version && !n->write_handle &&
	    retry_expects_writer(&coherence->retries, n->s.ino) &&
	    !view_has_backing(coherence->view, n->s.id)) {
		nodes_adopt(&coherence->view->nodes, n, a);
		nodes_save(&coherence->view->nodes, n);
		pages_drop(coherence, n, NULL, NULL);
	}
	return nodes_resolve(&coherence->view->nodes, a);
}

void coherence_reserve_node(struct coherence *coherence, pid_t thread,
			    const struct attr *a)
{
	struct node *n = resolve_node(coherence, a);

	if (view_has_backing(coherence->view, n ? n->s.id : a->id)) {
		if (n)
			nodes_bind(&coherence->view->nodes, n, false);
		n = nodes_add(&coherence->view->nodes, 0, a);
	} else if (!n) {
		n = nodes_add(&coherence->view->nodes, a->id, a);
	}
	if (n && !node_is_removed(n))
		nodes_bind(&coherence->view->nodes, n, true);
	retry_expect_writer(&coherence->retries, thread, attr_ino(a));
}

/* The clocks of the hosts may differ either way. */
static bool is_new(const struct attr *a)
{
	const uint64_t ctime_ns = a->ctime_ns ? a->ctime_ns : a->mtime_ns;

	return clock_wall_ns() + NEW_NS - ctime_ns < 2 * NEW_NS;
}

/* Another host's commit, rename or removal waits until the kernel has forgotten
 * the name.  So where one is likely, the kernel asks us at each use.  Many
 * paths lead through a directory, so a change beside it is no reason. */
static bool may_cache_name(struct coherence *coherence, uint64_t dir,
			   const struct attr *a)
{
	struct leases *leases = coherence->view->leases;

	if (coherence->env->o.root_squash) /* root_squash.h */
		return false;
	if (!(a->flags & ATTR_WRITABLE))
		return true;
	return !(is_new(a) && leases_on_probation(leases, a->id)) &&
	       (S_ISDIR(a->mode) || !leases_dir_is_contended(leases, dir));
}

/* Returns the entry of the node that `name` leads to, or NULL if it has none.
 * Readers of a node that the file leaves go on following appends. */
static struct node *name_node(struct coherence *coherence, uint64_t dir,
			      const char *name, const struct attr *a,
			      bool *is_only_name)
{
	struct node *n = S_ISREG(a->mode) ? resolve_node(coherence, a) : NULL;
	const fuse_ino_t before = n ? n->s.id : a->id;
	struct node *bound;

	*is_only_name = moved_files_note(coherence->view, dir, name, a);
	bound = nodes_of_file(&coherence->view->nodes, attr_ino(a));
	if (!S_ISREG(a->mode) || !bound || bound->s.id == before)
		return n;
	tail_watch(coherence, before);
	return bound;
}

void coherence_entry(fuse_req_t req, uint64_t dir, const char *name,
		     const struct attr *a, struct lease_stamp stamp,
		     struct fuse_entry_param *e)
{
	struct coherence *coherence = coherence_of(req);
	bool is_only_name;
	struct node *n = name_node(coherence, dir, name, a, &is_only_name);
	const bool lent = is_only_name && may_cache_name(coherence, dir, a);
	uint64_t ms = 0;

	coherence->root_is_new = false;
	if (!n || n->s.version == a->id)
		ms = lent ? leases_issue_ttl(coherence->view->leases, a->id,
					     stamp)
			  : leases_issue_attr_ttl(coherence->view->leases,
						  a->id, stamp);
	*e = (struct fuse_entry_param){
		.ino = n ? n->s.id : a->id,
		.attr_timeout = (double)ms / 1000,
		.entry_timeout = lent ? (double)ms / 1000 : 0,
	};
	if (moved_dirs_is_overdue(coherence->view, e->ino) ||
	    (a->flags & ATTR_TIME_PENDING)) /* A GETATTR will settle it. */
		e->attr_timeout = 0;
	if (n)
		stat_node(req, n, &e->attr);
	else
		view_stat(coherence->view, a, &e->attr);
}

/* Whether the names of the version lead to this node.  The kernel learns of
 * changes only for that one, and not for a node that was left to readers. */
static bool is_named_node(const struct coherence *coherence, fuse_ino_t node,
			  uint64_t id)
{
	const struct node *bound =
		nodes_of_version(&coherence->view->nodes, id);

	return node == (bound ? bound->s.id : view_node(coherence->view, id));
}

static double issue_attr_ttl_s(struct coherence *coherence, fuse_ino_t node,
			       const struct attr *a, struct lease_stamp stamp)
{
	uint64_t ms = 0;

	if (a->id == view_id(coherence->view, node) &&
	    is_named_node(coherence, node, a->id) && !coherence->root_is_new &&
	    !moved_dirs_is_overdue(coherence->view, node) &&
	    !(a->flags & ATTR_TIME_PENDING))
		ms = a->flags & ATTR_WRITABLE
			     ? leases_issue_attr_ttl(coherence->view->leases,
						     a->id, stamp)
			     : leases_issue_ttl(coherence->view->leases, a->id,
						stamp);
	return (double)ms / 1000;
}

static void stat_await_pages(struct request *r)
{
	r->wait.steadfast = true;
	pages_raise_size(r->modules->coherence, r->node, request_go_on,
			 request_hold(r));
}

/* Only the program gets these attributes; the kernel ignores them. */
static void stat_answer(struct request *r, const void *)
{
	fuse_reply_attr(r->req, r->more, 0);
}

void coherence_reply_stat(fuse_req_t req, fuse_ino_t node,
			  const struct stat *st, double ttl_s)
{
	static const struct request_ops ops = { "getattr", stat_await_pages,
						stat_answer, NULL };
	struct request *r;

	if (!pages_size_lags(coherence_of(req), node, fuse_req_ctx(req)->pid)) {
		fuse_reply_attr(req, st, ttl_s);
		return;
	}
	r = request_new(req, &ops, node, NULL);
	r->more = mem_copy(st, sizeof(*st));
	request_start(r);
}

void coherence_reply_attr(fuse_req_t req, fuse_ino_t node, const struct attr *a,
			  struct lease_stamp stamp)
{
	struct stat st;

	coherence_stat_node(req, node, a, &st);
	coherence_reply_stat(
		req, node, &st,
		issue_attr_ttl_s(coherence_of(req), node, a, stamp));
}

void coherence_reply_setattr(fuse_req_t req, fuse_ino_t node,
			     const struct attr *a, struct lease_stamp stamp)
{
	struct stat st;

	coherence_stat_node(req, node, a, &st);
	fuse_reply_attr(req, &st,
			issue_attr_ttl_s(coherence_of(req), node, a, stamp));
}

/* ---- opens ---- */

static bool is_young(const struct coherence *coherence, const struct attr *a)
{
	return coherence->env->o.writable && (a->flags & ATTR_WRITABLE) &&
	       (a->mode & 0222) &&
	       clock_wall_ns() + YOUNG_NS - a->mtime_ns < 2 * YOUNG_NS;
}

struct open_mode coherence_open(struct coherence *coherence, fuse_ino_t node,
				const struct attr *a, pid_t thread)
{
	const struct node *n = nodes_get(&coherence->view->nodes, node);
	struct open_mode o = { 0 };
	struct attr latest;
	const bool follows =
		coherence->tails &&
		view_known(coherence->view, view_id(coherence->view, node),
			   &latest);
	const bool grows = follows && tail_is_growing(&latest);
	const bool empty =
		follows && !latest.length && (latest.flags & ATTR_WRITABLE);

	retry_end(&coherence->retries, thread);
	o.not_first = grows || is_young(coherence, a) ||
		      retry_expects_writer(&coherence->retries, attr_ino(a));
	/* A cached read is not safe while the size changes (page_cache.h). */
	o.direct = (grows && !tail_looks_complete(&latest)) || empty ||
		   open_files_count(&coherence->view->open, node).writers;
	if (n) {
		o.never = n->write_handle != NULL;
		o.not_first |= loop_now_ms(coherence->env->loop) <
			       n->writer_expected_until_ms;
		o.pages_outdated = node_has_outdated_pages(n);
	}
	return o;
}

/* A write-only descriptor can be neither read nor mapped.  A synchronous append
 * must arrive in one request, so it is direct even where that is a risk for
 * reads through the same descriptor. */
bool coherence_writes_direct(fuse_req_t req, int flags)
{
	return session_direct_is_safe(req) || (flags & O_ACCMODE) == O_WRONLY ||
	       ((flags & O_APPEND) && (flags & O_DSYNC));
}
