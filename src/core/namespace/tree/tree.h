/*
 * The inside of the namespace, for its own files only.
 *
 * Everything lies in the arena: first a `struct image`, then what it leads to.
 * An inode is named by its slot, everything else by its ref (arena.h).  A
 * `struct namespace` is the handle: it lies at the arena's very end, outside
 * the image, as does the list of stale ids below it, which grows downwards.
 *
 * A file takes 32 bytes for its inode, 4 to 8 in its directory's index, and its
 * name and version, packed, with 4 bytes more, rounded up to 8: 76 for 16
 * characters and an ETag.
 *
 * Inodes and their packed bytes lie in the zone (arena.h) that their slot
 * determines, and everything else in zone 0.
 */

#pragma once

#include "core/namespace/arena/arena.h"
#include "core/namespace/namespace.h"
#include "core/namespace/security/former.h"
#include "core/namespace/tree/rename_log.h"
#include "wire/format.h"

/* Type bits of a mode, which are those of stat(2). */
#define MODE_TYPE   0170000U
#define MODE_PIPE   0010000U
#define MODE_DIR    0040000U
#define MODE_FILE   0100000U
#define MODE_LINK   0120000U
#define MODE_SOCKET 0140000U
#define MODE_BITS   07777U

/* The versions of the image before those of wire/format.h. */
#define TREE_USERS     5
#define TREE_NO_USERS  4 /* which has nothing of users.h */
#define TREE_UNWRITTEN 3 /* which has nothing of written.h */
#define TREE_OLDEST    2 /* which has every version as it is: version.h */
#define SEGMENT_BITS   13
#define SEGMENT_SLOTS  (1U << SEGMENT_BITS)
#define MAX_SEGMENTS   32768
#define ZONE_BITS      26 /* which leaves 512 bytes of a zone for each slot */
#define ZONE_SLOTS     (1U << ZONE_BITS)
#define TOMBS          16384 /* removed inodes whose slot and name are kept */
#define BUCKETS        1024
#define DEDUP_CLIENTS  1024
#define DEDUP_WRITERS  8192 /* clients, in a tree that is written */
#define DEDUP_RESULTS  64
#define ROOT_SLOT      1
#define INDEX_DEPTH    16
#define SUBTREES_MAX   64
#define CHANGES_MAX    1024 /* of one command that are told one by one */

/* Before FORMAT_0_3, and from it on. */
#define UNZONED_SLOTS_MAX (MAX_SEGMENTS * SEGMENT_SLOTS)
#define SLOTS_MAX         ((ARENA_ZONES - 1) * ZONE_SLOTS)

#define TARGET_MAX 4095 /* bytes of a link's */

/* What has to be free for somebody to change an entry: more than 2,048 names of
 * a path take, and room for persisting to go on when changes are refused. */
#define CHANGE_SPACE (UINT64_C(8) << 20)

/*
 * A generation is (incarnation << 16 | change): a slot that is used again gets
 * the next incarnation, so a place in a listing is not mistaken for another's.
 */
struct inode {
	uint32_t generation;
	uint32_t parent; /* slot; a removed one keeps it */
	uint32_t data;   /* struct packed; 0: a removed one's is no more */
	uint32_t attrs;  /* struct attrs; 0: removed */
	union {
		uint64_t length;    /* of a file */
		uint32_t dir;       /* struct dir */
		uint32_t next_free; /* of a removed one: slot */
		uint32_t successor; /* slot: inode_succeed() */
	};
	uint64_t mtime_ns;
};

/* The bytes of an inode: its name behind its length, its version as version.h
 * stores it, and a link's target behind its length. */
struct packed {
	uint8_t seen; /* the sweep of its directory in which it was found */
	unsigned char bytes[];
};

/* What many inodes have in common, counted. */
struct attrs {
	uint32_t mode, uid, gid;
	uint32_t mount; /* struct mount; 0: above all */
	uint32_t refs;  /* 0: they begin a struct own (written.h) */
	union {
		uint32_t next;   /* in its bucket */
		uint32_t xattrs; /* of a struct own: xattrs.c */
	};
};

