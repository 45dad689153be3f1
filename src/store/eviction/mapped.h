/* Finds out whether a program still maps a file whose grants were returned. */
#pragma once

#include "store/store.h"

/* For smaller files, the check would add noticeably to the cost of a read. */
#define STORE_MAPPED_MIN (UINT64_C(1) << 20)

/* Returns whether any process has the backing file open or mapped.  The
 * caller holds `closed_grants`, whose descriptors are closed.  Returns false if
 * that cannot be known: the file has other grants, or
 * its file system has no leases. */
bool store_is_mapped(struct store *s, uint64_t file, unsigned closed_grants);
/* The same on a disk thread, for a file without grants, whose inode may have
 * left memory.  The result is positive if `req->file` is mapped. */
void store_check_mapped(struct store *s, struct store_req *req,
			store_done_fn done);
