/*
 * What a copy (copy.h) needs of the place that it reads or writes, and the way
 * of one file from the one to the other (copy_file.c).
 */

#pragma once

#include "cli/copy/copy.h"
#include "client/writer.h"

#define COPY_CHUNK  (1 << 20)
#define COPY_CHUNKS 8 /* of one file, under way at a time */

struct copy_chunk {
	struct copy_file *file;
	enum { CHUNK_FREE, CHUNK_READING, CHUNK_READ, CHUNK_WRITING } state;
	char *buf;
	uint64_t offset;
	size_t len;
	struct task task;
	struct client_read read;
	struct writer_op write;
};

/* A place for one file after the other; its memory stays between them. */
struct copy_file {
	struct copy *copy;
	struct copy_item *item; /* NULL: the place is free */
	uint64_t counted;       /* in the copy's `bytes_at_work` */
	char *from, *to, *temporary;
	/* The temporary file is there, or may be. */
	bool has_temporary;
	bool storage_later; /* as in struct writer_op */

	/* copy_local's */
	int from_fd, to_fd;
	struct task task;

	/* copy_cluster's */
	struct cluster_call call;
	struct writer *writer;
	void *writer_memory;
	struct writer_op resize, commit;

	/* copy_file.c's */
	enum {
		FILE_OPEN,
		FILE_CREATE,
		FILE_MOVE,
		FILE_KEEP,
		FILE_DISCARD
	} stage;
	bool staging; /* the side has not ended the stage yet */
	struct copy_chunk chunks[COPY_CHUNKS];
	uint64_t read_to, written_to; /* as far as that has begun */
	uint64_t bytes_done;
	struct err err; /* the first failure */
	struct task turn;
	bool turn_posted;
};

struct copy_side {
	/* These wait; on failure cli->err has the sentence. */

	/* What is at a path; out->target is the caller's. */
	int (*look)(struct cli *cli, const char *path, struct copy_item *out);
	/* The mode of what is at a destination, where that may be asked in
	 * another way than by `look`; or NULL. */
	int (*look_to_write)(struct cli *cli, const char *path, uint32_t *mode);
	/* Calls copy_found() for all below a root's directory. */
	int (*walk)(struct copy *c, struct copy_root *root);
	/* Makes a directory or a link; 1: that directory is there already. */
	int (*make)(struct copy *c, const struct copy_item *item,
		    const char *path);
	/* Gives a copy what it could not have before all was written. */
	int (*finish)(struct copy *c, const struct copy_item *item,
		      const char *path);

	/* These end by copy_file_staged() or copy_chunk_done(), at any time. */

	void (*open)(struct copy_file *f); /* the source; may renew the item */
	void (*read)(struct copy_chunk *chunk);
	void (*cancel_read)(
		struct copy_chunk *chunk);   /* NULL: it ends soon anyway */
	void (*create)(struct copy_file *f); /* the temporary file */
	void (*write)(struct copy_chunk *chunk);
	/* Gives it the item's length, since zeros are not written, and its
	 * name. */
	void (*keep)(struct copy_file *f);
	void (*discard)(struct copy_file *f);
};

/* For the sides. */

/* `item` is copied, and its `target` taken. */
void copy_found(struct copy *c, struct copy_root *root, const char *path,
		const struct copy_item *item);
/* A name that nothing has, in the directory of `path`; to be freed. */
char *copy_temporary(const char *path);
/* `why`: the sentence of a failure; NULL: the code says all. */
void copy_file_staged(struct copy_file *f, int code, const char *why);
/* `n`: bytes, or a code. */
void copy_chunk_done(struct copy_chunk *chunk, ssize_t n, const char *why);

/* Between copy.c and copy_file.c. */

/* copy_file_ended() comes on a later turn, with f->err. */
void copy_file_start(struct copy_file *f, struct copy *c,
		     struct copy_item *item);
/* The copy is stopping: reads that wait for a worker are given up. */
void copy_file_stop(struct copy_file *f);
void copy_file_ended(struct copy_file *f);
void copy_file_close(struct copy_file *f);
/* Sets `err` to what is said of a failure at `path`. */
int copy_explain(struct err *err, int code, const char *path, const char *why);
