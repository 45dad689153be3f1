/*
 * The requests that a client can send to the cluster: metadata, mounts,
 * policies, jobs and administration.
 *
 * An operation is a plain value.  Each function below builds one, and
 * client_run() sends it:
 *
 *     client_run(c, &call, client_stat("/data/a", false), on_stat);
 *
 * The callback `on_stat` receives the reply struct (wire/messages.h) that is
 * named in the function's comment.  Strings and arrays in the arguments need to
 * stay valid only until client_run() returns.
 *
 * Every operation can fail with -ETIMEDOUT if the server was unreachable for
 * the client's `wait_ms`, with -ECANCELED, or with -EACCES if the cluster
 * rejects this client.  Operations on a path also fail with the codes of
 * open(2), such as -ENOENT and -ENOTDIR; see acached-errors(7).
 */
#pragma once

#include "client/client.h"
#include "wire/copy_job.h"

struct client_operation;

/* Calls `done` once, and never before this function returns.  The caller keeps
 * `call` valid until then, and can end it early with client_cancel().  A change
 * to the namespace is applied once per run, however often it is retried. */
void client_run(struct client *c, struct cluster_call *call,
		struct client_operation operation, cluster_done_fn done);

/* A single process, reached by its address and not through a cluster. */
struct client_process {
	struct loop *loop;
	const struct rpc_identity *identity; /* its key must stay valid */
	const char *address;
	uint64_t answer_ms; /* timeout, after which the result is -ETIMEDOUT */
};

/* Sends the operation to that process instead of its usual server, without
 * retries.  Must not be used to change the namespace, and cannot be cancelled.
 */
void client_run_at(const struct client_process *process,
		   struct cluster_call *call, struct client_operation operation,
		   cluster_done_fn done);

/*
 * Names and attributes.  An id identifies one version of an entry, and the
 * operation fails with -ESTALE if that version no longer exists.  `session` is
 * the lease session (client/leases/leases.h) if the caller caches the reply,
 * else 0.
 */

/* Looks up a path: struct stat_reply.  With `refresh` the master first checks
 * the storage.  Without it, the master does so only for unknown entries. */
struct client_operation client_stat(const char *path, bool refresh);

/* The attributes of a version: struct getattr_reply. */
struct client_operation client_getattr(uint64_t id, uint64_t session);
/* The same, after the listings that clear the flags `settle` of a directory,
 * which are bits of ATTR_TIME_PENDING. */
struct client_operation client_getattr_settled(uint64_t id, uint64_t session,
					       uint32_t settle);

/* Looks up a name in a directory: struct lookup_reply, which also has up to
 * `next` of the known entries that follow the name.  A missing name gives
 * -ENOENT, or a reply with an id of 0 if `session` is set. */
struct client_operation client_lookup(uint64_t directory, const char *name,
				      size_t len, uint32_t next,
				      uint64_t session);

/* A lookup or stat of a name that the caller may be about to create.  These do
 * not wait for a storage that is down: the lookup's reply is then marked
 * `unchecked`, and the stat fails with -ENOENT.  `type` is the caller's own
 * write type, or WRITE_INHERITED. */
struct client_operation client_lookup_to_write(struct client_operation lookup,
					       enum write_type type);
struct client_operation client_stat_to_write(const char *path);

/* Where the entries of a listing come from. */
enum client_entries {
	CLIENT_ENTRIES_ALL,       /* the storage is listed if necessary */
	CLIENT_ENTRIES_REFRESHED, /* the storage is always listed */
	CLIENT_ENTRIES_KNOWN,     /* the storage is never listed */
};

