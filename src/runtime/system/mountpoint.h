/*
 * The acached mountpoints of this machine, as the kernel lists them
 * (/proc/self/mountinfo, proc(5)).
 *
 * Their type is "fuse.acached" and their source says where they come from:
 * "MASTER[,MASTER...]:/PATH", as `mount -t fuse.acached` takes it.
 */

#pragma once

#include <sys/types.h>

#include "base/err.h"

#define MOUNTPOINT_TYPE "fuse.acached"

/* The kernel lists no mount options of ours, so -o async_close is marked by one
 * more byte in this option.  Reads are limited to 1 MiB of pages anyway. */
#define MOUNTPOINT_MAX_READ             "max_read=1048576"
#define MOUNTPOINT_MAX_READ_ASYNC_CLOSE "max_read=1048577"

struct mountpoint {
	char *point;   /* where it is mounted */
	char *masters; /* addresses, with commas between */
	char *path;    /* of the namespace, that it shows */
	/* These are set only in a table, and by mountpoint_of(). */
	dev_t device; /* the same for all its bind mounts */
	uid_t owner;  /* who has mounted it */
	bool read_only, async_close;
};

/* Takes "MASTERS:/PATH" apart; -EINVAL if it has no such shape.  `m->point` is
 * left alone. */
int mountpoint_parse_source(const char *source, struct mountpoint *m,
			    struct err *err) MUST_CHECK;

/*
 * The mountpoint that the absolute path `path` lies in: the topmost mount
 * there, if it is ours.  -ENOENT if not.  `mountinfo` is the file to read,
 * NULL: the kernel's.  On success mountpoint_close() frees what *out has.
 */
int mountpoint_of(const char *path, const char *mountinfo,
		  struct mountpoint *out) MUST_CHECK;
void mountpoint_close(struct mountpoint *m);

/* For who looks for many paths: what was mounted when it was read. */
struct mountpoints;
struct mountpoints *mountpoints_read(const char *mountinfo);
void mountpoints_free(struct mountpoints *t); /* NULL: nothing */
/* Whether anything was mounted or unmounted since, or nothing could be read.
 * Says so once; and of a table that was read before a fork, to the parent or
 * the child. */
bool mountpoints_changed(const struct mountpoints *t);

/* As mountpoint_of(), NULL if it is not ours; it is the table's. */
const struct mountpoint *mountpoints_find(const struct mountpoints *t,
					  const char *path);

/* Returns the next acached mountpoint that no other mount covers, or NULL.  Set
 * *at to 0 first. */
const struct mountpoint *mountpoints_next(const struct mountpoints *t,
					  size_t *at);
/* Whether this path of the namespace is m->path or below it. */
bool mountpoint_shows(const struct mountpoint *m, const char *path);
/* Whether the mounts of `device` let a program write everywhere below `path`, a
 * path of the namespace.  The table does not say which mounts the program can
 * reach, so a read-only mount overrides a writable one that shows as much or
 * more. */
bool mountpoints_allow_writes(const struct mountpoints *t, dev_t device,
			      const char *path);

/* A directory of an acached mountpoint that a mount shows or is mounted on. */
struct mount_hold {
	const char *path; /* in the namespace */
	/* A path that leads to it without a FUSE request, or NULL. */
	const char *point;
	dev_t device;
	bool shared; /* the mount may have propagated to other namespaces */
};

/* Calls `fn` for each, also if it is covered.  Returns their number, or -errno
 * if `mountinfo` cannot be opened.  -EBUSY: an overlay may hold any directory.
 */
int mountpoints_each_hold(const char *mountinfo,
			  void (*fn)(void *owner,
				     const struct mount_hold *hold),
			  void *owner);
