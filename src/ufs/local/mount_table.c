/* Implements mount_table.h. */
#include "ufs/local/mount_table.h"

#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "runtime/system/mountpoint.h"

#define MOUNTINFO "/proc/self/mountinfo"

void mount_watch_init(struct mount_watch *w)
{
	w->fd = open(MOUNTINFO, O_RDONLY | O_CLOEXEC);
	w->epoch = 1;
	mutex_init(&w->mutex);
}

void mount_watch_close(struct mount_watch *w)
{
	if (w->fd >= 0)
		close(w->fd);
	mutex_close(&w->mutex);
}

/* The kernel reports a change only once.  So the lock covers the poll, or
 * another thread could miss the change and still get the old epoch. */
uint64_t mount_watch_epoch(struct mount_watch *w)
{
	struct pollfd p = { .fd = w->fd, .events = POLLPRI };
	uint64_t epoch;

	mutex_lock(&w->mutex);
	if (poll(&p, 1, 0) != 0)
		w->epoch++;
	epoch = w->epoch;
	mutex_unlock(&w->mutex);
	return epoch;
}

void mount_table_read_text(const char *path, char *text, size_t size)
{
	const int fd = open(path, O_RDONLY | O_CLOEXEC);
	ssize_t n = fd < 0 ? 0 : read(fd, text, size - 1);

	if (n > 0 && text[n - 1] == '\n')
		n--;
	text[n > 0 ? n : 0] = '\0';
	if (fd >= 0)
		close(fd);
}

/* Returns field number `field`, from 0, and the rest of the line. */
static char *mount_table_field(char *line, unsigned field)
{
	for (unsigned i = 0; i < field; i++)
		line += strcspn(line, " ") + (strchr(line, ' ') != NULL);
	return line;
}

/* Decodes the kernel's octal escapes, such as \040. */
static void mount_table_unescape(char *s)
{
	char *to = s;

	while (*s) {
		if (*s == '\\' && strspn(s + 1, "01234567") >= 3) {
			*to++ = (char)((s[1] - '0') * 64 + (s[2] - '0') * 8 +
				       (s[3] - '0'));
			s += 4;
		} else {
			*to++ = *s++;
		}
	}
	*to = '\0';
}

/* Finds the first line whose field number `field`, from 0, is `value`. */
static bool mount_table_find(unsigned field, const char *value,
			     struct kernel_mount *out)
{
	FILE *f = fopen(MOUNTINFO, "re");
	const size_t len = strlen(value);
	bool found = false;
	size_t size = 0;
	int code;

	*out = (struct kernel_mount){ 0 };
	if (!f)
		return false;
	while (!found && getline(&out->line, &size, f) > 0) {
		const char *at = mount_table_field(out->line, field);

		if (strncmp(at, value, len) != 0 || at[len] != ' ')
			continue;
		out->read_only = fnmatch("* - * * ro[,\n]*", at, 0) == 0;
		out->root = mount_table_field(out->line, 3);
		found = mountpoint_split_line(out->line, &out->point,
					      &out->type, &out->source);
	}
	code = feof(f) ? ENOENT : EIO;
	fclose(f);
	if (found)
		mount_table_unescape(out->root);
	else
		free(out->line);
	errno = code;
	return found;
}

/* statx() has the mount ID only since Linux 5.8. */
bool mount_table_find_fd(int fd, struct kernel_mount *out)
{
	char path[64], text[256], id[16];
	const char *at;

	snprintf(path, sizeof(path), "/proc/self/fdinfo/%d", fd);
	mount_table_read_text(path, text, sizeof(text));
	at = strstr(text, "mnt_id:");
	return at && sscanf(at, "mnt_id: %15[0-9]", id) == 1 &&
	       mount_table_find(0, id, out);
}

bool mount_table_find_device(dev_t dev, struct kernel_mount *out)
{
	char name[32];

	snprintf(name, sizeof(name), "%u:%u", major(dev), minor(dev));
	return mount_table_find(2, name, out);
}

unsigned mount_table_count(const char *point)
{
	char *line = NULL, *at, *type, *source;
	FILE *f = fopen(MOUNTINFO, "re");
	size_t size = 0;
	unsigned n = 0;

	if (!f)
		return 0;
	while (getline(&line, &size, f) > 0)
		n += mountpoint_split_line(line, &at, &type, &source) &&
		     strcmp(at, point) == 0;
	free(line);
	fclose(f);
	return n;
}
