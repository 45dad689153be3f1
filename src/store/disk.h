/*
 * What the files of store/ share: the store, its directories, its entries.
 * Nobody else includes this.
 *
 * On disk, below a directory: `lock`, held while a worker uses it; `index`, the
 * log of index.h; `recency` (recency.c); and XX/ID.SEQ, the backing file of one
 * version of one file, sparse, each byte at its own offset.  SEQ tells the
 * backing files of one id apart, so that one that is going does not meet one
 * that is coming, and orders them across directories.  Drafts have a folder of
 * their own: draft_log.h.
 *
 * One mutex guards all that changes; it is never held over I/O or a callback.
 * Functions named _locked are called with it.  An entry stays in memory while
 * it has users or grants; its file is removed when the last user has gone.
 */
#pragma once

#include <inttypes.h>
#include <stdatomic.h>

#include "base/list.h"
#include "base/map.h"
#include "base/rate_limiter.h"
#include "core/policy/disk_space.h"
#include "core/policy/distinct.h"
#include "core/policy/evictor.h"
#include "core/policy/successor.h"
#include "core/policy/tiers.h"
#include "store/cache/replicas.h"
#include "store/store.h"

#define PIECE \
	(UINT64_C(1) << 20) /* bytes, whole pages: read or copied at once */
/* A backing file, by subdirectory, id and seq. */
#define BACKING_PATH "%02x/%016" PRIx64 ".%08" PRIx32

/* A position in a walk over a directory's entries that other threads change;
 * it stands between entries. */
struct place {
	struct list link;
	bool is_entry;
};

/* A directory of a storage, shared by its files in one cache directory. */
struct origin {
	struct evict_place place;
	uint64_t files;
	uint64_t shared_ms;    /* when all cache directories heard of its use */
	uint32_t save, number; /* the last save that has it, and as which */
};

/* How near an unverified file is to its verification (verify/on_demand.h). */
enum check_state { CHECK_UNWANTED, CHECK_AWAITS_READS, CHECK_QUEUED };

struct entry {
	struct place place; /* in dir->entries; of doomed ones in a list of
			       those to remove */
	struct evict_node node;
	struct dir *dir;
	struct origin *origin; /* NULL: not known */
	struct entry *tail_of; /* It is only the space of a tail (tail.c). */
	uint64_t size;         /* of the file, bytes */
	uint64_t used;         /* bytes on disk, with room kept for fills */
	uint64_t on_disk;  /* the most that fills saw which are not settled */
	uint64_t promised; /* bytes of `used` for who had it evicted */
	/* Its queued changes wait until the index is written up to here. */
	uint64_t index_position;
	/* Changing it takes both the store's mutex and the file's. */
	struct pool_key key;
	uint32_t seq;
	uint32_t mount;  /* 0: not known */
	uint32_t users;  /* reads, fills and checks under way */
	uint32_t fills;  /* of them */
	uint32_t grants; /* descriptors lent */
	/* Open ranges share `range_fd`.  The last of them closes it. */
	uint32_t open_ranges;
	int range_fd;
	uint32_t asked_ms;  /* the low bits of the time of `asked` */
	uint32_t cut_at;    /* 1 + the first page of a hole to come, or 0 */
	uint32_t n_present; /* pages */
	uint32_t n_copied;  /* pages, since its last use: see copied.c */
	uint32_t n_runs;    /* of pages that lie side by side */
	bool verified;      /* all that is present was written or compared
			       since the start */
	bool doomed;        /* forgotten; the file goes with the last user */
	bool removed;       /* the file is gone; grants keep the entry */
	bool asked;         /* its grants have been recalled */
	bool found;         /* by the sweep after an unclean stop */
	bool moving;        /* to another tier */
	bool nominated;     /* for a faster tier */
	bool listed;        /* by its directory: it is not doomed, nor a copy
			       that is being made */
	bool send_failed;   /* Opening a range always reads its bytes. */
	bool may_cut;       /* No client has it open. */
	bool requested;     /* see store_set_requested() */
	bool is_new;        /* Its first pages may still wait for the index. */
	bool is_ours;       /* This process has created the backing file. */
	bool is_damaged;
	bool ahead; /* as in struct store_req, until it is used */
	bool pinned, partial, kept, never; /* as in struct store_rules */
	uint8_t purpose; /* enum store_purpose; STORE_FOR_READ once used */
	uint8_t role;    /* enum store_role */
	uint8_t tiers;
	atomic_uchar opened; /* a stamp of residency.c */
	atomic_uchar check;  /* enum check_state; it changes under the mutex */
	uint16_t max_replicas;
	/* Pages that reads have verified, and how often they did so again. */
	uint32_t n_seen, n_seen_again;
	/* The value from store_set_eviction(), and the effective value once the
	 * role and the path policy are applied. */
	enum store_eviction requested_eviction, eviction;
	struct quota_member *member; /* NULL: no quota counts it */
	/* For each page a checksum, a bit, entry_seen() and entry_stamps(). */
	uint32_t words[];
};

