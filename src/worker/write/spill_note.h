/*
 * Crash recovery for spills (uploads of files that are larger than the cache).
 * Each upload has a note on the worker's disk, so that its leftovers can be
 * removed from the storage even if the worker is killed.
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
	char *path;   /* the object's initial path; owned by the note */
	/* The upload's latest path, if it has moved; owned by the note. */
	char *last_path;
	bool given_up; /* Makes spill_note_locate() and _follow() end soon. */
	/* Called repeatedly with their `owner` once these two have waited long
	 * for a master.  They go on waiting.  `why` has the code -ESHUTDOWN. */
	void (*stalled)(void *owner, const struct err *why);

	/* private */
	struct list link;
	bool complete; /* The writer may know the object, and commit it. */
	bool foreign;  /* see spill_notes_disown() */
	spill_note_fn saved;
	void *owner;
	struct task task;
	struct timer pause;
	struct cluster_call call;
	struct mount_wait mount_wait;
	struct open_mount *storage;
	struct ufs_write write;
	char *present_path;
	unsigned failures;
	uint64_t until_ms;   /* for the end of the directory's move */
	uint64_t stalled_ms; /* from when on `stalled` is called */
	void (*located)(struct spill_note *n, int code);
	struct ufs *ufs;
	struct ufs_req stat_req;
	struct ufs_version *version;
	unsigned misses;
};

/* The caller fills in the public fields. */
struct spill_note *spill_note_new(struct drafts *drafts);
void spill_note_free(struct spill_note *n);

/* Writes and syncs the note.  Call it before the upload begins. */
void spill_note_save(struct spill_note *n, spill_note_fn done, void *owner);
/* Durably marks the upload as complete.  Call it before replying to the
 * writer. */
void spill_note_complete(struct spill_note *n, spill_note_fn done, void *owner);
/* Waits until no persist operation is moving the object's directory, and then
 * sets `last_path` to the object's path in it. */
void spill_note_locate(struct spill_note *n, spill_note_fn done, void *owner);
/* Moves the complete object to the path at which a commit expects it, and sets
 * *version.  From there it moves along with its directory.  Fails with -ENOENT
 * if the object is not found. */
void spill_note_follow(struct spill_note *n, struct ufs *ufs,
		       struct ufs_version *version, spill_note_fn done,
		       void *owner);
/* Takes ownership of the note, once the upload has ended and no commit can
 * arrive.  Removes the object, unless a persist operation moves it, and then
 * the note. */
void spill_note_clean_up(struct spill_note *n);

/* Loads the notes of the previous process, and schedules their clean-up. */
void spill_notes_load(struct drafts *drafts);
/* The notes were copied from another worker, whose uploads must stay. */
void spill_notes_disown(struct drafts *drafts);
/* The draft's writer will not send a commit. */
void spill_notes_closed(struct drafts *drafts, uint64_t draft);
void spill_notes_stop(struct drafts *drafts);
void spill_notes_close(struct drafts *drafts);
