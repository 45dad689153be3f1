/*
 * What can be asked of a cluster, in words of files.
 *
 * An operation is a value.  One function for each makes it, and client_run()
 * runs it:
 *
 *     client_run(c, &call, client_stat("/data/a", false), on_stat);
 *
 * The reply that `on_stat` gets is the struct of wire/messages.h that the
 * function's comment names.  Strings and arrays in the arguments must live
 * until client_run() returns, not longer.
 *
 * Every operation can end with -ETIMEDOUT, if who should answer was missing for
 * as long as the client waits, with -ECANCELED, and with -EACCES, if the
 * cluster refuses us.  What concerns a path ends with the codes of
 * doc/errors.md, which are those of open(2): -ENOENT, -ENOTDIR and so on.
 */
#pragma once

#include "client/client.h"
#include "wire/copy_job.h"

struct client_operation;

/* `done` comes once, and never before this returns.  `call` is the caller's
 * memory until then; client_cancel() ends it early.  What changes the tree is
 * applied once for each run, however often it has to be sent. */
void client_run(struct client *c, struct cluster_call *call,
		struct client_operation operation, cluster_done_fn done);

/* A process that is asked by its address, as part of no cluster. */
struct client_process {
	struct loop *loop;
	const struct rpc_identity *identity; /* its key must stay */
	const char *address;
	uint64_t answer_ms; /* then it ends with -ETIMEDOUT */
};

/* Asks that process, once, whoever the operation is for otherwise.  Not for
 * changes of the tree, and not to be cancelled. */
void client_run_at(const struct client_process *process,
		   struct cluster_call *call, struct client_operation operation,
		   cluster_done_fn done);

/*
 * Names and attributes.  Ids are those of versions (wire/messages.h): -ESTALE
 * if that version is no more.  `session` is that of client/leases.h for who
 * keeps the answer, else 0.
 */

/* What is at a path: struct stat_reply.  `refresh`: under-storage is asked
 * first, else only for what is not known. */
struct client_operation client_stat(const char *path, bool refresh);

/* The attributes of a version: struct getattr_reply. */
struct client_operation client_getattr(uint64_t id, uint64_t session);

/* A name in a directory: struct lookup_reply, with up to `next` of the names
 * that are known to be behind it; if there is none, -ENOENT or, for a session,
 * an id of 0. */
struct client_operation client_lookup(uint64_t directory, const char *name,
				      size_t len, uint32_t next,
				      uint64_t session);

/* A lookup or stat of a name that the caller may be about to make.  While the
 * storage is down, it does not wait: a lookup is answered as `unchecked`, a
 * stat with -ENOENT.  `type` is the caller's own write type, or
 * WRITE_INHERITED. */
struct client_operation client_lookup_to_write(struct client_operation lookup,
					       enum write_type type);
struct client_operation client_stat_to_write(const char *path);

/* Which entries a listing has. */
enum client_entries {
	CLIENT_ENTRIES_ALL,       /* under-storage is asked if need be */
	CLIENT_ENTRIES_REFRESHED, /* under-storage is asked again */
	CLIENT_ENTRIES_KNOWN,     /* under-storage is not asked */
};

struct client_list {
	uint64_t id; /* of the directory; 0: `path` says which */
	const char *path;
	uint64_t after; /* the id of the entry before; 0: from the first */
	/* The name that it had, by which the place is found even if it was
	 * renamed; NULL: not known.  With an `after` of 0 a listing begins
	 * behind this name, which need not be there. */
	const char *after_name;
	uint32_t limit; /* entries of a page; 0: 1,000, which is the most */
	enum client_entries entries;
	bool rules;  /* the reply has them of each entry */
	bool writer; /* as in LIST_REQUEST */
	uint64_t session;
};

/* A page of a directory, in the master's order: struct list_reply.  If it says
 * that there is `more`, the next page is after its last entry.  -ENOTDIR for a
 * file. */
struct client_operation client_list(const struct client_list *l);

