/* Applies the MODE argument of `fs chmod`, with the syntax of chmod(1). */

#pragma once

#include <stdint.h>

/* Returns whether the text is an octal mode, which is independent of the
 * current mode. */
bool mode_text_is_octal(const char *text);

/* Changes the permission bits of *mode, which includes the file type.  `umask`
 * limits clauses that name no users, such as "+x".  Returns false if the text
 * is malformed. */
bool mode_text_apply(const char *text, uint32_t umask, uint32_t *mode);
