/*
 * Stores names and attributes from the master, so that a client need not ask
 * again while their lease is valid.  The caller checks the leases.
 *
 * It can hold a whole data set: a file takes about 100 bytes plus its name, or
 * 140 if it is writable or has a ticket, in a cache that may extend to a disk
 * (runtime/memory/record_cache.h).  When that is full, the oldest names are
 * evicted.
 */
#pragma once

#include "client/leases/leases.h"
#include "runtime/memory/record_cache.h"

/* The least ordinary memory that a client should give its names. */
enum { NAMES_MEMORY = 32 << 20 };

struct names {
	/* The bytes of version and target are stored too.  They are valid until
	 * the next name is put.  Excludes names_each_of() and names_renew(). */
	bool with_bytes;
	/* When a name gets another entry, names_get_id() still finds the
	 * attributes of the old one, with an invalid stamp. */
	bool keeps_replaced;

	struct record_cache records; /* private */
};

/* The master's reply about a name.  An id of 0 means that it does not exist. */
struct known_name {
	struct attr attr; /* version and target: see `with_bytes` */
	struct lease_stamp stamp;
	/* After a local change of the entry, `stamp` covers only `attr`, and
	 * the name was valid at this position.  Otherwise 0. */
	uint64_t named;
	bool removed; /* by this client: `attr` is for open descriptors */
	/* Its next open needs no call to a worker
	 * (fuse/read/deferred_open.h). */
	bool warm;
};

void names_init(struct names *n, const struct region_options *space);
void names_close(struct names *n);

/* The empty name is `parent` itself, which may be a file. */
void names_put(struct names *n, uint64_t parent, const void *name, size_t len,
	       const struct attr *a, struct lease_stamp stamp);
/* The same for a name that no program has asked for yet. */
void names_put_ahead(struct names *n, uint64_t parent, const struct dirent *e,
		     struct lease_stamp stamp);
/* Whether most such names are evicted before they are used. */
bool names_are_thrashing(const struct names *n);

/* Copies the latest entry of the name, valid or not, to `out`.  Returns `out`,
 * or NULL if the name is not stored. */
const struct known_name *names_get(const struct names *n, uint64_t parent,
				   const void *name, size_t len,
				   struct known_name *out);
/* The same, but it does not count as a use of the name. */
const struct known_name *names_peek(const struct names *n, uint64_t parent,
				    schema_bytes name, struct known_name *out);
/* The same for the entry with that id, under any name. */
const struct known_name *names_get_id(const struct names *n, uint64_t id,
				      struct known_name *out);
bool names_has_id(const struct names *n, uint64_t id);
/* Returns the latest name of that id, which the caller frees, or NULL.  With a
 * name, it sets `dir` to its directory. */
char *names_copy_name(const struct names *n, uint64_t id, uint64_t *dir);

/* It stays so for as long as the name has that id. */
void names_set_warm(struct names *n, uint64_t id, bool warm);

/* Calls `update` for each name of that id, with its directory, or 0 for the
 * empty name.  It may change everything but the id. */
void names_each_of(struct names *n, uint64_t id,
		   void (*update)(void *arg, uint64_t dir,
				  struct known_name *k),
		   void *arg);
/* The names of the version `from` get the attributes of its successor, and keep
 * their stamps. */
void names_renew(struct names *n, uint64_t from, const struct attr *to);

/* Records that all names of the directory are stored while `stamp` is valid. */
void names_set_complete(struct names *n, uint64_t dir,
			struct lease_stamp stamp);
/* Returns that stamp, or zeros if there is none or a name has been evicted. */
struct lease_stamp names_complete(const struct names *n, uint64_t dir);
