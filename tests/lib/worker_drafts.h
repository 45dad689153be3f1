/*
 * Inspects the drafts (unpersisted files) of a worker, for simulations.  A
 * simulation cannot include worker/state.h itself, because its own struct
 * cluster would clash with the one that the header brings in.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

struct worker;

bool worker_has_draft(const struct worker *w, uint64_t draft);
size_t worker_count_drafts(const struct worker *w);
