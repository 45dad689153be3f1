/*
 * The WebHDFS operations that create or extend entries: CREATE, APPEND, MKDIRS
 * and CREATESYMLINK.
 *
 * CREATE takes two requests: the first is redirected, and the second carries
 * the data.  Unlike in Hadoop's NameNode, the first already fails if the second
 * would be rejected.  The client thus gets the error before it uploads the
 * file.
 */
#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <sys/stat.h>

#include "api/files/change.h"
#include "api/files/upload.h"
#include "api/webhdfs/locality.h"
#include "api/webhdfs/names.h"
#include "api/webhdfs/operations.h"
#include "core/acl.h"

struct create_op {
	uint32_t mode;
	uint32_t unmasked; /* the mode before the client's umask */
	bool parents, overwrite;
	int64_t block_size;
	const struct files_found *found;
	api_request_fn mode_chosen; /* runs once the mode is chosen */
	struct api_upload *upload;
};

static struct create_op *create_op_of(struct api_request *req)
{
	return webhdfs_state(req, sizeof(struct create_op));
}

/* ---- checking the path and choosing the mode ---- */

/* `mode` is the default, before the umask. */
static bool read_modes(struct api_request *req, uint32_t mode)
{
	struct create_op *m = create_op_of(req);

	m->mode = UINT32_MAX;
	if (!webhdfs_octal(req, "permission", &m->mode))
		return false;
	m->unmasked = m->mode == UINT32_MAX ? mode : m->mode;
	if (m->mode == UINT32_MAX)
		m->mode = mode & ~FILES_UMASK;
	return webhdfs_octal(req, "unmaskedpermission", &m->unmasked);
}

static void on_parent_xattrs(struct api_request *req, int code,
			     const schema_xattr_array *xattrs, void *op)
{
	struct create_op *m = op;

	if (!code && files_xattr(xattrs, ACL_DEFAULT_NAME))
		m->mode = m->unmasked;
	m->mode_chosen(req, code);
}

/* The umask is ignored if the parent directory has a default ACL. */
static void choose_mode(struct api_request *req, api_request_fn mode_chosen)
{
	struct create_op *m = create_op_of(req);

	m->mode_chosen = mode_chosen;
	if (m->mode != m->unmasked && m->found->parent.flags & ATTR_HAS_XATTRS)
		files_xattrs(req, &m->found->parent, on_parent_xattrs, m);
	else
		mode_chosen(req, 0);
}

/* Returns true if the path exists or can be created.  Otherwise sends the error
 * response. */
static bool check_creatable(struct api_request *req, int code,
			    const struct files_found *f)
{
	struct create_op *m = create_op_of(req);

	m->found = f;
	if (code == -ENOTDIR)
		webhdfs_not_directory(req, THROW_NOT_DIRECTORY, f);
	else if (code == -ENOENT && !m->parents && strchr(f->rest, '/'))
		webhdfs_throw(req, THROW_NOT_FOUND,
			      "Parent directory doesn't exist: %.*s",
			      (int)(strrchr(req->path, '/') - req->path),
			      req->path);
	else if (code && code != -ENOENT)
		webhdfs_fail(req, code);
	else
		return true;
	return false;
}

/* ---- the body of CREATE and APPEND ---- */

static void fail_upload(struct api_request *req, int code)
{
	if (code == -EEXIST)
		webhdfs_throw(req, THROW_EXISTS,
			      "%s for client %s already exists", req->path,
			      req->head.peer);
	else if (code == -EISDIR)
		webhdfs_throw(req, THROW_EXISTS,
			      "%s already exists as a directory", req->path);
	else
		webhdfs_fail(req, code);
}

static void on_committed(struct api_request *req, int code)
{
	struct text path = { 0 };

	if (code) {
		fail_upload(req, code);
	} else if (strcmp(req->head.method, "POST") == 0) {
		webhdfs_done(req, 0);
	} else {
		text_encode(&path, req->path, strlen(req->path), true);
		api_response_header(req, "Location", "%s://%s%s",
				    req->head.https ? "swebhdfs" : "webhdfs",
				    webhdfs_host(req), path.at);
		text_close(&path);
		api_respond(req, 201, WEBHDFS_BYTES, NULL, 0);
	}
}

/* Returns the attribute that records the requested block size, if one is
 * needed.  The checksum of a single-block file does not depend on the block
 * size. */
static struct xattr note_block_size(struct api_request *req,
				    const struct attr *version)
{
	const uint64_t ours = webhdfs_of(req)->gateway->block_size;
	const uint64_t asked = (uint64_t)create_op_of(req)->block_size;
	const char *digits;

	if (!asked || asked == ours ||
	    (version->length <= asked && version->length <= ours))
		return (struct xattr){ 0 };
	digits = api_request_printf(req, "%" PRIu64, asked);
	return (struct xattr){
		{ WEBHDFS_BLOCK_SIZE_NAME, strlen(WEBHDFS_BLOCK_SIZE_NAME) },
		{ digits, strlen(digits) },
	};
}

static void on_body(struct api_request *req, int code)
{
	if (code)
		fail_upload(req, code);
	else
		upload_commit(create_op_of(req)->upload, note_block_size,
			      on_committed);
}

