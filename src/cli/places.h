/*
 * Remembers where a user's files have their options and host names.  The master
 * checks those, and its errors name them, but it knows no file.  A *place* is
 * "FILE:LINE".
 */
#pragma once

#include <stddef.h>

/* `acached run` and `acached --ufs` pass options to `fs mount` in a file whose
 * name matches this pattern, and means nothing to the user.  A line that is
 * from a user's file follows a line with PLACE_COMMENT and its place. */
#define PLACE_PASSED_FILE "/proc/self/fd/[34]"
#define PLACE_COMMENT     "#place "

/* Initialize it to zeros. */
struct places {
	struct placed_word *at;
	size_t n;
};

/* The caller frees the place.  "-" is standard input. */
char *place_new(const char *file, unsigned line);
/* Returns the place in a line that has PLACE_COMMENT, or else NULL. */
const char *place_in_comment(const char *line);

/* Copies its arguments.  It does nothing if `place` is NULL. */
void places_add(struct places *all, const char *word, const char *place);
/* Adds the words by which an error may name the option, but no secret. */
void places_add_option(struct places *all, const char *key, const char *value,
		       const char *place);
/* Returns the place of the first word that the message has, or NULL. */
const char *places_find(const struct places *all, const char *message);
void places_close(struct places *all);