/* Where a file lies in under-storage: struct file_reply, of whose `file` the
 * number of the mount and the path in it are meant.  The number is 0 for what
 * exists in the cache only.  -EISDIR for a directory. */
struct client_operation client_locate(uint64_t id);

/* Where files lie in the namespace, 1,000 at most: struct paths_reply.  Of a
 * version that is no more the path is empty. */
struct client_operation client_paths(const uint64_t *ids, size_t n);

/* What a directory, or a file, is in under-storage and is known to be
 * otherwise: struct check_reply.  Nothing is learned by it. */
struct client_operation client_check(const char *path);

/*
 * Entries that exist in the cache only: what lies in no mount.  -EROFS: it is a
 * storage's.  -EBUSY: it is the root, or leads to a mount.  Else they fail as
 * the file system's calls: mkdir(2), rename(2) and so on.
 */

/* `path` from a directory on, as openat(2) has it; "": that entry itself. */
struct client_at {
	uint64_t directory; /* the root is 1 */
	const char *path;
};

struct client_create {
	struct client_at at;
	uint32_t mode; /* with type bits */
	uint32_t uid, gid;
	/* Directories that lack on the way are made too, and a directory that
	 * is there already is no error. */
	bool parents;
	const char *target; /* of a link */
	bool writing;       /* a writer will commit its first version */
	uint32_t umask;
	/* A file does not replace one that others have put into the storage. */
	bool exclusive;
};

/* Makes a directory or an empty file: struct create_reply. */
struct client_operation client_create(const struct client_create *c);

enum client_rename {
	CLIENT_RENAME_OVER, /* a file that is there, or an empty directory */
	CLIENT_RENAME_KEEP, /* -EEXIST: something is there */
	CLIENT_RENAME_INTO, /* the same, but a directory gets it into itself */
	CLIENT_RENAME_EXCHANGE, /* the two change places */
};

/* Moves an entry, which keeps its id: struct rename_reply. */
struct client_operation client_rename(struct client_at from,
				      struct client_at to,
				      enum client_rename how);

/* The same over the version `id` and no other: ERR_CHANGED. */
struct client_operation client_rename_over_version(struct client_at from,
						   struct client_at to,
						   uint64_t id);
/* The caller of `rename` waits for the storage if the reply is `unconfirmed`
 * (client/storage_wait.h).  `type` may be WRITE_INHERITED. */
struct client_operation client_rename_confirmed(struct client_operation rename,
						enum write_type type);

/* Removes an entry, with REMOVE_ALL all below it too: struct remove_reply. */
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

/* Takes an entry and all below it out of the namespace, and leaves its storage
 * as it is: struct remove_reply. */
struct client_operation client_remove_cached(struct client_at at);

/* Removes a file or a link if it is still the version `id`, else ERR_CHANGED:
 * struct remove_reply. */
struct client_operation client_remove_version(struct client_at at, uint64_t id);

/* Gives a file a further name, as link(2) does: struct link_reply.  `type` is
 * that of the new name, and may be WRITE_INHERITED. */
struct client_operation client_link(struct client_at from, struct client_at to,
				    enum write_type type);

/* Sets or removes an extended attribute: struct set_xattr_reply. */
struct client_operation client_set_xattr(struct client_at at,
					 struct xattr xattr,
					 enum xattr_how how);
/* All that an entry has: struct xattrs_reply. */
struct client_operation client_xattrs(uint64_t ino);

/* What client/writer.h needs to write a file: struct plan_write_reply. */
struct client_operation client_plan_write(uint64_t ino);

/* Waits a second at most for the storage, as wire/persist.h has it: struct
 * persist_reply. */
struct client_operation client_persist(struct client_at at, bool all,
				       uint64_t since);
/* What the storage lacks below an entry and will not get by waiting: struct
 * unstored_reply. */
struct client_operation client_unstored(uint64_t ino);
/* The cache space for a writer of this client below an entry: struct
 * space_reply. */
struct client_operation client_space(const struct client *c, uint64_t ino);

