/*
 * Makes file names safe to print and to put into JSON.
 *
 * A name (an S3 key, a Linux file name) is an arbitrary byte string.  It is
 * usually UTF-8, but may contain invalid bytes or terminal control characters.
 */

#pragma once

#include <stddef.h>
#include <stdint.h>

#include "base/defs.h"

/* The length in bytes of the UTF-8 character at `s` (RFC 3629).  Returns 0 if
 * it is invalid or does not fit into the `left` bytes. */
size_t utf8_length(const void *s, size_t left);

/*
 * Returns the code point of the `len`-byte character if it is unsafe to print:
 * a control character, a line separator or a bidirectional override.  Returns 0
 * for an ordinary character.
 */
uint32_t utf8_unsafe_code_point(const void *character, size_t len);

/*
 * Escapes a name, or a message that contains names, as one line that is safe to
 * print on a terminal.  Invalid bytes and the bytes of unsafe characters become
 * octal escapes (\ooo).  The caller frees the result.
 */
char *utf8_for_terminal(const void *s, size_t len) MUST_CHECK;

/*
 * Encodes bytes reversibly as valid UTF-8, for JSON.  An invalid byte becomes
 * U+FFFD followed by the byte's two hexadecimal digits.  To keep this
 * unambiguous, the bytes of a real U+FFFD that is followed by two such digits
 * are escaped too.  The caller frees the result.
 */
char *utf8_for_json(const void *s, size_t len) MUST_CHECK;
/* Reverses utf8_for_json().  The result is NUL-terminated, and its length is
 * stored in `len` unless that is NULL.  The caller frees the result. */
char *utf8_from_json(const char *s, size_t *len) MUST_CHECK;
