/* Implements own_slots.h. */
#include "cli/own_slots.h"

#include <dirent.h>
#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/mem.h"
#include "launch/run_hints.h"
#include "runtime/system/mountpoint.h"
#include "runtime/system/proc.h"

#define SCHEME       "unix:"
#define SOCKET       "/master/sock"
#define STATE_OPTION "--set=state.dir="

/* ---- one slot ---- */

bool own_slot_is_trusted(const char *dir)
{
	struct stat st;

	return lstat(dir, &st) == 0 && S_ISDIR(st.st_mode) &&
	       st.st_uid == geteuid() && !(st.st_mode & S_IWOTH);
}

json_t *own_slot_describe(const char *dir)
{
	char *path = mem_printf("%s/" SLOT_DESCRIPTION, dir);
	json_t *job = run_has_task(dir) ? json_load_file(path, 0, NULL) : NULL;

	free(path);
	return job;
}

char *own_slot_of_masters(const char *masters)
{
	const char *end = strstr(masters, SOCKET);

	if (!end || strncmp(masters, SCHEME, strlen(SCHEME)) != 0)
		return NULL;
	masters += strlen(SCHEME);
	return mem_strn(masters, (size_t)(end - masters));
}

/* ---- /proc ---- */

/* The name is checked before the arguments are read, which blocks while a
 * process hangs in a page fault.
 *
 * The owner of /proc/PID/fd would not do: that is root for any process that
 * cannot dump core. */
static bool own_slots_has_role(pid_t pid)
{
	char path[32], name[PROC_NAME_SIZE];
	struct stat st;

	snprintf(path, sizeof(path), "/proc/%d", (int)pid);
	return stat(path, &st) == 0 && st.st_uid == geteuid() &&
	       proc_name(pid, name) &&
	       fnmatch("acached-@(master|worker)", name, FNM_EXTMATCH) == 0;
}

void own_slots_each_in_proc(own_slot_fn fn, void *arg)
{
	DIR *all = opendir("/proc");
	char path[32], *word = NULL;
	size_t size = 0;
	pid_t pid;

	while ((pid = proc_next(all))) {
		bool is_owned = false;
		FILE *f;

		snprintf(path, sizeof(path), "/proc/%d/cmdline", (int)pid);
		f = own_slots_has_role(pid) ? fopen(path, "re") : NULL;
		while (f && getdelim(&word, &size, '\0', f) > 0) {
			is_owned |= strcmp(word, "--owned") == 0;
			if (is_owned && !fnmatch(STATE_OPTION "/*", word, 0))
				fn(arg, word + strlen(STATE_OPTION));
		}
		if (f)
			fclose(f);
	}
	free(word);
	if (all)
		closedir(all);
}

/* ---- all slots ---- */

struct slot_search {
	own_slot_fn fn;
	void *arg;
	struct stat *seen;
	size_t n_seen;
};

static void own_slots_visit(void *search, const char *dir)
{
	struct slot_search *s = search;
	struct stat st;

	if (!own_slot_is_trusted(dir) || stat(dir, &st) < 0)
		return;
	for (size_t i = 0; i < s->n_seen; i++)
		if (s->seen[i].st_dev == st.st_dev &&
		    s->seen[i].st_ino == st.st_ino)
			return;
	s->seen = mem_resize(s->seen, s->n_seen + 1, sizeof(st));
	s->seen[s->n_seen++] = st;
	s->fn(s->arg, dir);
}

/* The mount table lacks jobs, and a mount that still persists after its
 * unmount.  /proc lacks a mount of another container. */
void own_slots_each(own_slot_fn fn, void *arg)
{
	struct mountpoints *table = mountpoints_read(NULL);
	struct slot_search s = { .fn = fn, .arg = arg };
	const struct mountpoint *m;

	own_slots_each_in_proc(own_slots_visit, &s);
	for (size_t at = 0; (m = mountpoints_next(table, &at));) {
		/* Another account can give its mount any source. */
		char *dir = m->owner == getuid()
				    ? own_slot_of_masters(m->masters)
				    : NULL;

		if (dir)
			own_slots_visit(&s, dir);
		free(dir);
	}
	mountpoints_free(table);
	free(s.seen);
}
