/*
 * A sweep fetches in parallel all blocks of a file that hashing assigns to this
 * worker.  It is for files that are read completely but in no useful order,
 * such as model weights.
 *
 * A sweep stops soon after the reads do, and at the first range that fails or
 * is not cached.  It covers the file once, and repeats only after a pause in
 * the reads.
 *
 * A sweep may instead cover only a range that a client expects to be read. That
 * is a guess, so it takes only free or idle space in the cache, and only one of
 * its fetches does not wait for the storage's window.
 *
 * Runs on the worker's loop.
 */
#pragma once

#include <stdint.h>

struct file;

/* Records the time of a read.  Returns whether it ends a pause. */
bool sweep_note_read(struct file *f);
/* Starts a sweep if possible, and has it fetch first what the reader at
 * `offset` needs next.  Returns whether a sweep is running. */
bool sweep_follow(struct file *f, uint64_t offset, bool backward);
/* Starts or extends a sweep for an expected range, which counts as a read.  `f`
 * has its info. */
void sweep_expect(struct file *f, uint64_t offset, uint64_t len);
