/*
 * Whether what is known is young enough to be used, as the mount's option
 * acached.sync.interval has it.
 *
 * A listing tells what all names of a directory are, a request for one name
 * what that one is.  Where both are too long ago, under-storage is asked before
 * who wants to know is answered.  One that does not answer within two seconds
 * is away: until it answers, what is known is used, and it is tried now and
 * then.  Master's loop.
 */
#pragma once

#include "base/map.h"
#include "core/namespace/namespace.h"
#include "runtime/timers.h"

struct loader;

struct freshness {
	struct map mounts; /* struct mount_freshness, by the mount's id */
	/* When names were asked for by themselves, by hash.  A full one takes
	 * the place of the older one. */
	struct map asked[2];
};

void freshness_init(struct freshness *f);
void freshness_close(struct freshness *f);
/* The mount is gone, or has other options. */
void freshness_forget(struct freshness *f, uint32_t mount);

/* SYNC_NEVER where nothing is mounted. */
uint64_t freshness_interval(struct loader *l, uint32_t mount);
/* A name of a directory was asked for at that time, and is known now. */
void freshness_note(struct loader *l, uint32_t mount, uint64_t hash,
		    uint64_t asked_ms);

/* Whether under-storage is to be asked what `v` is, or what is in it, before
 * that is told. */
bool freshness_is_old(struct loader *l, const struct inode_view *v);
bool freshness_is_old_within(struct loader *l, const struct inode_view *dir);

/* Whether names of the directory are kept young enough (sync.h), or may be of
 * any age. */
bool freshness_is_kept(struct loader *l, uint64_t dir);

/* Asks; the caller's memory until `done`, which comes once, when the tree has
 * the answer or nobody waits for it any more. */
struct fresh_look {
	void (*done)(struct fresh_look *w);
	struct asking *asking; /* private */
};

void freshness_look(struct loader *l, const struct inode_view *v,
		    struct fresh_look *w, void (*done)(struct fresh_look *w));
void freshness_look_within(struct loader *l, const struct inode_view *dir,
			   struct fresh_look *w,
			   void (*done)(struct fresh_look *w));
