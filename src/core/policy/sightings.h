/*
 * Detects files that a host opens repeatedly, in bounded memory.
 *
 * The table has two bits for each inode slot.  The files of a data set have
 * nearly consecutive slots, so only a quarter of a byte per file is ever
 * touched.  Slots that are SIGHTINGS_SLOTS apart share their bits, and so do
 * alternate versions of a file.  Either mistake only makes a first open look
 * like a repeat.
 *
 * Pure; not thread-safe.
 */
#pragma once

#include <stdint.h>

#define SIGHTINGS_SLOTS (UINT32_C(1) << 28)

/* A zeroed struct is an empty table. */
struct sightings {
	uint8_t **pages; /* each is allocated at its first use */
};

/* Records an open, and returns whether it is a repeat. */
bool sightings_note(struct sightings *s, uint64_t file);
/* The file's next two opens are not repeats. */
void sightings_defer(struct sightings *s, uint64_t file);
/* Leaves an empty table. */
void sightings_close(struct sightings *s);
