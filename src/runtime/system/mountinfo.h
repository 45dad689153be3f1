/* Reads the kernel's tables of mounts (/proc/PID/mountinfo), in time linear in
 * their size.  It touches no mounted file system.  Any thread. */
#pragma once

#include <stdint.h>
#include <stdio.h>
#include <sys/types.h>

#define MOUNTINFO_OWN "/proc/self/mountinfo"

/* The strings belong to the table.  Only `type` keeps the kernel's escapes. */
struct mountinfo_entry {
	uint64_t id, parent;
	dev_t device;
	const char *root; /* the file system's directory at `point` */
	const char *point, *type, *source;
	const char *options, *fs_options; /* of this mount; of all its binds */
	bool read_only, fs_read_only;
	bool shared; /* It may have propagated to other namespaces. */
};

/* A mount comes after those that it covers. */
struct mountinfo {
	struct mountinfo_entry *at;
	size_t n;
	char *text;
};

/* These return 0 or -errno, and skip malformed lines.  After an error the table
 * may be empty or incomplete, and must still be closed. */
int mountinfo_read(struct mountinfo *t, const char *file);
int mountinfo_read_stream(struct mountinfo *t, FILE *f);
void mountinfo_close(struct mountinfo *t);

/* Declares `m`, and loops over the entries of the table `t`. */
#define mountinfo_each(m, t)                            \
	for (const struct mountinfo_entry *m = (t)->at; \
	     m && m < (t)->at + (t)->n; m++)

/* These return NULL if there is no such mount. */
const struct mountinfo_entry *mountinfo_find(const struct mountinfo *t,
					     uint64_t id);
const struct mountinfo_entry *mountinfo_top(const struct mountinfo *t,
					    const char *point);

/* Whether a list such as "rw,noexec" has `word`.  Only an empty list has "". */
bool mountinfo_has_option(const char *list, const char *word);

/* Returns the ID of the mount that `fd` is on, or -errno. */
int mountinfo_id_of_fd(int fd);
