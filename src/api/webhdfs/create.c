/*
 * What makes entries or adds to them: CREATE, APPEND, MKDIRS, CREATESYMLINK.
 *
 * Unlike Hadoop's name node, the first step of CREATE refuses what the second
 * would: the client hears of it before it has sent a file in vain.
 */
#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <sys/stat.h>

#include "api/files/change.h"
#include "api/files/upload.h"
#include "api/webhdfs/names.h"
#include "api/webhdfs/operations.h"
#include "api/webhdfs/places.h"
#include "core/acl.h"

struct making {
	uint32_t mode;
	uint32_t unmasked; /* the mode before the client's umask */
	bool parents, overwrite;
	int64_t block_size;
	const struct files_found *found;
	visit_fn placed; /* follows when the mode is chosen */
	struct upload *upload;
};

static struct making *making_of(struct visit *v)
{
	return webhdfs_state(v, sizeof(struct making));
}

/* ---- where, and with which mode ---- */

static bool read_modes(struct visit *v, uint32_t mode)
{
	struct making *m = making_of(v);

	m->mode = mode;
	if (!webhdfs_octal(v, "permission", &m->mode))
		return false;
	m->unmasked = m->mode;
	return webhdfs_octal(v, "unmaskedpermission", &m->unmasked);
}

static void on_parent_xattrs(struct visit *v, int code,
			     const schema_xattr_array *xattrs, void *making)
{
	struct making *m = making;

	if (!code && files_xattr(xattrs, ACL_DEFAULT_NAME))
		m->mode = m->unmasked;
	m->placed(v, code);
}

/* The umask does not count where an ACL is inherited. */
static void choose_mode(struct visit *v, visit_fn placed)
{
	struct making *m = making_of(v);

	m->placed = placed;
	if (m->mode != m->unmasked && m->found->parent.flags & ATTR_HAS_XATTRS)
		files_xattrs(v, &m->found->parent, on_parent_xattrs, m);
	else
		placed(v, 0);
}

/* Whether the path can be made, if nothing is there; else the visit has been
 * answered. */
static bool has_a_place(struct visit *v, int code, const struct files_found *f)
{
	struct making *m = making_of(v);

	m->found = f;
	if (code == -ENOTDIR)
		webhdfs_not_directory(v, THROW_NOT_DIRECTORY, f);
	else if (code == -ENOENT && !m->parents && strchr(f->rest, '/'))
		webhdfs_throw(v, THROW_NOT_FOUND,
			      "Parent directory doesn't exist: %.*s",
			      (int)(strrchr(v->path, '/') - v->path), v->path);
	else if (code && code != -ENOENT)
		webhdfs_fail(v, code);
	else
		return true;
	return false;
}

/* ---- the body of CREATE and APPEND ---- */

static void fail_upload(struct visit *v, int code)
{
	if (code == -EEXIST)
		webhdfs_throw(v, THROW_EXISTS,
			      "%s for client %s already exists", v->path,
			      v->head.peer);
	else if (code == -EISDIR)
		webhdfs_throw(v, THROW_EXISTS,
			      "%s already exists as a directory", v->path);
	else
		webhdfs_fail(v, code);
}

static void on_committed(struct visit *v, int code)
{
	struct text path = { 0 };

	if (code) {
		fail_upload(v, code);
	} else if (strcmp(v->head.method, "POST") == 0) {
		webhdfs_done(v, 0);
	} else {
		text_encode(&path, v->path, strlen(v->path), true);
		visit_field(v, "Location", "webhdfs://%s%s", webhdfs_host(v),
			    path.at);
		text_close(&path);
		visit_answer(v, 201, WEBHDFS_BYTES, NULL, 0);
	}
}

/* A file of one block has the same checksum whatever the size of blocks. */
static struct xattr note_block_size(struct visit *v, const struct attr *version)
{
	const uint64_t ours = webhdfs_of(v)->face->block_size;
	const uint64_t asked = (uint64_t)making_of(v)->block_size;
	const char *digits;

	if (!asked || asked == ours ||
	    (version->length <= asked && version->length <= ours))
		return (struct xattr){ 0 };
	digits = visit_printf(v, "%" PRIu64, asked);
	return (struct xattr){
		{ WEBHDFS_BLOCK_SIZE_NAME, strlen(WEBHDFS_BLOCK_SIZE_NAME) },
		{ digits, strlen(digits) },
	};
}

static void on_body(struct visit *v, int code)
{
	if (code)
		fail_upload(v, code);
	else
		upload_commit(making_of(v)->upload, note_block_size,
			      on_committed);
}

static void on_opened(struct visit *v, int code)
{
	/* Too many uploads: nothing is changed, and there is room soon. */
	if (code == -EAGAIN)
		webhdfs_throw(v, THROW_RETRIABLE, "%s", v->err.msg);
	else if (code)
		fail_upload(v, code);
	else
		upload_body(making_of(v)->upload, NULL, on_body);
}

