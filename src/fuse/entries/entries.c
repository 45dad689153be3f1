/*
 * Handlers for the FUSE requests that create, remove and rename directory
 * entries, each with one change at the master (change.h).  Also fsync of a
 * directory, which waits for deferred commits, and with some write types until
 * its entries are persisted.
 */

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "fuse/coherence/stale_node.h"
#include "fuse/entries/confirm_create.h"
#include "fuse/entries/create_race.h"
#include "fuse/entries/entries.h"
#include "fuse/view/moved_dirs.h"
#include "fuse/view/moved_files.h"
#include "fuse/view/name_cache.h"
#include "fuse/write/deferred.h"
#include "fuse/write/mappings.h"
#include "fuse/write/warned.h"
#include "fuse/write/writable.h"
#include "fuse/write/write_handle.h"

/* fsync of a directory gives up when the storage has failed for this long. */
enum { STORAGE_FAILURE_MS = 30000 };

/* The kernel may cache a name this much longer than its TTL. */
enum { KERNEL_TICKS_MS = 100 };

static struct client_at name_of(const struct request *r)
{
	return (struct client_at){ request_id(r), r->text };
}

/* Invalidates the cached name, which the master's reply has contradicted. */
static void invalidate_name(const struct request *r, uint64_t dir,
			    const char *name)
{
	struct known_name room;
	const struct known_name *k =
		name_cache_lookup(r->view, dir, name, &room);

	if (k)
		leases_invalidate(r->view->leases,
				  k->attr.id ? k->attr.id : lease_listing(dir));
}

void entry_fail(struct request *r, int code)
{
	if (code == -EEXIST || code == -ENOENT)
		invalidate_name(r, request_id(r), r->text);
	stale_fail_in(r, r->node, code);
}

/* ---- waiting for unmapped files ---- */

static void unmapped_answer(struct request *r, const void *)
{
	r->ops = r->next_ops;
	r->ops->ask(r);
}

/* Other errors, such as EEXIST, would seem to be about the name. */
static void unmapped_fail(struct request *r, int code)
{
	fs_reply_error(r->req, r->node, r->next_ops->name,
		       code == -ENOSPC || code == -EDQUOT || code == -ETIMEDOUT
			       ? code
			       : -EIO,
		       NULL);
}

static void unmapped_await(struct request *r, struct name_change change)
{
	static const struct request_ops next = { "commit", NULL,
						 unmapped_answer,
						 unmapped_fail };

	r->ops = &next;
	mappings_before_name(r->modules->writes, change, request_go_on,
			     request_hold(r));
}

/* The ops `first` call unmapped_await(). */
static void unmapped_start(struct request *r, const struct request_ops *first)
{
	if (mappings_concern_names(r->modules->writes)) {
		r->next_ops = r->ops;
		r->ops = first;
	}
	request_start(r);
}

static void new_name_ask(struct request *r)
{
	unmapped_await(r, (struct name_change){ .dir = request_id(r) });
}

void entry_start(struct request *r)
{
	static const struct request_ops first = { "commit", new_name_ask, NULL,
						  NULL };

	unmapped_start(r, &first);
}

/* ---- creating ---- */

/* r->kind is the mode, r->more the target of a symbolic link, and r->plus is
 * set if the new file is also opened. */
static struct client_operation make_operation(const struct request *r)
{
	const struct fuse_ctx *who = fuse_req_ctx(r->req);

	return client_create(&(struct client_create){
		.at = name_of(r),
		.mode = r->kind,
		.uid = who->uid,
		/* With -o mount_group, each directory is set-group-ID. */
		.gid = mount_group_shown_gid(&r->env->o.mount_group, who->gid),
		.umask = who->umask,
		.target = r->more,
		.writing = r->plus,
		/* Only O_TRUNC permits replacing an existing file. */
		.exclusive = (r->fi.flags & O_EXCL) || !(r->fi.flags & O_TRUNC),
		.type = r->env->o.write_type,
	});
}

static void make_ask(struct request *r)
{
	change_call(r, make_operation(r));
}

/* Caches the new entry.  Replies ESTALE and returns false if the request was
 * resent and the entry has been removed since. */
