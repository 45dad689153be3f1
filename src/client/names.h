/*
 * Names that the master has told of, so that it need not be asked again while
 * their lease holds: the kernel asks for each name once a TTL, and a face over
 * HTTP for each name of each path.
 *
 * Pure but for memory.
 */
#pragma once

#include "client/leases.h"

/* So many are kept; then the one that came first makes room. */
enum { NAMES_SLOTS = 1 << 18 };

struct names {
	struct name *slots; /* are used in turn, from 1 on */
	uint32_t newest;
	uint32_t *by_name, *by_id; /* the first slot of each chain, or 0 */
	/* The bytes of version and target are kept too, until the name is put
	 * again or makes room.  Not for who renews or mends names. */
	bool with_bytes;
	/* When a name gets another entry, names_get_id() still finds the
	 * attributes of the old one, with a stamp that does not hold. */
	bool keeps_replaced;
};

/* What the master has said of a name; an id of 0: it is not there. */
struct known_name {
	struct attr attr; /* version and target: see `with_bytes` */
	struct lease_stamp stamp;
	/* After own changes of the entry `stamp` is that of `attr` alone, and
	 * the name was told at this position; else 0. */
	uint64_t named;
	bool removed; /* by us: `attr` is for who still has it open */
	bool warm;    /* its next open need not ask a worker
			 (fuse/read/deferred_open.h) */
};

void names_init(struct names *n);
void names_close(struct names *n);

/* The empty name is `parent` itself, which may be a file. */
void names_put(struct names *n, uint64_t parent, const void *name, size_t len,
	       const struct attr *a, struct lease_stamp stamp);

/* What was put last, which may hold no more; or NULL. */
const struct known_name *names_get(const struct names *n, uint64_t parent,
				   const void *name, size_t len);
/* The same for the entry with that id, under whichever name. */
const struct known_name *names_get_id(const struct names *n, uint64_t id);

/* It stays so for as long as the name has that id. */
void names_set_warm(struct names *n, uint64_t id, bool warm);

/* Calls `mend` for each name of that id, with the directory that it is in, or 0
 * for the empty name.  It may change all but the id. */
void names_each_of(struct names *n, uint64_t id,
		   void (*mend)(void *arg, uint64_t dir, struct known_name *k),
		   void *arg);
/* The names of the version `from` get the attributes of its successor, and keep
 * their stamps. */
void names_renew(struct names *n, uint64_t from, const struct attr *to);

/* All names that the directory has are here, for as long as `stamp` holds. */
void names_set_complete(struct names *n, uint64_t dir,
			struct lease_stamp stamp);
/* That stamp; zeros if there is none, or one of its names has made room. */
struct lease_stamp names_complete(const struct names *n, uint64_t dir);
