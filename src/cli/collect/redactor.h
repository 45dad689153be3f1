/*
 * Removes secrets from text that is going into a bug report.  No I/O.
 *
 * acached does not log or print its secrets, but they can still turn up in a
 * mistyped path or in a storage's error message.  So this module removes the
 * values that it is given, and anything that looks like a secret: passwords in
 * URIs, values of names such as "token", and keys of well-known forms.
 */
#pragma once

#include "base/map.h"

#define REDACTED "[redacted]"

/* All zeros is a redactor that knows no values. */
struct redactor {
	struct map values;    /* lists of secrets, by their first bytes */
	bool starts[1 << 16]; /* by the first two bytes of any secret */
};

void redactor_close(struct redactor *r);
/* Values of fewer than 6 bytes are ignored: they would match ordinary text. */
void redactor_add(struct redactor *r, const void *secret, size_t len);

/* Returns a copy of the text with REDACTED in place of each secret, and updates
 * *len.  The caller frees it. */
char *redactor_apply(const struct redactor *r, const char *text, size_t *len);
