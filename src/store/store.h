/*
 * The block store: cached blocks on a worker's directories.
 *
 * Any of the worker's loops may call it; it locks inside and never holds a lock
 * over I/O or a callback.  Blocks of a file lie in one sparse backing file a
 * version, each at its own offset, in pages with a presence bit and a CRC32C
 * each; nobody else knows.
 *
 * Every request is asynchronous: `done` comes once, on `req->loop`, never
 * before the call returns; the request may be freed or reused inside it.
 */

#pragma once

#include <stdint.h>

#include "base/err.h"
#include "core/policy/tiers.h"
#include "runtime/threads/workpool.h"
#include "store/pool/pool_key.h"

/* Bytes that are there or not, and have one checksum: the unit of filling. */
#define STORE_PAGE (UINT64_C(128) << 10)

/* Larger files are not cached.  The checksums of a file are one array in
 * memory, which takes 2.5 GiB of address space at this size. */
#define STORE_FILE_MAX (UINT64_C(64) << 40)

struct store;

struct store_dir {
	const char *path;
	uint64_t capacity; /* bytes that the directory may use on its disk */
	/* Instead, if not 0: this share of what is free there at the start, or
	 * the directory's already. */
	unsigned percent;
	enum tier tier; /* TIER_AUTO: by what it lies on */
	bool draining;  /* It gets no new files or drafts. */
};

struct store_options {
	const struct store_dir *dirs;
	unsigned n_dirs;
	uint64_t block_size; /* bytes; a change empties the store */
	/* 16 bytes: another cluster's store is refused.  NULL: not known, see
	 * store_bind(). */
	const uint8_t *cluster;
	const char *evictor; /* "retain", "lru": see core/policy/evictor.h */
	/* Data is idle when nothing in its tree was read for this long.  0: an
	 * hour. */
	uint64_t idle_ms;
	/* Bytes that cached files leave free on each disk, or a share of it. */
	uint64_t min_free;
	unsigned min_free_percent;
	/* Other caches on the disk keep `min_free` too, so drafts may exceed a
	 * capacity that is a share of the free space (free_space.c). */
	bool shares_disk;
	/* The path of the pool (store/cache/sharing.h), or NULL.  It needs
	 * `shares_disk`, and a single directory. */
	const char *pool;
	/* Bytes for the eviction policies' history of reads; 0: no limit. */
	uint64_t history_memory;
	unsigned threads; /* disk threads a directory; 0: simulated */
	/* Bytes for the scratch buffers of further disk threads, which start on
	 * demand. */
	uint64_t thread_memory;
	/* The most that the page cache can hold; 0: the process's memory. */
	uint64_t page_cache_bytes;
	/* Bytes a second that may move between the tiers of each directory that
	 * is not of the slowest; 0: any number. */
	uint64_t move_rate;
	/* Where work that nobody waits for begins: the check after an unclean
	 * stop, removals, moves.  The thread that opens and closes the store is
	 * its own.  NULL: no check in the background, removals at once, nothing
	 * moves. */
	struct loop *loop;
	/* How fast a directory is scrubbed, bytes a second, 0: no limit; and
	 * how often, 0: when store_scrub() says so. */
	uint64_t scrub_rate, scrub_interval_ms;
	/* Bytes for the tables of drafts (drafts.h); 0: an eighth of what the
	 * process may use. */
	uint64_t draft_memory;
	/* store_measure_disks() also checks that each disk still works. */
	bool checks_disks;
	/* Called on any thread when a directory goes out of service. */
	void (*failed)(void *owner, const char *dir, const struct err *err);
	void *owner;
};

int store_open(struct store **out, const struct store_options *options,
	       struct err *err) MUST_CHECK;
/*
 * The cluster whose ids the files have, once it is known.  What is there of
 * another one is forgotten: the same ids would be other files.  A store keeps
 * its cluster over restarts.  On the thread that has opened it; true if the
 * store was another's.
 */
bool store_bind(struct store *s, const uint8_t cluster[16]);
/* That cluster, all zero if it is not known; on the same thread. */
const uint8_t *store_cluster(const struct store *s);
bool store_is_bound(const struct store *s); /* to one that is known */
/* No request may be in flight.  Leaves the mark of a clean stop. */
void store_close(struct store *s);

/*
 * What people have said about a file; all zero: nothing.  It outlives a
 * restart.
 */