/* One of the changes above, by who holds the leases of `session` and ends them
 * by the reply's `applied`.  Runs with the same `origin` are applied once, in
 * whichever process; with a client of 0 each run has its own. */
struct client_operation client_change_as(struct client_operation change,
					 uint64_t session,
					 struct origin origin);

/*
 * What is said of data.
 */

struct client_rule {
	const char *path;
	unsigned given;     /* GIVEN_PIN | ...: what of `rules` counts */
	struct rules rules; /* zeros take back what was said */
	uint64_t ttl_ms;    /* from now on, in place of rules.ttl_end_ms */
};

/* Says it of a path and all that lies below it, now and later: struct
 * set_rule_reply, with the rules that hold there then. */
struct client_operation client_set_rule(const struct client_rule *r);

/*
 * Mounts.
 */

/* All of them: struct mounts_reply, without the secrets of their options. */
struct client_operation client_mounts(void);

struct client_mount {
	const char *path, *uri;
	schema_mount_option_array options; /* secrets are sealed */
	uint32_t uid, gid;                 /* who owns its files */
	uint32_t umask;                    /* the permissions that they lack */
	bool unchecked; /* else one key is listed first, which must succeed */
};

/* Mounts, or updates the options if that URI is mounted there already: struct
 * mount_reply.  -EBUSY: another one is mounted there. */
struct client_operation client_mount(const struct client_mount *m);

enum client_given { CLIENT_UID = 1, CLIENT_GID = 2, CLIENT_UMASK = 4 };

struct client_mount_update {
	const char *path;
	schema_mount_option_array options; /* to be set; secrets are sealed */
	schema_str_array unset;            /* names of options that go */
	bool replace;                      /* all others go too */
	unsigned given; /* CLIENT_UID | ...: which of these are set */
	uint32_t uid, gid, umask;
	bool unchecked; /* as of a mount */
};

/* Changes options of what is mounted at a path: struct update_mount_reply. */
struct client_operation client_update_mount(
	const struct client_mount_update *u);

/* No reply to speak of.  -EINVAL: nothing is mounted there; -EBUSY: there are
 * mounts below it; -EINPROGRESS: its storage lacks changes. */
struct client_operation client_unmount(const char *path);
/* The same, and those changes are given up. */
struct client_operation client_unmount_by_force(const char *path);

/* Whether the under-storage of a mount answers right now; its error if not. */
struct client_operation client_probe(uint32_t mount);
/* The same for one worker: struct worker_probe_reply. */
struct client_operation client_worker_probe(uint32_t worker, uint32_t mount);

/*
 * Jobs.
 */

struct client_load {
	const char *path; /* all below it is loaded */
	/* If there are any, they are loaded instead, and `path` is but a name
	 * for them.  512 KiB at most. */
	schema_bytes_array paths;
	bool verify; /* what was loaded is read again and compared */
	struct load_options how;
};

/* Begins to load files into the workers' caches: struct submit_job_reply.
 * -EINVAL: it cannot go like that. */
struct client_operation client_load(const struct client_load *l);

/* Begins to load names and attributes from under-storage, of a directory or
 * all below it: struct submit_job_reply. */
struct client_operation client_load_metadata(const char *path, bool recursive);

struct client_copy {
	const char *from, *to; /* `to` is the copy itself */
	enum write_type type;
	bool replace; /* files that are there */
	bool move;    /* each source goes when its copy is safe */

	/* private */
	schema_bytes words[COPY_JOB_WORDS];
};

/* Begins to have workers copy a file or a tree: struct submit_job_reply.  `c`
 * lives as long as its strings.  -EINVAL: the one lies in the other. */
struct client_operation client_copy(struct client_copy *c);

/* How one job goes, or each if `id` is 0: struct jobs_reply.  -ENOENT: that one
 * is not known, or not any more. */
struct client_operation client_jobs(uint64_t id);

/* What a job of client_load_metadata() has found that was not known so: struct
 * job_found_reply.  -ENOENT: that is forgotten. */
struct client_operation client_job_found(uint64_t id);

