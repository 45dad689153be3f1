/*
 * The client library: metadata from the master, bytes from workers.
 *
 * Belongs to one loop, real or simulated.  Every call waits for a missing role,
 * trying again, for `wait_ms` at most, then ends with -ETIMEDOUT and one log
 * line that says what was missing; calls that follow at once wait a second.  A
 * role that is there may take its time.
 * Mutations carry (client id, sequence), so a retry is applied once.
 *
 * fuse/, cli/ and the later faces use it and nothing below it.  What can be
 * asked of the master and of workers is in client/operations.h.
 */
#pragma once

#include "cluster/call.h"
#include "core/policy/read_intent.h"
#include "runtime/threads/workpool.h"

struct client;
struct login;

struct client_options {
	const char *const *masters; /* addresses, NULL-terminated */
	struct rpc_identity identity;
	struct login *login; /* see struct cluster_options */
	uint64_t wait_ms;    /* 0: 30,000 */
	/* How long calls wait for a leader (cluster/leader_wait.h); 0: as for a
	 * worker. */
	uint64_t leader_wait_ms;
	struct workpool *disk; /* for reads of granted files; NULL: no
				  grants are asked for */
	unsigned max_grants;   /* descriptors kept at most */
	const char *host;      /* our name; NULL: what the system says.  Unix
				  sockets of workers on other hosts are not
				  tried */
};

/* All strings are copied; the key must stay. */
struct client *client_new(struct loop *loop, const struct client_options *o);
/* Closes all connections, and fails present and future calls with -ECANCELED.
 * The client stays valid until client_close(). */
void client_stop(struct client *c);
void client_close(struct client *c); /* fails what is in flight: -ECANCELED */
/* In a child that was forked while the client was in use: closes the granted
 * descriptors, and no more; those of the parent stay. */
void client_abandon(struct client *c);

const char *client_host(const struct client *c); /* client_options.host */
/* Whether the credential was revoked, so that all calls fail with -EACCES. */
bool client_is_revoked(const struct client *c);
/* Whether the masters check this client's access to files. */
bool client_is_restricted(const struct client *c);
/* Whether it has a user's keys, so that the master applies modes to it. */
bool client_is_user(const struct client *c);

/* Whether a read would need no master to find its worker.  If not, one is
 * asked. */
bool client_knows_workers(struct client *c);
/* Has write-back order the changes of `c` with those of the origin `id`.  The
 * ids still differ, so that neither displaces the other's remembered results.
 */
void client_join_writer(struct client *c, uint64_t id);
/* Makes the unused client `twin` share the writer, the tickets and the hints
 * about local replicas of `c`, and tells it the masters that `c` has
 * discovered, because the configured ones may be gone.  Call it on the loop of
 * `c`. */
void client_inherit(struct client *twin, const struct client *c);
/* A client without grants for a loop that does not run yet.  It takes no other
 * cluster than that of `c`, which knows its workers. */
struct client *client_twin(const struct client *c, struct loop *loop,
			   const char *const *masters);

/*
 * Workers serve a restricted client only if it has tickets (security/ticket.h).
 * It collects and fetches them by itself, and shares them with its twins.
 */

/* Keeps the tickets in `memory`, which is zeroed or was used for this by the
 * previous process.  It must stay valid as long as the client and its twins. */
void client_store_tickets(struct client *c, void *memory, size_t len);
/* Call when a version is opened.  `saved` is the `ticket` of its attributes, or
 * 0.  Returns the newest ticket, which the caller should save instead. */
uint64_t client_keep_ticket(struct client *c, uint64_t id, uint64_t saved);

/* See cluster_cancel(). */
void client_cancel(struct cluster_call *call);
/* See cluster_hurry() and cluster_hurry_all(). */
void client_hurry(struct cluster_call *call);
void client_hurry_all(struct client *c);

struct client_read;
/* `n`: the bytes read, short only at the end of the file, or a negative code:
 * -ESTALE (ERR_CHANGED) if that version is no more. */
typedef void (*client_read_fn)(struct client_read *read, ssize_t n);

/* Bytes of one version of a file, from wherever they are nearest.  The caller's
 * memory, until the callback. */
struct client_read {
	uint64_t id;
	uint64_t length; /* of the file, if the caller knows; else UINT64_MAX */
	uint64_t offset;
	void *buf;
	size_t len;
	/* If `buf` is NULL, this supplies it when the first bytes arrive.  A
	 * read then needs no memory while it waits, and can use a buffer that
	 * is still in the CPU's cache. */
	void *(*get_buffer)(struct client_read *read);
	bool opens; /* It takes the place of client_open(). */
	struct read_intent intent;
	/* It is read-ahead, which gives way at a throttled or limited storage.
	 * Clear this, from any thread, when a program waits for the bytes. */
	_Atomic bool unawaited;
	client_read_fn done;
	struct err err;
	bool missed; /* When done: a worker had to fetch some of the bytes. */
	/* When done: the worker that has sent cached bytes of a long file, and
	 * may be able to grant it by now; else 0. */
	uint32_t cached_by;
	/* When done: the bytes after the read are cached up to here; or 0. */
	uint64_t cached_to;
	bool unsettled; /* When done: the bytes may change, so keep no copy. */
	uint32_t hint;  /* When done: as in the reply to `read`. */
	uint64_t epoch; /* When done: that of the client's set of workers. */

	/* private */
	struct client *client;
	void *state;
};

