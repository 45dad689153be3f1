/*
 * Stores drafts on a worker's disks.  A draft contains the bytes of a file
 * being written, as a series of numbered edits, until the file is persisted to
 * its storage (wire/drafts.h).  `edit_seq` is the sequence number of an edit,
 * and selects the content of the file as of that edit.
 *
 * Drafts count against the capacity and cause cached files to be evicted, but
 * only store_draft_drop() removes a draft.  The content as of one edit is never
 * split across cache directories.  A directory on a memory file system is used
 * only if the store has no other.  The drafts of another cluster stay on disk,
 * and reappear when the store is bound to that cluster again.
 *
 * A restored cluster *inherits* the drafts of its family (base/cluster_id.h),
 * since its backup may name them.  They are closed and read-only.  Dropping one
 * only hides it until the next start, unless its last edit has become a file.
 * So the drafts and edits that the backup lacks stay on disk.
 *
 * Call these functions on the thread of the store's loop.  `done` is called
 * once, never before the function returns.  All requests except reads modify
 * the draft, and only one of those may be in flight per draft.
 */
#pragma once

#include "store/store.h"

enum store_edit_kind { STORE_WRITE, STORE_RESIZE, STORE_ZERO };

struct store_edit {
	enum store_edit_kind kind;
	uint64_t offset, len; /* STORE_RESIZE: `offset` is the new length */
	const void *bytes;
};

struct store_draft_req;
typedef void (*store_draft_fn)(struct store_draft_req *req, int code);

/* A request.  The caller owns it, and must keep it and everything it points to
 * valid until `done` is called. */
struct store_draft_req {
	uint64_t draft;

	/* For a write.  `first` is the sequence number of the first edit. */
	const struct store_edit *edits;
	size_t n_edits;
	uint64_t first;
	bool sync;
	bool evicts_pins; /* if no other file can make room */

	/* Selects the content for a read or a drop.  A write sets it to the
	 * sequence number of the draft's last edit. */
	uint64_t edit_seq;
	uint64_t offset;
	void *buf;
	size_t len; /* A read shortens it at the end of the content. */

	/* For a link: another draft, and the edit that selects its content. */
	uint64_t part, part_seq;

	/* For a drop: the id under which to cache the content, or 0. */
	uint64_t file;
	uint32_t mount;
	struct evict_place place;
	struct store_rules rules;

	/* Results. */
	uint64_t length; /* of the content at `edit_seq` */
	uint64_t hole;   /* At least this many zeros follow the bytes read. */
	/* With -ENOSPC: removing other drafts would not free enough space. */
	bool never_fits;
	struct err err;

	/* private */
	store_draft_fn done;
	struct task task;
};

/* The initial content of a draft: `length` bytes, which count as the content at
 * `edit_seq`.  If `base` is not 0, they are the first bytes of the draft `base`
 * at `base_seq`. */
struct store_draft_start {
	uint64_t draft, ino, edit_seq, length;
	uint64_t base, base_seq;
	bool dense; /* The content is not expected to have holes. */
	/* The content is the draft's own, and moves to a larger directory. */
	bool outgrown;
	/* Drafts with the same value, unless it is 0, prefer one directory. */
	uint64_t group;
};

/*
 * Prepares a new draft, or a new starting point for an existing draft that
 * lacks the content at `start->edit_seq`.  It becomes visible with the next
 * successful store_draft_write().  To give up before that, call
 * store_draft_abandon().
 *
 * Returns 0 if the store already has the initial content, and 1 if the caller
 * must supply it with store_draft_fill().  Fails with -EIO if no directory
 * accepts drafts, and with -ENOSPC if no directory is large enough.
 */
int store_draft_begin(struct store *s, const struct store_draft_start *start,
		      struct err *err) MUST_CHECK;
/* Writes parts of the initial content.  Ranges never written are holes. */
void store_draft_fill(struct store *s, struct store_draft_req *req,
		      store_draft_fn done);
void store_draft_abandon(struct store *s, struct store_draft_req *req,
			 store_draft_fn done);

/* Like store_draft_begin(), for initial content that store_draft_link()
 * supplies. `base` is its first part, which the store must have. */
void store_draft_begin_join(struct store *s,
			    const struct store_draft_start *start);
/* Appends `part` to the initial content, by a hard link to its file.  The
 * caller must not drop the part meanwhile.  The last part has `sync`, which
 * makes the draft visible.  Fails with -EXDEV unless the part is synced, was
 * written sequentially, and is in the directory of the first one. */
void store_draft_link(struct store *s, struct store_draft_req *req,
		      store_draft_fn done);

/* Atomically appends those edits that the draft does not have yet.  They
 * survive a crash of the process, and with `sync` also a power cut.  Fails with
 * -ENODATA if earlier edits are missing, and with -ENOSPC if there is currently
 * no free space. */
void store_draft_write(struct store *s, struct store_draft_req *req,
		       store_draft_fn done);
/* Records that the writer has closed the draft.  The next write reopens it. */
void store_draft_close(struct store *s, struct store_draft_req *req,
		       store_draft_fn done);
/* Removes the draft.  If the content at `edit_seq` is contiguous (see below),
 * it becomes the cached file `file`, provided that `rules` allow it. */
void store_draft_drop(struct store *s, struct store_draft_req *req,
		      store_draft_fn done);

/* Reads a range of the content at `edit_seq` and verifies its checksums.  Fails
 * with -ENODATA if the store lacks that content, and -EIO if it is damaged. */
void store_draft_read(struct store *s, struct store_draft_req *req,
		      store_draft_fn done);
/* Lists up to `most` edits that follow edit number `after`, without their data.
 * Returns their count, or -ENODATA. */
ssize_t store_draft_edits(struct store *s, uint64_t draft, uint64_t after,
			  struct store_edit *out, size_t most);

struct store_draft_state {
	uint64_t ino;
	uint64_t bytes; /* on disk, including bytes shared with other drafts */
	uint64_t edit_seq, length;
	uint64_t synced_seq; /* the last edit written with `sync`, or 0 */
	bool closed, damaged;
};

/* Gets the state after the last edit.  Returns false for an unknown draft. */
bool store_draft_state(struct store *s, uint64_t draft,
		       struct store_draft_state *out);
/* Like store_draft_state(), but for the content at `edit_seq`. */
bool store_draft_state_at(struct store *s, uint64_t draft, uint64_t edit_seq,
			  struct store_draft_state *out);
/* Returns whether that content is a single file on disk, which
 * store_draft_drop() can turn into a cached file without copying. */
bool store_draft_is_contiguous(struct store *s, uint64_t draft,
			       uint64_t edit_seq);
/* Returns the number of drafts.  The caller frees the array of their ids. */
size_t store_list_drafts(struct store *s, uint64_t **drafts);

/* Whether a cache directory, which need not be open, has files of drafts. */
bool store_path_has_drafts(const char *path);

struct store_draft_totals {
	uint64_t drafts, bytes;
	uint64_t free;   /* bytes of content that new drafts can still store */
	uint64_t pinned; /* further bytes, for those with `evicts_pins` */
	/* The number of small drafts that still fit into the tables' memory. */
	uint64_t free_drafts;
	unsigned percent; /* usage of space or of memory, whichever is higher */
};

void store_draft_totals(struct store *s, struct store_draft_totals *out);
/* Measures the free space of the file systems on disk threads.  The result
 * limits `free` in later calls of store_draft_totals(), and files are evicted
 * to keep store_options.min_free. */
void store_measure_disks(struct store *s);
