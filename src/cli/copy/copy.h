/*
 * Copies files and directory trees between this host and the namespace, or
 * within the namespace.  The data passes through the command's own process.
 *
 * The source is listed completely first, so that a copy never copies its own
 * output.  Directories and symbolic links are created next, and then the files
 * are copied in parallel.  Each file is written under a temporary name and
 * renamed when it is complete.  A failed item is reported, and the copy
 * continues with the others.
 */

#pragma once

#include "cli/cli.h"
#include "cli/progress.h"

#define COPY_PARALLEL_MAX 256 /* files in flight */

struct copy_side;
extern const struct copy_side copy_local, copy_cluster;

/* A path, on this host (copy_local) or in the namespace (copy_cluster). */
struct copy_place {
	const struct copy_side *side;
	char *path;
};

/* One source argument with its destination and its result. */
struct copy_root {
	struct copy_place from, to;
	char *source;    /* from.path, after any links that the copy follows */
	bool merges;     /* `to` existed before the copy */
	bool incomplete; /* some of it was not copied */
	bool through;    /* the write type requires waiting until persisted */
	uint64_t files, bytes; /* copied so far */
};

/* A file, directory or symbolic link of the source. */
struct copy_item {
	struct copy_root *root;
	char *below;  /* "" for the root itself, else "/NAME/NAME" */
	char *target; /* of a symbolic link */
	uint64_t id;  /* file ID, if the source is in the namespace */
	uint64_t length, mtime_ns;
	uint32_t mode, uid, gid;
	bool has_xattrs;
	/* COPY_MERGED: the directory already existed at the destination. */
	enum { COPY_PENDING, COPY_MADE, COPY_MERGED, COPY_SKIPPED } state;
};

struct copy {
	struct cli *cli; /* must be connected */
	bool recursive;
	bool follow;   /* copy the targets of symbolic links */
	bool replace;  /* overwrite existing files and links */
	bool preserve; /* owner, mode, time; in the namespace also xattrs */
	enum write_type type;
	unsigned parallel; /* 0: as many as suit the sizes of the files */

	struct copy_root **roots;
	size_t n_roots;
	struct copy_item *items; /* each directory precedes its contents */
	size_t n_items;

	/* private */
	size_t capacity, next;
	uint32_t umask;
	struct workpool *disk;
	struct progress progress;
	struct progress_count count;
	struct timer tick;
	struct copy_file *files; /* `parallel` slots, while copying files */
	unsigned in_flight;
	uint64_t bytes_in_flight, max_bytes_in_flight;
	uint64_t buffered, max_buffered; /* of those bytes, in chunks */
	bool stopping; /* start no more files, and cancel those in flight */
};

/* Returns 1 for a directory, 0 for any other entry, or -ENOENT or another error
 * with a message in cli->err. */
int copy_is_directory(struct cli *cli, const struct copy_place *place);

/* Computes the final path of a copy of `from`.  If `to` is a directory, the
 * copy goes into it, unless `content` is set (FROM/.).  The caller frees
 * out->path. */
int copy_destination(struct cli *cli, const char *from, bool content,
		     const struct copy_place *to, struct copy_place *out);
/* Returns -EINVAL, with a message in cli->err, if `to` is `from` or is below
 * it. */
int copy_refuse_itself(struct cli *cli, const char *from, const char *to);

/* Adds `from` and everything below it to the copy; `to` is its final path. Both
 * places are duplicated, so the caller keeps its own.  On failure cli->err has
 * the message. */
int copy_add(struct copy *c, const struct copy_place *from,
	     const struct copy_place *to);
/* Copies everything that was added; the results are in `roots`.  On SIGINT,
 * SIGTERM or SIGHUP it removes its temporary files and then raises the signal
 * again, which terminates the process. */
void copy_run(struct copy *c);
/* After copy_run(), warns of the links that it has made and that dangle. */
void copy_warn_of_links(struct copy *c);
void copy_close(struct copy *c);

/* Return the source and the destination path of an item.  The caller frees
 * them. */
char *copy_from_path(const struct copy_item *item);
char *copy_to_path(const struct copy_item *item);
