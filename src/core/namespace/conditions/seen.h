/*
 * Implied conditions: write-back destroys only what acached has seen.
 *
 * A delayed upload, rename or removal of a file may run long after its call has
 * returned, and another program may have written to that name meanwhile.  So
 * each name with a pending change has an *expectation*: the version that the
 * storage had there when acached last knew, or that the name was free.  An
 * operation that destroys the object at a name gets that as its condition,
 * unless its caller has asked for another one (condition.h).
 *
 * The file and all operations on its name share one expectation, and each
 * operation updates it when it ends.  So our own changes cause no conflict, in
 * whatever order they run.  A new file inherits the expectation of a file that
 * it replaces, or whose removal is still pending.
 *
 * A symbolic link is identified by its target instead (seen_symlinks.h).
 *
 * There is no condition for a change whose caller waits for the storage, for a
 * name that an outage kept from being checked, or for a change from before
 * FORMAT_0_10.
 */

#pragma once

#include "core/namespace/conditions/seen_symlinks.h"

/* Whether the mount's operations get implied conditions.  LAST_WINS_OPTION
 * turns them off, also for those that are pending. */
bool seen_applies(const struct namespace *ns, uint32_t mount);

/* Gets the implied condition of a put, of a move's target, or of a delete.
 * Returns false if the operation has none, or has an explicit one. */
bool persist_ops_seen(const struct namespace *ns,
		      const struct persist_op_view *op,
		      struct persist_op_condition *out);
/* The same for an operation that runs without its explicit condition. */
bool persist_ops_expected(const struct namespace *ns,
			  const struct persist_op_view *op,
			  struct persist_op_condition *out);
/* Whether the operation's name is expected to have a file or link, even if it
 * gets no condition for that. */
bool seen_has_object(const struct namespace *ns, uint64_t op);
/* Whether the operation shares the expectation of its name.  One from before
 * FORMAT_0_10 does not, so later operations know nothing about its object. */
bool seen_has_op(const struct namespace *ns, uint64_t op);

/* Whether the job has moved the file of this put or move on, or has left the
 * name without a file.  A conflict then gives no file a conflict name. */
bool seen_has_left(const struct namespace *ns, uint64_t op);

/* Gets the version that the file is to replace.  Returns false if there is
 * none, or if our own put or move is still to bring that object to the name.  A
 * `seen` record can then correct the version. */
bool seen_of_file(const struct namespace *ns, uint64_t ino,
		  schema_bytes *version);
