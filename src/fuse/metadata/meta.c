/* Requests for what the master knows: names, attributes, totals. */

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/statvfs.h>

#include "fuse/coherence/stale_node.h"
#include "fuse/metadata/kubelet.h"
#include "fuse/metadata/metadata.h"
#include "fuse/metadata/outside_links.h"
#include "fuse/view/moved_dirs.h"
#include "fuse/view/moved_files.h"
#include "fuse/view/name_cache.h"
#include "runtime/report/metrics.h"
#include "runtime/system/clock.h"

enum {
	STATFS_TTL_MS = 1000,
	STATFS_BLOCK = 4096,
	NAME_LEN = 255,
};

/* Ids tell so many apart. */
#define MOST_INODES (UINT64_C(1) << 32)

/* The intent of a thread that may be on its last attempt to open `a`. */
static enum intent retry_intent(fuse_req_t req, const struct attr *a)
{
	const pid_t thread = fuse_req_ctx(req)->pid;
	struct fs_metadata *meta = meta_of(req);

	return thread && meta->env->o.writable && S_ISREG(a->mode) &&
			       (a->flags & ATTR_WRITABLE) &&
			       retry_is_running(&meta->coherence->retries,
						thread)
		       ? intent_of(thread)
		       : INTENT_OTHER;
}

/* Whether a rename may have found the node of `a` under its former name. */
static bool needs_retry(const struct fs_view *view, fuse_ino_t parent,
			const char *name, const struct attr *a)
{
	return moved_dirs_has_other_name(view, parent, name, a) ||
	       moved_files_needs_retry(view, view_id(view, parent), name, a);
}

/* As retry_intent(), but also finds the calls that lookup_refuse() must spare.
 */
static enum intent lookup_intent(fuse_req_t req, fuse_ino_t parent,
				 const char *name, const struct attr *a)
{
	const pid_t thread = fuse_req_ctx(req)->pid;

	if (thread && needs_retry(view_of(req), parent, name, a)) {
		const enum intent intent = intent_of(thread);

		if (intent == INTENT_ADDING_NAME || intent == INTENT_RUNNING)
			return intent;
	}
	return retry_intent(req, a);
}

/* Has the kernel repeat a call that may be a rename (moved_files.h).  It would
 * not repeat a call that adds a name. */
static bool lookup_refuse(fuse_req_t req, fuse_ino_t parent, const char *name,
			  const struct attr *a, enum intent intent)
{
	struct fs_view *view = view_of(req);

	if (intent == INTENT_ADDING_NAME ||
	    !needs_retry(view, parent, name, a) ||
	    !retry_refuse_lookup(&coherence_of(req)->retries,
				 fuse_req_ctx(req)->pid))
		return false;
	leases_invalidate(view->leases, a->id);
	fuse_reply_err(req, ESTALE);
	return true;
}

/* The kernel may not keep that a name is missing: nothing could tell it when
 * the name comes. */
static void reply_lookup(fuse_req_t req, fuse_ino_t parent, const char *name,
			 const struct known_name *k, enum intent intent)
{
	struct fuse_entry_param e = { 0 };
	struct fs_metadata *meta = meta_of(req);

	if (k->attr.id && lookup_refuse(req, parent, name, &k->attr, intent))
		return;
	retry_note_name(&meta->coherence->retries, fuse_req_ctx(req)->pid, name,
			k->attr.id != 0);
	if (k->attr.id && intent == INTENT_WRITING &&
	    !retry_end_if_missed(&meta->coherence->retries,
				 fuse_req_ctx(req)->pid))
		coherence_reserve_node(meta->coherence, fuse_req_ctx(req)->pid,
				       &k->attr);
	if (k->attr.id) {
		if (!S_ISDIR(k->attr.mode))
			fs_dirs_note_lookup(req);
		listing_attrs_note_lookup(&meta->listing_attrs,
					  view_id(meta->view, parent),
					  loop_now_ms(meta->env->loop));
		coherence_entry(req, view_id(meta->view, parent), name,
				&k->attr,
				moved_dirs_is_stand_in(meta->view, parent)
					? (struct lease_stamp){ 0 }
					: k->stamp,
				&e);
		moved_dirs_note(meta->view, parent, name, &k->attr);
	}
	if (S_ISREG(k->attr.mode) && (k->attr.flags & ATTR_WRITABLE) &&
	    retry_is_running(&meta->coherence->retries, fuse_req_ctx(req)->pid))
		e.entry_timeout = 0; /* estale_retry.h */
	retry_note_lookup(&meta->coherence->retries, fuse_req_ctx(req)->pid,
			  parent, e.ino, k->attr.target);
	if (k->attr.id)
		fuse_reply_entry(req, &e);
	else if (!control_lookup_missing(meta->control, req, parent, name))
		fuse_reply_err(req, ENOENT);
}

