/*
 * Decides which entries of a listing come with their attributes.
 *
 * Attributes save a lookup if the program examines the entry.  Otherwise they
 * waste about a tenth of a lookup's time, and an inode in the kernel.  The
 * kernel's own rule, READDIRPLUS_AUTO, fails programs that list a whole
 * directory before they examine its entries.
 *
 * The first answer of a listing always has attributes.  The others are paid
 * from a credit, which is earned by lookups that attributes would have saved.
 * So a program that wants only names gets only names.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

enum { LISTING_ATTRS_DIRS = 64 };

/* Set `ttl_ms`, and zero the rest. */
struct listing_attrs {
	uint64_t ttl_ms; /* of attributes in the kernel */

	/* private */
	size_t credit;      /* in entries */
	uint64_t credit_ms; /* when it was last earned or spent */
	/* Directories that were recently listed without attributes. */
	struct listing_bare {
		uint64_t dir, at_ms;
		size_t entries;
	} bare[LISTING_ATTRS_DIRS];
};

enum listing_reader {
	READER_UNKNOWN,
	READER_ORDINARY,
	READER_EXAMINES_ALL, /* It needs no credit. */
};

/* Guesses from the name of the thread's program.  Reads /proc. */
enum listing_reader listing_reader_of(pid_t thread);

/* How many entries of a later answer may have attributes; SIZE_MAX for all. */
size_t listing_attrs_allowed(const struct listing_attrs *l,
			     enum listing_reader reader, uint64_t now_ms);
/* An answer has `n` entries, of which the first `allowed` have attributes. */
void listing_attrs_note_answer(struct listing_attrs *l, uint64_t dir, size_t n,
			       size_t allowed, uint64_t now_ms);
/* A lookup has found an entry of `dir`. */
void listing_attrs_note_lookup(struct listing_attrs *l, uint64_t dir,
			       uint64_t now_ms);