static bool cache_created(struct request *r, const struct create_reply *p)
{
	struct written_dirs *written = &r->view->written;
	const enum written before = written_dirs_get(written, request_id(r));

	if (!p->attr.mode) {
		fuse_reply_err(r->req, ESTALE);
		return false;
	}
	name_cache_set(r->view, request_id(r), r->text, &p->attr, r->stamp);
	if (S_ISDIR(p->attr.mode) && before == WRITTEN_FULLY)
		written_dirs_set(written, p->attr.id, WRITTEN_FULLY);
	else if (p->attr.flags & ATTR_UNCHECKED)
		written_dirs_set(written, request_id(r), WRITTEN_UNCHECKED);
	if (S_ISDIR(p->attr.mode) && !(p->attr.flags & ATTR_UNCHECKED))
		name_cache_note_empty_dir(r->view, p->attr.id, &p->applied);
	return true;
}

static void entry_reply(struct request *r, const struct attr *a)
{
	struct fuse_entry_param e;

	coherence_entry(r->req, request_id(r), r->text, a, r->stamp, &e);
	moved_dirs_note(r->view, r->node, r->text, a);
	fuse_reply_entry(r->req, &e);
}

static void entry_stored(struct request *r, const void *)
{
	entry_reply(r, r->more);
}

void entry_reply_link(struct request *r, const struct attr *a, uint64_t id)
{
	static const struct request_ops last = { "link", NULL, entry_stored,
						 NULL };
	struct attr *kept;

	if (!warned_is_active(r->modules->writes)) {
		entry_reply(r, a);
		return;
	}
	kept = mem_copy(a, sizeof(*a));
	kept->version.ptr = kept->target.ptr = NULL;
	free(r->more);
	r->more = kept;
	r->ops = &last;
	warned_await_storage(r->modules->writes, id, request_go_on,
			     request_hold(r));
}

static void make_answer(struct request *r, const void *reply)
{
	const struct create_reply *p = reply;

	if (!cache_created(r, p))
		return;
	if (S_ISLNK(p->attr.mode))
		entry_reply_link(r, &p->attr, p->attr.id);
	else
		entry_reply(r, &p->attr);
}

static void make(fuse_req_t req, fuse_ino_t parent, const char *name,
		 mode_t mode, const char *target)
{
	static const struct request_ops ops = { "make", make_ask, make_answer,
						entry_fail };
	struct request *r = change_new(req, &ops, parent, name);

	r->kind = mode;
	r->more = target ? mem_str(target) : NULL;
	entry_start(r);
}

static void entries_mknod(fuse_req_t req, fuse_ino_t parent, const char *name,
			  mode_t mode, dev_t)
{
	if (S_ISCHR(mode) || S_ISBLK(mode))
		fuse_reply_err(req, EPERM);
	else
		make(req, parent, name, mode, NULL);
}

static void entries_mkdir(fuse_req_t req, fuse_ino_t parent, const char *name,
			  mode_t mode)
{
	make(req, parent, name, mode | S_IFDIR, NULL);
}

static void entries_symlink(fuse_req_t req, const char *target,
			    fuse_ino_t parent, const char *name)
{
	make(req, parent, name, S_IFLNK | 0777, target);
}

/* The node already exists if the request was resent.  The file handle is taken
 * first: after a crash, the next process would commit a write handle that has
 * no file handle. */
static void create_answer(struct request *r, const void *reply)
{
	const struct create_reply *p = reply;
	const enum write_handle_start start =
		r->fi.flags & O_TRUNC ? START_EMPTY : START_CREATED;
	struct nodes *nodes = &r->view->nodes;
	struct fuse_entry_param e;
	struct node *n;

	if (!cache_created(r, p))
		return;
	n = nodes_resolve(nodes, &p->attr);
	if (!n)
		n = nodes_add(nodes, p->attr.id, &p->attr);
	if (!n || !write_take_file_handle(r, n) ||
	    (!n->write_handle &&
	     write_handle_open(r->modules->writes, n, &p->attr, &p->plan,
			       start))) {
		open_files_remove(&r->view->open, r->fi.fh);
		fuse_reply_err(r->req, ENFILE);
		return;
	}
	nodes_bind(nodes, n, true);
	coherence_entry(r->req, request_id(r), r->text, &p->attr, r->stamp, &e);
	write_reply_open(r, n, &e);
	write_handle_settle(n);
}

static void create_fail(struct request *r, int code);

