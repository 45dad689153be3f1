/*
 * What masters and workers say of themselves, gathered for all who look.
 *
 * One survey is under way at a time, and its result is given out for 2 s and 3
 * ms more for each worker, so a worker is asked no more often however many
 * reload their pages.
 */
#pragma once

#include "api/web/request.h"

struct survey *survey_new(struct api *api);

/* `result` is the document "cluster" of doc/web-ui.md without its jobs, and
 * with all names; NULL: no master answers, and the visit has the sentence.  It
 * must not be changed, nor anything in it.  `done` may come before this
 * returns. */
typedef void (*survey_fn)(struct web_request *r, json_t *result);
void survey_get(struct web_request *r, survey_fn done);
