/*
 * Creates, commits and renames the file of a gateway upload.
 *
 * A new file is created under a temporary name (core/temp_name.h) in the
 * nearest existing ancestor of its path.  It is written and committed, and gets
 * its extended attribute.  Then the path is looked up again, missing
 * directories are created, and one rename makes the file visible.  If the write
 * type waits for the storage, it does so after the rename, so the storage
 * receives the file once, under its final name.  An append writes in place, and
 * becomes visible at the commit.
 *
 * Failures: if a directory of the path is removed meanwhile (S3 deletes remove
 * empty directories), the path is looked up again.  Any other error ends the
 * upload, and the temporary file is removed before the error is reported.  If
 * the process is killed, or the master stays unreachable until the timeout, a
 * later listing removes the file (files_list.c).  If seconds pass between the
 * commit and the rename, the file is persisted under its temporary name.
 */
#include "api/files/upload_state.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "api/files/files_state.h"
#include "api/files/owner.h"
#include "api/request/users.h"
#include "core/ownership.h"
#include "runtime/secrets/secret.h"

enum { TRIES = 8 };

/* ---- steps and clean-up ---- */

static void close_writer(struct api_upload *u)
{
	if (u->writer)
		writer_close(u->writer);
	u->writer = NULL;
}

/* Removes the temporary file.  Returns false, and does not call `done`, if
 * there is none. */
static bool discard(struct api_upload *u, struct api *api, cluster_done_fn done)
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

void upload_step_begin(struct api_upload *u, api_request_fn done)
{
	u->done = done;
	api_request_hold(u->request);
}

static void step_complete(struct api_upload *u, int code)
{
	struct api_request *req = u->request;
	const api_request_fn done = u->done;

	u->done = NULL;
	done(req, code);
	api_request_release(req);
}

static void on_discarded(struct cluster_call *call, int, const void *)
{
	struct api_upload *u = container_of(call, struct api_upload, call);

	u->request->err = u->err;
	step_complete(u, u->failure);
}

void upload_step_end(struct api_upload *u, int code)
{
	u->failure = code;
	u->err = u->request->err;
	if (!code || !discard(u, u->request->api, on_discarded))
		step_complete(u, code);
}

static void upload_free(struct cluster_call *call, int, const void *)
{
	struct api_upload *u = container_of(call, struct api_upload, call);

	u->api->uploads--;
	u->api->files->shared->uploads--;
	free(u);
}

/* Runs when the request is freed. */
static void upload_drop(void *upload)
{
	struct api_upload *u = upload;

	if (!discard(u, u->api, upload_free))
		upload_free(&u->call, 0, NULL);
}

/* Whether `code` means that a directory was removed, and retries are left. */
static bool may_retry(struct api_upload *u, int code)
{
	return (code == -ESTALE || code == -ENOENT) && ++u->tries < TRIES;
}

static void take_attr(struct api_upload *u, const struct attr *a)
{
	u->attr = *a;
	u->attr.target = (schema_bytes){ 0 };
	if (a->version.len)
		u->attr.version.ptr = api_request_own(
			u->request, mem_copy(a->version.ptr, a->version.len));
	else
		u->attr.version.ptr = NULL;
}

/* Checks that the result of a lookup allows a new file at that path. */
static int check_place(struct api_upload *u, int code,
		       const struct files_found *f)
{
	struct api_request *req = u->request;

	if (u->o.only && (code ? code == -ENOENT : f->attr.id != u->o.only))
		return err_set(&req->err, ERR_CHANGED,
			       "%s was changed by another client", u->o.path);
	if (code)
		return code == -ENOENT ? 0 : code;
	if (S_ISDIR(f->attr.mode))
		return err_set(&req->err, -EISDIR, "%s is a directory",
			       f->path);
	if (u->o.how == UPLOAD_NEW)
		return err_set(&req->err, -EEXIST, "%s already exists",
			       f->path);
	return owner_check_sticky(req, &f->parent, &f->attr, f->path);
}

static void take_place(struct api_upload *u, int code,
		       const struct files_found *f, api_request_fn chosen)
{
	u->place = f;
	code = check_place(u, code, f);
	if (code)
		upload_step_end(u, code);
	else
		upload_access_choose(u, chosen);
}

static void find_place(struct api_upload *u, files_found_fn done)
{
	const struct files_query s = { .path = u->o.path,
				       .parent_access = W_OK,
				       .link = true,
				       .internal = u->o.internal,
				       .creates = true };

	files_find(u->request, &s, done);
}

/* ---- opening ---- */