#define DIR_SWEEPING    1   /* between `first` and `last` of a listing */
#define DIR_MADE        2   /* by a mount below it; not found so far */
#define DIR_TIME_OURS   4   /* its storage tells no time for it: dir_time.c */
#define DIR_TIME_LISTED 8   /* that comes from its entries */
#define DIR_STAYS       16  /* a mount point that was there before the mount */
#define DIR_RENAMED     32  /* with unpersisted files; only 0.4.0 reads it */
#define DIR_RESTORED    64  /* restored.h */
#define DIR_RESETTING   128 /* between the steps of changes/reset.h */

struct dir {
	uint64_t complete_ms;
	uint32_t index; /* root node (index.h); 0: empty */
	uint32_t n_children;
	uint32_t n_seen;       /* of the children, in this sweep */
	uint32_t mounts_below; /* mount points, not itself */
	union {
		uint32_t rival;    /* struct rival */
		uint32_t next_cut; /* of what was cut off: reclaim.c */
	};
	uint8_t sweep;
	uint8_t flags;
	bool has_uncompared; /* A second struct dir follows: uncompared.h */
	bool is_from_backup; /* It outlasts DIR_RESTORED. */
};

static inline size_t dir_size(const struct dir *d)
{
	return (d->has_uncompared ? 2 : 1) * sizeof(*d);
}

/* A file that was found in this sweep under the name of a known directory: if
 * the directory is not found as well, it has become this. */
struct rival {
	uint32_t mode, uid, gid;
	uint16_t target_len;
	uint8_t version_len;
	uint8_t sweep;
	uint64_t length, mtime_ns;
	unsigned char bytes[]; /* version, target */
};

struct mount {
	uint32_t id;
	uint32_t next; /* in the order of ids */
	uint32_t root; /* slot */
	uint32_t uid, gid, umask;
	uint32_t uri, uri_len;
	uint32_t options, options_size, n_options;
	uint16_t writable;
	uint8_t stores_links; /* LINKS_OPTION; 0 before FORMAT_0_5 */
	uint8_t has_scratch;  /* SCRATCH_OPTION; 0 before FORMAT_0_9 */
};

struct job {
	uint64_t id, started_ms, ended_ms;
	uint64_t files_done, files, bytes_done, bytes, failed;
	uint64_t end_order; /* 0: it runs */
	uint32_t next;      /* in the order of ids */
	uint32_t text;      /* kind, path, state, error */
	uint32_t kind_len, path_len, state_len, error_len;
	uint32_t recursive, verify;
	/* Until it ends: each path behind its length, of 4 bytes. */
	uint32_t paths, paths_size, n_paths;
	uint32_t load; /* struct job_load; 0: default options */
};

/* The LOAD_OPTIONS of a job.  `hosts`, `excluded` and the job's owner follow
 * this struct. */
struct job_load {
	uint64_t bandwidth;
	uint32_t copies;
	uint32_t partial_listing, metadata_only;
	uint32_t hosts_len, excluded_len;
	uint32_t owner_len;
};

/* The id that a worker has, by its uuid (worker_ids.h). */
struct worker_id {
	uint32_t next;
	uint32_t id        : 30;
	uint32_t forgotten : 1; /* needs FORMAT_0_4 */
	uint32_t retired   : 1; /* decommissioned */
	uint8_t uuid[16];
};

/* A client that may hold leases. */
struct lease_session {
	uint64_t id;
	uint32_t next, pad;
};

struct dedup_result {
	uint64_t sequence, id;
	int32_t code;
	/* Bit 0 is namespace_result.updated.  Among `earlier`, bit n says that
	 * the sequence n windows before this one was applied. */
	uint32_t bits;
};

struct dedup_client {
	uint64_t client;
	uint32_t next;         /* in its bucket */
	uint32_t older, newer; /* by last use */
	uint32_t n;            /* ever put into the ring */
	struct dedup_result ring[DEDUP_RESULTS];
	/* DEDUP_WINDOW results that have left the ring, each at its sequence
	 * modulo that; 0: none has, since the tree is written. */
	uint32_t earlier;
};

#define DEDUP_EARLIER_BYTES (DEDUP_WINDOW * sizeof(struct dedup_result))

enum pin_kind { PIN_NONE, PIN_WHOLE, PIN_PARTIAL /* from FORMAT_0_10 */ };

