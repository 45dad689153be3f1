/*
 * What moves, removes or cuts: RENAME, DELETE, TRUNCATE, CONCAT.
 *
 * RENAME without options and DELETE say "false" where another system would
 * fail, and Hadoop's committers count on it.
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

static bool lies_below(const char *path, const char *directory)
{
	const size_t len = strlen(directory);

	return strncmp(path, directory, len) == 0 &&
	       (path[len] == '/' || len == 1);
}

static void on_renamed(struct visit *v, int code)
{
	switch (code) {
	case 0:
	case -ENOENT:
	case -ESTALE:
	case -EEXIST:
	case -EINVAL:
	case -EBUSY:
		webhdfs_boolean(v, !code);
		break;
	default:
		webhdfs_fail(v, code);
	}
}

static void on_renamed_strictly(struct visit *v, int code)
{
	if (code == -ENOENT)
		webhdfs_throw(v, THROW_NOT_FOUND,
			      "rename destination parent %s not found.", v->to);
	else if (code == -EEXIST)
		webhdfs_throw(v, THROW_EXISTS,
			      "rename destination %s already exists", v->to);
	else if (code == -ENOTEMPTY)
		webhdfs_throw(v, THROW_IO,
			      "rename destination directory is not empty: %s",
			      v->to);
	else
		webhdfs_done(v, code);
}

struct renaming {
	bool strict; /* options were given: it fails instead of saying false */
	bool overwrite;
	const struct files_found *source;
};

static void rename_strictly(struct visit *v, const struct renaming *r,
			    const struct attr *there)
{
	if (there->id == r->source->attr.id)
		webhdfs_throw(v, THROW_EXISTS,
			      "The source %s and destination %s are the same",
			      v->path, v->to);
	else if (lies_below(v->to, v->path))
		webhdfs_throw(v, THROW_IO,
			      "Rename destination %s is a directory or file "
			      "under source %s",
			      v->to, v->path);
	else if (there->id &&
		 S_ISDIR(there->mode) != S_ISDIR(r->source->attr.mode))
		webhdfs_throw(v, THROW_IO,
			      "Source %s and destination %s must both be "
			      "directories",
			      v->path, v->to);
	else
		change_rename(v, v->path, v->to,
			      r->overwrite ? CLIENT_RENAME_OVER
					   : CLIENT_RENAME_KEEP,
			      on_renamed_strictly);
}

static void on_destination_found(struct visit *v, int code,
				 const struct files_found *f)
{
	const struct renaming *r = webhdfs_state(v, sizeof(*r));
	const struct files_found *source = r->source;

	if (code == -ENOTDIR)
		webhdfs_not_directory(v, THROW_NOT_DIRECTORY, f);
	else if (code && code != -ENOENT)
		webhdfs_fail(v, code);
	else if (r->strict)
		rename_strictly(v, r, &f->attr);
	else if (f->attr.id == source->attr.id)
		webhdfs_boolean(v, !S_ISDIR(f->attr.mode));
	else if (f->attr.id == source->parent.id) /* It is there already. */
		webhdfs_boolean(v, true);
	else
		change_rename(v, v->path, v->to, CLIENT_RENAME_INTO,
			      on_renamed);
}

static void on_source_found(struct visit *v, int code,
			    const struct files_found *f)
{
	struct renaming *r = webhdfs_state(v, sizeof(*r));

	r->source = f;
	if (code == -ENOENT && !r->strict)
		webhdfs_boolean(v, false);
	else if (code == -ENOENT)
		webhdfs_throw(v, THROW_NOT_FOUND,
			      "rename source %s is not found.", v->path);
	else if (code == -ENOTDIR)
		webhdfs_not_directory(v, THROW_NOT_DIRECTORY, f);
	else if (code)
		webhdfs_fail(v, code);
	else
		files_find(v, &(struct search){ .path = v->to, .link = true },
			   on_destination_found);
}

