/*
 * A deterministic simulation of the order of write-back.  Jobs on several hosts
 * save checkpoints and remove old ones, while uploads are slow, the master
 * restarts, and hosts vanish with their disks.
 *
 * After every change of the storage, it checks that each job could resume from
 * the storage alone.  The checks know nothing about how the master orders its
 * work.
 *
 * All paths are relative to the mount, and so equal to those in the storage.
 */
#pragma once

#include "client/writer.h"
#include "sim/sim.h"

#define HANG_MS 600000

/* Returned by value, so that a path can be built inside an expression. */
struct text {
	char s[96];
};

struct text text_of(const char *fmt, ...) ATTR_PRINTF(1, 2);

/* rotation_host.c: a worker and a client.  Each call runs the clock until it
 * has completed, and fails the simulation on an error. */

struct host {
	struct sim_worker worker; /* the caller sets its first fields */
	struct loop *loop;
	struct client *client;
};

void host_start(struct host *h);
/* Ends both processes at once, and deletes the disk. */
void host_vanish(struct host *h);

/* Returns the call's code, and copies `size` bytes of its reply. */
int host_call(struct host *h, struct client_operation operation, void *reply,
	      size_t size);
/* Creates the file and its parents, or truncates it. */
struct writer *host_open(struct host *h, const char *path,
			 enum write_type type);
/* Appends and commits. */
void host_append(struct host *h, struct writer *w, void *bytes, size_t len,
		 bool background);
void host_save(struct host *h, const char *path, void *bytes, size_t len);
/* Returns the number of bytes read, or -ENOENT. */
ssize_t host_load(struct host *h, const char *path, void *bytes, size_t len);
void host_rename(struct host *h, const char *from, const char *to);
/* The entry need not exist. */
void host_remove(struct host *h, const char *path, enum remove_what what);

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