struct client_list {
	uint64_t id; /* of the directory; 0: use `path` */
	const char *path;
	uint64_t after; /* id of the last entry already listed; 0: none */
	/* The name of that entry, or NULL if unknown.  It locates the position
	 * even if the entry has been renamed.  If `after` is 0, the listing
	 * starts after this name, which need not exist. */
	const char *after_name;
	uint32_t limit; /* entries per page; 0: the maximum of 1,000 */
	enum client_entries entries;
	bool rules;                  /* include the policies of each entry */
	bool writer, transient_dirs; /* see LIST_REQUEST */
	/* Include what only the leader knows: `holders`, `cached`,
	 * `partly_cached`, and which files are LOST.  Without this and `rules`,
	 * a follower may send the entries. */
	bool cache_state;
	uint64_t session;
};

/* Lists one page of a directory, in the master's order: struct list_reply.  If
 * `more` is set, the next page starts after the last entry.  Fails with
 * -ENOTDIR for a file. */
struct client_operation client_list(const struct client_list *l);

/* Finds a file in its storage: struct file_reply, whose `file` has the number
 * of the mount and the path within it.  The number is 0 for a file that exists
 * only in the cache.  Fails with -EISDIR for a directory. */
struct client_operation client_locate(uint64_t id);

/* The namespace paths of up to 1,000 files: struct paths_reply.  The path is
 * empty for a version that no longer exists. */
struct client_operation client_paths(const uint64_t *ids, size_t n);

/* Like client_stat(), with stat_request.known. */
struct client_operation client_stat_known(const char *path);

/* See wire/objects.h.  Replies: find_object_reply, outdate_objects_reply. */
struct client_operation client_find_object(const struct find_object_request *r);
struct client_operation client_outdate_objects(
	const struct seen_object *objects, size_t n, bool written);
struct client_operation client_report_claim(
	const struct report_claim_request *r);

/* Continues up to USAGE_WALKS_MAX walks that sum the files below directories:
 * struct usage_reply. */
struct client_operation client_usage(const struct usage_step *walks, size_t n);

/* Reports how a directory or file differs between the storage and the
 * namespace: struct check_reply.  The namespace is not updated. */
struct client_operation client_check(const char *path);

/*
 * Changes to the namespace.  They fail with -EROFS on a read-only mount, and
 * with -EBUSY for the root or a directory that leads to a mount.  Other errors
 * are those of the matching system call, such as mkdir(2) or rename(2).
 */

/* A path relative to a directory, as in openat(2).  An empty path means the
 * entry `directory` itself. */
struct client_at {
	uint64_t directory; /* the root is 1 */
	const char *path;
};

struct client_create {
	struct client_at at;
	uint32_t mode; /* with type bits */
	uint32_t uid, gid;
	/* Create missing parent directories, and accept an existing directory,
	 * as `mkdir -p` does. */
	bool parents;
	const char *target; /* of a symbolic link */
	bool writing;       /* a writer will commit the first version */
	uint32_t umask;
	/* Never overwrite a file that another program has put in the storage.
	 */
	bool exclusive;
	enum write_type type; /* 0: that of the path */
};

/* Creates a directory, a link or an empty file: struct create_reply. */
struct client_operation client_create(const struct client_create *c);

enum client_rename {
	CLIENT_RENAME_OVER, /* replaces a file or an empty directory */
	CLIENT_RENAME_KEEP, /* fails with -EEXIST if the target exists */
	CLIENT_RENAME_INTO, /* the same, but moves into a target directory */
	CLIENT_RENAME_EXCHANGE, /* swaps the two entries */
};

/* Moves an entry, which keeps its id: struct rename_reply. */
struct client_operation client_rename(struct client_at from,
				      struct client_at to,
				      enum client_rename how);

/* Renames only if the target is still version `id`, and otherwise fails with
 * ERR_CHANGED. */
struct client_operation client_rename_over_version(struct client_at from,
						   struct client_at to,
						   uint64_t id);
/* Marks a rename whose caller will wait for the storage
 * (client/calls/storage_wait.h) if the reply is `unconfirmed`.  `type` may be
 * WRITE_INHERITED. */
struct client_operation client_rename_confirmed(struct client_operation rename,
						enum write_type type);

/* Removes an entry, recursively with REMOVE_ALL: struct remove_reply. */
struct client_operation client_remove(struct client_at at,
				      enum remove_what what);

