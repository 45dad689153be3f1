/*
 * The internal interface of the file copier (copy.h).  A "side" is a place that
 * files are copied from or to: this host (local.c) or the namespace
 * (cluster.c). This header defines the operations of a side, and the state of
 * one file while it is being copied (file.c).
 */

#pragma once

#include "cli/copy/copy.h"
#include "client/write/writer.h"

#define COPY_CHUNK  (1 << 20)
#define COPY_CHUNKS 8 /* in flight per file */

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

/* A slot that copies one file at a time. */
struct copy_file {
	struct copy *copy;
	struct copy_item *item; /* NULL: the slot is free */
	uint64_t counted;       /* its share of copy->bytes_in_flight */
	char *from, *to, *temporary;
	/* The temporary file exists, or may exist. */
	bool has_temporary;
	bool storage_later; /* as in struct writer_op */

	/* Used by local.c. */
	int from_fd, to_fd;
	struct task task;

	/* Used by cluster.c. */
	struct cluster_call call;
	struct writer *writer;
	void *writer_memory;
	struct writer_op resize, commit;

	/* Used by file.c. */
	enum {
		FILE_OPEN,
		FILE_CREATE,
		FILE_TRANSFER,
		FILE_COMMIT,
		FILE_DISCARD
	} stage;
	bool stage_running; /* a side is still working on the stage */
	struct copy_chunk chunks[COPY_CHUNKS];
	uint64_t read_to, written_to; /* end of the I/O started so far */
	uint64_t bytes_done;
	struct err err; /* the first failure */
	struct task advance_task;
	bool advance_posted;
};

struct copy_side {
	/* Synchronous operations.  On failure cli->err has the message. */

	/* Describes the entry at `path`.  The caller frees out->target. */
	int (*stat)(struct cli *cli, const char *path, struct copy_item *out);
	/* Gets the mode of a destination.  If NULL, `stat` is used instead. */
	int (*stat_to_write)(struct cli *cli, const char *path, uint32_t *mode);
	/* Calls copy_found() for every entry below the root's directory.  With
	 * c->follow, an entry that is a link is described by its target. */
	int (*walk)(struct copy *c, struct copy_root *root);
	/* Creates a directory or a symbolic link.  Returns 1 if the directory
	 * already exists. */
	int (*make)(struct copy *c, const struct copy_item *item,
		    const char *path);
	/* Sets the attributes that could not be set until all data was written.
	 */
	int (*finish)(struct copy *c, const struct copy_item *item,
		      const char *path);

	/* Asynchronous operations.  Reads and writes complete with
	 * copy_chunk_done(), the others with copy_file_stage_done(), possibly
	 * before they return. */

	/* Opens the source, and may update the item's attributes. */
	void (*open)(struct copy_file *f);
	void (*read)(struct copy_chunk *chunk);
	/* May be NULL if reads always finish quickly. */
	void (*cancel_read)(struct copy_chunk *chunk);
	/* Creates the temporary file. */
	void (*create)(struct copy_file *f);
	void (*write)(struct copy_chunk *chunk);
	/* Extends the temporary file to the item's length, because chunks of
	 * zeros are not written, and renames it to its final name. */
	void (*commit)(struct copy_file *f);
	/* Removes the temporary file. */
	void (*discard)(struct copy_file *f);
};

/* Functions for the sides. */

/* Appends a duplicate of `item` to the list, and takes ownership of its
 * `target`. */
void copy_found(struct copy *c, struct copy_root *root, const char *path,
		const struct copy_item *item);
/* Resolves the symbolic links in `path`, which is in the namespace.  Its first
 * `known` bytes name a directory that needs no resolving.  On failure cli->err
 * has the message.  The caller frees *out in either case. */
int copy_follow_links(struct cli *cli, const char *path, size_t known,
		      char **out);
/* Whether `path` is `dir`, or is below it. */
bool copy_is_within(const char *path, const char *dir);
/* Returns a unique temporary name in the directory of `path`.  The caller frees
 * it. */
char *copy_temporary(const char *path);
/* Completes a stage.  `why` is the error message, or NULL to use the text of
 * `code`. */
void copy_file_stage_done(struct copy_file *f, int code, const char *why);
/* Completes a read or a write.  `n` is the number of bytes, or an error. */
void copy_chunk_done(struct copy_chunk *chunk, ssize_t n, const char *why);

/* The interface between copy.c and file.c. */

/* Starts to copy `item`.  copy_file_ended() is called in a later loop
 * iteration, with the result in f->err. */
void copy_file_start(struct copy_file *f, struct copy *c,
		     struct copy_item *item);
/* Cancels the reads that are waiting for a worker, because the copy is
 * stopping. */
void copy_file_stop(struct copy_file *f);
void copy_file_ended(struct copy_file *f);
/* Sets `err` to the message for a failure at `path`.  Returns `code`. */
int copy_set_error(struct err *err, int code, const char *path,
		   const char *why);
