/*
 * Tests that the store's drafts (the bytes of files being written) survive when
 * the process is killed at a system call, or when that call fails.  Also counts
 * the syncs that writes need.  These tests use real disk threads.
 */

#include "draft_fixture.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <limits.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/statfs.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/mem.h"
#include "lib/tempdir.h"
#include "runtime/loop/loop_uv.h"
#include "runtime/report/log.h"
#include "store/drafts/draft_pages.h"

enum { STEPS = 30, SEEDS = 3, POINTS = 40, KILL = -1 };

static atomic_uint calls, file_syncs, folder_syncs;
static atomic_uint fault_at; /* 0: never */
static atomic_int fault;     /* an errno, or KILL */
static atomic_bool stays;    /* All later calls fail too. */
static atomic_bool fails_syncs, sync_failed, holds_folder;
static atomic_int wait_error;     /* the errno of a wait for write-back, or 0 */
static atomic_bool forbids_waits; /* as a seccomp filter may */
/* The ends of the last ranges that were waited for, and dropped. */
static _Atomic uint64_t waited_to, dropped_to, dropped_bytes;
static _Atomic uint64_t unused_memory;

static bool fails(void)
{
	const unsigned n = ++calls;

	if (!fault_at || n < fault_at || (n > fault_at && !stays))
		return false;
	if (fault == KILL)
		raise(SIGKILL);
	errno = fault;
	return true;
}

#define WRAP(type, name, ...)            \
	type __real_##name(__VA_ARGS__); \
	type __wrap_##name(__VA_ARGS__); \
	type __wrap_##name(__VA_ARGS__)

WRAP(int, openat, int dir, const char *path, int flags, unsigned mode)
{
	return fails() ? -1 : __real_openat(dir, path, flags, mode);
}

WRAP(int, renameat, int from_dir, const char *from, int to_dir, const char *to)
{
	return fails() ? -1 : __real_renameat(from_dir, from, to_dir, to);
}

WRAP(int, ftruncate, int fd, off_t len)
{
	return fails() ? -1 : __real_ftruncate(fd, len);
}

/* The write before the one that fails is short. */
WRAP(ssize_t, pwrite, int fd, const void *buf, size_t len, off_t at)
{
	if (fails())
		return -1;
	return __real_pwrite(fd, buf, calls + 1 == fault_at ? len / 2 + 1 : len,
			     at);
}

WRAP(int, unlinkat, int dir, const char *path, int flags)
{
	return fault == KILL && fails() ? -1
					: __real_unlinkat(dir, path, flags);
}

WRAP(int, fdatasync, int)
{
	file_syncs++;
	errno = EIO;
	if (!fails() && !fails_syncs)
		return 0;
	sync_failed = true;
	return -1;
}

WRAP(int, fsync, int)
{
	folder_syncs++;
	while (holds_folder)
		usleep(1000);
	return fails() ? -1 : 0;
}

WRAP(int, syncfs, int)
{
	return 0;
}

WRAP(int, sync_file_range, int, off_t at, off_t len, unsigned flags)
{
	if (forbids_waits) {
		errno = EPERM;
		return -1;
	}
	if (!(flags & SYNC_FILE_RANGE_WAIT_BEFORE))
		return 0;
	waited_to = (uint64_t)(at + len);
	errno = wait_error;
	return wait_error ? -1 : 0;
}

WRAP(int, posix_fadvise, int, off_t at, off_t len, int advice)
{
	if (advice == POSIX_FADV_DONTNEED) {
		dropped_to = (uint64_t)(at + len);
		dropped_bytes += (uint64_t)len;
	}
	return 0;
}

WRAP(uint64_t, memory_unused, const char *)
{
	return unused_memory;
}

WRAP(int, fstatfs, int, struct statfs *st)
{
	*st = (struct statfs){ 0 };
	return 0;
}

