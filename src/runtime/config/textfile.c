/*
 * Reads a text file that a user wrote.
 *
 * The whole file is read into memory, or one chunk of whole lines at a time.
 * Bytes pass unchanged, except that iconv(3) converts a file that starts with
 * the byte order mark of UTF-16.  Lines are then split in place.
 */
#include "runtime/config/textfile.h"

#include <errno.h>
#include <fcntl.h>
#include <iconv.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/mem.h"
#include "runtime/secrets/secret.h"
#include "runtime/system/permission.h"

enum { READ_SIZE = 16 << 10, LINE_SIZE_MAX = 1 << 20 };

#define BOM "\xef\xbb\xbf"

/* A file that is being read. */
struct input {
	int fd;
	const char *data; /* If set, `size` bytes of it replace `fd`. */
	size_t size;
	size_t total; /* bytes read so far */
	bool at_end;
	bool is_utf16;
	iconv_t to_utf8; /* if `is_utf16` */
	/* Between reads, this holds at most an incomplete character. */
	char raw[READ_SIZE];
	size_t len;
};

static void replace_text(struct textfile *f, char *text, size_t size)
{
	if (f->text)
		secret_wipe(f->text, f->size);
	free(f->text);
	f->text = text;
	f->size = size;
}

/* Makes space for `more` bytes and a NUL. */
static void reserve(struct textfile *f, size_t more)
{
	const size_t size = 2 * f->len + more + 1;
	char *text;

	if (f->len + more < f->size)
		return;
	text = mem_array(size, 1);
	if (f->len)
		memcpy(text, f->text, f->len);
	replace_text(f, text, size);
}

/* The number of the line that contains `at`.  f->line counts earlier lines. */
static unsigned line_of(const struct textfile *f, const char *at)
{
	unsigned line = f->line + 1;

	for (const char *c = f->text; c < at; c++)
		line += *c == '\n';
	return line;
}

static int input_check_mark(struct input *in, struct err *err)
{
	if (memcmp(in->raw, "\xff\xfe", 2) != 0 &&
	    memcmp(in->raw, "\xfe\xff", 2) != 0)
		return 0;
	in->to_utf8 = iconv_open("UTF-8", "UTF-16");
	in->is_utf16 = (intptr_t)in->to_utf8 != -1;
	if (in->is_utf16)
		return 0;
	return err_set(
		err, -EINVAL,
		"the file is in UTF-16, but the C library cannot load "
		"its converter (gconv/UTF-16.so); save the file as UTF-8");
}

/* Moves the complete characters to `f`, which has space for them. */
static int input_convert(struct input *in, struct textfile *f, struct err *err)
{
	char *from = in->raw, *to = f->text + f->len;
	size_t space = f->size - f->len - 1;

	/* EINVAL means that the input ends within a character. */
	if (iconv(in->to_utf8, &from, &in->len, &to, &space) == (size_t)-1 &&
	    (errno != EINVAL || in->at_end))
		return err_set(err, -EINVAL,
			       "line %u is not valid UTF-16, although the file "
			       "starts with its byte order mark; save the file "
			       "as UTF-8",
			       line_of(f, to));
	memmove(in->raw, from, in->len);
	f->len = (size_t)(to - f->text);
	return 0;
}

static ssize_t input_fill(struct input *in)
{
	size_t n = READ_SIZE - in->len;

	if (!in->data)
		return read(in->fd, in->raw + in->len, n);
	n = MIN(n, in->size - in->total);
	memcpy(in->raw + in->len, in->data + in->total, n);
	return (ssize_t)n;
}

/* Appends to `f`.  Reads only once, so that the lines of a pipe are not held
 * back. */
static int input_read(struct input *in, struct textfile *f, struct err *err)
{
	const bool is_start = in->total < 2;
	const ssize_t n = input_fill(in);
	int rv;

	if (n < 0)
		return errno == EINTR ? 0 : err_set(err, -errno, "%m");
	in->len += (size_t)n;
	in->total += (size_t)n;
	in->at_end = n == 0;
	if (in->total < 2 && !in->at_end)
		return 0;
	if (is_start && (rv = input_check_mark(in, err)))
		return rv;
	reserve(f, 2 * in->len);
	if (in->is_utf16)
		return input_convert(in, f, err);
	memcpy(f->text + f->len, in->raw, in->len);
	f->len += in->len;
	in->len = 0;
	return 0;
}

