/*
 * Gives written entries the POSIX ACLs that they would get if they were written
 * to their file:// storage directly.
 *
 * A directory's default ACL is copied into the namespace before the first entry
 * is created in it, so the namespace computes each new mode and ACL.  A file's
 * ACL is copied before the file is overwritten or linked.  An upload usually
 * inherits the right ACL in the storage, and otherwise carries it along.  A
 * file's NFSv4 ACL is not interpreted, so its upload always carries it.
 *
 * A standing cluster loads only the ACLs that a listing has shown to exist, and
 * that of a mount's root.  It carries only the ACL of an overwritten file.
 *
 * Runs on the master's loop.
 */
#pragma once

#include "base/map.h"
#include "core/acl.h"
#include "wire/journal.h"

struct err;
struct loader;
struct loader_wait;
struct persist_op_view;

struct stored_acls {
	struct map entries; /* struct stored_acl, by ino */
	size_t prune_at;    /* a size of `entries` */
	unsigned running, overdue;
	/* A change went ahead without its ACL.  From then on, an entry without
	 * one keeps what it inherits in the storage. */
	bool has_missed;
};

void stored_acls_init(struct stored_acls *all);
void stored_acls_close(struct stored_acls *all);

/* Starts to load the ACLs that the record depends on.  Returns true if the
 * record must wait, and then calls w->done later. */
bool stored_acls_load(struct loader *l, const struct journal_record *r,
		      struct loader_wait *w);

/* If the operation needs a file's ACL that could not be read, either starts
 * another load, or reports the last one's failure as -EAGAIN.  Call it once
 * the earlier operations on its paths have ended. */
int stored_acls_retry(struct loader *l, const struct persist_op_view *op,
		      struct err *err);
/* Whether the operation must wait for such a load. */
bool stored_acls_delay(struct loader *l, const struct persist_op_view *op);

/* Returns carry_out_request.mode.  It has the limits of the entry's ACL if the
 * storage has ACLs, and is otherwise limited (base/acl_limits.h). */
uint32_t stored_acls_mode(struct loader *l, const struct persist_op_view *op);

struct put_acls {
	schema_bytes both[2];
	unsigned char access[ACL_BYTES_MAX];
};

/* Returns carry_out_request.acls, which points into `buf` and the namespace. */
schema_bytes_array stored_acls_for_put(struct loader *l,
				       const struct persist_op_view *op,
				       struct put_acls *buf);
