/* Adds members to the archive of `admin collect`, and records what is missing.
 */

#include <ctype.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/mem.h"
#include "cli/collect/collect.h"
#include "runtime/system/io.h"
#include "show/json.h"

#define FILE_MAX      ((size_t)4 << 20)
#define COMPONENT_MAX 64

void collection_add(struct collection *c, const char *name, const char *text,
		    size_t len)
{
	char *redacted = redactor_apply(&c->redactor, text, &len);

	tarball_add(c->archive, name, redacted, len);
	c->members++;
	free(redacted);
}

/* A truncated first line is dropped.  It might start in the middle of a secret,
 * which the redactor would not recognize. */
void collection_add_file(struct collection *c, const char *name, int fd)
{
	char *text = mem_resize(NULL, FILE_MAX, 1);
	const char *start = text, *newline;
	off_t offset = 0;
	struct stat st;
	ssize_t len;

	if (fstat(fd, &st) == 0 && st.st_size > (off_t)FILE_MAX)
		offset = st.st_size - (off_t)FILE_MAX;
	len = io_read_at(fd, text, FILE_MAX, offset);
	if (len >= 0 && offset) {
		newline = memchr(text, '\n', (size_t)len);
		start = newline ? newline + 1 : text + len;
	}
	if (len < 0)
		collection_miss(c, name, "%s", err_text((int)len));
	else
		collection_add(c, name, start, (size_t)(text + len - start));
	free(text);
	close(fd);
}

void collection_miss(struct collection *c, const char *what, const char *fmt,
		     ...)
{
	char why[1024];
	va_list ap;

	va_start(ap, fmt);
	vsnprintf(why, sizeof(why), fmt, ap);
	va_end(ap);
	json_array_append_new(c->missing,
			      json_pack("{s:o, s:o}", "what",
					text_json(what, strlen(what)), "error",
					text_json(why, strlen(why))));
}

uint64_t collection_left_ms(const struct collection *c, uint64_t max_ms)
{
	const uint64_t now_ms = loop_clock_us(c->cli->loop) / 1000;

	if (now_ms >= c->deadline_ms)
		return 0;
	return c->deadline_ms - now_ms < max_ms ? c->deadline_ms - now_ms
						: max_ms;
}

bool collection_call(struct collection *c, const char *what,
		     struct client_operation operation, cli_reply_fn fn)
{
	const uint64_t ms = collection_left_ms(c, 3 * COLLECT_CALL_MS) / 3;

	progress_print(&c->progress, "asking the leader for %s", what);
	if (cli_call_within(c->cli, ms, operation, fn, c) == 0)
		return true;
	collection_miss(c, what, "%s", c->cli->err.msg);
	return false;
}

char *collection_name(const char *string)
{
	const size_t len = strlen(string);
	char *name =
		mem_strn(string, len < COMPONENT_MAX ? len : COMPONENT_MAX);

	for (char *at = name; *at; at++)
		if (!isalnum((unsigned char)*at) && *at != '.' && *at != '_')
			*at = '-';
	return name;
}