struct client_set_attr {
	struct client_at at;
	unsigned given; /* GIVEN_MODE | ...: which of these are set */
	uint32_t mode, uid, gid;
	uint64_t mtime_ns;
};

/* Changes permissions, owner or time: struct set_attr_reply. */
struct client_operation client_set_attr(const struct client_set_attr *s);

/* Removes an entry recursively from the namespace, but not from its storage:
 * struct remove_reply. */
struct client_operation client_remove_cached(struct client_at at);

/* Removes a file or a link if it is still version `id`, and otherwise fails
 * with ERR_CHANGED: struct remove_reply. */
struct client_operation client_remove_version(struct client_at at, uint64_t id);

/* Gives a file another name, as link(2) does: struct link_reply.  `type` is the
 * write type of the new name, and may be WRITE_INHERITED. */
struct client_operation client_link(struct client_at from, struct client_at to,
				    enum write_type type);

/* Sets or removes an extended attribute: struct set_xattr_reply. */
struct client_operation client_set_xattr(struct client_at at,
					 struct xattr xattr,
					 enum xattr_how how);
/* All extended attributes of an entry: struct xattrs_reply. */
struct client_operation client_xattrs(uint64_t ino);

/* The attributes and write plan that a writer (client/write/writer.h) needs:
 * struct plan_write_reply. */
struct client_operation client_plan_write(uint64_t ino);

/* Waits up to one second for changes to be persisted (wire/persist.h): struct
 * persist_reply. */
struct client_operation client_persist(struct client_at at, bool all,
				       uint64_t since);
/* The unpersisted changes below an entry that will not be persisted just by
 * waiting: struct unstored_reply. */
struct client_operation client_unstored(uint64_t ino);
/* Lists or recovers the lost changes below a path: struct recover_reply. */
struct client_operation client_recover(const char *path, bool confirm,
				       uint64_t max_lost);
/* The cache space available to this client for writing below an entry: struct
 * space_reply. */
struct client_operation client_space(const struct client *c, uint64_t ino);

/* Sends one of the changes above on behalf of a lease session.  The caller
 * invalidates its own cache from the reply's `applied`.  Runs with the same
 * `origin` are applied only once, even from different processes.  If
 * `origin.client` is 0, each run gets a new origin. */
struct client_operation client_change_as(struct client_operation change,
					 uint64_t session,
					 struct origin origin);
/* Names the uid of the program that asked for a change, for the audit log. */
struct client_operation client_change_for(struct client_operation change,
					  uint32_t uid);

/*
 * Policies: pin, TTL, quota, replication and write type.
 */

struct client_rule {
	const char *path;
	unsigned given; /* GIVEN_PIN | ...: which fields of `rules` to set */
	struct rules rules; /* a zero clears that policy */
	uint64_t ttl_ms;    /* relative to now; replaces rules.ttl_end_ms */
};

/* Sets policies on a path and on all present and future entries below it:
 * struct set_rule_reply, with the policies now in effect there. */
struct client_operation client_set_rule(const struct client_rule *r);

/*
 * Mounts.
 */

/* Lists all mounts: struct mounts_reply.  Secret options are left out. */
struct client_operation client_mounts(void);

struct client_mount {
	const char *path, *uri;
	schema_mount_option_array options; /* secrets are encrypted */
	uint32_t uid, gid;                 /* the owner of the mount's files */
	uint32_t umask;                    /* permission bits to clear */
	bool unchecked; /* skip the test listing that must otherwise succeed */
};

/* Mounts a storage, or updates the options if the same URI is already mounted
 * at the path: struct mount_reply.  Fails with -EBUSY if another URI is. */
struct client_operation client_mount(const struct client_mount *m);

enum client_given { CLIENT_UID = 1, CLIENT_GID = 2, CLIENT_UMASK = 4 };

