/*
 * The state of one spill: the upload of a file that does not fit into the
 * cache, while it is being written.  Private to the files that spill.h lists.
 */
#pragma once

#include "ufs/ufs_parts.h"
#include "worker/write/draft.h"
#include "worker/write/spill_note.h"

#define UPLOAD_BYTES (UINT64_C(64) << 20) /* typical memory of one upload */
#define TAIL_BYTES   (UINT64_C(1) << 20)  /* the largest write of a client */

enum spill_state {
	SPILL_PREPARING, /* waiting for the master, the mount or the note */
	SPILL_SENDING,
	SPILL_ENDING, /* The upload has received all bytes. */
	SPILL_COMPLETE,
	SPILL_FAILED,
};

/* A waiting `draft_write` call. */
struct spill_call {
	struct list link;
	struct rpc_call *call;
	const struct draft_write_request *req;
};

struct spill {
	struct list link;
	struct drafts *drafts;
	uint64_t draft;
	struct draft_writer writer;
	enum spill_state state;
	bool busy;   /* The preparation or the upload has a callback pending. */
	bool closed; /* by the writer, or by its timeout */
	struct timer writer_timeout;
	struct list calls;
	/* Why there was no space; later, why the spill failed. */
	struct err err;

	/* Number of the last applied edit, and the length after it. */
	uint64_t mark, length;
	/* The store has the bytes before `stored`, as of edit `stored_mark`. */
	uint64_t stored, stored_mark;
	bool holds, reading;
	struct draft_range_read read;
	uint64_t copied;  /* bytes copied into parts */
	uint64_t in_edit; /* those of them that belong to edit `mark` + 1 */
	char *tail; /* the last bytes copied: a ring buffer of TAIL_BYTES */

	struct cluster_call place;
	struct mount_wait mount_wait;
	struct open_mount *mount;
	struct spill_note *note;
	struct ufs_write put;
	bool putting;
	void (*located)(struct ufs_write *put);
	/* Parts being filled, in order. */
	struct ufs_pull *pulls[UFS_PARTS_WIDTH];
	unsigned n_pulls;
};

/* spill.c */

/* Fails the spill and its waiting calls.  If the upload has not begun, the
 * draft stays as it was and no longer counts as spilling. */
void spill_fail(struct spill *s, int code, const char *why);
/* Drops the hold on the part of the draft that is in the store. */
void spill_release_draft(struct spill *s);
/* Releases what the spill no longer needs.  May free `s`. */
void spill_settle(struct spill *s);

/* spill_upload.c */

/* Reserves memory, prepares the upload and starts it. */
void spill_upload_start(struct spill *s, uint64_t ino);

/* spill_edits.c */

/* Feeds the upload and answers waiting calls, as far as the state allows. */
void spill_advance(struct spill *s);
/* Fails the waiting calls, but not the spill. */
void spill_fail_calls(struct spill *s, const struct err *why);
/* Returns the end of the draft's written bytes.  The rest is a hole, for
 * example if the writer set the length first. */
uint64_t spill_written_end(struct store *store, uint64_t draft,
			   const struct store_draft_state *st);
/* Returns whether the edits after number `mark` write some bytes, and change
 * nothing before `end` or before an earlier one of these edits. */
bool spill_is_sequential(const struct draft_write_request *req, uint64_t mark,
			 uint64_t end);
