/*
 * Declares the handlers of the WebHDFS operations, which gateway.c dispatches
 * to, and their shared helpers.  They are grouped by source file.
 */
#pragma once

#include "api/webhdfs/webhdfs.h"

#define WEBHDFS_BYTES "application/octet-stream"

/* The parameter in the redirect of OPEN that holds the file's version ID. */
#define WEBHDFS_VERSION "version"

/* Bytes per HDFS checksum.  A block size must be a multiple of this. */
#define WEBHDFS_CHUNK 512

/* The extended attribute that holds, in decimal, the block size that the writer
 * requested.  It is set only if it affects the file's checksum. */
#define WEBHDFS_BLOCK_SIZE_NAME "trusted.acached.blocksize"

/* response.c.  Returns the Content-Type of a JSON response, or NULL. */
const char *webhdfs_json_type(struct api_request *req);

/* parameters.c.  On error these respond, like the parsers in webhdfs.h. */

/* Parses a comma-separated list, and sets bit i of *out for words[i].  `words`
 * is NULL-terminated. */
bool webhdfs_words(struct api_request *req, const char *name,
		   const char *const *words, unsigned *out);
const char *webhdfs_required(struct api_request *req, const char *name);
const char *webhdfs_destination(struct api_request *req);

/* response.c */

/* The HOST:PORT that the client used to reach this gateway. */
const char *webhdfs_host(const struct api_request *req);
bool webhdfs_is_second_step(const struct api_request *req);
/* Returns true if a lookup succeeded.  Otherwise sends the error response. */
bool webhdfs_is_found(struct api_request *req, int code);
/* Sends the error response for a lookup that failed with -ENOTDIR. */
void webhdfs_not_directory(struct api_request *req,
			   enum webhdfs_exception exception,
			   const struct files_found *f);

/* status.c */
void webhdfs_getfilestatus(struct api_request *req);
void webhdfs_getfilelinkstatus(struct api_request *req);
void webhdfs_getlinktarget(struct api_request *req);
void webhdfs_liststatus(struct api_request *req);
void webhdfs_liststatus_batch(struct api_request *req);
/* Returns the block size to report for a file with these extended
 * attributes. */
uint64_t webhdfs_block_size(const struct api_request *req,
			    const schema_xattr_array *xattrs);

/* summary.c */
void webhdfs_getcontentsummary(struct api_request *req);
void webhdfs_getquotausage(struct api_request *req);

/* read.c */
void webhdfs_open(struct api_request *req);
void webhdfs_getfilechecksum(struct api_request *req);

/* create.c */
void webhdfs_create(struct api_request *req);
void webhdfs_append(struct api_request *req);
void webhdfs_mkdirs(struct api_request *req);
void webhdfs_createsymlink(struct api_request *req);

/* modify.c */
void webhdfs_rename(struct api_request *req);
void webhdfs_delete(struct api_request *req);
void webhdfs_truncate(struct api_request *req);
void webhdfs_concat(struct api_request *req);

/* attributes.c */
void webhdfs_checkaccess(struct api_request *req);
void webhdfs_setpermission(struct api_request *req);
void webhdfs_setowner(struct api_request *req);
void webhdfs_settimes(struct api_request *req);
void webhdfs_setreplication(struct api_request *req);

/* acls.c */
void webhdfs_getaclstatus(struct api_request *req);
void webhdfs_setacl(struct api_request *req);
void webhdfs_modifyaclentries(struct api_request *req);
void webhdfs_removeaclentries(struct api_request *req);
void webhdfs_removedefaultacl(struct api_request *req);
void webhdfs_removeacl(struct api_request *req);

/* xattrs.c */
void webhdfs_getxattrs(struct api_request *req);
void webhdfs_listxattrs(struct api_request *req);
void webhdfs_setxattr(struct api_request *req);
void webhdfs_removexattr(struct api_request *req);

/* system.c */
void webhdfs_gethomedirectory(struct api_request *req);
void webhdfs_gettrashroot(struct api_request *req);
void webhdfs_gettrashroots(struct api_request *req);
void webhdfs_getserverdefaults(struct api_request *req);
void webhdfs_getstatus(struct api_request *req);
void webhdfs_getecpolicy(struct api_request *req);
void webhdfs_getsnapshottabledirectorylist(struct api_request *req);
void webhdfs_unsupported(struct api_request *req);
