/* Levenshtein distance between two strings, computed one row at a time. */

#include "base/distance.h"

#include <string.h>

unsigned edit_distance(const char *a, const char *b)
{
	unsigned row[65], i, j, corner, above;
	const size_t len = strlen(b);
	const unsigned n = len < 64 ? (unsigned)len : 64;

	for (j = 0; j <= n; j++)
		row[j] = j;
	for (i = 0; a[i] && i < 64; i++) {
		corner = row[0]++;
		for (j = 0; j < n; j++) {
			above = row[j + 1];
			row[j + 1] = corner + (a[i] != b[j]);
			if (above + 1 < row[j + 1])
				row[j + 1] = above + 1;
			if (row[j] + 1 < row[j + 1])
				row[j + 1] = row[j] + 1;
			corner = above;
		}
	}
	return row[n];
}
