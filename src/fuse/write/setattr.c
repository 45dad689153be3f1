/*
 * The handler for SETATTR: truncate, chmod, chown and utimes.
 *
 * The steps run in this order, each only if needed: open a write handle,
 * truncate, commit, defer the attributes for -o async_close, convert a mode for
 * -o mount_group, and send the remaining attributes to the master.  An mtime
 * that is set on a file with uncommitted edits is sent with their commit.
 * Access times are not stored.
 */

#include <errno.h>
#include <limits.h>
#include <stdatomic.h>
#include <stdlib.h>

#include "base/mem.h"
#include "base/time_ns.h"
#include "core/ownership.h"
#include "fuse/coherence/page_cache.h"
#include "fuse/coherence/stale_node.h"
#include "fuse/view/name_cache.h"
#include "fuse/write/commit_on_close.h"
#include "fuse/write/deferred.h"
#include "fuse/write/revalidate.h"
#include "fuse/write/writable.h"
#include "fuse/write/write_handle.h"
#include "launch/private_mount.h"
#include "runtime/system/clock.h"
#include "wire/acl_flags.h"

#define LOG_MODULE "fuse"
#include "runtime/report/log_job.h"

enum setattr_step {
	OPEN_WRITE_HANDLE,
	TRUNCATE,
	INVALIDATE,
	COMMIT,
	DEFER,
	FIND_STORED_MODE,
	CONVERT_MODE,
	REPLY
};

/* The request's `more`. */
struct setattr_state {
	enum setattr_step step; /* the next one */
	struct client_set_attr set;
	bool truncates, by_path;
	uint64_t size;
};

/* The mode without the set-ID bits that Linux would clear; 0: unchanged. */
static uint32_t mode_after_change(const struct request *r)
{
	bool in_group;
	uint32_t mode;
	struct attr a;

	if (!r->drops_privileges || !view_known_node(r->view, r->node, &a) ||
	    S_ISDIR(a.mode))
		return 0;
	/* Membership is read from /proc, so check it only where it matters. */
	in_group = (a.mode & S_ISGID) && !(a.mode & S_IXGRP) &&
		   change_may_keep_group_id(r, a.gid);
	mode = ownership_mode_after_write(a.mode, in_group);
	return mode != a.mode ? mode : 0;
}

bool setattr_drops_privileges(struct request *r)
{
	const uint32_t mode = mode_after_change(r);
	struct node *n = NULL;
	struct attr a;

	r->drops_privileges = false;
	if (!mode)
		return false;
	/* The entry keeps the mode if another host has removed the file. */
	if (view_known_node(r->view, r->node, &a))
		n = view_node_entry(r->view, r->node, &a);
	if (n) {
		n->s.mode = mode;
		nodes_save(&r->view->nodes, n);
	}
	session_expire_attrs(r->env->device, r->node);
	if (n && node_is_removed(n))
		return false;
	r->may_be_gone = true;
	change_call(r, client_set_attr(
			       &(struct client_set_attr){ .at = change_at(r),
							  .given = GIVEN_MODE,
							  .mode = mode }));
	return true;
}

/* The attributes of a removed file exist only on this mountpoint. */
static void set_removed(struct request *r, struct node *n)
{
	const struct client_set_attr *set =
		&((struct setattr_state *)r->more)->set;
	const struct attr nothing = { 0 };

	node_set_attrs(n, set->given, set->mode, set->uid, set->gid);
	if (set->given & GIVEN_TIME)
		n->s.mtime_ns = set->mtime_ns;
	n->s.ctime_ns = clock_wall_ns();
	nodes_save(&r->view->nodes, n);
	coherence_reply_setattr(r->req, r->node, &nothing,
				(struct lease_stamp){ 0 });
}

/* The commit may still change the ctime unless a program sees it.  So the
 * kernel must not answer a stat from this reply. */
static void setattr_reply(struct request *r, const struct attr *a,
			  struct lease_stamp stamp)
{
	struct node *n = nodes_get(&r->view->nodes, r->node);
	uint64_t seen_ns;

