/*
 * Runs one write operation (ufs_write.h) on an HTTP-based storage as a series
 * of steps.  A step is one HTTP call (http_call.h), and several may be in
 * flight.
 *
 * The driver's own structs begin with struct http_write and struct http_step.
 * The driver creates a step, fills it in, starts it, and continues in the
 * `then` callback.  The last callback completes the write.  Its http_write_ops
 * address and sign the requests.
 *
 * Everything except digest() runs on the storage's loop.
 */
#pragma once

#include "ufs/http/http_call.h"
#include "ufs/http/http_publish.h"
#include "ufs/ufs_parts.h"

enum {
	HTTP_STEP_MAX_FIELDS = HTTP_CALL_MAX_FIELDS - 10,
	HTTP_MD5_TEXT = 25, /* in base64, with a NUL */
};

struct http_step;
struct http_write;

/* Called when a step has ended.  w->err describes `code`, unless it already
 * holds an earlier error.  The step is freed afterwards. */
typedef void (*http_step_fn)(struct http_step *s, int code);

struct http_write_ops {
	size_t write_size, step_size; /* of the driver's structs */
	/* Optional.  Adds checksums of the body to the step.  May run on any
	 * thread. */
	void (*digest)(struct http_step *s);
	/* Starts the call.  The call must use http_step_make() in make(), pass
	 * its data to http_step_take(), and finish with http_step_end(). */
	void (*start)(struct http_step *s);
	void (*cancel)(struct http_step *s);
	/* These free the contents of the driver's structs.  The storage may
	 * already be closed.  close_step() is called only for steps that were
	 * started. */
	void (*close_step)(struct http_step *s);
	void (*close)(struct http_write *x); /* may be NULL */
};

struct http_write {
	struct ufs *ufs;
	struct ufs_write *w;
	/* Before ufs_parts_start(), the driver sets size, part_size, send and
	 * ended, and optionally width and copy. */
	struct ufs_parts parts;
	struct http_publish publish;
	bool stages; /* The put stops before it publishes the file. */
	/* Set by http_write_begin_cleanup(); `result` is the write's final
	 * code. */
	bool cleaning_up;
	int result;

	/* private */
	const struct http_write_ops *ops;
	char *uri;
	const char *failed_path;
	struct list steps;
	_Atomic bool cancelled; /* may_publish() reads it on any thread */
};

struct http_field {
	char *name, *value;
};

struct http_step {
	struct http_write *write;
	const char *method;
	/* Relative to the mount's root; must live as long as the write. */
	const char *path;
	struct text query;
	struct http_field fields[HTTP_STEP_MAX_FIELDS];
	size_t n_fields;
	struct text body;      /* if not empty, replaces the body in `upload` */
	struct ufs_part *part; /* the part that the step sends, or NULL */
	struct http_upload upload;

	struct text answer; /* the body of a successful response */

	/* private */
	http_step_fn then;
	struct list link;
	struct task task;
	bool started;
};

/* Allocates the driver's write struct, zeroed.  `uri` is the mount's URI, for
 * error messages. */
void *http_write_new(const struct http_write_ops *ops, struct ufs *u,
		     struct ufs_write *w, ufs_written_fn done, const char *uri);
/* Calls the write's callback and frees the write.  No step may be in flight.
 * An error message in w->err is prefixed with the URI. */
void http_write_end(struct http_write *x, int code);
/* Like http_write_end(), but deferred, for use before the function that started
 * the operation has returned. */
void http_write_end_soon(struct http_write *x, int code);
/* Records that the write will end with `result` and the current error message.
 * Later steps only remove its leftovers, and cannot be cancelled. */
void http_write_begin_cleanup(struct http_write *x, int result);
/* Implements `cancel` of ufs_write_ops. */
void http_write_cancel(struct ufs *u, struct ufs_write *w);

/* A staged upload always stores its tag, by which a repeated publish recognizes
 * the object. */
static inline bool http_write_is_tagged(const struct http_write *x)
{
	return x->stages || x->w->receipt || ufs_write_is_tagged(x->w);
}

static inline struct http_write *http_write_of(struct ufs_parts *parts)
{
	return container_of(parts, struct http_write, parts);
}

/* Calls `send` for each of w->paths, several in parallel, and then completes
 * the write.  part->index is the index of the path. */
void http_write_each_path(struct http_write *x,
			  void (*send)(struct ufs_part *part));
/* For such a `send`: completes a path that needs no request. */
void http_write_skip_part(struct ufs_part *part);
/* Completes a part.  An error cancels the other parts. */
void http_write_end_part(struct ufs_part *part, int code);
/* An `ended` callback for ufs_parts that completes the write. */
void http_write_on_parts_ended(struct ufs_parts *parts, int code);

/* Returns the condition for the removal of the part's path, or NULL. */
const struct ufs_version *http_removal_version(const struct ufs_part *part);
/* For a delete with a condition: returns ERR_CONFLICT if that may be why the
 * request has failed with this status, and otherwise `code`. */
int http_removal_code(int status, int code);

/* Returns -EILSEQ if `key` is not UTF-8, or -ENAMETOOLONG, with a message. */
int http_check_key(const char *key, size_t max_bytes,
		   struct err *err) MUST_CHECK;

/* Allocates the driver's step struct, zeroed. */
void *http_step_new(struct http_write *x, const char *method, const char *path);
/* Like http_step_new(), with the data of `part` as the request body. */
void *http_step_for(struct ufs_part *part, const char *method,
		    const char *path);
void http_step_add(struct http_step *s, const char *name, const char *fmt, ...)
	ATTR_PRINTF(3, 4);
/* Returns the value of a header that was added, or NULL. */
const char *http_step_field(const struct http_step *s, const char *name);
/* Adds Content-MD5.  Returns false if MD5 is disabled on this host.  May run on
 * any thread. */
bool http_step_add_md5(struct http_step *s);
/* Marks a step that makes a change visible to others.  The write's
 * may_publish() is checked first, and a lost response sets its `unsure`. */
void http_step_publishes(struct http_step *s);
/* Marks a step whose effect would only need cleaning up.  A lost response sets
 * `upload.unsure`, but not the write's `unsure`. */
void http_step_needs_cleanup(struct http_step *s);
/* `then` is never called before this returns. */
void http_step_start(struct http_step *s, http_step_fn then);
/* Completes the step's part; usable as a `then` callback.  An error cancels the
 * other parts. */
void http_step_end_part(struct http_step *s, int code);

/* Called by the driver's HTTP call: see `start` in struct http_write_ops. */
void http_step_make(struct http_step *s, struct http_call *c);
bool http_step_take(struct http_step *s, struct http_call *c, const void *data,
		    size_t len);
void http_step_end(struct http_step *s, int code, const struct err *err);
