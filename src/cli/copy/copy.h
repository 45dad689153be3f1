/*
 * Copies files and trees between this machine and the namespace, or within the
 * namespace, through the command.
 *
 * All that is to be copied is found first, so that a copy never meets itself.
 * Then directories and links are made, and then the files, several at a time.
 * A file is written under a temporary name, and gets its own when it is whole.
 * What fails is told, and the rest goes on.
 */

#pragma once

#include "cli/cli.h"
#include "cli/progress.h"

#define COPY_PARALLEL     16 /* files at a time */
#define COPY_PARALLEL_MAX 256

struct copy_side;
extern const struct copy_side copy_local, copy_cluster;

struct copy_place {
	const struct copy_side *side;
	char *path;
};

/* One argument of the command, and what becomes of it. */
struct copy_root {
	struct copy_place from, to;
	bool merges;     /* something is at `to` already */
	bool incomplete; /* not all of it is copied */
	bool through;    /* its write type wants the storage to be waited for */
	uint64_t files, bytes; /* that are copied */
};

/* A file, a directory or a link of the source. */
struct copy_item {
	struct copy_root *root;
	char *below;  /* "" for the root itself, else "/NAME/NAME" */
	char *target; /* of a link */
	uint64_t id;  /* in the namespace */
	uint64_t length, mtime_ns;
	uint32_t mode, uid, gid;
	bool has_xattrs;
	enum { COPY_WAITS, COPY_MADE, COPY_MERGED, COPY_LEFT_OUT } state;
};

struct copy {
	struct cli *cli; /* connected */
	bool recursive;
	bool replace;  /* files and links that are there */
	bool preserve; /* owner, mode, time; in the namespace xattrs too */
	enum write_type type;
	unsigned parallel; /* 0: COPY_PARALLEL */

	struct copy_root **roots;
	size_t n_roots;
	struct copy_item *items; /* each directory before what is in it */
	size_t n_items;

	/* private */
	size_t room, next;
	uint32_t umask;
	struct workpool *disk;
	struct progress progress;
	struct progress_count count;
	struct timer tick;
	struct copy_file
		*files; /* `parallel` of them, while files are copied */
	unsigned at_work;
	uint64_t bytes_at_work, most_bytes;
	bool stopping; /* no file is begun, and those under way are given up */
};

/* Whether a directory is there: 1, 0 for anything else, -ENOENT, or another
 * code.  cli->err has the sentence. */
int copy_is_directory(struct cli *cli, const struct copy_place *place);

/* Where `from` goes if it is copied to `to`: into it if that is a directory,
 * unless only its `content` is meant.  out->path is to be freed. */
int copy_destination(struct cli *cli, const char *from, bool content,
		     const struct copy_place *to, struct copy_place *out);
/* -EINVAL and a sentence, if `to` is `from` or lies in it. */
int copy_refuse_itself(struct cli *cli, const char *from, const char *to);

/* Finds all at and below `from`, which is to be at `to`; both are copied.  On
 * failure cli->err has the sentence. */
int copy_add(struct copy *c, const struct copy_place *from,
	     const struct copy_place *to);
/* Copies what was added.  After SIGINT, SIGTERM or SIGHUP it takes temporary
 * files away, and the signal ends the process. */
void copy_run(struct copy *c);
void copy_close(struct copy *c);

/* The path of an item, and that of its copy; to be freed. */
char *copy_from_path(const struct copy_item *item);
char *copy_to_path(const struct copy_item *item);
