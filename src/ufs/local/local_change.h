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
	bool keep; /* It is staged, so closing does not remove it. */
};

/* Records that `call` failed with errno, and returns the error code. */
int local_failed(struct ufs_write *w, const char *call);
/* Call this right before each system call that makes a change visible. */
int local_check_may_publish(struct ufs_write *w);
/* `dir` may be open with O_PATH. */
int local_sync_directory(struct ufs_write *w, int dir);
/* Opens the parent directory of `path`.  With `make`, creates missing
 * directories.  The root is represented as "." within itself. */
int local_place_open(const struct local *l, struct ufs_write *w,
		     const char *path, bool make, struct local_place *at);
void local_place_close(struct local_place *at);
int local_stat_fd(struct ufs_write *w, int fd, struct ufs_stat *st);
void local_set_results(struct ufs_write *w, const struct ufs_stat *st);

/* Sets owner, mode and mtime, as far as permitted, on `fd` or on the symbolic
 * link `link` in the directory `fd`. */
int local_apply_attrs(struct ufs_write *w, int fd, const char *link);
/* Like local_apply_attrs(), for a copy of w->original. */
int local_copy_attrs(const struct local *l, struct ufs_write *w, int fd);
/* Like mkdirat(), with a mode that is safe until local_apply_attrs(). */
int local_mkdir(const struct ufs_write *w, const struct local_place *at);
int local_read_acl(const struct local *l, struct ufs_write *w);

/* Creates the temporary file.  Call local_file_close() even if this fails. */
int local_file_create(const struct local *l, struct ufs_write *w,
		      struct local_file *f);
/* The same, in the directory that is open as f->place. */
int local_file_create_in_place(struct ufs_write *w, struct local_file *f);
/* Writes a range; safe to call from several threads at once.  Blocks of zeros
 * become holes.  Sets no error message. */
int local_file_write(const struct local_file *f, const struct ufs_pull *bytes);
/* Sets the file's length and attributes, and syncs it. */
int local_file_sync(const struct local *l, struct ufs_write *w,
		    const struct local_file *f);
int local_file_publish(struct ufs_write *w, struct local_file *f);
/* Closes the file, and removes it unless it was published. */
void local_file_close(struct local_file *f);

/* local_stage.c: these two replace local_file_create() and local_file_sync().
 */
int local_stage_create(const struct local *l, struct ufs_write *w,
		       struct local_file *f);
int local_stage_sync(const struct local *l, struct ufs_write *w,
		     struct local_file *f);
int local_publish(const struct local *l, struct ufs_write *w);

int local_discard(const struct local *l, struct ufs_write *w);
int local_make(const struct local *l, struct ufs_write *w);
int local_set_attrs(const struct local *l, struct ufs_write *w);
int local_rename(const struct local *l, struct ufs_write *w);
int local_remove(const struct local *l, struct ufs_write *w);
