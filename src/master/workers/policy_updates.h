/*
 * Tells workers which rules hold for the files that they have.
 *
 * A worker learns them with a file's info (FILE_INFO) and keeps them, so it has
 * to be told when they become others: after each change of a rule, for all that
 * lies below its path; when a worker registers, who may have forgotten them or
 * missed a change, for all that it has; and for what is reported soon after a
 * change, when its info may be older.  All in slices of the loop.  Every worker
 * also hears that there was a change, since it keeps infos of files that it has
 * not cached.
 *
 * For each worker there is a list of files.  The rules are looked up when they
 * are sent, and what was not answered is sent again.  Master's loop.
 */
#pragma once

#include "core/namespace/subtree.h"
#include "master/workers/workers.h"

struct heeder {
	struct loop *loop;
	struct workers *workers;
	struct subtree walk;
	uint64_t *changed; /* roots that are still to be walked over */
	size_t n_changed, changed_room;
	struct heeding **at; /* workers, private to heed.c */
	size_t n;
	struct task turn;
	bool posted;
	bool stopped;
};

void heeder_init(struct heeder *h, struct loop *loop, struct workers *workers);
/* Sends nothing more; what is under way is answered on the next turns. */
void heeder_stop(struct heeder *h);
/* After workers_stop() and these answers: it is idle. */
bool heeder_idle(const struct heeder *h);
void heeder_close(struct heeder *h);

/* Other rules hold for an inode and all below it. */
void heeder_changed(struct heeder *h, uint64_t id);
/* A worker is there, perhaps again. */
void heeder_registered(struct heeder *h, uint32_t worker);
/* What it has more than before. */
void heeder_reported(struct heeder *h, const struct heartbeat_request *req);
