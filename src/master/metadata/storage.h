/*
 * The under-storage of one mount, asked from the master's loop.
 *
 * Under-storage traffic (listings, XML, TLS) has a loop of its own; what comes
 * back is copied into a page, posted to the master's loop, and called back
 * there.  In a simulated cluster both are the same loop.  Everything here is
 * called on the master's loop.
 *
 * The listings of tree walks are *bulk* listings.  Workers may request and
 * parse their pages instead of the leader (struct storage_sharer).
 */
#pragma once

#include "ufs/ufs.h"
#include "wire/journal.h"
#include "wire/messages.h"

struct storage_env {
	struct loop *loop;     /* the master's */
	struct loop *ufs_loop; /* where drivers run */
	struct workpool *pool; /* for drivers that block */
	/* ufs_open(), or a test's. */
	int (*open)(struct ufs **out, const struct ufs_env *env,
		    const char *uri, struct err *err);
	const char *const *own; /* see struct ufs_env */
};

/* Who owns what has no owner, and what its mode loses. */
struct storage_look {
	uint32_t uid, gid, umask;
};

struct storage;
struct storage_sharer;

/* Copies all it is given; asks the storage nothing.  One reference. */
struct storage *storage_new(const struct storage_env *env, const char *uri,
			    const struct ufs_option *options, unsigned n,
			    const struct storage_look *look);
void storage_get(struct storage *s);
void storage_put(struct storage *s);

/* State of the sharer that is released together with a storage. */
struct storage_attachment {
	void (*release)(struct storage_attachment *a);
};

/* The bulk listings of a storage. */
struct storage_bulk {
	unsigned limit;      /* on `running`, from the mount; 0: none */
	unsigned running;    /* until their pages are journalled */
	unsigned workers;    /* that list for the leader */
	unsigned page_names; /* a moving average */
	struct storage_attachment *attachment;
};

/* Valid as long as the storage. */
struct storage_bulk *storage_bulk(struct storage *s);

/* What was found, as the journal wants it. */
struct storage_page {
	struct found *at;
	size_t n;
	char *bytes; /* what they point to */
};

/* A request; the caller's memory, left alone until `done`. */
struct storage_req {
	int code;
	struct err err;
	struct storage_page page; /* the caller's: storage_page_free() */
	bool more;                /* list: storage_list_more() has more */
	unsigned skipped;         /* list: names that this page has not */
	bool distant; /* storage_list_root(): as struct ufs_ops says */
	bool writes;  /* its kind of storage can be written */
	/* list: the page is the first.  A bulk listing starts over if its
	 * worker fails, so names may be repeated. */
	bool first;
	uint32_t worker; /* list: the source of the pages; 0: the leader */
	void (*done)(struct storage_req *r);

	/* private, also to the sharer */
	struct storage_sharer *sharer;
	uint32_t mount; /* 0 unless it is a bulk listing */
	uint64_t worker_life;
	void *call; /* the sharer's call in flight, or NULL */
	bool can_be_shared, starts_over, hurried;
	struct storage *storage;
	char *path, *to;
	bool both_ways;
	struct ufs_req ufs;
	struct task task;
};

/* Only opens it: whether the driver takes the URI and the options. */
void storage_check(struct storage *s, struct storage_req *r,
		   void (*done)(struct storage_req *r));
/* Fails if the storage can have something at `from` but not at `to`; with
 * `both_ways` the other way round too.  The storage is not asked. */
void storage_check_move(struct storage *s, struct storage_req *r,
			const char *from, const char *to, bool both_ways,
			void (*done)(struct storage_req *r));
/* Calls back once, with a page of one entry, whose name is not set. */
void storage_stat(struct storage *s, struct storage_req *r, const char *path,
		  void (*done)(struct storage_req *r));
/* Calls back once a page, of about `limit` entries. */
void storage_list(struct storage *s, struct storage_req *r, const char *path,
		  unsigned limit, void (*done)(struct storage_req *r));
/* The first page of the root, as the check of a new mount.  Of a storage that
 * is not `distant` it has one entry. */
void storage_list_root(struct storage *s, struct storage_req *r,
		       void (*done)(struct storage_req *r));
/* Like storage_list(), for the storage of `mount`.  `sharer` may be NULL.
 * The caller counts the listing in storage_bulk.running. */
void storage_list_bulk(struct storage *s, struct storage_req *r,
		       struct storage_sharer *sharer, uint32_t mount,
		       const char *path, unsigned limit,
		       void (*done)(struct storage_req *r));
void storage_list_more(struct storage_req *r);
/* Makes the next storage_list_more() start over, on the leader. */
void storage_list_rewind(struct storage_req *r);
/* A client waits for the listing, so the leader takes it over if its worker is
 * slow. */
void storage_list_hurry(struct storage_req *r);
/* Releases what a finished request holds, the page too. */
void storage_req_close(struct storage_req *r);
void storage_page_free(struct storage_page *p);

/* Passes bulk listings to workers (master/workers/listers.h). */
struct storage_sharer {
	/* Requests the next page of `r` from a worker and sets r->worker, or
	 * returns false.  The result comes later, by storage_shared_*(). */
	bool (*list)(struct storage_sharer *sharer, struct storage_req *r);
	/* The leader has got a page from a storage that workers might list. */
	void (*listed)(struct storage_sharer *sharer,
		       const struct storage_req *r);
	/* r->hurried has been set while r->call is in flight. */
	void (*hurry)(struct storage_req *r);
};

/* Copies a worker's entries into a page.  Returns false if one is invalid. */
bool storage_page_of(const struct storage *s,
		     const schema_storage_entry_array *entries,
		     struct storage_page *out) MUST_CHECK;
/* Completes the request with `page`, which was made from `reply`. */
void storage_shared_page(struct storage_req *r, const struct storage_page *page,
			 const struct list_storage_reply *reply);
/* The leader lists the directory instead, from its beginning. */
void storage_shared_failed(struct storage_req *r);
/* Completes the request with an error. */
void storage_shared_abort(struct storage_req *r, int code);
