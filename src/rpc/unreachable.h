/*
 * The addresses of the workers that this process has tried in vain to reach,
 * for `acached status`.  Any thread may call these functions.
 */
#pragma once

#include <stddef.h>

struct unreachable;

/* Lists the first of the comma-separated addresses, until it is removed. */
struct unreachable *unreachable_add(const char *addresses);
/* Accepts NULL. */
void unreachable_remove(struct unreachable *u);

/* Gets up to `max` distinct addresses, the oldest first, and returns their
 * number.  The caller frees each. */
size_t unreachable_list(char **out, size_t max);
