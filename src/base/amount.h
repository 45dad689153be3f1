/* Arithmetic on unsigned amounts, such as sizes and offsets. */
#pragma once

#include <stdint.h>

static inline uint64_t least(uint64_t a, uint64_t b)
{
	return a < b ? a : b;
}

static inline uint64_t most(uint64_t a, uint64_t b)
{
	return a > b ? a : b;
}

/* Returns by how much `a` exceeds `b`, or 0. */
static inline uint64_t excess(uint64_t a, uint64_t b)
{
	return a - least(a, b);
}