static const struct request_ops create_ops = { "create", make_ask,
					       create_answer, create_fail };

static void create_again(struct request *r)
{
	r->ops = &create_ops;
	change_call_again(r, make_operation(r));
}

/* Another host may have created the name first. */
static void create_fail(struct request *r, int code)
{
	if (code == -EEXIST && !(r->fi.flags & O_EXCL)) {
		invalidate_name(r, request_id(r), r->text);
		create_race_open(r, create_again);
	} else {
		entry_fail(r, code);
	}
}

static void entries_create(fuse_req_t req, fuse_ino_t parent, const char *name,
			   mode_t mode, struct fuse_file_info *fi)
{
	struct request *r = change_new(req, &create_ops, parent, name);

	if (mode & S_IXUSR)
		fs_note_own_attrs(parent);
	r->kind = mode | S_IFREG;
	r->plus = true;
	r->fi = *fi;
	entry_start(r);
}

/* ---- removing ---- */

/* Open descriptors keep working, but their edits stay on this mountpoint. */
static void note_removed(struct fs_writes *writes, uint64_t id)
{
	const struct attr *a = open_files_get(&writes->view->open, id);
	struct node *n = nodes_of_version(&writes->view->nodes, id);

	name_cache_note_removed(writes->view, id);
	late_errors_note_removal(writes, id);
	if (!n && a && !nodes_get(&writes->view->nodes, id))
		n = nodes_add(&writes->view->nodes, id, a);
	if (!n)
		return;
	node_mark_removed(n);
	nodes_save(&writes->view->nodes, n);
}

static void remove_ask(struct request *r)
{
	change_call(r, client_remove(name_of(r), (enum remove_what)r->kind));
}

static void remove_answer(struct request *r, const void *reply)
{
	const struct remove_reply *p = reply;

	note_removed(r->modules->writes, p->id);
	name_cache_set(r->view, request_id(r), r->text, NULL, r->stamp);
	fuse_reply_err(r->req, 0);
}

/* The removal of a file does not depend on the writes to it. */
static void victim_found(struct request *r, const struct attr *a)
{
	unmapped_await(r,
		       (struct name_change){
			       .removed = a->other_names ? 0 : attr_ino(a) });
}

static void victim_ask(struct request *r)
{
	struct known_name room;
	const struct known_name *k =
		name_cache_lookup(r->view, request_id(r), r->text, &room);

	if (k)
		victim_found(r, &k->attr);
	else
		request_call(r, client_lookup(request_id(r), r->text,
					      strlen(r->text), 0, 0));
}

static void victim_answer(struct request *r, const void *reply)
{
	victim_found(r, &((const struct lookup_reply *)reply)->attr);
}

static void victim_fail(struct request *r, int code)
{
	if (code == -ENOENT) /* The request may have been resent. */
		unmapped_await(r, (struct name_change){ 0 });
	else
		entry_fail(r, code);
}

static void remove_entry(fuse_req_t req, fuse_ino_t parent, const char *name,
			 enum remove_what what)
{
	static const struct request_ops ops = { "remove", remove_ask,
						remove_answer, entry_fail };
	static const struct request_ops first = { "remove", victim_ask,
						  victim_answer, victim_fail };
	struct request *r = change_new(req, &ops, parent, name);

	r->kind = what;
	unmapped_start(r, &first);
}

static void entries_unlink(fuse_req_t req, fuse_ino_t parent, const char *name)
{
	remove_entry(req, parent, name, REMOVE_FILE);
}

static void entries_rmdir(fuse_req_t req, fuse_ino_t parent, const char *name)
{
	remove_entry(req, parent, name, REMOVE_DIRECTORY);
}

/* ---- renaming ---- */

/* The request's `more`. */
struct rename_state {
	fuse_ino_t from, to; /* the directories */
	enum client_rename how;
	bool another;         /* the kernel may have a wrong name */
	struct request *held; /* while `loan_end` runs */
	struct timer loan_end;
	uint64_t exchanged; /* the other entry, until it is awaited; or 0 */
	struct late_scope moved; /* the files that get another path */
	char name[];             /* the new one */
};

/* Records that the name now refers to the entry `id`.  If its attributes are
 * not cached, the next lookup goes to the master. */
