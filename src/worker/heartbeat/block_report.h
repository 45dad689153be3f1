/*
 * An incremental block report: the changes to this worker's cache that one
 * master has not acknowledged yet.
 *
 * Reports are numbered, and carry the latest state of each changed file.  A
 * change is forgotten once its report is acknowledged.  Otherwise it is sent
 * again under the same number, so a master that was unreachable gets only the
 * difference.  A full list is sent if the master does not know this worker, or
 * requests one.
 */
#pragma once

#include "base/map.h"
#include "store/store.h"
#include "wire/messages.h"

struct held_file {
	uint64_t file;
	bool complete;
};

struct block_report {
	uint64_t last;      /* number of the last acknowledged report */
	bool full_list_due; /* A full list must be built. */
	bool full;          /* The next report is the start of a full list. */

	/* The full list, until it is acknowledged.  Changes are sent after
	 * it. */
	struct held_file *list;
	size_t n_list, capacity;
	/* Entries acknowledged, and entries in flight. */
	size_t n_acked, n_in_flight;

	/* Maps a file to its last change: see block_report.c. */
	struct map changes;
	uint64_t *reported; /* files whose changes are in flight */
	size_t n_reported;
};

/* The first report will be a full list. */
void block_report_init(struct block_report *n);
void block_report_close(struct block_report *n);

void block_report_add(struct block_report *n, uint64_t file,
		      enum store_change what);
/* Builds the full list, if one is due. */
void block_report_build_full_list(struct block_report *n, struct store *s);
/* Returns whether a full list is still held in memory. */
bool block_report_has_full_list(const struct block_report *n);
/* Returns the number of files left to report. */
size_t block_report_count(const struct block_report *n);

/* Fills in the next report.  Returns the memory of its arrays, which the caller
 * frees after encoding it.  Call block_report_answered() before building
 * another. */
uint64_t *block_report_next(struct block_report *n, struct holds_request *req);
/* If the master has not `taken` the report, its content is sent again. */
void block_report_answered(struct block_report *n, bool taken);
/* Resumes after report number `heard`, the last one that the master has.  With
 * 0, or an unexpected number, starts over with a full list. */
void block_report_resume(struct block_report *n, uint64_t heard);
