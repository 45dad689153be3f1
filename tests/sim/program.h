/*
 * Generates and runs a program that writes, overwrites, appends, links, renames
 * and removes, and records each state of its directory.
 *
 * A program is a short random list of statements, which it repeats in *rounds*.
 * The statements share a few names, some of which contain the number of the
 * round.  Rotations, swaps and pointers arise from that by chance.
 *
 * The first host changes all names.  The others help to fill new directories.
 */
#pragma once

#include "sim/site.h"
#include "sim/states.h"

/* From this size on, a file stands for one with a slow multipart upload. */
#define LARGE_BYTES (UINT64_C(1) << 20)
/* A log is not a part of the states. */
#define LOG_NAME "LOG"

enum { PROGRAM_NAMES = 3, STATEMENTS_MAX = 7, TREE_FILES_MAX = 4 };

struct operand {
	unsigned name;
	unsigned age; /* It has the number of the round so long ago. */
};

struct statement {
	enum verb {
		VERB_WRITE,
		VERB_RENAME,
		VERB_REMOVE,
		VERB_LINK,
		VERB_SYMLINK,
		VERB_APPEND,
	} verb;
	bool is_tree; /* Its operands are directories. */
	struct operand a, b;
	uint64_t pause_ms; /* after each of its calls */
	bool at_once;      /* It removes a tree with one call. */
	unsigned n_files;
	struct text paths[TREE_FILES_MAX];
	uint64_t sizes[TREE_FILES_MAX];
};

struct program {
	/* Set by the caller. */
	struct site *site;
	/* Called after each change.  It must let this much time pass. */
	void (*pause)(void *owner, uint64_t ms);
	void *owner;
	bool has_slow_calls; /* `pause` may take longer than it is told to. */

	struct states states;
	struct state now;
	struct text root;
	uint64_t log_bytes;
	bool has_removed_tree; /* with one call */

	/* private */
	struct text names[PROGRAM_NAMES];
	bool is_numbered[PROGRAM_NAMES];
	struct statement statements[STATEMENTS_MAX];
	unsigned n_statements, round, versions;
	struct writer *log;
};

void program_generate(struct program *p);
/* A file's bytes are those that fake_ufs_bytes() gives for its size. */
void program_run_round(struct program *p);
/* Closes the log. */
void program_end(struct program *p);