static void note_renamed(struct request *r, uint64_t dir, const char *name,
			 uint64_t id)
{
	struct known_name k;

	moved_files_rename(r->view, id, dir, name);
	if (name_cache_attrs(r->view, id, &k))
		name_cache_set(r->view, dir, name, &k.attr, r->stamp);
	else
		name_cache_invalidate(r->view, dir, name);
}

static void rename_reply(struct request *r, const void *)
{
	const struct rename_state *m = r->more;

	moved_dirs_rename(r->view, m->from, r->text, m->to, m->name,
			  m->how == CLIENT_RENAME_EXCHANGE);
	fuse_reply_err(r->req, 0);
}

static void rename_on_loan_end(struct timer *t)
{
	request_go_on(container_of(t, struct rename_state, loan_end)->held, 0);
}

/* Whether the kernel may have cached the old name with another entry than the
 * one that was renamed, because another host has just changed that name. */
static bool renamed_another(const struct request *r, uint64_t from, uint64_t id)
{
	struct known_name room;
	const struct known_name *k = names_get(&r->view->names, from, r->text,
					       strlen(r->text), &room);

	return k && k->attr.id && k->attr.id != id &&
	       r->env->o.ttl_ms <= LEASE_MS &&
	       leases_ttl_is_running(r->view->leases, k->attr.id);
}

/* After a rename through a stand-in, the kernel may still have the old names
 * under the directory's real node. */
static bool renamed_unseen(const struct request *r, const struct applied *a)
{
	const struct rename_state *m = r->more;

	if (r->env->o.ttl_ms > LEASE_MS ||
	    (!moved_dirs_is_stand_in(r->view, m->from) &&
	     !moved_dirs_is_stand_in(r->view, m->to)))
		return false;
	for (size_t i = 0; i < a->changes.n; i++)
		if (a->changes.at[i].gone &&
		    leases_ttl_is_running(r->view->leases, a->changes.at[i].id))
			return true;
	return false;
}

/* The kernel gives the new name to the entry that it has cached.  If that is
 * the wrong one, the reply waits until it has expired. */
static void rename_reply_later(struct request *r)
{
	static const struct request_ops last = { "rename", NULL, rename_reply,
						 NULL };
	struct rename_state *m = r->more;

	r->ops = &last;
	m->held = request_hold(r);
	loop_timer_start(r->env->loop, &m->loan_end,
			 r->env->o.ttl_ms + KERNEL_TICKS_MS,
			 rename_on_loan_end);
}

static void rename_confirmed(struct request *r, int code)
{
	const struct rename_state *m = r->more;

	if (code) {
		name_cache_invalidate(r->view, view_id(r->view, m->from),
				      r->text);
		name_cache_invalidate(r->view, view_id(r->view, m->to),
				      m->name);
		fs_reply_error(r->req, r->node, "rename", code, &r->call.err);
	} else if (m->another) {
		rename_reply_later(r);
	} else {
		rename_reply(r, NULL);
	}
}

static void rename_stored(struct request *r, const void *)
{
	struct rename_state *m = r->more;
	const uint64_t other = m->exchanged;

	m->exchanged = 0;
	if (other)
		warned_await_storage(r->modules->writes, other, request_go_on,
				     request_hold(r));
	else
		rename_confirmed(r, 0);
}

static void rename_await_storage(struct request *r,
				 const struct rename_reply *p)
{
	static const struct request_ops next = { "rename", NULL, rename_stored,
						 NULL };
	struct rename_state *m = r->more;

	for (size_t i = 0; i < p->applied.changes.n; i++) {
		const struct change *c = &p->applied.changes.at[i];

		if (m->how == CLIENT_RENAME_EXCHANGE && c->gone &&
		    c->id != p->id)
			m->exchanged = c->id;
	}
	r->ops = &next;
	warned_await_storage(r->modules->writes, p->id, request_go_on,
			     request_hold(r));
}

