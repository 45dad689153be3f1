/*
 * The file system that a mountpoint shows: one struct for each module.  Only
 * the files at the top of src/fuse include this header.  They run the process
 * (fuse_main.c), connect the modules (fs.c), and dispatch ioctls (ioctl.c).
 *
 * A module may use those before it in struct fs, as far as src/LAYERS allows.
 * doc/development/architecture.md describes the folders.
 *
 * No handler blocks: it replies at once, or starts calls and replies from their
 * callbacks.  An INTERRUPT cancels the calls and replies EINTR.
 */
#pragma once

#include "fuse/dataset/dataset.h"
#include "fuse/metadata/metadata.h"
#include "fuse/read/reads.h"
#include "fuse/write/writes.h"

struct fs_options {
	struct fs_env env;
	struct view_options view;
	struct loops_options loops; /* without their client */
	bool successor; /* Another process has served the mountpoint before. */
	uint64_t prefetch_memory;  /* as prefetch_options.memory */
	uint64_t stream_memory;    /* for read-ahead, in bytes */
	struct audit_opens *audit; /* NULL unless audit.opens is on */
};

struct fs {
	struct fs_modules modules; /* Pass this as session_options.owner. */

	struct fs_env env;
	struct loops *loops;
	struct fs_view view;
	struct certifier *certifier;
	struct coherence coherence;
	struct prefetch *prefetch;
	struct fs_reads reads;
	struct fs_metadata meta;
	struct fs_dataset dataset;
	struct fs_writes writes;
};

static inline struct fs *fs_from(struct fs_modules *modules)
{
	return container_of(modules, struct fs, modules);
}

/* The handlers; `xattr`: there are extended attributes. */
void fs_ops(struct fuse_lowlevel_ops *ops, bool xattr);
void fs_ioctl(fuse_req_t req, fuse_ino_t ino, unsigned cmd, void *arg,
	      struct fuse_file_info *fi, unsigned flags, const void *in,
	      size_t in_size, size_t out_size);

/* As session_options.is_at_rest. */
bool fs_is_at_rest(void *modules, fuse_ino_t node);
/* As session_options.probed. */
void fs_note_probe(void *modules, fuse_ino_t node, bool cached);

void fs_init(struct fs *fs, const struct fs_options *o);
/* Gives up the leases, so that no change waits for them; then `left` comes with
 * `fs`, and ends the process. */
void fs_leave(struct fs *fs, bool unmounted, void (*left)(void *fs));