static void start_writer(struct api_upload *u, const struct attr *attr,
			 struct write_plan plan)
{
	const bool anew = u->o.how != UPLOAD_APPEND;

	if (u->o.type)
		plan.type = u->o.type;
	u->type = plan.type;
	take_attr(u, attr);
	u->writer =
		writer_new(u->api->client, &(struct writer_options){
						   .attr = attr,
						   .plan = &plan,
						   .anew = anew,
						   .affinity = u->o.affinity,
					   });
	upload_step_end(u, 0);
}

static void on_first_place(struct api_request *req, int code,
			   const struct files_found *f);

static void on_created(struct api_request *req, int code, const void *reply)
{
	const struct create_reply *r = reply;
	struct api_upload *u = req->upload;

	if (!code) {
		u->has_acl = r->attr.flags & ATTR_HAS_XATTRS;
		start_writer(u, &r->attr, r->plan);
		return;
	}
	u->dir = 0;
	if (may_retry(u, code))
		find_place(u, on_first_place);
	else
		upload_step_end(u, err_set(&req->err, code, "%s: %s", u->o.path,
					   err_text(code)));
}

static void on_first_access(struct api_request *req, int code)
{
	struct api_upload *u = req->upload;
	uint64_t number;

	/* If the old file was removed, the commit looks up the path again. */
	if (code == -ESTALE || code == -ENOENT) {
		u->access.mode &= u->place->attr.mode;
	} else if (code) {
		upload_step_end(u, code);
		return;
	}
	secret_random(&number, sizeof(number));
	temp_name_for_upload(u->name, number);
	u->dir = u->place->parent.id;
	api_request_run(
		req,
		client_create(&(struct client_create){
			.at = { u->dir, u->name },
			.mode = S_IFREG | upload_access_mode(&u->access),
			.umask = u->access.umask,
			.uid = u->access.uid,
			.gid = u->access.gid,
			.writing = true,
			.type = u->o.type,
		}),
		on_created);
}

static void on_first_place(struct api_request *req, int code,
			   const struct files_found *f)
{
	take_place(req->upload, code, f, on_first_access);
}

static void on_planned(struct api_request *req, int code, const void *reply)
{
	const struct plan_write_reply *r = reply;

	if (code)
		upload_step_end(req->upload, code);
	else
		start_writer(req->upload, &r->attr, r->plan);
}

static void on_unprivileged(struct api_request *req, int code, const void *)
{
	if (code)
		upload_step_end(req->upload, code);
	else
		api_request_run(req, client_plan_write(req->upload->attr.id),
				on_planned);
}

/* Like write(2), an append clears set-user-ID and set-group-ID.  Unlike it, it
 * makes no exception for members of the file's group. */
static void on_existing(struct api_request *req, int code,
			const struct files_found *f)
{
	const uint32_t mode = ownership_mode_after_write(f->attr.mode, false);

	if (!code && !S_ISREG(f->attr.mode))
		code = err_set(&req->err, -EISDIR, "%s is not a regular file",
			       f->path);
	if (!code)
		req->upload->attr = f->attr;
	if (code || mode == f->attr.mode || req->user->uid == 0) {
		on_unprivileged(req, code, NULL);
		return;
	}
	api_request_run(req,
			client_set_attr(&(struct client_set_attr){
				.at = { f->attr.id, "" },
				.given = GIVEN_MODE,
				.mode = mode & 07777,
			}),
			on_unprivileged);
}

void upload_open(struct api_request *req, struct api_upload **out,
		 const struct upload_options *o, api_request_fn done)
{
	const struct files_query s = { .path = o->path,
				       .access = W_OK,
				       .internal = o->internal };
	struct api_upload *u = mem_alloc(sizeof(*u));

	u->request = req;
	u->api = req->api;
	u->o = *o;
	u->access = (struct upload_access){ .mode = o->mode & 01777,
					    .umask = o->umask,
					    .uid = req->user->uid,
					    .gid = req->user->gid };
	*out = req->upload = u;
	req->changes = true;
	req->denial.path = NULL;
	api_request_defer(req, upload_drop, u);
	upload_step_begin(u, done);
	u->api->uploads++;
	if (++u->api->files->shared->uploads > UPLOADS_MAX)
		upload_step_end(u,
				err_set(&req->err, -EAGAIN,
					"this host has reached its limit of %d "
					"concurrent uploads: retry later, or "
					"use another host",
					UPLOADS_MAX));
	else if (o->how == UPLOAD_APPEND)
		files_find(req, &s, on_existing);
	else
		find_place(u, on_first_place);
}

