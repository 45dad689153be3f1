/*
 * Fills the mountpoint's pages ahead of a program that loads model weights.
 *
 * Only root can raise the kernel's window (kernel_window.h).  Otherwise a page
 * fault reads 128 KiB, and the faulting thread allocates each page.  So a
 * helper process opens the file on the mountpoint, and calls readahead(2) for a
 * *batch*.  That causes ordinary, longer READs, and cannot affect coherence.
 * The program's first fault beyond a batch starts the next one.
 *
 * A batch is at most an eighth of the contiguous bytes that have been read
 * before it, which bounds the waste of a partial load.  Once a third of the
 * file has been read, it is a quarter of all those bytes.  No range is
 * requested twice while the file stays open.  After any failure, the file gets
 * no more batches.
 *
 * Runs on the first loop.
 */
#pragma once

#include "fuse/read/direct_io.h"

struct pager *pager_new(const struct fs_view *view, struct direct_io *direct);

/* Call when weights are opened, and when a node's last descriptor is closed. */
void pager_watch(struct pager *p, fuse_ino_t node, uint64_t length);
void pager_forget(struct pager *p, fuse_ino_t node);

struct pager_read {
	fuse_req_t req;
	fuse_ino_t node;
	uint64_t offset, len;
	bool is_granted;
};

/* Call for each READ of a large file that fills the page cache. */
void pager_note_read(struct pager *p, const struct pager_read *r);

bool pager_is_helper(const struct pager *p, fuse_req_t req, int flags);
/* For a helper's OPEN.  Returns false if its path has led to another node, or
 * if the program has closed the file. */
bool pager_admit_helper(struct pager *p, fuse_req_t req, fuse_ino_t node);
