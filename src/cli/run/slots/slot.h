/*
 * A *slot*: a state directory of `acached run`.
 *
 * A slot belongs to one user and cluster for all its life.  A run locks the
 * directory itself, which also keeps systemd-tmpfiles out.  The file `slot` is
 * its *record*, and the file `unpersisted` protects it from removal.
 *
 * All calls block.
 */
#pragma once

#include <fts.h>
#include <sys/stat.h>

#include "cli/run/meeting/election.h"
#include "cli/run/meeting/meeting.h"
#include "cli/run/slots/kept_writes.h"

#define SLOT_HASH_LEN     16
#define SLOT_IDLE_SECONDS 1209600 /* Idle data expires after 14 days. */

/* Like the pool, it has its cached files in the subdirectories 00 to ff. */
#define SLOT_CACHE   "worker/cache"
#define SLOT_SUBDIRS 256

#define SLOT_MARKER "unpersisted"
#define SLOT_NEEDS  "needs" /* has kept_writes.needs */
/* A job has found that the journal has leftovers for other storages.  It has
 * kept_writes.uris. */
#define SLOT_EXAMINED "examined"
/* The last job had --scratch, so the ids of its drafts tell which are those of
 * scratch files (wire/drafts.h). */
#define SLOT_SCRATCH "scratch"

/*
 * The version of the record.  No release chooses a slot of a later version, so
 * raise it whenever a slot gets anything that the last release cannot open.
 *
 * A later version must begin with the same lines.  It must also keep the names
 * of SLOT_MARKER, `master` and the drafts, because releases up to 0.7.0 remove
 * a slot of an unknown version unless they find writes in it.
 */
enum slot_version {
	SLOT_VERSION_0_4 = 1, /* Only the slot's name tells its storage. */
	SLOT_VERSION_0_5,     /* also of 0.6.0 and 0.7.0 */
	SLOT_VERSION_0_8,     /* the first that shares files with the pool */
	SLOT_VERSION_0_9,
	SLOT_VERSION,
};

struct slot {
	char *dir;
	int fd; /* holds the lock */
	struct election_offer offer;
	struct slot_use use;
	unsigned version;
	uint64_t host;   /* a hash of its node's name in its last run */
	uint64_t digest; /* of the journal's files; 0 while they may change */
	unsigned nodes;  /* of its last run */
};

struct slot_entry {
	char *dir;
	uint64_t used_ms;
};

/* Lists the slots, the most recently used first, and ends with a NULL `dir`.
 * The caller frees the array and its strings. */
struct slot_entry *slot_list(const char *root);

/* Returns false if the slot is in use, even if only by the roles of a killed
 * run. */
bool slot_lock(struct slot *slot, const char *dir);
void slot_unlock(struct slot *slot);
/* Returns false if the slot is damaged.  It may have a later version. */
bool slot_load(struct slot *slot, const struct meeting_options *job);
int slot_store(const struct slot *slot, uint64_t digest);
/* Sums up the names and sizes of the master's files, to notice that a cleaner
 * of /tmp has removed some.  Also finds the time of the last change. */
uint64_t slot_digest(const struct slot *slot, uint64_t *changed_ms);
/* The same on all nodes of the slot's last run, unless its record is damaged.
 */
uint64_t slot_run_id(const struct slot *slot);
bool slot_has(const struct slot *slot, const char *name);
/* Leaves `text` empty if the file cannot be read. */
void slot_read_text(const char *dir, const char *name, char *text, size_t size);
/* For a file whose loss does no harm. */
void slot_write_text(const struct slot *slot, const char *name,
		     const char *text);
uint64_t slot_mtime_ms(const struct stat *st);
struct kept_writes slot_measure_writes(const struct slot *slot);
void slot_remove_drafts(const struct slot *slot);
/* Removes the drafts of scratch files.  The slot must have no worker. */
void slot_free_scratch(const struct slot *slot);
bool slot_may_have_writes(const struct slot *slot);
/* Puts the slot into the trash (trash.h).  Of a slot with unpersisted writes,
 * it takes only the cached files. */
void slot_remove(const struct slot *slot);
/* The same for some subdirectories of its cache.  Returns whether any went. */
bool slot_trim(const struct slot *slot, const uint8_t *subdirs, unsigned n);

/* ---- reading directories, without following links ---- */

FTS *slot_walk(const char *dir, const char *below);
/* Finds which of the subdirectories 00 to ff exist, and returns how many. */
unsigned slot_list_subdirs(int parent, const char *path,
			   uint8_t out[SLOT_SUBDIRS]);
