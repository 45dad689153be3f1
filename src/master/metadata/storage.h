/*
 * The under-storage of one mount, asked from the master's loop.
 *
 * Under-storage traffic (listings, XML, TLS) has a loop of its own; what comes
 * back is copied into a page, posted to the master's loop, and called back
 * there.  In a simulated cluster both are the same loop.  Everything here is
 * called on the master's loop.
 */
#pragma once

#include "ufs/ufs.h"
#include "ufs/ufs_expiry.h"
#include "wire/journal.h"
#include "wire/messages.h"
#include "wire/mount_modes.h"

struct storage_env {
	struct loop *loop;     /* the master's */
	struct loop *ufs_loop; /* where drivers run */
	struct workpool *pool; /* for drivers that block */
	/* ufs_open(), or a test's. */
	int (*open)(struct ufs **out, const struct ufs_env *env,
		    const char *uri, struct err *err);
	const char *const *own; /* see struct ufs_env */
	bool is_job;            /* It runs as the user of `acached run`. */
};

/* Who owns what has no owner, and what its mode loses. */
struct storage_look {
	uint32_t uid, gid, umask;
};

struct storage;

/* Copies all it is given; asks the storage nothing.  One reference. */
struct storage *storage_new(const struct storage_env *env, const char *uri,
			    const struct ufs_option *options, unsigned n,
			    const struct storage_look *look,
			    struct mount_modes modes);
/* Shows link objects as links, if the storage has none of its own
 * (ufs/ufs_links.h).  Call it before the first request. */
void storage_show_links(struct storage *s);
bool storage_has_link_objects(const struct storage *s);
/* Lookups and listings then do not wait for the mount's retry time, because
 * writers have their own way through an outage (outage.h). */
void storage_set_writable(struct storage *s);
bool storage_is_writable(const struct storage *s);
/* Sets the root's fields of struct ufs_env, before the first request. */
void storage_expect_root(struct storage *s, schema_str record, bool is_fixed);
/* As ufs_local_root_record(), or "".  The caller frees it. */
char *storage_root_record(const struct storage *s);
void storage_get(struct storage *s);
void storage_put(struct storage *s);
/* Whether both have the same endpoint, credentials and other options, apart
 * from those that select a snapshot. */
bool storage_same_options(const struct storage *a, const struct storage *b);

/* How a storage may be listed in bulk, by tree walks and ahead of programs. */
struct storage_bulk {
	unsigned limit;       /* on `running`, from the mount; 0: none */
	unsigned running;     /* listings of tree walks */
	unsigned inventories; /* those of persist/tree_listing.c */
	/* As struct ufs_ops says; false until the storage's first answer. */
	bool distant, recursive;
	/* A recursive listing has failed, so none starts before this time. */
	uint64_t recursive_from_ms;
	/* The same for samples (dir_sample.h), after a refusal. */
	uint64_t sample_from_ms;
	uint64_t checks_paced_ms; /* see struct miss_context */
};

/* Valid as long as the storage. */
struct storage_bulk *storage_bulk(struct storage *s);

/* The leader's own requests.  Valid as long as the storage. */
struct billing *storage_billing(struct storage *s);

/* See ufs_throttling_ms(). */
uint64_t storage_throttling_ms(const struct storage *s);
/* How long requests have been in flight without any of them ending. */
uint64_t storage_silent_ms(const struct storage *s);
const struct ufs_expiry *storage_expiry(const struct storage *s);

/* What was found, as the journal wants it. */
struct storage_page {
	struct found *at;
	size_t n;
	char *bytes;        /* what they point to */
	uint64_t marker_ns; /* as in struct ufs_req */
};

/* A request; the caller's memory, left alone until `done`. */
struct storage_req {
	int code;
	struct err err;
	struct storage_page page; /* the caller's: storage_page_free() */
	bool more;                /* list: storage_list_more() has more */
	unsigned skipped;         /* list: names that this page has not */
	bool unsettled;           /* some file is, as in struct ufs_stat */
	bool distant;             /* as struct ufs_ops says */
	bool unopened;            /* the driver could not be opened */
	bool is_rejected;         /* list: as in struct ufs_req */
	bool writes;              /* its kind of storage can be written */
	schema_bytes acl;         /* of storage_read_acl() */
	void (*done)(struct storage_req *r);
	/* Set by the caller, and kept for later requests.  The request is
	 * retried like a read, in spite of storage_set_writable(). */
	bool is_patient;

	/* private */
	bool recursive; /* the storage can list recursively */
	struct storage *storage;
	char *path, *to, *stem;
	bool both_ways, scans;
	struct ufs_req ufs;
	struct task task;
};

/* Only opens it: whether the driver takes the URI and the options. */
void storage_check(struct storage *s, struct storage_req *r,
		   void (*done)(struct storage_req *r));
/* The same, without an effect on storage_bulk(). */
void storage_open(struct storage *s, struct storage_req *r,
		  void (*done)(struct storage_req *r));
/* Whether a request has opened it, and its driver can write. */
bool storage_can_check_paths(const struct storage *s);
/* After that, fails if it cannot have anything at `path`.  It is not asked. */
int storage_check_path(const struct storage *s, const char *path,
		       struct err *err);
/* Fails if the storage can have something at `from` but not at `to`; with
 * `both_ways` the other way round too.  The storage is not asked. */
void storage_check_move(struct storage *s, struct storage_req *r,
			const char *from, const char *to, bool both_ways,
			void (*done)(struct storage_req *r));
