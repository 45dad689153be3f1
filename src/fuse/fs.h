/*
 * The file system that a mountpoint shows: handlers for FUSE requests, built on
 * client/.
 *
 * No handler blocks: it replies at once, or starts calls and replies from their
 * callbacks.  An INTERRUPT cancels the calls and replies EINTR.
 *
 * A node (the kernel's inode) has the master's id of one version of a file, so
 * a restarted fuse process understands ids that it never handed out.  A new
 * version is a different node, which keeps the kernel's page cache correct.
 * Reads need only the id; open files are recorded for their attributes
 * (open_files.h).  Node 1 is the namespace directory `path`.  Files that are
 * written here keep one node across versions (nodes.h), and have their own
 * handlers (writable.h).
 *
 * Folders: session/ talks to the kernel; nodes/ has the tables that survive a
 * restart; read/, write/ and metadata/ have the handlers; coherence/ keeps
 * caches consistent with other hosts; dataset/ and prefetch/ implement
 * -o dataset and prefetch lists; programs/ certifies programs without a key.
 *
 * Everything runs on the event loop's thread, except reads of granted files,
 * which a thread pool serves, and reads on additional loops (loops.h).
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/map.h"
#include "client/client.h"
#include "client/name_prefetch.h"
#include "core/mount_group.h"
#include "fuse/coherence/estale_retry.h"
#include "fuse/dataset/snapshot.h"
#include "fuse/nodes/nodes.h"
#include "fuse/nodes/open_files.h"
#include "fuse/prefetch/control_file.h"
#include "fuse/prefetch/prefetch.h"
#include "fuse/read/audit_opens.h"
#include "fuse/read/deferred_open.h"
#include "fuse/read/loops.h"
#include "fuse/read/nowait.h"
#include "fuse/read/passthrough.h"
#include "fuse/session/session.h"

struct fs_options {
	struct client *client;
	struct loops_options loops; /* but for their client */
	struct workpool *disk;      /* for reads of granted files */
	const char *path;           /* of the namespace, shown as the root */
	uint64_t root;              /* its id; 0: to be found out */
	const char *mountpoint;     /* NULL: it has no control file */
	uint64_t ttl_ms;            /* of names and attributes in the kernel */
	uint64_t passthrough;       /* from this size on; 0: never */
	int memory;                 /* the session's memory file */
	int device;                 /* and its descriptor of /dev/fuse */
	uint64_t
		lease_session; /* the same for each process of the mountpoint */
	bool successor;        /* another process has served it before */
	bool is_volume;        /* of Kubernetes pods */

	bool writable;    /* -o writable */
	bool async_close; /* commits are deferred (write/deferred.h) */
	bool root_squash; /* root acts as nobody */
	bool acl;         /* the kernel checks ACLs */
	struct mount_group mount_group;
	/* Of all that is written here; WRITE_INHERITED: as the master plans. */
	enum write_type write_type;
	uint64_t commit_interval_ms; /* of background commits; 0: none */

	struct region_options names; /* the space of the name cache */
	uint64_t prefetch_memory;    /* bytes; at least 4 MiB if it has lists */

	struct snapshot *snapshot; /* NULL but for -o dataset */
	struct audit_opens *audit; /* NULL unless audit.opens is on */
};

enum {
	FS_HOT = 256 << 10, /* the longest read that the loop may answer */
};

struct fs {
	struct loop *loop;
	struct fs_options o;
	uint64_t root;         /* node 1; 0: not known yet */
	uint64_t *stored_root; /* for the next process; may be NULL */
	/* The kernel creates the root with mode 0, and keeps that for a
	 * permission check if an invalidation overtakes the first GETATTR.  So
	 * until it asks for a name, the root gets no TTL and no invalidation.
	 */
	bool root_is_new;

	uint64_t last_handle;
	struct map dirs;       /* struct dir, by handle */
	struct listed *listed; /* the listings that the kernel has: dir.c */
	struct walker *walkers;
	struct list kept_pages; /* the oldest first */
	size_t kept_bytes;
	bool lists_at_open; /* the last page that came had a lasting lease */

	struct open_files open;
	struct passthrough passthrough;
	struct loops *loops;
	struct control *control;
	struct prefetch *prefetch;
	struct certifier *certifier; /* NULL until a program asks */

	/* Not with a snapshot: files that are written or followed. */
	struct nodes nodes;
	struct pages *pages;
	struct tails *tails;

	/* Of a writable mountpoint. */
	struct write_handles *write_handles;
	struct list direct_writes; /* unanswered requests; see write/write.c */
	struct deferred *deferred;
	struct late_errors *late_errors;
	struct workpool *slow; /* for what may wait for our own answers */

	struct names names;
	struct leases *leases; /* NULL where there is a snapshot */
	struct name_prefetch *name_prefetch; /* NULL without leases */
	struct retries retries;
	struct deferred_opens deferred_opens;
	struct locks *locks; /* of a writable mountpoint (lock.h) */

	void *hot; /* for reads answered on the loop */
	struct nowait nowait;

	uint64_t logged_second; /* in which so many errors were logged */
	unsigned logged;

	uint64_t statfs_ms;     /* when it was answered last */
	fuse_ino_t statfs_node; /* for which; 0: for any */
	struct statvfs *statfs;
};

