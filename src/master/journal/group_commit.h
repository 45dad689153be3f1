/*
 * How long an entry of the journal waits for more commands.
 *
 * A client that was answered often sends its next command at once.  If the
 * first of them began the next entry, the others would wait for that one and
 * then for their own.  So an entry waits until as many commands have come as
 * the last one answered, besides those that came while that was being written;
 * but at most half as long as that took.  Where clients take their time this is
 * in vain, and is tried ever more rarely.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct gather {
	unsigned expected; /* commands in the next entry */
	uint64_t began_ms; /* when the last one was proposed */
	uint64_t until_ms; /* the next one waits no longer */
	unsigned had;      /* commands when it began to wait; 0: it does not */
	unsigned skip;     /* so many entries are not to wait */
	unsigned skipped;  /* so many did not, after the last wait in vain */
};

/* An entry with `n` commands could be proposed.  0: it is, now.  Else for how
 * long to wait, or until gather_enough(); then this is called again. */
uint64_t gather_wait(struct gather *g, unsigned n, uint64_t now_ms);
bool gather_enough(const struct gather *g, unsigned n);

/* That entry is committed, and `waiting` commands have come meanwhile. */
void gather_committed(struct gather *g, unsigned n, unsigned waiting,
		      uint64_t now_ms);