/* No reply to speak of.  -ENOENT: no such job runs. */
struct client_operation client_cancel_job(uint64_t id);

/*
 * Workers and their caches.
 */

/* All workers, those that are lost too: struct workers_reply. */
struct client_operation client_workers(void);

/* Drops what is cached below a path: struct free_reply.  -EBUSY: some of it is
 * pinned, and `force` was not given. */
struct client_operation client_free_cached(const char *path, bool force);

/* What a worker has of a file: struct explain_reply.  `now`: fails after two
 * seconds without an answer, and at once if the worker is known to be away. */
struct client_operation client_explain(uint32_t worker, uint64_t id, bool now);

/* A page of the old versions that a worker will drop: struct stale_reply.  It
 * keeps those `in_use`.  Fails soon if the worker is away. */
struct client_operation client_stale(uint32_t worker, uint64_t from,
				     const uint64_t *in_use, size_t n);

/* What a worker says of itself: struct worker_report_reply. */
struct client_operation client_worker_report(uint32_t worker);

/* The files that were opened most in the last `last_ms`, `limit` of them and
 * 1,000 at most: struct busiest_reply. */
struct client_operation client_busiest(uint32_t worker, uint64_t last_ms,
				       uint32_t limit);

/* Takes a worker out of what is cached, or `back`: struct decommission_reply.
 */
struct client_operation client_decommission(uint32_t worker, bool back);
/* What copies are missing: struct replication_reply. */
struct client_operation client_replication(void);
/* The same, after blocks are moved to their homes, so many bytes a second, or
 * 0: no more. */
struct client_operation client_rebalance(uint64_t rate);

/* How comparing what is cached with its checksums goes: struct scrub_reply.
 * `start`: it is begun first where it is not under way, at `rate` bytes a
 * second for each directory, or, if that is 0, as configured. */
struct client_operation client_scrub(uint32_t worker, bool start,
				     uint64_t rate);

/* Compares a worker's index with its files, and lists these: struct
 * fsck_store_reply.  `at` is 0, and then `next` of the reply before, which only
 * goes on with the list. */
struct client_operation client_fsck_store(uint32_t worker, uint64_t at);

/* What the master thinks that a worker holds: struct holdings_reply with `ids`.
 * `at` is 0, and then `next` of the reply before. */
struct client_operation client_holdings(uint32_t worker, uint64_t at);

/* What of these files, which a worker holds, the master thinks otherwise:
 * struct holdings_reply with `gone` and `untold`. */
struct client_operation client_compare_holdings(uint32_t worker,
						const uint64_t *ids, size_t n);

/*
 * Users of the faces and their tokens, as wire/users.h tells it.
 */

/* All of them, unless their change is `known`: struct users_reply. */
struct client_operation client_users(uint64_t known);

/* Adds, changes or removes one: struct set_user_reply. */
struct client_operation client_set_user(enum user_deed deed, uint32_t given,
					const struct user_info *user);

/* Issues, renews or cancels a token: struct set_token_reply. */
struct client_operation client_set_token(enum token_deed deed, const char *user,
					 uint64_t number, uint64_t life_ms);

/* How long it still lasts: struct token_reply. */
struct client_operation client_token(const char *user, uint64_t number);

/*
 * Locality, as wire/gateways.h has it.
 */

struct client_gateway {
	const char *address; /* where it serves WebHDFS */
	const char *host;
	const char *socket; /* of the worker that may be beside it */
	schema_str_array ips;
	uint32_t worker; /* as the last announcement was answered */
};

/* Keeps a face known for a second: struct announce_face_reply.  It waits for a
 * master until it is cancelled. */
struct client_operation client_announce_gateway(
	const struct client_gateway *face);

/* Where a client that has come from the numeric address `from` to a face shall
 * read a version, or write if `id` is 0: struct choose_face_reply. */
struct client_operation client_choose_gateway(
	const struct client_gateway *asked, const char *from, uint64_t id,
	uint64_t offset);

/* Who has `n` blocks from `first` on, BLOCK_HOSTS_BLOCKS at most, or will cache
 * them: struct block_hosts_reply. */
