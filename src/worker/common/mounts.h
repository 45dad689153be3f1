/*
 * Under-storages by mount, opened with the options that the master keeps.
 *
 * On the worker's loop.
 */
#pragma once

#include "ufs/ufs.h"
#include "worker/common/env.h"

struct mount {
	uint32_t id;
	struct ufs *ufs;
	unsigned users;
	uint64_t digest; /* of uri and options */
	uint64_t checked_ms;
	bool writable; /* Its files may be moved by acached itself. */
	bool gone;     /* replaced by another of the same id */
};

struct mount_wait {
	struct list link;
	uint32_t id;
	/* `m` is used until mount_put(); NULL: `code` and `err` say why. */
	void (*done)(struct mount_wait *wait, struct mount *m, int code,
		     const struct err *err);
};

/* All but `key` are described in struct worker_options. */
struct mounts_options {
	const uint8_t *key; /* decrypts secret mount options; may be NULL */
	struct workpool *pool;
	struct workpool *(*mount_pool)(void *owner, uint32_t mount);
	void *owner;
	const char *const *own;
	int (*open_ufs)(struct ufs **out, const struct ufs_env *env,
			const char *uri, struct err *err);
};

struct mounts {
	struct worker_env *env;
	struct loop *loop;
	struct cluster *cluster;
	struct mounts_options o;

	uint64_t changes; /* the master's count of changes to mounts, as last
			     seen */
	struct map by_id;
	struct list waiting;
	bool asking;
	uint64_t asked_ms;
	bool changed; /* since it was asked: ask again */
	struct cluster_call call;
};

void open_mounts_init(struct mounts *mounts, struct worker_env *env,
		      const struct mounts_options *o);
/* Takes the master's count of changes from a heartbeat reply.  If it is new,
 * open mounts whose options have changed are reopened. */
void mounts_note_changes(struct mounts *mounts, uint64_t changes);
/* Comes at once if the mount is known, else when the master has answered. */
void mount_get(struct mounts *mounts, struct mount_wait *wait, uint32_t id);
/* The same, but the master is always asked for its options first. */
void mount_get_current(struct mounts *mounts, struct mount_wait *wait,
		       uint32_t id);
void mount_put(struct mount *m);
/* As mount_get(), for who was refused by this one: if it has no other keys yet,
 * the master is asked for them first.  False: that was done just before. */
bool mount_refresh(struct mounts *mounts, struct mount_wait *wait,
		   struct mount *refused);
/* All ids mean other mounts from now on. */
void mounts_forget_all(struct mounts *mounts);
void mounts_close(struct mounts *mounts);

/* Returns whether an error from a storage means that the path does not exist.
 */
bool mount_path_is_missing(int code);
