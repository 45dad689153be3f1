/*
 * Chooses the kernel's read-ahead window for each open file.
 *
 * A mapping is read one window at a time.  Random samples need a small window,
 * but model weights are read whole, and would take eight times as many READs.
 * The kernel has one setting for the mountpoint, which it copies at the end of
 * each open.  So the setting is raised while weights are being opened.  Of two
 * simultaneous opens, one may get the other's window, which only costs time.
 *
 * Nothing changes if /sys is not writable, or if an administrator has chosen
 * another size.  Runs on the first loop.
 */
#pragma once

#include "fuse/view/view.h"

struct kernel_window *kernel_window_new(const struct fs_view *view);
/* Call before the reply to a read-only OPEN.  Returns whether the file has
 * model weights. */
bool kernel_window_choose(struct kernel_window *w, const struct attr *file);
/* Whether the file's open will get the large window. */
bool kernel_window_will_be_large(struct kernel_window *w,
				 const struct attr *file);
/* Returns how many bytes of a READ for the page cache the kernel may have added
 * to the program's first read at that place.  FUSE does not say so. */
uint64_t kernel_window_excess(struct kernel_window *w, uint64_t id,
			      uint64_t offset, size_t len);
