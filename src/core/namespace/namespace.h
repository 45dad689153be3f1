/*
 * The namespace: the tree of files and directories that the masters agree on.
 *
 * A deterministic state machine.  The same commands in the same order give the
 * same tree, the same results and the same image on every master: nothing here
 * reads a clock, a random number, a pointer's value or the order of a hash
 * table.  Time comes in with the command; ids come from counters in the tree.
 *
 * The tree lies in one arena and refers to itself by offsets, so an image of
 * the arena is the tree.  master/ gives the memory (huge pages, which make fork
 * 25 times cheaper) and writes checkpoints: it forks, and the child writes the
 * image, with no lock and no allocation.  There is no other snapshot.
 *
 * An id is (generation << 32 | slot): a new version of a file keeps its slot
 * and gets another generation, so an old id is known to be stale.  The root is
 * slot 1, generation 0: id 1, which is FUSE's.
 */

#pragma once

#include <stddef.h>
#include <stdint.h>

#include "base/err.h"
#include "core/namespace/tree/version.h"
#include "wire/journal.h"

struct former_entry;
struct namespace;

#define NAMESPACE_ROOT UINT64_C(1)

/* The results of a client's commands are remembered until it has sent one with
 * a sequence that is so much higher.  See namespace_may_have_applied(). */
#define DEDUP_WINDOW 1024

/*
 * `arena` is zeroed, aligned to 2 MiB, at least 16 MiB, and as large as the
 * tree may get; untouched pages cost nothing.
 * The handle lies at its end, outside the image: there is nothing to free, and
 * a namespace ends with its arena.  What is freed is used again for what is of
 * the same size; a full one refuses to learn until it is opened in a larger.
 */
struct namespace *namespace_create(void *arena, size_t size);

/* The bytes in use, from the arena's start.  Same commands, same bytes. */
size_t namespace_image(const struct namespace *ns, const void **image);

/* `arena`, of any size that suffices, holds an image at its start: checks its
 * version, bounds and totals, not every inode. */
int namespace_open(struct namespace **out, void *arena, size_t size,
		   size_t image_len, struct err *err) MUST_CHECK;

/* The tree is that of another cluster from now on. */
void namespace_set_cluster(struct namespace *ns, const uint8_t uuid[16]);

/*
 * What became of a command: `code` 0, or why it was refused; a refusal leaves
 * the tree as it was.  `id` is the mount's, the job's or the worker's.
 * `stale`, of `n_stale`, are ids of file versions that are no more, valid until
 * the next apply: their blocks may go.  `changes`, valid as long, are what it
 * has made untrue of earlier answers; with `changed_all` there is more of that.
 */
struct namespace_result {
	int code;
	uint64_t id;
	bool updated;  /* mount: only the options */
	bool repeated; /* it was applied before */
	const uint64_t *stale;
	size_t n_stale;
	const struct change *changes; /* without their position */
	size_t n_changes;
	bool changed_all;
	/* If there are any, `changed_all` applies only below these directories.
	 */
	const uint64_t *subtrees;
	size_t n_subtrees;
	/* The version of a file that a commit, a removal or a rename over it
	 * has ended, and where its bytes were; or NULL.  Valid as long. */
	const struct file_info *ended;
	const struct former_entry *ended_entry; /* if `ended` is set */
};

/*
 * Applies one committed command.  There is no other way to change a namespace.
 * Of a directory only one listing at a time may be learned: a record with
 * `first` ends what one before it had begun, and `last` without `first` before
 * it is refused (-EINVAL).  Mounts refuse with -EBUSY (another URI is mounted
 * there), -EEXIST, -ENOTEMPTY, -ENOTDIR or, to update, -ENOENT; unmounts with
 * -EINVAL (no mount point) or -EBUSY (mounts below); all with -ENOSPC when the
 * arena is full. A (client, sequence) that was applied before changes nothing
 * and gets the same code, id and updated, and nothing else; the results of the
 * last 1,024 clients (8,192 in a tree that is written) are remembered, in the
 * image too, but for -EAGAIN.
 *
 * -EAGAIN: a directory that is to go is not known in full; a listing is of a
 * directory that persist operations hide
 * (core/namespace/persist/persist_ops.h); too many moves are pending; the stamp
 * expects other entries (core/namespace/security/expected.h).
 */
