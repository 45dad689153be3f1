/* Hashes the boot ID and the inode of the PID namespace. */
#include "runtime/system/pid_space.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

uint64_t pid_space(void)
{
	const int fd =
		open("/proc/sys/kernel/random/boot_id", O_RDONLY | O_CLOEXEC);
	struct stat st;
	char boot[36];
	ssize_t n;

	if (fd < 0)
		return 0;
	n = read(fd, boot, sizeof(boot));
	close(fd);
	if (n != sizeof(boot) || stat("/proc/self/ns/pid", &st))
		return 0;
	return XXH3_64bits_withSeed(boot, sizeof(boot), st.st_ino);
}
