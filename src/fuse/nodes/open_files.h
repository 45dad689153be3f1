/*
 * The table of files that programs have open on a mountpoint.  It keeps the
 * attributes of each open version, because the master discards them as soon as
 * the file has a newer version.
 *
 * The open versions are reported to the workers every few seconds, so that the
 * workers retain their cached blocks for as long as the version is being read.
 *
 * The table is in the memory file, so it survives a restart of the fuse
 * process.  A process that is killed between allocating a file handle and
 * replying leaves an entry behind.  The next process finds it when it gets the
 * request again.  Use the table from one event loop only.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "base/map.h"
#include "client/client.h"

/* Further opens succeed, but are not recorded. */
enum { OPEN_FILES_MAX = 1 << 18 };

/* The cached file that the kernel reads directly; see passthrough.h. */
struct backing {
	int32_t id;      /* The kernel's number for it; 0: there is none. */
	uint32_t worker; /* the worker that granted the file */
	uint64_t device, inode;
};

/* Flags of a file handle.  OPEN_DIRECT bypasses the kernel's page cache, and
 * OPEN_MAPPABLE may write to it through a mapping. */
enum { OPEN_WRITES = 1, OPEN_DIRECT = 2, OPEN_MAPPABLE = 4 };

struct open_counts {
	size_t all, writers;
	size_t page_writers; /* whose bytes may be in the page cache only */
};

struct open_files {
	struct loop *loop;
	struct client *client;
	struct open_table *table;
	struct map by_id;     /* struct open_file */
	struct map inherited; /* entries of earlier processes, by request */
	uint32_t *unused;     /* indexes of free entries below table->end */
	size_t n_unused, capacity;
	struct timer timer;
	bool report_scheduled; /* `timer` is running. */
	/* Optional.  file->id is a node id, and the node may represent another
	 * version (nodes.h).  The callback sets `file` to that version, or its
	 * id to 0 if the node reads no version. */
	void (*reads)(struct open_files *o, struct client_file *file);
	/* Optional.  Whether the node does without the workers' copy of its
	 * version, which is then not reported as in use. */
	bool (*has_own_copy)(struct open_files *o, uint64_t node);
};

/* Maps the table at `offset` of the file `memory`, extending the file if
 * necessary, and loads the entries that the previous process left. */
void open_files_init(struct open_files *o, struct loop *loop,
		     struct client *client, int memory, off_t offset);
void open_files_close(struct open_files *o);

/* Returns a file handle that was never used before, or 0 if the table is full.
 * a->version and a->target are not kept; a mode of 0 means that only the id is
 * known.  All opens of a file must have the same `backing`.  `unique` is the
 * number of the FUSE request. */
uint64_t open_files_add(struct open_files *o, const struct attr *a,
			struct backing backing, uint64_t unique);
/* Set and get a handle's flags, at first 0. */
void open_files_mark(struct open_files *o, uint64_t handle, unsigned how);
unsigned open_files_how(const struct open_files *o, uint64_t handle);
/* The handle that an earlier process allocated for this request, or 0. */
uint64_t open_files_inherited(const struct open_files *o, uint64_t unique);
/* Idempotent, because a request may be resent.  Returns the id of a backing
 * file that no open needs any more, or 0. */
int32_t open_files_remove(struct open_files *o, uint64_t handle);

/* NULL: the file is not open, or its attributes are unknown. */
const struct attr *open_files_get(const struct open_files *o, uint64_t id);
struct open_counts open_files_count(const struct open_files *o, uint64_t id);
/* The version that is read through the open node `id`. */
uint64_t open_files_version(struct open_files *o, uint64_t id);
/* NULL: the file is not open. */
const struct backing *open_files_backing(const struct open_files *o,
					 uint64_t id);
/* The ids of the files that have a backing file.  The caller frees them. */
uint64_t *open_files_backed(const struct open_files *o, size_t *n);
/* For use at startup: a backing file that no open needs, and that the previous
 * process may have been killed before closing; or 0. */
int32_t open_files_loose_backing(const struct open_files *o);
/* The greatest id of a backing file that any process has added. */
int32_t open_files_last_backing(const struct open_files *o);
/* False once any open could not be recorded. */
bool open_files_knows_all(const struct open_files *o);