void namespace_apply(struct namespace *ns, const struct journal_record *record,
		     struct namespace_result *res);

/* Whether its result is remembered: it would get that again. */
bool namespace_has_applied(const struct namespace *ns, uint64_t client,
			   uint64_t sequence);

/* Whether its result is forgotten, and it was or may have been applied: it must
 * not be submitted.  That it was not is known for 32 windows. */
bool namespace_may_have_applied(const struct namespace *ns, uint64_t client,
				uint64_t sequence);

/* Whether any storage has ever been mounted. */
bool namespace_has_had_mount(const struct namespace *ns);

/* A view of one inode.  Pointers are into the arena, valid until the next
 * apply. */
struct inode_view {
	uint64_t id, parent; /* the root is its own parent */
	uint32_t mode, uid, gid;
	uint64_t length, mtime_ns;
	schema_bytes name, target;
	struct stored_version version;
	uint32_t mount;       /* id of the mount it lies in; 0: above all */
	bool is_mount_point;  /* the root of `mount` */
	uint64_t complete_ms; /* directories: when known in full, or 0 */
	/* As in struct attr, but `ino` is never 0 and nothing is LOST. */
	uint64_t ino, ctime_ns;
	uint32_t persistence, flags;
	struct staged staged;
	/* The id and ino by which clients know the file.  They differ from
	 * those of the entry only if it has other names
	 * (core/namespace/links/links.h). */
	uint64_t file_id, file_ino;
	uint32_t other_names;
};

/* -ENOENT: there is none.  -ESTALE: that version, or the inode, is no more. */
int namespace_get(const struct namespace *ns, uint64_t id,
		  struct inode_view *out) MUST_CHECK;
/* The entry that now has this slot, the lower half of an id. */
int namespace_get_slot(const struct namespace *ns, uint32_t slot,
		       struct inode_view *out) MUST_CHECK;
/* The present version of the entry that has this `ino`, or has had this id
 * since it has that `ino`. */
int namespace_get_ino(const struct namespace *ns, uint64_t ino,
		      struct inode_view *out) MUST_CHECK;
/* Whether `ino` is stale only because the storage has another version of the
 * file: nobody has removed it. */
bool namespace_was_replaced(const struct namespace *ns, uint64_t ino);
/* -ENOENT, -ENOTDIR, -ESTALE. */
int namespace_child(const struct namespace *ns, uint64_t parent,
		    const void *name, size_t len,
		    struct inode_view *out) MUST_CHECK;

/*
 * Follows an absolute path, "//" and a "/" at the end allowed, "." and ".."
 * not (-EINVAL).  On -ENOENT and -ENOTDIR, *out is the deepest inode that
 * exists and *rest where what is missing begins in `path`.
 */
int namespace_find(const struct namespace *ns, const void *path, size_t len,
		   struct inode_view *out, size_t *rest) MUST_CHECK;

/*
 * The child after the one whose id is `after` (0: the first), in an order that
 * stays the same over restarts; -ENOENT at the end; -ESTALE if the place was
 * lost.  A child that was removed or moved to another directory still marks its
 * place for a good while; one that was renamed within `dir` marks its new one.
 */
int namespace_next(const struct namespace *ns, uint64_t dir, uint64_t after,
		   struct inode_view *out) MUST_CHECK;

/* The same after the place of a name, whether or not it is there. */
int namespace_next_name(const struct namespace *ns, uint64_t dir,
			const void *name, size_t len,
			struct inode_view *out) MUST_CHECK;

/* Writes the absolute path, NUL-terminated; the length, or -ENAMETOOLONG. */
ssize_t namespace_path(const struct namespace *ns, uint64_t id, char *buf,
		       size_t size);
/* The path below the root of its mount's under-storage, "" for that root;
 * -ENODEV if it lies in no mount. */
ssize_t namespace_ufs_path(const struct namespace *ns, uint64_t id, char *buf,
			   size_t size);

/* Whether it would change anything to learn `f` in the directory.  What only
 * the journal has of an entry, such as its owner, is no difference. */
bool namespace_is_news(const struct namespace *ns, uint64_t dir,
		       const struct found *f);
/* Returns true if the storage should have the entry under its present name: it
 * is persisted, and no pending operation concerns that name. */
bool namespace_expects_stored(const struct namespace *ns,
			      const struct inode_view *v);

