/*
 * Tells the mountpoints of `acached run` that the job has got a warning signal,
 * SIGUSR1 or SIGUSR2.  Such a job saves its state and may be killed right after
 * that, so for a while its changes wait for the storage.
 *
 * The tasks and the fuse processes of a node share a small file in the state
 * directory `dir`, which outlasts a restart of a fuse process.
 *
 * The job's command may get the signal together with its task, and be quicker.
 * So a task records a signal before it takes it from its queue, and a
 * mountpoint also looks for pending ones in /proc.
 */
#pragma once

#include <signal.h>
#include <stdint.h>

#include "base/err.h"

enum {
	WARNING_MINUTES = 10,
	/* A change waits so long for a storage that is down. */
	WARNING_PATIENCE_S = 30,
};

/* Each is reported by one task of the node, once. */
enum warning_event { WARNING_BEGUN, WARNING_GAVE_UP, WARNING_EVENTS };

struct warning;

static inline bool warning_is_signal(int number)
{
	return number == SIGUSR1 || number == SIGUSR2;
}

/* Replaces the file of an earlier job.  Call it before the mountpoints start.
 */
int warning_create(const char *dir, struct err *err) MUST_CHECK;
/* Returns NULL if there is no such file.  It stays open until the exit. */
struct warning *warning_open(const char *dir);

/* ---- for a task ---- */

/* From now on, a signal that is pending for this process counts. */
void warning_join(struct warning *w);
/* Starts the period, or starts it again.  Returns -errno if other processes
 * cannot be told, as on a full disk with copy-on-write. */
int warning_begin(struct warning *w);
/* No change waits longer than `ms` without progress; 0 sets no limit. */
void warning_limit_patience(struct warning *w, uint64_t ms);
/* Whether the event has happened, and it is the caller's turn to report it. */
bool warning_take_event(struct warning *w, enum warning_event event);

/* ---- for a mountpoint ---- */

bool warning_is_active(struct warning *w);
/* That limit, or 0. */
uint64_t warning_patience_ms(const struct warning *w);
void warning_note_event(struct warning *w, enum warning_event event);
