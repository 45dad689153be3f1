/*
 * The rules that all object stores share for a put with an `original`
 * (ufs/ufs_write.h), whose encryption key, type and metadata the new object
 * gets.  The driver first fetches those, and then restates them.
 */
#pragma once

#include "ufs/http/http_write.h"

/* Whether the write drops the user metadata `name`, which has no prefix.  An
 * edit outdates checksums and times. */
bool http_original_drops(const struct ufs_write *w, const char *name);

/* Takes the result of the request for the original.  Returns false if it has
 * ended the write.  An edit continues without an original that is missing or
 * may not be read. */
bool http_original_seen(struct http_write *x, int code) MUST_CHECK;

/* Logs that the new object lacks some of the original's metadata. */
void http_original_warn_of_loss(const struct http_write *x);