/* What the strings of a struct file_info point to. */
struct file_strings {
	char path[4097], next_path[4097], version[VERSION_MAX];
	uint32_t workers[DURABLE_MAX];
};

/* Where the bytes of the file `v` are: all of `out` but its rules.  That is not
 * at namespace_ufs_path() while the storage is behind a rename.  A file in no
 * mount has a `mount` of 0 and no path.  -ENAMETOOLONG. */
int namespace_locate(const struct namespace *ns, const struct inode_view *v,
		     struct file_info *out,
		     struct file_strings *strings) MUST_CHECK;

/* The extended attribute at *place, which is 0 for the first and moves on to
 * the next; false at the end. */
bool namespace_next_xattr(const struct namespace *ns, uint64_t id,
			  uint32_t *place, struct xattr *out);

/* The access ACL of an entry; empty if it has none. */
schema_bytes namespace_access_acl(const struct namespace *ns, uint64_t id);

/* The access ACL that a recently removed entry had.  False: it had none, or
 * that is no longer known. */
bool namespace_removed_acl(const struct namespace *ns, uint64_t id,
			   struct xattr *out);

struct mount_view {
	uint32_t id;
	uint64_t root; /* id of the mount point */
	schema_str uri;
	uint32_t uid, gid, umask;
	uint32_t n_options;
};

/* The mount with the least id above `after`; -ENOENT at the end. */
int namespace_next_mount(const struct namespace *ns, uint32_t after,
			 struct mount_view *out) MUST_CHECK;
int namespace_mount(const struct namespace *ns, uint32_t id,
		    struct mount_view *out) MUST_CHECK;
/* Option `i` of a mount. */
void namespace_mount_option(const struct namespace *ns, uint32_t mount,
			    uint32_t i, struct mount_option *out);

#define NAMESPACE_JOBS_MAX 1024 /* that run at once */

/* Jobs, in the order of their ids: those that run and the last 256 that have
 * ended. */
int namespace_next_job(const struct namespace *ns, uint64_t after,
		       struct job_info *out) MUST_CHECK;

/* The `owner` of a job's record; empty if there is no such job. */
schema_bytes namespace_job_owner(const struct namespace *ns, uint64_t job);

/* How many paths a job that runs has of its own, and the one at *place, which
 * is 0 for the first and moves on to the next; -ENOENT: there are no more. */
uint32_t namespace_job_paths(const struct namespace *ns, uint64_t job);
int namespace_job_path(const struct namespace *ns, uint64_t job,
		       uint32_t *place, schema_bytes *out) MUST_CHECK;

/* The id of the worker of this uuid; 0 if it has none yet. */
uint32_t namespace_worker(const struct namespace *ns, schema_bytes uuid);
/* Whether it was decommissioned. */
bool namespace_worker_retired(const struct namespace *ns, uint32_t id);

/* Calls for each client that may hold leases, in the order of their coming. */
void namespace_sessions(const struct namespace *ns,
			void (*each)(void *owner, uint64_t id), void *owner);

struct namespace_totals {
	uint8_t uuid[16]; /* of the cluster; zero before its record */
	uint64_t block_size;
	uint64_t inodes, files, directories, mounts;
	uint64_t applied; /* commands, refused ones too */
	/* Ascends with each command that may have changed the tree, which the
	 * beginning and the end of a job have not. */
	uint64_t change;
	uint64_t workers; /* that ever had an id */
	/* A reclaim record is due: something large was removed, and counts
	 * above until it is freed; or there was none ever. */
	bool to_reclaim;
	uint32_t format; /* of the image */
	bool written;    /* it has had a record that came with writing */
};

void namespace_totals(const struct namespace *ns, struct namespace_totals *out);

/* A digest of the whole image (XXH3): equal on equal trees of one format. */
uint64_t namespace_digest(const struct namespace *ns);

/* Calls with a constant phrase for each thing that is inconsistent, and the id
 * of the file it is about (0: of none); how many there are.  What leads nowhere
 * (an index out of order) fails an assertion: for a process of its own. */
uint64_t namespace_fsck(const struct namespace *ns,
			void (*found)(void *owner, const char *what,
				      uint64_t id),
			void *owner);

/* Fails an assertion if the tree is inconsistent; for tests and fuzzers. */
void namespace_check(const struct namespace *ns);
