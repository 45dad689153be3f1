/*
 * Keeps the permissions of objects that a persist operation leaves at a path
 * for which the namespace has no entry, or another one.  They come back from
 * the storage with no more rights than they had.
 *
 * The operation has the owner, group and mode of its entry, with the limits of
 * its ACL.  For a directory it also has the bound of the entries below it
 * (access_bound.h).  These are held for the path (file_access.h).
 *
 * Nothing happens before FORMAT_0_10.  All functions need a pending operation,
 * and may move any struct dir on the path.
 */
#pragma once

#include "core/namespace/persist/written.h"

void comeback_op_created(const struct namespace *ns, struct persist_op *s,
			 uint32_t slot);
/* The move or delete has not taken its entry from its path. */
void comeback_op_failed(struct namespace *ns, const struct persist_op *s);
/* Any operation has succeeded, and has stored `version` or nothing.  A file
 * that it has overwritten or deleted needs no permissions any more, but a
 * removed directory may stay. */
void comeback_op_done(struct namespace *ns, const struct persist_op *s,
		      schema_bytes version);
/* The operation has left an object for the put `heir` to overwrite, unless that
 * is 0. */
void comeback_spared(struct namespace *ns, const struct persist_op *s,
		     uint64_t heir);
/* The move takes a file to the conflict name `path`.  `slot` is the entry of
 * that file under another name, or 0. */
void comeback_set_aside(struct namespace *ns, const struct persist_op *s,
			uint32_t slot, schema_bytes path);
