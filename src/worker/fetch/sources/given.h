/*
 * Takes a range from the memory of the fetch's creator, which has got the bytes
 * from the storage in another way (fetch_options.given).
 *
 * Runs on the worker's loop.
 */
#pragma once

#include "worker/fetch/sources/source.h"

extern const struct source source_given;
