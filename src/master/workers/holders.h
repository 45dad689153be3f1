/*
 * Which workers have blocks of which file versions, according to their block
 * reports.  This is soft state, and in no checkpoint.
 *
 * The table is an array by inode slot (the lower half of a file id), with 8
 * bytes per slot.  A slot with several holders or versions points to a list.
 * Each worker also has an index of its slots (slot_set.h), so that its files
 * can be listed or removed without visiting any others.
 *
 * Entries name their worker by a tag, so all entries of a worker can be hidden
 * at once.  holders_sweep() frees them later, a slice at a time.
 */
#pragma once

#include "base/map.h"

/* A large file is spread over all workers. */
#define FILE_HOLDERS_MAX 4096

struct holders {
	/* Unless NULL, called for each entry that holders_sweep() frees: a
	 * worker has lost a file in this slot.  It must not change the table.
	 */
	void (*swept)(void *owner, uint32_t slot);
	void *owner;

	/* private */
	uint64_t **parts; /* HOLDERS_PART slots each, or NULL */
	size_t n_parts;
	size_t n_files, n_lists;
	struct holder_tag *tags; /* the first one is not used */
	uint32_t n_tags, n_void_tags;
	struct map tag_by_worker; /* the current tags */
};

void holders_init(struct holders *h);
void holders_close(struct holders *h);

/* The worker has a part of the file, and no more. */
void holders_add(struct holders *h, uint64_t file, uint32_t worker);
/* The worker has all of the file. */
void holders_complete(struct holders *h, uint64_t file, uint32_t worker);
void holders_remove(struct holders *h, uint64_t file, uint32_t worker);
/* Removes the file from all its holders. */
void holders_forget(struct holders *h, uint64_t file);

/* The worker is going to send a full report.  Until holders_end_report(), its
 * present entries are *unconfirmed*: only holders_describe() returns them. */
void holders_begin_report(struct holders *h, uint32_t worker);
/* Removes the entries that the worker has not confirmed. */
void holders_end_report(struct holders *h, uint32_t worker);
/* Removes all entries of the worker. */
void holders_remove_worker(struct holders *h, uint32_t worker);
/* Frees a slice of the entries that those two functions have removed.  Returns
 * whether there are more. */
bool holders_sweep(struct holders *h);
bool holders_need_sweep(const struct holders *h);

bool holders_has(const struct holders *h, uint64_t file, uint32_t worker);
bool holders_is_complete(const struct holders *h, uint64_t file,
			 uint32_t worker);
/* The number of files with an entry, including entries not yet swept. */
size_t holders_files_held(const struct holders *h);

/* The following functions write up to `max` results, and return their number.
 */

unsigned holders_get(const struct holders *h, uint64_t file, uint32_t *out,
		     unsigned max);
/* Only the holders that have all of the file. */
unsigned holders_get_complete(const struct holders *h, uint64_t file,
			      uint32_t *out, unsigned max);

struct file_holder {
	uint32_t worker;
	bool complete, confirmed;
};

unsigned holders_describe(const struct holders *h, uint64_t file,
			  struct file_holder *out, unsigned max);

/* The file versions in one slot that a worker has, or any worker if it is 0. */
unsigned holders_versions(const struct holders *h, uint32_t slot,
			  uint32_t worker, uint64_t *out, unsigned max);

/* The next files of a worker, or of any worker if it is 0.  *at is 0 to start,
 * and is 0 again at the end.  The result may be empty before the end. */
unsigned holders_files(const struct holders *h, uint32_t worker, uint64_t *at,
		       uint64_t *out, unsigned max);