struct store_rules {
	/* Whatever can go goes for it.  Only a draft with `evicts_pins` evicts
	 * it. */
	bool pinned;
	/* Its pin did not fit, and keeps only some files (eviction/kept.c). */
	bool partial;
	bool kept; /* It is one of those.  Only the store sets this. */
	/* It is not written, and goes before all others if it is here.  It
	 * then has no pin and no quota. */
	bool never;
	/* Where it is pinned: bits 1 << enum tier; 0: anywhere. */
	uint8_t tiers;
	uint16_t max_replicas; /* only stored; 0: no limit */
	/* Files of one `group` together take at most this worker's part of
	 * `quota`, bytes of the whole cluster; over that only others of them go
	 * for one that comes.  0: there is no quota. */
	uint64_t group, quota;
};

/* Why a file is being cached. */
enum store_purpose {
	STORE_FOR_READ, /* A reader or a load job has asked for it. */
	/* It may be read soon.  It takes only free or idle space. */
	STORE_FOR_PRELOAD,
	STORE_FOR_WRITE, /* It was written through acached, and is persisted. */
};

/* What holds the space that a fill did not get. */
enum store_refusal {
	STORE_NOT_REFUSED, /* or for a reason other than space */
	STORE_REFUSED_IN_USE,
	STORE_REFUSED_PINS,
	STORE_REFUSED_QUOTA,
	STORE_REFUSED_UNPERSISTED,
	STORE_REFUSALS
};

struct store_req;
typedef void (*store_done_fn)(struct store_req *req, ssize_t result);

struct store_req {
	struct loop *loop;
	uint64_t file;      /* the id of this version */
	uint64_t file_size; /* bytes */
	uint64_t offset;    /* in the file */
	void *buf;
	size_t len;
	uint64_t load;              /* fill: as evict_need has it */
	struct store_rules rules;   /* fill: of a file that is new */
	uint32_t mount;             /* fill: the file's mount, or 0 */
	struct evict_place place;   /* fill: its directory, or zeros */
	enum store_purpose purpose; /* fill */
	bool ahead; /* fill: no program or load job has used the bytes yet */
	struct pool_key key;  /* fill: shares the pages, unless it is zero */
	uint64_t server_time; /* with `key`; see base/server_time.h */
	enum store_refusal refusal; /* set by a fill */
	/* Set by a fill with -ENOSPC: a retry in a moment may succeed. */
	bool space_is_coming;
	/* fill: evicts only files that are to be evicted first anyway. */
	bool spare_space_only;
	/* The receiver verifies the checksums, so a read need not. */
	bool sums_sent;
	struct err err;

	/* private */
	struct store_range *range;
	store_done_fn done;
	struct task task;
	struct store *store;
	unsigned binding;
};

/*
 * Reads on a disk thread, up to the first page that is not present.  The result
 * is the number of bytes, or -ENOENT if there are none, or if the file proves
 * to be damaged and is dropped.  It verifies all pages that the range touches,
 * except for less than a page of a file that was written or verified since
 * startup.
 *
 * Data that is neither in the page cache nor read often bypasses it.  That
 * takes no copy if the offset and the buffer are aligned to 4 KiB.
 */
void store_read(struct store *s, struct store_req *req, store_done_fn done);

/* The same at once, if that takes no waiting for a disk, else -EAGAIN.  Of a
 * verified file, it verifies only the pages that are entirely in the range. */
ssize_t store_try_read(struct store *s, struct store_req *req);

/* An open range of a backing file, for sendfile. */
struct store_range {
	int fd; /* owned by the store; offsets are those of the cached file */
	void *entry;
};

/* Reads and verifies a range like store_read(), but returns a descriptor
 * instead of the bytes, and does not use `req->buf`.  It always verifies whole
 * pages, so opening a whole file verifies the file.  Until store_close_range(),
 * the bytes can be sent from `range->fd` and do not change, even if the file is
 * evicted.  -EAGAIN: only part of the range is cached.  -ENOENT: store_read()
 * would fail too.  An empty range at offset 0 only opens the file. */
void store_open_range(struct store *s, struct store_req *req,
		      struct store_range *range, store_done_fn done);
/* Like store_open_range(), but synchronous and for any thread.  It fails unless
 * the bytes are in the page cache.  A range shorter than a page is not verified
 * if the whole file was written or verified since startup. */
ssize_t store_try_open_range(struct store *s, const struct store_req *req,
			     struct store_range *range);
/* The checksums of a range, for a receiver that compares them; how many.  0:
 * it is not up to `most` whole pages of a file that was written or checked
 * since the start. */
