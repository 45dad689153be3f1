/*
 * Root squash (-o root_squash): root has only the rights of the user `nobody`.
 *
 * The kernel lets root do everything, so each request from root is checked here
 * before its handler runs.  The kernel must not cache names on such a
 * mountpoint, or root could traverse directories that other users have looked
 * up.
 *
 * A remapped root (launch/private_mount.h) sees the entries of unmapped owners
 * as its own, so the kernel would let it change them all.  Its changes are
 * checked here too, against the rights of its account.
 *
 * Runs on the event loop's thread.
 */
#pragma once

#include "fuse/session/session.h"
#include "fuse/view/view.h"

/* As session_options.screen. */
bool squash_screen(struct fs_view *view, struct session *s, void *request,
		   size_t len);