/* The policies that are set on one path (rules.h).  `kinds` has a bit for each
 * enum rule_kind that is set.  The other fields are as in struct rules. */
struct rule_values {
	uint32_t kinds;
	uint32_t pinned, tiers; /* `pinned` is an enum pin_kind */
	uint32_t min, max, never;
	uint32_t ttl_delete, write_type;
	uint64_t ttl_end_ms, quota;
};

/* A path that has a policy, or an ancestor of one. */
struct rule {
	struct rule_values values;
	uint32_t up;             /* struct rule; 0: it is that of the root */
	uint32_t below;          /* the first one right below it */
	uint32_t beside, before; /* others below the same one */
	uint32_t next;           /* in its bucket */
	uint32_t name, name_len;
	uint32_t pad;
};

#define RULE_BUCKETS 16384

struct rule_table {
	uint32_t top; /* the root's */
	uint32_t n;
	uint32_t bucket[RULE_BUCKETS]; /* by `up` and name */
};

struct image {
	char magic[8];
	uint32_t version;
	uint32_t byte_order;
	struct arena_state arena;

	uint8_t uuid[16];
	uint64_t block_size;
	uint64_t applied;

	/* Slots; the freed ones in the order of their removal, of which the
	 * last n_tombs, from first_tomb on, have kept their names. */
	uint32_t n_slots; /* from here on never used; 0 is no slot */
	uint32_t n_inodes, n_directories;
	uint32_t first_free, last_free, n_free;
	uint32_t first_tomb, n_tombs;
	uint32_t n_retired; /* no incarnation left */

	uint32_t mounts, n_mounts, last_mount;
	uint32_t workers, last_worker;
	uint32_t jobs, n_running, n_ended;
	uint32_t cut; /* struct dir; what is still to be reclaimed */
	uint64_t last_job, last_end;
	uint32_t oldest_client, newest_client, n_clients;

	uint32_t client_bucket[BUCKETS];
	uint32_t attrs_bucket[BUCKETS];
	uint32_t segment[MAX_SEGMENTS];
	uint32_t sliced; /* what is large is reclaimed by records of its own */
	uint32_t rules;  /* struct rule_table; 0: there are none */
	uint64_t ruled_ms;             /* when a policy last changed */
	uint32_t sessions, n_sessions; /* struct lease_session */
	uint32_t writing;              /* struct writing; 0: not yet */
	uint32_t users;                /* users.c; 0: there never was one */

	uint32_t zoned_from; /* the first slot outside zone 0; 0: none yet */
	uint32_t zoned_segments; /* like `segment`, for the slots from there */
	struct arena_zones zones;
};

/* A place in an index, before an entry or at the end; lost by any change. */
struct index_place {
	uint32_t node[INDEX_DEPTH]; /* from the root on */
	uint16_t at[INDEX_DEPTH];
	unsigned depth; /* 0: there is no index */
};

/* Where namespace_next() was, so that it does not search for every child. */
struct cursor {
	uint64_t dir, after; /* 0: nowhere */
	struct index_place place;
};

struct namespace
{
	struct arena arena;
	struct image *image;
	size_t room;     /* the image may not grow beyond */
	uint64_t *stale; /* the last one, which lies first */
	size_t n_stale;
	struct map *known_dirs; /* or NULL */
	struct cursor *cursor;
	struct cursor cursor_space;
	struct server_times *times; /* or NULL */
	/* Of the command that is applied, as struct namespace_result has it. */
	struct change changes[CHANGES_MAX];
	size_t n_changes;
	bool changed_all;
	uint64_t subtrees[SUBTREES_MAX]; /* see note_subtree() */
	size_t n_subtrees;
	bool has_ended;
	struct file_info ended;
	struct file_strings ended_strings;
	struct former_entry ended_entry;
	char ended_path[FORMER_PATH_BYTES];
	uint64_t now_ms;              /* its time */
	uint64_t client;              /* of its stamp */
	struct departure *departures; /* behind the handle: departed.h */
	size_t departures_max;
	uint64_t n_departed;
	struct rename_log renames; /* its memory is behind those */
};

static inline void *at_ref(const struct namespace *ns, uint32_t ref)
{
	return arena_at(&ns->arena, ref);
}

