/* The kernel's release, and the switches that turn its features off. */
#include "runtime/system/kernel.h"

#include <pthread.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/utsname.h>
#include <unistd.h>

#include "base/defs.h"

static const char *const switches[] = {
	[KERNEL_OPENAT2] = "ACACHED_TEST_NO_OPENAT2",
	[KERNEL_PROC_SYSCALL] = "ACACHED_TEST_NO_PROC_SYSCALL",
	[KERNEL_KILLPRIV] = "ACACHED_TEST_NO_KILLPRIV",
	[KERNEL_FDINFO_INO] = "ACACHED_TEST_NO_FDINFO_INO",
	[KERNEL_POPULATE] = "ACACHED_TEST_NO_POPULATE",
	[KERNEL_CACHESTAT] = "ACACHED_TEST_NO_CACHESTAT",
	[KERNEL_DIRECT_MMAP] = "ACACHED_TEST_NO_DIRECT_MMAP",
	[KERNEL_RESEND] = "ACACHED_TEST_NO_RESEND",
	[KERNEL_PASSTHROUGH] = "ACACHED_TEST_NO_PASSTHROUGH",
};

static bool disabled[ARRAY_SIZE(switches)];

static void kernel_read_switches(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(switches); i++)
		disabled[i] = getenv(switches[i]) != NULL;
}

bool kernel_is_disabled(enum kernel_feature feature)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;

	pthread_once(&once, kernel_read_switches);
	return disabled[feature];
}

int kernel_huge_page_advice(void)
{
	return getpagesize() == 4096 ? MADV_HUGEPAGE : MADV_NOHUGEPAGE;
}

bool kernel_is_before(unsigned major, unsigned minor)
{
	unsigned long running;
	struct utsname u;
	char *at;

	if (uname(&u))
		return true;
	running = strtoul(u.release, &at, 10);
	if (running != major)
		return running < major;
	return (*at == '.' ? strtoul(at + 1, NULL, 10) : 0) < minor;
}
