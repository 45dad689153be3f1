/* Tests the audit log with its real writer thread and real files. */

#include "lib/test.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/mem.h"
#include "lib/tempdir.h"
#include "runtime/report/audit.h"
#include "runtime/report/metrics.h"

#define PATIENCE_MS 60000
#define MIB         (1 << 20)

static struct fixture {
	char *dir;
	struct audit *audit;
	struct err warning;
	char *text;
	uint64_t written, lost; /* before the test */
	unsigned events;
	char path[512];
} f;

static int setup(void **)
{
	f = (struct fixture){ .dir = tempdir_make(),
			      .written = metric_value(METRIC_audit_written),
			      .lost = metric_value(METRIC_audit_lost) };
	return 0;
}

static void close_log(void)
{
	audit_close(f.audit, PATIENCE_MS);
	f.audit = NULL;
}

static int teardown(void **)
{
	close_log();
	free(f.text);
	tempdir_remove(f.dir);
	return 0;
}

static const char *at(const char *name)
{
	snprintf(f.path, sizeof(f.path), "%s/%s", f.dir, name);
	return f.path;
}

static void open_log(const char *one, const char *other)
{
	const char *sets[] = { one, other, NULL };
	struct config c;

	assert_int_equal(config_load(&c, "/dev/null", sets, NULL), 0);
	f.audit = audit_open(&c, f.dir, "x", &f.warning);
	config_close(&c);
}

static const char *text_of(const char *name)
{
	FILE *file = fopen(at(name), "re");
	size_t size = 0;

	assert_non_null(file);
	free(f.text);
	f.text = NULL;
	assert_true(getdelim(&f.text, &size, '\0', file) > 0);
	fclose(file);
	return f.text;
}

/* Returns the line written for an event, without its timestamp. */
static const char *line_of(struct audit_event e)
{
	unlink(at("audit/x.jsonl"));
	open_log(NULL, NULL);
	audit_write(f.audit, &e);
	close_log();
	text_of("audit/x.jsonl");
	assert_memory_equal(f.text, "{\"time\":\"2", 10);
	assert_memory_equal(f.text + 32, "Z\",", 3);
	return f.text + 35;
}

/* Writes events of about 1 KiB each, numbered by their `took_us`. */
static void write_events(unsigned n)
{
	char path[1000] = "";

	memset(path, 'p', sizeof(path) - 1);
	while (n--)
		audit_write(f.audit,
			    &(struct audit_event){ .path = path,
						   .took_us = f.events++ });
}

static uint64_t written(void)
{
	return metric_value(METRIC_audit_written) - f.written;
}

static uint64_t lost(void)
{
	return metric_value(METRIC_audit_lost) - f.lost;
}

static void wait_for_writer(void)
{
	unsigned ms;

	for (ms = 0; written() + lost() < f.events; ms++) {
		assert_true(ms < PATIENCE_MS);
		usleep(1000);
	}
}

static void a_line_has_the_fields_of_its_event(void **)
{
	const struct audit_event e = {
		.via = "s3",
		.user = "ann",
		.claimed = "KEY",
		.from = "::1",
		.operation = "Copy",
		.path = "/a",
		.to = "/b",
		.detail = "d",
		.result = AUDIT_FAILED,
		.code = -ENOENT,
		.status = 404,
		.cut = true,
		.bytes_in = 1,
		.bytes_out = 2,
		.took_us = 3,
	};
	char *want = mem_printf(
		"\"via\":\"s3\",\"user\":\"ann\",\"from\":\"::1\","
		"\"operation\":\"Copy\",\"path\":\"/a\",\"to\":\"/b\","
		"\"detail\":\"d\",\"result\":\"failed\",\"error\":\"%s\","
		"\"status\":404,\"cut\":true,\"bytes_in\":1,\"bytes_out\":2,"
		"\"took_us\":3}\n",
		err_text(-ENOENT));

	assert_string_equal(line_of(e), want);
	free(want);
}

static void names_are_text_whatever_they_contain(void **)
{
	assert_string_equal(
		line_of((struct audit_event){
			.path = "/a\"}\n{\\\033[0m\xc3\xa4\xff\xe2\x80\xa8" }),
		"\"path\":\"/a\\\"}\\u000a{\\\\\\u001b[0m\xc3\xa4\xef\xbf\xbd"
		"ff\\u2028\",\"result\":\"ok\",\"took_us\":0}\n");
}

static void endless_names_are_cut(void **)
{
	static char name[100000];

	memset(name, 1, sizeof(name) - 1);
	line_of((struct audit_event){ .via = name,
				      .user = name,
				      .role = name,
				      .identity = name,
				      .caller = name,
				      .claimed = name,
				      .agent = name,
				      .from = name,
				      .operation = name,
				      .path = name,
				      .to = name,
				      .mountpoint = name,
				      .detail = name,
				      .acl = name,
				      .took_us = 1 });
	assert_in_range(strlen(f.text), 13 * 6 * 4096, 13 * 6 * 4096 + 400);
	assert_non_null(strstr(f.text, "\\u0001...\",\"result\""));
}

static void a_secret_in_place_of_a_name_is_not_kept(void **)
{
	assert_non_null(
		strstr(line_of((struct audit_event){ .claimed = "ann" }),
		       "\"claimed\":\"ann\""));
	assert_non_null(strstr(
		line_of((struct audit_event){
			.claimed =
				"0123456789012345678901234567890123456789" }),
		"\"claimed\":\"0123...\""));
}

