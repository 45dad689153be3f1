/* Implements places.h. */
#include "cli/places.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/option.h"
#include "cli/text.h"

struct placed_word {
	char *word, *place;
};

char *place_new(const char *file, unsigned line)
{
	return mem_printf("%s:%u",
			  strcmp(file, "-") == 0 ? "standard input"
						 : TEXT_PATH(file),
			  line);
}

const char *place_in_comment(const char *line)
{
	const size_t len = strlen(PLACE_COMMENT);

	return strncmp(line, PLACE_COMMENT, len) == 0 ? line + len : NULL;
}

void places_add(struct places *all, const char *word, const char *place)
{
	if (!place || !*word)
		return;
	all->at = mem_resize(all->at, all->n + 1, sizeof(*all->at));
	all->at[all->n++] =
		(struct placed_word){ mem_str(word), mem_str(place) };
}

void places_add_option(struct places *all, const char *key, const char *value,
		       const char *place)
{
	const char *dot = strrchr(key, '.');
	char *both;

	places_add(all, key, place);
	if (option_is_secret(key, strlen(key)))
		return;
	both = mem_printf("%s=%s", key, value); /* A key may be repeated. */
	places_add(all, both, place);
	free(both);
	both = mem_printf("%s %s", dot ? dot + 1 : key,
			  value); /* "profile x" */
	places_add(all, both, place);
	free(both);
	if (option_is_path(key, strlen(key)))
		places_add(all, value, place);
}

static bool places_is_in_word(char c)
{
	return isalnum((unsigned char)c) || (c && strchr("._-/", c));
}

static const char *places_find_word(const char *message, const char *word)
{
	const char *at = strstr(message, word);

	while (at && ((at > message && places_is_in_word(at[-1])) ||
		      places_is_in_word(at[strlen(word)])))
		at = strstr(at + 1, word);
	return at;
}

const char *places_find(const struct places *all, const char *message)
{
	const struct placed_word *best = NULL;
	const char *first = NULL;

	for (size_t i = 0; i < all->n; i++) {
		const struct placed_word *w = &all->at[i];
		const char *at = places_find_word(message, w->word);

		if (at &&
		    (!best || at < first ||
		     (at == first && strlen(w->word) > strlen(best->word)))) {
			best = w;
			first = at;
		}
	}
	return best ? best->place : NULL;
}

void places_close(struct places *all)
{
	for (size_t i = 0; i < all->n; i++) {
		free(all->at[i].word);
		free(all->at[i].place);
	}
	free(all->at);
	*all = (struct places){ 0 };
}
