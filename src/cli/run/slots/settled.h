/*
 * The latest runs that are *settled*: all their writes are stored or set aside.
 *
 * A node that was absent at that time still has its replicas, and may never
 * meet the journal's node again.  So all nodes of a job pool their lists at the
 * start, and each keeps the result in its slot.  No I/O.
 */
#pragma once

#include <stdint.h>

#define SETTLED_MAX       200
#define SETTLED_TEXT_SIZE (17 * SETTLED_MAX + 1)

/* Initialize to zero. */
struct settled {
	uint64_t runs[SETTLED_MAX]; /* the latest first */
	unsigned n;
};

bool settled_has(const struct settled *s, uint64_t run);
/* Adds the latest run.  The oldest may give way. */
void settled_add(struct settled *s, uint64_t run);
/* Appends the runs of the texts, taking one of each in turn, while they fit. */
void settled_merge(struct settled *s, const char *const *texts, unsigned n);
void settled_format(const struct settled *s, char text[SETTLED_TEXT_SIZE]);
