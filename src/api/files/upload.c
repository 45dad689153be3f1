/*
 * When all goes well: a new file is made under a name of the faces' own, in the
 * nearest directory of its path that there is.  It is written and committed,
 * and gets its extended attribute.  Then the path is looked at again, the
 * directories that still lack are made, and one rename shows it.  If the
 * storage is to be waited for, that comes after the rename: so it gets the file
 * once, under its own name.  What is appended to is written in place, and the
 * commit shows it.
 *
 * What can fail: a directory on the way is removed meanwhile, as S3's deletes
 * do with empty ones; then the path is looked at again.  Anything else ends the
 * upload, and the new file is removed before that is told.  That of a process
 * that was killed, or whose master was away for longer than it is waited for,
 * is removed by a listing (files.h).  If seconds pass between the commit and
 * the rename, the storage gets the file under its first name.
 */
#include "api/files/uploading.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "api/files/owner.h"
#include "api/visit/users.h"
#include "runtime/secret.h"

enum { TRIES = 8 };

/* ---- steps, and the end ---- */

static void close_writer(struct upload *u)
{
	if (u->writer)
		writer_close(u->writer);
	u->writer = NULL;
}

/* Whether there was a file to remove: then `done` comes. */
static bool discard(struct upload *u, struct api *api, cluster_done_fn done)
{
	const struct client_at at = { u->dir, u->name };

	close_writer(u);
	if (!u->dir)
		return false;
	u->dir = 0;
	u->call = (struct cluster_call){ 0 };
	client_run(api->client, &u->call, client_remove(at, REMOVE_FILE), done);
	return true;
}

void upload_step_begin(struct upload *u, visit_fn done)
{
	u->done = done;
	visit_hold(u->visit);
}

static void step_tell(struct upload *u, int code)
{
	struct visit *v = u->visit;
	const visit_fn done = u->done;

	u->done = NULL;
	done(v, code);
	visit_release(v);
}

static void on_discarded(struct cluster_call *call, int code ATTR_UNUSED,
			 const void *reply ATTR_UNUSED)
{
	struct upload *u = container_of(call, struct upload, call);

	u->visit->err = u->err;
	step_tell(u, u->failure);
}

void upload_step_end(struct upload *u, int code)
{
	u->failure = code;
	u->err = u->visit->err;
	if (!code || !discard(u, u->visit->api, on_discarded))
		step_tell(u, code);
}

static void on_left_behind(struct cluster_call *call, int code ATTR_UNUSED,
			   const void *reply ATTR_UNUSED)
{
	struct upload *u = container_of(call, struct upload, call);

	u->api->uploads--;
	free(u);
}

/* The visit ends. */
static void upload_drop(void *upload)
{
	struct upload *u = upload;

	if (!discard(u, u->api, on_left_behind))
		on_left_behind(&u->call, 0, NULL);
}

/* Whether the code says that a directory has gone, and another try is left. */
static bool may_retry(struct upload *u, int code)
{
	return (code == -ESTALE || code == -ENOENT) && ++u->tries < TRIES;
}

static void take_attr(struct upload *u, const struct attr *a)
{
	u->attr = *a;
	u->attr.target = (schema_bytes){ 0 };
	if (a->version.len)
		u->attr.version.ptr = visit_own(
			u->visit, mem_copy(a->version.ptr, a->version.len));
	else
		u->attr.version.ptr = NULL;
}

/* Whether a new file may go where this was found. */
static int check_place(struct upload *u, int code, const struct files_found *f)
{
	struct visit *v = u->visit;

	if (u->o.only && (code ? code == -ENOENT : f->attr.id != u->o.only))
		return err_set(&v->err, ERR_CHANGED, "%s has changed meanwhile",
			       u->o.path);
	if (code)
		return code == -ENOENT ? 0 : code;
	if (S_ISDIR(f->attr.mode))
		return err_set(&v->err, -EISDIR, "%s is a directory", f->path);
	if (u->o.how == UPLOAD_NEW)
		return err_set(&v->err, -EEXIST, "%s is there already",
			       f->path);
	return owner_check_sticky(v, &f->parent, &f->attr, f->path);
}

static void take_place(struct upload *u, int code, const struct files_found *f,
		       visit_fn chosen)
{
	u->place = f;
	code = check_place(u, code, f);
	if (code)
		upload_step_end(u, code);
	else
		upload_access_choose(u, chosen);
}

static void find_place(struct upload *u, files_found_fn done)
{
	const struct search s = { .path = u->o.path,
				  .parent_access = W_OK,
				  .link = true,
				  .own = u->o.own,
				  .makes = true };

	files_find(u->visit, &s, done);
}

/* ---- opening ---- */

static void start_writer(struct upload *u, const struct attr *attr,
			 struct write_plan plan)
{
	const bool anew = u->o.how != UPLOAD_APPEND;

