/* Compares the cache's capacity with the free space of its disks. */
#pragma once

#include "store/store.h"

/* Fails with -ENOSPC and the reason if a directory cannot be filled to its
 * capacity at present.  Blocks. */
int store_check_capacity(struct store *s, struct err *err) MUST_CHECK;