struct client_operation client_block_hosts(uint64_t id, uint32_t first,
					   uint32_t n);

/*
 * The master itself.
 */

/* The address of the master that leads: struct leader_reply. */
struct client_operation client_leader(void);

/* All masters, as the one that is asked knows them: struct quorum_reply. */
struct client_operation client_quorum(void);

/* A master that runs at an address becomes a member: struct join_reply. */
struct client_operation client_add_master(uint64_t id, const char *address);

/* `master`: its address, or its id in hexadecimal.  It is a member no more:
 * struct remove_member_reply.  -ENOENT: it was none; -EBUSY: those that would
 * be left could not go on. */
struct client_operation client_remove_master(const char *master);

/* That master leads from now on, or any other if it is "": struct
 * hand_over_reply.  -ENOENT: there is none that votes. */
struct client_operation client_hand_over(const char *master);

/* Reports the masters' format, after finalizing the upgrade if that is asked
 * for and all masters are ready: struct upgrade_reply. */
struct client_operation client_upgrade(bool finalize);

/* Takes a checkpoint, of which a backup is made: struct backup_reply.  -EACCES
 * without the cluster key. */
struct client_operation client_backup(void);

/* Bytes of that checkpoint, by its index: struct checkpoint_reply, and up to
 * `len` in `to`, which must stay until the answer is there; fewer only at the
 * end, and 1 MiB at most.  -ENOENT: it is there no more. */
struct client_operation client_checkpoint(uint64_t index, uint64_t offset,
					  void *to, uint32_t len);

/* What it says of the cluster: struct report_reply. */
struct client_operation client_report(void);

/* Entries of the journal behind number `after`, as JSON: struct
 * journal_dump_reply. */
struct client_operation client_journal(uint64_t after);

/* Compares the trees of all masters: struct compare_reply. */
struct client_operation client_compare_masters(void);

/* Checks the tree and the checkpoints on disk: struct fsck_tree_reply. */
struct client_operation client_fsck_tree(void);

/*
 * Any process; client_run() asks the master.
 */

/* What it has counted, as Prometheus has it: struct metrics_reply. */
struct client_operation client_metrics(void);

/* What it logs: struct log_level_reply.  `level` is set first unless it is
 * NULL, of one module, or of all if that is NULL. */
struct client_operation client_log_level(const char *module, const char *level);

/* The last `limit` lines of its log, or with 0 all that it has kept: struct
 * log_lines_reply.  -EACCES without the cluster key. */
struct client_operation client_log_lines(uint32_t limit);

/* Its configuration: struct settings_reply.  -EACCES without the cluster key.
 */
struct client_operation client_settings(void);

/* One of these four, asked of a worker.  It fails after two seconds without an
 * answer, and at once if the worker is known to be away. */
struct client_operation client_of_worker(uint32_t worker,
					 struct client_operation operation);

/*
 * Private from here on.
 */

struct client_operation {
	const struct rpc_method *method;
	uint32_t worker; /* who is asked; 0: the master */
	bool now;        /* a worker that does not answer at once fails it */
	bool endless;    /* it waits for a master until it is cancelled */
	bool changes;    /* the tree: the request begins with its origin */
	void *data;      /* where raw bytes of the answer go; or NULL */
	size_t data_len;
	union {
		struct origin origin;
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
		struct scrub_request scrub;
		struct set_attr_request set_attr;
		struct set_locks_request set_locks;
		struct set_rule_request set_rule;
		struct set_token_request set_token;
		struct set_user_request set_user;
		struct link_request link;
		struct set_xattr_request set_xattr;
		struct settings_request settings;
		struct stale_request stale;
		struct stat_request stat;
		struct submit_job_request submit_job;
		struct unmount_request unmount;
		struct test_lock_request test_lock;
		struct token_request token;
		struct update_mount_request update_mount;
		struct users_request users;
		struct worker_report_request worker_report;
		struct workers_request workers;
		struct xattrs_request xattrs;
	} request;
};
