/*
 * When the commands of the journal were made, by their numbers.
 *
 * Each master samples the records that it applies, so a new leader knows the
 * age of what an earlier one took.  Memory is fixed: old samples are thinned,
 * and the error stays a few percent of a command's age.
 */
#pragma once

#include <stdint.h>

#define COMMAND_SAMPLES 2048

/* Begins as zeros. */
struct command_times {
	/* Ascending.  `applied` is the last command of the second that began at
	 * `wall_ms`. */
	struct command_sample {
		uint64_t applied, wall_ms;
	} at[COMMAND_SAMPLES];
	unsigned n;
};

/* `applied` is namespace_totals.applied after a record of that time. */
void command_times_add(struct command_times *t, uint64_t applied,
		       uint64_t wall_ms);

/* The wall time of a command.  For one that this process got in a checkpoint,
 * it is that of the next record.  UINT64_MAX: there was none since. */
uint64_t command_time(const struct command_times *t, uint64_t applied);