void client_read(struct client *c, struct client_read *read,
		 client_read_fn done);
void client_read_cancel(struct client_read *read);
/* Call when a twin has completed `read`.  A client learns of a new set of
 * workers from its reads, so one that leaves them to twins needs this. */
void client_follow_twin(struct client *c, const struct client_read *read);
/* Whether the file's first block is known to be served only by other hosts.
 * Then client_open() cannot get a grant, and client_read.opens saves a call. */
bool client_is_far(struct client *c, uint64_t id);
/* Whether the home of that byte's block is known to be on this host. */
bool client_home_is_near(struct client *c, uint64_t id, uint64_t offset);
/* Whether the file's first read should take the place of client_open(). */
bool client_read_can_open(struct client *c, uint64_t id, uint64_t length);

/*
 * Tells the home worker that the file is being opened (heat, hit or miss) and
 * gets a grant if it can.  Need not be called before reading; never fails for
 * want of a worker, and waits no longer than 100 ms for one on another host.
 */
struct client_open;
typedef void (*client_open_fn)(struct client_open *open, int code);
struct client_open {
	uint64_t id;
	uint64_t length;
	bool complete; /* when done: it is known to be cached whole */
	/* When done: it is cached whole on this host, but a container hides the
	 * socket through which the worker could grant it. */
	bool near;
	uint32_t hint; /* when done: as in the reply to `open` */
	client_open_fn done;
	struct err err;

	/* private */
	struct client *client;
	struct cluster_call call;
	struct task task;
	struct timer limit;
	bool late; /* it is over */
	bool asked_near, asked_home;
};
void client_open(struct client *c, struct client_open *open,
		 client_open_fn done);
void client_open_cancel(struct client_open *open);
/* Whether client_open() would first ask the worker on this host for a local
 * replica. */
bool client_may_have_replica(const struct client *c, uint64_t id,
			     uint64_t length);
/* For a caller that skips client_open() because that is false.  The worker on
 * this host learns of the open later, and so notices when asking pays again. */
void client_opens_without_replica(struct client *c, uint64_t id,
				  uint64_t length);
/* Whether the last open has found or started a replica on this host. */
bool client_reads_locally(const struct client *c, uint64_t id);

/* A reference to the grant of a file (granted.h), or NULL if the client has
 * none or its worker has recalled it. */
struct client_grant *client_grant_get(struct client *c, uint64_t id);
/* The same for a caller that cannot release the file anyway: it also returns a
 * grant that was recalled only to free space. */
struct client_grant *client_grant_share(struct client *c, uint64_t id);
/* Call when a file is opened.  Returns whether client_grant_get() would
 * succeed.  If so, the worker learns of the open within a second. */
bool client_grant_open(struct client *c, uint64_t id);
void client_grant_put(struct client_grant *g); /* on any thread */

/* Asks a worker for the grant of a file that is open already. */
struct client_grant_ask {
	uint64_t id;
	uint32_t worker;
	void (*done)(struct client_grant_ask *ask); /* granted or not */

	/* private */
	struct client *client;
	struct cluster_call call;
};

/* False: it is held, or cannot be had, and `done` does not come. */
bool client_grant_ask(struct client *c, struct client_grant_ask *ask);
/* Asks now and then for the grant that a read of a twin gives hope of.  For its
 * own reads a client does so by itself. */
void client_grant_late(struct client *c, const struct client_read *read);

/*
 * The beginning of a file will be read soon: its worker fetches it, and keeps
 * it until the call is cancelled, whether it can be cached or not.  `done`
 * comes when there is nothing left to keep: all is cached, or it failed, of
 * which the read will tell.  A worker that is missing is waited for until the
 * call is cancelled: giving up would make reads less patient.
 */
struct client_ahead;
typedef void (*client_ahead_fn)(struct client_ahead *ahead);
struct client_ahead {
	uint64_t id, len;
	bool is_guess;   /* as in the call `fetch_ahead` */
	bool has_failed; /* when done */
	bool was_cached; /* when done: nothing had to be fetched */
	bool is_cached;  /* when done: the bytes are in the worker's cache */

	/* private */
	client_ahead_fn done;
	struct cluster_call call;
};
void client_fetch_ahead(struct client *c, struct client_ahead *ahead,
			client_ahead_fn done);
void client_ahead_cancel(struct client_ahead *ahead);

/* The interval at which to call client_in_use().  It is CLIENT_IN_USE_MS,
 * unless a worker has a very short idle time. */
#define CLIENT_IN_USE_MS 3000
uint64_t client_in_use_ms(const struct client *c);

struct client_file {
	uint64_t id, length;
};

/* Programs have these files open: the workers that have them keep what they
 * have of these versions, though there may be others by now. */
void client_in_use(struct client *c, const struct client_file *files, size_t n);
/* Lets the client report an open file at once when a worker is about to evict
 * it.  `is_open` runs on the client's loop. */
void client_set_open_files(struct client *c,
			   bool (*is_open)(void *owner, uint64_t id),
			   void *owner);
/* The caller depends on the ids of all entries below `dir`, so the leader must
 * not forget them.  Call it as often as client_in_use(). */
void client_keep_tree(struct client *c, uint64_t dir);
/* A file that client_in_use() does not report is being read.  Its workers are
 * told with the next batch.  It is cheap enough to call for each read. */
void client_note_use(struct client *c, struct client_file file);
/* These were opened without client_open(), and would else look cold. */
void client_opened(struct client *c, const struct client_file *files, size_t n);
