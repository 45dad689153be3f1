/*
 * Names are bytes (an S3 key, a file of Linux) that are mostly UTF-8.  Here is
 * what becomes of the others, and of characters that do something to whoever
 * looks at them.
 */

#pragma once

#include <stddef.h>
#include <stdint.h>

#include "base/defs.h"

/* The length of the character at `s` (RFC 3629); 0: it is none, or not all of
 * it is among the `left` bytes. */
size_t utf8_length(const void *s, size_t left);

/*
 * The code point of a character of `len` bytes if it does something to a
 * terminal: controls it, begins a line, or turns the direction in which what
 * follows is shown.  0: it is only shown.
 */
uint32_t utf8_harm(const void *character, size_t len);

/*
 * A name, or a sentence with names in it, for people: one line that does
 * nothing to a terminal.  Each byte of a character that would (utf8_harm()),
 * and each that is no UTF-8, becomes \ooo.  To be freed.
 */
char *utf8_for_people(const void *s, size_t len) MUST_CHECK;

/*
 * The same bytes as a valid string, for JSON; different names stay different.
 * A byte that is no UTF-8 becomes U+FFFD and its two hexadecimal digits.  (So
 * does each byte of a real U+FFFD that two such digits follow.)  To be freed.
 */
char *utf8_for_json(const void *s, size_t len) MUST_CHECK;
/* The bytes that such a string stands for, with a NUL behind them; `len`, if it
 * is not NULL, gets their number.  To be freed. */
char *utf8_from_json(const char *s, size_t *len) MUST_CHECK;
