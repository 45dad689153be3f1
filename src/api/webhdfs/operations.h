/*
 * The operations on files that face.c has in its table, by the files that they
 * are in, and what these need of each other.
 */
#pragma once

#include "api/webhdfs/webhdfs.h"

#define WEBHDFS_JSON  "application/json"
#define WEBHDFS_BYTES "application/octet-stream"

/* The parameter by which the redirect of OPEN names the id of a version. */
#define WEBHDFS_VERSION "version"

/* Bytes that each checksum of HDFS is of; a block is a multiple. */
#define WEBHDFS_CHUNK 512

/* The block size that the writer of a file has asked for, in digits.  It is
 * kept only where it makes a difference to the checksum. */
#define WEBHDFS_BLOCK_SIZE_NAME "trusted.acached.blocksize"

/* parameters.c; they fail as those of webhdfs.h. */

/* Words with commas between them; bit i is set for words[i], which end in NULL.
 */
bool webhdfs_words(struct visit *v, const char *name, const char *const *words,
		   unsigned *out);
const char *webhdfs_required(struct visit *v, const char *name);
const char *webhdfs_destination(struct visit *v);

/* answer.c */

/* HOST:PORT by which the client knows us. */
const char *webhdfs_host(const struct visit *v);
bool webhdfs_is_second_step(const struct visit *v);
/* Whether a search has found something; else the visit has been answered. */
bool webhdfs_is_found(struct visit *v, int code);
/* Answers after a search that has ended with -ENOTDIR. */
void webhdfs_not_directory(struct visit *v, enum webhdfs_exception exception,
			   const struct files_found *f);

/* status.c */
void webhdfs_getfilestatus(struct visit *v);
void webhdfs_getfilelinkstatus(struct visit *v);
void webhdfs_getlinktarget(struct visit *v);
void webhdfs_liststatus(struct visit *v);
void webhdfs_liststatus_batch(struct visit *v);
/* Of the file that has these attributes. */
uint64_t webhdfs_block_size(const struct visit *v,
			    const schema_xattr_array *xattrs);

/* summary.c */
void webhdfs_getcontentsummary(struct visit *v);
void webhdfs_getquotausage(struct visit *v);

/* read.c */
void webhdfs_open(struct visit *v);
void webhdfs_getfilechecksum(struct visit *v);

/* create.c */
void webhdfs_create(struct visit *v);
void webhdfs_append(struct visit *v);
void webhdfs_mkdirs(struct visit *v);
void webhdfs_createsymlink(struct visit *v);

/* rearrange.c */
void webhdfs_rename(struct visit *v);
void webhdfs_delete(struct visit *v);
void webhdfs_truncate(struct visit *v);
void webhdfs_concat(struct visit *v);

/* attributes.c */
void webhdfs_checkaccess(struct visit *v);
void webhdfs_setpermission(struct visit *v);
void webhdfs_setowner(struct visit *v);
void webhdfs_settimes(struct visit *v);
void webhdfs_setreplication(struct visit *v);

/* acls.c */
void webhdfs_getaclstatus(struct visit *v);
void webhdfs_setacl(struct visit *v);
void webhdfs_modifyaclentries(struct visit *v);
void webhdfs_removeaclentries(struct visit *v);
void webhdfs_removedefaultacl(struct visit *v);
void webhdfs_removeacl(struct visit *v);

/* xattrs.c */
void webhdfs_getxattrs(struct visit *v);
void webhdfs_listxattrs(struct visit *v);
void webhdfs_setxattr(struct visit *v);
void webhdfs_removexattr(struct visit *v);

/* system.c */
void webhdfs_gethomedirectory(struct visit *v);
void webhdfs_gettrashroot(struct visit *v);
void webhdfs_gettrashroots(struct visit *v);
void webhdfs_getserverdefaults(struct visit *v);
void webhdfs_getstatus(struct visit *v);
void webhdfs_getecpolicy(struct visit *v);
void webhdfs_getsnapshottabledirectorylist(struct visit *v);
void webhdfs_unsupported(struct visit *v);
