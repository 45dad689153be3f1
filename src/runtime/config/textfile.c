/*
 * Reads a text file that a user wrote, in UTF-8 or UTF-16.
 *
 * The whole file is read into memory, or one chunk of whole lines at a time.
 * UTF-16 is recognized by a byte-order mark or by its NUL bytes, and converted
 * to UTF-8.  Lines are then split in place.
 */
#include "runtime/config/textfile.h"

#include <errno.h>
#include <fcntl.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "runtime/secrets/secret.h"
#include "runtime/system/permission.h"

enum { FIRST_SIZE = 4096, CHUNK_SIZE = 1 << 20 };

enum encoding { UTF8, UTF16_LITTLE, UTF16_BIG };

#define BOM "\xef\xbb\xbf"

static void replace_text(struct textfile *f, char *text, size_t size)
{
	if (f->text)
		secret_wipe(f->text, f->size);
	free(f->text);
	f->text = text;
	f->size = size;
}

static void grow(struct textfile *f)
{
	size_t size = f->size ? 2 * f->size : FIRST_SIZE;
	char *text = mem_array(size, 1);

	if (f->len)
		memcpy(text, f->text, f->len);
	replace_text(f, text, size);
}

/* Reads `fd` to its end and appends a NUL. */
static int read_all(struct textfile *f, int fd, size_t max, struct err *err)
{
	ssize_t n;

	do {
		if (f->len + 1 >= f->size)
			grow(f);
		n = read(fd, f->text + f->len, f->size - f->len - 1);
		if (n < 0 && errno != EINTR)
			return err_set(err, -errno, "%m");
		f->len += n > 0 ? (size_t)n : 0;
		if (f->len > max)
			return err_set(err, -EFBIG,
				       "file is larger than %zu KiB",
				       max >> 10);
	} while (n);
	f->text[f->len] = '\0';
	return 0;
}

/* Appends the UTF-8 encoding of `c`. */
static char *put_char(char *to, uint32_t c)
{
	if (c < 0x80) {
		*to++ = (char)c;
		return to;
	}
	if (c < 0x800) {
		*to++ = (char)(0xc0 | c >> 6);
	} else {
		if (c < 0x10000) {
			*to++ = (char)(0xe0 | c >> 12);
		} else {
			*to++ = (char)(0xf0 | c >> 18);
			*to++ = (char)(0x80 | (c >> 12 & 0x3f));
		}
		*to++ = (char)(0x80 | (c >> 6 & 0x3f));
	}
	*to++ = (char)(0x80 | (c & 0x3f));
	return to;
}

/* Converts UTF-16 to UTF-8.  An unpaired surrogate or a trailing odd byte
 * becomes U+FFFD. */
static void decode_utf16(struct textfile *f, bool big)
{
	const uint8_t *from = (const uint8_t *)f->text;
	const size_t n = f->len / 2, size = 3 * (n + 1) + 1;
	char *text = mem_array(size, 1), *to = text;
	uint32_t c, low;
	size_t i;

	for (i = 0; i < n; i++) {
		c = (uint32_t)from[2 * i + !big] << 8 | from[2 * i + big];
		if (c >= 0xd800 && c < 0xe000) {
			low = i + 1 < n
				      ? (uint32_t)from[2 * i + 2 + !big] << 8 |
						from[2 * i + 2 + big]
				      : 0;
			if (c < 0xdc00 && low >= 0xdc00 && low < 0xe000) {
				c = 0x10000 + ((c - 0xd800) << 10) +
				    (low - 0xdc00);
				i++;
			} else {
				c = 0xfffd;
			}
		}
		to = put_char(to, c);
	}
	if (f->len % 2)
		to = put_char(to, 0xfffd);
	f->len = (size_t)(to - text);
	replace_text(f, text, size);
}

/* Without a byte-order mark, assumes that the first character is below U+0100,
 * so that one of its two bytes is 0 in UTF-16. */
static enum encoding find_encoding(const char *t, size_t len)
{
	if (len < 2)
		return UTF8;
	if (memcmp(t, "\xff\xfe", 2) == 0 || (t[0] && !t[1]))
		return UTF16_LITTLE;
	if (memcmp(t, "\xfe\xff", 2) == 0 || (!t[0] && t[1]))
		return UTF16_BIG;
	return UTF8;
}

