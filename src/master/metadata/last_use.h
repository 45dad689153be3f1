/*
 * When the leader last saw each directory being used, and each file being open.
 * This decides what may be forgotten, and in which order
 * (master/memory/forgetter.h).
 *
 * The table is indexed by the slot of an inode, and takes at most 5 bytes for
 * each.  A new inode inherits the state of its slot until that is cleared,
 * which can only make it look more used.  The state starts empty in each term.
 * Runs on the master's loop.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "runtime/loop/loop.h"

enum use_flag {
	/* A client has looked the directory up, or has asked about it by its
	 * id.  So a kernel may hold that id. */
	USE_BY_ID = 1,
	/* The directory had no known entries at some time in this term, so no
	 * earlier leader has given out the ids of its present ones. */
	USE_WAS_EMPTY = 2,
	/* A record that forgets entries of the directory, or the directory
	 * itself, is on its way into the journal. */
	USE_FORGETTING = 4,
	/* A kernel may hold the ids of all its subdirectories. */
	USE_SUBDIRS_BY_ID = 8,
	/* A client that no census asks may hold its id, or those of its
	 * subdirectories. */
	USE_BEYOND_CENSUS = 16,
	/* Since its last use, no program can have entered the directory.  The
	 * next use clears this flag. */
	USE_RELEASED = 32,
	/* A program has listed the directory. */
	USE_LISTED = 64,
};

/* How often a request that waits for USE_FORGETTING to end checks again. */
#define USE_RETRY_MS 2

struct last_use {
	struct loop *loop;
	uint64_t began_ms;
	struct use_part **parts;
	size_t n_parts;
};

void last_use_init(struct last_use *u, struct loop *loop);
void last_use_close(struct last_use *u);

/* Records a use now.  Returns false if the directory has USE_FORGETTING: the
 * caller must then not rely on its known entries. */
bool last_use_note(struct last_use *u, uint64_t id);
/* The current second of the term. */
uint32_t last_use_now(const struct last_use *u);
/* The second of the term in which the last use was, from 1 on; 0: none. */
uint32_t last_use_second(const struct last_use *u, uint64_t id);
/* The time since the last use, rounded down by up to a second; UINT64_MAX if
 * there was none in this term. */
uint64_t last_use_age_ms(const struct last_use *u, uint64_t id);

void last_use_set(struct last_use *u, uint64_t id, enum use_flag flag);
void last_use_unset(struct last_use *u, uint64_t id, enum use_flag flag);
bool last_use_has(const struct last_use *u, uint64_t id, enum use_flag flag);
/* The entry is gone. */
void last_use_clear(struct last_use *u, uint64_t id);
