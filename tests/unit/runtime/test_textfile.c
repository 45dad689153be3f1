/* Tests the text file reader: line endings, encodings, errors and trimming. */

#include "lib/test.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "lib/tempdir.h"
#include "runtime/config/textfile.h"

static char *dir;
static struct textfile f;
static struct err err;

static int setup(void **)
{
	dir = tempdir_make();
	return 0;
}

static int teardown(void **)
{
	textfile_close(&f);
	tempdir_remove(dir);
	return 0;
}

static int load(const char *bytes, size_t len)
{
	const char *path = tempdir_file(dir, "f", "");
	int fd = open(path, O_WRONLY);

	assert_int_equal(write(fd, bytes, len), len);
	close(fd);
	textfile_close(&f);
	return textfile_open(&f, path, 100000, &err);
}

#define LOAD(bytes) load(bytes, sizeof(bytes) - 1)

static void is_line(const char *text)
{
	const char *line = textfile_line(&f);

	if (text)
		assert_string_equal(line, text);
	else
		assert_null(line);
}

static void lines_end_in_any_way(void **)
{
	assert_int_equal(LOAD("a\r\nb\n\n c \r\r\nd"), 0);
	is_line("a");
	is_line("b");
	is_line("");
	is_line(" c ");
	is_line("d");
	assert_int_equal(f.line, 5);
	is_line(NULL);
	assert_int_equal(LOAD("a\rb\r"), 0);
	is_line("a");
	is_line("b");
	is_line(NULL);
	assert_int_equal(LOAD("a\rb\n"), 0); /* a name may have one */
	is_line("a\rb");
	assert_int_equal(LOAD(""), 0);
	is_line(NULL);
}

static void encodings_are_told_apart(void **)
{
	assert_int_equal(LOAD("\xef\xbb\xbf\xc3\xbc\n"), 0);
	is_line("\xc3\xbc");
	assert_int_equal(LOAD("\xff\xfe"
			      "a\0\r\0\n\0\xfc\0\xac\x20\x3d\xd8\x00\xde"),
			 0);
	is_line("a");
	is_line("\xc3\xbc\xe2\x82\xac\xf0\x9f\x98\x80");
	is_line(NULL);
	assert_int_equal(LOAD("\xfe\xff\0a\0\n\0b"), 0);
	is_line("a");
	is_line("b");
	assert_int_equal(LOAD("\xff\xfe"), 0);
	is_line(NULL);
	assert_int_equal(LOAD("\xff"), 0);
	is_line("\xff");
	assert_int_equal(LOAD("\xfc\n"), 0); /* bytes of a path */
	is_line("\xfc");
}

static void bad_utf16_is_refused_with_its_line(void **)
{
	assert_int_equal(LOAD("a\0\n\0"), -EINVAL);
	assert_non_null(strstr(err.msg, "line 1 contains a NUL byte"));
	assert_non_null(strstr(err.msg, "without a byte order mark; save it"));
	assert_int_equal(LOAD("\xff\xfe\n\0\x3d\xd8x\0"), -EINVAL);
	assert_non_null(strstr(err.msg, "/f: line 2 is not valid UTF-16"));
	assert_int_equal(LOAD("\xff\xfe\n\0\n\0x"), -EINVAL);
	assert_non_null(strstr(err.msg, "/f: line 3 is not valid UTF-16"));
}

static void a_character_may_span_two_reads(void **)
{
	static char bytes[2 + 4 * 20000] = "\xfe\xff";

	for (size_t i = 2; i < sizeof(bytes); i += 4)
		memcpy(bytes + i, (char[]){ '\xd8', '\x3d', '\xde', 0 }, 4);
	assert_int_equal(load(bytes, sizeof(bytes)), 0);
	assert_int_equal(f.len, sizeof(bytes) - 2);
	for (size_t i = 0; i < f.len; i += 4)
		assert_memory_equal(f.text + i, "\xf0\x9f\x98\x80", 4);
}

static void a_nul_is_refused_with_its_line(void **)
{
	assert_int_equal(LOAD("one\ntwo\0\n"), -EINVAL);
	assert_non_null(strstr(
		err.msg, "/f: not a text file: line 2 contains a NUL byte"));
	assert_int_equal(textfile_open(&f, "/dev/zero", 100000, &err), -EFBIG);
	assert_string_equal(err.msg, "/dev/zero: file is larger than 97 KiB");
	assert_int_equal(textfile_open(&f, "/no/file", 1, &err), -ENOENT);
	assert_string_equal(err.msg, "/no/file: No such file or directory");
	assert_int_equal(textfile_open(&f, dir, 1, &err), -EISDIR);
}

