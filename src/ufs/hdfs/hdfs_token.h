/*
 * Reads an HDFS delegation token, either as the text that WebHDFS returns or as
 * the binary file that `hdfs fetchdt` and YARN write.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "base/err.h"

/* Both return the token in its URL form, which the caller frees, or NULL with
 * -EINVAL in `err`.  If there are several tokens, `host` selects one. */
char *hdfs_token_parse(const void *data, size_t len, const char *host,
		       struct err *err) MUST_CHECK;
char *hdfs_token_read(const char *file, const char *host,
		      struct err *err) MUST_CHECK;

/* Returns the time, in seconds since 1970, beyond which a token in its URL form
 * cannot be renewed; 0 if that is unknown. */
int64_t hdfs_token_end(const char *token);