struct client_mount_update {
	const char *path;
	schema_mount_option_array options; /* to set; secrets are encrypted */
	schema_str_array unset;            /* names of options to remove */
	bool replace;                      /* remove all other options too */
	unsigned given; /* CLIENT_UID | ...: which of these are set */
	uint32_t uid, gid, umask;
	bool unchecked; /* see struct client_mount */
};

/* Changes the options of the mount at a path: struct update_mount_reply. */
struct client_operation client_update_mount(
	const struct client_mount_update *u);

/* The reply is empty.  Fails with -EINVAL if nothing is mounted at the path,
 * -EBUSY if there are mounts below it, or -EINPROGRESS if the mount has
 * unpersisted changes. */
struct client_operation client_unmount(const char *path);
/* The same, but discards unpersisted changes. */
struct client_operation client_unmount_by_force(const char *path);

/* Tests whether the master can reach the storage of a mount.  Fails with the
 * storage's error if it cannot. */
struct client_operation client_probe(uint32_t mount);
/* The same test from the follower with this id. */
struct client_operation client_follower_probe(uint64_t member, uint32_t mount);
/* The same test from one worker: struct worker_probe_reply. */
struct client_operation client_worker_probe(uint32_t worker, uint32_t mount);

struct client_scan {
	uint32_t mount;
	const char *path;  /* below the root of the mount's storage */
	const char *token; /* of the previous page, or "" */
	uint32_t limit;
	enum scan_what what;
};

/* Lists a page of a storage (wire/mounts.h): struct scan_reply. */
struct client_operation client_scan(const struct client_scan *s);

/*
 * Jobs.
 */

struct client_load {
	const char *path; /* loaded recursively */
	/* If not empty, these are loaded instead, and `path` is only a label.
	 * At most 512 KiB in total. */
	schema_bytes_array paths;
	bool verify; /* read the loaded data again and compare it */
	bool sync;   /* list known directories again */
	struct load_options how;
};

/* Starts a job that loads files into the workers' caches: struct
 * submit_job_reply.  Fails with -EINVAL if the options are invalid. */
struct client_operation client_load(const struct client_load *l);

/* Like client_load(), for a long list (wire/path_list.h): struct
 * submit_list_reply.  `l` has no paths. */
struct client_operation client_load_list(const struct client_load *l,
					 struct list_size size);
/* Sends the parts of that list, in order from 0.  The reply is empty. */
struct client_operation client_add_job_paths(uint64_t job, uint32_t part,
					     schema_bytes packed);

/* Starts a job that loads the names and attributes of a directory from its
 * storage: struct submit_job_reply. */
struct client_operation client_load_metadata(const char *path, bool recursive);

struct client_copy {
	const char *from, *to; /* `to` names the copy, not its parent */
	enum write_type type;
	bool replace; /* overwrite existing files */
	bool move;    /* remove each source once its copy is durable */

	/* private */
	schema_bytes words[COPY_JOB_WORDS];
};

/* Starts a job in which workers copy a file or a tree: struct submit_job_reply.
 * `c` must stay valid as long as its strings.  Fails with -EINVAL if one path
 * is inside the other. */
struct client_operation client_copy(struct client_copy *c);

/* The progress of one job, or of all jobs if `id` is 0: struct jobs_reply.
 * Fails with -ENOENT if the job is unknown or has been forgotten. */
struct client_operation client_jobs(uint64_t id);

/* The differences that a client_load_metadata() job has found: struct
 * job_found_reply.  Fails with -ENOENT if the master no longer has them. */
struct client_operation client_job_found(uint64_t id);

/* The reply is empty.  Fails with -ENOENT if no such job is running. */
struct client_operation client_cancel_job(uint64_t id);

/*
 * Workers and their caches.
 */

/* Lists all workers, including lost ones: struct workers_reply. */
struct client_operation client_workers(void);

/* Evicts the cached data below a path: struct free_reply.  Fails with -EBUSY if
 * some of it is pinned and `force` is false. */
struct client_operation client_free_cached(const char *path, bool force);