/* Calls back once, with a page of one entry, whose name is not set. */
void storage_stat(struct storage *s, struct storage_req *r, const char *path,
		  void (*done)(struct storage_req *r));
/* The same, and fills `object` unless that is NULL. */
void storage_stat_object(struct storage *s, struct storage_req *r,
			 const char *path, struct ufs_object *object,
			 void (*done)(struct storage_req *r));
/* The same without a search for a directory or a link object of that name.  So
 * an empty file may be the marker of a directory. */
void storage_stat_key(struct storage *s, struct storage_req *r,
		      const char *path, void (*done)(struct storage_req *r));
/* Like storage_stat(), without a search for a link object. */
void storage_stat_real(struct storage *s, struct storage_req *r,
		       const char *path, void (*done)(struct storage_req *r));
/* The search for a link object alone.  Requires storage_has_link_objects(). */
void storage_stat_link(struct storage *s, struct storage_req *r,
		       const char *path, void (*done)(struct storage_req *r));
/* Calls back once a page, of about `limit` entries. */
void storage_list(struct storage *s, struct storage_req *r, const char *path,
		  unsigned limit, void (*done)(struct storage_req *r));
/* The same after the page that gave `token` (storage_scanned()), or from the
 * beginning if that is NULL.  It takes ownership of the token. */
void storage_list_from(struct storage *s, struct storage_req *r,
		       const char *path, unsigned limit, char *token,
		       void (*done)(struct storage_req *r));
/* The first page of the root, as the check of a new mount.  Of a storage that
 * is not `distant` it has one entry. */
void storage_list_root(struct storage *s, struct storage_req *r,
		       void (*done)(struct storage_req *r));
/* Like storage_list(), for all keys that ufs_req.stem describes.  Requires
 * storage_bulk.recursive.  The result is incomplete if any key is `skipped`. */
void storage_list_recursive(struct storage *s, struct storage_req *r,
			    const char *path, const char *stem,
			    void (*done)(struct storage_req *r));
/* Whether storage_list_first() can work.  Until the storage has answered, this
 * is a guess from its URI. */
bool storage_has_keys(const struct storage *s);
/* Lists the first `n` keys below `path` recursively, or gives -EOPNOTSUPP. */
void storage_list_first(struct storage *s, struct storage_req *r,
			const char *path, unsigned n,
			void (*done)(struct storage_req *r));
/* Lets the storage fetch the remaining pages ahead (ufs_req.ahead), unless the
 * mount limits listings.  Call it between two pages. */
void storage_list_ahead(struct storage_req *r);
/* Changes the `limit` between two pages.  0 leaves it to the storage. */
void storage_list_set_limit(struct storage_req *r, unsigned limit);
void storage_list_more(struct storage_req *r);
/* Releases what a finished request holds, the page too. */
void storage_req_close(struct storage_req *r);
void storage_page_free(struct storage_page *p);

/* The entry of a directory that exists only as a prefix of keys. */
struct found storage_prefix_entry(const struct storage *s, schema_bytes name);
/* Whether a direct listing would leave out this component of a key. */
bool storage_hides(schema_bytes name);

struct storage_scan {
	schema_bytes path, token;
	unsigned limit;
	enum ufs_listing listing;
};

/* Lists the page after `token`, recursively if the storage can.  Entries
 * without an owner have the uid UINT32_MAX. */
void storage_scan(struct storage *s, struct storage_req *r,
		  const struct storage_scan *scan,
		  void (*done)(struct storage_req *r));

/* Reads the first byte of this version of a file, and drops it. */
void storage_try_read(struct storage *s, struct storage_req *r,
		      schema_bytes path, schema_bytes version,
		      void (*done)(struct storage_req *r));

/* The rest of its result; see struct ufs_req. */
struct storage_scanned {
	const char *token; /* empty after the last page */
	bool recursive;
	enum ufs_versioning versioning;
	const char *note;
};

struct storage_scanned storage_scanned(const struct storage_req *r);

/* The following calls are for a storage that can be written. */

/* Valid after the storage's first answer. */
const struct ufs_write_ops *storage_write_ops(const struct storage *s);
/* Whether a file's time is that of its upload by the server's clock, which no
 * writer can choose. */
bool storage_dates_uploads(const struct storage *s);
/* Like storage_stat() and storage_list(), but a path that the storage cannot
 * hold counts as missing. */
void storage_stat_target(struct storage *s, struct storage_req *r,
			 const char *path, void (*done)(struct storage_req *r));
void storage_list_target(struct storage *s, struct storage_req *r,
			 const char *path, void (*done)(struct storage_req *r));
/* As in struct ufs_write_ops.  ERR_CONFLICT: it is another write's file. */
void storage_recognize(struct storage *s, struct storage_req *r,
		       const char *path, uint64_t tag, uint64_t size,
		       void (*done)(struct storage_req *r));
void storage_discard(struct storage *s, struct storage_req *r, const char *path,
		     uint64_t tag, void (*done)(struct storage_req *r));
/* Whether the storage is that of a job, and may have POSIX ACLs. */
bool storage_has_acls(const struct storage *s);
/* As ufs_write_ops.read_acl.  The result is valid until storage_req_close(). */
void storage_read_acl(struct storage *s, struct storage_req *r,
		      const char *path, uint32_t mode,
		      void (*done)(struct storage_req *r));