static int check_text(const struct textfile *f, struct err *err)
{
	const char *nul = memchr(f->text, '\0', f->len), *at;
	unsigned line = f->line + 1;

	if (!nul)
		return 0;
	for (at = f->text; at < nul; at++)
		line += *at == '\n';
	return err_set(err, -EINVAL,
		       "not a text file: line %u contains a NUL byte", line);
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
static int prepare(struct textfile *f, enum encoding encoding, bool has_lf,
		   struct err *err)
{
	int rv;

	if (encoding != UTF8)
		decode_utf16(f, encoding == UTF16_BIG);
	rv = check_text(f, err);
	if (rv)
		return rv;
	if (!has_lf)
		fix_line_ends(f);
	if (!f->line && strncmp(f->text, BOM, strlen(BOM)) == 0) {
		f->len -= strlen(BOM);
		memmove(f->text, f->text + strlen(BOM), f->len + 1);
	}
	f->next = f->text;
	return 0;
}

int textfile_read(struct textfile *f, int fd, size_t max, struct err *err)
{
	int rv;

	*f = (struct textfile){ 0 };
	rv = read_all(f, fd, max, err);
	if (!rv)
		rv = prepare(f, find_encoding(f->text, f->len), false, err);
	if (rv)
		textfile_close(f);
	return rv;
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

/* The bytes that were read, and are not yet split into lines. */
struct chunk {
	char *raw;
	size_t len;
	enum encoding encoding;
	bool is_last;
	bool has_lf; /* The file has one, so a CR alone ends no line. */
};

/* Reads only once, so that the lines of a pipe are not held back. */
static int chunk_fill(struct chunk *c, int fd, struct err *err)
{
	const ssize_t n = read(fd, c->raw + c->len, CHUNK_SIZE - c->len);

	if (n < 0)
		return errno == EINTR ? 0 : err_set(err, -errno, "%m");
	c->len += (size_t)n;
	c->is_last = n == 0;
	return 0;
}

/* Returns the length up to and including the last `end`, or 0.  CRs at the very
 * end do not count, since an LF may follow. */
static size_t chunk_through(const struct chunk *c, char end)
{
	const size_t unit = c->encoding == UTF8 ? 1 : 2;
	const char wanted[2] = { c->encoding == UTF16_BIG ? '\0' : end,
				 c->encoding == UTF16_BIG ? end : '\0' };
	size_t len = c->len - c->len % unit;

	while (end == '\r' && len &&
	       memcmp(c->raw + len - unit, wanted, unit) == 0)
		len -= unit;
	while (len && memcmp(c->raw + len - unit, wanted, unit) != 0)
		len -= unit;
	return len;
}

/* Moves the whole lines, if there are any, into `f`. */
static int chunk_take(struct chunk *c, struct textfile *f, struct err *err)
{
	size_t n = chunk_through(c, '\n');

	c->has_lf |= n > 0;
	if (c->is_last)
		n = c->len;
	else if (!c->has_lf)
		n = chunk_through(c, '\r');
	if (!n && c->len == CHUNK_SIZE)
		return err_set(err, -EINVAL,
			       "not a text file: line %u is longer than 1 MiB",
			       f->line + 1);
	replace_text(f, mem_array(n + 1, 1), n + 1);
	memcpy(f->text, c->raw, n);
	f->len = n;
	c->len -= n;
	memmove(c->raw, c->raw + n, c->len);
	return prepare(f, c->encoding, c->has_lf, err);
}

int textfile_each_line(const char *path, int (*fn)(void *arg, char *line),
		       void *arg, struct err *err)
{
	const int fd = open_input(path, err);
	struct textfile f = { 0 };
	struct chunk c = { 0 };
	char *line;
	int rv = 0;

	if (fd < 0)
		return fd;
	c.raw = mem_array(CHUNK_SIZE, 1);
	while (!rv && c.len < 2 && !c.is_last)
		rv = chunk_fill(&c, fd, err);
	c.encoding = find_encoding(c.raw, c.len);
	while (!rv && (c.len || !c.is_last)) {
		rv = chunk_take(&c, &f, err);
		while (!rv && (line = textfile_line(&f)))
			rv = fn(arg, line);
		if (!rv && !c.is_last)
			rv = chunk_fill(&c, fd, err);
	}
	textfile_close(&f);
	free(c.raw);
	return close_input(path, fd, rv, err);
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
