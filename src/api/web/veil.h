/* Keeps names from a user who could not have found them by listing. */
#pragma once

#include "api/web/request.h"

/*
 * Looks at the "path" of each object in the arrays that are members `lists` of
 * the document, up to a NULL.  Where the user may not list every directory on
 * the way to it, or that is not known within 2 s, it becomes null, and "uri",
 * "options" and "error" beside it go.  Then the request is answered.
 */
void veil_and_answer(struct web_request *r, const char *const *lists);