static inline unsigned slot_zone(const struct namespace *ns, uint32_t slot)
{
	const uint32_t from = ns->image->zoned_from;

	return from && slot >= from ? slot >> ZONE_BITS : 0;
}

/* Where the ref of the slot's segment is kept. */
static inline uint32_t *slot_segment(const struct namespace *ns, uint32_t slot)
{
	uint32_t *table = slot_zone(ns, slot)
				  ? at_ref(ns, ns->image->zoned_segments)
				  : ns->image->segment;

	return &table[slot >> SEGMENT_BITS];
}

static inline struct inode *inode_at(const struct namespace *ns, uint32_t slot)
{
	struct inode *segment = arena_at_in(&ns->arena, slot_zone(ns, slot),
					    *slot_segment(ns, slot));

	return segment + (slot & (SEGMENT_SLOTS - 1));
}

static inline uint64_t inode_id(const struct namespace *ns, uint32_t slot)
{
	return (uint64_t)inode_at(ns, slot)->generation << 32 | slot;
}

static inline struct attrs *attrs_of(const struct namespace *ns,
				     const struct inode *i)
{
	return at_ref(ns, i->attrs);
}

static inline bool mode_is_dir(uint32_t mode)
{
	return (mode & MODE_TYPE) == MODE_DIR;
}

static inline bool mode_is_file(uint32_t mode)
{
	return (mode & MODE_TYPE) == MODE_FILE;
}

static inline bool mode_is_link(uint32_t mode)
{
	return (mode & MODE_TYPE) == MODE_LINK;
}

static inline bool is_dir(const struct namespace *ns, uint32_t slot)
{
	const struct inode *i = inode_at(ns, slot);

	return i->attrs && mode_is_dir(attrs_of(ns, i)->mode);
}

static inline struct dir *dir_of(const struct namespace *ns, uint32_t slot)
{
	assert(is_dir(ns, slot));
	return at_ref(ns, inode_at(ns, slot)->dir);
}

/* Whether `slot` is the root of the mount it lies in. */
bool tree_is_mount_point(const struct namespace *ns, uint32_t slot);

/* Whether `slot` is a mount point or leads to one. */
bool tree_leads_to_mount(const struct namespace *ns, uint32_t slot);

/* inode_segments.c.  Slots in a segment that was never allocated count as
 * retired. */

/* Returns a slot that no inode has had. */
uint32_t slot_unused(struct namespace *ns);
/* Whether inode_at() may be called for it. */
bool slot_exists(const struct namespace *ns, uint32_t slot);
/* Iterates over the slots that exist, from ROOT_SLOT on; 0 after the last. */
uint32_t slot_after(const struct namespace *ns, uint32_t slot);
/* The bytes that the segments take. */
uint64_t slots_bytes(const struct namespace *ns);
/* For an image that was read from a file: whether it contains its segments. */
bool slots_are_valid(const struct namespace *ns);
/* Whether `bytes` more may be allocated, and `ids` more become stale. */
bool tree_has_space(const struct namespace *ns, uint64_t bytes, uint64_t ids);

/* inode.c */

/* What an inode is made of, but its name. */
struct content {
	uint32_t mode, uid, gid;
	uint32_t mount; /* ref */
	uint64_t length, mtime_ns;
	schema_bytes version, target;
};

schema_bytes inode_name(const struct namespace *ns, uint32_t slot);
/* Its version and, for a link, its target. */
void inode_strings(const struct namespace *ns, uint32_t slot,
		   struct stored_version *version, schema_bytes *target);

/* A new inode, in no index; of a directory an empty one. */
uint32_t inode_new(struct namespace *ns, uint32_t parent, schema_bytes name,
		   const struct content *c);
/* Frees the slot, its name stays a while; a directory is empty.  A file's id is
 * added to the stale ones. */
void inode_free(struct namespace *ns, uint32_t slot);

/* Gives a file another generation and all of `c`; false if it has had the last
 * one, then nothing was done. */
bool inode_renew(struct namespace *ns, uint32_t slot, const struct content *c);
/* Changes only what does not make it another version. */
void inode_set_attrs(struct namespace *ns, uint32_t slot,
		     const struct content *c);

