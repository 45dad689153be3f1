/*
 * Decides which directories of a storage are listed before a program asks for
 * them, and how many of them one listing covers.
 *
 * When.  A program *uses* an unlisted directory by listing it.  If it has
 * listed the parent, a stat or the lookup of an unknown name is a use too.
 * After a few uses in one mount, a directory is listed at its first use.  If
 * two siblings were used, the others are listed *ahead*, and so are their
 * subdirectories, as deep as the program has gone.  Each use earns credit for a
 * few pages, and listing ahead spends it.  A directory that was listed ahead
 * earns in proportion to its cost, and only once it is used.
 *
 * A program that lists nothing *enters* the directories of its files, one round
 * trip at a time.  After some tens of them in one tree, or a short *streak* in
 * a small tree, each further one has a group of its neighbours listed.  Those
 * groups have their own credit: a page for every few directories that were
 * entered.  A program that also misses names computes its paths, and each of
 * its misses would cost a round trip.  If it has had a directory listed whose
 * first subdirectories are small, that credit pays for one page of the tree.
 *
 * How.  An object store lists the subtrees of a *group* of siblings with one
 * recursive listing.  The size of a group follows the size of the subtrees seen
 * so far.  A large directory is listed *directly*, without its subtree.
 *
 * All state is a hint.  It is forgotten after a minute, or sooner if there are
 * many directories.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "base/list.h"
#include "base/map.h"

#define LISTING_PAGE 1000 /* names; also the cost of one request */
/* A directory with this many entries gains too little from a group. */
#define LISTING_LARGE_DIR (LISTING_PAGE / 3)

/* The pages at which a group aims, by what waits for it. */
enum { GROUP_PAGES_LOOKUP = 1, GROUP_PAGES_PROGRAM = 4, GROUP_PAGES_JOB = 8 };

struct listing_policy {
	struct map dirs;
	struct list by_age;
	struct list queue;    /* directories whose children are listed ahead */
	int64_t credit;       /* LISTING_PAGE for each page */
	int64_t entry_credit; /* the same, earned by entered directories */
	/* By suffix: the lookups that may find their name before a miss is no
	 * longer expected. */
	uint8_t miss_credit[64];
};

void listing_policy_init(struct listing_policy *p);
void listing_policy_close(struct listing_policy *p);

/* ---- when ---- */

/* A stat precedes both other uses.  It earns as much as a lookup, and the next
 * use only adds what it is worth beyond that. */
enum listing_use { USED_BY_LOOKUP, USED_BY_LISTING, USED_BY_STAT };
enum listing_reach { REACH_NOTHING, REACH_SUBTREE, REACH_SIBLINGS };

enum { LISTING_DEPTH = 16 };

/* A directory, and then its nearest ancestors in the same mount. */
struct listing_path {
	uint64_t dirs[LISTING_DEPTH];
	unsigned n; /* at least 2 */
};

/* Notes a use, and returns what may be listed together with the directory. */
enum listing_reach listing_policy_use(struct listing_policy *p,
				      const struct listing_path *path,
				      enum listing_use by, bool is_listed,
				      uint64_t now_ms);
/* Whether the directory was listed ahead, and has not been used since. */
bool listing_policy_awaits_use(const struct listing_policy *p, uint64_t dir);

/* Notes the lookup of an unknown name.  Returns the pages of a direct listing
 * that all such lookups in `dir` are worth now, or 0. */
unsigned listing_policy_lookup(struct listing_policy *p, uint64_t dir,
			       uint64_t now_ms);

/* Whether those lookups have been worth a listing. */
bool listing_policy_has_lookups(const struct listing_policy *p, uint64_t dir);

/* A position among the children that are listed ahead. */
struct listing_cursor {
	uint64_t dir;
	uint64_t after; /* the last child that was considered, or 0 */
};

/* Returns NULL if nothing is to be listed ahead.  The caller advances the
 * cursor, which is valid until the next call that takes the time. */
struct listing_cursor *listing_policy_next(struct listing_policy *p,
					   uint64_t now_ms);
/* The cursor has passed the last child. */
void listing_policy_at_end(struct listing_cursor *c);

/* Whether an unlisted directory has not been tried yet. */
bool listing_policy_may_try(const struct listing_policy *p, uint64_t dir);
/* The pages that a speculative listing of a child of `parent` may take. */
unsigned listing_policy_direct_pages(const struct listing_policy *p,
				     uint64_t parent);
unsigned listing_policy_group_pages(const struct listing_policy *p);
/* A speculative listing of `dir` has started, and is expected to cost this. */
void listing_policy_try(struct listing_policy *p, uint64_t dir, uint64_t parent,
			unsigned cost, uint64_t now_ms);
/* The directory's group has ended without listing it. */
void listing_policy_try_again(struct listing_policy *p, uint64_t dir);
/* A speculative listing has cost this much more than expected.  A failure
 * cancels all credit. */
