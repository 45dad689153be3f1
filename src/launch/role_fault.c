/* Implements role_fault.h. */

#include "launch/role_fault.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "runtime/system/io.h"

#define FAULT_FILE "fault"

void role_fault_set(const char *dir, const char *text)
{
	char *path = mem_printf("%s/" FAULT_FILE, dir);

	if (!text || io_replace_file(dir, FAULT_FILE, text, strlen(text)))
		unlink(path);
	free(path);
}

char *role_fault_get(const char *dir)
{
	char *path = mem_printf("%s/" FAULT_FILE, dir), text[1024];
	const int fd = open(path, O_RDONLY | O_CLOEXEC);
	const ssize_t len = fd < 0 ? 0 : io_read_at(fd, text, sizeof(text), 0);

	if (fd >= 0)
		close(fd);
	free(path);
	return len > 0 ? mem_strn(text, (size_t)len) : NULL;
}
