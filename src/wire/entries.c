/* Converts write types and persistence states to and from their names. */

#include "wire/entries.h"

#include <string.h>

#include "base/defs.h"

static const char *const types[] = {
	[WRITE_INHERITED] = "",
	[WRITE_ASYNC_THROUGH] = "async_through",
	[WRITE_CACHE_THROUGH] = "cache_through",
	[WRITE_THROUGH] = "through",
	[WRITE_MUST_CACHE] = "must_cache",
};

static const char *const states[] = {
	[PERSISTED] = "PERSISTED",
	[NOT_PERSISTED] = "NOT_PERSISTED",
	[TO_BE_PERSISTED] = "TO_BE_PERSISTED",
	[LOST] = "LOST",
};

const char *write_type_name(enum write_type type)
{
	return type < ARRAY_SIZE(types) ? types[type] : "?";
}

/* Compares `text` with the lower-case `word`, ignoring case. */
static bool is_word(const char *text, size_t len, const char *word)
{
	if (strlen(word) != len)
		return false;
	for (size_t i = 0; i < len; i++) {
		const bool capital = text[i] >= 'A' && text[i] <= 'Z';

		if (text[i] + (capital ? 'a' - 'A' : 0) != word[i])
			return false;
	}
	return true;
}

enum write_type write_type_named(const char *name, size_t len)
{
	for (size_t i = WRITE_ASYNC_THROUGH; i < ARRAY_SIZE(types); i++)
		if (is_word(name, len, types[i]))
			return (enum write_type)i;
	return WRITE_INHERITED;
}

const char *persistence_name(enum persistence state)
{
	return state < ARRAY_SIZE(states) ? states[state] : "?";
}
