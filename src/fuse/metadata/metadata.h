/*
 * Serves the requests that read metadata: lookups, attributes, symbolic links
 * and statfs (meta.c), and listings (dir.c).  Runs on the event loop's thread.
 */
#pragma once

#include <sys/statvfs.h>

#include "base/wait_clock.h"
#include "fuse/coherence/coherence.h"
#include "fuse/metadata/listing_attrs.h"
#include "fuse/prefetch/control_file.h"

struct fs_metadata {
	const struct fs_env *env;
	struct fs_view *view;
	struct coherence *coherence;
	struct control *control;

	struct listing_attrs listing_attrs;
	struct wait_clock missing_names;

	/* private to dir.c */
	uint64_t last_handle;
	struct listed *listed; /* the listings that the kernel has */
	struct walker *walkers;
	struct list kept_pages; /* the oldest first */
	size_t kept_bytes;
	bool lists_at_open; /* the last page that came had a lasting lease */

	/* The last reply to STATFS; private to meta.c. */
	uint64_t statfs_ms;     /* when it was answered last */
	fuse_ino_t statfs_node; /* for which; 0: for any */
	struct statvfs statfs;
};

static inline struct fs_metadata *meta_of(fuse_req_t req)
{
	return modules_of(req)->meta;
}

/* The caller has set the fields up to `control`, and zeroed the others. */
void fs_metadata_init(struct fs_metadata *meta);

void fs_lookup(fuse_req_t req, fuse_ino_t parent, const char *name);
void fs_getattr(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi);
void fs_readlink(fuse_req_t req, fuse_ino_t ino);
void fs_statfs(fuse_req_t req, fuse_ino_t ino);
void fs_opendir(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi);
void fs_readdir(fuse_req_t req, fuse_ino_t ino, size_t size, off_t off,
		struct fuse_file_info *fi);
void fs_readdirplus(fuse_req_t req, fuse_ino_t ino, size_t size, off_t off,
		    struct fuse_file_info *fi);
void fs_releasedir(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi);

/* The request looks up something that is no directory. */
void fs_dirs_note_lookup(fuse_req_t req);
/* As leases_options.relisted. */
void fs_dirs_changed(const struct fs_metadata *meta, uint64_t dir);