size_t store_sums(struct store *s, const struct store_req *req, uint32_t *sums,
		  size_t most);
/* Reports that sendfile could not read the range.  Later opens of the file read
 * the bytes themselves, and so detect the cause. */
void store_range_send_failed(const struct store_range *range);
/* May be called on any thread. */
void store_close_range(struct store_range *range);

/* Writes whole pages (the last one of the file may be short): data first, then
 * the index record with their checksums.  Room is made by eviction; -ENOSPC if
 * there is none or the file exceeds STORE_FILE_MAX, ERR_NOT_ADMITTED if the
 * policy says so; the bytes are then simply not cached. */
void store_fill(struct store *s, struct store_req *req, store_done_fn done);

/* Bytes present from `offset` on without a gap, up to `len`; 0: none.  Takes no
 * I/O. */
uint64_t store_present(struct store *s, uint64_t file, uint64_t offset,
		       uint64_t len);

/* Whether any page of the range is present, which begins with a page and lies
 * in the file. */
bool store_has_any(struct store *s, uint64_t file, uint64_t offset,
		   uint64_t len);

/*
 * These report use to the eviction policy, also of files that are not cached.
 * The store's own reads report nothing.  Each takes the store's lock once.
 * They return false if the store lacks the file's directory: the caller then
 * calls store_note_use(), with the same range or none.
 */
/* A program has opened the file. */
bool store_touch(struct store *s, uint64_t file);
/* A program has read this range. */
bool store_note_read(struct store *s, uint64_t file, uint64_t offset,
		     uint64_t len);
/* A program still has the file open or mapped, and its reads are invisible.
 * Repeat this several times within store_idle_ms(). */
bool store_note_still_open(struct store *s, uint64_t file);
/* The present time, as `load` of a fill needs it.  It is never 0. */
uint64_t store_now_ms(const struct store *s);
/* A load wants the file, so it does not yield to the load's other files. */
void store_note_load(struct store *s, uint64_t file);
/* `req` describes the file as for a fill, with the range that was read. */
void store_note_use(struct store *s, const struct store_req *req);
uint64_t store_idle_ms(const struct store *s);
/* Bytes of the file were read for a copy with another id, which is no use of
 * it. Once all are copied, it is evicted before other files of its mount. */
void store_note_copied(struct store *s, uint64_t file, uint64_t bytes);

/* Returns the free and idle bytes that fills with STORE_FOR_PRELOAD could take,
 * within the quota of `rules`.  Call it per batch of files, not per file. */
uint64_t store_preload_room(struct store *s, const struct store_rules *rules);

/* Returns the bytes on disk of a mount's files, including local replicas. Mount
 * 0 has the files whose mount is not known yet. */
uint64_t store_mount_bytes(struct store *s, uint32_t mount);
/* The same for all mounts that have had a file, in an array to be freed. */
struct store_mount {
	uint32_t id;
	uint64_t bytes;
};
size_t store_list_mounts(struct store *s, struct store_mount **mounts);
/* Sets the mount of a file, if it is cached. */
void store_set_mount(struct store *s, uint64_t file, uint32_t mount);

/*
 * A read-only descriptor, the caller's, to be sent with SCM_RIGHTS: of a file
 * that is complete, and was all written or checked since the start, else
 * -EAGAIN, and it is checked soon; -EBUSY when grants hold half the room.  From
 * the first grant until as many releases, the file's space counts as used,
 * evicted or not, and nothing in it changes.
 */
int store_grant(struct store *s, uint64_t file);
/* Like store_grant(), but never waits for the disk: it also returns -EAGAIN if
 * the inode is not in memory, and verifies nothing.  store_open_range() does
 * both on a disk thread. */
int store_try_grant(struct store *s, uint64_t file);
void store_release(struct store *s, uint64_t file);

/* Sets the callback that recalls grants.  It is called once each time eviction
 * waits for granted files, and for granted files that were dropped or found
 * damaged.  `fn` may run on any thread.  A call in progress may continue after
 * another `fn`, or NULL, is set, so `owner` must stay valid until
 * store_close(), which waits for that call. */
void store_on_recall(struct store *s,
		     void (*fn)(void *owner, const uint64_t *files, size_t n),
		     void *owner);

/*
 * Why this worker has a file, which decides when the file is evicted.  A pin
 * applies only to a primary copy.  After a restart, every file but a local
 * replica is a primary copy again.
 */
