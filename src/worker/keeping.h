/*
 * Asks the master that leads which drafts are needed no more, and drops these
 * (wire/keeping.h).
 *
 * On the worker's loop.
 */
#pragma once

#include <stdint.h>

struct worker;

/* The master is asked about this draft soon: it was closed, is damaged, or has
 * come as a copy. */
void keeping_note(struct worker *w, uint64_t draft);