	if (u->o.type)
		plan.type = u->o.type;
	u->type = plan.type;
	take_attr(u, attr);
	u->writer = writer_new(u->api->client, &(struct writer_options){
						       .attr = attr,
						       .plan = &plan,
						       .anew = anew,
					       });
	upload_step_end(u, 0);
}

static void on_first_place(struct visit *v, int code,
			   const struct files_found *f);

static void on_created(struct visit *v, int code, const void *reply)
{
	const struct create_reply *r = reply;
	struct upload *u = v->upload;

	if (!code) {
		u->has_acl = r->attr.flags & ATTR_HAS_XATTRS;
		start_writer(u, &r->attr, r->plan);
		return;
	}
	u->dir = 0;
	if (may_retry(u, code))
		find_place(u, on_first_place);
	else
		upload_step_end(u, err_set(&v->err, code, "%s: %s", u->o.path,
					   err_text(code)));
}

static void on_first_access(struct visit *v, int code)
{
	struct upload *u = v->upload;
	uint64_t number;

	/* A file that has gone is looked for again at the commit. */
	if (code == -ESTALE || code == -ENOENT) {
		u->access.mode &= u->place->attr.mode;
	} else if (code) {
		upload_step_end(u, code);
		return;
	}
	secret_random(&number, sizeof(number));
	snprintf(u->name, sizeof(u->name),
		 FILES_OWN_PREFIX "upload-%016" PRIx64, number);
	u->dir = u->place->parent.id;
	visit_run(v,
		  client_create(&(struct client_create){
			  .at = { u->dir, u->name },
			  .mode = S_IFREG | upload_access_mode(&u->access),
			  .uid = u->access.uid,
			  .gid = u->access.gid,
			  .writing = true,
		  }),
		  on_created);
}

static void on_first_place(struct visit *v, int code,
			   const struct files_found *f)
{
	take_place(v->upload, code, f, on_first_access);
}

static void on_planned(struct visit *v, int code, const void *reply)
{
	const struct plan_write_reply *r = reply;

	if (code)
		upload_step_end(v->upload, code);
	else
		start_writer(v->upload, &r->attr, r->plan);
}

static void on_unprivileged(struct visit *v, int code,
			    const void *reply ATTR_UNUSED)
{
	if (code)
		upload_step_end(v->upload, code);
	else
		visit_run(v, client_plan_write(v->upload->attr.id), on_planned);
}

/* A file that is changed loses set-user-ID and set-group-ID, as by write(2). */
static void on_existing(struct visit *v, int code, const struct files_found *f)
{
	const uint32_t privileges = S_ISUID | S_ISGID;

	if (!code && !S_ISREG(f->attr.mode))
		code = err_set(&v->err, -EISDIR, "%s is no file", f->path);
	if (!code)
		v->upload->attr = f->attr;
	if (code || !(f->attr.mode & privileges) || v->user->uid == 0) {
		on_unprivileged(v, code, NULL);
		return;
	}
	visit_run(v,
		  client_set_attr(&(struct client_set_attr){
			  .at = { f->attr.id, "" },
			  .given = GIVEN_MODE,
			  .mode = f->attr.mode & 07777 & ~privileges,
		  }),
		  on_unprivileged);
}

void upload_open(struct visit *v, struct upload **out,
		 const struct upload_options *o, visit_fn done)
{
	const struct search s = { .path = o->path,
				  .access = W_OK,
				  .own = o->own };
	struct upload *u = mem_alloc(sizeof(*u));

	u->visit = v;
	u->api = v->api;
	u->o = *o;
	u->access = (struct upload_access){ .mode = o->mode & 01777,
					    .uid = v->user->uid,
					    .gid = v->user->gid };
	*out = v->upload = u;
	v->changes = true;
	v->denial.path = NULL;
	visit_defer(v, upload_drop, u);
	upload_step_begin(u, done);
	if (++u->api->uploads > UPLOADS_MAX)
		upload_step_end(u, err_set(&v->err, -EAGAIN,
					   "this host takes %d uploads at a "
					   "time: try again, or ask another",
					   UPLOADS_MAX));
	else if (o->how == UPLOAD_APPEND)
		files_find(v, &s, on_existing);
	else
		find_place(u, on_first_place);
}

/* ---- committing, in the order in which it goes, from the end ---- */

static void commit(struct upload *u, bool storage_later,
		   void (*done)(struct writer_op *op, ssize_t result))
{
	u->op = (struct writer_op){ .verb = WRITER_COMMIT,
				    .storage_later = storage_later,
				    .done = done };
	writer_run(u->writer, &u->op);
}

static void on_stored(struct writer_op *op, ssize_t result)
{
	struct upload *u = container_of(op, struct upload, op);

	if (result < 0)
		u->visit->err = op->err;
	if (result == -EEXIST || result == ERR_CHANGED)
		u->dir = u->undo_dir; /* the file has its first name again */
	close_writer(u);
	upload_step_end(u, (int)result);
}

