/*
 * Writes a file as the user of an HTTP request, from the request body, from
 * other files, or both.  The data becomes visible atomically at the commit.
 *
 * A request can have one upload, which runs one step (one function below) at a
 * time.  If a step fails, or the request ends before the commit, the upload is
 * aborted and leaves nothing behind.  The exception is a commit that fails
 * because of the storage or an unreachable master: the file may be visible.
 *
 * Strings must be valid as long as the request; structs are copied.
 */
#pragma once

#include "api/files/files.h"
#include "client/write/writer.h"

struct api_upload;

/* Concurrent uploads per process; more fail with -EAGAIN.  Each uses up to
 * 5 MiB of memory. */
#define UPLOADS_MAX 512

enum upload_how {
	UPLOAD_REPLACE, /* create or replace a file; -EISDIR for a directory */
	UPLOAD_NEW,     /* -EEXIST if the path exists now or at the commit */
	UPLOAD_APPEND,  /* -ENOENT if the file does not exist */
};

/* The attributes that a new file inherits from the file that it replaces. */
enum upload_inherits {
	UPLOAD_INHERITS_NOTHING,
	UPLOAD_INHERITS_OWNER, /* group and others get no permissions */
	UPLOAD_INHERITS_ALL,   /* owner, group, permissions and ACL */
};

struct upload_options {
	const char *path; /* the commit creates missing parent directories */
	enum upload_how how;
	/* For UPLOAD_REPLACE: if nonzero, the commit fails with ERR_CHANGED
	 * unless the path still has the version with this id. */
	uint64_t only;
	/* The permissions of a new file.  A default ACL overrides `umask`. */
	uint32_t mode, umask;
	enum upload_inherits inherits; /* as far as the user is permitted */
	enum write_type type;          /* 0: use the path's policy */
	bool internal; /* allow names with TEMP_NAME_RESERVED_PREFIX */
	struct writer_affinity
		affinity; /* for a future part of upload_join() */
};

/* Sets *out before `done` runs. */
void upload_open(struct api_request *req, struct api_upload **out,
		 const struct upload_options *o, api_request_fn done);

/*
 * Inspects the incoming bytes and selects those that belong in the file.
 * Returns the number of bytes consumed (at least 1), and points `bytes` at the
 * part of them to write, which may be empty.  To fail the step, it sets
 * req->err and returns a negative code.
 */
typedef ssize_t (*upload_filter_fn)(struct api_request *req, const char *data,
				    size_t len, schema_bytes *bytes);

/* Appends the request body.  `filter` may be NULL. */
void upload_body(struct api_upload *u, upload_filter_fn filter,
		 api_request_fn done);

/* Appends a range of the version `from`, on which the caller has checked R_OK.
 * -ESTALE: that version no longer exists. */
void upload_file(struct api_upload *u, const struct attr *from, uint64_t offset,
		 uint64_t len, upload_filter_fn filter, api_request_fn done);

/* Tries to fill an empty new file with the versions `parts`, which the user may
 * read, without copying their data.  If that is not possible, the step succeeds
 * too, and the file stays empty. */
void upload_join(struct api_upload *u, const struct attr *parts, size_t n,
		 api_request_fn done);
bool upload_is_empty(const struct api_upload *u);

/* Truncates the file or extends it with zeros.  Call it before appending. */
void upload_resize(struct api_upload *u, uint64_t length, api_request_fn done);

/*
 * Commits the file; `done` runs when it is as durable as its write type
 * requires.  The optional `annotate` receives the new version before it becomes
 * visible, and returns an extended attribute to set on it, or one with an empty
 * name for none.  `annotate` is not called for UPLOAD_APPEND.
 */
typedef struct xattr (*upload_annotate_fn)(struct api_request *req,
					   const struct attr *version);
void upload_commit(struct api_upload *u, upload_annotate_fn annotate,
		   api_request_fn done);

/* The attributes of the committed version. */
const struct attr *upload_attr(const struct api_upload *u);