static void blanks_and_quotes_are_cut_off(void **)
{
	char a[] = "\xef\xbb\xbf \ta b\xc2\xa0\r\n ", b[] = " \"a b\" ",
	     c[] = "\"", d[] = "'a\"", e[] = " \xc2\xa0", g[] = "\xc3\xa0";

	assert_string_equal(textfile_trim(a), "a b");
	assert_string_equal(textfile_unquote(b), "a b");
	assert_string_equal(textfile_unquote(c), "\"");
	assert_string_equal(textfile_unquote(d), "'a\"");
	assert_string_equal(textfile_trim(e), "");
	assert_string_equal(textfile_trim(g), "\xc3\xa0");
}

#define LONG_LINES 120000 /* more than 1 MiB */

static int expect_number(void *arg, char *line)
{
	unsigned *next = arg;
	char text[16];

	snprintf(text, sizeof(text), "/%08u", (*next)++);
	assert_string_equal(line, text);
	return 0;
}

/* Writes numbered lines and then `last`, with `zeros` zero bytes after each
 * byte.  Returns the result of reading them. */
static int read_long_file(const char *line_end, unsigned zeros, char last)
{
	const char *path = tempdir_file(dir, "f", "");
	FILE *out = fopen(path, "w");
	unsigned next = 0;
	char text[16];
	int rv;

	if (zeros)
		fputs("\xff\xfe", out);
	for (unsigned i = 0; i < LONG_LINES; i++) {
		snprintf(text, sizeof(text), "/%08u%s", i,
			 i + 1 < LONG_LINES ? line_end : "");
		for (const char *c = text; *c; c++)
			fwrite((char[]){ *c, 0 }, 1 + zeros, 1, out);
	}
	fwrite((char[]){ last, 0 }, 1 + zeros, 1, out);
	fclose(out);
	rv = textfile_each_line(path, expect_number, &next, &err);
	if (*line_end) /* Only a line with a NUL is withheld. */
		assert_int_equal(next, LONG_LINES - (last == '\0'));
	return rv;
}

static unsigned lines_before_binary_data(void)
{
	static const char data[] = "/00000000\n/00000001\nPK\0\n\0\n";
	const char *path = tempdir_file(dir, "f", "");
	FILE *out = fopen(path, "w");
	unsigned next = 0;

	fwrite(data, sizeof(data) - 1, 1, out);
	fclose(out);
	assert_int_equal(textfile_each_line(path, expect_number, &next, &err),
			 -EINVAL);
	assert_non_null(strstr(err.msg, "line 3 contains a NUL"));
	return next;
}

static void a_long_file_is_read_in_chunks(void **)
{
	assert_int_equal(read_long_file("\r\n", 1, '\n'), 0);
	assert_int_equal(read_long_file("\r", 0, '\r'), 0);
	assert_int_equal(read_long_file("\n", 0, '\0'), -EINVAL);
	assert_non_null(strstr(err.msg, "line 120000 contains a NUL"));
	assert_int_equal(lines_before_binary_data(), 2);
	assert_int_equal(read_long_file("", 0, '\n'), -EINVAL);
	assert_non_null(strstr(err.msg, "line 1 is longer"));
}

/* Each line makes the writer send the next piece. */
struct slow_writer {
	int fd;
	unsigned lines;
};

static int expect_and_write(void *arg, char *line)
{
	static const char *const lines[] = { "a", "b", "c\rd" };
	struct slow_writer *w = arg;

	assert_string_equal(line, lines[w->lines]);
	if (++w->lines == 1)
		assert_int_equal(write(w->fd, "\0\n\0c\0\r\0d\0", 9), 9);
	if (w->lines == 2)
		close(w->fd);
	return 0;
}

static void a_pipe_is_read_as_it_is_written(void **)
{
	struct slow_writer w = { 0 };
	char path[32];
	int fds[2];

	assert_int_equal(pipe(fds), 0);
	w.fd = fds[1];
	assert_int_equal(write(w.fd,
			       "\xff\xfe"
			       "a\0\r\0\n\0b\0\r",
			       11),
			 11);
	snprintf(path, sizeof(path), "/proc/self/fd/%d", fds[0]);
	assert_int_equal(textfile_each_line(path, expect_and_write, &w, &err),
			 0);
	assert_int_equal(w.lines, 3);
	close(fds[0]);
}

TEST_MAIN(TEST_WITH(a_pipe_is_read_as_it_is_written),
	  TEST_WITH(a_long_file_is_read_in_chunks),
	  TEST_WITH(lines_end_in_any_way), TEST_WITH(encodings_are_told_apart),
	  TEST_WITH(bad_utf16_is_refused_with_its_line),
	  TEST_WITH(a_character_may_span_two_reads),
	  TEST_WITH(a_nul_is_refused_with_its_line),
	  TEST_WITH(blanks_and_quotes_are_cut_off))