/* r->plus: the caller waits for a storage that is down. */
static void lookup_ask(struct request *r)
{
	const struct client_operation lookup =
		client_lookup(request_id(r), r->text, strlen(r->text),
			      NAME_CACHE_NEXT, r->env->lease_session);

	request_call(r, r->env->o.writable && !r->plus
				? client_lookup_to_write(lookup,
							 r->env->o.write_type)
				: lookup);
}

static void lookup_answer(struct request *r, const void *reply);
static void lookup_fail(struct request *r, int code);

static const struct request_ops lookup_ops = { "lookup", lookup_ask,
					       lookup_answer, lookup_fail };

/* The directory may have been moved again during the wait. */
static void lookup_dropped(struct request *r, const void *)
{
	r->ops = &lookup_ops;
	r->wait.steadfast = false;
	lookup_ask(r);
}

/* Whether the kernel may have the node of `a` under another name. */
static bool needs_stand_in(const struct fs_view *view, fuse_ino_t parent,
			   const char *name, const struct attr *a)
{
	return moved_dirs_has_other_name(view, parent, name, a) ||
	       moved_files_needs_stand_in(view, view_id(view, parent), name, a);
}

static bool lookup_reply_stand_in(struct request *r, const struct attr *a)
{
	struct fuse_entry_param e;

	if (!moved_dirs_stand_in(r->view, r->node, r->text, a, &e))
		return false;
	fuse_reply_entry(r->req, &e);
	return true;
}

/* The lookup has found a directory that the kernel has under another parent. */
static void lookup_moved(struct request *r, const struct attr *a)
{
	static const struct request_ops next = { "lookup", NULL, lookup_dropped,
						 NULL };

	r->ops = &next;
	r->wait.steadfast = true;
	moved_dirs_drop(r->view, a->id, fuse_req_ctx(r->req)->pid,
			request_go_on, request_hold(r));
}

/*
 * The storage could not be asked, so the name may exist.  The kernel creates it
 * only after ENOENT, which would make other callers conclude that there is no
 * checkpoint or sample.  Expired credentials last until a person acts, so they
 * give an error at once.
 */
static void lookup_unchecked(struct request *r, bool is_expiry)
{
	const enum intent intent = intent_of_missing(fuse_req_ctx(r->req)->pid);
	const bool may_read =
		intent == INTENT_READING || intent == INTENT_RUNNING;

	/* A caller that has been preempted gets the time of another call to the
	 * master to go to sleep. */
	if (intent == INTENT_RUNNING && ++r->asked < INTENT_MAX_TRIES) {
		lookup_ask(r);
	} else if (intent == INTENT_CREATING ||
		   (!is_expiry && !may_read &&
		    written_dirs_get(&r->view->written, request_id(r)))) {
		reply_lookup(r->req, r->node, r->text,
			     &(struct known_name){ 0 }, intent);
	} else if (is_expiry) {
		stale_fail_in(r, r->node, -EACCES);
	} else {
		r->plus = true;
		lookup_ask(r);
	}
}

/* The kernel also looks up each name that a program is about to create. */
static void lookup_count_missing(const struct request *r)
{
	if (written_dirs_get(&r->view->written, request_id(r)))
		return;
	metric_add(METRIC_missing_names, 1);
	metric_add(METRIC_missing_us,
		   wait_clock_note(&meta_of(r->req)->missing_names, r->began_us,
				   clock_now_us()));
}

static void lookup_answer(struct request *r, const void *reply)
{
	const struct lookup_reply *p = reply;
	const uint64_t parent = request_id(r);
	const bool moved = needs_stand_in(r->view, r->node, r->text, &p->attr);
	const enum intent intent =
		moved ? intent_of(fuse_req_ctx(r->req)->pid)
		      : lookup_intent(r->req, r->node, r->text, &p->attr);
	struct known_name k;

	if (p->unchecked) {
		lookup_unchecked(r, false);
		return;
	}
	if (intent == INTENT_RUNNING && ++r->asked < INTENT_MAX_TRIES) {
		lookup_ask(r);
		return;
	}
	if (moved && intent == INTENT_RENAMING &&
	    lookup_reply_stand_in(r, &p->attr))
		return;
	if (moved_dirs_is_elsewhere(r->view, r->node, &p->attr)) {
		lookup_moved(r, &p->attr);
		return;
	}
	if (!p->attr.id)
		lookup_count_missing(r);
	k = name_cache_put_lookup(r->view, parent, r->text, p);
	reply_lookup(r->req, r->node, r->text, &k,
		     moved && intent != INTENT_ADDING_NAME
			     ? retry_intent(r->req, &p->attr)
			     : intent);
	if (!shared_names_answered(&r->call))
		name_prefetch_note_lookup(r->view->name_prefetch, parent, p);
}