void webhdfs_rename(struct visit *v)
{
	static const char *const options[] = { "OVERWRITE", "NONE", "TO_TRASH",
					       NULL };
	struct renaming *r = webhdfs_state(v, sizeof(*r));
	unsigned given = 0;

	v->to = webhdfs_destination(v);
	if (!v->to || !webhdfs_words(v, "renameoptions", options, &given))
		return;
	r->strict = given != 0;
	r->overwrite = given & 1;
	files_find(v, &(struct search){ .path = v->path, .link = true },
		   on_source_found);
}

/* ---- DELETE ---- */

static void on_deleted(struct visit *v, int code)
{
	if (!code || code == -ENOENT || code == -ENOTDIR || code == -ESTALE)
		webhdfs_boolean(v, !code);
	else
		webhdfs_fail(v, code);
}

static void on_delete_found(struct visit *v, int code,
			    const struct files_found *f)
{
	const bool *recursive = webhdfs_state(v, sizeof(bool));

	if (code == -ENOTDIR)
		webhdfs_not_directory(v, THROW_ACCESS, f);
	else if (code && (code != -ENOENT || strchr(f->rest, '/')))
		on_deleted(v, code);
	else if (f->attr.id == f->parent.id)
		webhdfs_boolean(v, false);
	else if (!S_ISDIR(f->attr.mode))
		change_remove(v, v->path, REMOVE_FILE, 0, on_deleted);
	else
		change_remove(v, v->path,
			      *recursive ? REMOVE_ALL : REMOVE_DIRECTORY, 0,
			      on_deleted);
}

void webhdfs_delete(struct visit *v)
{
	if (webhdfs_flag(v, "recursive", webhdfs_state(v, sizeof(bool))))
		files_find(v, &(struct search){ .path = v->path, .link = true },
			   on_delete_found);
}

/* ---- TRUNCATE ---- */

static void on_truncated(struct visit *v, int code)
{
	if (code)
		webhdfs_fail(v, code);
	else
		webhdfs_boolean(v, true);
}

static void on_truncate_found(struct visit *v, int code,
			      const struct files_found *f)
{
	const int64_t *length = webhdfs_state(v, sizeof(*length));

	if (!webhdfs_is_file(v, code, f))
		return;
	if ((uint64_t)*length > f->attr.length)
		webhdfs_throw(v, THROW_HADOOP_ARGUMENT,
			      "Cannot truncate to a larger file size. Current "
			      "size: %" PRIu64 ", truncate size: %" PRId64 ".",
			      f->attr.length, *length);
	else if ((uint64_t)*length == f->attr.length)
		on_truncated(v, 0);
	else
		change_truncate(v, v->path, (uint64_t)*length, on_truncated);
}

void webhdfs_truncate(struct visit *v)
{
	const struct search s = { .path = v->path, .access = W_OK };
	int64_t *length = webhdfs_state(v, sizeof(*length));

	*length = INT64_MAX; /* "null" cuts nothing */
	if (webhdfs_required(v, "newlength") &&
	    webhdfs_number(v, "newlength", 0, INT64_MAX, length))
		files_find(v, &s, on_truncate_found);
}

/*
 * CONCAT: all sources are checked, then appended to the target by one commit,
 * then removed.  A source that has been written to or moved meanwhile stays,
 * and the client is told.
 */

enum { SOURCES_MAX = 1024 };

struct concat {
	char *paths; /* of the sources that are not found yet */
	const struct files_found *target, *sources[SOURCES_MAX];
	size_t n, appended, removed;
	struct upload *upload;
};

static struct concat *concat_of(struct visit *v)
{
	return webhdfs_state(v, sizeof(struct concat));
}

static void on_source_removed(struct visit *v, int code,
			      const void *reply ATTR_UNUSED)
{
	struct concat *c = concat_of(v);
	const struct files_found *f;

	if (code) {
		webhdfs_throw(v, THROW_IO,
			      "concat: all is appended to %s, but %s is not "
			      "removed: %s",
			      v->path, c->sources[c->removed - 1]->path,
			      v->err.msg);
		return;
	}
	if (c->removed == c->n) {
		webhdfs_done(v, 0);
		return;
	}
	f = c->sources[c->removed++];
	visit_run(v,
		  client_remove_version(
			  (struct client_at){ f->parent.id, f->rest },
			  f->attr.id),
		  on_source_removed);
}