static void prepare(void)
{
	static const uint8_t cluster[] = "cluster of tests";

	workload_use_memory();
	log_set_level(LOG_LEVEL_ERROR);
	f = (struct fixture){ .capacity = 256 * MIB,
			      .evictor = "lru",
			      .cluster = cluster,
			      .threads = 1 };
	f.parent = tempdir_make();
	f.dir = mem_printf("%s/cache", f.parent);
}

static void start(void)
{
	f.loop = loop_uv_new();
	store_start();
	calls = file_syncs = folder_syncs = 0;
	sync_failed = false;
	waited_to = dropped_to = dropped_bytes = unused_memory = 0;
	wait_error = 0;
	forbids_waits = false;
}

static void end(void)
{
	store_stop();
	loop_uv_free(f.loop);
	free(f.dir);
	tempdir_remove(f.parent);
}

static unsigned count_calls(void)
{
	unsigned i;

	prepare();
	start();
	for (i = 0; i < STEPS; i++)
		assert_int_equal(script_step(i), 0);
	i = calls;
	end();
	return i;
}

static void at_many_points(void (*play)(unsigned call, unsigned point))
{
	const unsigned points = workload_share(POINTS);
	unsigned seed, n, i;

	for (seed = 0; seed < SEEDS; seed++) {
		script_make(seed + 100, STEPS, 700 * KIB);
		n = count_calls();
		assert_true(n > POINTS);
		for (i = 0; i < points; i++)
			play(n * i / points + 1, i);
		script_free();
	}
}

static void finish_script(unsigned from)
{
	for (; from < STEPS; from++)
		assert_int_equal(script_step(from), 0);
	store_stop();
	store_start();
	script_check(STEPS, SCRIPT_ACKNOWLEDGED);
	script_drop_all();
	end();
}

