/* Which lines of a role's log the owner of a job gets to see. */

#include "lib/test.h"

#include <stdlib.h>
#include <string.h>

#include "cli/run/keeper/log_watch.h"

#define LOG_MODULE "worker"
#include "runtime/report/log_job.h"

static const char *const formats[] = { "logfmt", "json" };

/* `expected` is NULL if the last line of the log is not to be shown. */
static void assert_shown(const char *expected)
{
	struct log_watch w = { 0 };
	char *line = log_last_lines(1);
	char *text = log_watch_line(&w, line);

	if (expected) {
		assert_non_null(text);
		assert_string_equal(text, expected);
	} else {
		assert_null(text);
	}
	assert_null(log_watch_line(&w, line));
	free(text);
	free(line);
}

static void any_event_with_a_warning_is_shown_once(void **)
{
	for (size_t i = 0; i < ARRAY_SIZE(formats); i++) {
		log_configure("info", formats[i], "worker");
		log_job_warn("cannot fly", "new event", "n=%d error=\"%s\"", 1,
			     "no \"wings\"");
		assert_shown("cannot fly: no \"wings\"");
		log_job_warn("slow", "new event", "error=%s", "EIO");
		assert_shown("slow: EIO");
		log_warn("fetch failed", "error=\"%s\"", "no wings");
		assert_shown(NULL);
	}
}

static void a_file_name_is_not_taken_for_a_field(void **)
{
	static const char *const names[] = {
		"a error=wrong " LOG_JOB_WARNING "=wrong",
		"a\" error=\"wrong\" " LOG_JOB_WARNING "=\"wrong\\",
		"a\",\"error\":\"wrong\",\"" LOG_JOB_WARNING "\":\"wrong",
		"error",
	};

	for (size_t i = 0; i < ARRAY_SIZE(formats) * ARRAY_SIZE(names); i++) {
		const char *name = names[i / ARRAY_SIZE(formats)];

		log_configure("info", formats[i % ARRAY_SIZE(formats)], NULL);
		log_warn("event", "path=%s error=%s", name, "right");
		assert_shown(NULL);
		log_job_warn("failed", "event", "path=%s error=%s", name,
			     "right");
		assert_shown("failed: right");
	}
}

static void a_long_error_keeps_its_warning(void **)
{
	char error[3000] = { 0 };

	memset(error, 1, sizeof(error) - 1);
	for (size_t i = 0; i < ARRAY_SIZE(formats); i++) {
		struct log_watch w = { 0 };
		char *line, *text;

		log_configure("info", formats[i], NULL);
		log_job_warn("failed", "event", "error=\"%s\"", error);
		line = log_last_lines(1);
		text = log_watch_line(&w, line);
		assert_non_null(text);
		assert_memory_equal(text, "failed: \1\1", 10);
		free(text);
		free(line);
	}
}

TEST_MAIN(TEST(any_event_with_a_warning_is_shown_once),
	  TEST(a_file_name_is_not_taken_for_a_field),
	  TEST(a_long_error_keeps_its_warning))
