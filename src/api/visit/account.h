/* What stays of a visit: its numbers in the metrics, and its line in the audit
 * log. */
#pragma once

#include "api/visit/visit.h"

/* When it has ended, while all that it points to is still there. */
void visit_account(const struct visit *v);
