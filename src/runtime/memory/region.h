/*
 * Contiguous memory that grows on demand and never moves, for caches that may
 * be larger than the process's share of memory.
 *
 * Its first part is ordinary memory.  The rest is mapped from an unnamed file,
 * so the kernel decides how much of it stays in memory, and nothing is left on
 * the disk when the process ends.  Disk blocks are allocated before they are
 * mapped: a full disk stops the growth, and causes no SIGBUS.
 *
 * An I/O error in the file ends the process with SIGBUS, because the contents
 * are then unreliable.  The supervisor starts the successor without such files.
 * The library must therefore not use a file.
 *
 * Not thread-safe.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

struct region_options {
	size_t memory; /* bytes of ordinary memory */
	size_t disk;   /* most bytes in the file; 0: no file */
	/* The directory for the file, which must stay valid.  No file is used
	 * if it is NULL, in memory, or on a file system that cannot reserve
	 * blocks. */
	const char *dir;
};

struct region {
	char *base;  /* new bytes are zero */
	size_t size; /* the usable bytes */

	/* private */
	struct region_options o;
	int fd;              /* -1 until the file is needed */
	uint64_t checked_ns; /* see region_check() */
};

/* The size starts at o->memory; untouched pages cost nothing.  Exits with a
 * message if the address space is too small, so call it at a role's start. */
void region_init(struct region *r, const struct region_options *o);
void region_close(struct region *r);

/* Adds up to 4 MiB.  Returns false at the limit, or if the disk is nearly
 * full. */
bool region_grow(struct region *r);
/* Raises SIGBUS if the kernel has failed to write a page, which it would later
 * read back with outdated contents.  Call it before reading.  It asks the
 * kernel at most once per clock tick. */
void region_check(struct region *r);
