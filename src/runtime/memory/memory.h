/*
 * How much memory this process may use: the machine's, or less if a control
 * group says so.
 *
 * Source: proc(5) (meminfo, cgroup) and the kernel's
 * Documentation/admin-guide/cgroup-v2.rst (memory.max).  Reads files: for the
 * start.  Any thread.
 */
#pragma once

#include <stdint.h>

/* Bytes; UINT64_MAX: not known.  `root` is "", or where a test has its proc/
 * and sys/. */
uint64_t memory_limit(const char *root);
/* The same, unless a test sets the variable ACACHED_TEST_MEMORY, in bytes. */
uint64_t memory_for_sizing(const char *root);

/* The bytes of this process that the kernel cannot drop; 0 before Linux 4.5. */
struct memory_resident {
	uint64_t anonymous, shared;
};

struct memory_resident memory_resident(void);

/* The most bytes of page cache that the process `pid` can fill.  Processes that
 * share them get the same *group.  Returns the machine's memory if `pid` is 0,
 * or its cgroup is not visible. */
uint64_t memory_for_pages(const char *root, int pid, uint32_t *group);

/* The bytes that this process can fill before the kernel reclaims any pages,
 * on the machine or in its cgroups.  0 if that is not known. */
uint64_t memory_unused(const char *root);

/* The least value of memory.limit, and what "auto" comes to with 8 to 32 GiB.
 * At its most, it lets reads and uploads each fill 100 Gbit/s. */
#define MEMORY_LEAST     (UINT64_C(64) << 20)
#define MEMORY_USUAL     (UINT64_C(2) << 30)
#define MEMORY_AUTO_MOST (UINT64_C(16) << 30)

/* Bytes for the buffers of each role. */
struct memory_budget {
	uint64_t worker, mountpoint;
};

/* Divides memory.limit.  0 is "auto": a quarter of memory_for_sizing(root) up
 * to MEMORY_USUAL, or a sixteenth if that is more, within job_memory.h. */
struct memory_budget memory_budget(uint64_t limit, const char *root);

/* The least value of master.memory-limit. */
#define MEMORY_NAMESPACE_LEAST (UINT64_C(8) << 20)

/* Resolves master.memory-limit.  0 is "auto": a third of memory_limit(root).
 * Another third is for a second copy of the namespace, either the pages that
 * change while a checkpoint is written or a checkpoint that is being installed.
 * The rest is for the leader's soft state and for other processes. */
uint64_t memory_for_namespace(uint64_t limit, const char *root);
/* The limit of a cluster that an earlier release created: the same limit,
 * but for "auto" three quarters of memory_limit(root). */
uint64_t memory_namespace_ceiling(uint64_t limit, const char *root);
