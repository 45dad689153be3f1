/*
 * Reads text files that users write: the configuration, AWS profiles, option
 * files, lists of paths and keys.
 *
 * Bytes pass unchanged, since paths have no encoding.  A UTF-8 byte order mark
 * is dropped, and text behind that of UTF-16 is converted to UTF-8.  Any line
 * ending is accepted, and a last line without one.  A NUL or invalid UTF-16 is
 * an error that names its line.  The text is wiped on close because it may
 * contain secrets.
 */
#pragma once

#include <stddef.h>

#include "base/err.h"

struct textfile {
	char *text; /* NUL-terminated; freed by textfile_close() */
	size_t len;
	unsigned line; /* number of the line last returned, starting at 1 */

	/* private */
	char *next;
	size_t size;
};

/* "-" means standard input.  Returns -EFBIG if the file exceeds `max` bytes. */
int textfile_open(struct textfile *f, const char *path, size_t max,
		  struct err *err) MUST_CHECK;
/* Like textfile_open(), for an open descriptor.  Errors do not name the file.
 */
int textfile_read(struct textfile *f, int fd, size_t max,
		  struct err *err) MUST_CHECK;
/* Like textfile_read(), for the bytes of a file that is already in memory. */
int textfile_copy(struct textfile *f, const char *data, size_t size,
		  struct err *err) MUST_CHECK;
/* Also accepts a zeroed struct. */
void textfile_close(struct textfile *f);

/* Returns the next line without its line ending, or NULL at the end of the
 * file. The caller may modify the line. */
char *textfile_line(struct textfile *f);

/* Calls `fn` for each line of a file of any size, as soon as it has been
 * read.  So the lines before one with a NUL are passed on.  Stops if `fn`
 * returns a positive number, and returns that number. */
int textfile_each_line(const char *path, int (*fn)(void *arg, char *line),
		       void *arg, struct err *err) MUST_CHECK;

/* Trims whitespace from both ends in place, including Unicode spaces. */
char *textfile_trim(char *s);
/* Like textfile_trim(), and also removes a pair of enclosing quotes. */
char *textfile_unquote(char *s);
/* Returns a trimmed copy, which the caller frees. */
char *textfile_trimmed(const char *s);

/* Whether a value, with any quotes still on it, seems to end in a comment: a
 * `#` or `;` after white space and outside quotes.  A secret may contain those
 * characters, so its reader keeps them and warns with one of these texts. */
bool textfile_has_comment(const char *value);
#define TEXTFILE_COMMENT                                                     \
	"the end of this line looks like a comment, but is read as part of " \
	"the "                                                               \
	"value; move the comment to its own line"
#define TEXTFILE_COMMENT_OR_QUOTE \
	TEXTFILE_COMMENT ", or put the value in quotes if it is correct"
