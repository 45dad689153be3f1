/* Implements witnesses.h. */
#include "master/leftovers/witnesses.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"

static void witnesses_remove(struct witnesses *w, unsigned i)
{
	free(w->at[i].path);
	w->n--;
	memmove(&w->at[i], &w->at[i + 1], (w->n - i) * sizeof(*w->at));
}

void witnesses_add(struct witnesses *w, schema_bytes path, schema_bytes tags)
{
	struct witness added;
	unsigned same = 0;

	if (tags.len != sizeof(added.tags))
		return;
	added.path = mem_strn(path.ptr, path.len);
	memcpy(&added.tags, tags.ptr, tags.len);
	while (same < w->n && strcmp(w->at[same].path, added.path) != 0)
		same++;
	if (same < w->n)
		witnesses_remove(w, same);
	else if (w->n == WITNESSES_MAX)
		witnesses_remove(w, 0);
	w->at[w->n++] = added;
}

bool witnesses_suspect(struct witnesses *w, const char *path, uint64_t date_ns)
{
	const bool is_first = !w->suspect;

	if (is_first || date_ns > w->suspect_ns) {
		free(w->suspect);
		w->suspect = mem_str(path);
		w->suspect_ns = date_ns;
	}
	return is_first;
}

const char *witnesses_verdict(const struct witnesses *w)
{
	return w->suspect_ns < w->proven_ns ? NULL : w->suspect;
}

void witnesses_clear(struct witnesses *w)
{
	for (unsigned i = 0; i < w->n; i++)
		free(w->at[i].path);
	free(w->suspect);
	*w = (struct witnesses){ 0 };
}
