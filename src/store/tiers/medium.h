/*
 * What a directory lies on: memory, a disk without moving parts, or one with.
 *
 * Source: statfs(2) (f_type), and queue/ of the kernel's
 * Documentation/ABI/stable/sysfs-block.  Blocks: for the start only.
 */
#pragma once

#include "core/policy/tiers.h"

/* Its files take memory, whatever its tier is called. */
bool medium_is_memory(int dir_fd);
/* Whether the file system has O_DIRECT, and shows which data it has in memory.
 * overlayfs and ZFS, for example, keep theirs where cachestat(2) misses it. */
bool medium_suits_direct_reads(int dir_fd);
/* The kernel's read-ahead window for the disk in bytes, or 0 if unknown. */
uint64_t medium_read_ahead(int dir_fd);

/* TIER_SSD where the kernel does not tell: a volume manager, a network. */
enum tier medium_tier(int dir_fd);