/* The files under one quota.  The group has an evictor besides those of the
 * directories, which chooses the victim when the group has used its share. */
struct quota_group {
	uint64_t id, quota;
	uint64_t used;   /* bytes on disk */
	uint64_t kept;   /* of them, by partial pins */
	uint64_t lacked; /* the bytes of the last fill, if it was over the share
			  */
	struct evictor *evictor;
	struct list replicas; /* of its members, which are not in the evictor */
};

struct quota_member {
	struct evict_node node;
	struct entry *entry;
	struct quota_group *group;
	uint64_t quota; /* as was said last with this file */
};

struct buffer {
	char *at;
	size_t len, room;
};

/* Passes over all that a directory has: scrub.c. */
enum pass { NO_PASS, UNCLEAN_PASS, SCRUB_PASS };

struct scrub {
	/* Protected by store->mutex. */
	enum pass pass;
	bool wanted;         /* a scrub is to follow */
	bool due;            /* its next slice */
	struct place at;     /* between what was seen and what was not */
	uint64_t file, page; /* of what comes next: where to go on */
	uint32_t seq;
	struct buffer files;         /* ids that grants wait for */
	struct rate_limiter limiter; /* of this scrub, in bytes */
	uint64_t cost;               /* bytes that are not reckoned with yet */
	uint64_t begun_ms;
	struct store_scrub_state state;

	struct timer timer; /* of the store's loop: the next slice, or pass */
};

/* Work of a directory that nobody waits for.  Its own allocation: its last
 * callback may come after the store has gone. */
struct chore {
	struct task task;
	struct dir *dir; /* NULL: the store has gone */
	bool busy;       /* protected by store->mutex */
};

struct recency {
	/* Protected by store->mutex. */
	uint64_t changed_ms, saved_ms; /* 0: never */
	uint64_t bytes;                /* of the saved file */
	uint32_t saves;

	struct timer timer; /* of the store's loop */
};

/* The latest sequential readers of a directory: residency.c. */
struct disk_streams {
	uint64_t window; /* see medium_read_ahead() */

	/* Protected by store->mutex. */
	struct disk_stream {
		uint64_t file, end;
	} at[4];
	unsigned next;          /* to be replaced */
	_Atomic uint64_t bytes; /* that they read; halved by any other read */
};

/* What another program has removed from a directory: verify/removals.h. */
struct removals {
	/* Protected by store->mutex. */
	uint64_t files, drafts, noticed_ms, logged_ms;
	uint64_t unchecked; /* files of the store that the round has left */
	bool checks_all_drafts, is_unlogged;

	/* The measurer owns these while it is busy, and otherwise the loop. */
	size_t file_at, draft_at; /* for map_next() */
	bool awaits_restore;
	struct {
		struct log_probe *at;
		size_t n, capacity;
	} probes;
};

enum service {
	IN_SERVICE,
	NO_FILLS, /* the disk is full: what is there is still read */
	OUT_OF_SERVICE,
};

struct mover;        /* mover.c */
struct draft_folder; /* draft_log.h */
struct draft_table;  /* draft_table.h */

struct dir {
	bool draining; /* see struct store_dir */
	struct store *store;
	char *path;
	enum tier tier;
	bool in_memory;    /* its file system is */
	bool reads_direct; /* see medium_suits_direct_reads() */
	int fd, lock_fd;
	struct mutex restoring; /* protects `lock_fd`; held over I/O */
	struct removals removals;
	uint64_t capacity;
	unsigned percent; /* of its disk, if the capacity is that; or 0 */
	struct workpool *pool;
	struct workpool *fills;      /* No read queues behind these. */
	struct workpool *drafting;   /* NULL until a draft is written */
	struct draft_folder *folder; /* for the current cluster's drafts */
	struct evictor *evictor;
	struct evictor *replicas; /* of the local replicas; always `retain` */
	atomic_bool may_not_wait; /* RWF_NOWAIT works here, as far as known */
	struct disk_streams streams;
	struct chore *reaper, *checker, *measurer, *saver;
	/* The last check_disk(), and the first of a row that could not read, or
	 * 0.  Only the measurer uses them. */
	uint64_t checked_ms, unreadable_ms;
	struct mover *mover; /* of what comes up to it, and goes down from */

