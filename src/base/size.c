/* Formats byte counts in human-readable units. */

#include "base/size.h"

#include <stdio.h>

#include "base/defs.h"

void text_size(char *out, size_t size, uint64_t bytes)
{
	static const char *const units[] = {
		"B", "KB", "MB", "GB", "TB", "PB"
	};
	double value = (double)bytes;
	unsigned i = 0;

	for (; value >= 1024 && i + 1 < ARRAY_SIZE(units); i++)
		value /= 1024;
	snprintf(out, size, i ? "%.2f%s" : "%.0f%s", value, units[i]);
}
