/*
 * One stat, list or read request (ufs.h) to HDFS.  The request runs in stages,
 * and each stage makes any number of WebHDFS calls in parallel.
 */
#pragma once

#include "ufs/hdfs/hdfs_call.h"
#include "ufs/http/http_op.h"

struct hdfs_op {
	struct http_op http; /* only delivers the result; its call is unused */
	struct hdfs_session *session;
	char *path; /* of the request, from the root of HDFS */
	/* Called when all calls have finished without failure.  It starts more
	 * calls, or completes the request with http_op_answer(). */
	void (*next)(struct hdfs_op *op);
	void (*close)(struct hdfs_op *op); /* optional destructor */

	/* private */
	struct list calls;
	int failure;
};

/* Handles the result of a call, and may start more calls.  If it returns an
 * error code, with the message in `c->http.err`, the other calls are cancelled
 * and the request fails. */
typedef int (*hdfs_op_fn)(struct hdfs_op *op, struct hdfs_call *c, int rv,
			  void *arg);

/* Allocates a zeroed struct of `size` bytes whose first member is the op.
 * http_op_answer() frees it. */
void *hdfs_op_new(size_t size, struct ufs *u, struct ufs_req *req,
		  ufs_done_fn done);

/* Starts a call.  If q.path is NULL, the path of the request is used. */
void hdfs_op_call(struct hdfs_op *op, struct hdfs_request q, hdfs_op_fn take,
		  void *arg);

/* The `cancel` of ufs_ops. */
void hdfs_op_cancel(struct ufs *u, struct ufs_req *req);