	/* Protected by store->mutex. */
	enum service service;
	struct list entries; /* of struct place */
	/* Evict nodes that the policy does not have: STORE_EVICTS_FIRST, and
	 * files pinned to this tier that lie in others. */
	struct list first_to_go, to_come;
	uint64_t first_to_go_bytes;
	struct list kept; /* evict nodes of STORE_EVICTS_LAST, oldest first */
	uint64_t kept_bytes, kept_files;
	uint64_t evicted_ms;  /* when space was last made by eviction */
	struct map origins;   /* by a hash of their place */
	struct buffer copied; /* ids, the latest last: see copied.c */
	struct recency recency;
	uint64_t n_entries;
	uint64_t max_entries; /* that the disk has inodes for, as last seen */
	uint64_t entry_limit; /* of those, what `min_free` leaves */
	bool lacked_inodes;   /* it has been said */
	uint64_t entry_bytes, granted_bytes, pinned_bytes, draft_bytes;
	uint64_t leaving_bytes;  /* of entry_bytes: doomed, not removed yet */
	uint64_t promised_bytes; /* of them: charged a second time already, to
				    who waits for the removal */
	uint64_t unlinked_bytes; /* of them: only grants keep them */
	/* Our files and the free space of the file system, as last measured. */
	uint64_t disk_bytes;
	bool disk_full; /* Other programs leave next to nothing. */
	/* Crowded: other programs take most of the capacity.  Starved: a file
	 * has lacked space since then.  A job's directory is never crowded. */
	enum { DISK_HAS_ROOM, DISK_CROWDED, DISK_STARVED } crowding;
	/* The part of the capacity that stays free for other programs. */
	uint64_t withheld, withheld_logged;
	/* Drafts may take `limit` bytes while the disk has `floor` bytes free.
	 * It has lacked those since `lacked_ms`, unless that is 0. */
	struct {
		uint64_t limit, floor, lacked_ms;
	} overdraft;
	/* Of a job that has a collector (store/pool/ledger.h). */
	struct {
		int fd;           /* or -1; it does not change */
		bool has_journal; /* likewise */
		uint64_t spare_files, quota_errors, filled, saved;
		uint64_t top_mount, top_lead;
		struct successor successor;
		struct distinct refused; /* and not cached since */
		uint64_t traffic; /* with saves, at the last measurement */
		uint64_t
			unfreed; /* evicted bytes that other slots still link */
		bool is_short;   /* The disk withholds space, and not only a
				    ceiling. */
		bool is_urgent;  /* A save may be waiting for the disk. */
	} ledger;
	uint64_t n_unverified;
	bool sound; /* It needs no pass over all files after an unclean stop. */
	unsigned bad_reads; /* that failed with EIO */
	struct scrub scrub;
	bool has_subdir[N_SUBDIRS];
	unsigned n_subdirs;
	struct list doomed; /* of entries, for the reaper */

	/* index.c's */
	int index_fd;            /* the flusher's */
	uint64_t index_bytes;    /* of the file */
	uint64_t index_rewrite;  /* bytes of the new one while there are two */
	uint64_t live_bytes;     /* what a rewritten index would take */
	struct buffer pending;   /* records to write */
	uint64_t taken, written; /* bytes of records, since the start */
	bool flushing;           /* somebody writes them */
	bool rewrite_wanted;     /* its header is to be another */
	bool index_torn;         /* a record was lost, or a file left: no
				    clean stop */
	bool rules_changed;      /* the reaper is to write it */
	/* While it opens: the entries of other directories for files that its
	 * records name too.  They are not in store->files meanwhile. */
	struct map elsewhere;
	/* What holds for the file of the record that follows. */
	struct {
		uint64_t file;
		uint32_t seq;
		struct store_rules rules;
	} ahead;
};

struct store {
	struct loop *loop; /* may be NULL */
	uint64_t block_size;
	uint8_t cluster[16];
	const struct evictor_ops *policy;
	uint64_t idle_ms;
	uint64_t min_free;
	unsigned min_free_percent;
	bool shares_disk, checks_disks;
	int pool; /* its descriptor, or -1 */
	/* Serialize the changes to each shared file.  They are held over I/O,
	 * and are taken before `mutex`. */
	struct mutex file_mutexes[64];
	uint64_t spare_history; /* evictor.spare_memory of all its evictors */
	unsigned threads, max_threads; /* of each directory's `pool` */
	uint64_t page_cache_bytes;
	uint64_t move_rate; /* bytes a second and directory; 0: no limit */
	uint64_t scrub_rate, scrub_interval_ms;
	void (*failed)(void *owner, const char *dir, const struct err *err);
	void *owner;

	struct draft_table *drafts; /* of the thread that has opened it */

	_Atomic uint64_t disk_traffic; /* bytes filled, or read from disks */

	struct mutex mutex;

	/* Protected by mutex. */
	void (*on_recall)(void *owner, const uint64_t *files, size_t n);
	void *recall_owner;
	struct map files;  /* id -> entry, never a doomed one */
	struct map held;   /* id -> doomed entry that has grants */
	struct map groups; /* id -> quota group, kept until store_close() */
	struct map mount_bytes;      /* mount + 1 -> uint64_t, likewise */
	uint64_t cluster_capacity;   /* bytes; 0: not known */
	uint64_t cluster_block_size; /* likewise */
	struct store_totals totals;
	/* See store_evicted_pins().  It has one file for each origin. */
	struct {
		uint64_t files[STORE_EVICTED_PINS], origins[STORE_EVICTED_PINS];
		size_t n;
		uint64_t at_ms, left_bytes; /* as of the last one */
	} evicted_pins;
	struct buffer changes; /* see changes.c */
	uint64_t n_changes;    /* since the start */
	uint32_t next_seq;     /* The later copy of a file has the higher. */
	unsigned binding;      /* to how many clusters, one after another */
	bool opening;          /* The files are in no evictor yet. */
	bool closing;

