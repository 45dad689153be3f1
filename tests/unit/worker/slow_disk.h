/*
 * Simulates a slow cache disk: writes to the store complete only when the test
 * releases them.  Link the program with -Wl,--wrap=store_fill.
 */
#pragma once

#include <stdint.h>

/* Holds back all further writes. */
void slow_disk_hold(void);
/* Returns the bytes of the writes that are held back. */
uint64_t slow_disk_bytes(void);
/* Releases one held write every `ms`, and then stops holding writes back. */
void slow_disk_release(uint64_t ms);