static void rename_answer(struct request *r, const void *reply)
{
	const struct rename_reply *p = reply;
	struct rename_state *m = r->more;
	const uint64_t from = view_id(r->view, m->from);
	const struct change *c;
	size_t i;

	m->another = renamed_another(r, from, p->id) ||
		     renamed_unseen(r, &p->applied);
	for (i = 0; i < p->applied.changes.n; i++) {
		c = &p->applied.changes.at[i];
		if (!c->gone || c->id == p->id)
			continue;
		if (m->how == CLIENT_RENAME_OVER)
			note_removed(r->modules->writes, c->id);
		else if (m->how == CLIENT_RENAME_EXCHANGE)
			moved_files_rename(r->view, c->id, from, r->text);
	}
	if (m->how == CLIENT_RENAME_EXCHANGE)
		name_cache_invalidate(r->view, from, r->text);
	else
		name_cache_set(r->view, from, r->text, NULL, r->stamp);
	note_renamed(r, view_id(r->view, m->to), m->name, p->id);
	if (p->unconfirmed)
		confirm_start(r, p->id, rename_confirmed);
	else if (warned_is_active(r->modules->writes))
		rename_await_storage(r, p);
	else
		rename_confirmed(r, 0);
}

static void rename_fail(struct request *r, int code)
{
	const struct rename_state *m = r->more;

	if (code == -EEXIST || code == -ENOENT) {
		invalidate_name(r, view_id(r->view, m->from), r->text);
		invalidate_name(r, view_id(r->view, m->to), m->name);
	}
	stale_fail_in(r, m->to, code);
}

static void rename_ask(struct request *r)
{
	static const struct request_ops last = { "rename", rename_ask,
						 rename_answer, rename_fail };
	const struct rename_state *m = r->more;
	const struct client_at from = { view_id(r->view, m->from), r->text };
	const struct client_at to = { view_id(r->view, m->to), m->name };

	r->ops = &last;
	change_call(r, client_rename_confirmed(client_rename(from, to, m->how),
					       r->env->o.write_type));
}

static void synced_answer(struct request *r, const void *)
{
	rename_ask(r);
}

/* A rename may publish other files too: those below a directory, or those that
 * a manifest names.  So it waits for all deferred commits. */
static void committed_answer(struct request *r, const void *)
{
	static const struct request_ops next = { "rename", rename_ask,
						 synced_answer, NULL };
	const struct rename_state *m = r->more;

	r->ops = &next;
	deferred_sync(r->modules->writes, &m->moved, request_go_on,
		      request_hold(r));
}

/* A program that writes a file and renames it expects the new name to have the
 * written data, even if the file is still open or its mapping is still being
 * committed. */
static void commit_source(struct request *r, const struct attr *a)
{
	static const struct request_ops next = { "rename", rename_ask,
						 committed_answer, NULL };
	const struct node *n = nodes_of_file(&r->view->nodes, attr_ino(a));
	struct rename_state *m = r->more;

	m->moved = (struct late_scope){ .ino = attr_ino(a), .version = a->id };
	if (S_ISDIR(a->mode))
		m->moved.dirs[0] = a->id;
	/* The target is not looked up, so its directory stands for it. */
	if (m->how == CLIENT_RENAME_EXCHANGE)
		m->moved.dirs[1] = view_id(r->view, m->to);
	r->ops = &next;
	deferred_start_all(r->modules->writes);
	if (n)
		write_handle_commit_no_wait(r->modules->writes, n->s.id,
					    request_go_on, request_hold(r));
	else
		committed_answer(r, NULL);
}

static void source_answer(struct request *r, const void *reply)
{
	commit_source(r, &((const struct lookup_reply *)reply)->attr);
}

static void source_fail(struct request *r, int code)
{
	if (code == -ENOENT) /* The request may have been resent. */
		rename_ask(r);
	else
		rename_fail(r, code);
}

/* Only a valid cached name will do: another host may have moved a file that is
 * being written here onto that name. */
static void source_ask(struct request *r)
{
	const uint64_t dir =
		view_id(r->view, ((struct rename_state *)r->more)->from);
	const size_t len = strlen(r->text);
	struct known_name room;
	const struct known_name *k =
		name_cache_lookup(r->view, dir, r->text, &room);

	if (!write_handles_exist(r->modules->writes) &&
	    !deferred_has_any(r->modules->writes))
		rename_ask(r);
	else if (k && k->attr.id)
		commit_source(r, &k->attr);
	else
		request_call(r, client_lookup(dir, r->text, len, 0, 0));
}

static void target_ask(struct request *r)
{
	const struct rename_state *m = r->more;

	unmapped_await(r,
		       (struct name_change){ .dir = view_id(r->view, m->to) });
}

