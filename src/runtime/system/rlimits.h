/*
 * The limits that batch systems and shared machines set on the address space of
 * a process (ulimit -v) and on the size of its files (ulimit -f).
 *
 * Reserved addresses count against the first, and sparse files against the
 * second, although neither takes memory.  Each large reservation therefore
 * keeps to a share of the limit.  Any thread.
 */
#pragma once

#include <stdint.h>

/* In bytes; UINT64_MAX if there is no limit. */
uint64_t rlimits_address_space(void);
uint64_t rlimits_file_size(void);
/* How many files the process may have open (ulimit -n). */
uint64_t rlimits_descriptors(void);

/* Call before a role starts threads.  Keeps their stacks and malloc arenas to a
 * share of the address space, however many cores the host has. */
void rlimits_adapt(void);

/* For the message about a role that has failed, since a lack of addresses can
 * show in many ways.  Names the limits that are low, after a semicolon; ""
 * if none is. */
const char *rlimits_advice(void);

/* How many threads a role may start merely for speed, each with a descriptor or
 * two.  The job's own processes share `ulimit -u` and the cgroup's pids.max.
 * This reads files. */
unsigned rlimits_spare_threads(void);
