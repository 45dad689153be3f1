/*
 * Mounting for the supervisor, which holds /dev/fuse for the fuse role: with
 * mount(2) as root, else with fusermount3 (its _FUSE_COMMFD protocol:
 * fuse(4) and util/fusermount.c of libfuse).
 *
 * Nothing here touches a mounted file system: that could wait for ever.
 */
#pragma once

#include "base/err.h"
#include <stdint.h>

struct fuse_mount {
	char *point;  /* absolute, without symbolic links */
	char *source; /* "MASTERS:/PATH" */
	char *words;  /* those of -o that are the role's, with commas between */
	unsigned long flags; /* MS_... */
	bool nonempty;
	bool read_only;      /* -o ro was given */
	bool allow_other;    /* -o allow_other was given */
	bool is_private;     /* It ends with its namespace (private_mount.h). */
	unsigned write_type; /* an enum write_type, by -o write_type */
	int fd;              /* /dev/fuse; -1 while not mounted */
};

/* Reads -o WORD,WORD...; a word that is not known is refused. */
int fuse_mount_options(struct fuse_mount *m, const char *options,
		       struct err *err) MUST_CHECK;

/* Finds the last mount_group=GID in m->words. */
bool fuse_mount_group(const char *role_words, uint32_t *gid);

/* Adds the word owner_only if a login account has mounted m->point without
 * -o allow_other, and the kernel would let other accounts in.  It is for the
 * fuse process, whose supervisor may be of a release that lacks this rule. */
void fuse_mount_limit_to_owner(struct fuse_mount *m);

/* Returns the permissions that the root of a mountpoint withholds from
 * the group *gid and from others.  Sets *gid at least if the two differ. */
uint32_t fuse_mount_closed(const char *role_words, uint32_t *gid);

/* By -o writable alone: `rw` and `defaults`, which mount(8) adds by itself,
 * mean nothing.  `ro` outweighs it, as in `mount -r` of a line of fstab. */
bool fuse_mount_is_writable(const struct fuse_mount *m);

/* Whether fusermount3 lets other accounts enter a user's mountpoint. */
bool fuse_mount_admits_others(void);

/* Sets m->point. */
int fuse_mount_resolve(struct fuse_mount *m, const char *arg,
		       struct err *err) MUST_CHECK;

/* Clears the directory of a dead mountpoint of ours; a busy or foreign one is
 * refused. */
int fuse_mount_prepare(struct fuse_mount *m, struct err *err) MUST_CHECK;

int fuse_mount_attach(struct fuse_mount *m, struct err *err) MUST_CHECK;
/* With mount(2), which needs CAP_SYS_ADMIN. */
int fuse_mount_attach_directly(struct fuse_mount *m,
			       struct err *err) MUST_CHECK;

/* Whether any acached, dead or alive, is mounted on m->point. */
bool fuse_mount_exists(const struct fuse_mount *m);

/* Whether somebody has unmounted it, or cut the connection. */
bool fuse_mount_is_gone(const struct fuse_mount *m);

/* Closes /dev/fuse, which cuts the connection even without fusectl.  A handover
 * needs a descriptor, so m->fd becomes one that fuse_mount_is_gone(). */
void fuse_mount_disconnect(struct fuse_mount *m);

/* Takes it away from the tree, if it is still there; who has files open keeps
 * them as long as the descriptor lives.  Warns the user if that fails. */
void fuse_mount_detach(struct fuse_mount *m);
/* Unmounts it, or returns -EBUSY if it is in use. */
int fuse_mount_detach_if_idle(const struct fuse_mount *m,
			      struct err *err) MUST_CHECK;
/* Whether m->point is below a private directory on NFS or FUSE.  With
 * root_squash, fusermount3 can mount there, but cannot unmount. */
bool fuse_mount_may_be_hidden_from_root(const struct fuse_mount *m);
void fuse_mount_close(struct fuse_mount *m);
