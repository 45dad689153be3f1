/*
 * Tests backing up a master that has its journal on disk, and restoring the
 * backup into a new master.
 */

#include "lib/test.h"

#include <errno.h>
#include <glob.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/mem.h"
#include "core/namespace/format.h"
#include "lib/disk_journal.h"
#include "lib/old_format.h"
#include "lib/tempdir.h"
#include "master/journal/backup.h"
#include "master/journal/restore.h"
#include "runtime/loop/loop_uv.h"

#define ARENA  ((size_t)64 << 20)
#define MOUNTS 20

static uint8_t key[SECRET_KEY_LEN] = "the key of the cluster";

static struct fixture {
	char *old, *new, *raft, *file;
	struct backup backup;
	char *bytes; /* of the file */
	size_t len;
	struct err err;
	uint32_t format, compared_format; /* of the backup */
} f;

struct save {
	struct journal_save save;
	struct loop *loop;
	int code;
	uint64_t index;
	bool done;
};

static void on_saved(struct journal_save *save, int code, uint64_t index)
{
	struct save *s = container_of(save, struct save, save);

	s->code = code;
	s->index = index;
	s->done = true;
	loop_uv_stop(s->loop);
}

static void put_file(const char *bytes, size_t len)
{
	FILE *file = fopen(f.file, "w");

	assert_non_null(file);
	assert_int_equal(fwrite(bytes, 1, len, file), len);
	assert_int_equal(fclose(file), 0);
}

/* Takes a backup as `admin backup` does. */
static void back_up(struct disk_journal *j)
{
	struct save s = { .loop = j->loop };
	struct namespace_totals t;
	uint64_t size = 1;
	ssize_t n;

	journal_save(j->journal, &s.save, on_saved);
	while (!s.done)
		disk_journal_run(j);
	assert_int_equal(s.code, 0);
	f.bytes = mem_alloc((size_t)4 << 20);
	for (f.len = 0; f.len < size; f.len += (size_t)n) {
		n = j->checkpoints->ops->read(j->checkpoints, s.index, f.len,
					      f.bytes + f.len, 100000, &size,
					      NULL);
		assert_true(n > 0);
	}
	namespace_totals(journal_namespace(j->journal), &t);
	f.backup = (struct backup){ .index = s.index, .made_ms = 1 };
	memcpy(f.backup.cluster, t.uuid, sizeof(t.uuid));
	backup_make_trailer(&f.backup, key);
	memcpy(f.bytes + f.len, f.backup.end, BACKUP_TRAILER_LEN);
	f.len += BACKUP_TRAILER_LEN;
	put_file(f.bytes, f.len);
}

static int setup(void **)
{
	struct disk_journal j = { 0 };
	uint64_t i;

	f = (struct fixture){ .old = tempdir_make(), .new = tempdir_make() };
	f.raft = mem_printf("%s/raft", f.new);
	f.file = mem_printf("%s/backup", f.old);
	j.dir = f.old;
	assert_int_equal(disk_journal_start(&j), 0);
	for (i = 0; i < MOUNTS; i++)
		assert_int_equal(disk_journal_mount_one(&j, i, 100), 0);
	back_up(&j);
	f.format = namespace_format(journal_namespace(j.journal));
	disk_journal_stop(&j);
	return 0;
}

static int teardown(void **)
{
	free(f.raft);
	free(f.file);
	free(f.bytes);
	tempdir_remove(f.old);
	tempdir_remove(f.new);
	return 0;
}

static int on_compare(void *, struct namespace *ns, schema_bytes,
		      uint32_t format, struct err *)
{
	assert_true(namespace_has_format(ns, FORMAT_SERVED));
	f.compared_format = format;
	return 0;
}

static int restore_with(const uint8_t *with)
{
	struct restore r = { .file = f.file,
			     .raft_dir = f.raft,
			     .key = with,
			     .compare = on_compare,
			     .arena_size = ARENA };
	int rv;

	assert_int_equal(checkpoints_open(&r.checkpoints, f.new, &f.err), 0);
	rv = restore(&r, &f.err);
	checkpoints_close(r.checkpoints);
	return rv;
}

static void start(struct disk_journal *j)
{
	*j = (struct disk_journal){ .dir = f.new, .raft_dir = f.raft };
	assert_int_equal(disk_journal_start(j), 0);
}

/* Asserts that the namespace has the backup's mounts, and `more` others. */
static void check_tree(struct disk_journal *j, unsigned more)
{
	struct namespace_totals t;
	uint64_t i;

	for (i = 0; i < MOUNTS; i++)
		assert_true(disk_journal_has(j, i));
	namespace_totals(journal_namespace(j->journal), &t);
	assert_int_equal(t.mounts, MOUNTS + more);
	assert_memory_not_equal(t.uuid, f.backup.cluster, 16);
	namespace_check(journal_namespace(j->journal));
}

static size_t files_in(const char *dir)
{
	char *all = mem_printf("%s/*", dir);
	glob_t found = { 0 };
	size_t n;

	glob(all, 0, NULL, &found);
	n = found.gl_pathc;
	globfree(&found);
	free(all);
	return n;
}

static void a_new_cluster_starts_with_the_namespace_of_a_backup(void **)
{
	struct disk_journal j;

	assert_int_equal(restore_with(key), 0);
	start(&j);
	check_tree(&j, 0);
	assert_int_equal(disk_journal_mount_one(&j, 1000, 0), 0);
	disk_journal_stop(&j);
	start(&j);
	check_tree(&j, 1);
	disk_journal_stop(&j);
}

