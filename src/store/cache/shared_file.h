/*
 * Changes a backing file that other jobs may link, read and fill at the same
 * time.
 *
 * Such a file has the object's size from the start, and its bytes change only
 * from zero to their final value.  Range locks keep two jobs from writing one
 * page at once.  They last until the descriptor is closed, and nobody waits for
 * one, because its holder may be frozen.
 *
 * These calls block, and return 0 or -errno.
 */
#pragma once

#include "store/dirs/sparse.h"

/* Takes F_RDLCK or F_WRLCK; a `len` of 0 reaches to the end.  -EAGAIN: another
 * job has a conflicting lock. */
int shared_file_lock(int fd, short type, uint64_t offset, uint64_t len);
/* True only if the range is certain to be a hole. */
bool shared_file_is_hole(int fd, const struct sparse_range *r);
/* Compares the range with the file.  -ENODATA: the file has zeros in place of
 * some bytes, as a killed writer leaves it.  -EBADMSG: it has other bytes. */
int shared_file_compare(int fd, const struct sparse_range *r);
