/*
 * Arrays that grow.
 *
 * An array is any struct with the members `at`, `n` and `capacity`, such as
 *
 *	struct ids {
 *		uint64_t *at;
 *		size_t n, capacity;
 *	};
 *
 * A zeroed one is empty, and free(a.at) releases it.  Growing exits the process
 * if there is no memory (base/mem.h), so bound a length that a peer chooses.
 */

#pragma once

#include <stddef.h>

#include "base/mem.h"

/* Appends a value to *`array`, which may move its elements.  Each argument is
 * evaluated once, the value first, so that it may be one of the elements. */
#define ARRAY_PUSH(array, ...)                                                 \
	do {                                                                   \
		typeof(*(array)->at) pushed_ = __VA_ARGS__;                    \
		auto into_ = (array);                                          \
                                                                               \
		into_->at =                                                    \
			array_make_room(into_->at, into_->n, &into_->capacity, \
					sizeof(pushed_));                      \
		into_->at[into_->n++] = pushed_;                               \
	} while (0)

/* For ARRAY_PUSH.  Returns `at` with space for one more than `n` elements. */
static inline void *array_make_room(void *at, size_t n, size_t *capacity,
				    size_t size)
{
	constexpr size_t first_capacity = 8;

	if (n < *capacity)
		return at;
	*capacity = *capacity ? 2 * *capacity : first_capacity;
	return mem_resize(at, *capacity, size);
}
