/*
 * The system calls that change a local directory.  They block: for pool
 * threads.  No symbolic link is followed below the root.
 *
 * Each returns 0, or a code whose sentence w->err has, and fills the answer in
 * `w` as ufs_write.h says.
 */
#pragma once

#include "ufs/local/local.h"

/* A name in a directory that is open. */
struct local_place {
	int dir; /* -1: none */
	const char *name;
};

/* A file under its temporary name. */
struct local_file {
	struct local_place place;
	char *temporary;
	int fd;
};

/* local_file_close() follows, whatever it returns. */
int local_file_create(const struct local *l, struct ufs_write *w,
		      struct local_file *f);
/* Any number of threads at a time.  Blocks of zeros become holes.  It leaves no
 * sentence. */
int local_file_write(const struct local_file *f, const struct ufs_pull *bytes);
/* Gives it length and attributes, and syncs it. */
int local_file_seal(struct ufs_write *w, const struct local_file *f);
int local_file_publish(struct ufs_write *w, struct local_file *f);
/* Removes it unless it was published. */
void local_file_close(struct local_file *f);

int local_discard(const struct local *l, struct ufs_write *w);
int local_make(const struct local *l, struct ufs_write *w);
int local_set_attrs(const struct local *l, struct ufs_write *w);
int local_rename(const struct local *l, struct ufs_write *w);
int local_remove(const struct local *l, struct ufs_write *w);