static void an_old_backup_is_migrated(void **)
{
	struct disk_journal j;

	assert_int_equal(restore_with(key), 0);
	assert_int_equal(f.compared_format, f.format);
	start(&j);
	check_tree(&j, 0);
	assert_int_equal(namespace_format(journal_namespace(j.journal)),
			 FORMAT_SERVED);
	disk_journal_stop(&j);
}

static void repeating_a_restore_keeps_later_changes(void **)
{
	struct disk_journal j;

	assert_int_equal(restore_with(key), 0);
	start(&j);
	assert_int_equal(disk_journal_mount_one(&j, 1000, 0), 0);
	disk_journal_stop(&j);
	assert_int_equal(restore_with(key), 0);
	unlink(f.file); /* the backup is no longer needed */
	assert_int_equal(restore_with(key), 0);
	start(&j);
	check_tree(&j, 1);
	disk_journal_stop(&j);
}

static void is_refused(const uint8_t *with, int code, const char *message)
{
	assert_int_equal(restore_with(with), code);
	assert_non_null(strstr(f.err.msg, message));
	assert_null(strchr(f.err.msg, '\n'));
	assert_int_equal(files_in(f.new), 0);
}

static void another_key_is_refused_before_anything_is_written(void **)
{
	uint8_t other[SECRET_KEY_LEN] = "another one";

	is_refused(other, -EACCES, "another key");
}

static void a_file_that_is_not_a_backup_is_refused(void **)
{
	put_file("text", 4);
	is_refused(key, -EBADMSG, "not an acached backup");
	put_file(f.bytes, f.len - BACKUP_TRAILER_LEN);
	is_refused(key, -EBADMSG, "it is truncated");
	unlink(f.file);
	is_refused(key, -ENOENT, "No such file");
}

static void a_backup_of_a_later_version_is_refused(void **)
{
	f.bytes[f.len - 12]++;
	put_file(f.bytes, f.len);
	is_refused(key, -EPROTONOSUPPORT, "a later release of acached");
}

static void a_backup_truncated_anywhere_is_refused(void **)
{
	size_t len;

	for (len = 0; len < f.len; len += f.len / 9) {
		put_file(f.bytes, len);
		is_refused(key, -EBADMSG, "not an acached backup");
	}
}

static void a_flipped_bit_is_found_wherever_it_is(void **)
{
	size_t at;

	for (at = 7; at < f.len; at += f.len / 23) {
		f.bytes[at] ^= 16;
		put_file(f.bytes, f.len);
		assert_int_not_equal(restore_with(key), 0);
		assert_int_equal(files_in(f.new), 0);
		f.bytes[at] ^= 16;
	}
	for (at = f.len - BACKUP_TRAILER_LEN; at < f.len; at++) {
		f.bytes[at] ^= 16;
		put_file(f.bytes, f.len);
		assert_int_not_equal(restore_with(key), 0);
		f.bytes[at] ^= 16;
	}
	assert_int_equal(files_in(f.new), 0);
}

static void an_existing_master_is_left_unchanged(void **)
{
	struct disk_journal j;

	assert_int_equal(mkdir(f.raft, 0700), 0);
	start(&j);
	assert_int_equal(disk_journal_mount_one(&j, 7, 0), 0);
	disk_journal_stop(&j);
	assert_int_equal(restore_with(key), -EEXIST);
	assert_non_null(strstr(f.err.msg, "a master already exists"));
	start(&j);
	assert_true(disk_journal_has(&j, 7));
	assert_false(disk_journal_has(&j, 8));
	disk_journal_stop(&j);
}

/* Kills a restore after `us` microseconds.  Returns true if it had finished. */
static bool kill_after(useconds_t us)
{
	pid_t child = fork();
	int status;

	if (child == 0)
		_exit(restore_with(key) ? 1 : 0);
	usleep(us);
	kill(child, SIGKILL);
	assert_int_equal(waitpid(child, &status, 0), child);
	return WIFEXITED(status);
}

static void a_killed_restore_can_be_repeated(void **)
{
	struct disk_journal j;
	useconds_t us;
	bool ended;

	for (us = 500, ended = false; !ended && us < 5000000; us *= 2) {
		ended = kill_after(us);
		if (access(f.raft, F_OK) < 0 && files_in(f.new) > 0)
			assert_int_equal(restore_check(f.raft, &f.err), -EBUSY);
		assert_int_equal(restore_with(key), 0);
		assert_int_equal(restore_check(f.raft, &f.err), 0);
		start(&j);
		check_tree(&j, 0);
		disk_journal_stop(&j);
		tempdir_remove(f.new);
		f.new = tempdir_make();
		free(f.raft);
		f.raft = mem_printf("%s/raft", f.new);
	}
	assert_true(ended);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST_WITH(a_new_cluster_starts_with_the_namespace_of_a_backup),
		TEST_OLD(an_old_backup_is_migrated),
		TEST_WITH(repeating_a_restore_keeps_later_changes),
		TEST_WITH(another_key_is_refused_before_anything_is_written),
		TEST_WITH(a_file_that_is_not_a_backup_is_refused),
		TEST_WITH(a_backup_of_a_later_version_is_refused),
		TEST_WITH(a_backup_truncated_anywhere_is_refused),
		TEST_WITH(a_flipped_bit_is_found_wherever_it_is),
		TEST_WITH(an_existing_master_is_left_unchanged),
		TEST_WITH(a_killed_restore_can_be_repeated),
	};

	if (access("/dev/shm", W_OK) == 0)
		setenv("TMPDIR", "/dev/shm", 0); /* nothing here needs a disk */
	return cmocka_run_group_tests(tests, NULL, NULL);
}