static void on_last_place(struct visit *v, int code,
			  const struct files_found *f);

static void on_named(struct visit *v, int code, const void *reply)
{
	const struct rename_reply *r = reply;
	struct upload *u = v->upload;

	if (!code && r->unconfirmed)
		u->undo_dir = u->dir;
	if (!code)
		u->dir = 0;
	if (may_retry(u, code))
		find_place(u, on_last_place);
	else if (!code)
		commit(u, false, on_stored);
	else
		upload_step_end(u, code);
}

static void on_parents(struct visit *v, int code, const void *reply ATTR_UNUSED)
{
	struct upload *u = v->upload;

	if (code == -EEXIST)
		code = err_set(&v->err, -ENOTDIR,
			       "%s: a file is in the place of its directory",
			       u->o.path);
	if (may_retry(u, code ? code : -ENOENT))
		find_place(u, on_last_place);
	else if (code)
		upload_step_end(u, code);
	else
		upload_step_end(u, err_set(&v->err, -EAGAIN,
					   "%s: its directory is removed again "
					   "and again",
					   u->o.path));
}

static struct client_operation rename_of(const struct upload *u)
{
	const struct client_at from = { u->dir, u->name };
	const struct client_at to = { u->place->parent.id, u->place->rest };
	const enum client_rename how = u->o.how == UPLOAD_NEW
					       ? CLIENT_RENAME_KEEP
					       : CLIENT_RENAME_OVER;

	return client_rename_confirmed(
		u->o.only ? client_rename_over_version(from, to, u->o.only)
			  : client_rename(from, to, how),
		u->type);
}

static void on_access_given(struct visit *v, int code)
{
	struct upload *u = v->upload;
	const struct files_found *f = u->place;
	const char *slash = strrchr(f->rest, '/');

	if (code) {
		upload_step_end(u, code);
		return;
	}
	if (!slash) {
		visit_run(v, rename_of(u), on_named);
		return;
	}
	visit_run(
		v,
		client_create(&(struct client_create){
			.at = { f->parent.id,
				visit_printf(v, "%.*s", (int)(slash - f->rest),
					     f->rest) },
			.mode = S_IFDIR | 0777,
			.umask = 022,
			.uid = v->user->uid,
			.gid = v->user->gid,
			.parents = true,
		}),
		on_parents);
}

/* Of many who write one file, each may find that of another gone.  What was
 * inherited before then stands, if anything was. */
static void on_last_access(struct visit *v, int code)
{
	struct upload *u = v->upload;
	const bool gone = code == -ESTALE || code == -ENOENT;

	if (!code || (gone && u->access.is_inherited))
		upload_access_give(u, on_access_given);
	else if (may_retry(u, code))
		find_place(u, on_last_place);
	else
		upload_step_end(u, code);
}

static void on_last_place(struct visit *v, int code,
			  const struct files_found *f)
{
	take_place(v->upload, code, f, on_last_access);
}

static void on_annotated(struct visit *v, int code, const void *reply)
{
	const struct set_xattr_reply *r = reply;

	if (code) {
		upload_step_end(v->upload, code);
		return;
	}
	take_attr(v->upload, &r->attr);
	find_place(v->upload, on_last_place);
}

static void on_committed(struct writer_op *op, ssize_t result)
{
	struct upload *u = container_of(op, struct upload, op);
	struct visit *v = u->visit;
	struct xattr note = { 0 };

	if (result < 0)
		v->err = op->err;
	else if (!op->committed)
		result = err_set(&v->err, -ENOENT,
				 "%s was removed while it was being written",
				 u->o.path);
	else
		take_attr(u, &op->committed->attr);
	if (result < 0 || u->o.how == UPLOAD_APPEND) {
		close_writer(u);
		upload_step_end(u, (int)result);
		return;
	}
	if (u->annotate)
		note = u->annotate(v, &u->attr);
	if (note.name.len)
		visit_run(v,
			  client_set_xattr((struct client_at){ u->attr.id, "" },
					   note, XATTR_ANYHOW),
			  on_annotated);
	else
		find_place(u, on_last_place);
}

static void commit_flushed(struct upload *u)
{
	if (!writer_is_dirty(u->writer)) { /* nothing was appended */
		close_writer(u);
		upload_step_end(u, 0);
		return;
	}
	commit(u, u->o.how != UPLOAD_APPEND, on_committed);
}

void upload_commit(struct upload *u, upload_annotate_fn annotate, visit_fn done)
{
	u->annotate = annotate;
	u->tries = 0;
	upload_step_begin(u, done);
	upload_flush(u, commit_flushed);
}

const struct attr *upload_attr(const struct upload *u)
{
	return &u->attr;
}
