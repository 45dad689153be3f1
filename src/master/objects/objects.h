/*
 * Compares the objects that a job reads through its S3 gateway with their
 * storage (wire/objects.h).  Only reads cause requests.
 *
 * checks.c sends one HEAD for all who wait for an object, and keeps the answer.
 * claims.c lets a gateway get the answer instead, with its client's request.
 * listing_check.c confirms the answers of a directory with a listing, while
 * that is cheaper.  Runs on the master's loop.
 */
#pragma once

#include "master/metadata/loader.h"
#include "master/objects/answers.h"

struct objects {
	struct loader *loader;
	struct answers answers;
	struct map checks; /* in flight, by the hash of the path */
	struct map claims; /* lists, by the same hash */
	uint64_t last_claim;
	struct map guesses;  /* the number of claims for guesses, by mount */
	struct map accounts; /* of listing_check.c, by directory */
	struct map slow;     /* the mounts whose last check is overdue */
	unsigned scans;      /* in flight */
};

/* `file` is that of the answers, or NULL. */
void objects_init(struct objects *o, struct loader *loader, const char *file);
void objects_close(struct objects *o); /* Nothing is in flight. */

/* The last known directory of a path, and the name that follows it. */
struct object_place {
	struct inode_view dir;
	schema_bytes name;
	schema_bytes path;       /* up to the end of `name` */
	struct inode_view entry; /* Its id is 0 if the name is unknown. */
	bool is_hidden;          /* by changes that the storage may lack */
};

/* Fails if the path is not below a mount point.  The strings point into it. */
int objects_locate(const struct objects *o, schema_bytes path,
		   struct object_place *out) MUST_CHECK;

/* What gateways have reported about an object while a request for it was in
 * flight.  Initialize to zero. */
struct object_race {
	uint64_t seen; /* the hash of a version */
	bool is_lost;
};

void object_race_note(struct object_race *r, schema_bytes version,
		      bool written);
/* Whether the request's answer, with this version, may be outdated. */
bool object_race_is_lost(const struct object_race *r, schema_bytes version);

/* Starts or joins a check.  w->done must be set, and is called later.  Removing
 * w->link ends the wait. */
void objects_check(struct objects *o, const struct object_place *at,
		   bool keys_only, struct loader_wait *w);
/* Drops the answer, also one in flight, if the object was written or differs.
 * Returns whether it has dropped one that a gateway may have. */
bool objects_contradict(struct objects *o, const struct seen_object *seen,
			bool written);

/* Returns the number of a new claim.  Later claims have higher numbers. */
uint64_t objects_claim(struct objects *o, const struct find_object_request *req,
		       uint32_t mount);
/* Counts the mount's claims that no program has asked for. */
size_t objects_count_guesses(const struct objects *o, uint32_t mount);
/* Returns false if no claim with a number up to `last` overlaps the request's
 * bytes.  Otherwise w->done is called when one of them ends. */
bool objects_await_claim(struct objects *o,
			 const struct find_object_request *req, uint64_t last,
			 struct loader_wait *w);
/* Returns when req->claim was granted, or 0 if it has ended. */
uint64_t objects_claimed_us(const struct objects *o,
			    const struct find_object_request *req);
/* Returns false if the claim had ended before. */
bool objects_report_claim(struct objects *o,
			  const struct report_claim_request *req);
void objects_contradict_claims(struct objects *o,
			       const struct seen_object *seen, bool written);
/* Call after loader_stop(), so that no call waits for a report any more. */
void objects_end_claims(struct objects *o);

/* A read needs a check that a listing would have saved. */
void objects_note_miss(struct objects *o, const struct object_place *at,
		       uint64_t max_age_ms);
/* A listing has saved a check. */
void objects_note_saved(struct objects *o, uint64_t dir);
void objects_clear_accounts(struct objects *o);
