/*
 * The *ledger*: a small file in a job's slot, through which its worker and its
 * collector (cli/run/space/collector.h) divide the disk.
 *
 * Each of them writes only its own part, without locks or syncs.  A lost write
 * changes only how much is cached.  Release 0.8.0 uses the same file, so new
 * fields go behind the ones that it knows, which end with `is_limited`.
 */
#pragma once

#include <stdint.h>
#include <sys/stat.h>

#define LEDGER_NAME "space-ledger"

/* The cache may always use this part of the space that others leave, so that it
 * still works on a disk that is nearly full without it. */
#define LEDGER_LEAST_PART 16

/* A running master has three segments of its log. */
#define LEDGER_JOURNAL_BYTES (UINT64_C(48) << 20)

/* These bits of a cached file's mode mark a checkpoint, and one that is of a
 * smaller job or has left its slot.  A job that adopts the file removes the
 * mark.  Alone, S_IXUSR only keeps a job from taking the file for private
 * (store/cache/sharing.c). */
#define LEDGER_WAS_SAVED  S_ISVTX
#define LEDGER_GOES_FIRST (LEDGER_WAS_SAVED | S_IXUSR)

struct ledger {
	/* From the collector. */
	struct ledger_advice {
		uint64_t cached; /* bytes of the whole account */
		/* The worker counts these as free, since they may be idle. */
		uint64_t spare_bytes, spare_files;
		uint64_t ceiling; /* for the job's cached bytes, or 0 */
		/* The largest capacity of a recent job in this slot. */
		uint64_t asked, asked_s;
	} advice;
	/* From the worker. */
	struct ledger_report {
		uint64_t capacity, bytes, files;
		uint64_t quota_errors;
		uint64_t is_limited; /* The disk will soon stop its growth. */
		uint64_t draft_bytes;
		/* The bytes that all jobs in this slot have read into the
		 * cache, and have written. */
		uint64_t filled, saved;
		/* Equals `capacity` unless that is the default, or an older
		 * release has reported it. */
		uint64_t given;
		/* The mount that this job has read most from, and by how many
		 * bytes at least it leads the others. */
		uint64_t top_mount, top_lead;
		/* The bytes that the job has read and had no room for.  An
		 * older release leaves those of the job before it. */
		uint64_t overflow;
	} report;
	/* From the collector too.  Older releases leave it as it is. */
	struct ledger_request {
		/* For jobs without a read-only storage: the data set, or 0 if
		 * it is unknown, and the lead that has decided it. */
		uint64_t data_set, lead;
		uint64_t largest; /* of all the account's requests */
		uint64_t inputs;  /* the data set of other jobs, or 0 */
		/* See core/policy/successor.h. */
		uint64_t predecessor_ms, predecessor_overflow;
	} request;
};

/* Gives zeros if the file cannot be read. */
struct ledger ledger_read(int fd);
void ledger_advise(int fd, const struct ledger_advice *advice);
void ledger_request(int fd, const struct ledger_request *request);
void ledger_report(int fd, const struct ledger_report *report);
/* Whether the job has asked for less than another one of the account.  It then
 * marks its checkpoints with LEDGER_GOES_FIRST. */
bool ledger_is_smaller(const struct ledger *l);

/* Returns the most that a cache may take if `room` is its own or free, and
 * `keep` is to stay free.  In bytes or in inodes. */
uint64_t ledger_limit(uint64_t keep, uint64_t room);
/* The bytes that jobs keep free even without worker.min-free.  A save asks the
 * other jobs for space by using some of them. */
uint64_t ledger_least_free(uint64_t disk_size);