	if (!n || !node_is_dirty(n)) {
		coherence_reply_setattr(r->req, r->node, a, stamp);
		return;
	}
	seen_ns = n->seen_ctime_ns;
	coherence_reply_setattr(r->req, r->node, a, (struct lease_stamp){ 0 });
	n->seen_ctime_ns = seen_ns;
}

/* Omits attributes that do not change, as tar(1) sets them on every file.  The
 * pending commit updates ctime anyway.  An equal mode may still change the mask
 * of the storage's ACL. */
static void leave_out_same(struct client_set_attr *set, const struct attr *a)
{
	if (((set->mode ^ a->mode) & 07777) == 0 &&
	    !(a->flags & ATTR_STORED_ACL))
		set->given &= ~(unsigned)GIVEN_MODE;
	if (set->uid == a->uid)
		set->given &= ~(unsigned)GIVEN_UID;
	if (set->gid == a->gid)
		set->given &= ~(unsigned)GIVEN_GID;
}

static void send_to_master(struct request *r, struct client_set_attr *set)
{
	struct known_name room;
	const struct known_name *k =
		name_cache_attrs(r->view, request_id(r), &room);
	struct node *n = nodes_get(&r->view->nodes, r->node);
	const uint32_t mode = mode_after_change(r);

	if (mode && !(set->given & GIVEN_MODE)) {
		set->given |= GIVEN_MODE;
		set->mode = mode;
	}
	if (k && n && node_is_dirty(n))
		leave_out_same(set, &k->attr);
	set->at = change_at(r);
	if (n && node_is_removed(n))
		set_removed(r, n);
	else if (k && !set->given && (k->attr.flags & ATTR_WRITABLE))
		setattr_reply(r, &k->attr, k->stamp);
	else
		change_call(r, client_set_attr(set));
}

/* A reader's node may be an earlier version than the one in the reply. */
static void reply_with_result(struct request *r, const struct set_attr_reply *p)
{
	struct attr a = p->attr, its;

	if (a.id == request_id(r) && a.mode) {
		setattr_reply(r, &a, r->stamp);
	} else if (view_known_node(r->view, r->node, &its)) {
		a.id = its.id;
		a.length = its.length;
		a.mtime_ns = its.mtime_ns;
		coherence_reply_setattr(r->req, r->node, a.mode ? &a : &its,
					(struct lease_stamp){ 0 });
	} else {
		fs_reply_error(r->req, r->node, "setattr", -ESTALE, NULL);
	}
}

/* A pending commit would overwrite an mtime that reached the master first. */
static bool needs_commit(struct request *r, struct setattr_state *s)
{
	struct node *n = nodes_get(&r->view->nodes, r->node);

	if (s->set.given & GIVEN_TIME)
		commit_on_close_note_author(r->modules->writes, r->node,
					    fuse_req_ctx(r->req)->pid);
	if ((s->set.given & GIVEN_TIME) && n &&
	    write_handle_set_time(r->modules->writes, n, s->set.mtime_ns))
		s->set.given &= ~(unsigned)GIVEN_TIME;
	return (s->set.given & GIVEN_TIME) || (s->truncates && s->by_path);
}

/* Whether the change may deny access to a group, or to other users. */
static bool setattr_restricts(const struct client_set_attr *set,
			      const struct attr *a)
{
	const uint32_t granted = a->mode & (S_IRWXG | S_IRWXO);

	if ((set->given & GIVEN_MODE) && (granted & ~set->mode))
		return true;
	return granted && (set->given & GIVEN_GID) && set->gid != a->gid;
}

/* Returns true if nothing is left to send.  Set-ID bits, ACLs, root squash and
 * -o mount_group all depend on the attributes that the master has.  A
 * restriction must hold on all hosts when its call returns. */