static void on_concat_committed(struct visit *v, int code)
{
	if (code)
		webhdfs_fail(v, code);
	else
		on_source_removed(v, 0, NULL);
}

static void append_source(struct visit *v, int code)
{
	struct concat *c = concat_of(v);
	const struct attr *a;

	if (code) {
		webhdfs_fail(v, code);
	} else if (c->appended == c->n) {
		upload_commit(c->upload, NULL, on_concat_committed);
	} else {
		a = &c->sources[c->appended++]->attr;
		upload_file(c->upload, a, 0, a->length, NULL, append_source);
	}
}

/* Whether it may be the next source; else the visit has been answered. */
static bool is_source(struct visit *v, const struct files_found *f)
{
	const struct concat *c = concat_of(v);
	bool twice = false;

	for (size_t i = 0; i < c->n; i++)
		twice |= c->sources[i]->attr.id == f->attr.id;
	if (!S_ISREG(f->attr.mode))
		webhdfs_throw(v, THROW_NOT_FOUND, "Path is not a file: %s",
			      f->path);
	else if (f->parent.id != c->target->parent.id)
		webhdfs_throw(v, THROW_HADOOP_ARGUMENT,
			      "Source file %s is not in the same directory "
			      "with the target %s",
			      f->path, v->path);
	else if (strcmp(f->rest, c->target->rest) == 0)
		webhdfs_throw(v, THROW_HADOOP_ARGUMENT,
			      "concat: the src file %s is the same with the "
			      "target file %s",
			      f->path, v->path);
	else if (f->attr.length == 0)
		webhdfs_throw(v, THROW_HADOOP_ARGUMENT,
			      "concat: source file %s is invalid or empty or "
			      "underConstruction",
			      f->path);
	else if (twice)
		webhdfs_throw(v, THROW_HADOOP_ARGUMENT,
			      "concat: at least two of the source files are "
			      "the same");
	else if (c->n == SOURCES_MAX)
		webhdfs_throw(v, THROW_HADOOP_ARGUMENT,
			      "concat: %d source files at most", SOURCES_MAX);
	else
		return true;
	return false;
}

static void find_source(struct visit *v);

static void on_concat_source(struct visit *v, int code,
			     const struct files_found *f)
{
	struct concat *c = concat_of(v);

	if (!code)
		code = owner_check_sticky(v, &f->parent, &f->attr, f->path);
	if (code == -ENOENT) {
		webhdfs_throw(v, THROW_NOT_FOUND, "File does not exist: %s",
			      v->to);
	} else if (code) {
		webhdfs_fail(v, code);
	} else if (is_source(v, f)) {
		c->sources[c->n++] = f;
		find_source(v);
	}
}

static void find_source(struct visit *v)
{
	const struct upload_options o = { .path = v->path,
					  .how = UPLOAD_APPEND };
	struct search s = { .access = R_OK,
			    .parent_access = W_OK,
			    .link = true };
	struct concat *c = concat_of(v);

	if (!c->paths) {
		upload_open(v, &c->upload, &o, append_source);
		return;
	}
	s.path = v->to = webhdfs_path(v, strsep(&c->paths, ","));
	if (s.path)
		files_find(v, &s, on_concat_source);
}

static void on_concat_target(struct visit *v, int code,
			     const struct files_found *f)
{
	if (!webhdfs_is_file(v, code, f))
		return;
	concat_of(v)->target = f;
	find_source(v);
}

void webhdfs_concat(struct visit *v)
{
	const char *sources = webhdfs_required(v, "sources");

	if (!sources)
		return;
	concat_of(v)->paths = visit_own(v, mem_str(sources));
	files_find(v, &(struct search){ .path = v->path, .access = W_OK },
		   on_concat_target);
}
