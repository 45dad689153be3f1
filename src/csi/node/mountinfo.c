/* Implements mountinfo.h.  proc(5) describes the format. */
#include "csi/node/mountinfo.h"

#include <ctype.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "base/map.h"
#include "base/mem.h"
#include "runtime/system/mountpoint.h"

static bool mountinfo_has_option(const char *options, const char *option)
{
	return memmem(options, strcspn(options, " "), option, strlen(option));
}

/* "ID PARENT MAJOR:MINOR ROOT POINT OPTIONS ... - TYPE SOURCE OPTIONS" */
static bool mountinfo_parse(char *line, struct mountinfo_entry *e)
{
	char *at, *point, *type, *source;
	unsigned long major;

	e->id = strtoull(line, &at, 10);
	e->parent = strtoull(at, &at, 10);
	major = strtoul(at, &at, 10);
	if (*at != ':')
		return false;
	e->device = makedev(major, strtoul(at + 1, &at, 10));
	for (int i = 0; at && *at && i < 2; i++)
		at = strchr(at + 1, ' ');
	if (!at || !*at)
		return false;
	e->read_only = strncmp(at, " ro", 3) == 0;
	e->noexec = mountinfo_has_option(at + 1, ",noexec");
	e->nosymfollow = mountinfo_has_option(at + 1, ",nosymfollow");
	if (!mountpoint_split_line(line, &point, &type, &source))
		return false;
	e->point = mem_str(point);
	e->is_acached = strcmp(type, MOUNTPOINT_TYPE) == 0;
	return true;
}

int mountinfo_read(struct mountinfo *t, const char *file)
{
	FILE *f = fopen(file, "re");
	size_t size = 0, room = 0;
	char *line = NULL;
	int rv;

	*t = (struct mountinfo){ 0 };
	if (!f)
		return -errno;
	while (getline(&line, &size, f) > 0) {
		if (t->n == room) {
			room = room ? 2 * room : 64;
			t->at = mem_resize(t->at, room, sizeof(*t->at));
		}
		t->n += mountinfo_parse(line, &t->at[t->n]);
	}
	rv = ferror(f) ? -EIO : 0;
	free(line);
	fclose(f);
	return rv;
}

void mountinfo_close(struct mountinfo *t)
{
	for (size_t i = 0; i < t->n; i++)
		free(t->at[i].point);
	free(t->at);
	*t = (struct mountinfo){ 0 };
}

const struct mountinfo_entry *mountinfo_find(const struct mountinfo *t,
					     uint64_t id)
{
	for (size_t i = 0; i < t->n; i++)
		if (t->at[i].id == id)
			return &t->at[i];
	return NULL;
}

/* statx(2) has the ID only from Linux 5.8 on. */
int mountinfo_id_of(const char *path, int flags)
{
	const int fd = open(path, O_PATH | O_CLOEXEC | flags);
	char file[48], line[256];
	FILE *f;
	int id;

	if (fd < 0)
		return -errno;
	snprintf(file, sizeof(file), "/proc/self/fdinfo/%d", fd);
	f = fopen(file, "re");
	id = f || errno == ENOENT ? -EIO : -errno;
	while (f && id < 0 && fgets(line, sizeof(line), f))
		if (!strncmp(line, "mnt_id:", 7))
			id = (int)strtol(line + 7, NULL, 10);
	if (f)
		fclose(f);
	close(fd);
	return id;
}

void mountinfo_visit_all(bool (*visit)(void *arg, const struct mountinfo *t),
			 void *arg)
{
	DIR *proc = opendir("/proc");
	const struct dirent *e;
	struct mountinfo table;
	char file[sizeof(e->d_name) + 32];
	struct map seen;
	struct stat st;
	bool more = true;

	if (!proc)
		return;
	map_init(&seen);
	while (more && (e = readdir(proc))) {
		snprintf(file, sizeof(file), "/proc/%s/ns/mnt", e->d_name);
		if (!isdigit((unsigned char)e->d_name[0]) || stat(file, &st) ||
		    map_get(&seen, st.st_ino))
			continue;
		snprintf(file, sizeof(file), "/proc/%s/mountinfo", e->d_name);
		/* If the process has exited, another may have its namespace. */
		if (mountinfo_read(&table, file) == 0 && table.n) {
			map_put(&seen, st.st_ino, proc);
			more = visit(arg, &table);
		}
		mountinfo_close(&table);
	}
	map_close(&seen);
	closedir(proc);
}
