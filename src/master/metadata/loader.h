/*
 * Metadata on demand: asks under-storage and journals what it says.
 *
 * A directory is listed page by page; each page becomes journal records of at
 * most LOADER_BATCH entries, and is freed when they are encoded.  Few are on
 * their way at a time, so memory stays bounded however large the directory is,
 * and the loop serves between them.  However many ask for one directory or one
 * name, under-storage is asked once.  Master's loop.
 */
#pragma once

#include "master/journal/journal.h"
#include "master/metadata/absence.h"
#include "master/metadata/freshness.h"
#include "master/metadata/hidden.h"
#include "master/metadata/last_use.h"
#include "master/metadata/list_groups.h"
#include "master/metadata/memory_limit.h"
#include "master/metadata/mounts.h"
#include "master/metadata/moving.h"
#include "master/metadata/negative.h"
#include "master/metadata/outage.h"
#include "master/metadata/resume_notes.h"
#include "master/metadata/skipped.h"
#include "master/metadata/speculation.h"
#include "master/metadata/stored_acls.h"

#define LOADER_BATCH 500 /* entries a record */
/* For how long a listing tells writers which names are free. */
#define LOADER_TRUSTED_MS 60000

struct loader_options {
	struct loop *loop;
	struct journal *journal;
	struct mounts *mounts;
	struct resume_notes *notes;
	uint64_t negative_ttl_ms;
	uint64_t memory_limit, memory_ceiling; /* see memory_limit_init() */
	uint64_t (*wall_ms)(void *owner);
	void *owner;
};

struct loader {
	struct loader_options o;
	struct map listings;  /* by directory */
	struct map stats;     /* by hash of directory and name */
	struct map settlings; /* by directory: settle_time.c */
	unsigned samples;     /* under way, also in name_search.c */
	struct map unlisted;  /* the mounts that are read only by key */
	struct negative negative;
	struct negative listed; /* directories, since their listings began */
	struct absence absence;
	/* Directories that got a name through us within the negative TTL, and
	 * names that were taken to be absent from these without asking. */
	struct negative written, assumed;
	/* Directories that are known in full, and could not be asked lately. */
	struct negative unreached;
	/* Directories whose time has lately not come in time, and those whose
	 * listing did not fit into memory. */
	struct negative untimed, too_large;
	struct map known_dirs; /* core/namespace/tree/known_dirs.h */
	struct hidden hidden;
	struct moving_dirs moving;
	struct outages outages;
	struct stored_acls acls;
	struct listing_policy policy;
	struct speculation speculation;
	struct list_groups groups;
	struct skipped skipped;
	struct freshness fresh;
	struct memory_limit memory;
	struct last_use use;
	uint64_t n_lists, n_stats; /* asked of under-storage */
	uint64_t n_asked;          /* requests, to know their order */
	uint64_t lookup_ms;        /* of the latest lookup that it answered */
	bool stopped;
};

void loader_init(struct loader *l, const struct loader_options *o);
/* This master leads no more: what under-storage answers from now on may be
 * older than what the next leader has learned, and is not journalled.  Who
 * waits, or asks yet, gets -ESHUTDOWN. */
void loader_stop(struct loader *l);
/* Whether nothing is under way. */
bool loader_idle(const struct loader *l);
/* The place in `n_asked` of the oldest request from which something may yet be
 * journalled, which for a listing is its first; UINT64_MAX: there is none.
 * Requests in a directory that no persist operation touches are left out, so a
 * long listing of a data set does not keep written names hidden. */
uint64_t loader_oldest(const struct loader *l);
void loader_close(struct loader *l); /* it is idle */

/* What a listing, or a request for one name, has found: names that were not
 * known, have changed, or are gone. */
struct loader_found {
	uint64_t pages; /* of listings, and names that were asked for */
	uint64_t new, changed, gone;
};

void loader_found_add(struct loader_found *to, const struct loader_found *f);

/* Who waits; the caller's memory, the loader's until `done`. */
struct loader_wait {
	/* `err` has a sentence if `code` is not 0. */
	void (*done)(struct loader_wait *w, int code, const struct err *err);
	struct loader_found found; /* by what was waited for */
	struct list link;
	/* Set by the caller: a lookup is retried for as long as a read. */
	bool is_patient;
	/* Set by the caller: the job that wants a listing, or 0.  The next
	 * leader can then continue that listing (listing_resume.h). */
	uint64_t job;
};

/* Lists a directory from its beginning.  Joins a listing under way, or with
 * `fresh` waits for it to end and joins the next one. */
void loader_list(struct loader *l, uint64_t dir, bool fresh,
		 struct loader_wait *w,
		 void (*done)(struct loader_wait *w, int code,
			      const struct err *err));
/* The same for a tree walk.  It counts in storage_bulk.running. */
void loader_list_bulk(struct loader *l, uint64_t dir, bool fresh,
		      struct loader_wait *w,
		      void (*done)(struct loader_wait *w, int code,
				   const struct err *err));

/* Asks for one name and journals the answer, unless a listing decides it first.
 * 0: it is there, and the namespace knows; -ENOENT: it is not.  Joins a request
 * under way (true), or with `fresh`, or where a listing has answered that,
 * waits for it to end and joins the next one. */
bool loader_stat(struct loader *l, uint64_t dir, const void *name, size_t len,
		 bool fresh, struct loader_wait *w,
		 void (*done)(struct loader_wait *w, int code,
			      const struct err *err));

/* Like loader_stat(), but it leads to no listing, and fills `object`.  Returns
 * false if it only waits for another request.  w->done must be set. */
bool loader_stat_object(struct loader *l, uint64_t dir, schema_bytes name,
			struct ufs_object *object, struct loader_wait *w);

/* The name has just changed in the storage.  It no longer counts as absent, and
 * the requests in flight that may have missed the change are repeated. */
void loader_discard(struct loader *l, uint64_t dir, schema_bytes name);

/* Like loader_stat(), for a name that is neither known nor loader_absent().
 * A result of -ENOENT may be as old as the negative TTL. */
void loader_find(struct loader *l, const struct inode_view *dir,
		 schema_bytes name, struct loader_wait *w,
		 void (*done)(struct loader_wait *w, int code,
			      const struct err *err));

/* Whether a failure means that the storage is away, or says nothing of use; a
 * directory may also be gone, or none that we may read. */
bool loader_is_away(int code);

/* A request depends on this entry or, if it is a directory, on its known
 * entries.  That keeps them from being forgotten for some seconds.  Returns
 * false if it is too late: the request must then start over after
 * USE_RETRY_MS. */
bool loader_note_used(struct loader *l, const struct inode_view *v) MUST_CHECK;

/* Somebody has made a name in it.  While that goes on, a directory that was
 * listed within a minute is asked only for names that are looked for again and
 * again. */
void loader_note_written(struct loader *l, uint64_t dir);

/* Lists a writable directory in the background, and only once, so that writers
 * can tell its free names during an outage.  It takes up to 100,000 names of a
 * mount's root, and one page of another directory.  The directory does not
 * become complete, so a program's first listing of it is still current. */
void loader_prepare_outage(struct loader *l, uint64_t dir);

/* Names have left the namespace that their storage has: it may have lacked them
 * when it was last asked, which was before they were written. */
void loader_forget_absent(struct loader *l);

/* For how much longer the listing of `dir` shows that a name is missing. */
uint64_t loader_listing_left_ms(const struct loader *l,
				const struct inode_view *dir);

/* Whether a name that `dir` is not known to have need not be asked for. */
bool loader_absent(struct loader *l, const struct inode_view *dir,
		   const void *name, size_t len);
