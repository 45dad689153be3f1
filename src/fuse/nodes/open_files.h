/*
 * The files that programs have open on a mountpoint, each with the attributes
 * of its version: the master forgets them as soon as there is another one.
 *
 * Workers are told of them every few seconds, so that they keep what they have
 * of a version for as long as it is read.
 *
 * The table lies in memory that outlives the process.  Who is killed between
 * taking a handle and answering the kernel leaves an entry, which the next
 * process finds when the kernel sends the request again; before Linux 6.9 it
 * goes with the mountpoint.  On one loop.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "base/map.h"
#include "client/client.h"

/* More are opened all the same, and not remembered. */
enum { OPEN_FILES_MAX = 1 << 18 };

/* The file from which the kernel reads an open one: passthrough.h. */
struct backing {
	int32_t id;      /* The kernel's number for it; 0: there is none. */
	uint32_t worker; /* It has granted the file. */
	uint64_t device, inode;
};

/* How a file is open. */
enum { OPEN_WRITES = 1, OPEN_DIRECT = 2 /* past the kernel's page cache */ };

struct open_counts {
	size_t all, writers, direct, direct_writers;
};

struct open_files {
	struct loop *loop;
	struct client *client;
	struct open_table *table;
	struct map by_id;     /* struct open_file */
	struct map inherited; /* entries of earlier processes, by request */
	uint32_t *unused;     /* entries of the table below table->end */
	size_t n_unused, room;
	struct timer timer;
	bool telling; /* `timer` runs */
	/* Where an id may be that of a node which stands for another version:
	 * makes `file` that, or gives it the id 0 if none is read.  Or NULL. */
	void (*reads)(struct open_files *o, struct client_file *file);
};

/* The table lies from `offset` on in the file `memory`, which grows; what a
 * process before has left there is taken over. */
void open_files_init(struct open_files *o, struct loop *loop,
		     struct client *client, int memory, off_t offset);
void open_files_close(struct open_files *o);

/* A handle for the kernel, never one that was used before; 0: there are too
 * many.  The bytes of version and target are not kept; with mode 0 only the id
 * is known.  All opens of a file have the same `backing`.  `unique` is the
 * number of the request. */
uint64_t open_files_add(struct open_files *o, const struct attr *a,
			struct backing backing, uint64_t unique);
/* It is open as `how` says, by OPEN_WRITES and OPEN_DIRECT; else by neither. */
void open_files_mark(struct open_files *o, uint64_t handle, unsigned how);
unsigned open_files_how(const struct open_files *o, uint64_t handle);
/* The handle that a process before has taken for this request, or 0. */
uint64_t open_files_inherited(const struct open_files *o, uint64_t unique);
/* One that is not there is no matter: a request may come twice.  Returns the id
 * of a backing file that no open needs any more, or 0. */
int32_t open_files_remove(struct open_files *o, uint64_t handle);

/* NULL: nobody has it open, or its attributes are not known. */
const struct attr *open_files_get(const struct open_files *o, uint64_t id);
struct open_counts open_files_count(const struct open_files *o, uint64_t id);
/* The version that is read by who has `id` open. */
uint64_t open_files_version(struct open_files *o, uint64_t id);
/* NULL: nobody has it open. */
const struct backing *open_files_backing(const struct open_files *o,
					 uint64_t id);
/* The ids of the files that have a backing, for the caller to free. */
uint64_t *open_files_backed(const struct open_files *o, size_t *n);
/* At the start: a backing file that no open needs, and that the process before
 * may have had no time to close; or 0. */
int32_t open_files_loose_backing(const struct open_files *o);
/* The greatest id of a backing file that any process has added. */
int32_t open_files_last_backing(const struct open_files *o);
/* False from the first open on that was not remembered. */
bool open_files_knows_all(const struct open_files *o);
