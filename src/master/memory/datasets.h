/* The trees that mountpoints with -o dataset have reported (needed.c). */
#pragma once

#include "master/memory/needed.h"

/* Whether `dir` is the root of such a tree, or lies below one. */
bool needed_by_dataset(const struct needed *n, uint64_t dir);