/* Another name in another directory; it is in no index meanwhile. */
void inode_rename(struct namespace *ns, uint32_t slot, uint32_t parent,
		  schema_bytes name);

/* Exchanges the names, versions and targets of two inodes. */
void inode_swap_data(struct namespace *ns, uint32_t a, uint32_t b);

/* 0, -ENOENT or -ESTALE; the slot. */
int inode_lookup(const struct namespace *ns, uint64_t id, uint32_t *slot);

uint8_t inode_seen(const struct namespace *ns, uint32_t slot);
void inode_set_seen(struct namespace *ns, uint32_t slot, uint8_t sweep);

/* What the bytes of an inode take. */
size_t inode_data_size(const struct namespace *ns, uint32_t slot);
size_t rival_size(const struct rival *r);

/* change.c: children of a directory; indexes and counts are kept right. */

uint32_t tree_child(const struct namespace *ns, uint32_t dir, const void *name,
		    size_t len); /* 0: none */
uint32_t tree_add(struct namespace *ns, uint32_t dir, schema_bytes name,
		  const struct content *c);
/* Put an inode into the index of its directory, and take it out. */
void tree_link(struct namespace *ns, uint32_t slot);
void tree_unlink(struct namespace *ns, uint32_t slot);
/* Puts an entry that leads to no mount elsewhere, where its name is free. */
void tree_move(struct namespace *ns, uint32_t slot, uint32_t dir,
	       schema_bytes name);
/* All below a directory; mount points and what leads to them stay.  What is
 * more than a few files is only cut off. */
void tree_clear(struct namespace *ns, uint32_t dir);
/* The same and then itself, unless it leads to a mount.  Returns the slot that
 * had the name last, which is another one if the file lives on (links.h). */
uint32_t tree_remove(struct namespace *ns, uint32_t slot);
void tree_drop_rival(struct namespace *ns, struct dir *d);

/* reclaim.c */

/* Inodes that go with the command that removes them. */
#define RECLAIM_AT_ONCE 1000

/* Takes all children from a directory that leads to no mount: they are no more
 * for anybody who asks, and still to be reclaimed. */
void cut_off(struct namespace *ns, struct dir *d);
/* Frees so many inodes of what was cut off last, or all. */
void reclaim(struct namespace *ns, uint32_t n);
/* Whether an inode lies in what was cut off. */
bool is_cut_off(const struct namespace *ns, uint32_t slot);
int reclaim_apply(struct namespace *ns, const struct reclaim_record *r);

/* dir_time.c: what a directory's time is, and what changes it. */

/* Nanoseconds since 1970; 0: not known. */
uint64_t dir_time(const struct namespace *ns, uint32_t slot);
/* Its bit of ATTR_TIME_PENDING, or 0 if no listing would change its time. */
uint32_t dir_time_pending(const struct namespace *ns, uint32_t slot);
/* Under-storage has it, and says that it is of `found_ns`; 0: nothing, then it
 * keeps the time it has. */
void dir_time_found(struct namespace *ns, uint32_t slot, uint64_t found_ns);
/* A listing has a file of that time, or only a marker.  From FORMAT_0_7 on,
 * files count in dir_time_swept() instead. */
void dir_time_listed(struct namespace *ns, uint32_t slot, uint64_t file_ns);
/* As dir_time_listed() for the files that it has, from FORMAT_0_5 on. */
void dir_time_derive(struct namespace *ns, uint32_t slot);
/* Entries of a listing have been applied, perhaps its `last`. */
void dir_time_swept(struct namespace *ns, uint32_t slot, bool last);
/* The first keys below it give it this time. */
void dir_time_sampled(struct namespace *ns, uint32_t slot, uint64_t sampled_ns);
/* A learn record was applied to it, before which it had the flag `pending`. */
void dir_time_learned(struct namespace *ns, uint32_t slot, uint32_t pending);
/* The storage has changed it.  `file_ns` is the time of the newest file that is
 * new, or 0. */
void dir_time_differs(struct namespace *ns, uint32_t slot, uint64_t file_ns,
		      uint64_t time_ms);
/* It has other children than before, or another version of one. */
void dir_time_changed(struct namespace *ns, uint32_t slot, uint64_t time_ms);

