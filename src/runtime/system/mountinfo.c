/* Implements mountinfo.h.  proc(5) describes the format. */
#include "runtime/system/mountinfo.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/sysmacros.h>

#include "base/mem.h"
#include "runtime/system/proc.h"

/* Decodes escapes such as \040 in place. */
static const char *mountinfo_unescape(char *text)
{
	char *to = text;

	for (const char *s = text; *s; s++, to++) {
		if (*s == '\\' && strspn(s + 1, "01234567") >= 3) {
			*to = (char)((s[1] - '0') * 64 + (s[2] - '0') * 8 +
				     (s[3] - '0'));
			s += 3;
		} else {
			*to = *s;
		}
	}
	*to = '\0';
	return text;
}

/* "ID PARENT MAJOR:MINOR ROOT POINT OPTIONS [TAG...] - TYPE SOURCE OPTIONS".
 * The source may be empty. */
static bool mountinfo_parse(char *line, struct mountinfo_entry *e)
{
	char *field[6], *tag, *source, *minor;
	unsigned long major;

	*e = (struct mountinfo_entry){ 0 };
	for (size_t i = 0; i < ARRAY_SIZE(field); i++)
		field[i] = strsep(&line, " ");
	while ((tag = strsep(&line, " ")) && strcmp(tag, "-") != 0)
		e->shared |= strncmp(tag, "shared:", strlen("shared:")) == 0;
	e->type = strsep(&line, " ");
	source = strsep(&line, " ");
	if (!line || !*line || !*field[4])
		return false;
	major = strtoul(field[2], &minor, 10);
	if (*minor != ':')
		return false;
	e->id = strtoull(field[0], NULL, 10);
	e->parent = strtoull(field[1], NULL, 10);
	e->device = makedev(major, strtoul(minor + 1, NULL, 10));
	e->root = mountinfo_unescape(field[3]);
	e->point = mountinfo_unescape(field[4]);
	e->options = field[5];
	e->read_only = strncmp(field[5], "rw", 2) != 0;
	e->source = mountinfo_unescape(source);
	e->fs_read_only = strncmp(line, "rw", 2) != 0;
	e->fs_options = mountinfo_unescape(line);
	return true;
}

int mountinfo_read_stream(struct mountinfo *t, FILE *f)
{
	size_t size = 0, room = 0;
	char *end;

	*t = (struct mountinfo){ 0 };
	if (getdelim(&t->text, &size, '\0', f) <= 0)
		return feof(f) ? 0 : -EIO;
	for (char *line = t->text; (end = strchr(line, '\n')); line = end + 1) {
		if (t->n == room) {
			room = room ? 2 * room : 64;
			t->at = mem_resize(t->at, room, sizeof(*t->at));
		}
		*end = '\0';
		t->n += mountinfo_parse(line, &t->at[t->n]);
	}
	return ferror(f) ? -EIO : 0;
}

int mountinfo_read(struct mountinfo *t, const char *file)
{
	FILE *f = fopen(file, "re");
	int rv;

	*t = (struct mountinfo){ 0 };
	if (!f)
		return -errno;
	rv = mountinfo_read_stream(t, f);
	fclose(f);
	return rv;
}

void mountinfo_close(struct mountinfo *t)
{
	free(t->at);
	free(t->text);
	*t = (struct mountinfo){ 0 };
}

const struct mountinfo_entry *mountinfo_find(const struct mountinfo *t,
					     uint64_t id)
{
	mountinfo_each (m, t)
		if (m->id == id)
			return m;
	return NULL;
}

const struct mountinfo_entry *mountinfo_top(const struct mountinfo *t,
					    const char *point)
{
	for (size_t i = t->n; i-- > 0;)
		if (strcmp(t->at[i].point, point) == 0)
			return &t->at[i];
	return NULL;
}

bool mountinfo_has_option(const char *list, const char *word)
{
	for (size_t len;; list += len + 1) {
		len = strcspn(list, ",");
		if (len == strlen(word) && strncmp(list, word, len) == 0)
			return true;
		if (!list[len])
			return false;
	}
}

/* statx(2) has the ID only from Linux 5.8 on. */
int mountinfo_id_of_fd(int fd)
{
	char text[256];
	const ssize_t n =
		proc_read(text, sizeof(text), "/proc/self/fdinfo/%d", fd);
	const char *at = strstr(text, "mnt_id:");

	if (!at)
		return n < 0 && n != -ENOENT ? (int)n : -EIO;
	return (int)strtol(at + strlen("mnt_id:"), NULL, 10);
}