	unsigned n_dirs;
	struct dir dirs[];
};

struct sparse_range;
struct stat;
struct statvfs;

struct page_run {
	uint32_t first, n;
};

/* Adds `len` bytes; where they are. */
void *buffer_add(struct buffer *b, size_t len);
void buffer_close(struct buffer *b);

/* entry.c */
static inline uint64_t entry_pages(uint64_t size)
{
	return (size + STORE_PAGE - 1) / STORE_PAGE;
}

static inline struct entry *entry_of(struct evict_node *n)
{
	return container_of(n, struct entry, node);
}

static inline const struct evict_place *entry_place(const struct entry *e)
{
	return e->origin ? &e->origin->place : NULL;
}

struct entry *entry_new(struct dir *d, uint64_t file, uint64_t size);
void entry_free(struct entry *e);
/* A bit for each page that a read has verified (on_demand.c). */
uint32_t *entry_seen(struct entry *e);
/* For each page, the stamp of its last direct read (residency.c). */
atomic_uchar *entry_stamps(struct entry *e);
/* Whether a range is shorter than a page, and does not cover the short last
 * page of the file. */
bool entry_is_less_than_a_page(const struct entry *e, uint64_t offset,
			       uint64_t len);
bool entry_has(const struct entry *e, uint64_t page);
/* The first page from `page` on that is present, or that is not;
 * entry_pages() if there is none. */
uint64_t entry_next_page(const struct entry *e, uint64_t page, bool present);
/* `n` pages from `first` on are present now, with these checksums. */
void entry_filled_locked(struct entry *e, uint64_t first, uint64_t n,
			 const uint32_t *sums);
/* Forgets the pages from `page` on that are before `to`. */
void entry_forget_locked(struct entry *e, uint64_t page, uint64_t to);
bool entry_complete(const struct entry *e);
uint64_t entry_present_bytes(const struct entry *e);
/* Whether eviction must pass it by. */
static inline bool entry_stays(const struct entry *e)
{
	return e->users || e->grants;
}
/* Bytes present from `offset` on, up to `len`. */
uint64_t entry_present(const struct entry *e, uint64_t offset, uint64_t len);
/* Whether `buf`, the bytes at `offset`, agrees with the checksums of the pages
 * that lie in it whole; *bad is the first offset that does not. */
bool entry_check(const struct entry *e, const void *buf, uint64_t offset,
		 size_t len, uint64_t *bad);
/* What a file system may add to a sparse file that has several extents; it may
 * do so as late as when it writes the data back. */
uint64_t entry_extents_share(uint64_t size);
/* What a file of `size` takes. */
uint64_t entry_disk_bytes(uint64_t size, const struct stat *st);
/* It is known to take `used` bytes. */
void entry_resize_locked(struct entry *e, uint64_t used);
void entry_path(const struct entry *e, char path[40]);
/* An open backing file or -errno. */
int entry_open_file(struct entry *e, int flags);
/* A new one, for writing. */
int entry_create_file(struct entry *e, int flags);
int entry_make_subdir(struct entry *e);

/* dir.c */
struct entry *dir_next_locked(struct dir *d, struct list *after);
void dir_add_locked(struct entry *e);
/* Forgets an entry; its file is removed when it has no users: then it is put
 * on `gone`, if not NULL, for dir_remove_all(). */
void dir_doom_locked(struct entry *e, struct list *gone);
/* The same without a change to report, because another copy stays. */
void dir_discard_locked(struct entry *e, struct list *gone);
/* Like dir_doom_locked(), but counted as an eviction. */
void dir_evict_locked(struct entry *e, struct list *gone);
void dir_put_locked(struct entry *e, struct list *gone);
/* `by`, a copy elsewhere, whose room is charged, takes the place of `old`,
 * which the caller uses and which is doomed. */
void dir_replace_locked(struct entry *old, struct entry *by);
/* Nothing of it is left. */
void dir_forget_locked(struct entry *e);
void dir_remove_all(struct list *gone);
/* The same on a disk thread, for callers that must not wait. */
void dir_reap(struct dir *d, struct list *gone);
/* Runs `work` on a disk thread, unless the chore is busy.  Only the store's
 * loop may use such a chore. */
void dir_start_chore(struct chore *c, task_work_fn work);
uint64_t dir_used_locked(const struct dir *d);
bool dir_is_out_of_service(const struct dir *d);
/* A disk that was full or read-only takes writes again. */
void dir_resume_fills(struct dir *d);
/* Its disk fails at the start already. */
void dir_lost(struct dir *d, const struct err *err);
/* Whether the host lacks descriptors or memory, which is no fault of a disk. */
bool dir_is_shortage(int code);
/* The disk has failed with `code`: out of service, unless that is a shortage or
 * a missing file. */
