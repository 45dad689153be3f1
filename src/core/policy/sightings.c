/* Implements sightings.h. */

#include "core/policy/sightings.h"

#include <stdlib.h>

#include "base/mem.h"

enum {
	PER_BYTE = 4,
	PAGE_SLOTS = 1 << 16,
	N_PAGES = SIGHTINGS_SLOTS / PAGE_SLOTS,
};

enum mark { UNSEEN, SEEN_EVEN, SEEN_ODD, DEFERRED };

/* Sets the file's mark, and returns the previous one. */
static enum mark sightings_exchange(struct sightings *s, uint64_t file,
				    enum mark mark)
{
	const uint32_t slot = (uint32_t)file % SIGHTINGS_SLOTS;
	const unsigned shift = slot % PER_BYTE * 2;
	uint8_t **page, *byte;
	enum mark was;

	if (!s->pages)
		s->pages = mem_array(N_PAGES, sizeof(*s->pages));
	page = &s->pages[slot / PAGE_SLOTS];
	if (!*page)
		*page = mem_alloc(PAGE_SLOTS / PER_BYTE);
	byte = *page + slot % PAGE_SLOTS / PER_BYTE;
	was = *byte >> shift & 3;
	*byte ^= (uint8_t)((was ^ mark) << shift);
	return was;
}

bool sightings_note(struct sightings *s, uint64_t file)
{
	/* A generation counts versions in its lower half, and the reuses of its
	 * slot in its upper half. */
	const enum mark mark =
		(file >> 32 ^ file >> 48) & 1 ? SEEN_ODD : SEEN_EVEN;
	const enum mark was = sightings_exchange(s, file, mark);

	if (was == DEFERRED)
		sightings_exchange(s, file, UNSEEN);
	return was == mark;
}

void sightings_defer(struct sightings *s, uint64_t file)
{
	sightings_exchange(s, file, DEFERRED);
}

void sightings_close(struct sightings *s)
{
	for (unsigned i = 0; s->pages && i < N_PAGES; i++)
		free(s->pages[i]);
	free(s->pages);
	s->pages = NULL;
}
