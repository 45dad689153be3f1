/* Implements run_hints.h. */

#include "launch/run_hints.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "runtime/io.h"

#define NAME   "run-hints"
#define FORMAT "%u %" PRIu64 "\n"

int run_hints_write(const char *dir, const struct run_hints *hints)
{
	char line[40];

	snprintf(line, sizeof(line), FORMAT, hints->workers,
		 hints->interrupted_ms);
	return io_replace_file(dir, NAME, line, strlen(line));
}

void run_hints_read(const char *dir, struct run_hints *hints)
{
	char *path = mem_printf("%s/" NAME, dir);
	FILE *f = fopen(path, "re");
	struct run_hints found;

	free(path);
	if (!f)
		return;
	if (fscanf(f, FORMAT, &found.workers, &found.interrupted_ms) == 2)
		*hints = found;
	fclose(f);
}