void dir_failed(struct dir *d, int code, const char *doing);

/* free_space.c */
void free_space_open_ledger(struct dir *d);
void free_space_close_ledger(struct dir *d);
/* A draft of this size has gone, or has become a cached file. */
void free_space_follow_drop(struct dir *d, uint64_t bytes);
/* Takes a new backing file with saved bytes. */
void free_space_mark_save(const struct dir *d, int fd);
void free_space_count_fill_locked(struct dir *d, const struct store_req *req);
/* Call it once for each fill.  Returns whether to leave a file that has no
 * entry uncached, so that it displaces no idle files (successor.h). */
bool free_space_spares_idle(const struct store_req *req);
/* Updates disk_bytes, disk_full and withheld.  Returns the bytes that can be
 * cached once idle files have gone. */
uint64_t free_space_measure(struct dir *d);
/* Measures again if a job has filled or saved much since the last time. */
void free_space_follow_fills(struct dir *d);
/* A write has failed with `code`. */
void free_space_note_error(struct dir *d, int code);
/* Whether the disk itself has room for `bytes` more of a job's drafts. */
bool free_space_takes_draft(struct dir *d, uint64_t bytes);
/* How many files to cache at most, if `room` of the disk's inodes are ours or
 * free. */
uint64_t free_space_entry_limit_locked(const struct dir *d,
				       const struct statvfs *st, uint64_t room);
void free_space_init_overdraft(struct dir *d);
/* What drafts can hope to take even beyond the capacity, or 0. */
uint64_t free_space_overdraft_locked(const struct dir *d);
/* Whether drafts may take `bytes` more now, whatever the capacity. */
bool free_space_may_overdraw(struct dir *d, uint64_t bytes);

/* The bytes that the directory may fill with cached files at present. */
static inline uint64_t dir_limit_locked(const struct dir *d)
{
	return d->capacity - d->withheld;
}

/* The space that `bytes` of a file take.  In memory they take whole pages. */
uint64_t dir_round_up(const struct dir *d, uint64_t bytes);

/* Kept free for the index to grow. */
#define DIR_SLACK (8 * DISK_UNIT)

/* space.c: an amount of disk space, in bytes and in files (inodes). */
struct space {
	uint64_t bytes, files;
};

/* Returns the directory's limit and usage.  DIR_SLACK counts as used, and a
 * directory without a free inode counts as full. */
struct tier_space space_of_locked(const struct dir *d);
/* By how much it exceeds that limit, and its limit of files. */
struct space space_excess_locked(const struct dir *d);
/* Evicts files, or recalls their grants, for up to `need`.  Does disk I/O. */
void space_evict(struct dir *d, struct space need);
/* Frees `need` on behalf of `n`.  If `n` is NULL, it does so unconditionally,
 * and falls back on the files that partial pins keep.  Returns 0,
 * ERR_NOT_ADMITTED, -ENOSPC if the victims are in use or granted, or -EAGAIN if
 * they are about to be released or removed.  Victims are put on `gone`, and
 * must be removed before the space is used.  The ids of grants to recall are
 * added to `ask`, for space_recall_grants(). */
int space_make_locked(struct dir *d, const struct evict_need *n,
		      struct space need, struct list *gone, struct buffer *ask);
/* Like space_make_locked(), but falls back on pinned files if `evicts_pins`,
 * and then on the withheld space. */
int space_make_for_draft_locked(struct dir *d, uint64_t bytes, bool evicts_pins,
				struct list *gone, struct buffer *ask);
/* Like space_make_locked(), but evicts only replicas, and files in
 * d->first_to_go. */
int space_make_spare_locked(struct dir *d, const struct evict_need *n,
			    struct space need, struct list *gone,
			    struct buffer *ask);
/* Like space_make_locked(), but evicts only idle files and replicas, and leaves
 * free or idle space for other files.  If `gone` is NULL, only tells whether it
 * would succeed. */
int space_make_for_replica_locked(struct dir *d, const struct evict_need *n,
				  struct space need, struct list *gone,
				  struct buffer *ask);
/* Walks all evictable files like evictor_victim(), but starts with the
 * replicas, and the files in d->first_to_go. */
struct evict_node *space_victim_locked(struct dir *d, struct evict_node *after);
/* A need to which all evictable files yield. */
struct evict_need space_forced(const struct store *s);
/* The bytes of idle files, other than replicas. */
uint64_t space_idle_locked(const struct dir *d);
/* Adds a granted file to `ask`. */
void space_ask_locked(struct entry *e, struct buffer *ask);
/* Like space_make_locked(), for a file that puts its quota group `over` bytes
 * above its share.  Only other files of that group are evicted. */
int space_make_in_group_locked(struct dir *d, struct quota_group *g,
			       uint64_t over, const struct evict_need *n,
			       struct space need, struct list *gone,
			       struct buffer *ask);