static void lookup_fail(struct request *r, int code)
{
	if (code == -ENOENT)
		lookup_answer(r, &(struct lookup_reply){ 0 });
	else if (code == -ENOKEY)
		lookup_unchecked(r, true);
	else
		stale_fail_in(r, r->node, code);
}

/* The name cache has no targets, and a retry needs the target in case the link
 * is replaced once more. */
static bool needs_target(fuse_req_t req, const struct known_name *k)
{
	return S_ISLNK(k->attr.mode) &&
	       retry_is_running(&coherence_of(req)->retries,
				fuse_req_ctx(req)->pid);
}

static void lookup_start(fuse_req_t req, fuse_ino_t parent, const char *name)
{
	struct request *r = request_new(req, &lookup_ops, parent, name);

	r->began_us = clock_now_us();
	request_start(r);
}

void fs_lookup(fuse_req_t req, fuse_ino_t parent, const char *name)
{
	struct known_name room;
	const struct known_name *k = name_cache_lookup(
		view_of(req), view_id(view_of(req), parent), name, &room);
	const enum intent intent =
		k ? lookup_intent(req, parent, name, &k->attr) : INTENT_OTHER;

	coherence_of(req)->root_is_new = false;
	if (control_lookup(meta_of(req)->control, req, parent, name))
		return;
	if (strlen(name) > NAME_LEN)
		fuse_reply_err(req, ENAMETOOLONG);
	else if (k && !needs_target(req, k) && intent != INTENT_RUNNING &&
		 !needs_stand_in(view_of(req), parent, name, &k->attr))
		reply_lookup(req, parent, name, k, intent);
	else
		lookup_start(req, parent, name);
}

/* The kernel sends the same request for a stat of a directory as for a path
 * through it, so both wait for a pending time. */
static void getattr_ask(struct request *r)
{
	r->urgent.has_fallback =
		open_files_get(&r->view->open, r->node) != NULL;
	request_call(r, client_getattr_settled(request_id(r),
					       r->env->lease_session,
					       ATTR_TIME_PENDING));
}

static void getattr_answer(struct request *r, const void *reply)
{
	const struct known_name k = name_cache_put_attrs(r->view, reply);

	coherence_reply_attr(r->req, r->node, &k.attr, k.stamp);
}

/* An open file shows the attributes of the version that is being read, also
 * when the master has another one or cannot be reached. */
static void getattr_fail(struct request *r, int code)
{
	const struct attr *a = open_files_get(&r->view->open, r->node);
	const struct node *n = nodes_get(&r->view->nodes, r->node);
	struct attr last;
	struct stat st;

	if (stale_is_reported(r, code) && stale_getattr(r))
		return;
	if (view_known_node(r->view, r->node, &last) && S_ISREG(last.mode) &&
	    (last.flags & ATTR_WRITABLE) && (a || (n && n->write_handle))) {
		coherence_reply_attr(r->req, r->node, &last,
				     (struct lease_stamp){ 0 });
		return;
	}
	if (!a && r->urgent.has_fallback && code == -ETIMEDOUT) {
		getattr_ask(r); /* The file was closed meanwhile. */
		return;
	}
	if (!a) {
		if (!kubelet_fail_getattr(r->req, code))
			fs_reply_error(r->req, r->node, "getattr", code,
				       &r->call.err);
		return;
	}
	view_stat(r->view, a, &st);
	fuse_reply_attr(r->req, &st,
			code == -ESTALE ? (double)r->env->o.ttl_ms / 1000 : 0);
}

static const struct request_ops getattr_ops = { "getattr", getattr_ask,
						getattr_answer, getattr_fail };

static void getattr_await_drop(struct request *r)
{
	r->wait.steadfast = true;
	moved_dirs_await(r->view, r->node, fuse_req_ctx(r->req)->pid,
			 request_go_on, request_hold(r));
}

static void getattr_dropped(struct request *r, const void *)
{
	r->ops = &getattr_ops;
	r->wait.steadfast = false;
	getattr_ask(r);
}

