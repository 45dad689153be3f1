/*
 * The encoding of a long list of paths, as a command sends it to the masters
 * and as they keep it while its job runs.
 *
 * A list consists of parts, each of which can be decoded alone.  A part is a
 * sequence of paths.  Each is stored as the length of the prefix that it shares
 * with the previous one, the length of the rest, and the rest.  A length below
 * 128 is one byte.  Any other is two bytes, big-endian, with the top bit set.
 */
#pragma once

#include "wire/schema.h"

#define PATH_LIST_PATH_BYTES 4096
/* The masters allocate PATH_LIST_PART_ROOM for each part, whatever it holds. */
#define PATH_LIST_PART_ROOM  ((size_t)256 << 10)
#define PATH_LIST_PART_BYTES (PATH_LIST_PART_ROOM - 16)
/* The most that path_list_cost() may be for one list. */
#define PATH_LIST_COST_MAX (UINT64_C(1) << 30)

/* A position in a part.  Set `at` and `len` to 0 for its start. */
struct path_list_cursor {
	size_t at;  /* bytes of the part before the position */
	size_t len; /* of the last path before it */
	char path[PATH_LIST_PATH_BYTES];
};

/* Appends a path of 1 to PATH_LIST_PATH_BYTES to `part`, which has room for
 * PATH_LIST_PART_BYTES.  Returns false if it does not fit. */
bool path_list_put(struct path_list_cursor *c, uint8_t *part,
		   schema_bytes path) MUST_CHECK;

/* Moves to the next path.  Returns 1, 0 at the end, or -EINVAL. */
int path_list_next(struct path_list_cursor *c, schema_bytes part) MUST_CHECK;

/* Returns the number of paths in a part, or -EINVAL if it is not valid. */
int path_list_count(schema_bytes part);

/* The leader's memory for a list: its parts, and an id for each path. */
static inline uint64_t path_list_cost(uint64_t parts, uint64_t paths)
{
	return parts * PATH_LIST_PART_ROOM + paths * sizeof(uint64_t);
}
