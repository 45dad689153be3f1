#include "fuse/intent.h"

#include <fcntl.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <sys/utsname.h>

/* Programs probe a destination with O_PATH or O_DIRECTORY before they make it.
 */
static bool opens_for_reading(unsigned long long flags)
{
	return !(flags & (O_ACCMODE | O_CREAT | O_PATH | O_DIRECTORY));
}

static bool is_reading(const char *line)
{
	unsigned long long args[3];
	char *at;
	const long number = strtol(line, &at, 10);

	if (at == line)
		return false;
	for (unsigned i = 0; i < 3; i++)
		args[i] = strtoull(at, &at, 16);
#ifdef SYS_open
	if (number == SYS_open)
		return opens_for_reading(args[1]);
#endif
	return number == SYS_execve ||
	       (number == SYS_openat && opens_for_reading(args[2]));
}

/* Before Linux 5.7, reading /proc/PID/syscall takes a mutex that execve holds
 * while it waits for our answer to its lookup. */
static bool may_deadlock(void)
{
	struct utsname u;
	long major;
	char *at;

	if (uname(&u))
		return true;
	major = strtol(u.release, &at, 10);
	return major < 5 ||
	       (major == 5 && (*at != '.' || strtol(at + 1, NULL, 10) < 7));
}

enum intent intent_of(pid_t thread)
{
	char path[32], line[256];
	bool has_line;
	FILE *f;

	snprintf(path, sizeof(path), "/proc/%d/syscall", (int)thread);
	f = may_deadlock() ? NULL : fopen(path, "re");
	if (!f)
		return INTENT_OTHER;
	has_line = fgets(line, sizeof(line), f) != NULL;
	fclose(f);
	if (has_line && strcmp(line, "running\n") == 0)
		return INTENT_RUNNING;
	return has_line && is_reading(line) ? INTENT_READING : INTENT_OTHER;
}