void fs_getattr(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *)
{
	static const struct request_ops after_drop = {
		"getattr",
		getattr_await_drop,
		getattr_dropped,
		getattr_fail,
	};
	const struct fs_metadata *meta = meta_of(req);
	struct known_name room;
	const struct known_name *k =
		name_cache_attrs(meta->view, view_id(meta->view, ino), &room);

	if (moved_dirs_is_overdue(meta->view, ino))
		request_start(request_new(req, &after_drop, ino, NULL));
	else if (k && !(k->attr.flags & ATTR_TIME_PENDING))
		coherence_reply_attr(req, ino, &k->attr, k->stamp);
	else if (!control_getattr(req, ino))
		request_start(request_new(req, &getattr_ops, ino, NULL));
}

static void readlink_answer(struct request *r, const void *reply)
{
	const struct getattr_reply *p = reply;

	if (S_ISLNK(p->attr.mode))
		outside_links_reply(r->req, r->node, p->attr.target);
	else
		fuse_reply_err(r->req, EINVAL);
}

/* The link was replaced or removed after its lookup. */
static void readlink_fail(struct request *r, int code)
{
	const char *target =
		retry_link_target(&r->modules->coherence->retries,
				  fuse_req_ctx(r->req)->pid, r->node);

	if (target && stale_is_reported(r, code))
		fuse_reply_readlink(r->req, target);
	else
		stale_fail_in(r, r->node, code);
}

void fs_readlink(fuse_req_t req, fuse_ino_t ino)
{
	static const struct request_ops ops = {
		"readlink",
		getattr_ask,
		readlink_answer,
		readlink_fail,
	};

	request_start(request_new(req, &ops, ino, NULL));
}

static void statfs_reply(struct request *r, const struct space_reply *s)
{
	struct statvfs *out = &r->modules->meta->statfs;
	const uint64_t unused =
		s->capacity > s->used ? s->capacity - s->used : 0;

	*out = (struct statvfs){
		.f_bsize = STATFS_BLOCK,
		.f_frsize = STATFS_BLOCK,
		.f_blocks = s->capacity / STATFS_BLOCK,
		.f_bfree = unused / STATFS_BLOCK,
		.f_bavail = s->available / STATFS_BLOCK,
		.f_files = MOST_INODES,
		.f_ffree = MOST_INODES - s->inodes,
		.f_namemax = NAME_LEN,
	};
	r->modules->meta->statfs_ms = loop_now_ms(r->env->loop);
	r->modules->meta->statfs_node = r->node;
	fuse_reply_statfs(r->req, out);
}

static void space_ask(struct request *r)
{
	request_call(r,
		     client_space(r->env->client, r->node ? request_id(r) : 0));
}

/* Only unpersisted bytes count as used.  Cached ones make way for new files, so
 * they would show every directory that has been read as full. */
static void space_apply_quota(struct space_reply *s)
{
	const uint64_t left =
		s->quota > s->unpersisted ? s->quota - s->unpersisted : 0;

	s->capacity = s->quota > STATFS_BLOCK ? s->quota : STATFS_BLOCK;
	s->used = s->unpersisted;
	if (s->available > left)
		s->available = left;
}

/* The disk that df(1) sees is the cache.  A full cache makes way for what is
 * read next, so all of it is available.  On a writable mountpoint, the
 * available space is what a writer can get. */
static void space_answer(struct request *r, const void *reply)
{
	struct space_reply s = *(const struct space_reply *)reply;

	if (!r->env->o.writable)
		s.available = s.quota ? s.quota : s.capacity;
	if (s.quota)
		space_apply_quota(&s);
	statfs_reply(r, &s);
}

/* The root may have been removed. */
static void space_fail(struct request *r, int code)
{
	if ((code == -ENOENT || code == -ENOTDIR) && r->node)
		request_start(request_new(r->req, r->ops, 0, NULL));
	else
		fs_reply_error(r->req, 0, "statfs", code, &r->call.err);
}

void fs_statfs(fuse_req_t req, fuse_ino_t ino)
{
	static const struct request_ops space_ops = {
		"statfs",
		space_ask,
		space_answer,
		space_fail,
	};
	struct fs_metadata *meta = meta_of(req);
	/* A read-only mountpoint shows the quota of its root everywhere. */
	const fuse_ino_t node = meta->env->o.writable ? ino : FUSE_ROOT_ID;

	if (meta->statfs.f_bsize &&
	    (!meta->statfs_node || meta->statfs_node == node) &&
	    loop_now_ms(meta->env->loop) - meta->statfs_ms < STATFS_TTL_MS)
		fuse_reply_statfs(req, &meta->statfs);
	else
		request_start(request_new(req, &space_ops, node, NULL));
}
