/*
 * Declares the handlers of the master's RPC calls, and the helpers that they
 * share.  master_server.c calls them.  All run on the master's loop.
 */
#pragma once

#include <string.h>

#include "master/metadata/resolve.h"
#include "master/state/state.h"
#include "master/state/worker_wait.h"

#define REPLY_BYTES ((size_t)512 << 10) /* limit for a list in one reply */

/* Calls that only the leader serves.  `role` is the struct term. */
void serve_lookup(void *role, struct rpc_call *call, const void *req);
void serve_getattr(void *role, struct rpc_call *call, const void *req);
void serve_stat(void *role, struct rpc_call *call, const void *req);
void serve_list(void *role, struct rpc_call *call, const void *req);
void serve_file(void *role, struct rpc_call *call, const void *req);
void serve_storage_root(void *role, struct rpc_call *call, const void *request);
void serve_probe(void *role, struct rpc_call *call, const void *req);
void serve_scan(void *role, struct rpc_call *call, const void *request);
void serve_check(void *role, struct rpc_call *call, const void *req);
void serve_paths(void *role, struct rpc_call *call, const void *req);
void serve_suspect(void *role, struct rpc_call *call, const void *req);
void serve_renew(void *role, struct rpc_call *call, const void *req);
void serve_find_object(void *role, struct rpc_call *call, const void *request);
void serve_outdate_objects(void *role, struct rpc_call *call,
			   const void *request);
void serve_report_claim(void *role, struct rpc_call *call, const void *request);
void serve_join_share(void *role, struct rpc_call *call, const void *request);
void serve_share_page(void *role, struct rpc_call *call, const void *request);
void serve_look_at(void *role, struct rpc_call *call, const void *req);

void serve_mount(void *role, struct rpc_call *call, const void *req);
void serve_unmount(void *role, struct rpc_call *call, const void *req);
void serve_update_mount(void *role, struct rpc_call *call, const void *req);
void serve_mounts(void *role, struct rpc_call *call, const void *req);

void serve_create(void *role, struct rpc_call *call, const void *req);
void serve_rename(void *role, struct rpc_call *call, const void *req);
void serve_rename_if(void *role, struct rpc_call *call, const void *req);
void serve_remove(void *role, struct rpc_call *call, const void *req);
void serve_plan_write(void *role, struct rpc_call *call, const void *request);
void serve_commit(void *role, struct rpc_call *call, const void *request);
void serve_link(void *role, struct rpc_call *call, const void *request);
void serve_set_xattr(void *role, struct rpc_call *call, const void *request);
void serve_xattrs(void *role, struct rpc_call *call, const void *request);
void serve_persist(void *role, struct rpc_call *call, const void *request);
void serve_recover(void *role, struct rpc_call *call, const void *request);
void serve_unstored(void *role, struct rpc_call *call, const void *request);
void serve_flush_worker(void *role, struct rpc_call *call, const void *request);
void serve_permit(void *role, struct rpc_call *call, const void *request);
void serve_moved(void *role, struct rpc_call *call, const void *request);
void serve_set_attr(void *role, struct rpc_call *call, const void *req);

void serve_renew_locks(void *role, struct rpc_call *call, const void *req);
void serve_set_locks(void *role, struct rpc_call *call, const void *req);
void serve_test_lock(void *role, struct rpc_call *call, const void *req);

void serve_set_rule(void *role, struct rpc_call *call, const void *req);

void serve_users(void *role, struct rpc_call *call, const void *request);
void serve_set_user(void *role, struct rpc_call *call, const void *request);
void serve_set_token(void *role, struct rpc_call *call, const void *request);
void serve_token(void *role, struct rpc_call *call, const void *request);

void serve_trust(void *role, struct rpc_call *call, const void *request);
void serve_enroll(void *role, struct rpc_call *call, const void *request);
void serve_create_token(void *role, struct rpc_call *call, const void *request);
void serve_subjects(void *role, struct rpc_call *call, const void *request);
void serve_revoke(void *role, struct rpc_call *call, const void *request);
void serve_tls_policy(void *role, struct rpc_call *call, const void *request);
void serve_tickets(void *role, struct rpc_call *call, const void *request);

