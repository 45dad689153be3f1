/*
 * Adds up the memory that the roles of one job use on a node (job_memory.h).
 *
 * Each role takes a slot in shared memory (job_page.h), and keeps the
 * kernel's figures for its process there.  So no table has to count its bytes,
 * and a slot stops counting when its process ends.  The sums decide only speed
 * and warnings: without them, the caps of job_memory.h still hold.
 *
 * A process has one ledger, on its main loop.  Sizes are in bytes.
 */
#pragma once

#include <stdint.h>

struct loop;

struct memory_use {
	uint64_t buffers;
	uint64_t names;    /* all other memory */
	uint64_t overruns; /* see memory_ledger_note_overrun() */
};

/* The role whose buffers get the rest of the budget. */
struct memory_taker {
	/* The bytes of its buffers, including those that are not the pool's. */
	uint64_t (*held)(void *owner);
	void (*resize)(void *owner, uint64_t bytes);
	void *owner;
};

/* Does nothing unless the process has a budget.  `taker` may be NULL. */
void memory_ledger_start(struct loop *loop, const struct memory_taker *taker);
void memory_ledger_stop(void);
/* Names that cannot be forgotten have outgrown their part of the budget. */
void memory_ledger_note_overrun(void);

/* The sums of all other processes. */
struct memory_use memory_ledger_read(void);
