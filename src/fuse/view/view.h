/*
 * The mountpoint's view of the namespace: the cached names and attributes with
 * their leases, the open files, and the version that each node stands for.
 *
 * A node (the kernel's inode) has the master's id of one version of a file, so
 * a restarted fuse process understands ids that it never handed out.  A new
 * version is a different node, which keeps the kernel's page cache correct.
 * Reads need only the id; open files are recorded for their attributes
 * (open_files.h).  Node 1 is the namespace directory `path`.  Files that are
 * written here keep one node across versions (nodes.h).
 *
 * Readers and writers share the view.  Use it on the event loop's thread.
 */
#pragma once

#include "client/names/name_prefetch.h"
#include "client/names/shared_names.h"
#include "fuse/common/env.h"
#include "fuse/nodes/nodes.h"
#include "fuse/view/snapshot.h"
#include "fuse/view/written_dirs.h"

/* Part of the state of an open directory (metadata/dir.c). */
struct open_dir {
	uint64_t id;
};

struct fs_view {
	const struct fs_env *env;
	uint64_t root;         /* node 1; 0: not known yet */
	uint64_t *stored_root; /* for the next process; may be NULL */

	struct names names;
	struct snapshot *snapshot;           /* NULL without -o dataset */
	struct leases *leases;               /* NULL with a snapshot */
	struct name_prefetch *name_prefetch; /* NULL without leases */
	struct shared_names *shared_names;   /* likewise */

	struct open_files open;
	struct map dirs;    /* struct open_dir, by handle */
	struct nodes nodes; /* empty with a snapshot */

	struct moved_dirs *moved_dirs;   /* NULL until it is needed */
	struct moved_files *moved_files; /* likewise */
	struct written_dirs written;

	/* The files whose last open was a direct stream, by id. */
	struct streamed_file {
		uint64_t id;
		fuse_ino_t node;
	} streamed[1021];

	uint64_t logged_second; /* in which so many errors were logged */
	unsigned logged;
};

struct view_options {
	uint64_t root; /* the id of the mounted path; 0: look it up */
	struct region_options names; /* the space of the name cache */
	struct snapshot *snapshot;   /* NULL without -o dataset */
};

static inline struct fs_view *view_of(fuse_req_t req)
{
	return modules_of(req)->view;
}

void view_init(struct fs_view *view, const struct fs_env *env,
	       const struct view_options *o);
/* Call these two unless there is a snapshot. */
void view_open_leases(struct fs_view *view, const struct leases_options *o);
int view_load_nodes(struct fs_view *view, struct err *err) MUST_CHECK;
/* As leases_close(), for a view that has leases. */
void view_close_leases(struct fs_view *view, bool unmounted,
		       void (*closed)(void *owner));

/* ---- nodes and ids ---- */

/* Sets the master's id of node 1; 0 makes the next request look it up. */
void view_set_root(struct fs_view *view, uint64_t id);
/* The master's id of a node; 0: node 1 is not known yet. */
uint64_t view_id(const struct fs_view *view, fuse_ino_t node);
/* What the node's file is called in all its versions: attr.ino.  Only the id of
 * a version, which the master takes too, if it is neither open nor known. */
uint64_t view_ino(const struct fs_view *view, fuse_ino_t node);
fuse_ino_t view_node(const struct fs_view *view, uint64_t id);
/* The entry of the node in `nodes`.  One is made if it has none, from `a`,
 * which may be of a later version.  NULL: the table is full. */
struct node *view_node_entry(struct fs_view *view, fuse_ino_t node,
			     const struct attr *a);

/* ---- attributes ---- */

/* Whether the attributes of the file are known; those that never change are
 * right, though it may be no more. */
bool view_known(const struct fs_view *view, uint64_t id, struct attr *out);
/* The same of the version that a node stands for. */
bool view_known_node(const struct fs_view *view, fuse_ino_t node,
		     struct attr *out);
/* UINT64_MAX: not known. */
uint64_t view_length(const struct fs_view *view, uint64_t id);
/* Whether the root is shown as the mounting user's, but has another owner. */
bool view_hides_root_owner(const struct fs_view *view);
/* Converts attributes for the kernel.  The second also remembers them. */
void view_fill_stat(const struct fs_view *view, const struct attr *a,
		    struct stat *st);
void view_stat(struct fs_view *view, const struct attr *a, struct stat *st);
/* Call before the reply to an OPEN.  A file that is `streamed` without the
 * page cache gets a larger st_blksize, from which programs size their reads. */
void view_set_streamed(struct fs_view *view, fuse_ino_t node, bool streamed);
/* Gives the client the ticket that the snapshot has for a version, or saves the
 * client's if that is newer.  The snapshot has more files than the client's
 * table has room for.  Does nothing without a snapshot. */
void view_keep_ticket(struct fs_view *view, uint64_t id);

/* ---- open files and directories ---- */

/* Whether the kernel reads the node from a backing file (passthrough.h). */
bool view_has_backing(const struct fs_view *view, fuse_ino_t node);
bool view_dir_is_open(const struct fs_view *view, fuse_ino_t node);
/* As leases_options.list_open. */
size_t view_list_open(const struct fs_view *view, uint64_t *inos, size_t max);

/* Fails a request.  Logs an EIO, and invalidates the node's lease on ESTALE. */
void fs_reply_error(fuse_req_t req, uint64_t node, const char *what, int code,
		    const struct err *err);
