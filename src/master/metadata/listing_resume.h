/*
 * Lets the next leader continue a long listing that a job waits for.
 *
 * Between two pages, the listing journals a note with the storage's token
 * (resume_notes.h).  The last page removes the entries that no page has had, so
 * the next leader must also know which ones the earlier pages had:
 *
 * - If the directory was not known in full, the namespace has marked them.
 * - Otherwise they are all entries up to the highest name that was listed,
 *   except those that the note lists as unseen.  That is true in any order of
 *   pages, but a note is written only while the unseen entries are few.
 *
 * Only `distant` storages take part, because a position in a local directory
 * may mean something else on another host.  For listing.c.
 */
#pragma once

#include "base/path.h"
#include "master/metadata/loader.h"

struct listing_resume;

/* Whether a page of this leader, or a lookup, has had the entry. */
typedef bool (*listing_seen_fn)(struct listing_resume *r,
				const struct inode_view *v);

struct listing_resume {
	uint64_t job; /* set by the listing; 0: it writes no notes */

	/* private */
	struct loader *loader;
	uint64_t dir;
	listing_seen_fn has_seen;
	bool known;     /* the directory was known in full */
	bool has_notes; /* it is possible to write them */
	uint64_t due_ms;
	struct listed_name {
		size_t len;
		char bytes[PATH_NAME_MAX];
	} highest, compared, inherited; /* the last one is from the note */
	struct map unseen;              /* ids of entries up to `compared` */
	msgpack_sbuffer next_note;      /* empty if there is none */
	unsigned awaited;               /* records that precede it */
};

void listing_resume_init(struct listing_resume *r, struct loader *l,
			 uint64_t dir, listing_seen_fn has_seen);
/* Call before the first request.  Returns the token to continue from, which the
 * caller frees, and sets the totals of the earlier pages.  Returns NULL if the
 * listing starts from its beginning. */
char *listing_resume_begin(struct listing_resume *r, bool known,
			   struct loader_found *found, size_t *skipped);
/* A page has come. */
void listing_resume_take_page(struct listing_resume *r,
			      const struct storage_req *req);
/* The page's records have been submitted, and `records` are not applied yet. */
void listing_resume_end_page(struct listing_resume *r,
			     const struct storage_req *req, unsigned records,
			     const struct loader_found *found, size_t skipped);
/* One of the listing's records has been applied with this result. */
void listing_resume_applied(struct listing_resume *r, int code);
/* Whether a page of an earlier leader has had the entry. */
bool listing_resume_had(const struct listing_resume *r,
			const struct inode_view *v);
void listing_resume_close(struct listing_resume *r);