static bool setattr_defer(struct request *r, struct client_set_attr *set)
{
	struct fs_writes *writes = r->modules->writes;
	struct known_name room;
	const struct known_name *k =
		name_cache_attrs(writes->view, request_id(r), &room);
	struct node *n = nodes_get(&writes->view->nodes, r->node);
	struct client_set_attr changed = *set;
	struct attr shown;

	if (!writes->env->o.async_close || writes->env->o.root_squash ||
	    writes->env->o.mount_group.is_set || !k || !n ||
	    !node_is_dirty(n) || (set->given & GIVEN_TIME) ||
	    setattr_restricts(set, &k->attr) ||
	    (k->attr.flags & (ATTR_HAS_XATTRS | ATTR_STORED_ACL)) ||
	    ((k->attr.mode | (set->given & GIVEN_MODE ? set->mode : 0)) &
	     (S_ISUID | S_ISGID)))
		return false;
	nodes_update(&writes->view->nodes, n, &k->attr);
	shown = node_attr(n);
	leave_out_same(&changed, &shown);
	if (changed.given &&
	    !deferred_set_attrs(writes, n, &changed, fuse_req_ctx(r->req)->uid))
		return false;
	set->given = 0;
	return true;
}

/* Also sends the attributes to the master. */
static void setattr_convert_mode(struct request *r, const struct attr *stored)
{
	struct setattr_state *s = r->more;

	s->set.mode = mount_group_mode_to_store(
		&r->env->o.mount_group, stored->mode, stored->gid, s->set.mode);
	s->step = REPLY;
	send_to_master(r, &s->set);
}

/* The stored mode matters only for a chmod with -o mount_group. */
static void setattr_find_stored_mode(struct request *r)
{
	struct known_name room;
	const struct known_name *k =
		name_cache_attrs(r->view, request_id(r), &room);
	const struct node *n = nodes_get(&r->view->nodes, r->node);
	const struct setattr_state *s = r->more;
	struct attr stored = { 0 };

	if (n && node_is_removed(n)) {
		stored = node_attr(n);
	} else if (k) {
		stored = k->attr;
	} else if (r->env->o.mount_group.is_set &&
		   (s->set.given & GIVEN_MODE)) {
		request_call(r, client_plan_write(request_id(r)));
		return;
	}
	setattr_convert_mode(r, &stored);
}

static void setattr_answer(struct request *r, const void *reply)
{
	struct setattr_state *s = r->more;
	const struct write_handle_work truncation = { .verb = WRITER_RESIZE,
						      .offset = s->size };

	switch (s->step++) {
	case OPEN_WRITE_HANDLE:
		revalidate_for_write(r->modules->writes, r->node,
				     fuse_req_ctx(r->req)->pid, false,
				     request_go_on, request_hold(r));
		break;
	case TRUNCATE:
		retry_end(&r->modules->coherence->retries,
			  fuse_req_ctx(r->req)->pid);
		commit_on_close_note_author(r->modules->writes, r->node,
					    fuse_req_ctx(r->req)->pid);
		write_handle_run(r->modules->writes, r->node, &truncation,
				 request_go_on, request_hold(r));
		break;
	case INVALIDATE:
		pages_truncated(r->modules->coherence, r->node, request_go_on,
				request_hold(r));
		break;
	case COMMIT:
		if (needs_commit(r, s))
			write_handle_commit_no_wait(r->modules->writes, r->node,
						    request_go_on,
						    request_hold(r));
		else
			request_go_on(request_hold(r), 0);
		break;
	case DEFER: /* A change must not overtake a deferred one. */
		if (s->set.given && !setattr_defer(r, &s->set) &&
		    deferred_has_attrs(r->modules->writes, r->node))
			deferred_wait_file(r->modules->writes, r->node,
					   request_go_on, request_hold(r));
		else
			request_go_on(request_hold(r), 0);
		break;
	case FIND_STORED_MODE:
		setattr_find_stored_mode(r);
		break;
	case CONVERT_MODE:
		setattr_convert_mode(
			r, &((const struct plan_write_reply *)reply)->attr);
		break;
	case REPLY:
		reply_with_result(r, reply);
		break;
	}
}

static void setattr_ask(struct request *r)
{
	struct setattr_state *s = r->more;

	s->step = !s->truncates ? COMMIT
		  : s->by_path  ? OPEN_WRITE_HANDLE
				: TRUNCATE;
	setattr_answer(r, NULL);
}