/* Returns what holds the largest part of a full directory.  Partial pins count
 * as pins, except against a file that has one (`is_partial`). */
enum store_refusal space_refusal_locked(const struct dir *d, bool is_partial);
void space_recall_grants(struct store *s, struct buffer *ask);
/* Updates d->max_entries and d->entry_limit from the file system's free inodes,
 * which other programs use too.  Returns whether creating a file may fail for
 * lack of one. */
bool space_lacks_inodes(struct dir *d);
/* Calls space_lacks_inodes() if the directory is close to d->entry_limit. */
void space_check_inodes(struct dir *d);

/* replicas.c: `gone` and `ask` are as in space_make_locked(). */
/* Like space_make_for_replica_locked(), within the quota of `g` or NULL. */
int replicas_make_room_locked(struct dir *d, const struct quota_group *g,
			      const struct evict_need *n, struct space need,
			      struct list *gone, struct buffer *ask);
/* A file that has no replica was opened; `id` is that of the replica. */
void replicas_missed_locked(struct store *s, uint64_t id);
/* False for a replica whose space is about to be needed: it must stay
 * evictable. */
bool replicas_may_grant_locked(const struct entry *e);
/* Another file is about to take `bytes`: evicts replicas ahead of need. */
void replicas_keep_headroom_locked(struct dir *d, uint64_t bytes,
				   struct list *gone, struct buffer *ask);
/* Returns a replica of the group if `more` bytes exceed its share, or NULL. */
struct entry *replicas_over_quota_locked(struct store *s, struct quota_group *g,
					 uint64_t more);
/* Evicts such replicas, even granted ones.  `g` may be NULL. */
void replicas_leave_quota_locked(struct store *s, struct quota_group *g,
				 uint64_t more, struct list *gone,
				 struct buffer *ask);

/* rules.c */
/* Tells the policies of a file that has come into its directory, or goes. */
void rules_list_locked(struct entry *e);
void rules_unlist_locked(struct entry *e);
/* Gives a listed file to its evictors; rules_list_locked() does so too, except
 * while the store opens. */
void rules_rank_locked(struct entry *e);
void rules_read_locked(struct entry *e, const struct evict_read *read);
/* Call after e->used has changed. */
void rules_resized_locked(struct entry *e);
void rules_get_locked(const struct entry *e, struct store_rules *out);
/* Of a file that its directory does not list yet. */
void rules_put_locked(struct entry *e, const struct store_rules *rules);
/* Of one that it lists; whether they are others. */
bool rules_change_locked(struct entry *e, const struct store_rules *rules);
/* It takes so many bytes more on disk. */
void rules_charge_locked(struct entry *e, uint64_t more);
static inline bool rules_any(const struct entry *e)
{
	return e->pinned || e->partial || e->never || e->member ||
	       e->max_replicas;
}
/* NULL: it has no quota. */
struct quota_group *rules_group_locked(struct store *s,
				       const struct store_rules *rules);
/* Returns this worker's share of the quota, in bytes. */
uint64_t rules_share_locked(const struct store *s, const struct quota_group *g);
/* Has a partial pin keep a listed file, or stop keeping it. */
void rules_set_kept_locked(struct entry *e, bool kept);
/* Bytes that the group would have over its share with `more`. */
uint64_t rules_over_locked(const struct store *s, const struct quota_group *g,
			   uint64_t more);
/* Whether only its pin keeps the file from being evicted. */
bool rules_is_held_by_pin(const struct entry *e);
/* Such a file is about to be evicted. */
void rules_note_evicted_pin_locked(const struct entry *e);
void rules_close(struct store *s);

/* kept.c: `g` may be NULL. */
/* Whether partial pins may keep `more` further bytes in `d`. */
bool kept_has_room_locked(const struct dir *d, const struct quota_group *g,
			  uint64_t more);
/* The same for one more file of `bytes`, which also takes an inode. */
bool kept_admits_locked(const struct dir *d, const struct quota_group *g,
			uint64_t bytes);
/* Whether a file is kept whole or not at all. */
bool kept_is_whole_locked(const struct dir *d, const struct quota_group *g,
			  uint64_t size);
/* Whether a partial pin is to keep the file, whether or not it does now. */
bool kept_is_due_locked(const struct entry *e);
/* Counts `more` bytes, which wrap around to subtract, for a kept file. */
void kept_charge_locked(const struct entry *e, uint64_t more);
/* Stops keeping the newest file of `d`, which must have one. */
void kept_release_locked(struct dir *d);

/* use.c */
#define USE_AGE_MAX ((uint64_t)UINT32_MAX) /* ms that are saved: 49 days */
/* The time for the evictors, which is above USE_AGE_MAX.  For any thread. */
uint64_t use_now_ms(const struct store *s);
/* Describes a file that is about to be listed, as used now. */
void use_begin_locked(struct entry *e, uint32_t mount,
		      const struct evict_place *place,
		      enum store_purpose purpose);
