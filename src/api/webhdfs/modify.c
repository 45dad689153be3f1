/*
 * The WebHDFS operations RENAME, DELETE, TRUNCATE and CONCAT.
 *
 * As in HDFS, DELETE and a RENAME without options report many failures by
 * returning false instead of an exception.  Hadoop's output committers rely on
 * this.
 */
#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <sys/stat.h>

#include "api/files/change.h"
#include "api/files/owner.h"
#include "api/files/upload.h"
#include "api/webhdfs/operations.h"

/* ---- RENAME ---- */

static bool is_below(const char *path, const char *directory)
{
	const size_t len = strlen(directory);

	return strncmp(path, directory, len) == 0 &&
	       (path[len] == '/' || len == 1);
}

static void on_renamed(struct api_request *req, int code)
{
	switch (code) {
	case 0:
	case -ENOENT:
	case -ESTALE:
	case -EEXIST:
	case -EINVAL:
	case -EBUSY:
		webhdfs_boolean(req, !code);
		break;
	default:
		webhdfs_fail(req, code);
	}
}

static void on_renamed_strictly(struct api_request *req, int code)
{
	if (code == -ENOENT)
		webhdfs_throw(req, THROW_NOT_FOUND,
			      "rename destination parent %s not found.",
			      req->to);
	else if (code == -EEXIST)
		webhdfs_throw(req, THROW_EXISTS,
			      "rename destination %s already exists", req->to);
	else if (code == -ENOTEMPTY)
		webhdfs_throw(req, THROW_IO,
			      "rename destination directory is not empty: %s",
			      req->to);
	else
		webhdfs_done(req, code);
}

struct rename_op {
	bool strict; /* options were given: throw instead of returning false */
	bool overwrite;
	const struct files_found *source;
};

static void rename_strictly(struct api_request *req, const struct rename_op *r,
			    const struct attr *existing)
{
	if (existing->id == r->source->attr.id)
		webhdfs_throw(req, THROW_EXISTS,
			      "The source %s and destination %s are the same",
			      req->path, req->to);
	else if (is_below(req->to, req->path))
		webhdfs_throw(req, THROW_IO,
			      "Rename destination %s is a directory or file "
			      "under source %s",
			      req->to, req->path);
	else if (existing->id &&
		 S_ISDIR(existing->mode) != S_ISDIR(r->source->attr.mode))
		webhdfs_throw(req, THROW_IO,
			      "Source %s and destination %s must both be "
			      "directories",
			      req->path, req->to);
	else
		change_rename(req, req->path, req->to,
			      r->overwrite ? CLIENT_RENAME_OVER
					   : CLIENT_RENAME_KEEP,
			      on_renamed_strictly);
}

static void on_destination_found(struct api_request *req, int code,
				 const struct files_found *f)
{
	const struct rename_op *r = webhdfs_state(req, sizeof(*r));
	const struct files_found *source = r->source;

	if (code == -ENOTDIR)
		webhdfs_not_directory(req, THROW_NOT_DIRECTORY, f);
	else if (code && code != -ENOENT)
		webhdfs_fail(req, code);
	else if (r->strict)
		rename_strictly(req, r, &f->attr);
	else if (f->attr.id == source->attr.id)
		webhdfs_boolean(req, !S_ISDIR(f->attr.mode));
	/* Already in that directory. */
	else if (f->attr.id == source->parent.id)
		webhdfs_boolean(req, true);
	else
		change_rename(req, req->path, req->to, CLIENT_RENAME_INTO,
			      on_renamed);
}

static void on_source_found(struct api_request *req, int code,
			    const struct files_found *f)
{
	struct rename_op *r = webhdfs_state(req, sizeof(*r));

	r->source = f;
	if (code == -ENOENT && !r->strict)
		webhdfs_boolean(req, false);
	else if (code == -ENOENT)
		webhdfs_throw(req, THROW_NOT_FOUND,
			      "rename source %s is not found.", req->path);
	else if (code == -ENOTDIR)
		webhdfs_not_directory(req, THROW_NOT_DIRECTORY, f);
	else if (code)
		webhdfs_fail(req, code);
	else
		files_find(
			req,
			&(struct files_query){ .path = req->to, .link = true },
			on_destination_found);
}

