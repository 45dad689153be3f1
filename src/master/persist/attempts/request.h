/* Gathers the facts about an operation, and builds the request of its attempt.
 */
#pragma once

#include "core/namespace/conditions/seen_symlinks.h"
#include "master/persist/ops/op.h"

/* An attempt that is being prepared.  It points into the namespace, and so is
 * valid only until that changes. */
struct preparation {
	struct scheduled_op *op;
	struct persist_op_view view;
	struct attempt_facts facts;
	struct attempt attempt; /* the latest decision */

	/* The values behind the facts: */
	struct persist_op_condition conditions[CONDITION_NONE + 1];
	uint64_t tag_op;         /* as from persist_ops_condition() */
	struct file_info source; /* of a hard link, unless its id is 0 */
	struct staged data;      /* the draft that an upload reads */

	struct known_worker *worker; /* once it is chosen */
	/* Space for the strings above.  It needs no initialization. */
	struct file_strings *strings;
	char link_version[LINK_VERSION_SIZE];
};

/* Fills in all but the decision and the worker.  Returns false if the namespace
 * no longer has the operation. */
bool preparation_gather(struct preparation *a);
/* Returns the draft that the worker needs for the decided attempt, or none. */
struct staged preparation_draft(const struct preparation *a);
/* Returns the request for the decided attempt, without its lists of other
 * paths.  It points into `a` and `acls`. */
struct carry_out_request preparation_request(struct preparation *a,
					     struct put_acls *acls);
