/*
 * Finds processes that are still writing after the job's commands have ended.
 * The mountpoint commits their files when it stops, but those may be
 * incomplete.
 */
#pragma once

#include <sys/types.h>

#include "base/err.h"

/* Fails if a file below `point` stays open for writing for some seconds. */
int writers_await(pid_t fuse_command, const char *point,
		  struct err *err) MUST_CHECK;
