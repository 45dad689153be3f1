/*
 * Removes from a web UI response the paths that the user could not have
 * discovered by listing directories.
 */
#pragma once

#include "api/web/request.h"

/*
 * Redacts the document and then sends the response.
 *
 * `lists` is a NULL-terminated list of names of arrays in the document.  An
 * object in them keeps its "path" only if the user may list every ancestor
 * directory.  Otherwise, or if the check takes more than 2 s, "path" becomes
 * null, "hidden" gives the reason, and "uri" and "options" are removed. "error"
 * is removed if the user lacks a permission.
 *
 * A path that no longer exists may have been in a private directory, so only
 * administrators see it.
 */
void redact_and_respond(struct web_request *r, const char *const *lists);