static void input_end(struct input *in)
{
	if (in->is_utf16)
		iconv_close(in->to_utf8);
	secret_wipe(in->raw, sizeof(in->raw));
}

/* Converts CR to LF in a file that has no LF, as classic Mac OS wrote them. */
static void fix_line_ends(struct textfile *f)
{
	char *at;

	if (memchr(f->text, '\n', f->len))
		return;
	for (at = f->text; (at = strchr(at, '\r')); at++)
		*at = '\n';
}

/* Turns the bytes that were read into lines.  f->line counts earlier lines. */
static int prepare(struct textfile *f, bool has_lf, struct err *err)
{
	const char *nul = memchr(f->text, '\0', f->len);

	if (nul)
		return err_set(err, -EINVAL,
			       "not a text file: line %u contains a NUL byte, "
			       "so the file is binary, or in UTF-16 without a "
			       "byte order mark; save it as UTF-8 text",
			       line_of(f, nul));
	f->text[f->len] = '\0';
	if (!has_lf)
		fix_line_ends(f);
	if (!f->line && strncmp(f->text, BOM, strlen(BOM)) == 0) {
		f->len -= strlen(BOM);
		memmove(f->text, f->text + strlen(BOM), f->len + 1);
	}
	f->next = f->text;
	return 0;
}

static int input_read_all(struct input *in, struct textfile *f, size_t max,
			  struct err *err)
{
	int rv = 0;

	*f = (struct textfile){ 0 };
	if (in->data)
		reserve(f, in->size + 2 * (size_t)READ_SIZE);
	while (!rv && !in->at_end) {
		rv = input_read(in, f, err);
		if (!rv && in->total > max)
			rv = err_set(err, -EFBIG, "file is larger than %zu KiB",
				     max >> 10);
	}
	input_end(in);
	if (!rv)
		rv = prepare(f, false, err);
	if (rv)
		textfile_close(f);
	return rv;
}

int textfile_read(struct textfile *f, int fd, size_t max, struct err *err)
{
	return input_read_all(&(struct input){ .fd = fd }, f, max, err);
}

int textfile_copy(struct textfile *f, const char *data, size_t size,
		  struct err *err)
{
	return input_read_all(
		&(struct input){ .data = size ? data : "", .size = size }, f,
		size, err);
}

/* Returns a descriptor, or an error. */
static int open_input(const char *path, struct err *err)
{
	const int fd = strcmp(path, "-") == 0
			       ? STDIN_FILENO
			       : open(path, O_RDONLY | O_CLOEXEC);

	if (fd >= 0)
		return fd;
	return permission_explain_file(
		err, err_set(err, -errno, "%s: %m", path), path);
}

/* Returns `rv`, and names the file in an error. */
static int close_input(const char *path, int fd, int rv, struct err *err)
{
	const bool is_stdin = strcmp(path, "-") == 0;

	if (!is_stdin)
		close(fd);
	return rv < 0 ? err_wrap(err, rv, "%s",
				 is_stdin ? "standard input" : path)
		      : rv;
}

int textfile_open(struct textfile *f, const char *path, size_t max,
		  struct err *err)
{
	const int fd = open_input(path, err);

	*f = (struct textfile){ 0 };
	if (fd < 0)
		return fd;
	return close_input(path, fd, textfile_read(f, fd, max, err), err);
}

/* Returns the length up to and including the last `end` before any NUL, or 0.
 * CRs at the very end do not count, since an LF may follow. */
static size_t length_through(const struct textfile *f, char end)
{
	size_t len = f->len ? strnlen(f->text, f->len) : 0;

	while (end == '\r' && len && f->text[len - 1] == end)
		len--;
	while (len && f->text[len - 1] != end)
		len--;
	return len;
}

/* A file that is read in chunks. */
struct chunks {
	struct input in;
	struct textfile rest;  /* read, but not yet split into lines */
	struct textfile lines; /* the current chunk */
	bool has_lf; /* The file has one, so a CR alone ends no line. */
};

