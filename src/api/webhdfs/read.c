/*
 * The WebHDFS operations OPEN and GETFILECHECKSUM.
 *
 * Each takes two requests, or steps.  Both look up the file and validate the
 * parameters.  The first step then redirects the client, and the second reads
 * the data.
 *
 * If the file gets a new version before the first byte is sent, the second step
 * restarts.  However, the Hadoop client repeats the second step with an offset
 * on every seek, and must not mix versions.  The redirect therefore names the
 * version, and a request with an offset fails if the version has changed.
 */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

#include "api/files/download.h"
#include "api/webhdfs/checksum.h"
#include "api/webhdfs/locality.h"
#include "api/webhdfs/operations.h"

enum { TRIES = 3, CHECKSUM_PIECE = 1 << 20 };

struct read_op {
	unsigned tries;
	int64_t offset, length;

	/* For GETFILECHECKSUM only. */
	struct api_request *request;
	struct client_read read;
	struct hdfs_checksum *checksum;
};

static struct read_op *read_op_of(struct api_request *req)
{
	return webhdfs_state(req, sizeof(struct read_op));
}

static void on_failed(struct api_request *req, int code)
{
	if (err_errno(code) == ESTALE && ++read_op_of(req)->tries < TRIES)
		webhdfs_of(req)->op->serve(req);
	else
		webhdfs_fail(req, code);
}

/* ---- OPEN ---- */

static void send_file(struct api_request *req, const struct attr *attr)
{
	const struct read_op *r = read_op_of(req);
	struct download_options d = {
		.attr = attr,
		.offset = (uint64_t)r->offset,
		.len = attr->length - (uint64_t)r->offset,
		.status = 200,
		.type = WEBHDFS_BYTES,
		.failed = on_failed,
	};

	if ((uint64_t)r->length < d.len)
		d.len = (uint64_t)r->length;
	download_start(req, &d);
}

static bool seeks_in_another_version(const struct api_request *req, uint64_t id)
{
	const char *version = webhdfs_text(req, WEBHDFS_VERSION);

	return version && webhdfs_text(req, "offset") &&
	       strtoull(version, NULL, 16) != id;
}

static void on_open_found(struct api_request *req, int code,
			  const struct files_found *found)
{
	const uint64_t offset = (uint64_t)read_op_of(req)->offset;
	const bool second = webhdfs_is_second_step(req);

	if (!webhdfs_is_file(req, code, found))
		return;
	webhdfs_of(req)->version = found->attr.id;
	/* After any other exception, the Hadoop client would silently repeat
	 * the first step and continue in the new version. */
	if (second && seeks_in_another_version(req, found->attr.id))
		webhdfs_throw(
			req, THROW_UNSUPPORTED,
			"%s has changed since it was opened; open it again",
			req->path);
	else if (!second && found->attr.length > 0 &&
		 offset >= found->attr.length)
		webhdfs_throw(req, THROW_IO,
			      "Offset=%" PRIu64 " out of the range [0, %" PRIu64
			      "); OPEN, path=%s",
			      offset, found->attr.length, req->path);
	else if (offset > found->attr.length)
		webhdfs_throw(req, THROW_EOF, "Cannot seek after EOF");
	else if (second)
		send_file(req, &found->attr);
	else
		locality_redirect(req, &found->attr, offset);
}

void webhdfs_open(struct api_request *req)
{
	const struct files_query s = { .path = req->path, .access = R_OK };
	struct read_op *r = read_op_of(req);

	r->length = INT64_MAX;
	if (webhdfs_number(req, "offset", 0, INT64_MAX, &r->offset) &&
	    webhdfs_number(req, "length", 0, INT64_MAX, &r->length))
		files_find(req, &s, on_open_found);
}

/* ---- GETFILECHECKSUM ---- */

static void on_piece(struct client_read *read, ssize_t n);

static void checksum_continue(struct read_op *r, int code)
{
	const uint64_t left = r->read.length - r->read.offset;
	struct api_request *req = r->request;
	struct hdfs_checksum_text t;

	if (!code && api_request_is_abandoned(req))
		code = err_set(&req->err, -ECANCELED,
			       "the client disconnected");
	if (!code && left > 0) {
		r->read.len = left < CHECKSUM_PIECE ? left : CHECKSUM_PIECE;
		client_read(req->api->client, &r->read, on_piece);
		return;
	}
	t = hdfs_checksum_end(r->checksum);
	if (code)
		on_failed(req, code);
	else
		webhdfs_json(req, "FileChecksum",
			     json_pack("{ss ss si}", "algorithm", t.algorithm,
				       "bytes", t.bytes, "length", 28));
}

static void on_piece(struct client_read *read, ssize_t n)
{
	struct read_op *r = container_of(read, struct read_op, read);
	int code = 0;

	if (n < 0) {
		r->request->err = read->err;
		code = (int)n;
	} else if ((size_t)n < read->len) {
		code = err_set(&r->request->err, -EIO,
			       "%s: unexpected end of file", r->request->path);
	} else {
		hdfs_checksum_add(r->checksum, read->buf, read->len);
		read->offset += read->len;
	}
	checksum_continue(r, code);
}

static void on_xattrs(struct api_request *req, int code,
		      const schema_xattr_array *xattrs, void *op)
{
	struct read_op *r = op;

	if (code) {
		on_failed(req, code);
		return;
	}
	r->checksum = hdfs_checksum_new(webhdfs_block_size(req, xattrs));
	if (r->checksum)
		checksum_continue(r, 0);
	else
		webhdfs_throw(req, THROW_UNSUPPORTED,
			      "cannot compute the checksum: MD5 is disabled in "
			      "OpenSSL on the gateway's host");
}

static void on_checksum_found(struct api_request *req, int code,
			      const struct files_found *found)
{
	struct read_op *r = read_op_of(req);
	size_t buf;

	if (!webhdfs_is_file(req, code, found))
		return;
	if (!webhdfs_is_second_step(req)) {
		locality_redirect(req, &found->attr, 0);
		return;
	}
	buf = found->attr.length < CHECKSUM_PIECE ? found->attr.length + 1
						  : CHECKSUM_PIECE;
	r->request = req;
	r->read = (struct client_read){
		.id = found->attr.id,
		.length = found->attr.length,
		.buf = api_request_own(req, mem_resize(NULL, buf, 1)),
	};
	files_xattrs(req, &found->attr, on_xattrs, r);
}

void webhdfs_getfilechecksum(struct api_request *req)
{
	files_find(req,
		   &(struct files_query){ .path = req->path, .access = R_OK },
		   on_checksum_found);
}
