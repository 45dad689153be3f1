/*
 * Finds the time of a directory that is still pending
 * (core/namespace/tree/dir_time.c).
 *
 * If a program has listed the parent, it probably lists this directory next.
 * The directory is then *listed*, and so is its first subdirectory if the time
 * depends on that.  A large one is listed only in part, and siblings share
 * their listings.  Otherwise the directory is *sampled* (dir_sample.h).  Either
 * way stands in for the other if that fails, and a sample also for a slow
 * listing.  Runs on the master's loop.
 */
#pragma once

#include "master/metadata/loader.h"

/* Calls `done` with 0 when the time of `dir` is no longer pending, or else with
 * the error of a listing.  It may do so before it returns.  Gives -EAGAIN if
 * the storage is down (outage.h), or after 10 s.  Later calls for that
 * directory then wait at most half a second. */
void settle_time(struct loader *l, uint64_t dir,
		 void (*done)(void *owner, int code), void *owner);
