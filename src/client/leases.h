/*
 * Leases on directories, for a client that keeps what the master has told it:
 * says whether an answer is still true, without asking (wire/leases.h).
 *
 * The client may lend answers to a cache that cannot be emptied on demand, as
 * the kernel's names are.  A loan ends within `loan_ms`, and before the lease
 * does; a change is acknowledged when the loans of what it changes have ended.
 * So nothing old is used even if this process is killed or stands still.
 *
 * With masters that are too old for leases an answer holds for `loan_ms`.
 * Belongs to the client's loop.
 */
#pragma once

#include "client/client.h"

struct leases;

struct leases_options {
	struct client *client;
	uint64_t session; /* not 0, and no other running client's */
	/* With more than LEASE_MS a loan is that long whatever happens, and no
	 * change waits for it. */
	uint64_t loan_ms;
	bool successor; /* of a process of this session, whose loans may last */
	/* The entry `id` has changed or is gone.  Returns true if its
	 * attributes were taken back from who had borrowed them. */
	bool (*changed)(void *owner, uint64_t id);
	/* The directory has other names, or any may have if it is 0. */
	void (*relisted)(void *owner, uint64_t dir);
	void *owner;
};

struct leases *leases_new(struct loop *loop, const struct leases_options *o);
/* Ends the session as soon as the loans have, or at once if the borrower is
 * gone.  `closed` comes within 200 ms, and then `l` is freed. */
void leases_close(struct leases *l, bool borrower_gone,
		  void (*closed)(void *owner));

/* To be kept with an answer.  All zero is one that holds no more. */
struct lease_stamp {
	uint64_t position;
	uint64_t at_ms   : 63; /* when it came */
	uint64_t lasting : 1;  /* else it holds for `loan_ms` at most */
};

/* An answer about the directory `dir` has come with this `leased`; it tells of
 * its `listing` too, or only of entries. */
struct lease_stamp leases_stamp(struct leases *l, uint64_t dir, bool listing,
				uint64_t leased, bool lasting);

/* Whether what the answer said of `key` is still true: of the entry with that
 * id, or of lease_listing() of a directory. */
bool leases_hold(const struct leases *l, uint64_t key,
		 struct lease_stamp stamp);
/* Whether a change of `key`, or of a key that shares its slot, is known to have
 * come after the answer. */
bool leases_changed_since(const struct leases *l, uint64_t key,
			  struct lease_stamp stamp);
/* Lends it; for how many milliseconds, which may be none. */
uint64_t leases_lend(struct leases *l, uint64_t key, struct lease_stamp stamp);

/* Somebody has said that this version is no more, before the master did. */
void leases_doubt(struct leases *l, uint64_t id);
/* The same of every answer so far. */
void leases_doubt_all(struct leases *l);

/* The same as leases_lend() for attributes alone, which `changed` takes back:
 * the end of the entry does not wait for them. */
uint64_t leases_lend_attrs(struct leases *l, uint64_t key,
			   struct lease_stamp stamp);
/* Whether a loan of leases_lend() may still last. */
bool leases_is_lent(const struct leases *l, uint64_t key);
/* Whether others have lately ended entries or versions in the directory.  The
 * next of them would wait for what is lent there. */
bool leases_are_in_the_way(const struct leases *l, uint64_t dir);

/*
 * Changes of this session itself.  The borrower knows of them, so `changed`
 * does not come, and nothing waits for loans.
 */

/* Ends what the change has made untrue.  Returns the stamp of the attributes
 * that have come with it. */
struct lease_stamp leases_take_own(struct leases *l, const struct applied *a);
/* As leases_hold(), for who has mended the answer after each own change. */
bool leases_hold_but_own(const struct leases *l, uint64_t key,
			 struct lease_stamp stamp);
/* What was lent as the version `from` goes on as the version `to`. */
void leases_pass_loan(struct leases *l, uint64_t from, uint64_t to);
