/*
 * Finds files that are still being written after the job's commands have ended.
 * The mountpoint commits them when it stops, but they may be
 * incomplete.
 */
#pragma once

#include "cli/run/keeper/keeper.h"

/* Fails if a file stays open for writing on this node for some seconds. */
int writers_await(struct keeper *k) MUST_CHECK;
