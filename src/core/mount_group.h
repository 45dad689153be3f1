/*
 * The rules of -o mount_group=GID, which gives one group access to everything
 * on a mountpoint, as the fsGroup of a Kubernetes pod does.
 *
 * Each entry is *shown* with that group, and with additional permissions for
 * its owner and group.  The *stored* attributes in the namespace stay as they
 * are.  Programs such as chmod(1) and cp(1) set modes that they have computed
 * from the shown ones, so there are rules for the way back too.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

/* All zeros: no such option, and every function leaves its input unchanged. */
struct mount_group {
	bool is_set;
	bool writable; /* the group may also write */
	uint32_t gid;
};

uint32_t mount_group_shown_gid(const struct mount_group *g, uint32_t stored);
/* `stored` has the type bits, as in all of the following functions. */
uint32_t mount_group_shown_mode(const struct mount_group *g, uint32_t stored);
/* Converts the valid access ACL (core/acl.h) of an entry in place. */
void mount_group_show_acl(const struct mount_group *g, uint32_t stored_mode,
			  void *acl, size_t len);

/*
 * Returns the mode to store when a program sets `wanted`.  If `wanted` has all
 * the permissions that were only shown, it may have been computed from the
 * shown mode, and they are left out.  The group still gets those that `wanted`
 * newly gives to others.  Any other mode is stored as it is.
 *
 * Set-group-ID is never added to a directory, on which it is always shown.  Nor
 * is it added to a file whose stored group is another one.
 */
uint32_t mount_group_mode_to_store(const struct mount_group *g,
				   uint32_t stored_mode, uint32_t stored_gid,
				   uint32_t wanted);

/* The same for the valid access ACL `wanted`, in place.  `stored` is the
 * entry's present ACL, and `stored_len` is 0 if it has none. */
void mount_group_acl_to_store(const struct mount_group *g, uint32_t stored_mode,
			      const void *stored, size_t stored_len,
			      void *wanted, size_t len);
