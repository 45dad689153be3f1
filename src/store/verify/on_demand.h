/*
 * Verifies the files of an earlier process as far as their reads justify it.
 *
 * Only a verified file is granted.  Until then, each read verifies its pages,
 * and the store remembers which.  If a client wants the grant, the remaining
 * pages are verified in the background once a good part has been read.  So
 * headers and footers cost only their own pages.
 */
#pragma once

#include "store/store.h"

/* A client on this host wants the grant of an unverified file.  Returns whether
 * any of it has been read since the start.  For any thread; does not block. */
bool store_verify_on_demand(struct store *s, uint64_t file);