/* Reads more, and moves the whole lines, if there are any, into c->lines. */
static int chunks_next(struct chunks *c, struct err *err)
{
	struct textfile *rest = &c->rest;
	size_t n;
	int rv;

	rest->line = c->lines.line;
	if ((rv = input_read(&c->in, rest, err)))
		return rv;
	n = length_through(rest, '\n');
	c->has_lf |= n > 0;
	if (c->in.at_end)
		n = rest->len;
	else if (!c->has_lf)
		n = length_through(rest, '\r');
	if (!n && rest->len && memchr(rest->text, '\0', rest->len))
		n = rest->len; /* prepare() refuses it. */
	if (!n && rest->len >= LINE_SIZE_MAX)
		return err_set(err, -EINVAL,
			       "not a text file: line %u is longer than 1 MiB",
			       rest->line + 1);
	if (!n)
		return 0;
	replace_text(&c->lines, mem_array(n + 1, 1), n + 1);
	memcpy(c->lines.text, rest->text, n);
	c->lines.len = n;
	rest->len -= n;
	memmove(rest->text, rest->text + n, rest->len);
	return prepare(&c->lines, c->has_lf, err);
}

int textfile_each_line(const char *path, int (*fn)(void *arg, char *line),
		       void *arg, struct err *err)
{
	struct chunks c = { .in.fd = open_input(path, err) };
	char *line;
	int rv = 0;

	if (c.in.fd < 0)
		return c.in.fd;
	while (!rv && !c.in.at_end) {
		rv = chunks_next(&c, err);
		while (!rv && (line = textfile_line(&c.lines)))
			rv = fn(arg, line);
	}
	input_end(&c.in);
	textfile_close(&c.rest);
	textfile_close(&c.lines);
	return close_input(path, c.in.fd, rv, err);
}

void textfile_close(struct textfile *f)
{
	replace_text(f, NULL, 0);
	*f = (struct textfile){ 0 };
}

char *textfile_line(struct textfile *f)
{
	char *line = f->next, *end;

	if (!line || !*line)
		return NULL;
	end = line + strcspn(line, "\n");
	f->next = end + (*end == '\n');
	while (end > line && end[-1] == '\r')
		end--;
	*end = '\0';
	f->line++;
	return line;
}

/* Invisible characters that are pasted from word processors and web pages. */
static const char *const wide_blanks[] = { "\xc2\xa0", "\xe3\x80\x80",
					   "\xe2\x80\x8b", BOM };

/* The length of the whitespace character at the start of `s`, or 0. */
static size_t blank_at(const char *s)
{
	size_t i;

	if (*s && strchr(" \t\r\n\v\f", *s))
		return 1;
	for (i = 0; i < ARRAY_SIZE(wide_blanks); i++)
		if (strncmp(s, wide_blanks[i], strlen(wide_blanks[i])) == 0)
			return strlen(wide_blanks[i]);
	return 0;
}

char *textfile_trim(char *s)
{
	char *at, *end;
	size_t n;

	while ((n = blank_at(s)))
		s += n;
	for (at = end = s; *at; at += n ? n : 1) {
		n = blank_at(at);
		if (!n)
			end = at + 1;
	}
	*end = '\0';
	return s;
}

char *textfile_trimmed(const char *s)
{
	size_t n;

	while ((n = blank_at(s)))
		s += n;
	return textfile_trim(mem_str(s));
}

char *textfile_unquote(char *s)
{
	size_t len;

	s = textfile_trim(s);
	len = strlen(s);
	if (len < 2 || !strchr("\"'", s[0]) || s[len - 1] != s[0])
		return s;
	s[len - 1] = '\0';
	return s + 1;
}

bool textfile_has_comment(const char *value)
{
	const char *at = value, *quote_end;
	size_t n;

	while ((n = blank_at(at)))
		at += n;
	quote_end = *at == '"' || *at == '\'' ? strchr(at + 1, *at) : NULL;
	if (quote_end && (quote_end[1] == '#' || quote_end[1] == ';'))
		return true;
	for (at = quote_end ? quote_end : value; *at; at += n ? n : 1) {
		n = blank_at(at);
		if (n && (at[n] == '#' || at[n] == ';'))
			return true;
	}
	return false;
}
