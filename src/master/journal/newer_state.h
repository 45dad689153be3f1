/*
 * Finds journal entries and checkpoints of a newer release, so that a master
 * can refuse them before it changes a file.
 *
 * Each function returns -EPROTONOSUPPORT if it finds any.  Otherwise it returns
 * 0, even for missing or damaged files, which other checks report.
 */
#pragma once

#include <stdint.h>

#include "base/err.h"

/* `dir` has libraft's files. */
int newer_state_check_log(const char *dir, struct err *err) MUST_CHECK;

/* Reads only the start of the file. */
int newer_state_check_checkpoint(int fd, uint64_t index,
				 struct err *err) MUST_CHECK;
