/*
 * The identity of a worker, which is kept in its directory.
 *
 * The leader knows a worker by its uuid.  A copy of the directory, as in a
 * machine image, has the same uuid, so the worker also shows two more facts
 * (workers_identify()):
 *
 * - The *place* is this directory under this running kernel.  The directory is
 *   locked, so a process at the worker's place is its successor.  A reboot, a
 *   moved disk and a copy all give a new place.
 * - The *run* counts the starts and clean stops.  It stands still at a new
 *   place until the leader has accepted the worker, so a copy falls behind.
 *
 * If the original is down, these may not tell.  The leader then accepts the
 * process, but takes the id back if it lacks a draft that only this worker had.
 *
 * All functions block.
 */
#pragma once

#include "worker/heartbeat/heartbeat.h"

struct worker_identity {
	const char *dir;
	uint8_t uuid[16];
	struct worker_lineage lineage;
};

/* Reads or creates the identity.  `dir` must stay valid. */
int identity_load(struct worker_identity *id, const char *dir, const char *host,
		  struct err *err) MUST_CHECK;
/* Replaces the uuid. */
int identity_renew(struct worker_identity *id, struct err *err) MUST_CHECK;
void identity_note_registered(struct worker_identity *id);
/* Call before announcing a clean stop. */
void identity_note_stop(const struct worker_identity *id);
