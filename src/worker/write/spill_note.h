/*
 * A note on the worker's disk for each upload of a spill, so that nothing stays
 * in the storage whenever the worker is killed.  For spill.c.
 */
#pragma once

#include "cluster/cluster.h"
#include "ufs/ufs_write.h"
#include "worker/common/mounts.h"

struct spill_note;
typedef void (*spill_note_fn)(void *owner, int code);

struct spill_note {
	struct drafts *drafts;
	uint64_t draft, tag;
	uint32_t mount;
	uint64_t dir; /* as in struct spilled */
	char *path;   /* of the object, at the start; the note's */
	/* Where the upload went last, if that is not `path`; the note's. */
	char *last_path;
	bool given_up; /* Ends spill_note_locate() and _follow() soon. */

	/* private */
	struct list link;
	bool complete; /* The writer may have been told of the object. */
	spill_note_fn saved;
	void *owner;
	struct task task;
	struct timer pause;
	struct cluster_call call;
	struct mount_wait mount_wait;
	struct mount *storage;
	struct ufs_write write;
	char *present_path;
	unsigned failures;
	uint64_t until_ms;
	void (*located)(struct spill_note *n, int code);
	struct ufs *ufs;
	struct ufs_req look;
	struct ufs_version *version;
	unsigned misses;
};

/* The caller fills in the public fields. */
struct spill_note *spill_note_new(struct drafts *drafts);
void spill_note_free(struct spill_note *n);

/* Makes the note durable, before the upload begins. */
void spill_note_save(struct spill_note *n, spill_note_fn done, void *owner);
/* The same before the writer learns that the upload is complete. */
void spill_note_complete(struct spill_note *n, spill_note_fn done, void *owner);
/* Waits until no step moves the directory, and sets `last_path` to the path of
 * the object in it. */
void spill_note_locate(struct spill_note *n, spill_note_fn done, void *owner);
/* Brings the complete object to where a commit expects it, and sets *version.
 * From there it moves with its directory.  -ENOENT: it was not found. */
void spill_note_follow(struct spill_note *n, struct ufs *ufs,
		       struct ufs_version *version, spill_note_fn done,
		       void *owner);
/* Takes the note.  No upload runs and no commit can come any more: the object
 * is removed, unless a step moves it, and then the note. */
void spill_note_clean_up(struct spill_note *n);

/* Takes over the notes of the last process. */
void spill_notes_load(struct drafts *drafts);
/* The writer of the draft will send no commit. */
void spill_notes_closed(struct drafts *drafts, uint64_t draft);
void spill_notes_stop(struct drafts *drafts);
void spill_notes_close(struct drafts *drafts);
