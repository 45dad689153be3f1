/*
 * Words the results of the web UI's forms.
 *
 * Each function writes HTML from the JSON reply to its action.  It returns
 * false if the action has left something undone.
 */
#pragma once

#include "api/web/html.h"

bool confirm_load(struct text *out, const json_t *doc);
bool confirm_free(struct text *out, const json_t *doc);
bool confirm_pin(struct text *out, const json_t *doc);
bool confirm_unpin(struct text *out, const json_t *doc);
bool confirm_persist(struct text *out, const json_t *doc);
bool confirm_cancel(struct text *out, const json_t *doc);
bool confirm_log_level(struct text *out, const json_t *doc);

/* Says what other pins take from a partial pin, given its "keeps" and
 * "sharing".  Each sentence starts with a space. */
void page_pin_sharing(struct text *out, const json_t *pin);
