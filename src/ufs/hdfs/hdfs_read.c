/*
 * Reads a byte range of one version of an HDFS file.
 *
 * A data node does not report which version its data belongs to.  The data is
 * therefore withheld until the name node confirms the version.  That takes two
 * round trips:
 *
 * 1. Fetch the data by inode number, which neither an overwrite nor a rename
 *    can transfer to another file.  In parallel, stat the path to detect that
 *    the file was moved or replaced.
 * 2. Stat the inode.  If its time and length still match the version, the file
 *    was not truncated and appended to during the fetch.
 *
 * Inode numbers do not work in two cases.  A file in a snapshot shares its
 * inode with the live file.  An HDFS router may send the number to the wrong
 * name service, which step 2 detects.  In these cases the data is fetched by
 * path, and the path is checked afterwards.
 */
#include "ufs/hdfs/hdfs_read.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "ufs/hdfs/hdfs_op.h"

enum { BY_NAME_MS = 600000 }; /* time until inode numbers are tried again */

struct hdfs_read {
	struct hdfs_op op;
	struct hdfs_version version;
	size_t len; /* requested length, clipped to the end of the file */
	char inode[48];
	const char *source; /* `inode`, or NULL to read by path */
	bool inode_failed;
	struct err fetch_error; /* reported unless the file has changed */
};

static struct hdfs_read *read_of(struct hdfs_op *op)
{
	return container_of(op, struct hdfs_read, op);
}

static int read_changed(struct hdfs_call *c)
{
	return err_set(&c->http.err, ERR_CHANGED, "%s", err_text(ERR_CHANGED));
}

static int read_take_bytes(struct hdfs_op *op, struct hdfs_call *c, int rv,
			   void *)
{
	err_set(&read_of(op)->fetch_error, rv, "%s", c->http.err.msg);
	return 0;
}

static int read_take_status(struct hdfs_op *op, struct hdfs_call *c, int rv,
			    void *)
{
	struct ufs_req *req = op->http.req;
	const struct hdfs_read *r = read_of(op);

	if (rv == -EIO && r->fetch_error.code == -EIO)
		c->http.err = r->fetch_error;
	if (rv)
		return rv;
	if (!r->version.plain.len || c->stat.target ||
	    !ufs_version_equal(&c->stat.version, &r->version.plain))
		return read_changed(c);
	req->stat = c->stat;
	req->stat.version = *req->version;
	return 0;
}

static void read_stat_path(struct hdfs_op *op)
{
	hdfs_op_call(op, (struct hdfs_request){ .verb = HDFS_STATUS },
		     read_take_status, NULL);
}

static void read_fetch(struct hdfs_op *op);

static int read_take_inode(struct hdfs_op *op, struct hdfs_call *c, int rv,
			   void *arg)
{
	struct hdfs_read *r = read_of(op);

	rv = read_take_status(op, c, rv, arg);
	if (rv != ERR_CHANGED && c->error != HDFS_MISSING &&
	    c->error != HDFS_DENIED && c->error != HDFS_PERMANENT)
		return rv;
	/* Either the file has changed, or the server cannot resolve inodes. */
	r->inode_failed = true;
	r->source = NULL;
	op->next = read_fetch;
	read_stat_path(op);
	return 0;
}

static int read_take_checksum(struct hdfs_op *op, struct hdfs_call *c, int rv,
			      void *)
{
	struct ufs_version now = read_of(op)->version.plain;

	if (rv)
		return c->error == HDFS_UNCLOSED ? read_changed(c) : rv;
	hdfs_version_add_checksum(&now, c->checksum);
	return ufs_version_equal(&now, op->http.req->version) ? 0
							      : read_changed(c);
}

static void read_answer(struct hdfs_op *op)
{
	struct hdfs_session *s = op->session;
	const struct hdfs_read *r = read_of(op);

	if (r->fetch_error.code) {
		op->http.call.err = r->fetch_error;
		http_op_answer(&op->http, r->fetch_error.code);
		return;
	}
	if (r->inode_failed)
		s->by_name_until_ms = loop_now_ms(s->ufs.env.loop) + BY_NAME_MS;
	http_op_answer(&op->http, (ssize_t)r->len);
}

static void read_confirm(struct hdfs_op *op)
{
	const struct hdfs_read *r = read_of(op);
	const struct hdfs_request status = {
		.verb = HDFS_STATUS,
		.path = r->source,
		/* The failed fetch has already used up the retry time. */
		.attempts = r->fetch_error.code == -EIO ? 1 : 0,
	};

	op->next = read_answer;
	hdfs_op_call(op, status, r->source ? read_take_inode : read_take_status,
		     NULL);
	if (!r->fetch_error.code &&
	    r->version.plain.len != op->http.req->version->len)
		hdfs_op_call(op, (struct hdfs_request){ .verb = HDFS_CHECKSUM },
			     read_take_checksum, NULL);
}

static void read_fetch(struct hdfs_op *op)
{
	const struct hdfs_read *r = read_of(op);
	const struct hdfs_request bytes = {
		.verb = HDFS_OPEN,
		.path = r->source,
		.offset = op->http.req->offset,
		.len = r->len,
		.buf = op->http.req->buf,
	};

	op->next = read_confirm;
	hdfs_op_call(op, bytes, read_take_bytes, NULL);
	if (r->source)
		read_stat_path(op);
}

static bool read_can_use_inode(const struct hdfs_read *r)
{
	const struct hdfs_session *s = r->op.session;

	return r->version.inode && !s->config.by_name &&
	       !strcasestr(r->op.path, "/.snapshot/") &&
	       strncmp(r->op.path, "/.reserved/", 11) != 0 &&
	       loop_now_ms(s->ufs.env.loop) >= s->by_name_until_ms;
}

void hdfs_read(struct ufs *u, struct ufs_req *req, ufs_done_fn done)
{
	struct hdfs_read *r = hdfs_op_new(sizeof(*r), u, req, done);
	uint64_t left;

	/* A version from another driver matches no file. */
	if (!req->version || !hdfs_version_parse(req->version, &r->version))
		r->version = (struct hdfs_version){ 0 };
	if (!req->len || req->offset >= r->version.length) {
		r->op.next = read_answer;
		read_stat_path(&r->op);
		return;
	}
	left = r->version.length - req->offset;
	r->len = left < req->len ? (size_t)left : req->len;
	if (read_can_use_inode(r)) {
		snprintf(r->inode, sizeof(r->inode),
			 "/.reserved/.inodes/%" PRIu64, r->version.inode);
		r->source = r->inode;
	}
	read_fetch(&r->op);
}
