/*
 * The state of a write operation on HDFS, and the helpers that upload, rename
 * and the other write operations share.
 *
 * A step is one HTTP call within a write operation (http_write.h).
 */
#pragma once

#include "ufs/hdfs/hdfs_call.h"
#include "ufs/http/http_feed.h"

struct hdfs_write {
	struct http_write http;
	struct hdfs_session *session;
	const char *from, *to; /* of the rename */
	char *own_path;        /* the temporary file, or the parent of `to` */
	struct ufs_stat source_stat; /* attributes of `from` */

	/* Used by put. */
	bool is_put;
	struct http_feed feed;
	struct hdfs_step *creating; /* the CREATE step while it is in flight */
	int code;                   /* result of sending the data */
	bool create_unanswered;     /* a data node may still run CREATE */
	struct timer cleanup_timer;
	unsigned cleanup_retries;
	struct ufs_stat conflicting; /* the target that fails the condition */
	char *checksum;              /* of the temporary file */
	struct ufs_part *part; /* with UFS_SIZE_OPEN: the part in flight */
	bool replicates; /* overrides the erasure coding of the directory */

	/* Used by stage and publish. */
	char *target_dir;      /* the parent of `to`, or an ancestor */
	bool staged_elsewhere; /* stage_dir is not that parent */
	json_t *stage_status;  /* the FileStatus of stage_dir */

	/* Used by hdfs_copy_access(). */
	json_t *original; /* its FileStatus */
	uint32_t permission;
	bool inherited_acl;
	http_step_fn access_copied;
};

struct hdfs_step {
	struct http_step http;
	enum hdfs_verb verb;
	struct hdfs_call call;
	struct ufs_req stat; /* used instead of `call` for HDFS_STATUS */
};

static inline struct hdfs_write *hdfs_write_of(const struct http_step *s)
{
	return container_of(s->write, struct hdfs_write, http);
}

static inline struct hdfs_step *hdfs_step_of(struct http_step *s)
{
	return container_of(s, struct hdfs_step, http);
}

/* Returns the FileStatus in the response to HDFS_OWNER. */
static inline json_t *hdfs_step_status(struct http_step *s)
{
	return json_object_get(hdfs_step_of(s)->call.document, "FileStatus");
}

/* Starts a write operation.  http_write_end() frees it. */
struct hdfs_write *hdfs_write_new(struct ufs *u, struct ufs_write *w,
				  ufs_written_fn done);
/* Ends a put or a rename.  A failed put first deletes its temporary file,
 * but a failed publish keeps it. */
void hdfs_write_finish(struct hdfs_write *x, int code);
/* After http_write_begin_cleanup(): deletes the temporary file of a put, and
 * then ends the write. */
void hdfs_write_delete_temporary(struct hdfs_write *x);

/* Uploads the temporary file in one request, and continues the put. */
void hdfs_put_stream(struct hdfs_write *x);
/* Renames `from` if the condition holds.  Needs `source_stat`. */
void hdfs_check_and_rename(struct hdfs_write *x);
/* Ends a successful rename.  A staged file first gets its permissions. */
void hdfs_rename_end(struct hdfs_write *x);

/* Returns the full HDFS path for `path`.  The caller frees it. */
char *hdfs_absolute_path(const struct hdfs_write *x, const char *path);
/* Returns 0 if HDFS can store this path, else an error code. */
int hdfs_check_path(const char *path, struct err *err);
/* The same, but also rejects names that are reserved for temporary files. */
int hdfs_check_new_path(const char *path, struct err *err);

/* Creates a step for the caller to fill and pass to http_step_start(). */
struct http_step *hdfs_step_new(struct hdfs_write *x, enum hdfs_verb verb,
				const char *path);
/* Adds the write's mode, if it has one.  Files belong to the mount's user, so
 * the owner's permission bits are always set. */
void hdfs_step_add_permission(struct http_step *s);
/* Creates and starts a step that needs no further parameters. */
void hdfs_step_send(struct hdfs_write *x, enum hdfs_verb verb, const char *path,
		    http_step_fn then);
/* Starts a step that sets the write's modification time on `path`. */
void hdfs_step_set_time(struct hdfs_write *x, const char *path,
			http_step_fn then);
/* Whether the response was {"boolean": false}. */
bool hdfs_step_returned_false(struct http_step *s);
/* Gives the new directory or the temporary file the owner, group, permissions
 * and ACL of w->original.  `then` gets the last step. */
void hdfs_copy_access(struct hdfs_write *x, http_step_fn then);
