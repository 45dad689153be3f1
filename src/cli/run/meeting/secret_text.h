/*
 * Finds a meeting's secret in a text: either the bare secret, or a file of
 * variables for a shell, dotenv, systemd or Compose that assigns it.
 *
 * Nothing is evaluated.  An assignment that needs a shell is an error, because
 * its text would be a different secret, and one that others can guess.
 */
#pragma once

#include "base/err.h"

struct secret_text {
	char *value;   /* in the text; it may still have quotes and blanks */
	unsigned line; /* where it begins */
	bool has_cut;  /* A comment followed it on its line. */
};

/* Changes `text`.  Only a file has comments and other variables.  An error
 * names the line, and never quotes it. */
int secret_text_find(struct secret_text *out, char *text, bool is_file,
		     struct err *err) MUST_CHECK;
