/* Implements mountinfo.h.  proc(5) describes the format. */
#include "csi/node/mountinfo.h"

#include <ctype.h>
#include <dirent.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>

#include "base/map.h"
#include "base/mem.h"
#include "runtime/mountpoint.h"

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
	e->read_only = at && strncmp(at, " ro", 3) == 0;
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
