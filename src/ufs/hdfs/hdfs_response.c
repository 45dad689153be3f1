/*
 * Parses the JSON responses of WebHDFS, and classifies the Java exceptions that
 * HDFS reports.
 */
#include "ufs/hdfs/hdfs_response.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/acl_limits.h"
#include "ufs/http/http_answer.h"

enum {
	MAX_CHECKSUM = 64, /* digits that fit into a version after 3 numbers */
	MAX_MESSAGE = 240,
};

static const char *text_in(const json_t *object, const char *key)
{
	const char *text = json_string_value(json_object_get(object, key));

	return text ? text : "";
}

/* Returns -1 if the member is missing or is not an integer. */
static int64_t number_in(const json_t *object, const char *key)
{
	const json_t *number = json_object_get(object, key);

	return json_is_integer(number) ? json_integer_value(number) : -1;
}

/* ---- attributes ---- */

bool hdfs_version_parse(const struct ufs_version *v, struct hdfs_version *out)
{
	char text[sizeof(v->bytes) + 1], *at;

	snprintf(text, sizeof(text), "%.*s", (int)v->len, v->bytes);
	out->inode = strtoull(text, &at, 10);
	at = *at == ':' ? strchr(at + 1, ':') : NULL;
	if (!at)
		return false;
	out->length = strtoull(at + 1, &at, 10);
	out->plain = *v;
	out->plain.len = (uint8_t)(at - text);
	return !*at || *at == ':';
}

/* The accounts of HDFS are not those of the mount, so an entry is either open
 * to all or private.  An ACL may deny anybody, and would cost a request. */
static bool is_open_to_all(const json_t *status, const struct ufs_stat *st)
{
	const uint32_t needed = S_ISDIR(st->mode) ? 055 : 044;

	return !json_object_get(status, "permission") ||
	       ((st->hidden_mode & needed) == needed && !hdfs_has_acl(status));
}

bool hdfs_status_parse(const json_t *status, struct ufs_stat *st)
{
	const json_t *mtime = json_object_get(status, "modificationTime");
	const int64_t mtime_ms = json_integer_value(mtime);
	const int64_t length = number_in(status, "length");
	const int64_t inode = number_in(status, "fileId");
	const char *type = text_in(status, "type");

	if (length < 0 || !json_is_integer(mtime))
		return false;
	if (strcmp(type, "DIRECTORY") == 0) {
		ufs_stat_directory(st);
	} else {
		ufs_stat_file(st, (uint64_t)length, 0);
		st->version.len = (uint8_t)snprintf(
			st->version.bytes, sizeof(st->version.bytes),
			"%" PRIi64 ":%" PRIi64 ":%" PRIi64,
			inode > 0 ? inode : 0, mtime_ms, length);
	}
	st->erasure_coded = json_is_true(json_object_get(status, "ecBit"));
	st->hidden_mode =
		strtoul(text_in(status, "permission"), NULL, 8) & 01777;
	if (!is_open_to_all(status, st))
		st->mode |= ACL_DENIED;
	if (mtime_ms > 0 && mtime_ms < INT64_MAX / 1000000)
		st->mtime_ns = (uint64_t)mtime_ms * 1000000;
	if (strcmp(type, "SYMLINK") != 0)
		return S_ISDIR(st->mode) || strcmp(type, "FILE") == 0;
	st->mode = S_IFLNK;
	st->target = text_in(status, "symlink");
	st->size = strlen(st->target);
	return st->size > 0;
}

const char *hdfs_checksum_of(const json_t *answer)
{
	const char *digits =
		text_in(json_object_get(answer, "FileChecksum"), "bytes");
	const size_t len = strspn(digits, "0123456789abcdefABCDEF");

	return len && len <= MAX_CHECKSUM && !digits[len] ? digits : NULL;
}

void hdfs_version_add_checksum(struct ufs_version *v, const char *checksum)
{
	v->len += (uint8_t)snprintf(v->bytes + v->len,
				    sizeof(v->bytes) - v->len, ":%s", checksum);
}

const char *hdfs_name_of(const json_t *status)
{
	return json_string_value(json_object_get(status, "pathSuffix"));
}

