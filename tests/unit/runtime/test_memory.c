#include "lib/test.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/mem.h"
#include "lib/tempdir.h"
#include "runtime/memory/memory.h"
#include "runtime/system/cores.h"

#define GIB (UINT64_C(1) << 30)

/* A machine of 8 GiB and 1 GiB of swap. */
static struct fixture {
	char *root;
} f;

static void write_file(const char *name, const char *text)
{
	char path[512], *at;
	FILE *file;

	snprintf(path, sizeof(path), "%s/%s", f.root, name);
	for (at = path + strlen(f.root) + 1; (at = strchr(at, '/')); at++) {
		*at = '\0';
		mkdir(path, 0700);
		*at = '/';
	}
	file = fopen(path, "we");
	assert_non_null(file);
	fputs(text, file);
	fclose(file);
}

static int setup(void **)
{
	f.root = tempdir_make();
	write_file("proc/meminfo",
		   "MemFree: 5 kB\nMemTotal:        8388608 kB\n"
		   "SwapTotal:       1048576 kB\n");
	return 0;
}

static int teardown(void **)
{
	tempdir_remove(f.root);
	return 0;
}

static void the_machines_with_its_swap(void **)
{
	assert_int_equal(memory_limit(f.root), 9 * GIB);
}

static void a_reader_has_the_limit_of_its_job(void **)
{
	uint32_t one, two;

	write_file("proc/self/cgroup", "0::/job\n");
	write_file("proc/1/cgroup", "0::/job/one\n");
	write_file("proc/2/cgroup", "0::/job/two\n");
	write_file("proc/3/cgroup", "0::/../hidden\n");
	write_file("sys/fs/cgroup/memory.max", "2147483648\n");
	write_file("sys/fs/cgroup/job/memory.max", "1073741824\n");
	assert_int_equal(memory_for_pages(f.root, 1, &one), GIB);
	assert_int_equal(memory_for_pages(f.root, 2, &two), GIB);
	assert_int_equal(one, two);
	assert_int_equal(memory_for_pages(f.root, 3, &two), 8 * GIB);
	assert_int_equal(memory_for_pages(f.root, 0, &two), 8 * GIB);
	assert_int_not_equal(one, two);
}

static void a_control_group_may_leave_less(void **)
{
	write_file("proc/self/cgroup", "1:cpu:/x\n0::/pods/one\n");
	assert_int_equal(memory_limit(f.root), 9 * GIB);
	write_file("sys/fs/cgroup/pods/one/memory.max", "max\n");
	assert_int_equal(memory_limit(f.root), 9 * GIB);
	write_file("sys/fs/cgroup/pods/one/memory.max", "4294967296\n");
	assert_int_equal(memory_limit(f.root), 4 * GIB);
	write_file("sys/fs/cgroup/pods/memory.max", "3221225472\n");
	assert_int_equal(memory_limit(f.root), 3 * GIB);
	write_file("sys/fs/cgroup/memory.max", "2147483648\n");
	assert_int_equal(memory_limit(f.root), 2 * GIB);
}

static void the_budget_grows_on_a_large_machine(void **)
{
	write_file("proc/meminfo", "MemTotal: 134217728 kB\n");
	assert_int_equal(memory_budget(0, f.root).worker, 7 * GIB);
	write_file("proc/meminfo", "MemTotal: 2147483648 kB\n");
	assert_int_equal(memory_budget(0, f.root).worker, 14 * GIB);
	setenv("ACACHED_TEST_MEMORY", "68719476736", 1);
	assert_int_equal(memory_budget(0, f.root).mountpoint, GIB / 2);
	unsetenv("ACACHED_TEST_MEMORY");
}

static void the_budget_follows_a_group_of_version_1(void **)
{
	const char *limit = "sys/fs/cgroup/memory/a/memory.limit_in_bytes";

	write_file("proc/self/cgroup", "5:cpu:/x\n4:memory:/a/b\n0::/\n");
	assert_int_equal(memory_budget(0, f.root).mountpoint, 2 * GIB / 8);
	write_file(limit, "1073741824\n");
	assert_int_equal(memory_budget(0, f.root).worker, GIB / 4 / 8 * 7);
	write_file(limit, "100000000\n");
	assert_int_equal(memory_budget(0, f.root).mountpoint, 8 << 20);
	assert_int_equal(memory_budget(8 * GIB, f.root).worker, 7 * GIB);
}

static void a_container_sees_its_group_as_the_root(void **)
{
	write_file("proc/self/cgroup", "0::/\n");
	write_file("sys/fs/cgroup/memory.max", "1073741824\n");
	assert_int_equal(memory_limit(f.root), GIB);
	assert_int_equal(memory_for_namespace(0, f.root), GIB / 3);
	assert_int_equal(memory_namespace_ceiling(0, f.root), GIB / 4 * 3);
	assert_int_equal(memory_namespace_ceiling(GIB / 8, f.root), GIB / 8);
}