/* Which parts of a file a worker has cached: struct explain_reply.  With `now`,
 * times out after two seconds, and fails immediately if the worker is known to
 * be unreachable. */
struct client_operation client_explain(uint32_t worker, uint64_t id, bool now);

/* Lists a page of the old versions that a worker is going to drop: struct
 * stale_reply.  The worker keeps the versions in `in_use`.  Fails fast if the
 * worker is unreachable. */
struct client_operation client_stale(uint32_t worker, uint64_t from,
				     const uint64_t *in_use, size_t n);

/* The cluster's throughput and other activity since a time in the last hour:
 * struct activity_reply. */
struct client_operation client_activity(uint64_t since_ms);
/* The reads of each mount: activity_reply.mounts. */
struct client_operation client_mount_reads(void);

/* The status of a worker: struct worker_report_reply. */
struct client_operation client_worker_report(uint32_t worker);

/* The `limit` files (at most 1,000) that were opened most often in the last
 * `last_ms`: struct busiest_reply. */
struct client_operation client_busiest(uint32_t worker, uint64_t last_ms,
				       uint32_t limit);

/* Decommissions a worker, or with `back` returns it to service: struct
 * decommission_reply. */
struct client_operation client_decommission(uint32_t worker, bool back);
/* Reports missing replicas: struct replication_reply. */
struct client_operation client_replication(void);
/* The same, but first starts moving blocks to their home workers at `rate`
 * bytes per second.  A rate of 0 stops the moving. */
struct client_operation client_rebalance(uint64_t rate);

/* The unfinished background work of the leader, or of a worker: struct
 * leader_work_reply and struct worker_work_reply. */
struct client_operation client_leader_work(void);
struct client_operation client_worker_work(uint32_t worker, bool heartbeat);

/* The progress of a scrub, which verifies cached data against its checksums:
 * struct scrub_reply.  `start` first starts one in each cache directory that
 * has none, at `rate` bytes per second each, or the configured rate if 0. */
struct client_operation client_scrub(uint32_t worker, bool start,
				     uint64_t rate);

/* Compares a worker's index with its cache files, and lists the files: struct
 * fsck_store_reply.  Pass 0 as `at` first, and then the previous reply's
 * `next`.  Only the first call compares; later calls continue the list. */
struct client_operation client_fsck_store(uint32_t worker, uint64_t at);

/* Lists the files that a worker has according to the master: struct
 * holdings_reply with `ids`.  Pass 0 as `at` first, and then the previous
 * reply's `next`. */
struct client_operation client_holdings(uint32_t worker, uint64_t at);

/* Compares files that a worker really has with the master's records: struct
 * holdings_reply with `gone` and `untold`. */
struct client_operation client_compare_holdings(uint32_t worker,
						const uint64_t *ids, size_t n);

/*
 * Gateway users and their tokens; see wire/users.h.
 */

/* Lists all users, unless the list is still at revision `known`: struct
 * users_reply. */
struct client_operation client_users(uint64_t known);

/* Adds, changes or removes a user: struct set_user_reply. */
struct client_operation client_set_user(enum user_action deed, uint32_t given,
					const struct user_info *user);

/* Issues, renews or cancels a token: struct set_token_reply. */
struct client_operation client_set_token(enum token_action deed,
					 const char *user, uint64_t number,
					 uint64_t life_ms);

/* The remaining lifetime of a token: struct token_reply. */
struct client_operation client_token(const char *user, uint64_t number);

/*
 * Join tokens, identities and the TLS policy.  wire/tokens.h has the replies
 * and the errors.
 */

/* `masters` is empty for their advertised addresses. */
struct client_operation client_create_token(const struct subject_info *token,
					    uint64_t ttl_ms,
					    const char *masters);
struct client_operation client_subjects(bool identities, uint64_t after);
struct client_operation client_revoke(bool identity, uint64_t id);
struct client_operation client_tls_policy(enum tls_action action);

/* The rotation of the cluster key and the CA; see wire/keys.h. */

struct client_keys {
	enum key_step step;
	uint64_t newest;
	bool perform, force;
};

