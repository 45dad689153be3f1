/*
 * A request of the kernel that asks the master (or then a worker): calls, one
 * after the other, and an answer.
 *
 * Takes care of what they have in common: the id of node 1, EINTR on INTERRUPT,
 * errors.  Freed after its answer.
 */
#pragma once

#include "client/operations.h"
#include "fuse/common/urgent.h"
#include "fuse/session/wait.h"
#include "fuse/view/view.h"

struct request;

/* What a kind of request does. */
struct request_ops {
	const char *name;
	/* Calls request_call() once, with request_id(); or answers. */
	void (*ask)(struct request *r);
	/* Answers r->req; `reply` is valid until it returns.  It may call
	 * request_call() instead, to ask more. */
	void (*answer)(struct request *r, const void *reply);
	/* May be NULL: the errno.  Answers. */
	void (*fail)(struct request *r, int code);
};

struct request {
	const struct fs_env *env;
	struct fs_view *view;
	const struct fs_modules *modules; /* valid after the reply, too */
	fuse_req_t req; /* in its callbacks; while it waits, `wait` has it */
	struct wait wait;
	const struct request_ops *ops;
	struct cluster_call call;
	struct urgent_watch urgent; /* runs with `call` */
	fuse_ino_t node;
	bool calling;   /* an operation runs */
	bool retried;   /* with node 1 found again */
	unsigned depth; /* so many of its own functions are running */

	/* Of change.h.  `changed` gets the end of the call that runs. */
	uint64_t unique;
	bool resent, drops_privileges;
	bool may_be_gone; /* ESTALE of the running call counts as success */
	unsigned change;  /* the number of the call */
	void (*changed)(struct request *r, int code, const void *reply);
	struct lease_stamp stamp;

	/* The rest is for the ops, which use what they need. */
	const struct request_ops *next_ops;
	char *text;
	size_t size;
	uint64_t offset, began_us;
	struct fuse_file_info fi;
	bool plus;
	unsigned kind, asked;
	uint32_t mount;
	const struct write_handle_work
		*work; /* until request_start() returns */
	void *more;    /* is freed with the request */
	void *buffer;  /* from buffer_get(`size`), and put with the request */
	struct list link; /* if used, it is removed with the request */
};

/* `text`: copied, NULL for none. */
struct request *request_new(fuse_req_t req, const struct request_ops *ops,
			    fuse_ino_t node, const char *text);
/* Last of all: may free it. */
void request_start(struct request *r);
/* For a request that was answered without a start. */
void request_free(struct request *r);

/* The master's id of the node. */
uint64_t request_id(const struct request *r);
/* Runs an operation; r->ops gets its reply. */
void request_call(struct request *r, struct client_operation operation);

/* In the place of request_call(), for a request of change.h: it waits until
 * request_go_on() is called with what this returns, which may be at once.  A
 * negative `result` fails it; to any other the reply of `answer` points. */
void *request_hold(struct request *r);
void request_go_on(void *held, int result);
