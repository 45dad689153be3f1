/*
 * Keeps the result of a form for the page that the form redirects to.
 *
 * The URL of that page has only a random ID.  A notice is shown once, and only
 * to the user who submitted the form.  So neither a reload nor a forged URL can
 * show a confirmation.  Notices are local to the process; a page that another
 * process serves has none.
 */
#pragma once

#include "api/web/request.h"

struct web_notices *web_notices_new(void);

/* Renders r->doc with the route's `confirm`.  Returns the notice's ID, which is
 * valid until the next call. */
const char *web_notices_add(struct web_request *r);

/* Moves the notice that the parameter "done" names into the page, if there is
 * one. */
void web_notices_take(struct web_request *r, struct web_page *p);
