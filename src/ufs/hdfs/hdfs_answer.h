/*
 * What the answers of WebHDFS mean: attributes, versions, pages, refusals.
 * Nothing here does I/O, and nothing in an answer is taken on trust.
 */
#pragma once

#include <jansson.h>

#include "ufs/ufs.h"

/* A version is the text INODE:MTIME_MS:LENGTH or INODE:MTIME_MS:LENGTH:SUM. */
struct hdfs_version {
	uint64_t inode; /* 0 if the server tells none */
	uint64_t length;
	struct ufs_version plain; /* without the checksum */
};

bool hdfs_version_parse(const struct ufs_version *v,
			struct hdfs_version *out) MUST_CHECK;

/* Reads a FileStatus; the target of a link stays in `status`. */
bool hdfs_status_parse(const json_t *status, struct ufs_stat *st) MUST_CHECK;

/* Returns the digits in an answer to GETFILECHECKSUM, or NULL. */
const char *hdfs_checksum_of(const json_t *answer);
/* Appends them to a version that hdfs_status_parse() has made. */
void hdfs_version_add_checksum(struct ufs_version *v, const char *checksum);

/* Returns the array of an answer to LISTSTATUS or LISTSTATUS_BATCH, or NULL
 * unless every FileStatus in it is sound and has a name. */
json_t *hdfs_page_of(const json_t *answer, bool *more);
const char *hdfs_name_of(const json_t *status);

enum hdfs_refusal {
	HDFS_NOT_REFUSED,
	HDFS_PASSING,      /* The same request may succeed later. */
	HDFS_STANDBY,      /* Another name node is the active one. */
	HDFS_MISSING,      /* There is no such file. */
	HDFS_SHORTER,      /* The file ends before the offset. */
	HDFS_UNCLOSED,     /* The file is being written, and has no checksum. */
	HDFS_DENIED,       /* The user may not. */
	HDFS_BAD_TOKEN,    /* The delegation token is of no use. */
	HDFS_UNKNOWN_USER, /* The server wants to be shown who asks. */
	HDFS_UNSUPPORTED,  /* The server does not know the operation. */
	HDFS_FINAL,        /* It is something else that will not pass. */
};

/* Also puts the code and the sentence into `err`. */
enum hdfs_refusal hdfs_refusal_parse(int status, const char *body,
				     struct err *err);
/* Whether that sentence tells of a refusal which only writes meet, and which
 * will not pass.  Then `err` gets its errno. */
bool hdfs_refusal_of_write(struct err *err);