static void on_opened(struct api_request *req, int code)
{
	/* Too many concurrent uploads.  Nothing has changed, so a retry is
	 * safe. */
	if (code == -EAGAIN)
		webhdfs_throw(req, THROW_RETRIABLE, "%s", req->err.msg);
	else if (code)
		fail_upload(req, code);
	else
		upload_body(create_op_of(req)->upload, NULL, on_body);
}

/* ---- CREATE ---- */

static void on_file_mode_chosen(struct api_request *req, int code)
{
	struct create_op *m = create_op_of(req);
	const struct upload_options o = {
		.path = req->path,
		.how = m->overwrite ? UPLOAD_REPLACE : UPLOAD_NEW,
		.mode = m->mode,
	};

	if (code)
		webhdfs_fail(req, code);
	else
		upload_open(req, &m->upload, &o, on_opened);
}

static void on_create_found(struct api_request *req, int code,
			    const struct files_found *f)
{
	if (!check_creatable(req, code, f))
		return;
	if (!code && S_ISDIR(f->attr.mode))
		fail_upload(req, -EISDIR);
	else if (!code && !create_op_of(req)->overwrite)
		fail_upload(req, -EEXIST);
	else if (webhdfs_is_second_step(req))
		choose_mode(req, on_file_mode_chosen);
	else
		locality_redirect(req, NULL, 0);
}

void webhdfs_create(struct api_request *req)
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
	const struct files_query s = { .path = req->path,
				       .parent_access = W_OK,
				       .link = true,
				       .creates = true };
	struct create_op *m = create_op_of(req);
	unsigned given = 0;

	m->parents = true;
	if (!read_modes(req, 0666) ||
	    !webhdfs_flag(req, "overwrite", &m->overwrite) ||
	    !webhdfs_flag(req, "createparent", &m->parents) ||
	    !webhdfs_words(req, "createflag", flags, &given) ||
	    !webhdfs_number(req, "blocksize", 1, INT64_MAX, &m->block_size))
		return;
	m->overwrite |= given & 1;
	if (m->block_size % WEBHDFS_CHUNK)
		webhdfs_throw(req, THROW_HADOOP_ARGUMENT,
			      "Invalid values: dfs.bytes-per-checksum (=%d) "
			      "must divide block size (=%" PRId64 ").",
			      WEBHDFS_CHUNK, m->block_size);
	else
		files_find(req, &s, on_create_found);
}

/* ---- APPEND ---- */

static void on_append_found(struct api_request *req, int code,
			    const struct files_found *f)
{
	const struct upload_options o = { .path = req->path,
					  .how = UPLOAD_APPEND };

	if (!webhdfs_is_found(req, code))
		return;
	if (S_ISDIR(f->attr.mode))
		webhdfs_throw(req, THROW_EXISTS,
			      "Cannot append to directory %s; already exists "
			      "as a directory.",
			      req->path);
	else if (webhdfs_is_second_step(req))
		upload_open(req, &create_op_of(req)->upload, &o, on_opened);
	else
		locality_redirect(req, NULL, 0);
}

void webhdfs_append(struct api_request *req)
{
	files_find(req,
		   &(struct files_query){ .path = req->path, .access = W_OK },
		   on_append_found);
}

/* ---- MKDIRS ---- */

static void on_made(struct api_request *req, int code)
{
	if (code == -EEXIST)
		webhdfs_throw(req, THROW_EXISTS, "Path is not a directory: %s",
			      req->path);
	else if (code)
		webhdfs_fail(req, code);
	else
		webhdfs_boolean(req, true);
}

static void on_directory_mode_chosen(struct api_request *req, int code)
{
	if (code)
		webhdfs_fail(req, code);
	else
		change_mkdir(req, req->path, create_op_of(req)->mode, 0, 0,
			     on_made);
}

static void on_mkdirs_found(struct api_request *req, int code,
			    const struct files_found *f)
{
	if (check_creatable(req, code, f))
		choose_mode(req, on_directory_mode_chosen);
}

void webhdfs_mkdirs(struct api_request *req)
{
	create_op_of(req)->parents = true;
	if (read_modes(req, 0777))
		files_find(req, &(struct files_query){ .path = req->path },
			   on_mkdirs_found);
}

/* ---- CREATESYMLINK ---- */

/* The link is stored with a relative target.  An absolute target would point
 * outside the namespace at a mountpoint, and the gateway resolves links the
 * same way. */
static void on_link_found(struct api_request *req, int code,
			  const struct files_found *f)
{
	if (check_creatable(req, code, f))
		change_symlink(req, req->path,
			       api_request_own(req, hdfs_path_relative(
							    f->path, req->to)),
			       create_op_of(req)->parents, webhdfs_done);
}

void webhdfs_createsymlink(struct api_request *req)
{
	req->to = webhdfs_destination(req);
	if (req->to &&
	    webhdfs_flag(req, "createparent", &create_op_of(req)->parents))
		files_find(req,
			   &(struct files_query){ .path = req->path,
						  .link = true },
			   on_link_found);
}
