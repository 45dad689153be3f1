/*
 * Estimates the bytes in a set of ranges of files, in fixed memory.
 *
 * It keeps a sample of the pages, chosen by their hash, and halves the sample
 * when it is full.  The count is exact up to DISTINCT_PAGES, and then usually
 * within a tenth.
 *
 * Pure.  A zeroed struct is ready for use.
 */
#pragma once

#include <stdint.h>

#define DISTINCT_PAGE (UINT64_C(128) << 10)

enum { DISTINCT_PAGES = 1024 };

/* The fields are private. */
struct distinct {
	unsigned n, halvings;
	uint64_t bytes; /* of the sample */
	struct distinct_page {
		uint64_t hash, len;
	} sample[DISTINCT_PAGES];
};

/* Adds or removes a range.  `offset` is a multiple of DISTINCT_PAGE. */
void distinct_set(struct distinct *d, uint64_t file, uint64_t offset,
		  uint64_t len, bool is_member);
uint64_t distinct_bytes(const struct distinct *d);
