/* Implements settled.h. */
#include "cli/run/slots/settled.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { WORD_LEN = 17 };

bool settled_has(const struct settled *s, uint64_t run)
{
	for (unsigned i = 0; i < s->n; i++)
		if (s->runs[i] == run)
			return true;
	return false;
}

void settled_add(struct settled *s, uint64_t run)
{
	memmove(s->runs + 1, s->runs, sizeof(s->runs) - sizeof(run));
	s->runs[0] = run;
	s->n += s->n < SETTLED_MAX;
}

void settled_merge(struct settled *s, const char *const *texts, unsigned n)
{
	for (size_t at = 0; at + WORD_LEN < SETTLED_TEXT_SIZE; at += WORD_LEN)
		for (unsigned i = 0; i < n && s->n < SETTLED_MAX; i++) {
			const uint64_t run =
				strlen(texts[i]) >= at + WORD_LEN
					? strtoull(texts[i] + at, NULL, 16)
					: 0;

			if (run && !settled_has(s, run))
				s->runs[s->n++] = run;
		}
}

void settled_format(const struct settled *s, char text[SETTLED_TEXT_SIZE])
{
	*text = '\0';
	for (unsigned i = 0; i < s->n; i++)
		text += sprintf(text, "%016" PRIx64 "\n", s->runs[i]);
}
