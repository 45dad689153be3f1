/* Helpers for the files that build the requests of operations.h. */
#pragma once

#include <string.h>

#include "client/operations.h"

/* Both treat NULL as an empty string. */
static inline schema_bytes bytes_of(const char *s)
{
	return (schema_bytes){ s, s ? strlen(s) : 0 };
}

static inline schema_str str_of(const char *s)
{
	return (schema_str){ s, s ? strlen(s) : 0 };
}
