#include "fuse/intent.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/syscall.h>

/* Programs probe a destination with O_PATH or O_DIRECTORY before they make it.
 */
static bool opens_for_reading(unsigned long long flags)
{
	return !(flags & (O_ACCMODE | O_CREAT | O_PATH | O_DIRECTORY));
}

bool intent_is_reading(pid_t thread)
{
	unsigned long long args[3];
	char path[32], line[256], *at;
	long number;
	FILE *f;

	snprintf(path, sizeof(path), "/proc/%d/syscall", (int)thread);
	f = fopen(path, "re");
	if (!f)
		return false;
	at = fgets(line, sizeof(line), f);
	fclose(f);
	if (!at)
		return false;
	number = strtol(line, &at, 10);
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
