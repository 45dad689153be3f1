/*
 * Adds to the block reports for one master which blocks of each partly cached
 * file are entirely present.  From these lists the master can tell that a file
 * that is spread over several workers is fully cached.
 *
 * The list of a file is due whenever a report names the file as `added`.  Lists
 * that do not fit into that report follow in the next ones.
 */
#pragma once

#include "base/map.h"
#include "store/store.h"
#include "wire/messages.h"

/* All zeros is empty. */
struct block_lists {
	struct map due;          /* a set of file ids */
	struct block_list *sent; /* the lists in flight */
	size_t n_sent;
	uint32_t *blocks; /* their contents */
};

void block_lists_close(struct block_lists *l);

/* Returns the lists for a report with the files `added`.  They are valid until
 * block_lists_answered(), which must be called before the next report. */
schema_block_list_array block_lists_next(struct block_lists *l,
					 struct store *store,
					 const schema_u64_array *added);
/* If the master has not `taken` the report, its lists are sent again. */
void block_lists_answered(struct block_lists *l, bool taken);
