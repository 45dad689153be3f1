/* Locks on files, across the cluster.  Tables of wire/messages.h. */

#pragma once

/* Numbers 61 to 63. */
#define LOCK_CALLS(C)
