/*
 * The leader's record of the directories that workers serve, and of the
 * sessions that may have used them (wire/shared_names.h).
 *
 * A share ends when its mount changes, or when one of its directories is to be
 * forgotten.  It then gives out nothing more, but stays in force for each
 * session until that has reported its leases.  Runs on the master's loop.
 */
#pragma once

#include "master/leases/sessions.h"

/* What a share knows of a directory. */
enum share_mark {
	SHARED_PAGES =
		1, /* workers have its names, and its files' attributes */
	SHARED_ATTRS = 2,  /* workers have its own attributes */
	SHARED_BELOW = 4,  /* it is an ancestor of such a directory */
	SHARE_GAVE_UP = 8, /* its listing has failed, or was too long */
};

struct share {
	struct list link;
	uint64_t id;
	uint32_t mount;
	uint64_t root;
	uint64_t since;     /* the position of the last change to its pages */
	uint64_t listed_ms; /* when a listing for it last succeeded */
	bool ended;
	struct map marks; /* by directory */
	struct holder_set holders;
};

/* Returns the current share of the mount, which may be new, or NULL if it
 * cannot have one now.  Valid for this loop iteration. */
struct share *shares_find_or_add(struct sessions *t, uint32_t mount);
struct join_share_reply shares_join(struct sessions *t,
				    const struct join_share_request *req);

void share_mark(struct share *sh, uint64_t dir, unsigned marks);
/* Whether the directory has any of the marks. */
bool share_has(const struct share *sh, uint64_t dir, unsigned marks);
/* A worker gets a page of the directory. */
void share_add_page(const struct sessions *t, struct share *sh, uint64_t dir);

/* The rest is for master/leases only. */

bool shares_cover(const struct sessions *t, uint64_t dir);
/* Adds the sessions of the current share that has the directory. */
void shares_collect(const struct sessions *t, uint64_t dir,
		    struct holder_set *out);
/* Ends the shares that cover the directory, and opens none for some time. */
void shares_recall(struct sessions *t, uint64_t dir);
/* These add the sessions that are concerned to `out`. */
void shares_apply_change(struct sessions *t, const struct change *c,
			 bool of_directory, struct holder_set *out);
void shares_apply_unlisted(struct sessions *t,
			   const struct namespace_result *res,
			   struct holder_set *out);
/* Takes the session out of the ended shares, or out of all. */
void shares_leave(struct client_session *s, bool all);
/* Drops the changes to pages that the client has received. */
void shares_trim(struct client_session *s);
void shares_free_all(struct sessions *t);
