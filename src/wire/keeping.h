/*
 * How long workers keep drafts, and versions that were replaced while they are
 * read.  Tables of wire/messages.h.
 */

#pragma once

/* Numbers 58 to 60. */
#define KEEPING_LEADER_CALLS(C)

/* Numbers 32 to 35. */
#define KEEPING_WORKER_CALLS(C)
