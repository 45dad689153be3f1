/*
 * A deterministic simulation of the order of write-back.  Jobs on several hosts
 * save checkpoints and remove old ones, while uploads are slow, the master
 * restarts, and hosts vanish with their disks.
 *
 * After every change of the storage, it checks that each job could resume from
 * the storage alone.  The checks know nothing about how the master orders its
 * work.
 */
#pragma once

#include "sim/site.h"

/* rotation_job.c: a training job, and what it expects of the storage. */

enum layout {
	LAYOUT_RENAMED,  /* tmp/shardR, whose directory is renamed to stepN */
	LAYOUT_IN_PLACE, /* stepN/shardR */
	LAYOUT_NESTED,   /* stepN/rankR/shard */
	LAYOUT_FLAT,     /* stepN.shardR */
	LAYOUT_TABLE,    /* the same, with the permanent marker _log/N */
	N_LAYOUTS
};

/* How the job updates the file `latest`, which has the number of a step. */
enum pointer { POINTER_NONE, POINTER_OVERWRITTEN, POINTER_RENAMED, N_POINTERS };

struct trainer {
	/* Set by the caller. */
	unsigned number;
	const char *root;
	struct host *hosts; /* N_WORKERS of them; rank R runs on hosts[R] */
	const struct fake_ufs *storage;
	/* Called between the calls of a save.  Returns false to kill it. */
	bool (*proceed)(void *owner);
	void *owner;

	enum layout layout;
	enum pointer pointer;
	bool varies; /* It writes some of its saves without a temporary name. */
	bool has_marker;
	bool removes_each_file;
	unsigned keep; /* checkpoints */
	size_t shard_bytes[N_WORKERS];

	/* Steps count from 1. */
	unsigned step;    /* the last one whose save has begun */
	unsigned removed; /* the last one whose removal has begun */
	unsigned cleaned; /* the same, since the job has resumed */
	unsigned stored;  /* the one that it would resume from the storage */
};

/* Chooses the other habits of the job at random. */
void trainer_init(struct trainer *t, enum layout layout);
/* Saves the next checkpoint, and removes old ones. */
void trainer_save(struct trainer *t);
/* Loads the newest checkpoint through a client, as a restarted job does. */
void trainer_resume(struct trainer *t);
/* Checks the storage after a change of `path`, and updates `stored`. */
void trainer_check(struct trainer *t, const char *path);
/* Checks every byte of the step `stored`. */
void trainer_check_bytes(const struct trainer *t);
/* Whether the storage has a shard of a removed checkpoint. */
bool trainer_has_garbage(const struct trainer *t);
