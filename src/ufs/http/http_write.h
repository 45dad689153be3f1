/*
 * One operation of ufs_write.h on a storage over HTTP, served in steps: each is
 * one call (http_call.h), and several may be under way.
 *
 * A driver's structs begin with these two.  It makes a step, fills it, starts
 * it, and goes on in `then`; the last one ends the write.  What is sent where,
 * and how it is signed, is in its http_write_ops.
 *
 * All on the storage's loop, but for digest().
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

/* `code` has its sentence in w->err, unless an earlier failure has.  The step
 * is freed afterwards. */
typedef void (*http_step_fn)(struct http_step *s, int code);

struct http_write_ops {
	size_t write_size, step_size; /* of the driver's structs */
	/* NULL, or adds checksums of a body to its step; on any thread. */
	void (*digest)(struct http_step *s);
	/* Starts the call.  Its make() uses http_step_make(), its bytes go to
	 * http_step_take(), and its end is http_step_end(). */
	void (*start)(struct http_step *s);
	void (*cancel)(struct http_step *s);
	/* These free what is in the driver's structs.  The storage may be
	 * closed by then.  The first comes only for steps that were started. */
	void (*close_step)(struct http_step *s);
	void (*close)(struct http_write *x); /* may be NULL */
};

struct http_write {
	struct ufs *ufs;
	struct ufs_write *w;
	/* The driver sets size, part_size, send and ended, and width and copy
	 * if it likes, before ufs_parts_start(). */
	struct ufs_parts parts;
	struct http_publish publish;
	/* From http_write_begin_cleanup() on: what the write is to end with. */
	bool cleaning_up;
	int result;

	/* private */
	const struct http_write_ops *ops;
	char *uri;
	const char *failed_path;
	struct list steps;
	bool cancelled;
};

struct http_field {
	char *name, *value;
};

struct http_step {
	struct http_write *write;
	const char *method;
	const char
		*path; /* below the mount's root; lives as long as the write */
	struct text query;
	struct http_field fields[HTTP_STEP_MAX_FIELDS];
	size_t n_fields;
	struct text body;      /* It is sent unless `upload` has another. */
	struct ufs_part *part; /* NULL, or what the step is for */
	struct http_upload upload;

	struct text answer; /* the body of a success */

	/* private */
	http_step_fn then;
	struct list link;
	struct task task;
	bool started;
};

/* Returns the driver's struct, zeroed.  `uri` is the mount's, for errors. */
void *http_write_new(const struct http_write_ops *ops, struct ufs *u,
		     struct ufs_write *w, ufs_written_fn done, const char *uri);
/* Calls the callback and frees the write; no step may be under way.  An error
 * gets the URI before the sentence in w->err. */
void http_write_end(struct http_write *x, int code);
/* The same where the operation has only just been called. */
void http_write_end_soon(struct http_write *x, int code);
/* The write will end with `result`, and its sentence.  The steps from now on
 * only remove what it has left: they are not cancelled. */
void http_write_begin_cleanup(struct http_write *x, int result);
/* The `cancel` of ufs_write_ops. */
void http_write_cancel(struct ufs *u, struct ufs_write *w);

static inline struct http_write *http_write_of(struct ufs_parts *parts)
{
	return container_of(parts, struct http_write, parts);
}

/* Calls `send` for each of w->paths, some at a time: part->index says which.
 * Then it ends the write. */
void http_write_each_path(struct http_write *x,
			  void (*send)(struct ufs_part *part));
/* For such a `send`: there is nothing to do for this path. */
void http_write_skip_part(struct ufs_part *part);
/* Ends a part.  A failure cancels the others. */
void http_write_end_part(struct ufs_part *part, int code);
/* An `ended` of ufs_parts that ends the write. */
void http_write_on_parts_ended(struct ufs_parts *parts, int code);

/* -EILSEQ unless `key` is UTF-8, -ENAMETOOLONG; with a sentence. */
int http_check_key(const char *key, size_t max_bytes,
		   struct err *err) MUST_CHECK;

/* Returns the driver's struct, zeroed. */
void *http_step_new(struct http_write *x, const char *method, const char *path);
/* The same for a part, whose bytes are the body. */
void *http_step_for(struct ufs_part *part, const char *method,
		    const char *path);
void http_step_add(struct http_step *s, const char *name, const char *fmt, ...)
	ATTR_PRINTF(3, 4);
/* Returns the value of a field that was added, or NULL. */
const char *http_step_field(const struct http_step *s, const char *name);
/* Adds Content-MD5; false: this machine forbids MD5.  On any thread. */
bool http_step_add_md5(struct http_step *s);
/* It changes what others see: may_publish() is asked, and `unsure` told. */
void http_step_publishes(struct http_step *s);
/* The same for a step whose effect only has to be tidied up: `upload.unsure`
 * tells of it, and the write does not. */
void http_step_needs_cleanup(struct http_step *s);
/* `then` never comes before this returns. */
void http_step_start(struct http_step *s, http_step_fn then);
/* A `then` for a part, or the end of one.  A failure cancels the others. */
void http_step_end_part(struct http_step *s, int code);

/* For the driver's call. */
void http_step_make(struct http_step *s, struct http_call *c);
bool http_step_take(struct http_step *s, struct http_call *c, const void *data,
		    size_t len);
void http_step_end(struct http_step *s, int code, const struct err *err);
