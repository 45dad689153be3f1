/*
 * Parses WebHDFS responses: file attributes and versions, checksums, listing
 * pages and errors.  These functions do no I/O, and validate all input.
 */
#pragma once

#include <jansson.h>

#include "ufs/ufs.h"

/* A version is the text INODE:MTIME_MS:LENGTH or INODE:MTIME_MS:LENGTH:SUM. */
struct hdfs_version {
	uint64_t inode; /* 0 if the server does not report it */
	uint64_t length;
	struct ufs_version plain; /* without the checksum */
};

bool hdfs_version_parse(const struct ufs_version *v,
			struct hdfs_version *out) MUST_CHECK;

static inline bool hdfs_has_acl(const json_t *status)
{
	return json_is_true(json_object_get(status, "aclBit"));
}

/* Parses a FileStatus.  For a symlink, st->target points into `status`.  The
 * mode has ACL_DENIED (base/acl_limits.h) unless everybody may read. */
bool hdfs_status_parse(const json_t *status, struct ufs_stat *st) MUST_CHECK;

/* Returns the hexadecimal checksum in a GETFILECHECKSUM response, or NULL. */
const char *hdfs_checksum_of(const json_t *answer);
/* Appends a checksum to a version from hdfs_status_parse(). */
void hdfs_version_add_checksum(struct ufs_version *v, const char *checksum);

/* Returns the FileStatus array of a LISTSTATUS or LISTSTATUS_BATCH response,
 * or NULL if any entry is invalid or has no name. */
json_t *hdfs_page_of(const json_t *answer, bool *more);
const char *hdfs_name_of(const json_t *status);

enum hdfs_error {
	HDFS_NO_ERROR,
	HDFS_TRANSIENT, /* The same request may succeed later. */
	HDFS_STANDBY,   /* Another name node is the active one. */
	HDFS_MISSING,   /* There is no such file. */
	HDFS_PAST_EOF,  /* The file ends before the offset. */
	HDFS_UNCLOSED,  /* The file is being written, and has no checksum. */
	HDFS_DENIED,    /* The user lacks permission. */
	HDFS_BAD_TOKEN, /* The delegation token is invalid. */
	HDFS_UNAUTHENTICATED, /* The server requires authentication. */
	HDFS_UNSUPPORTED,     /* The server does not support the operation. */
	HDFS_PERMANENT,       /* Any other permanent error. */
};

/* Classifies an error response, and sets the code and message of `err`. */
enum hdfs_error hdfs_error_parse(int status, const char *body, struct err *err);
/* Whether a name node's call queue is full, or a router is overloaded. */
bool hdfs_error_is_throttling(const char *body);
/* Checks whether the message set above reports a permanent error that only
 * writes can get.  If so, updates err->code and returns true. */
bool hdfs_error_of_write(const char *body, struct err *err);
