/* Implements old_format.h.  The file has one line: the time and the format. */
#include "master/leftovers/old_format.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/mem.h"
#include "runtime/system/io.h"
#include "wire/format.h"

#define FILE_NAME "old-format"

enum { LINE_SIZE = 48 };

int old_format_save(const char *state_dir, uint64_t interrupted_ms,
		    uint32_t format, struct err *err)
{
	char line[LINE_SIZE];
	const int len =
		snprintf(line, sizeof(line), "%" PRIu64 " %" PRIu32 "\n",
			 interrupted_ms, format);
	const int rv = io_replace_file(state_dir, FILE_NAME, line, (size_t)len);

	return rv ? err_set(err, rv,
			    "cannot write %s/" FILE_NAME
			    ": %s; the writes of an older release can be "
			    "persisted once that directory takes a small file",
			    state_dir, err_text(rv))
		  : 0;
}

uint32_t old_format_load(const char *state_dir, uint64_t interrupted_ms)
{
	char *path = mem_printf("%s/" FILE_NAME, state_dir), *end;
	const int fd = open(path, O_RDONLY | O_CLOEXEC);
	char line[LINE_SIZE] = "";
	unsigned long format;
	ssize_t len;

	free(path);
	if (fd < 0)
		return FORMAT_NEWEST;
	len = io_read_at(fd, line, sizeof(line) - 1, 0);
	close(fd);
	if (len <= 0 || strtoull(line, &end, 10) != interrupted_ms)
		return FORMAT_NEWEST;
	format = strtoul(end, &end, 10);
	return format && format < FORMAT_0_9 && *end == '\n' ? (uint32_t)format
							     : FORMAT_NEWEST;
}