json_t *hdfs_page_of(const json_t *answer, bool *more)
{
	const json_t *batch = json_object_get(answer, "DirectoryListing");
	const int64_t left = batch ? number_in(batch, "remainingEntries") : 0;
	struct ufs_stat st;
	json_t *page;
	size_t i;

	if (batch)
		answer = json_object_get(batch, "partialListing");
	page = json_object_get(json_object_get(answer, "FileStatuses"),
			       "FileStatus");
	if (!json_is_array(page) || left < 0 ||
	    (left && !json_array_size(page)))
		return NULL;
	for (i = 0; i < json_array_size(page); i++)
		if (!hdfs_name_of(json_array_get(page, i)) ||
		    !hdfs_status_parse(json_array_get(page, i), &st))
			return NULL;
	*more = left > 0;
	return page;
}

/* ---- errors ---- */

/* The first row wins whose exception matches and whose `words` occur in the
 * message.  Nearly all of these exceptions arrive with status 403. */
static const struct {
	const char *exception, *words;
	enum hdfs_error error;
} exceptions[] = {
	{ "FileNotFoundException", "does not exist", HDFS_MISSING },
	/* These refer to the server's local files, such as a key store. */
	{ "FileNotFoundException", "(No such file or directory)",
	  HDFS_TRANSIENT },
	{ "FileNotFoundException", "(Permission denied)", HDFS_TRANSIENT },
	{ "FileNotFoundException", "", HDFS_MISSING },
	{ "ParentNotDirectoryException", "", HDFS_MISSING },
	{ "InvalidPathException", "", HDFS_MISSING },
	{ "AccessControlException", "is not a directory", HDFS_MISSING },
	{ "AccessControlException", "", HDFS_DENIED },
	{ "AuthorizationException", "", HDFS_DENIED },
	{ "StandbyException", "", HDFS_STANDBY },
	{ "ObserverRetryOnActiveException", "", HDFS_STANDBY },
	/* A name node that is still starting may become the standby. */
	{ "RetriableException", "", HDFS_STANDBY },
	{ "SafeModeException", "", HDFS_STANDBY },
	{ "SecurityException", "StandbyException", HDFS_STANDBY },
	{ "SecurityException", "RetriableException", HDFS_STANDBY },
	{ "SecurityException", "InvalidToken", HDFS_BAD_TOKEN },
	{ "SecurityException", "", HDFS_DENIED },
	{ "InvalidToken", "StandbyException", HDFS_STANDBY },
	{ "InvalidToken", "", HDFS_BAD_TOKEN },
	{ "EOFException", "Cannot seek after EOF", HDFS_PAST_EOF },
	{ "IOException", "out of the range [", HDFS_PAST_EOF },
	{ "IOException", "is under construction", HDFS_UNCLOSED },
	{ "IOException", "in startup mode", HDFS_STANDBY },
	{ "IOException", "Cannot find locations for", HDFS_PERMANENT },
	{ "NoLocationException", "", HDFS_PERMANENT },
	{ "RouterResolveException", "", HDFS_PERMANENT },
	{ "IllegalArgumentException", "parameter \"op\"", HDFS_UNSUPPORTED },
	{ "UnsupportedOperationException", "", HDFS_UNSUPPORTED },
};

static enum hdfs_error classify_error(int status, const char *exception,
				      const char *message)
{
	size_t i;

	for (i = 0; i < ARRAY_SIZE(exceptions); i++)
		if (strcmp(exceptions[i].exception, exception) == 0 &&
		    strstr(message, exceptions[i].words))
			return exceptions[i].error;
	if (status == 401)
		return HDFS_UNAUTHENTICATED;
	/* Failures between HDFS servers arrive as various IOExceptions. */
	if (status == 403)
		return exception[0] ? HDFS_TRANSIENT : HDFS_DENIED;
	/* This 404 comes from a proxy, so the file may well exist. */
	return status == 404 || http_status_is_transient(status)
		       ? HDFS_TRANSIENT
		       : HDFS_PERMANENT;
}

static int code_of(enum hdfs_error error)
{
	if (error == HDFS_MISSING)
		return -ENOENT;
	if (error == HDFS_PAST_EOF)
		return ERR_CHANGED;
	return error == HDFS_DENIED || error == HDFS_BAD_TOKEN ||
			       error == HDFS_UNAUTHENTICATED
		       ? -EACCES
		       : -EIO;
}