void listing_policy_charge(struct listing_policy *p, int64_t cost, bool failed);
/* A direct listing, speculative or not, has found this many names. */
void listing_policy_listed(struct listing_policy *p,
			   const struct listing_path *path, uint64_t names,
			   uint64_t now_ms);
/* A listing has ended.  The time spent waiting for it was not a pause. */
void listing_policy_waited(struct listing_policy *p,
			   const struct listing_path *path, uint64_t now_ms);

/* ---- programs that list nothing ---- */

/* An unlisted directory in which a path has ended. */
struct listing_entry {
	struct listing_path path;
	unsigned keys; /* of its subtree; 0 if they are not all known */
	/* Of each ancestor in `path`; 0 if too few are known. */
	uint32_t children[LISTING_DEPTH];
};

/* Notes an entry, or the keys of an earlier one.  Returns the position in its
 * path of the ancestor whose children are worth a group, or 0. */
unsigned listing_policy_enter(struct listing_policy *p,
			      const struct listing_entry *e, uint64_t now_ms);
/* The first few keys below `dir` lie in more than one subdirectory. */
void listing_policy_set_small_subdirs(struct listing_policy *p, uint64_t dir,
				      uint64_t now_ms);
/* A lookup in `dir` has asked the storage, and found nothing. */
void listing_policy_missed(struct listing_policy *p, uint64_t dir);
/* Whether the tree is worth a group: both have happened, lookups have had `dir`
 * listed, and there is credit.  True only once. */
bool listing_policy_take_tree(struct listing_policy *p, uint64_t dir);
/* Such a group has requested this many more pages. */
void listing_policy_charge_entries(struct listing_policy *p, unsigned pages);
/* It has delivered a directory with this many names.  Its `last` member stands
 * for the group. */
void listing_policy_delivered(struct listing_policy *p, uint64_t dir,
			      uint32_t names, uint64_t last, uint64_t now_ms);
/* Whether tens of entries have shown that the path lies in a data set.  If not,
 * the directories that a group delivers there are only guesses. */
bool listing_policy_is_proven(const struct listing_policy *p,
			      const struct listing_path *path);
/* Whether a delivered directory has had no hit yet. */
bool listing_policy_awaits_hit(const struct listing_policy *p, uint64_t dir);
/* Its first hit has spared the program this entry, whose keys are ignored. */
void listing_policy_spared(struct listing_policy *p, struct listing_entry e,
			   uint64_t now_ms);
/* A program has found a name in `dir` without the storage.  If that makes the
 * next group worthwhile, returns the last member of this one; else 0. */
uint64_t listing_policy_hit(struct listing_policy *p, uint64_t dir);

/* ---- how ---- */

/* A recursive listing, and what it has returned so far. */
struct listing_group {
	uint64_t parent;
	unsigned aim;     /* GROUP_PAGES_... */
	unsigned members; /* entries of the parent that it covers */
	unsigned wanted;  /* directories among them that need a listing */

	unsigned pages, keys;
	unsigned members_seen, dirs_seen;
	unsigned last_keys; /* of the last member that was seen */
};

/* Call once for each listing of a child of `parent`.  Returns the most members
 * of its group, or 0 for a direct listing. */
unsigned listing_policy_group_size(struct listing_policy *p, uint64_t parent,
				   unsigned aim, uint64_t now_ms);
/* The expected cost of a child's subtree, up to LISTING_PAGE; 0: unknown. */
unsigned listing_policy_child_cost(const struct listing_policy *p,
				   uint64_t parent);
/* Whether enough of the group's members are wanted. */
bool listing_policy_group_pays(const struct listing_policy *p,
			       const struct listing_group *g);
/* Whether to request the next page.  Otherwise the group is abandoned. */
bool listing_policy_group_continues(const struct listing_group *g);
void listing_policy_group_completed(struct listing_policy *p,
				    const struct listing_group *g,
				    uint64_t now_ms);
/* `last` is the last member that was seen, or 0 if that is not known. */
void listing_policy_group_abandoned(struct listing_policy *p,
				    const struct listing_group *g,
				    uint64_t last, uint64_t now_ms);

/* Whether an unknown name in `dir` is probably a file with content, because the
 * last name with its suffix was. */
bool listing_policy_expects_file(const struct listing_policy *p, uint64_t dir,
				 const char *name, size_t len);
/* The storage has shown whether this name is such a file. */
void listing_policy_found(struct listing_policy *p, uint64_t dir,
			  const char *name, size_t len, bool is_file,
			  uint64_t now_ms);
/* Whether an unknown name is probably missing, because many with its suffix
 * were, in any directory.  Each miss pays for two wrong guesses. */
bool listing_policy_expects_miss(const struct listing_policy *p, uint64_t dir,
				 const char *name, size_t len);
/* The storage has shown whether it has an unknown name. */
void listing_policy_looked_up(struct listing_policy *p, const char *name,
			      size_t len, bool is_missing);

/* A directory that no group may cover. */
void listing_policy_set_direct(struct listing_policy *p, uint64_t dir,
			       uint64_t now_ms);
bool listing_policy_is_direct(const struct listing_policy *p, uint64_t dir);
