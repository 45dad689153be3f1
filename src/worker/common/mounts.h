/*
 * Under-storages by mount, opened with the options that the master keeps.
 *
 * On the worker's loop.
 */
#pragma once

#include "cluster/cluster.h"
#include "ufs/ufs.h"

struct worker;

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

struct mounts {
	struct map by_id;
	struct list waiting;
	bool asking;
	uint64_t asked_ms;
	bool changed; /* since it was asked: ask again */
	struct cluster_call call;
};

/* The master has other options for a mount: those we use are opened again. */
void mounts_changed(struct worker *w);
/* Comes at once if the mount is known, else when the master has answered. */
void mount_get(struct worker *w, struct mount_wait *wait, uint32_t id);
/* The same, but the master is always asked for its options first. */
void mount_get_current(struct worker *w, struct mount_wait *wait, uint32_t id);
void mount_put(struct mount *m);
/* As mount_get(), for who was refused by this one: if it has no other keys yet,
 * the master is asked for them first.  False: that was done just before. */
bool mount_refresh(struct worker *w, struct mount_wait *wait,
		   struct mount *refused);
/* All ids mean other mounts from now on. */
void mounts_forget_all(struct worker *w);
void mounts_close(struct worker *w);
