/*
 * The addresses that the other masters have last announced, by member id.
 *
 * Addresses are not part of the consensus.  The Raft configuration keeps the
 * address with which a member joined, and each master keeps the later ones in a
 * file of its own (doc/development/journal-format.md).  The file is written on
 * a pool thread; everything else runs on the master's loop.
 */
#pragma once

#include <raft.h>

#include "runtime/threads/workpool.h"
#include "wire/schema.h"

struct address_book_entry {
	raft_id id;
	char *address;   /* the advertised HOST:PORT */
	char *addresses; /* all of them, separated by commas; or "" */
};

struct address_book {
	/* Set by the owner. */
	struct loop *loop;
	struct workpool *pool;
	const char *file; /* or NULL */

	size_t n; /* the number of entries; read-only */

	/* private */
	struct address_book_entry *entries;
	bool dirty;   /* the entries have changed since the last save began */
	bool failing; /* the last save failed */
	char *saving; /* the text that a thread is writing; or NULL */
	struct task task;
};

/* Reads the file, if there is one.  Blocks. */
void address_book_open(struct address_book *b);
/* No save may be in progress. */
void address_book_close(struct address_book *b);

/* Returns NULL if the member has announced nothing.  The result is valid until
 * the next call of address_book_set(). */
const struct address_book_entry *address_book_get(const struct address_book *b,
						  raft_id id);
/* Returns whether the entry has changed.  Ignores an invalid address. */
bool address_book_set(struct address_book *b, raft_id id, schema_str address,
		      schema_str addresses);

/* Starts writing unsaved changes.  Call it periodically, to retry failures. */
void address_book_save(struct address_book *b);
bool address_book_is_saving(const struct address_book *b);