enum store_role {
	STORE_PRIMARY,
	/* The eviction policy ranks these among the primary copies. */
	STORE_FORMER_PRIMARY, /* pinned, but its home is elsewhere now */
	STORE_HOT_REPLICA,    /* The home directs readers to it. */
	STORE_LOADED_REPLICA, /* loaded for a restarting home */
	/* These are evicted before all files in use. */
	STORE_SPARE_REPLICA, /* cooled down, or read for a restarting home */
	STORE_LOCAL_REPLICA, /* follows from the id: see store/cache/replicas.h
			      */
	STORE_ROLES
};
void store_set_role(struct store *s, uint64_t file, enum store_role role);

/* A load has asked for this copy, wherever the file's home is.  A restart
 * forgets that. */
void store_set_requested(struct store *s, uint64_t file);

/* Overrides how a file is evicted, whatever its role. */
enum store_eviction {
	STORE_EVICTS_BY_POLICY, /* no override */
	/* For a stale version: evict it before all others, unless pinned. */
	STORE_EVICTS_FIRST,
	/* For a stale version that is still being read: do not evict it. */
	STORE_EVICTS_NEVER,
	STORE_EVICTS_LAST, /* for the store only: a partial pin keeps it */
};
void store_set_eviction(struct store *s, uint64_t file,
			enum store_eviction eviction);

/* From now on these hold for a file; whether it is here.  If it is pinned to
 * other tiers than its own it moves.  On the thread that has opened the store.
 */
bool store_set_rules(struct store *s, uint64_t file,
		     const struct store_rules *rules);
/* Gets some of the pinned files that were last evicted for drafts, and returns
 * their number.  There are none after an hour, or once a quarter of the other
 * pinned bytes have gone. */
#define STORE_EVICTED_PINS 8
size_t store_evicted_pins(struct store *s, uint64_t files[STORE_EVICTED_PINS]);
/* Whether there is a quota, and it has no room for the last file that came. */
bool store_quota_is_full(struct store *s, const struct store_rules *rules);
/* Bytes of capacity that all workers have together: a quota is divided by it.
 * 0: there is only this one, as far as is known. */
void store_set_cluster_capacity(struct store *s, uint64_t bytes);

/* Forgets a file, pinned or not; the bytes that come free, now or after its
 * last release.  It can be filled again at once, but is not granted before
 * that release. */
uint64_t store_drop(struct store *s, uint64_t file);
/* Forgets a range of a file, and frees its space.  The result is 0, -ENOENT,
 * -EOPNOTSUPP if jobs share the disk, -EPERM if the file may ever have been
 * granted, or -EBUSY while it is in use. */
void store_drop_range(struct store *s, struct store_req *req,
		      store_done_fn done);

/* Forgets the `req->len` blocks of a file whose indexes, of type uint32_t, are
 * in `req->buf`.  Unlike store_drop_range(), it also works on a file that is
 * granted or in use, by copying the other blocks.  The result is 0, -ENOENT,
 * -EOPNOTSUPP if jobs share the disk, or an error after which a retry may
 * succeed, such as -ENOSPC if there is no room for the copy. */
void store_drop_blocks(struct store *s, struct store_req *req,
		       store_done_fn done);

struct store_file_state {
	uint64_t size, present; /* bytes */
	bool complete, verified, granted;
	bool stays;     /* no eviction takes it */
	bool unread;    /* It was preloaded or written, and not used since. */
	bool ahead;     /* It was fetched ahead, and not used since. */
	bool requested; /* see store_set_requested() */
	uint32_t mount; /* 0: not known */
	enum store_role role;
	enum tier tier;
	const char *dir;
	struct store_rules rules;
};

/* -ENOENT: nothing of it is cached. */
int store_file_state(struct store *s, uint64_t file,
		     struct store_file_state *out);

struct store_tier {
	uint64_t capacity, used, files;
	uint64_t touched; /* files wanted that lay here, by store_touch() */
	uint64_t promoted, promoted_bytes; /* that came up to it */
	uint64_t demoted, demoted_bytes;   /* that went down from it */
	unsigned dirs;
};