/* struct keys_reply. */
struct client_operation client_keys(const struct client_keys *what);
/* For client_run_at() with any master: struct master_keys_reply. */
struct client_operation client_master_keys(void);

/*
 * Data locality for gateways; see wire/gateways.h.
 */

struct client_gateway {
	const char *address; /* of its WebHDFS server */
	const char *host;
	const char *socket; /* of the worker on the same host, if any */
	schema_str_array ips;
	uint32_t worker; /* from the reply to the last announcement */
	bool https;
	const char *name; /* as in announce_face_request; may be NULL */
	bool needs_proof; /* it does not trust a bare user name */
};

/* Registers a gateway with the master for about one second: struct
 * announce_face_reply.  Waits for a master until it is cancelled. */
struct client_operation client_announce_gateway(
	const struct client_gateway *gateway);

/* Chooses the gateway at which an HTTP client should read version `id`, or
 * write if `id` is 0: struct choose_face_reply.  `from` is that client's
 * numeric address, and `asked` is the gateway that it has contacted. */
struct client_operation client_choose_gateway(
	const struct client_gateway *asked, const char *from, uint64_t id,
	uint64_t offset);

/* The hosts that cache, or would cache, `n` blocks starting at `first`: struct
 * block_hosts_reply.  `n` is at most BLOCK_HOSTS_BLOCKS. */
struct client_operation client_block_hosts(uint64_t id, uint32_t first,
					   uint32_t n);

/*
 * Masters.
 */

/* The address of the leader: struct leader_reply. */
struct client_operation client_leader(void);

/* Lists all masters, as the answering master sees them: struct quorum_reply. */
struct client_operation client_quorum(void);

/* Adds the master running at `address` to the quorum: struct join_reply. */
struct client_operation client_add_master(uint64_t id, const char *address);

/* Removes a master from the quorum: struct remove_member_reply.  `master` is
 * its address, or its id in hexadecimal.  Fails with -ENOENT if it is not a
 * member, or -EBUSY if the remaining masters could not form a majority. */
struct client_operation client_remove_master(const char *master);

/* Transfers leadership to `master`, or to any other master if it is "": struct
 * hand_over_reply.  Fails with -ENOENT if there is no such voting member. */
struct client_operation client_hand_over(const char *master);

/* Reports the masters' format, after finalizing the upgrade if that is asked
 * for and all masters are ready: struct upgrade_reply. */
struct client_operation client_upgrade(bool finalize);

/* Removes what earlier jobs of `acached run` have left in the namespace
 * (wire/admin.h).  The reply is empty. */
struct client_operation client_reset(enum reset_step step);

/* Takes a checkpoint for a backup: struct backup_reply.  Fails with -EACCES
 * without the cluster key. */
struct client_operation client_backup(void);

/* Reads up to `len` bytes, at most 1 MiB, of the checkpoint with that index:
 * struct checkpoint_reply.  `to` must stay valid until the reply.  The read is
 * short only at the end.  Fails with -ENOENT if the checkpoint is gone. */
struct client_operation client_checkpoint(uint64_t index, uint64_t offset,
					  void *to, uint32_t len);

/* The status of the cluster: struct report_reply. */
struct client_operation client_report(void);
/* The same without the workers and the warnings, for the verdict. */
struct client_operation client_health(void);
/* Removes a worker that is not live: struct decommission_reply. */
struct client_operation client_remove_worker(uint32_t worker);

/* The journal entries after index `after`, as JSON: struct journal_dump_reply.
 */
struct client_operation client_journal(uint64_t after);

/* Compares the namespaces of all masters: struct compare_reply. */
struct client_operation client_compare_masters(void);

/* Checks the namespace and the checkpoints on disk: struct fsck_tree_reply. */
struct client_operation client_fsck_tree(void);

/*
 * Operations that every process serves.  client_run() sends them to the leader.
 */

/* The process's metrics in Prometheus format: struct metrics_reply. */
struct client_operation client_metrics(void);

