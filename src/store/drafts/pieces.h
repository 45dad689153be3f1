/*
 * An index of the edits made to a file being written (a draft).  It finds the
 * edits that make up a byte range of the file as of any earlier edit.
 *
 * Each edit is recorded as one or more *pieces*, because a write is split at
 * the file's STORE_PAGE boundaries.  Pieces are numbered in the order of the
 * draft's log.  Several drafts may share one table, and each of them sees only
 * certain *runs* of consecutive pieces.  This module does no I/O or locking.
 */
#pragma once

#include "base/map.h"
#include "store/drafts/drafts.h"

/* Pieces are indexed by the regions of the file that they touch.  In bytes. */
#define REGION (UINT64_C(1) << 20)

enum piece_flags {
	PIECE_FIRST = 1, /* the first piece of a numbered edit */
	PIECE_LAST = 2,  /* completes an edit, or the initial content */
	PIECE_IN_DATA_FILE =
		4, /* Its data is in the data file, not in the log. */
	/* Only in struct layers: it starts in the region before the one for
	 * which it was found, and must be applied only to the latter. */
	PIECE_CLIPPED = 8,
};

/* The layout is the same in memory and on disk. */
struct piece {
	uint64_t offset, len; /* the range that it writes or zeroes */
	uint64_t length;      /* of the content after this piece */
	uint64_t at;          /* offset of its data in the log or data file */
	/* `sum` is the CRC32C of its data, starting from `seed`.  If the piece
	 * continues the previous write within a page, `seed` is that write's
	 * `sum`.  So the last piece of a sequentially written page has the
	 * checksum of the whole page. */
	uint32_t seed, sum;
	uint8_t kind; /* enum store_edit_kind */
	uint8_t flags;
	/* If not 0, its data is in the log's linked file of that number.  Such
	 * a piece may cross a page boundary. */
	uint16_t link;
	uint8_t zero[4];
};

/* Bytes of memory per piece, including its share of the index. */
#define PIECE_MEMORY 96

/* A growable array of piece numbers. */
struct piece_numbers {
	uint32_t *at;
	uint32_t n, allocated;
};

void piece_numbers_add(struct piece_numbers *list, uint32_t number);

struct pieces {
	struct piece *at;
	uint32_t n, allocated;
	struct map regions; /* region number -> struct piece_numbers */
	struct piece_numbers
		wide; /* not indexed by region, so always searched */
};

/* The pieces with numbers in [from, to). */
struct run {
	uint32_t from, to;
};

/* The content as of one edit: all pieces in `runs` with numbers below `end`.
 * The runs are in ascending order. */
struct view {
	const struct run *runs;
	size_t n_runs;
	uint32_t end;
};

/* The pieces that produce a byte range when they are applied in order. */
struct layers {
	struct piece *at; /* The caller frees it. */
	size_t n, allocated;
	bool has_gaps; /* Some bytes are in no piece, and read as zeros. */
};

void pieces_add(struct pieces *p, const struct piece *piece);
void pieces_close(struct pieces *p);

void pieces_find(const struct pieces *p, const struct view *view,
		 uint64_t offset, uint64_t len, struct layers *out);
/* Returns an offset such that no piece writes data between `offset` and it, or
 * UINT64_MAX if no piece writes data after `offset`. */
uint64_t pieces_hole_end(const struct pieces *p, uint64_t offset);
/* Returns an upper bound on the bytes of any view, not counting holes. */
uint64_t pieces_max_bytes(const struct pieces *p);
/*
 * Returns whether the content was written once and sequentially, and is stored
 * in one file with each byte at its own offset.  If so, *in_data_file is true
 * for the data file and false for the log, and `sums`, unless it is NULL,
 * receives the checksum of each page.
 */
bool pieces_are_contiguous(const struct pieces *p, const struct view *view,
			   bool *in_data_file, uint32_t *sums);