void webhdfs_rename(struct api_request *req)
{
	static const char *const options[] = { "OVERWRITE", "NONE", "TO_TRASH",
					       NULL };
	struct rename_op *r = webhdfs_state(req, sizeof(*r));
	unsigned given = 0;

	req->to = webhdfs_destination(req);
	if (!req->to || !webhdfs_words(req, "renameoptions", options, &given))
		return;
	r->strict = given != 0;
	r->overwrite = given & 1;
	files_find(req,
		   &(struct files_query){ .path = req->path, .link = true },
		   on_source_found);
}

/* ---- DELETE ---- */

static void on_deleted(struct api_request *req, int code)
{
	if (!code || code == -ENOENT || code == -ENOTDIR || code == -ESTALE)
		webhdfs_boolean(req, !code);
	else
		webhdfs_fail(req, code);
}

static void on_delete_found(struct api_request *req, int code,
			    const struct files_found *f)
{
	const bool *recursive = webhdfs_state(req, sizeof(bool));

	if (code == -ENOTDIR)
		webhdfs_not_directory(req, THROW_ACCESS, f);
	else if (code && (code != -ENOENT || strchr(f->rest, '/')))
		on_deleted(req, code);
	else if (f->attr.id == f->parent.id)
		webhdfs_boolean(req, false);
	else if (!S_ISDIR(f->attr.mode))
		change_remove(req, req->path, REMOVE_FILE, 0, on_deleted);
	else
		change_remove(req, req->path,
			      *recursive ? REMOVE_ALL : REMOVE_DIRECTORY, 0,
			      on_deleted);
}

void webhdfs_delete(struct api_request *req)
{
	if (webhdfs_flag(req, "recursive", webhdfs_state(req, sizeof(bool))))
		files_find(req,
			   &(struct files_query){ .path = req->path,
						  .link = true },
			   on_delete_found);
}

/* ---- TRUNCATE ---- */

static void on_truncated(struct api_request *req, int code)
{
	if (code)
		webhdfs_fail(req, code);
	else
		webhdfs_boolean(req, true);
}

static void on_truncate_found(struct api_request *req, int code,
			      const struct files_found *f)
{
	const int64_t *length = webhdfs_state(req, sizeof(*length));

	if (!webhdfs_is_file(req, code, f))
		return;
	if ((uint64_t)*length > f->attr.length)
		webhdfs_throw(req, THROW_HADOOP_ARGUMENT,
			      "Cannot truncate to a larger file size. Current "
			      "size: %" PRIu64 ", truncate size: %" PRId64 ".",
			      f->attr.length, *length);
	else if ((uint64_t)*length == f->attr.length)
		on_truncated(req, 0);
	else
		change_truncate(req, req->path, (uint64_t)*length,
				on_truncated);
}

void webhdfs_truncate(struct api_request *req)
{
	const struct files_query s = { .path = req->path, .access = W_OK };
	int64_t *length = webhdfs_state(req, sizeof(*length));

	*length = INT64_MAX; /* "null" truncates nothing */
	if (webhdfs_required(req, "newlength") &&
	    webhdfs_number(req, "newlength", 0, INT64_MAX, length))
		files_find(req, &s, on_truncate_found);
}

/* CONCAT validates all sources, appends them to the target in one commit, and
 * then removes them.  A source that was modified or moved in the meantime is
 * kept, and the client gets an error. */

enum { SOURCES_MAX = 1024 };

struct concat {
	char *paths; /* the sources not yet looked up */
	const struct files_found *target, *sources[SOURCES_MAX];
	size_t n, appended, removed;
	struct api_upload *upload;
};

static struct concat *concat_of(struct api_request *req)
{
	return webhdfs_state(req, sizeof(struct concat));
}

static void on_source_removed(struct api_request *req, int code, const void *)
{
	struct concat *c = concat_of(req);
	const struct files_found *f;

	if (code) {
		webhdfs_throw(req, THROW_IO,
			      "concat: all sources were appended to %s, but %s "
			      "could not be removed: %s",
			      req->path, c->sources[c->removed - 1]->path,
			      req->err.msg);
		return;
	}
	if (c->removed == c->n) {
		webhdfs_done(req, 0);
		return;
	}
	f = c->sources[c->removed++];
	api_request_run(req,
			client_remove_version(
				(struct client_at){ f->parent.id, f->rest },
				f->attr.id),
			on_source_removed);
}