/* Returns 0 for an unknown place. */
uint64_t origin_key(const struct evict_place *place);
void origin_set_locked(struct entry *e, const struct evict_place *place);
void origin_clear_locked(struct entry *e);

/* recency.c */
/* All indexes are read: ranks their files in the order of their last use. */
void recency_open(struct store *s);
/* The directory's threads have ended. */
void recency_close(struct dir *d);
/* The bytes to keep free for the next save. */
uint64_t recency_reserve_locked(const struct dir *d);

/* mapped.c: true only if it is certain that no process, including this one, has
 * the backing file open or mapped. */
bool mapped_is_surely_closed(struct entry *e);

/* sharing.c */
struct shared_fill {
	const struct sparse_range *range;
	const uint32_t *sums; /* one for each page */
	struct pool_key key;  /* as in struct store_req */
	uint64_t server_time; /* the same */
	bool sparse;          /* Zeros may stay holes. */
	bool may_be_first;    /* The backing file may not exist yet. */
	bool is_save;         /* The bytes come from a draft. */
	uint64_t on_disk;     /* set to the space of the whole file */
};

void sharing_open(struct store *s, const char *path);
void sharing_close(struct store *s);
/* The file's one of store->file_mutexes. */
struct mutex *sharing_mutex(const struct entry *e);
/* Writes a range of a job's backing file.  -EAGAIN: another job is writing it.
 * -EBADMSG: the file has other bytes, so the entry must be replaced. */
int sharing_fill(struct entry *e, struct shared_fill *f);
/* Returns `on_disk` without the pages that only other jobs have cached. */
uint64_t sharing_charge_locked(const struct entry *e, uint64_t on_disk);
/* The backing file is about to be unlinked. */
void sharing_release(struct entry *e);
/* Punches a hole, unless another job may use the file. */
bool sharing_punch(struct entry *e, int fd, uint64_t offset, uint64_t len);

/* tail.c */
/* Finds the files of earlier processes that may be cut.  Call it at the start,
 * before anything reads them. */
void tail_open(struct dir *d);
/* Evicts at least `bytes` from the end of an unused file.  Returns the entry
 * that it has put on `gone` for them, or NULL if the file must go whole. */
struct entry *tail_evict_locked(struct entry *e, uint64_t bytes,
				struct list *gone);
void tail_remove(struct entry *tail, struct list *gone);
/* The work of store_drop_range(), on a disk thread. */
int tail_drop_range(struct store *s, uint64_t file, uint64_t from,
		    uint64_t end);

/* residency.c: for any thread that uses the entry. */
enum residency { RESIDENT, NOT_RESIDENT, RESIDENCY_UNKNOWN };

void residency_note_open(struct entry *e);
/* Opens the backing file for reading.  -EAGAIN: that may wait for the disk. */
int residency_try_open(struct entry *e);
/* Whether the page cache has all of a range.  Unlike a read with RWF_NOWAIT,
 * this starts no read-ahead. */
enum residency residency_of(const struct entry *e, int fd, uint64_t offset,
			    uint64_t len);
/* Records that a range is about to be read from the disk.  Returns whether it
 * should enter the page cache. */
bool residency_admits(struct entry *e, uint64_t offset, uint64_t len);
/* Records any read, also one from memory. */
void residency_note_read_locked(struct entry *e, uint64_t offset, uint64_t len);
/* Whether the disk needs the kernel's read-ahead to stay busy. */
bool residency_wants_read_ahead(const struct dir *d);

/* read_pages.c: reads `len` present bytes of `req` from `fd`, whose flags it
 * may change.  Returns 0, -ENODATA if the file is damaged at *bad, or -errno.
 */
int read_pages(struct entry *e, int fd, const struct store_req *req, size_t len,
	       uint64_t *bad);

/* read.c */
/* Becomes a user of the file; *len is what of the request is present.  NULL:
 * the file is unknown, or lacks the first byte that is asked for. */
struct entry *store_use(struct store *s, const struct store_req *req,
			size_t *len, bool *verified);
/* The last user of a file that is gone removes it; with `at_once` he leaves
 * that to a disk thread. */
void store_unuse(struct entry *e, bool at_once);
/* Has `work` done on a disk thread of the file's directory. */
void store_submit(struct store *s, struct store_req *req, task_work_fn work,
		  store_done_fn done);
/* Compares a small file at once, if that takes no waiting for a disk; whether
 * it is verified now.  The caller uses it. */
bool read_verifies(struct entry *e);

/* dir_open.c */
int dir_open(struct dir *d, struct store *s, const struct store_dir *o,
	     const struct evictor_ops *policy, struct err *err) MUST_CHECK;
/* Its drafts are known: what is cached has the rest of the room. */
void dir_fit(struct dir *d);
/* Whether its lock and its index are still there. */
bool dir_has_own_files(struct dir *d);
/* Creates those again, and the directory itself if it was removed. */
void dir_restore(struct dir *d);
/* Like mkdirat(), but restores a removed directory first.  0 or -errno. */
int dir_make_folder(struct dir *d, const char *name);
/* No work may be in flight.  Lets its threads end. */
void dir_close(struct dir *d);

