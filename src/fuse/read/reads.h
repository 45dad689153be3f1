/*
 * Serves read-only OPEN, READ and RELEASE requests.  struct fs_reads is all the
 * state that they use.  They never call write/ or metadata/.
 *
 * The handlers run inside the first loop (session/receivers.h).  A thread pool
 * reads granted files, and additional loops receive data from workers
 * (common/loops.h).
 */
#pragma once

#include "client/read/across.h"
#include "fuse/prefetch/prefetch.h"
#include "fuse/read/audit_opens.h"
#include "fuse/read/deferred_open.h"
#include "fuse/read/passthrough.h"
#include "fuse/read/version_check.h"

enum { READ_RUN_BITS = 12 };

struct fs_reads {
	const struct fs_env *env;

	/* Shared with other modules. */
	struct fs_view *view;
	struct coherence *coherence; /* used only by OPEN */
	struct prefetch *prefetch;
	struct loops *loops;
	struct audit_opens *audit; /* NULL unless audit.opens is on */

	/* State by file, which all requests for that file must see. */
	struct passthrough passthrough;
	struct deferred_opens deferred_opens;
	struct version_checks version_checks;
	struct read_streams *streams;
	struct direct_io *direct_io;
	struct kernel_window *kernel_window;
	struct pager *pager;
	struct across *across;
	struct list probing_opens; /* in the order of their probes */
	/* Sequential reads of large files, by a hash of `id` and `end`. */
	struct read_run {
		uint64_t id, end, len;
		uint32_t longest; /* READ */
		uint32_t readers; /* that have stopped at `end` */
	} runs[1 << READ_RUN_BITS];
};

static inline struct fs_reads *reads_of(fuse_req_t req)
{
	return modules_of(req)->reads;
}

/* The caller has set the fields above `passthrough`, and zeroed the others. */
void fs_reads_init(struct fs_reads *reads, uint64_t stream_memory);

void fs_open(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi);
/* Answers an OPEN for reading; `unique` is that of session_unique(). */
void fs_reply_open(fuse_req_t req, fuse_ino_t node,
		   const struct fuse_file_info *fi, uint64_t unique);
/* Call with the kernel's answer to session_probe_page(). */
void fs_open_note_probe(struct fs_reads *reads, fuse_ino_t node, bool cached);
/* `opens`: the worker has not heard of the open yet (deferred_open.h). */
void fs_read(fuse_req_t req, fuse_ino_t ino, size_t size, off_t off,
	     struct fuse_file_info *fi, bool opens);
void fs_release(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi);
