/* Edit distance between words, for "did you mean" suggestions. */

#pragma once

/* The number of characters that must be replaced, inserted or deleted to turn
 * `a` into `b`.  Only the first 64 characters of each are compared. */
unsigned edit_distance(const char *a, const char *b);