/* The handlers; `xattr`: there are extended attributes. */
void fs_ops(struct fuse_lowlevel_ops *ops, bool xattr);

void fs_init(struct fs *fs, struct loop *loop, const struct fs_options *o);
/* Gives up the leases, so that no change waits for them; then `left` comes with
 * `fs`, and ends the process. */
void fs_leave(struct fs *fs, bool unmounted, void (*left)(void *fs));

/* For the handlers. */

/* The end of something that they wait for: a negative code, else it is done. */
typedef void (*fs_done_fn)(void *arg, int result);

struct fs *fs_of(fuse_req_t req);
/* Whether the attributes of the file are known; those that never change are
 * right, though it may be no more. */
bool fs_known(const struct fs *fs, uint64_t id, struct attr *out);
/* The same of the version that a node stands for. */
bool fs_known_node(const struct fs *fs, fuse_ino_t node, struct attr *out);
/* The entry of the node in fs->nodes.  One is made if it has none, from `a`,
 * which may be of a later version.  NULL: the table is full. */
struct node *fs_node_entry(struct fs *fs, fuse_ino_t node,
			   const struct attr *a);
/* Before the fs_entry() of a thread's last attempt to open the file for writing
 * (estale_retry.h).  Binds a node without passthrough to the file, and keeps it
 * so. */
void fs_reserve_node(struct fs *fs, pid_t thread, const struct attr *a);
/* UINT64_MAX: not known. */
uint64_t fs_length(const struct fs *fs, uint64_t id);
/* The kernel's attributes, which are remembered. */
void fs_stat(struct fs *fs, const struct attr *a, struct stat *st);
/* The same for a node, which has its own if it is written here. */
void fs_stat_node(fuse_req_t req, fuse_ino_t node, const struct attr *a,
		  struct stat *st);
/* The entry of `dir` for the kernel, with as long a TTL as its lease allows. */
void fs_entry(fuse_req_t req, uint64_t dir, const struct attr *a,
	      struct lease_stamp stamp, struct fuse_entry_param *e);
/* Answers with the node's attributes, of which the master has told `a`. */
void fs_reply_attr(fuse_req_t req, fuse_ino_t node, const struct attr *a,
		   struct lease_stamp stamp);
/* The time of day. */
uint64_t fs_time_ns(void);
/* Sets the master's id of node 1; 0 makes the next request look it up. */
void fs_set_root(struct fs *fs, uint64_t id);
/* The master's id of a node; 0: node 1 is not known yet. */
uint64_t fs_id(const struct fs *fs, fuse_ino_t node);
/* What the node's file is called in all its versions: attr.ino.  Only the id of
 * a version, which the master takes too, if it is neither open nor known. */
uint64_t fs_ino(const struct fs *fs, fuse_ino_t node);
fuse_ino_t fs_node(const struct fs *fs, uint64_t id);
/* Whether the kernel reads the node from a backing file (passthrough.h). */
bool fs_has_backing(const struct fs *fs, fuse_ino_t node);
void fs_reply_error(fuse_req_t req, uint64_t node, const char *what, int code,
		    const struct err *err);

/* Handlers, by file. */
void fs_negotiate(void *session, struct fuse_conn_info *conn);
void fs_lookup(fuse_req_t req, fuse_ino_t parent, const char *name);
void fs_getattr(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi);
void fs_readlink(fuse_req_t req, fuse_ino_t ino);
void fs_statfs(fuse_req_t req, fuse_ino_t ino);
void fs_getxattr(fuse_req_t req, fuse_ino_t ino, const char *name, size_t size);
void fs_listxattr(fuse_req_t req, fuse_ino_t ino, size_t size);
void fs_setxattr(fuse_req_t req, fuse_ino_t ino, const char *name,
		 const char *value, size_t size, int flags);
void fs_removexattr(fuse_req_t req, fuse_ino_t ino, const char *name);
void fs_ioctl(fuse_req_t req, fuse_ino_t ino, unsigned cmd, void *arg,
	      struct fuse_file_info *fi, unsigned flags, const void *in,
	      size_t in_size, size_t out_size);
void fs_opendir(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi);
void fs_readdir(fuse_req_t req, fuse_ino_t ino, size_t size, off_t off,
		struct fuse_file_info *fi);
void fs_readdirplus(fuse_req_t req, fuse_ino_t ino, size_t size, off_t off,
		    struct fuse_file_info *fi);
void fs_releasedir(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi);
void fs_dirs_init(struct fs *fs);
bool fs_dirs_is_open(const struct fs *fs, fuse_ino_t node);
/* Copies the ids of up to `max` open directories.  Returns how many are open.
 */
size_t fs_dirs_list_open(const struct fs *fs, uint64_t *ids, size_t max);
/* The request looks up something that is no directory. */
void fs_dirs_note_lookup(fuse_req_t req);
/* As leases_options.relisted. */
void fs_dirs_changed(void *fs, uint64_t dir);
void fs_open(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi);
/* Answers an OPEN for reading; `unique` is that of session_unique(). */
void fs_reply_open(fuse_req_t req, fuse_ino_t node,
		   const struct fuse_file_info *fi, uint64_t unique);
/* `opens`: the worker has not heard of the open yet (deferred_open.h). */
void fs_read(fuse_req_t req, fuse_ino_t ino, size_t size, off_t off,
	     struct fuse_file_info *fi, bool opens);
void fs_release(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi);