/* Commands: learn.c, mounts.c, jobs.c.  What they return is the code. */
int learn_apply(struct namespace *ns, const struct learn_record *r,
		uint64_t time_ms);
int forget_apply(struct namespace *ns, const struct forget_record *r,
		 uint64_t time_ms);
int mount_apply(struct namespace *ns, const struct mount_record *r,
		uint64_t time_ms, struct namespace_result *res);
int unmount_apply(struct namespace *ns, const struct unmount_record *r,
		  uint64_t time_ms, struct namespace_result *res);
int job_apply(struct namespace *ns, const struct job_record *r,
	      uint64_t time_ms, struct namespace_result *res);
void jobs_forget_ended(struct namespace *ns);
int job_end_apply(struct namespace *ns, const struct job_end_record *r,
		  uint64_t time_ms, struct namespace_result *res);
int decommission_apply(struct namespace *ns,
		       const struct decommission_record *r);
int worker_apply(struct namespace *ns, const struct worker_record *r,
		 struct namespace_result *res);
/* entries.c, rename.c */
int create_apply(struct namespace *ns, const struct create_record *r,
		 struct namespace_result *res);
int rename_apply(struct namespace *ns, const struct rename_record *r,
		 struct namespace_result *res);
int remove_apply(struct namespace *ns, const struct remove_record *r,
		 struct namespace_result *res);
int set_attr_apply(struct namespace *ns, const struct set_attr_record *r,
		   struct namespace_result *res);

/* rules.c */
int rule_apply(struct namespace *ns, const struct rule_record *r,
	       uint64_t time_ms, struct namespace_result *res);
int expire_apply(struct namespace *ns, const struct expire_record *r,
		 uint64_t time_ms, struct namespace_result *res);
/* An entry gets another place, or is removed, by a command: its rules, and
 * those below it, too.  Before that is done. */
void rules_move(struct namespace *ns, uint32_t slot, uint32_t dir,
		schema_bytes name);
void rules_remove(struct namespace *ns, uint32_t slot);

/* sessions.c */
int session_apply(struct namespace *ns, const struct session_record *r);
/* For who holds leases: an entry is about to leave its name, it has other
 * attributes, a directory has a new name. */
void note_gone(struct namespace *ns, uint32_t slot);
void note_attrs(struct namespace *ns, uint32_t slot);
void note_new_name(struct namespace *ns, uint32_t dir);
/* Anything below the directory may have changed. */
void note_subtree(struct namespace *ns, uint32_t dir);

/* users.c */
int user_apply(struct namespace *ns, const struct user_record *r);
int token_apply(struct namespace *ns, const struct token_record *r,
		struct namespace_result *res);
/* namespace_fsck() of them; the bytes that they take. */
uint64_t check_users(const struct namespace *ns,
		     void (*found)(void *owner, const char *what, uint64_t id),
		     void *owner);

/* subjects.c */
int join_token_apply(struct namespace *ns, const struct join_token_record *r,
		     struct namespace_result *res);
/* -EDQUOT: the token has too many identities.  -EUSERS: the cluster has. */
int enroll_apply(struct namespace *ns, const struct enroll_record *r);
int revoke_apply(struct namespace *ns, const struct revoke_record *r);
/* -EBUSY: the scoped token res->id needs TLS. */
int tls_policy_apply(struct namespace *ns, const struct tls_policy_record *r,
		     struct namespace_result *res);
/* Reports inconsistencies, and returns the bytes that the subjects take. */
uint64_t check_subjects(const struct namespace *ns,
			void (*found)(void *owner, const char *what,
				      uint64_t id),
			void *owner);

/* keys.c.  -EBUSY: the key is retired, or another is active. */
int keys_apply(struct namespace *ns, const struct keys_record *r);
/* -ENOENT: the secret is gone, or has changed. */
int reseal_apply(struct namespace *ns, const struct reseal_record *r);
uint64_t check_keys(const struct namespace *ns,
		    void (*found)(void *owner, const char *what, uint64_t id),
		    void *owner);

/* dedup.c */
const struct dedup_result *dedup_find(const struct namespace *ns,
				      uint64_t client, uint64_t sequence);
void dedup_remember(struct namespace *ns, uint64_t client, uint64_t sequence,
		    const struct namespace_result *res);
