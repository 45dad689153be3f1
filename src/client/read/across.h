/*
 * Connects read-ahead across files (core/policy/tree_ahead.h) to the cluster:
 * the leader lists the names, and the workers fetch the guesses.  Both refuse
 * if the mount's preloading is off.  Failures reach no program.
 *
 * Runs on the client's loop, and lasts as long as the process.
 */
#pragma once

#include "core/policy/tree_ahead.h"
#include "wire/messages.h"

struct client;

struct across_options {
	struct client *client;
	/* Gets the attributes, the directory and the name of an entry that a
	 * program has used.  The caller frees the name.  Returns NULL for the
	 * root and for unknown ids. */
	char *(*locate)(void *owner, uint64_t id, struct attr *a,
			uint64_t *dir);
	void *owner;
};

struct across *across_new(const struct across_options *o);

/* As in tree_ahead.h. */
void across_note_open(struct across *a, uint64_t id, uint64_t reader);
void across_note_miss(struct across *a, uint64_t id);
void across_note_read(struct across *a, uint64_t id, uint64_t len);
bool across_awaits_reads(const struct across *a, uint64_t id);