static void kill_at(unsigned call, unsigned)
{
	unsigned *steps = mmap(NULL, sizeof(*steps), PROT_READ | PROT_WRITE,
			       MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	int status;
	pid_t pid;

	prepare();
	pid = fork();
	if (pid == 0) {
		start();
		fault = KILL;
		fault_at = call;
		while (*steps < STEPS && script_step(*steps) == 0)
			++*steps;
		_exit(1);
	}
	assert_int_equal(waitpid(pid, &status, 0), pid);
	assert_true(WIFSIGNALED(status) && WTERMSIG(status) == SIGKILL);
	start();
	script_check(*steps, SCRIPT_ACKNOWLEDGED);
	finish_script(*steps);
	munmap(steps, sizeof(*steps));
}

static void acknowledged_edits_survive_a_kill(void **)
{
	at_many_points(kill_at);
}

/* After a failed sync, the draft accepts edits again only after a restart. */
static void fail_at(unsigned call, unsigned point)
{
	unsigned steps = 0;
	int rv = 0;

	prepare();
	start();
	fault = point % 2 ? EIO : ENOSPC;
	stays = point % 4 < 2;
	fault_at = call;
	while (steps < STEPS && !(rv = script_step(steps)))
		steps++;
	fault_at = 0;
	assert_true(!rv || rv == -fault);
	if (!sync_failed) {
		script_check(steps, SCRIPT_ACKNOWLEDGED);
		finish_script(steps);
		return;
	}
	assert_true(script_step(steps) <= 0);
	script_check(steps, SCRIPT_SYNCED);
	store_stop();
	store_start();
	script_check(steps, SCRIPT_SYNCED);
	finish_script(0);
}

static void synced_edits_survive_disk_errors(void **)
{
	at_many_points(fail_at);
}

static void a_failed_sync_cannot_be_retried(void **)
{
	prepare();
	start();
	assert_int_equal(draft_put(1, 1, 1, 0, 10, true), 0);
	assert_int_equal(draft_put(1, 2, 1, 10, 10, false), 0);
	fails_syncs = true;
	assert_int_equal(draft_put(1, 2, 1, 10, 10, true), -EIO);
	fails_syncs = false;
	assert_int_equal(draft_put(1, 2, 1, 10, 10, true), -EIO);
	store_stop();
	store_start();
	assert_int_equal(draft_compare(1, 1, 1, 0, 99), 10);
	assert_int_equal(draft_compare(1, 2, 1, 0, 99), -ENODATA);
	end();
}

/* The leader would treat a damaged draft as lost, including its synced edits.
 */
static void truncation_after_a_failed_sync_is_not_damage(void **)
{
	struct store_draft_state st;

	prepare();
	start();
	assert_int_equal(draft_put(1, 1, 1, 0, 10, true), 0);
	assert_int_equal(draft_put(1, 2, 1, 10, 10, false), 0);
	fails_syncs = true;
	assert_int_equal(draft_put(1, 2, 1, 10, 10, true), -EIO);
	fails_syncs = false;
	assert_int_equal(draft_compare(1, 2, 1, 0, 99), -EIO);
	assert_true(store_draft_state(f.store, 1, &st));
	assert_false(st.damaged);
	assert_int_equal(draft_compare(1, 1, 1, 0, 99), 10);
	end();
}

/* Writes the MiB with this number, as the edit with the same number. */
static int put_mib(uint64_t number, bool sync)
{
	return draft_put(1, number, 1, (number - 1) * MIB, MIB, sync);
}

static void a_large_draft_leaves_the_page_cache(void **)
{
	prepare();
	start();
	for (unsigned i = 1; i <= 24; i++)
		assert_int_equal(put_mib(i, false), 0);
	assert_int_equal(waited_to, 16 * MIB);
	assert_int_equal(dropped_to, 16 * MIB);
	assert_int_equal(dropped_bytes, 8 * MIB);
	assert_int_equal(file_syncs, 0);
	wait_error = ENOSYS; /* as in some sandboxes */
	assert_int_equal(put_mib(25, true), 0);
	assert_int_equal(dropped_to, 24 * MIB);
	assert_int_equal(dropped_bytes, 16 * MIB);
	assert_int_equal(draft_compare(1, 25, 1, 15 * MIB, 2 * MIB), 2 * MIB);
	end();
}

static void free_memory_holds_a_draft_until_it_is_stored(void **)
{
	struct store_draft_req drop = { .draft = 1, .edit_seq = 24, .file = 1 };

	prepare();
	start();
	unused_memory = 1024 * MIB;
	for (unsigned i = 1; i <= 24; i++)
		assert_int_equal(put_mib(i, i == 24), 0);
	assert_int_equal(waited_to, 24 * MIB);
	assert_int_equal(dropped_bytes, 0);
	assert_int_equal(draft_do(store_draft_drop, &drop), 0);
	assert_int_equal(dropped_bytes, 16 * MIB);
	assert_true(is_complete(1));
	end();
}

static struct draft_pages pages = { .mutex = { PTHREAD_MUTEX_INITIALIZER } };

/* Simulates a save of 1 GiB, and returns how many MiB stay in memory.  The
 * rates are in MB/s. */
static uint64_t mib_kept(uint64_t writer, uint64_t disk, uint64_t unused_mib)
{
	static struct written_range r = { .bytes = 4 * MIB };
	const uint64_t writer_ns = r.bytes * 1000 / writer;
	uint64_t kept = 0;

	r.now_ns += UINT64_C(60000000000);
	r.waited_ns = disk < writer ? r.bytes * 1000 / disk - writer_ns : 0;
	for (r.draft_bytes = r.bytes; r.draft_bytes <= 1024 * MIB;
	     r.draft_bytes += r.bytes) {
		r.now_ns += writer_ns + r.waited_ns;
		unused_memory = (unused_mib - kept) * MIB;
		if (draft_pages_decide(&pages, &r) == PAGES_KEEP)
			kept += r.bytes / MIB;
	}
	return kept;
}

static void pages_stay_for_a_slow_disk_in_half_the_memory(void **)
{
	assert_int_equal(mib_kept(50, 125, 4096), 1024);
	assert_int_equal(mib_kept(1000, 125, 4096), 1024);
	assert_int_equal(mib_kept(1000, 250, 4096), 1024);
	assert_int_equal(mib_kept(400, 250, 4096), 1024);
	assert_int_equal(mib_kept(1000, 500, 4096), 1024);
	assert_int_equal(mib_kept(2500, 1000, 4096), 1024);
	assert_in_range(mib_kept(1000, 125, 512), 200, 256);
	assert_int_equal(mib_kept(1000, 125, 0), 0);
	assert_int_equal(
		draft_pages_decide(&pages, &(struct written_range){ 0 }),
		PAGES_DROP_ALL);
	assert_in_range(mib_kept(1000, 3000, 4096), 1, 64);
	assert_int_equal(mib_kept(50, 3000, 4096), 0);
	assert_in_range(mib_kept(1000, 125, 4096), 1000, 1024);
}

/* They may have been kept before the disk proved fast. */
static void pages_of_a_fast_disk_go_when_memory_runs_out(void **)
{
	assert_int_equal(mib_kept(1000, 3000, 0), 0);
	assert_true(pages.disk_is_fast);
	assert_int_equal(
		draft_pages_decide(&pages, &(struct written_range){ 0 }),
		PAGES_DROP_ALL);
}

/* The kernel reports such an error only once. */
static void a_failed_write_back_fails_the_next_sync(void **)
{
	unsigned i = 1;

	prepare();
	start();
	for (; i <= 4; i++)
		assert_int_equal(put_mib(i, i == 4), 0);
	wait_error = EIO;
	for (; i < 20; i++)
		assert_int_equal(put_mib(i, false), 0);
	assert_int_equal(put_mib(20, false), -EIO);
	wait_error = 0;
	assert_int_equal(put_mib(20, true), -EIO);
	store_stop();
	store_start();
	assert_int_equal(draft_compare(1, 4, 1, 3 * MIB, MIB), MIB);
	assert_int_equal(draft_compare(1, 5, 1, 0, 99), -ENODATA);
	end();
}

static void a_forbidden_wait_is_not_a_failed_write_back(void **)
{
	unsigned i = 1;

	prepare();
	start();
	forbids_waits = true;
	for (; i < 24; i++)
		assert_int_equal(put_mib(i, false), 0);
	forbids_waits = false;
	wait_error = EPERM; /* from a network file system */
	assert_true(put_mib(i, false) < 0);
	wait_error = 0;
	assert_int_equal(put_mib(i, true), -EIO);
	end();
}

static unsigned count_open_draft_files(void)
{
	char path[PATH_MAX];
	unsigned count = 0;
	glob_t fds;
	ssize_t n;

	assert_int_equal(glob("/proc/self/fd/*", 0, NULL, &fds), 0);
	for (size_t i = 0; i < fds.gl_pathc; i++) {
		n = readlink(fds.gl_pathv[i], path, sizeof(path) - 1);
		path[n < 0 ? 0 : n] = '\0';
		count += strstr(path, "/drafts-") != NULL;
	}
	globfree(&fds);
	return count;
}

/* The kernel may forget the write-back error of a file that is closed. */
static void unsynced_files_stay_open(void **)
{
	prepare();
	start();
	assert_int_equal(put_mib(1, false), 0);
	assert_int_equal(put_mib(2, false), 0);
	assert_int_equal(count_open_draft_files(), 2);
	assert_int_equal(put_mib(3, true), 0);
	assert_int_equal(count_open_draft_files(), 0);
	assert_int_equal(put_mib(4, false), 0);
	assert_int_equal(count_open_draft_files(), 2);
	end();
	assert_int_equal(count_open_draft_files(), 0);
}

static void files_that_cannot_stay_open_are_synced(void **)
{
	struct rlimit old, low;

	prepare();
	start();
	assert_int_equal(getrlimit(RLIMIT_NOFILE, &old), 0);
	low = (struct rlimit){ 80, old.rlim_max };
	assert_int_equal(setrlimit(RLIMIT_NOFILE, &low), 0);
	for (uint64_t draft = 1; draft <= 7; draft++) {
		assert_int_equal(draft_put(draft, 1, 1, 0, 1000, false), 0);
		assert_int_equal(file_syncs > 0, draft > 5);
	}
	assert_int_equal(setrlimit(RLIMIT_NOFILE, &old), 0);
	assert_int_equal(count_open_draft_files(), 10);
	end();
}

static void a_full_disk_evicts_cached_files(void **)
{
	prepare();
	start();
	assert_int_equal(fill(1, MIB), MIB);
	f.rules.pinned = true;
	assert_int_equal(fill(2, MIB), MIB);
	fault = ENOSPC;
	stays = false;
	fault_at = calls + 1;
	assert_int_equal(draft_put(1, 1, 1, 0, 10, true), -ENOSPC);
	fault_at = 0;
	assert_true(!is_complete(1) && is_complete(2));
	assert_int_equal(draft_put(1, 1, 1, 0, 10, true), 0);
	end();
}

static unsigned n_synced;

static void on_synced(struct store_draft_req *, int code)
{
	assert_int_equal(code, 0);
	n_synced++;
}

static void small_files_sync_once_and_share_folder_syncs(void **)
{
	enum { FILES = 12 };
	static char bytes[100000];
	const struct store_edit edit = { STORE_WRITE, 0, sizeof(bytes), bytes };
	struct store_draft_req reqs[FILES];
	struct store_draft_start begin = { 0 };
	unsigned i;

	prepare();
	start();
	assert_int_equal(draft_put(99, 1, 1, 0, 10, true), 0);
	file_syncs = folder_syncs = 0;
	holds_folder = true;
	for (i = 0; i < FILES; i++) {
		begin.draft = i + 1;
		reqs[i] = (struct store_draft_req){ i + 1, &edit, 1, 1,
						    .sync = true };
		assert_int_equal(store_draft_begin(f.store, &begin, NULL), 0);
		store_draft_write(f.store, &reqs[i], on_synced);
	}
	for (i = 0; i < 30000 && file_syncs < FILES; i++)
		usleep(1000);
	holds_folder = false;
	while (n_synced < FILES)
		loop_uv_run_once(f.loop);
	assert_int_equal(file_syncs, FILES);
	assert_in_range(folder_syncs, 1, FILES / 2);
	folder_syncs = 0;
	assert_int_equal(draft_put(1, 2, 1, 5, 10, true), 0);
	assert_int_equal(draft_put(1, 2, 1, 5, 10, true), 0);
	assert_int_equal(file_syncs + folder_syncs, FILES + 1);
	end();
}

TEST_MAIN(TEST(acknowledged_edits_survive_a_kill),
	  TEST(synced_edits_survive_disk_errors),
	  TEST(a_failed_sync_cannot_be_retried),
	  TEST(truncation_after_a_failed_sync_is_not_damage),
	  TEST(a_large_draft_leaves_the_page_cache),
	  TEST(free_memory_holds_a_draft_until_it_is_stored),
	  TEST(pages_stay_for_a_slow_disk_in_half_the_memory),
	  TEST(pages_of_a_fast_disk_go_when_memory_runs_out),
	  TEST(a_failed_write_back_fails_the_next_sync),
	  TEST(a_forbidden_wait_is_not_a_failed_write_back),
	  TEST(unsynced_files_stay_open),
	  TEST(files_that_cannot_stay_open_are_synced),
	  TEST(a_full_disk_evicts_cached_files),
	  TEST(small_files_sync_once_and_share_folder_syncs))