static void entries_rename(fuse_req_t req, fuse_ino_t parent, const char *name,
			   fuse_ino_t new_parent, const char *new_name,
			   unsigned flags)
{
	static const struct request_ops ops = { "rename", source_ask,
						source_answer, source_fail };
	static const struct request_ops first = { "rename", target_ask, NULL,
						  NULL };
	const size_t len = strlen(new_name) + 1;
	struct rename_state *m;
	struct request *r;

	if (flags & ~(unsigned)(RENAME_NOREPLACE | RENAME_EXCHANGE)) {
		fuse_reply_err(req, EINVAL);
		return;
	}
	m = mem_alloc(sizeof(*m) + len);
	list_init(&m->loan_end.link);
	m->from = parent;
	m->to = new_parent;
	m->how = flags & RENAME_EXCHANGE    ? CLIENT_RENAME_EXCHANGE
		 : flags & RENAME_NOREPLACE ? CLIENT_RENAME_KEEP
					    : CLIENT_RENAME_OVER;
	memcpy(m->name, new_name, len);
	/* Prefer the root as the request's node, so that its id
	 * gets resolved. */
	r = change_new(req, &ops,
		       new_parent == FUSE_ROOT_ID ? new_parent : parent, name);
	r->more = m;
	unmapped_start(r, &first);
}

/* ---- fsync of a directory ---- */

/* r->offset is when the storage began to fail, or 0. */
static void persist_answer(struct request *r, const void *reply)
{
	const struct persist_reply *p = reply;
	const uint64_t now_ms = loop_now_ms(r->env->loop) + 1;

	if (!p->trouble || !r->offset)
		r->offset = p->trouble ? now_ms : 0;
	if (p->done)
		fuse_reply_err(r->req, 0);
	else if (p->trouble && now_ms - r->offset >= STORAGE_FAILURE_MS)
		fs_reply_error(r->req, r->node, "fsyncdir", -(int)p->trouble,
			       NULL);
	else
		request_call(r, client_persist(change_at(r), false, p->since));
}

static void fsyncdir_fail(struct request *r, int code)
{
	if (code == -EROFS || code == -ESTALE || code == -ENOENT)
		fuse_reply_err(r->req, 0); /* nothing there is to be synced */
	else
		fs_reply_error(r->req, r->node, "fsyncdir", code, &r->call.err);
}

static void plan_ask(struct request *r)
{
	request_call(r, client_plan_write(request_id(r)));
}

/* Every change is already in the master's journal, so only write types that
 * write through have to wait for the storage. */
static void plan_answer(struct request *r, const void *reply)
{
	static const struct request_ops next = { "fsyncdir", NULL,
						 persist_answer,
						 fsyncdir_fail };
	const struct plan_write_reply *p = reply;
	const uint32_t type = r->env->o.write_type != WRITE_INHERITED
				      ? r->env->o.write_type
				      : p->plan.type;

	if (type != WRITE_CACHE_THROUGH && type != WRITE_THROUGH) {
		fuse_reply_err(r->req, 0);
		return;
	}
	r->ops = &next;
	r->retried = true;
	request_call(r, client_persist(change_at(r), false, 0));
}

static void fsyncdir_synced(struct request *r, const void *)
{
	static const struct request_ops next = { "fsyncdir", plan_ask,
						 plan_answer, fsyncdir_fail };

	r->ops = &next;
	plan_ask(r);
}

static void fsyncdir_sync(struct request *r)
{
	const struct late_scope below = { .dirs = { request_id(r) } };

	deferred_sync(r->modules->writes, &below, request_go_on,
		      request_hold(r));
}

static void entries_fsyncdir(fuse_req_t req, fuse_ino_t ino, int,
			     struct fuse_file_info *)
{
	static const struct request_ops ops = { "fsyncdir", fsyncdir_sync,
						fsyncdir_synced, NULL };

	request_start(change_new(req, &ops, ino, NULL));
}

void entries_ops(struct fuse_lowlevel_ops *ops)
{
	ops->mknod = entries_mknod;
	ops->mkdir = entries_mkdir;
	ops->symlink = entries_symlink;
	ops->link = fs_link;
	ops->create = entries_create;
	ops->unlink = entries_unlink;
	ops->rmdir = entries_rmdir;
	ops->rename = entries_rename;
	ops->fsyncdir = entries_fsyncdir;
}
