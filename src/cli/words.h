/* A growing list of strings, which owns them. */

#pragma once

#include <stdlib.h>

#include "base/mem.h"

struct words {
	char **at; /* ends with NULL, unless `n` is 0 */
	size_t n, capacity;
};

/* Appends `word`, and takes ownership of it. */
static inline void words_add(struct words *w, char *word)
{
	if (w->n + 1 >= w->capacity) {
		w->capacity = 2 * w->capacity + 8;
		w->at = mem_resize(w->at, w->capacity, sizeof(*w->at));
	}
	w->at[w->n++] = word;
	w->at[w->n] = NULL;
}

static inline void words_close(struct words *w)
{
	while (w->n)
		free(w->at[--w->n]);
	free(w->at);
	*w = (struct words){ 0 };
}
