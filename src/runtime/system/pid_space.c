/* Hashes the boot ID and the inode of the PID namespace. */
#include "runtime/system/pid_space.h"

#include <string.h>
#include <sys/stat.h>

#include "runtime/system/proc.h"

#define XXH_INLINE_ALL
#include <xxhash.h>

uint64_t pid_space(void)
{
	char boot[PROC_BOOT_ID_SIZE];
	struct stat st;

	if (!proc_boot_id(boot) || stat("/proc/self/ns/pid", &st))
		return 0;
	return XXH3_64bits_withSeed(boot, strlen(boot), st.st_ino);
}