static void lines_are_flushed_to_a_private_file(void **)
{
	struct stat st;

	open_log(NULL, NULL);
	write_events(1);
	wait_for_writer();
	assert_int_equal(stat(at("audit"), &st), 0);
	assert_int_equal(st.st_mode & 0777, 0700);
	assert_int_equal(stat(at("audit/x.jsonl"), &st), 0);
	assert_int_equal(st.st_mode & 0777, 0600);
	assert_true(st.st_size > 1000);
}

static void rotation_loses_no_line(void **)
{
	static const char *const names[] = { "audit/x.jsonl.2",
					     "audit/x.jsonl.1",
					     "audit/x.jsonl" };
	unsigned long next = 0, n;
	const char *line;
	unsigned i;

	open_log("audit.file-size=1M", "audit.files=2");
	for (i = 0; i < 3; i++) {
		write_events(1500);
		wait_for_writer();
	}
	assert_int_equal(lost(), 0);
	assert_int_not_equal(access(at("audit/x.jsonl.3"), F_OK), 0);
	for (i = 0; i < ARRAY_SIZE(names); i++) {
		line = text_of(names[i]);
		assert_in_range(strlen(line), i < 2 ? MIB - 2000 : 1, MIB);
		for (; *line; line = strchr(line, '\n') + 1) {
			assert_memory_equal(line, "{\"time\"", 7);
			n = strtoul(
				(const char *)memrchr(
					line, ':',
					(size_t)(strchr(line, '\n') - line)) +
					1,
				NULL, 10);
			assert_true(next ? n == next : n > 0);
			next = n + 1;
		}
	}
	assert_int_equal(next, f.events);
}

static void a_removed_file_is_recreated(void **)
{
	open_log(NULL, NULL);
	write_events(1);
	wait_for_writer();
	assert_int_equal(unlink(at("audit/x.jsonl")), 0);
	assert_int_equal(rmdir(at("audit")), 0);
	write_events(1);
	close_log();
	assert_non_null(strstr(text_of("audit/x.jsonl"), "\"took_us\":1}\n"));
}

static void a_partial_last_line_is_terminated(void **)
{
	assert_int_equal(mkdir(at("audit"), 0700), 0);
	tempdir_file(f.dir, "audit/x.jsonl", "{\"ti");
	open_log(NULL, NULL);
	write_events(1);
	close_log();
	assert_memory_equal(text_of("audit/x.jsonl"), "{\"ti\n{\"time\"", 12);
}

static void lines_lost_to_a_full_disk_are_reported(void **)
{
	struct rlimit before, small;
	struct stat st;

	open_log(NULL, NULL);
	signal(SIGXFSZ, SIG_IGN);
	assert_int_equal(getrlimit(RLIMIT_FSIZE, &before), 0);
	small = (struct rlimit){ 500, before.rlim_max };
	assert_int_equal(setrlimit(RLIMIT_FSIZE, &small), 0);
	write_events(1);
	wait_for_writer();
	assert_int_equal(setrlimit(RLIMIT_FSIZE, &before), 0);
	assert_int_equal(lost(), 1);
	assert_int_equal(stat(at("audit/x.jsonl"), &st), 0);
	assert_int_equal(st.st_size, 0);
	write_events(1);
	close_log();
	assert_int_equal(written(), 1);
	assert_non_null(
		strstr(text_of("audit/x.jsonl"),
		       "\"operation\":\"lost\",\"lines\":1}\n{\"time\""));
}

/* A pipe without a reader simulates a disk that hangs. */
static void a_hung_disk_does_not_block_callers(void **)
{
	static char bytes[1 << 16];
	unsigned ms = 0;
	int fd;

	assert_int_equal(mkdir(at("audit"), 0700), 0);
	assert_int_equal(mkfifo(at("audit/x.jsonl"), 0600), 0);
	fd = open(at("audit/x.jsonl"), O_RDWR | O_NONBLOCK);
	open_log(NULL, NULL);
	write_events(12000);
	assert_in_range(lost(), 3000, 11000);
	assert_int_equal(unlink(at("audit/x.jsonl")), 0);
	while (written() + lost() < f.events)
		if (read(fd, bytes, sizeof(bytes)) <= 0 && usleep(1000) == 0)
			assert_true(ms++ < PATIENCE_MS);
	close_log();
	close(fd);
	assert_non_null(strstr(text_of("audit/x.jsonl"), "\"lost\""));
}

static void a_directory_that_cannot_be_written_is_warned_of(void **)
{
	char *set = mem_printf("audit.dir=%s", tempdir_file(f.dir, "file", ""));

	open_log(set, NULL);
	free(set);
	assert_int_equal(f.warning.code, -ENOTDIR);
	write_events(2);
	close_log();
	assert_int_equal(lost(), 2);
}

static void the_level_none_has_no_log(void **)
{
	open_log("audit.level=none", NULL);
	assert_null(f.audit);
}

TEST_MAIN(TEST_WITH(a_line_has_the_fields_of_its_event),
	  TEST_WITH(names_are_text_whatever_they_contain),
	  TEST_WITH(endless_names_are_cut),
	  TEST_WITH(a_secret_in_place_of_a_name_is_not_kept),
	  TEST_WITH(lines_are_flushed_to_a_private_file),
	  TEST_WITH(rotation_loses_no_line),
	  TEST_WITH(a_removed_file_is_recreated),
	  TEST_WITH(a_partial_last_line_is_terminated),
	  TEST_WITH(lines_lost_to_a_full_disk_are_reported),
	  TEST_WITH(a_hung_disk_does_not_block_callers),
	  TEST_WITH(a_directory_that_cannot_be_written_is_warned_of),
	  TEST_WITH(the_level_none_has_no_log))
