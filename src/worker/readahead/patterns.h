/*
 * Keeps the access patterns of the large files that were read last.
 *
 * Runs on the worker's loop.
 */
#pragma once

#include "base/list.h"
#include "base/map.h"
#include "core/policy/access_pattern.h"

struct file;
struct fetcher;

struct patterns {
	struct map by_file;  /* by file id */
	struct list by_age;  /* the same, least recently read first */
	struct map families; /* by a hash of directory and suffix */
};

void patterns_init(struct fetcher *fetcher);
/* Frees all patterns. */
void patterns_forget(struct fetcher *fetcher);
void patterns_close(struct fetcher *fetcher);

/* Returns the file's pattern, creating it if necessary. */
struct access_pattern *readahead_pattern(const struct file *f);
/* Reports that bytes fetched for a run were discarded unread. */
void readahead_note_loss(const struct file *f, uint64_t run);
/* Returns where the files that are read like `f` keep the lead for their next
 * stream, or NULL if `f` has no pattern. */
uint64_t *readahead_family_lead(const struct file *f);