/* ---- committing; the callbacks are in reverse order ---- */

static void commit(struct api_upload *u, bool storage_later,
		   void (*done)(struct writer_op *op, ssize_t result))
{
	u->op = (struct writer_op){ .verb = WRITER_COMMIT,
				    .storage_later = storage_later,
				    .done = done };
	writer_run(u->writer, &u->op);
}

static void on_stored(struct writer_op *op, ssize_t result)
{
	struct api_upload *u = container_of(op, struct api_upload, op);

	if (result < 0)
		u->request->err = op->err;
	if (result == -EEXIST || result == ERR_CHANGED)
		u->dir = u->undo_dir; /* a conflict has undone the rename */
	close_writer(u);
	upload_step_end(u, (int)result);
}

static void on_last_place(struct api_request *req, int code,
			  const struct files_found *f);

static void on_upload_renamed(struct api_request *req, int code,
			      const void *reply)
{
	const struct rename_reply *r = reply;
	struct api_upload *u = req->upload;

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

static void on_parents(struct api_request *req, int code, const void *)
{
	struct api_upload *u = req->upload;

	if (code == -EEXIST)
		code = err_set(&req->err, -ENOTDIR,
			       "%s: a parent of this path is not a directory",
			       u->o.path);
	if (may_retry(u, code ? code : -ENOENT))
		find_place(u, on_last_place);
	else if (code)
		upload_step_end(u, code);
	else
		upload_step_end(u, err_set(&req->err, -EAGAIN,
					   "%s: another client keeps removing "
					   "its directory; retry the upload",
					   u->o.path));
}

static struct client_operation rename_of(const struct api_upload *u)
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

static void on_access_applied(struct api_request *req, int code)
{
	struct api_upload *u = req->upload;
	const struct files_found *f = u->place;
	const char *slash = strrchr(f->rest, '/');

	if (code) {
		upload_step_end(u, code);
		return;
	}
	if (!slash) {
		api_request_run(req, rename_of(u), on_upload_renamed);
		return;
	}
	api_request_run(
		req,
		client_create(&(struct client_create){
			.at = { f->parent.id,
				api_request_printf(req, "%.*s",
						   (int)(slash - f->rest),
						   f->rest) },
			.mode = S_IFDIR | 0777,
			.umask = FILES_UMASK,
			.uid = req->user->uid,
			.gid = req->user->gid,
			.parents = true,
		}),
		on_parents);
}

/* With many concurrent writers of one path, the file just found may already be
 * replaced again.  Permissions inherited earlier, if any, are then kept. */
static void on_last_access(struct api_request *req, int code)
{
	struct api_upload *u = req->upload;
	const bool gone = code == -ESTALE || code == -ENOENT;

	if (!code || (gone && u->access.is_inherited))
		upload_access_apply(u, on_access_applied);
	else if (may_retry(u, code))
		find_place(u, on_last_place);
	else
		upload_step_end(u, code);
}

static void on_last_place(struct api_request *req, int code,
			  const struct files_found *f)
{
	take_place(req->upload, code, f, on_last_access);
}

static void on_annotated(struct api_request *req, int code, const void *reply)
{
	const struct set_xattr_reply *r = reply;

	if (code) {
		upload_step_end(req->upload, code);
		return;
	}
	take_attr(req->upload, &r->attr);
	find_place(req->upload, on_last_place);
}

static void on_committed(struct writer_op *op, ssize_t result)
{
	struct api_upload *u = container_of(op, struct api_upload, op);
	struct api_request *req = u->request;
	struct xattr note = { 0 };

	if (result < 0)
		req->err = op->err;
	else if (!op->committed)
		result = err_set(&req->err, -ENOENT,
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
		note = u->annotate(req, &u->attr);
	if (note.name.len)
		api_request_run(
			req,
			client_set_xattr((struct client_at){ u->attr.id, "" },
					 note, XATTR_ALWAYS),
			on_annotated);
	else
		find_place(u, on_last_place);
}

static void commit_flushed(struct api_upload *u)
{
	if (!writer_is_dirty(u->writer)) { /* nothing was appended */
		close_writer(u);
		upload_step_end(u, 0);
		return;
	}
	commit(u, u->o.how != UPLOAD_APPEND, on_committed);
}

void upload_commit(struct api_upload *u, upload_annotate_fn annotate,
		   api_request_fn done)
{
	u->annotate = annotate;
	u->tries = 0;
	upload_step_begin(u, done);
	upload_flush(u, commit_flushed);
}

const struct attr *upload_attr(const struct api_upload *u)
{
	return &u->attr;
}
