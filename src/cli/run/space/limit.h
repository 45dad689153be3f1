/*
 * The *limit* of an account's cached files on one disk.
 *
 * Each job *requests* its capacity for its data set.  The limit is the sum,
 * over the data sets, of the largest request in 14 days.  It is capped by the
 * larger of the default size and the largest single request.  The default
 * follows the free space, so an ended job's default size does not raise the
 * cap.
 *
 * A slot's ledger has the requests of its jobs.  They
 * must outlast the slot, so those of idle slots are copied to the directory
 * `cache-sizes`, as the names of empty files.  That needs no lock.
 */
#pragma once

#include "cli/run/space/survey.h"

struct limit {
	uint64_t sum;     /* of the requests, in bytes */
	uint64_t largest; /* of those that raise the cap */
	uint64_t largest_of_all;
};

/* Takes the slots from the survey.  Also records their requests, and removes
 * the records that cannot matter any more. */
struct limit limit_update(const struct survey *s, uint64_t disk_size);
/* `room` is the space that is free or has the account's files. */
uint64_t limit_bytes(struct limit l, uint64_t room);
/* Removes the records.  The requests of the remaining slots still count. */
void limit_forget(const char *root);

/* Prepares l->request for a job in this slot.  The data set of the earlier jobs
 * stays if the job has that storage, since a warm job fills nothing. */
void limit_inherit(struct ledger *l, const struct surveyed_slot *s);
/* Updates l->request.  `storage` is the identity of l->report.top_mount. */
void limit_note_reads(struct ledger *l, uint64_t storage);
