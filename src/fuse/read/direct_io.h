/*
 * Chooses direct I/O for files that would not stay in the page cache.  In
 * core/policy, page_bypass.h has the rule for jobs that read more through a
 * socket than fits, and local_pages.h for single large files.  This module
 * finds the job of a process, and excludes the opens that need the cache.
 *
 * Runs on the first loop.
 */
#pragma once

#include "core/policy/local_pages.h"
#include "fuse/view/view.h"

struct stream_read;

struct direct_io *direct_io_new(const struct fs_view *view);

struct direct_open {
	fuse_req_t req;
	fuse_ino_t node;
	uint64_t length;
	int flags;       /* of open(2) */
	bool passes;     /* With a grant, it will probably get passthrough. */
	uint64_t sample; /* Set for DIRECT_UNLESS_PAGED. */
};

enum direct_choice {
	DIRECT_NO,
	DIRECT_YES,
	/* No if the mountpoint's pages have the byte at `sample`.  Otherwise
	 * direct_io_confirm() decides. */
	DIRECT_UNLESS_PAGED,
};

/* Call for each read-only OPEN. */
enum direct_choice direct_io_choose(struct direct_io *d, struct direct_open *o);
bool direct_io_confirm(struct direct_io *d, fuse_req_t req, fuse_ino_t node);
/* Makes all later opens of a granted file use the mountpoint's pages. */
void direct_io_forbid(struct direct_io *d, uint64_t id);
/* Whether this process may fill as much page cache as the caller of `req`.
 * It is false for a moment after many new threads have appeared. */
bool direct_io_has_memory_of(struct direct_io *d, fuse_req_t req);

/* Call after stream_read_begin(). */
void direct_io_note_read(struct direct_io *d, const struct stream_read *r,
			 const struct fuse_file_info *fi);
/* Call for each READ of a file above SMALL_FILE_MAX; `g` may be NULL.  The
 * caller sets neither r.reader nor r.from_disk. */
enum local_drop direct_io_note_large_read(struct direct_io *d, fuse_req_t req,
					  const struct client_grant *g,
					  struct local_read r);
/* Call for each READ of a file of up to SMALL_FILE_MAX. */
void direct_io_note_small_read(struct direct_io *d, struct client_file file,
			       size_t len, const struct fuse_file_info *fi);