void serve_register_worker(void *role, struct rpc_call *call, const void *req);
void serve_heartbeat(void *role, struct rpc_call *call, const void *req);
void serve_workers(void *role, struct rpc_call *call, const void *req);

void serve_announce_face(void *role, struct rpc_call *call, const void *req);
void serve_choose_face(void *role, struct rpc_call *call, const void *req);
void serve_block_hosts(void *role, struct rpc_call *call, const void *req);

void serve_submit_job(void *role, struct rpc_call *call, const void *req);
void serve_submit_list(void *role, struct rpc_call *call, const void *req);
void serve_add_job_paths(void *role, struct rpc_call *call, const void *req);
void serve_jobs(void *role, struct rpc_call *call, const void *req);
void serve_cancel_job(void *role, struct rpc_call *call, const void *req);
void serve_job_found(void *role, struct rpc_call *call, const void *req);
void serve_free(void *role, struct rpc_call *call, const void *req);

void serve_decommission(void *role, struct rpc_call *call, const void *req);
void serve_replication(void *role, struct rpc_call *call, const void *req);
void serve_leader_work(void *role, struct rpc_call *call, const void *request);
void serve_spill_place(void *role, struct rpc_call *call, const void *request);
void serve_spill_state(void *role, struct rpc_call *call, const void *request);
void serve_keep(void *role, struct rpc_call *call, const void *req);
void serve_announce_readers(void *role, struct rpc_call *call,
			    const void *request);
void serve_first_reads(void *role, struct rpc_call *call, const void *request);
void serve_draft_mounts(void *role, struct rpc_call *call, const void *request);
void serve_keep_entries(void *role, struct rpc_call *call, const void *request);
void serve_space(void *role, struct rpc_call *call, const void *request);

void serve_holdings(void *role, struct rpc_call *call, const void *req);
void serve_usage(void *role, struct rpc_call *call, const void *request);
void serve_activity(void *role, struct rpc_call *call, const void *request);

void serve_report(void *role, struct rpc_call *call, const void *req);
void serve_journal_dump(void *role, struct rpc_call *call, const void *req);
void serve_fsck_tree(void *role, struct rpc_call *call, const void *req);

void serve_backup(void *role, struct rpc_call *call, const void *req);
void serve_digest(void *role, struct rpc_call *call, const void *req);
void serve_compare(void *role, struct rpc_call *call, const void *req);

void serve_join(void *role, struct rpc_call *call, const void *req);
void serve_remove_member(void *role, struct rpc_call *call, const void *req);
void serve_hand_over(void *role, struct rpc_call *call, const void *req);
void serve_reset(void *role, struct rpc_call *call, const void *req);
void serve_upgrade(void *role, struct rpc_call *call, const void *req);
void serve_keys(void *role, struct rpc_call *call, const void *request);

/* Calls that every master serves.  `role` is the struct master. */
void serve_leader(void *role, struct rpc_call *call, const void *req);
void serve_fitness(void *role, struct rpc_call *call, const void *req);
void serve_raft(void *role, struct rpc_call *call, const void *req);
void serve_checkpoint(void *role, struct rpc_call *call, const void *req);
void serve_quorum(void *role, struct rpc_call *call, const void *req);
void serve_holds(void *role, struct rpc_call *call, const void *req);
/* Returns true if the heartbeat's block report has to wait (report_pacer.h). */
bool heartbeat_waits(struct master *m, struct rpc_call *call,
		     const void *request, rpc_handler handler);
/* Keeps a worker live while its report waits. */
void worker_report_waits(void *master, uint32_t worker);
void serve_page(void *role, struct rpc_call *call, const void *req);
void serve_master_keys(void *role, struct rpc_call *call, const void *request);