struct store_totals {
	uint64_t capacity,
		used;      /* bytes on disk: allocated blocks and inodes */
	uint64_t withheld; /* of the capacity, to keep disk space free */
	uint64_t files, granted;
	uint64_t pinned;             /* bytes on disk */
	uint64_t kept;               /* likewise, by partial pins */
	uint64_t roles[STORE_ROLES]; /* files */
	uint64_t replica_bytes;      /* of the local replicas */
	uint64_t evictions, evicted_bytes, not_admitted;
	uint64_t evicted_unread_bytes;          /* of preloaded files */
	uint64_t refused_bytes[STORE_REFUSALS]; /* of fills for readers */
	unsigned dirs_failed;
	/* Directories in service that lack space because of other programs. */
	unsigned dirs_starved;
	uint64_t unverified; /* files the background check has yet to see */
	uint64_t corrupt;    /* files dropped since their bytes were wrong */
	struct store_tier tiers[N_TIERS];
	/* Of these, in directories that lie in memory. */
	uint64_t memory_capacity, memory_used;
	uint64_t scrubbed_files, scrubbed_bytes; /* by all passes */
};

void store_totals(struct store *s, struct store_totals *out);
/* Writes the paths of the directories that `dirs_failed` and `dirs_starved`
 * count, with commas between them.  A longer list is cut off. */
void store_name_failed_dirs(struct store *s, char *out, size_t size);

/*
 * The scrubber: reads all that is there from the disks, as fast as it may and
 * no faster, drops what is not what was written, and says so in the log.
 */
struct store_scrub_state {
	unsigned running;      /* directories */
	uint64_t passes;       /* ended, of all directories, since the start */
	uint64_t files, bytes; /* checked in this pass, or the last */
	uint64_t damaged;      /* files of them, dropped */
	uint64_t to_do;        /* bytes left to check in this pass */
};

/* Begins a pass in each directory that has none under way; with `rate` bytes a
 * second each instead of what the options say, if it is not 0.  On the thread
 * that has opened the store. */
void store_scrub(struct store *s, uint64_t rate);
void store_scrub_state(struct store *s, struct store_scrub_state *out);

/* What to tell the masters: calls fn for each file that gained its first page,
 * became complete, or lost its last since the previous call.  STORE_ADDED
 * also comes for an incomplete file that gained or lost a whole block.
 * STORE_DAMAGED comes before the loss of one whose bytes were found to be
 * wrong.  The changes of a file wait until store_is_indexed(). */
enum store_change { STORE_ADDED, STORE_COMPLETE, STORE_DAMAGED, STORE_REMOVED };
void store_take_changes(struct store *s,
			void (*fn)(void *owner, uint64_t file,
				   enum store_change change),
			void *owner);
/* The same for each file there is, complete or not; what has changed is told
 * all the same.  A file whose changes still wait is listed as before them. */
void store_list_files(struct store *s,
		      void (*fn)(void *owner, uint64_t file,
				 enum store_change change),
		      void *owner);

/* False from a change of a cached file until its index record is written. */
bool store_is_indexed(struct store *s, uint64_t file);

/* The work that the store has left after its requests are done. */
struct store_backlog {
	bool writes_index; /* or removes files, which it will record there */
	bool moves;        /* files between tiers */
	bool has_changes;  /* for store_take_changes() */
	uint64_t version;  /* grows with each change and each index record */
};
struct store_backlog store_backlog(struct store *s);

/* Sets the size of the blocks that are reported to the masters. */
void store_set_cluster_block_size(struct store *s, uint64_t bytes);
/* Gets the indexes of up to `max` blocks of a file that are entirely present,
 * and in the index, and returns their number.  A file of a single block has
 * none. */
size_t store_whole_blocks(struct store *s, uint64_t file, uint32_t *out,
			  size_t max);

/*
 * For `admin fsck`: compares what the index says with the backing files that
 * are there, their presence and sizes; reads no data.  What comes or goes
 * meanwhile may look wrong: it is right the next time.
 */
#define STORE_FSCK_FINDINGS 100

struct store_fsck {
	struct loop *loop; /* for `done` */

	uint64_t files, bytes; /* that there are, on disk */
	uint64_t found;        /* that is wrong; the first of them in words: */
	char *findings[STORE_FSCK_FINDINGS];
	unsigned n_findings;
	uint64_t *ids; /* of the files */
	size_t n_ids;

	/* private */
	struct store *store;
	size_t room;
	struct task task;
	void (*done)(struct store_fsck *f);
};

/* Zeroed but for `loop`; the caller's until `done`, which comes once, not
 * before the call returns. */
void store_fsck(struct store *s, struct store_fsck *f,
		void (*done)(struct store_fsck *f));
void store_fsck_clear(struct store_fsck *f);
