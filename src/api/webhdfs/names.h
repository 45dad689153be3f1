/*
 * Escapes file names so that Hadoop clients can handle them.
 *
 * JSON cannot carry invalid UTF-8, and a single colon in a name makes the
 * Hadoop client reject the whole listing.  Each such byte is escaped as U+FFFD
 * followed by two hexadecimal digits, as in utf8_for_json(), and is unescaped
 * in requests.  Distinct names remain distinct.  No I/O.
 */
#pragma once

#include "codec/text.h"

/* Appends an escaped name or path as a quoted JSON string. */
void hdfs_name_quote(struct text *json, const void *name, size_t len);

/* Unescapes slash-separated names in place.  A component that escaping could
 * not have produced is left unchanged. */
void hdfs_name_read(char *escaped);

/* Unescapes a path in place and removes redundant slashes.  Returns false if it
 * is relative, or has a component that is ".", ".." or too long. */
bool hdfs_path_read(char *escaped);

/* Returns the relative target for a symbolic link at `link` that points to
 * `path`.  Both must be normalized by hdfs_path_read().  The caller frees
 * it. */
char *hdfs_path_relative(const char *link, const char *path);