static void nothing_is_known_without_proc(void **)
{
	char *nowhere = mem_printf("%s/none", f.root);

	assert_true(memory_limit(nowhere) == UINT64_MAX);
	free(nowhere);
	/* This machine has some. */
	assert_in_range(memory_limit(""), 1, UINT64_MAX - 1);
}

static void a_quota_may_leave_fewer_cores(void **)
{
	const unsigned all = cores_usable(f.root);

	write_file("proc/self/cgroup", "0::/pods/one\n");
	write_file("sys/fs/cgroup/pods/one/cpu.max", "max 100000\n");
	assert_int_equal(cores_usable(f.root), all);
	write_file("sys/fs/cgroup/pods/one/cpu.max", "150000 100000\n");
	assert_int_equal(cores_usable(f.root), all < 2 ? all : 2);
	write_file("sys/fs/cgroup/pods/cpu.max", "20000 100000\n");
	assert_int_equal(cores_usable(f.root), 1);
}

static void a_quota_of_version_1_counts(void **)
{
	const char *quota = "sys/fs/cgroup/cpu,cpuacct/a/cpu.cfs_quota_us";
	const unsigned all = cores_usable(f.root);

	write_file("proc/self/cgroup", "3:cpuset:/\n2:cpu,cpuacct:/pods/a\n");
	write_file("proc/self/mountinfo",
		   "7 6 0:3 /pods /sys/fs/cgroup/cpu,cpuacct ro master:1 - "
		   "cgroup cgroup rw,cpu,cpuacct\n"
		   "8 6 0:4 / /sys/fs/cgroup/cpuset ro - cgroup cgroup "
		   "rw,cpuset\n");
	write_file("sys/fs/cgroup/cpu,cpuacct/a/cpu.cfs_period_us", "100000\n");
	write_file(quota, "-1\n");
	assert_int_equal(cores_usable(f.root), all);
	write_file(quota, "50000\n");
	assert_int_equal(cores_usable(f.root), 1);
}

static void a_container_finds_itself_in_the_hosts_hierarchy(void **)
{
	char pids[32];

	snprintf(pids, sizeof(pids), "0\n%d\n", (int)getpid());
	write_file("proc/self/cgroup", "0::/\n");
	write_file("proc/self/mountinfo",
		   "7 6 0:3 / /sys/fs/cgroup ro - cgroup2 cgroup rw\n"
		   "8 7 0:3 /../.. /sys/fs/cgroup rw - cgroup2 cgroup rw\n");
	write_file("sys/fs/cgroup/pods/a/cgroup.procs", "0\n");
	write_file("sys/fs/cgroup/pods/a/memory.max", "1073741824\n");
	write_file("sys/fs/cgroup/pods/b/cgroup.procs", pids);
	write_file("sys/fs/cgroup/pods/b/memory.max", "3221225472\n");
	assert_int_equal(memory_limit(f.root), 3 * GIB);
	write_file("sys/fs/cgroup/pods/memory.max", "2147483648\n");
	assert_int_equal(memory_limit(f.root), 2 * GIB);
}

static void unused_memory_is_the_least_of_all_groups(void **)
{
	assert_int_equal(memory_unused(f.root), 0);
	write_file("proc/meminfo",
		   "MemTotal: 67108864 kB\nMemFree: 33554432 kB\n");
	write_file("proc/self/cgroup", "4:memory:/old\n0::/job/step\n");
	write_file("sys/fs/cgroup/job/step/memory.max", "max\n");
	write_file("sys/fs/cgroup/job/step/memory.current", "1073741824\n");
	assert_int_equal(memory_unused(f.root), 28 * GIB);
	write_file("sys/fs/cgroup/job/step/memory.high", "17179869184\n");
	assert_int_equal(memory_unused(f.root), 14 * GIB);
	write_file("sys/fs/cgroup/job/memory.max", "17179869184\n");
	assert_int_equal(memory_unused(f.root), 0);
	write_file("sys/fs/cgroup/job/memory.current", "4294967296\n");
	assert_int_equal(memory_unused(f.root), 11 * GIB);
	write_file("sys/fs/cgroup/memory/old/memory.limit_in_bytes",
		   "17179869184\n");
	write_file("sys/fs/cgroup/memory/old/memory.usage_in_bytes",
		   "8589934592\n");
	assert_int_equal(memory_unused(f.root), 7 * GIB);
}

TEST_MAIN(TEST_WITH(unused_memory_is_the_least_of_all_groups),
	  TEST_WITH(the_budget_grows_on_a_large_machine),
	  TEST_WITH(a_quota_of_version_1_counts),
	  TEST_WITH(a_container_finds_itself_in_the_hosts_hierarchy),
	  TEST_WITH(a_quota_may_leave_fewer_cores),
	  TEST_WITH(a_reader_has_the_limit_of_its_job),
	  TEST_WITH(the_machines_with_its_swap),
	  TEST_WITH(a_control_group_may_leave_less),
	  TEST_WITH(the_budget_follows_a_group_of_version_1),
	  TEST_WITH(a_container_sees_its_group_as_the_root),
	  TEST_WITH(nothing_is_known_without_proc))
