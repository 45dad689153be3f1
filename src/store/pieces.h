/*
 * What the edits in the log of a draft have done, in their order, and which of
 * them make up a range of the content at any time.
 *
 * An edit is one piece or several: a write is cut where a STORE_PAGE of the
 * file ends.  Several drafts may have pieces in one table; each sees some runs
 * of it.  No I/O, and no lock.
 */
#pragma once

#include "base/map.h"
#include "store/drafts.h"

/* Bytes of a file by which pieces are found. */
#define REGION (UINT64_C(1) << 20)

enum piece_flags {
	PIECE_FIRST = 1, /* of a numbered edit */
	PIECE_LAST = 2,  /* The content with it is that of a mark. */
	PIECE_APART = 4, /* Its bytes lie in the data file, not in the log. */
};

/* The same in memory and on disk. */
struct piece {
	uint64_t offset, len; /* what it writes, or makes zero */
	uint64_t length;      /* of the content with it */
	uint64_t at;          /* where its bytes lie */
	/* `sum` is the CRC32C of its bytes behind `seed`.  That is the sum of
	 * the write before if it goes on there within a page, so the last piece
	 * of a page that was written in order has the checksum of the page. */
	uint32_t seed, sum;
	uint8_t kind; /* enum store_edit_kind */
	uint8_t flags;
	uint8_t zero[6];
};

/* Memory that a piece takes, with its share of the tables. */
#define PIECE_MEMORY 96

/* A growing array of pieces' numbers. */
struct numbers {
	uint32_t *at;
	uint32_t n, room;
};

void numbers_add(struct numbers *list, uint32_t number);

struct pieces {
	struct piece *at;
	uint32_t n, room;
	struct map regions;  /* index -> struct numbers */
	struct numbers wide; /* in no region: these are always looked at */
};

/* The pieces from `from` on and before `to`. */
struct run {
	uint32_t from, to;
};

/* One content: those pieces of the ascending `runs` that are before `end`. */
struct view {
	const struct run *runs;
	size_t n_runs;
	uint32_t end;
};

/* Pieces that give a range when each is laid over those before it. */
struct layers {
	struct piece *at; /* to be freed */
	size_t n, room;
	bool has_gaps; /* They are laid over zeros. */
};

void pieces_add(struct pieces *p, const struct piece *piece);
void pieces_close(struct pieces *p);

void pieces_find(const struct pieces *p, const struct view *view,
		 uint64_t offset, uint64_t len, struct layers *out);
/* No piece writes between `offset` and this; UINT64_MAX: nor behind it. */
uint64_t pieces_hole_end(const struct pieces *p, uint64_t offset);
/* No content has more bytes that are no hole. */
uint64_t pieces_most_bytes(const struct pieces *p);
/*
 * Whether the content was written once and in order, and lies in one file, each
 * byte at its own offset.  Then *apart says in which, and `sums`, unless it is
 * NULL, has the checksum of each page.
 */
bool pieces_are_plain(const struct pieces *p, const struct view *view,
		      bool *apart, uint32_t *sums);
