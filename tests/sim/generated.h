/* Generated programs on a simulated cluster.  generated.c has the checks. */

#pragma once

#include <stdint.h>

/* Runs one program alone, and another beside a second writer. */
void generated_run(uint64_t seed);