/* changes.c */
/* Call it after queueing the change's index records. */
void store_changed_locked(struct store *s, uint64_t file,
			  enum store_change what);
/* The same for pages that have become present.  `is_first`: it had none. */
void store_filled_locked(struct entry *e, uint64_t first, uint64_t n,
			 bool is_first);
bool entry_is_indexed_locked(const struct entry *e);
/* Adds a struct page_run to `out` for each change that waits for the index. */
void entry_unindexed_locked(const struct entry *e, struct buffer *out);

/* store.c */
/* Asks the clients that hold grants of these files to release them. */
void store_recall_grants(struct store *s, const uint64_t *files, size_t n);

/* draft_load.c */
/* Returns -EPROTONOSUPPORT if the cache directory `path` has drafts of a newer
 * release, and otherwise 0. */
int draft_check_format(const char *path, struct err *err) MUST_CHECK;
void draft_tables_open(struct store *s, uint64_t memory);
/* Those of the cluster that the store has now, in place of all others. */
void draft_load_all(struct store *s);
void draft_tables_close(struct store *s);

/* tiers.c */
/* The slowest tier that is in service; TIER_AUTO: there is none. */
enum tier tiers_last_locked(const struct store *s);
/* Where a file lies in a tier; NULL: nothing of that is in service. */
struct dir *tiers_home_locked(struct store *s, uint64_t file, enum tier t);
/* Where a new file goes.  In parts it is slow for as long as it grows, since
 * what is to move must be complete. */
struct dir *tiers_place_locked(struct store *s, const struct store_req *fill,
			       bool in_parts);
/* Reports a read as a miss to the tiers above `e`, or to all if it is NULL. */
void tiers_read_locked(struct store *s, struct entry *e,
		       const struct evict_read *read);
/* A file that came in parts is complete. */
void tiers_completed_locked(struct entry *e);
/* Has a file come to a tier that it is pinned to, if it lies in another. */
void tiers_pinned_locked(struct entry *e);
static inline bool tiers_allow(uint8_t tiers, enum tier t)
{
	return !tiers || tiers >> t & 1;
}

/* mover.c */
void mover_open(struct dir *d);
/* It is to come up to `d`, when that is its turn. */
void mover_want_locked(struct dir *d, struct entry *e);
uint64_t mover_wanted_locked(const struct dir *d); /* bytes */
bool mover_is_busy_locked(const struct dir *d);
/* Begins what there is to do. */
void mover_kick_locked(struct dir *d);
/* All threads have ended. */
void mover_close(struct dir *d);

/* check.c */
/* The bytes at `offset` are not those that were written. */
void check_bad(struct entry *e, uint64_t offset);
/* A read at `offset` has failed with `code`: unless that is a shortage of ours,
 * the file is damaged, or the disk is done for. */
void check_failed(struct entry *e, int code, uint64_t offset);
/* Calls dir_failed() if the disk fails reads or is read-only. */
void check_disk(struct dir *d);
/* All that is present has been compared. */
void check_passed_locked(struct entry *e);
/* Compares the pages from *page on, which it moves, until `budget` bytes were
 * read or the end is reached, from the disk itself if `direct`.  The bytes; or
 * a code, when it is no use to go on. */
int64_t check_pages(struct entry *e, uint64_t *page, uint64_t budget,
		    bool direct);

/* removals.c and draft_removals.c: the checks belong to check_disk(). */
void removals_check(struct dir *d);
bool removals_is_gone(const struct dir *d, const char *path);
void removals_note_locked(struct dir *d, uint64_t files, uint64_t drafts);
/* The backing file is gone.  The caller is a user of the entry. */
void removals_forget_entry(struct entry *e);
void draft_removals_check(struct dir *d);
/* On the loop, while the measurer is not busy. */
void draft_removals_prepare(struct dir *d);

/* on_demand.c */
/* A read has verified all pages that this range of an unverified file touches.
 */
void on_demand_note_read(struct entry *e, uint64_t offset, uint64_t len);
/* The first page from `page` on that no read has verified. */
uint64_t on_demand_next_page_locked(struct entry *e, uint64_t page);

/* scrub.c */
/* After the start. */
void scrub_open(struct dir *d);
/* A grant waits for this file to be verified. */
void scrub_want_locked(struct entry *e);
void scrub_kick(struct dir *d);
/* On the store's thread. */
void scrub_close(struct dir *d);

/* blocks.c: whether the range overlaps one of the store_whole_blocks(). */
bool store_touches_whole_block_locked(const struct entry *e, uint64_t offset,
				      uint64_t len);

/* copied.c: finds copied files, other than `except`, that free `need` in place
 * of `victim`.  Returns their number, or 0 if they do not suffice. */
#define COPIED_SEARCHED 64
size_t copied_find_locked(const struct entry *victim, struct space need,
			  uint64_t except, struct entry *out[COPIED_SEARCHED]);
