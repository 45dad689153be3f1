/*
 * Names of files as Hadoop's clients can take them.
 *
 * JSON has no bytes that are not UTF-8, and one colon in a name makes Hadoop's
 * client give up a whole listing.  Each such byte is spelled as U+FFFD and two
 * hexadecimal digits, as utf8_for_json() does, and is understood so in
 * requests.  Different names stay different.  Pure.
 */
#pragma once

#include "codec/text.h"

/* Adds the spelling of a name or a path as a string of JSON, with its quotes.
 */
void hdfs_name_quote(struct text *json, const void *name, size_t len);

/* Turns spellings, with slashes between them, back into names, in place.  What
 * no listing would spell so is a name already, and stays. */
void hdfs_name_read(char *spelling);

/* The same for a path, which loses its needless slashes.  False: it is not
 * absolute, or has ".", ".." or too long a name. */
bool hdfs_path_read(char *spelling);

/* The target by which a link at `link` leads to `path`; both are as
 * hdfs_path_read() leaves them.  To be freed. */
char *hdfs_path_relative(const char *link, const char *path);
