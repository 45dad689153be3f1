/*
 * Caches the metadata that is needed to fetch a file: its length, location and
 * policy ("info"), and the workers that cache part of it ("holders").  Both
 * come from the master.
 *
 * Runs on the worker's loop.
 */
#pragma once

#include "cluster/cluster.h"
#include "store/store.h"
#include "ufs/ufs.h"

struct fetcher;

#define FILE_STAGED (2 * DURABLE_MAX)

struct file {
	struct fetcher *fetcher;
	/* In files.idle while there are no users, or in a lookup_queue. */
	struct list link;
	uint64_t id;
	unsigned users;
	unsigned ahead; /* prefetch calls that keep its ranges in memory */
	bool asking;    /* A lookup at the master is queued or in flight. */
	bool dropped;   /* Ranges still in flight are not cached. */
	/* The info.  The id names one version, so the content never changes.
	 * Its location changes when the file is persisted or renamed. */
	bool has_info;
	uint32_t mount;
	uint64_t length;
	/* Its write type is must_cache: it is not persisted. */
	bool must_cache;
	char *path;
	struct evict_place place;
	struct ufs_version version;
	uint64_t server_time;
	struct {
		/* Where unpersisted bytes are; `draft` is 0 once persisted. */
		uint64_t draft, mark;
		uint32_t workers[FILE_STAGED];
		unsigned n_workers;
	} staged;
	/* When the storage last sent a range of this version; or 0. */
	uint64_t from_storage_ms;
	bool is_pooled; /* The pool had all of it, when last asked. */
	bool changing;  /* as in file_info */
	bool replaced;  /* It is an old version. */
	/* When the storage first lacked it during a move; or 0. */
	uint64_t missed_ms;
	bool gone;       /* as in the last file_reply */
	char *next_path; /* target of a pending rename, or NULL */
	unsigned moves;  /* counts the changes of location */
	unsigned asks;   /* counts the lookups sent to the master */
	/* The current policy.  The master notifies us of changes. */
	struct store_rules rules;
	uint64_t rule_changes; /* files.rule_changes at the last lookup */
	/* The holders, according to the master at `epoch`. */
	struct file_holder {
		uint32_t worker;
		/* 1 + index of a block that it lacks; 0: none. */
		uint32_t lacks;
	} holders[FILE_HOLDERS];
	unsigned n_holders;
	/* Like `lacks`: see sources/former_homes.h. */
	uint32_t former_homes_lack;
	uint64_t epoch;
	bool was_home; /* This worker is known to have been its home then. */
	bool lacks_duplicate; /* see duplicates_note_request() */
	unsigned n_duplicates;
	struct duplicate *duplicates;
	/* First source to try while making a replica; or 0. */
	uint32_t replicate_from;
	/* Relayed ranges are written to a local replica, as
	 * allowed at this count of revocations. */
	bool copies_locally, copies_own_blocks;
	uint64_t copy_revocations;
	bool shares_copy;    /* That replica may enter the pool. */
	struct list waiting; /* struct file_wait */
	struct list fetches;
	/* For read-ahead: see readahead/streams.h and sweep.h. */
	struct list streams;
	struct list held;  /* the fetches that its streams hold */
	uint64_t read_end; /* how far a small file has been read in order */
	uint64_t quickest_ms, quickest_until_ms;
	struct {
		struct sweep *running; /* or NULL */
		/* It runs for an expected range, and does not wrap. */
		bool is_guess;
		uint64_t read_ms;
		/* No new sweep: a range has failed or was not cached, or a
		 * sweep has finished. */
		bool refused;
	} sweep;
	/* The last error from the storage (0: none), its message and its time.
	 * See file_failed(). */
	int failed;
	char *why;
	uint64_t failed_ms;
	int64_t misses_due; /* in bytes; see accounting.h */
	uint64_t hits_due;  /* bytes loaded, and not yet counted as read */
};

struct file_wait {
	struct list link; /* list_remove() cancels the wait at any time */
	/* For file_refresh_info(): the number of the lookup to wait for. */
	unsigned fresh;
	void (*done)(struct file_wait *wait, int code, const struct err *err);
};

/* Files that wait to share the next call to the master. */
struct lookup_queue {
	struct list files;
	unsigned in_flight; /* calls */
};

struct file_table {
	/* For files without info and with it.  Only the first kind waits for a
	 * master that is unavailable. */
	struct lookup_queue lookups[2];
	struct map by_id;
	struct list idle; /* files without users, oldest first */
	size_t n_idle;
	unsigned waiting_uses; /* see origins.c */
	/* Counts the master's notices of policy changes. */
	uint64_t rule_changes;
};

void files_init(struct fetcher *fetcher);
/* Converts a path policy into the part that the store needs. */
struct store_rules file_rules(const struct rules *policy);
/* Returns the file's directory, as the eviction policy knows it.  `path` is
 * relative to the mount's storage. */
struct evict_place file_place(uint32_t mount, schema_bytes path);
/* Returns the file's entry, creating it if necessary.  It stays valid until
 * file_put(). */
struct file *file_get(struct fetcher *fetcher, uint64_t id);
void file_put(struct file *f);
/* Returns the file without taking a reference, or NULL if it is unknown. */
struct file *file_find(const struct fetcher *fetcher, uint64_t id);
/* Some policy has changed: each file's is looked up again before its next
 * fetch. */
void files_note_policy_change(struct fetcher *fetcher);
/* Takes info that the master has sent along with a request, when it knew of no
 * holders at `epoch`.  Ignored unless the epoch is ours and the id matches. */
void file_take_info(struct file *f, const struct file_info *info,
		    uint64_t epoch);
/* Returns true if the info is known.  Otherwise `wait` completes when the
 * lookup succeeds or fails. */
bool file_await_info(struct file *f, struct file_wait *wait);
/* Returns true if the holders are current for our set of workers, and no policy
 * has changed since the last lookup.  Otherwise `wait` completes when a new
 * lookup succeeds or fails.  Unless `exact` is set, the holders of a file whose
 * home was here stay current: no other worker has had a reason to cache it. */
bool file_await_holders(struct file *f, bool exact, struct file_wait *wait);
/* For bytes that were not found at the recorded location.  `wait` completes
 * when a lookup that is sent after this call succeeds or fails. */
void file_refresh_info(struct file *f, struct file_wait *wait);
/* Records that the storage could not be read despite all retries.  An immediate
 * new read gets the same error; the kernel sends one for each page whose
 * read-ahead failed.  Do not call it for a fetch that no reader waited for. */
void file_failed(struct file *f, int code, const struct err *err);
/* Returns the error that file_failed() has just recorded, or 0. */
int file_failure(const struct file *f, struct err *err);
/* Returns whether the file is in use here, or has been recently. */
bool file_is_known(const struct fetcher *fetcher, uint64_t id);
/* Returns whether the info is known and the length is 0. */
bool file_is_empty(const struct fetcher *fetcher, uint64_t id);
/* Invalidates the entry, because the version is outdated or was freed. */
void file_drop(struct fetcher *fetcher, uint64_t id);
/* Invalidates all entries, because the worker has joined another cluster. */
void files_forget(struct fetcher *fetcher);
void files_close(struct fetcher *fetcher);