/* Another host has removed the entry, which may be open here. */
static void setattr_fail(struct request *r, int code)
{
	struct node *n = NULL;

	if (((struct setattr_state *)r->more)->step >= CONVERT_MODE &&
	    stale_is_reported(r, code) && stale_must_serve(r->req, r->node))
		n = stale_unlinked_node(r->modules->coherence, r->node);
	if (n) {
		set_removed(r, n);
	} else {
		fs_reply_error(r->req, r->node, "setattr", code, &r->call.err);
	}
}

/* Clamps a time that does not fit in 64 bits of nanoseconds. */
static uint64_t time_of(const struct timespec *t)
{
	const int64_t most = INT64_MAX / TIME_NS_S - 1;

	if (t->tv_sec > most || t->tv_sec < -most)
		return (uint64_t)((t->tv_sec > 0 ? most : -most) * TIME_NS_S);
	return (uint64_t)(t->tv_sec * TIME_NS_S + t->tv_nsec);
}

void fs_note_own_attrs(fuse_ino_t ino)
{
	static atomic_flag logged = ATOMIC_FLAG_INIT;

	if (!atomic_flag_test_and_set(&logged))
		log_job_notice(LOG_LEVEL_INFO, LOG_JOB_NOTICE_ATTRS,
			       "a program sets modes or times", "ino=%llu",
			       (unsigned long long)ino);
}

/* Whether an object store would show something else. */
static bool setattr_is_own(const struct stat *st, int to_set)
{
	if ((to_set & FUSE_SET_ATTR_MTIME) &&
	    !(to_set & (FUSE_SET_ATTR_MTIME_NOW | FUSE_SET_ATTR_SIZE)))
		return true;
	return (to_set & FUSE_SET_ATTR_MODE) &&
	       (st->st_mode & 07777) != (S_ISDIR(st->st_mode) ? 0755 : 0644);
}

/* Whether only the owner may do this.  The kernel goes by the shown owner. */
static bool setattr_needs_owner(int to_set)
{
	return (to_set &
		(FUSE_SET_ATTR_MODE | FUSE_SET_ATTR_UID | FUSE_SET_ATTR_GID)) ||
	       (to_set & (FUSE_SET_ATTR_MTIME | FUSE_SET_ATTR_MTIME_NOW)) ==
		       FUSE_SET_ATTR_MTIME;
}

void fs_setattr(fuse_req_t req, fuse_ino_t ino, struct stat *st, int to_set,
		struct fuse_file_info *fi)
{
	static const struct request_ops ops = { "setattr", setattr_ask,
						setattr_answer, setattr_fail };

	if (ino == FUSE_ROOT_ID && fuse_req_ctx(req)->uid != 0 &&
	    setattr_needs_owner(to_set) &&
	    view_hides_root_owner(view_of(req))) {
		fuse_reply_err(req, EPERM);
		return;
	}
	struct request *r = change_new(req, &ops, ino, NULL);
	struct setattr_state *s = mem_alloc(sizeof(*s));
	const struct mount_group *group = &r->env->o.mount_group;

	s->set = (struct client_set_attr){
		.given = (to_set & FUSE_SET_ATTR_MODE ? GIVEN_MODE : 0) |
			 (to_set & FUSE_SET_ATTR_UID ? GIVEN_UID : 0) |
			 (to_set & FUSE_SET_ATTR_GID ? GIVEN_GID : 0) |
			 (to_set & FUSE_SET_ATTR_MTIME ? GIVEN_TIME : 0),
		.mode = st->st_mode,
		.uid = st->st_uid,
		.gid = st->st_gid,
		.mtime_ns = to_set & FUSE_SET_ATTR_MTIME_NOW
				    ? clock_wall_ns()
				    : time_of(&st->st_mtim),
	};
	if (setattr_is_own(st, to_set))
		fs_note_own_attrs(ino);
	/* cp -a and tar set the group that they were shown. */
	if (group->is_set && s->set.gid == group->gid)
		s->set.given &= ~(unsigned)GIVEN_GID;
	if (private_mount_hides_owners())
		s->set.given &= ~(unsigned)(GIVEN_UID | GIVEN_GID);
	s->truncates = to_set & FUSE_SET_ATTR_SIZE;
	s->by_path = !fi;
	s->size = (uint64_t)st->st_size;
	r->more = s;
	request_start(r);
}
