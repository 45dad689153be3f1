/*
 * Prefetches the files that a program has announced it will read.  The program
 * writes their paths to the control file (control_file.h), one per line, in the
 * order in which it will read them.
 *
 * Workers fetch and keep the next files of each list, up to the limits FILES
 * and BYTES in prefetch.c.  Opens show how far the reader has got.  It may skip
 * files, or read at several positions at once, as multi-process data loaders
 * do.  When the program closes the control file or exits, the list is discarded
 * and its files are released.
 *
 * The nearest files that other hosts serve are also pulled into this process
 * (pull.h), so that neither their open nor their reads wait for the network.
 * They are held by the id of their version, which the program's own lookup
 * yields, so a replaced version is never served in place of its successor.
 *
 * Runs on the event loop's thread.
 */
#pragma once

#include <stdint.h>

#include "fuse/common/loops.h"
#include "fuse/prefetch/control_file.h"
#include "fuse/view/view.h"

struct prefetch;

struct prefetch_options {
	struct loops *loops;
	uint64_t memory; /* for pulls, in bytes; at least 4 MiB if it has lists
			  */
	/* Serves a READ that has waited for a pull in vain. */
	void (*read)(fuse_req_t req, fuse_ino_t node, size_t size, off_t off,
		     struct fuse_file_info *fi, bool opens);
};

/* The options are copied. */
struct prefetch *prefetch_new(struct fs_view *view,
			      const struct prefetch_options *o);
/* NULL if the mountpoint has no control file. */
struct control *prefetch_control(const struct prefetch *p);

/* The handler for PREFETCH_STATUS_IOCTL.  It refuses any other `cmd`. */
void prefetch_ioctl(const struct prefetch *p, fuse_req_t req, unsigned cmd,
		    const void *in, size_t in_size);

/* Call before the process exits for a successor.  A child process keeps the
 * pipes open for a few seconds, so that their writers get no SIGPIPE. */
void prefetch_keep_pipes(struct prefetch *p);

/* Call when a program opens or closes the file `id`. */
void prefetch_opened(struct prefetch *p, uint64_t id);
void prefetch_released(struct prefetch *p, uint64_t id);
/* With -o dataset, where opens and page cache hits are invisible: call when a
 * program starts to read the file.  `cached`: a list may have passed over it.
 */
void prefetch_read(struct prefetch *p, uint64_t id, bool cached);
/* Call when a worker has served a read up to `end`.  With -o dataset, reading
 * the last byte of a file counts as closing it. */
void prefetch_read_done(struct prefetch *p, uint64_t id, uint64_t end);

/* Whether a list has the file, or had it until it was opened. */
bool prefetch_is_listed(const struct prefetch *p, uint64_t id);
/* Whether the file is being pulled or has been, and its open needs no call. */
bool prefetch_has(const struct prefetch *p, uint64_t id);
/* Whether a worker has said HINT_COMPARE to the file's pull, in place of the
 * program's open.  Only the first caller gets true. */
bool prefetch_take_unchecked(struct prefetch *p, uint64_t id);
/* Returns true if a pull answers this READ, now or later.  It must end within
 * the file. */
bool prefetch_serve(struct prefetch *p, fuse_req_t req, fuse_ino_t node,
		    size_t size, uint64_t offset,
		    const struct fuse_file_info *fi);
/* For session_options.probed. */
void prefetch_note_probe(const struct prefetch *p, fuse_ino_t node,
			 bool cached);