/* The log levels: struct log_level_reply.  If `level` is not NULL, first sets
 * it for `module`, or for all modules if `module` is NULL. */
struct client_operation client_log_level(const char *module, const char *level);

/* The last `limit` log lines, or all buffered lines if `limit` is 0: struct
 * log_lines_reply. */
struct client_operation client_log_lines(uint32_t limit);

/* The process's configuration: struct settings_reply. */
struct client_operation client_settings(void);

/* Directs one of these four operations to a worker.  It times out after two
 * seconds, and fails immediately if the worker is known to be unreachable. */
struct client_operation client_of_worker(uint32_t worker,
					 struct client_operation operation);

/*
 * Private from here on.
 */

struct client_operation {
	const struct rpc_method *method;
	uint32_t worker; /* the server; 0: the leader */
	bool now;        /* fail fast if the worker does not reply */
	bool may_refer;  /* a follower may send the entries of this listing */
	bool endless;    /* wait for a master until cancelled */
	bool changes;    /* a mutation: the request starts with its origin */
	void *data;      /* buffer for the reply's raw payload, or NULL */
	size_t data_len;
	union {
		struct origin origin;
		struct activity_request activity;
		struct add_job_paths_request add_job_paths;
		struct announce_face_request announce_face;
		struct backup_request backup;
		struct block_hosts_request block_hosts;
		struct busiest_request busiest;
		struct worker_probe_request worker_probe;
		struct cancel_job_request cancel_job;
		struct check_request check;
		struct checkpoint_request checkpoint;
		struct choose_face_request choose_face;
		struct compare_request compare;
		struct create_request create;
		struct create_token_request create_token;
		struct decommission_request decommission;
		struct explain_request explain;
		struct file_request file;
		struct free_request free;
		struct fsck_store_request fsck_store;
		struct fsck_tree_request fsck_tree;
		struct getattr_request getattr;
		struct hand_over_request hand_over;
		struct upgrade_request upgrade;
		struct holdings_request holdings;
		struct job_found_request job_found;
		struct jobs_request jobs;
		struct join_request join;
		struct journal_dump_request journal_dump;
		struct leader_request leader;
		struct list_request list;
		struct log_level_request log_level;
		struct log_lines_request log_lines;
		struct lookup_request lookup;
		struct metrics_request metrics;
		struct mount_request mount;
		struct mounts_request mounts;
		struct paths_request paths;
		struct persist_request persist;
		struct space_request space;
		struct unstored_request unstored;
		struct recover_request recover;
		struct plan_write_request plan_write;
		struct probe_request probe;
		struct quorum_request quorum;
		struct renew_locks_request renew_locks;
		struct remove_member_request remove_member;
		struct remove_request remove;
		struct rename_request rename;
		struct renew_request renew;
		struct replication_request replication;
		struct report_request report;
		struct reset_request reset;
		struct revoke_request revoke;
		struct scan_request scan;
		struct scrub_request scrub;
		struct leader_work_request leader_work;
		struct worker_work_request worker_work;
		struct set_attr_request set_attr;
		struct set_locks_request set_locks;
		struct set_rule_request set_rule;
		struct set_token_request set_token;
		struct set_user_request set_user;
		struct find_object_request find_object;
		struct outdate_objects_request outdate_objects;
		struct report_claim_request report_claim;
		struct link_request link;
		struct set_xattr_request set_xattr;
		struct settings_request settings;
		struct stale_request stale;
		struct stat_request stat;
		struct subjects_request subjects;
		struct submit_job_request submit_job;
		struct unmount_request unmount;
		struct test_lock_request test_lock;
		struct tls_policy_request tls_policy;
		struct keys_request keys;
		struct master_keys_request master_keys;
		struct token_request token;
		struct update_mount_request update_mount;
		struct usage_request usage;
		struct users_request users;
		struct worker_report_request worker_report;
		struct workers_request workers;
		struct xattrs_request xattrs;
	} request;
};
