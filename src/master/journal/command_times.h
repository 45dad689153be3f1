/*
 * Maps the sequence number of a journal command to the time at which it was
 * submitted.  This gives the age of unpersisted data.
 *
 * Every master samples the records that it applies, so a new leader also knows
 * the age of commands that an earlier leader accepted.  The table has a fixed
 * size: old samples are thinned out, and the error stays within a few percent
 * of a command's age.
 */
#pragma once

#include <stdint.h>

#define COMMAND_SAMPLES 2048

/* Initialize with zeros. */
struct command_times {
	/* In ascending order.  `applied` is the last command of the second that
	 * began at `wall_ms`. */
	struct command_sample {
		uint64_t applied, wall_ms;
	} at[COMMAND_SAMPLES];
	unsigned n;
};

/* Adds a sample.  `applied` is namespace_totals.applied after a record with the
 * timestamp `wall_ms`. */
void command_times_add(struct command_times *t, uint64_t applied,
		       uint64_t wall_ms);

/* Returns the wall time of a command.  A command that this process received in
 * a checkpoint gets the time of the first record after that.  Returns
 * UINT64_MAX if there is no such record yet. */
uint64_t command_time(const struct command_times *t, uint64_t applied);
