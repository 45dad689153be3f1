/*
 * The blocking system calls behind writes to a file:// storage.  They run on
 * pool threads, and never follow a symbolic link below the root.
 *
 * Each function returns 0, or an error code with a message in w->err, and sets
 * the results in `w` as described in ufs_write.h.
 */
#pragma once

#include "ufs/local/local.h"

/* A name within an open directory. */
struct local_place {
	int dir; /* -1 if not open */
	const char *name;
};

/* A file that is being written under a temporary name. */
struct local_file {
	struct local_place place;
	char *temporary;
	int fd;
};

/* Creates the temporary file.  Call local_file_close() even if this fails. */
int local_file_create(const struct local *l, struct ufs_write *w,
		      struct local_file *f);
/* Writes a range; safe to call from several threads at once.  Blocks of zeros
 * become holes.  Sets no error message. */
int local_file_write(const struct local_file *f, const struct ufs_pull *bytes);
/* Sets the file's length and attributes, and syncs it. */
int local_file_sync(const struct local *l, struct ufs_write *w,
		    const struct local_file *f);
int local_file_publish(struct ufs_write *w, struct local_file *f);
/* Closes the file, and removes it unless it was published. */
void local_file_close(struct local_file *f);

int local_discard(const struct local *l, struct ufs_write *w);
int local_make(const struct local *l, struct ufs_write *w);
int local_set_attrs(const struct local *l, struct ufs_write *w);
int local_rename(const struct local *l, struct ufs_write *w);
int local_remove(const struct local *l, struct ufs_write *w);
