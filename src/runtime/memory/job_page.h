/*
 * A page of memory that the keeper of `acached run` shares with the roles on
 * its node.  Event loops update it, so it should not be a file: the state
 * directory is on the cache's disk, which may stall.
 *
 * It is a System V segment, because a number in the environment reaches every
 * role, also in another user namespace.  The kernel frees it when the last
 * process has ended.  On a host that refuses it, the page is a file after all.
 * If that fails too, each process has its own page, so the contents may decide
 * only speed and messages.
 */
#pragma once

enum job_page_part { JOB_PAGE_LEDGER, JOB_PAGE_S3, JOB_PAGE_PARTS };
enum { JOB_PAGE_PART_BYTES = 2048 };

/* The keeper calls the first, and a role the second, before it has threads. */
void job_page_export(void);
void job_page_inherit(void);
/* The keeper calls it when it owns the directory, before it starts a role. */
void job_page_fall_back(const char *state_dir);

/* Never NULL.  The bytes are zero at first, and aligned for uint64_t. */
void *job_page_at(enum job_page_part part);
