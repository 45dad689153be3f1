/* What stays of a visit: its numbers in the metrics, and its line in the audit
 * log. */
#pragma once

#include "api/visit/visit.h"

/* When it has ended, while all that it points to is still there. */
void visit_account(const struct visit *v);

/* A line of its own for one of several paths that a visit changes, with the
 * status that a request for it alone would have got. */
void visit_account_item(const struct visit *v, const char *path,
			unsigned status);

/* It has failed after "200 OK" was sent, and is accounted for by `status`. */
void visit_account_as(struct visit *v, unsigned status);