static const char *advice_on(enum hdfs_error error)
{
	if (error == HDFS_STANDBY)
		return "; none of the configured name nodes is active: list "
		       "all of them in hdfs.conf-dir or hdfs.endpoint";
	if (error == HDFS_DENIED)
		return "; check hdfs.user, or the owner of the ticket or token";
	if (error == HDFS_BAD_TOKEN)
		return "; the delegation token has expired or was cancelled: "
		       "set a new one in hdfs.token or hdfs.token-file";
	if (error == HDFS_UNAUTHENTICATED)
		return "; authentication failed: check hdfs.principal or "
		       "hdfs.token, and the clocks";
	return "";
}

/* Cuts a message off before its stack trace, or before a token in a URL. */
static int shown_length(const char *message)
{
	const char *token = strstr(message, "delegation=");
	int len = 0;

	while (len < MAX_MESSAGE && (unsigned char)message[len] >= ' ' &&
	       message + len != token)
		len++;
	return len;
}

bool hdfs_error_is_throttling(const char *body)
{
	return (strstr(body, "RetriableException") ||
		strstr(body, "StandbyException")) &&
	       (strstr(body, "too busy") || strstr(body, "is overloaded"));
}

enum hdfs_error hdfs_error_parse(int status, const char *body, struct err *err)
{
	json_t *answer = json_loads(body, 0, NULL);
	const json_t *remote = json_object_get(answer, "RemoteException");
	const char *exception = text_in(remote, "exception");
	const char *message = text_in(remote, "message");
	enum hdfs_error error = classify_error(status, exception, message);

	if (exception[0]) {
		err_set(err, code_of(error), "%.*s: %.*s%s",
			shown_length(exception), exception,
			shown_length(message), message, advice_on(error));
	} else if (status == 405 && strstr(body, "not Active")) {
		error = HDFS_STANDBY;
		err_set(err, -EIO,
			"the name node is a standby or an observer%s",
			advice_on(error));
	} else if (strstr(body, "Hadoop IPC port")) {
		error = HDFS_PERMANENT;
		err_set(err, -EIO,
			"this is Hadoop's RPC port; WebHDFS listens at "
			"dfs.namenode.http-address, usually on port 9870");
	} else {
		err_set(err, code_of(error), "status %d%s", status,
			status == 404
				? " from a server that is not WebHDFS; check "
				  "the address and dfs.webhdfs.enabled"
				: advice_on(error));
	}
	json_decref(answer);
	return error;
}

bool hdfs_error_of_write(const char *body, struct err *err)
{
	static const struct {
		const char *exception, *words;
		int code;
	} refusals[] = {
		{ "ParentNotDirectoryException", "", -ENOTDIR },
		{ "AccessControlException", "is not a directory", -ENOTDIR },
		{ "FileAlreadyExistsException", "is not a directory",
		  -ENOTDIR },
		{ "FileAlreadyExistsException", "rename destination", -EEXIST },
		{ "PathIsNotEmptyDirectoryException", "", -ENOTEMPTY },
		{ "IOException", "destination directory is not empty",
		  -ENOTEMPTY },
		{ "IOException", "must both be directories", -EISDIR },
		{ "DSQuotaExceededException", "", -EDQUOT },
		{ "NSQuotaExceededException", "", -EDQUOT },
		{ "QuotaByStorageTypeExceededException", "", -EDQUOT },
		{ "MaxDirectoryItemsExceededException", "", -ENOSPC },
		{ "PathComponentTooLongException", "", -ENAMETOOLONG },
		{ "InvalidPathException", "", -EILSEQ },
		{ "HadoopIllegalArgumentException", "reserved name", -EILSEQ },
		{ "SnapshotAccessControlException", "", ERR_REFUSED },
		{ "SnapshotException", "already has snapshots", ERR_REFUSED },
		{ "IOException", "Pathname too long", -ENAMETOOLONG },
		{ "IOException", "encryption zone", -EXDEV },
	};
	size_t i;

	for (i = 0; i < ARRAY_SIZE(refusals); i++) {
		if (strncmp(err->msg, refusals[i].exception,
			    strlen(refusals[i].exception)) == 0 &&
		    strstr(body, refusals[i].words)) {
			err->code = refusals[i].code;
			return true;
		}
	}
	return false;
}