/* Call just before a secret that a command has encrypted is journalled.  If it
 * has another key than the active one, this encrypts it again in `zone`, and
 * points `sealed` there.  Returns false if no current key decrypts it. */
bool keys_adopt_secret(const struct term *t, const char *purpose,
		       schema_str context, msgpack_zone *zone,
		       schema_bytes *sealed) MUST_CHECK;

/* Replies to the `quorum` calls that wait for a leader, if their wait is over.
 * Call it when the leader changes and when this master begins to stop. */
void quorum_changed(struct master *m);

/* Returns whether the caller is a master that holds the cluster key.  If not,
 * fails the call with -EACCES. */
bool require_master(struct rpc_call *call);
/* Likewise for any caller that holds the cluster key. */
bool require_cluster_key(struct rpc_call *call);

/* The longest time for which a new certificate can be accepted. */
uint64_t certificate_valid_ms(const struct term *t);
/* Journals which worker has registered as the caller's identity, if it has one,
 * so that a revocation can find that worker. */
void enroll_note_worker(struct term *t, const struct principal *p,
			uint32_t worker);

/* On the leader: writes a warning for each unhealthy master, up to `max`, and
 * returns their number. */
#define QUORUM_WARNING 300
unsigned quorum_warnings(const struct master *m, char (*texts)[QUORUM_WARNING],
			 unsigned max);

/* The result points into `v` and `version`, and is valid as long as both. */
struct attr attr_of(const struct term *t, const struct inode_view *v,
		    char version[VERSION_MAX]);
/* The same without the leader's knowledge of workers: it is never LOST. */
struct attr stored_attr(const struct inode_view *v, bool replaceable,
			char version[VERSION_MAX]);
struct rules rules_of(const struct term *t, const struct inode_view *v);
/* Answers a `list` call from the known entries of `dir`. */
void reply_list(struct term *t, struct rpc_call *call,
		const struct list_request *req, const struct inode_view *dir);
/* Serves one that has a `guess`. */
void serve_list_guess(struct term *t, struct rpc_call *call,
		      const struct list_request *req,
		      const struct inode_view *dir);
/* The bytes of a file that are in blocks which a live worker has entirely. */
uint64_t cached_bytes_of(const struct term *t, const struct inode_view *v);

/* Adds the leader's own counters to the activity history, and those of
 * `heartbeat` unless it is NULL. */
void activity_record(struct term *t, const struct heartbeat_request *heartbeat);

/* Like sessions_lease() and sessions_lease_entry(), but these grant no lease if
 * every access must be revalidated against the storage. */
uint64_t lease_on(struct term *t, uint64_t session, uint64_t dir,
		  enum lease_cover cover);
uint64_t lease_on_entry(struct term *t, uint64_t session,
			const struct inode_view *v);

/* Most neighbouring entries that a reply carries beside the requested one. */
#define NEXT_MAX 32

static inline size_t most_next(uint32_t wanted)
{
	return wanted < NEXT_MAX ? wanted : NEXT_MAX;
}

/* For struct journal_options; `owner` is the struct master. */
bool masters_all_know(void *owner, enum journal_type type);
bool master_is_too_old(void *owner, raft_id member);

/* Returns the workers in wire format.  The caller frees the result and
 * *strings. */
struct worker_info *describe_workers(const struct workers *w,
				     schema_str **strings);

static inline schema_str str_of(const char *s)
{
	return (schema_str){ s, s ? strlen(s) : 0 };
}

/* Compares an entry below a mount's root with the storage, and journals any
 * change.  `code` is the storage's answer. */
typedef void (*suspect_fn)(void *owner, bool changed, int code,
			   const struct err *err);
void suspect_compare(struct term *t, const struct inode_view *v,
		     suspect_fn done, void *owner);

/* Whether the call has to wait because entries of `dir` are being forgotten.
 * If the caller keeps the id of `dir`, `visitor` points to its session. */
bool serve_is_deferred(struct term *t, uint64_t dir, const uint64_t *visitor,
		       rpc_handler handler, struct rpc_call *call,
		       const void *req);