static void on_concat_committed(struct api_request *req, int code)
{
	if (code)
		webhdfs_fail(req, code);
	else
		on_source_removed(req, 0, NULL);
}

static void append_source(struct api_request *req, int code)
{
	struct concat *c = concat_of(req);
	const struct attr *a;

	if (code) {
		webhdfs_fail(req, code);
	} else if (c->appended == c->n) {
		upload_commit(c->upload, NULL, on_concat_committed);
	} else {
		a = &c->sources[c->appended++]->attr;
		upload_file(c->upload, a, 0, a->length, NULL, append_source);
	}
}

/* Returns true if `f` is valid as the next source.  Otherwise sends the error
 * response. */
static bool is_source(struct api_request *req, const struct files_found *f)
{
	const struct concat *c = concat_of(req);
	bool twice = false;

	for (size_t i = 0; i < c->n; i++)
		twice |= c->sources[i]->attr.id == f->attr.id;
	if (!S_ISREG(f->attr.mode))
		webhdfs_throw(req, THROW_NOT_FOUND, "Path is not a file: %s",
			      f->path);
	else if (f->parent.id != c->target->parent.id)
		webhdfs_throw(req, THROW_HADOOP_ARGUMENT,
			      "Source file %s is not in the same directory "
			      "with the target %s",
			      f->path, req->path);
	else if (strcmp(f->rest, c->target->rest) == 0)
		webhdfs_throw(req, THROW_HADOOP_ARGUMENT,
			      "concat: the src file %s is the same with the "
			      "target file %s",
			      f->path, req->path);
	else if (f->attr.length == 0)
		webhdfs_throw(req, THROW_HADOOP_ARGUMENT,
			      "concat: source file %s is invalid or empty or "
			      "underConstruction",
			      f->path);
	else if (twice)
		webhdfs_throw(req, THROW_HADOOP_ARGUMENT,
			      "concat: at least two of the source files are "
			      "the same");
	else if (c->n == SOURCES_MAX)
		webhdfs_throw(req, THROW_HADOOP_ARGUMENT,
			      "concat: at most %d source files are allowed",
			      SOURCES_MAX);
	else
		return true;
	return false;
}

static void find_source(struct api_request *req);

static void on_concat_source(struct api_request *req, int code,
			     const struct files_found *f)
{
	struct concat *c = concat_of(req);

	if (!code)
		code = owner_check_sticky(req, &f->parent, &f->attr, f->path);
	if (code == -ENOENT) {
		webhdfs_throw(req, THROW_NOT_FOUND, "File does not exist: %s",
			      req->to);
	} else if (code) {
		webhdfs_fail(req, code);
	} else if (is_source(req, f)) {
		c->sources[c->n++] = f;
		find_source(req);
	}
}

static void find_source(struct api_request *req)
{
	const struct upload_options o = { .path = req->path,
					  .how = UPLOAD_APPEND };
	struct files_query s = { .access = R_OK,
				 .parent_access = W_OK,
				 .link = true };
	struct concat *c = concat_of(req);

	if (!c->paths) {
		upload_open(req, &c->upload, &o, append_source);
		return;
	}
	s.path = req->to = webhdfs_path(req, strsep(&c->paths, ","));
	if (s.path)
		files_find(req, &s, on_concat_source);
}

static void on_concat_target(struct api_request *req, int code,
			     const struct files_found *f)
{
	if (!webhdfs_is_file(req, code, f))
		return;
	concat_of(req)->target = f;
	find_source(req);
}

void webhdfs_concat(struct api_request *req)
{
	const char *sources = webhdfs_required(req, "sources");

	if (!sources)
		return;
	concat_of(req)->paths = api_request_own(req, mem_str(sources));
	files_find(req,
		   &(struct files_query){ .path = req->path, .access = W_OK },
		   on_concat_target);
}
