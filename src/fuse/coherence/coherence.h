/*
 * Keeps the kernel's caches right when files change.  It decides which node and
 * TTL a reply carries, and how an open uses the page cache.
 *
 * Read-only handlers need only this header and stale_node.h.  write/ also
 * reports its I/O to page_cache.h, and gives its callbacks to tail.h.  Runs on
 * the event loop's thread.
 */
#pragma once

#include "fuse/coherence/estale_retry.h"
#include "fuse/coherence/intent.h"
#include "fuse/view/view.h"

struct coherence {
	const struct fs_env *env;
	struct fs_view *view;
	struct retries retries;
	/* The kernel creates the root with mode 0, and keeps that for a
	 * permission check if an invalidation overtakes the first GETATTR.  So
	 * until it asks for a name, the root gets no TTL and no invalidation.
	 */
	bool root_is_new;

	/* private; NULL before coherence_start() */
	struct pages *pages;
	struct tails *tails;
};

static inline struct coherence *coherence_of(fuse_req_t req)
{
	return modules_of(req)->coherence;
}

/* `successor`: another process has served the mountpoint before. */
void coherence_init(struct coherence *coherence, struct fs_view *view,
		    bool successor);
/* Call after view_load_nodes(), and thus not with -o dataset. */
void coherence_start(struct coherence *coherence);

/* As leases_options.changed. */
bool coherence_note_change(struct coherence *coherence, uint64_t id);

/* The entry of `dir` for the kernel, with as long a TTL as its lease allows. */
void coherence_entry(fuse_req_t req, uint64_t dir, const char *name,
		     const struct attr *a, struct lease_stamp stamp,
		     struct fuse_entry_param *e);
/* Before the coherence_entry() of a thread's last attempt to open the file for
 * writing (estale_retry.h).  Binds a node without passthrough to the file, and
 * keeps it so. */
void coherence_reserve_node(struct coherence *coherence, pid_t thread,
			    const struct attr *a);
/* As view_stat(), but a node has its own attributes if it is written here. */
void coherence_stat_node(fuse_req_t req, fuse_ino_t node, const struct attr *a,
			 struct stat *st);
/* Answers a GETATTR with the node's attributes; the master has sent `a`. */
void coherence_reply_attr(fuse_req_t req, fuse_ino_t node, const struct attr *a,
			  struct lease_stamp stamp);
/* The same for a SETATTR, whose size the kernel always keeps. */
void coherence_reply_setattr(fuse_req_t req, fuse_ino_t node,
			     const struct attr *a, struct lease_stamp stamp);
/* Answers a GETATTR with the result of coherence_stat_node(), as soon as the
 * kernel can keep the size (page_cache.h). */
void coherence_reply_stat(fuse_req_t req, fuse_ino_t node,
			  const struct stat *st, double ttl_s);

/* How a read-only descriptor gets its bytes. */
struct open_mode {
	/* not_first: use a backing file only if other opens already do.
	 * never: do not read from a backing file even then. */
	bool not_first, never;
	/* Without a backing file, bypass the page cache, provided that
	 * session_direct_is_safe(). */
	bool direct;
	bool pages_outdated; /* The open must drop the cached pages. */
};

/* Call when a read-only open by `thread` succeeds.  `a` is its version. */
struct open_mode coherence_open(struct coherence *coherence, fuse_ino_t node,
				const struct attr *a, pid_t thread);
/* Whether an open for writing with these flags bypasses the page cache. */
bool coherence_writes_direct(fuse_req_t req, int flags);
