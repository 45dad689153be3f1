/*
 * Drafts on a worker's disks: what writers have made of files, edit by edit,
 * until a storage has it.  wire/drafts.h tells what a draft and a mark are.
 *
 * They count against the capacity and have cached files evicted, but nothing
 * removes one but store_draft_drop().  A content lies in one directory, which
 * is not in memory if the store has any other.  Those of another cluster stay
 * on the disk, and are there again when the store is bound to it.
 *
 * All of this is for the thread of the store's loop.  `done` comes once, never
 * before the call returns.  Of the requests that change a draft, which is all
 * but reads, one is under way at a time.
 */
#pragma once

#include "store/store.h"

enum store_edit_kind { STORE_WRITE, STORE_RESIZE, STORE_ZERO };

struct store_edit {
	enum store_edit_kind kind;
	uint64_t offset, len; /* STORE_RESIZE: `offset` is the length */
	const void *bytes;
};

struct store_draft_req;
typedef void (*store_draft_fn)(struct store_draft_req *req, int code);

/* The caller's memory until `done`, with all that it points to. */
struct store_draft_req {
	uint64_t draft;

	/* Of a write: the first edit has the number `first`. */
	const struct store_edit *edits;
	size_t n_edits;
	uint64_t first;
	bool seal;

	/* Of a read or a drop; a write sets it to the last edit there is. */
	uint64_t mark;
	uint64_t offset;
	void *buf;
	size_t len; /* A read shortens it at the end of the content. */

	/* Of a drop; 0: nothing stays. */
	uint64_t file;
	struct store_rules rules;

	uint64_t length; /* answer: of the content at `mark` */
	uint64_t hole; /* answer: so many zeros at least follow what was read */
	bool hopeless; /* answer, with -ENOSPC: no other draft is in the way */
	struct err err;

	/* private */
	store_draft_fn done;
	struct task task;
};

/* What a draft begins as: `length` bytes, which are the content at `mark`.
 * They are the first ones of draft `base` at `base_mark`, if that is not 0. */
struct store_draft_start {
	uint64_t draft, ino, mark, length;
	uint64_t base, base_mark;
	bool dense; /* No holes are expected in them. */
	/* They are its own, and it goes on in a directory with more room. */
	bool outgrown;
};

/*
 * Prepares a draft, or another beginning of one that lacks that mark.  It is
 * there after the next store_draft_write() that succeeds; who gives up before
 * calls store_draft_abandon().  0: the store has the bytes.  1: it needs them,
 * by store_draft_fill().  -EIO: no directory takes drafts.  -ENOSPC: none is
 * large enough.
 */
int store_draft_begin(struct store *s, const struct store_draft_start *start,
		      struct err *err) MUST_CHECK;
/* Writes of what a draft begins as; what is left out is a hole. */
void store_draft_fill(struct store *s, struct store_draft_req *req,
		      store_draft_fn done);
void store_draft_abandon(struct store *s, struct store_draft_req *req,
			 store_draft_fn done);

/* Adds those of the edits that it lacks, all or none.  They outlive the
 * process, and with `seal` a power cut.  -ENODATA: edits before them are
 * missing.  -ENOSPC: there is no room now. */
void store_draft_write(struct store *s, struct store_draft_req *req,
		       store_draft_fn done);
/* Notes that its writer has closed it, until the next write. */
void store_draft_close(struct store *s, struct store_draft_req *req,
		       store_draft_fn done);
/* Removes it.  If the content at `mark` is plain, it stays as the cached
 * `file`, as far as the rules allow. */
void store_draft_drop(struct store *s, struct store_draft_req *req,
		      store_draft_fn done);

/* Checked bytes of the content at `mark`.  -ENODATA: it is not here.  -EIO:
 * they are damaged. */
void store_draft_read(struct store *s, struct store_draft_req *req,
		      store_draft_fn done);
/* Up to `most` edits behind number `after`, without their bytes; how many, or
 * -ENODATA. */
ssize_t store_draft_edits(struct store *s, uint64_t draft, uint64_t after,
			  struct store_edit *out, size_t most);

struct store_draft_state {
	uint64_t ino;
	uint64_t bytes; /* on disk, with what it shares with other drafts */
	uint64_t mark, length;
	uint64_t sealed; /* the last mark that was; 0: none */
	bool closed, damaged;
};

/* As it is after its last edit; false: it is not here. */
bool store_draft_state(struct store *s, uint64_t draft,
		       struct store_draft_state *out);
/* The same of the content at a mark. */
bool store_draft_state_at(struct store *s, uint64_t draft, uint64_t mark,
			  struct store_draft_state *out);
/* Whether that content is one file on disk, which a drop can keep as it is. */
bool store_draft_is_plain(struct store *s, uint64_t draft, uint64_t mark);
/* Their names, in an array to be freed; how many. */
size_t store_list_drafts(struct store *s, uint64_t **drafts);

struct store_draft_totals {
	uint64_t drafts, bytes;
	uint64_t free; /* bytes of content that further drafts can get */
	/* The same in small drafts, by the memory for their tables. */
	uint64_t free_drafts;
	unsigned percent; /* of the room or of the memory that they may have */
};

void store_draft_totals(struct store *s, struct store_draft_totals *out);
/* Has disk threads find out how much space the file systems have left, for
 * `free` of later totals. */
void store_measure_disks(struct store *s);