/* ---- CREATE ---- */

static void on_file_placed(struct visit *v, int code)
{
	struct making *m = making_of(v);
	const struct upload_options o = {
		.path = v->path,
		.how = m->overwrite ? UPLOAD_REPLACE : UPLOAD_NEW,
		.mode = m->mode,
	};

	if (code)
		webhdfs_fail(v, code);
	else
		upload_open(v, &m->upload, &o, on_opened);
}

static void on_create_found(struct visit *v, int code,
			    const struct files_found *f)
{
	if (!has_a_place(v, code, f))
		return;
	if (!code && S_ISDIR(f->attr.mode))
		fail_upload(v, -EISDIR);
	else if (!code && !making_of(v)->overwrite)
		fail_upload(v, -EEXIST);
	else if (webhdfs_is_second_step(v))
		choose_mode(v, on_file_placed);
	else
		places_redirect(v, NULL, 0);
}

void webhdfs_create(struct visit *v)
{
	static const char *const flags[] = {
		"OVERWRITE",
		"CREATE",
		"APPEND",
		"SYNC_BLOCK",
		"LAZY_PERSIST",
		"NEW_BLOCK",
		"NO_LOCAL_WRITE",
		"SHOULD_REPLICATE",
		"IGNORE_CLIENT_LOCALITY",
		"NO_LOCAL_RACK",
		NULL,
	};
	const struct search s = { .path = v->path,
				  .parent_access = W_OK,
				  .link = true,
				  .makes = true };
	struct making *m = making_of(v);
	unsigned given = 0;

	m->parents = true;
	if (!read_modes(v, 0644) ||
	    !webhdfs_flag(v, "overwrite", &m->overwrite) ||
	    !webhdfs_flag(v, "createparent", &m->parents) ||
	    !webhdfs_words(v, "createflag", flags, &given) ||
	    !webhdfs_number(v, "blocksize", 1, INT64_MAX, &m->block_size))
		return;
	m->overwrite |= given & 1;
	if (m->block_size % WEBHDFS_CHUNK)
		webhdfs_throw(v, THROW_HADOOP_ARGUMENT,
			      "Invalid values: dfs.bytes-per-checksum (=%d) "
			      "must divide block size (=%" PRId64 ").",
			      WEBHDFS_CHUNK, m->block_size);
	else
		files_find(v, &s, on_create_found);
}

/* ---- APPEND ---- */

static void on_append_found(struct visit *v, int code,
			    const struct files_found *f)
{
	const struct upload_options o = { .path = v->path,
					  .how = UPLOAD_APPEND };

	if (!webhdfs_is_found(v, code))
		return;
	if (S_ISDIR(f->attr.mode))
		webhdfs_throw(v, THROW_EXISTS,
			      "Cannot append to directory %s; already exists "
			      "as a directory.",
			      v->path);
	else if (webhdfs_is_second_step(v))
		upload_open(v, &making_of(v)->upload, &o, on_opened);
	else
		places_redirect(v, NULL, 0);
}

void webhdfs_append(struct visit *v)
{
	files_find(v, &(struct search){ .path = v->path, .access = W_OK },
		   on_append_found);
}

/* ---- MKDIRS ---- */

static void on_made(struct visit *v, int code)
{
	if (code == -EEXIST)
		webhdfs_throw(v, THROW_EXISTS, "Path is not a directory: %s",
			      v->path);
	else if (code)
		webhdfs_fail(v, code);
	else
		webhdfs_boolean(v, true);
}

static void on_directory_placed(struct visit *v, int code)
{
	if (code)
		webhdfs_fail(v, code);
	else
		change_mkdir(v, v->path, making_of(v)->mode, 0, on_made);
}

static void on_mkdirs_found(struct visit *v, int code,
			    const struct files_found *f)
{
	if (has_a_place(v, code, f))
		choose_mode(v, on_directory_placed);
}

void webhdfs_mkdirs(struct visit *v)
{
	making_of(v)->parents = true;
	if (read_modes(v, 0755))
		files_find(v, &(struct search){ .path = v->path },
			   on_mkdirs_found);
}

/* ---- CREATESYMLINK ---- */

/* An absolute target would lead out of the namespace, at a mountpoint and so
 * here too. */
static void on_link_found(struct visit *v, int code,
			  const struct files_found *f)
{
	if (has_a_place(v, code, f))
		change_symlink(v, v->path,
			       visit_own(v, hdfs_path_relative(f->path, v->to)),
			       making_of(v)->parents, webhdfs_done);
}

void webhdfs_createsymlink(struct visit *v)
{
	v->to = webhdfs_destination(v);
	if (v->to && webhdfs_flag(v, "createparent", &making_of(v)->parents))
		files_find(v, &(struct search){ .path = v->path, .link = true },
			   on_link_found);
}
