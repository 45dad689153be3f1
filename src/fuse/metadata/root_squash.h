/*
 * -o root_squash: root acts as nobody.
 *
 * The kernel lets root do everything, so each of its requests is checked here
 * before a handler sees it.  For that the kernel keeps no names on such a
 * mountpoint: else root would pass directories that others have looked into.
 * On the loop's thread.
 */
#pragma once

#include "fuse/session/session.h"

/* As session_options.screen; `fs` is a struct fs. */
bool squash_screen(void *fs, struct session *s, void *request, size_t len);
