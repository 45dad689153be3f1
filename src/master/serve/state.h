/* What the handlers of the master share.  Private to master/. */
#pragma once

#include "master/journal/journal.h"
#include "master/metadata/resolve.h"
#include "master/quorum/join.h"
#include "master/quorum/peers.h"
#include "master/serve/compare.h"
#include "master/serve/lease.h"
#include "master/serve/master.h"
#include "master/serve/term.h"
#include "master/serve/transfer.h"

#define REPLY_BYTES ((size_t)512 << 10) /* that a long list may take */
#define LISTEN_MAX  16

struct master {
	struct master_options o;
	struct rpc_identity identity;
	struct journal *journal;
	struct peers *peers;
	struct transfer transfer; /* of a checkpoint to here */
	struct join join;
	struct compare compare;    /* of the masters' trees */
	struct rpc_server *server; /* NULL once its last call is answered */
	char addresses[LISTEN_MAX][300];
	unsigned n_addresses;
	struct lease lease;
	struct reports reports; /* of the workers */
	struct change_log changes;
	struct ended_log ended;
	struct command_times times;
	struct term *term; /* NULL: another master leads, or nobody */
	char *leader;      /* where that other is reached; NULL: not known */
	uint64_t started_ms;
	char *block_size_warning; /* or NULL */
	bool fscking;             /* a check of the tree is under way */
	bool removing;            /* a member: one at a time */
	struct list leader_waits; /* calls, of serve_quorum.c */

	/* private to master.c */
	struct list past; /* terms that wait for answers */
	struct timer look;
	uint64_t installs; /* trees that came from another master */
	bool serves;       /* it leads or follows, or did */
	bool removed;      /* by the leader, as that has said */
	bool join_heard;   /* from the masters that it joins */
	bool told;         /* ready() has come */
	struct err err;
	struct task failed;
	uint64_t idle_until_ms;
	struct journal_heir heir; /* before this one stops */
	void (*stopped)(void *owner, bool clean);
	void *stopped_owner;
};

/* The handlers, by topic.  `role` is the term, where a leader answers. */
void serve_lookup(void *role, struct rpc_call *call, const void *req);
void serve_getattr(void *role, struct rpc_call *call, const void *req);
void serve_stat(void *role, struct rpc_call *call, const void *req);
void serve_list(void *role, struct rpc_call *call, const void *req);
void serve_file(void *role, struct rpc_call *call, const void *req);
void serve_probe(void *role, struct rpc_call *call, const void *req);
void serve_check(void *role, struct rpc_call *call, const void *req);
void serve_paths(void *role, struct rpc_call *call, const void *req);
void serve_suspect(void *role, struct rpc_call *call, const void *req);
void serve_renew(void *role, struct rpc_call *call, const void *req);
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

void serve_register_worker(void *role, struct rpc_call *call, const void *req);
void serve_heartbeat(void *role, struct rpc_call *call, const void *req);
void serve_workers(void *role, struct rpc_call *call, const void *req);

void serve_announce_face(void *role, struct rpc_call *call, const void *req);
void serve_choose_face(void *role, struct rpc_call *call, const void *req);
void serve_block_hosts(void *role, struct rpc_call *call, const void *req);

void serve_submit_job(void *role, struct rpc_call *call, const void *req);
void serve_jobs(void *role, struct rpc_call *call, const void *req);
void serve_cancel_job(void *role, struct rpc_call *call, const void *req);
void serve_job_found(void *role, struct rpc_call *call, const void *req);
void serve_free(void *role, struct rpc_call *call, const void *req);

void serve_decommission(void *role, struct rpc_call *call, const void *req);
void serve_replication(void *role, struct rpc_call *call, const void *req);
void serve_spill_place(void *role, struct rpc_call *call, const void *request);
void serve_spill_state(void *role, struct rpc_call *call, const void *request);
void serve_keep(void *role, struct rpc_call *call, const void *req);
void serve_draft_mounts(void *role, struct rpc_call *call, const void *request);
void serve_space(void *role, struct rpc_call *call, const void *request);

void serve_holdings(void *role, struct rpc_call *call, const void *req);

void serve_report(void *role, struct rpc_call *call, const void *req);
void serve_journal_dump(void *role, struct rpc_call *call, const void *req);
void serve_fsck_tree(void *role, struct rpc_call *call, const void *req);

void serve_backup(void *role, struct rpc_call *call, const void *req);
void serve_digest(void *role, struct rpc_call *call, const void *req);
void serve_compare(void *role, struct rpc_call *call, const void *req);

void serve_join(void *role, struct rpc_call *call, const void *req);
void serve_remove_member(void *role, struct rpc_call *call, const void *req);
void serve_hand_over(void *role, struct rpc_call *call, const void *req);
void serve_upgrade(void *role, struct rpc_call *call, const void *req);

/* These answer on every master, which is their `role`. */
void serve_leader(void *role, struct rpc_call *call, const void *req);
void serve_raft(void *role, struct rpc_call *call, const void *req);
void serve_checkpoint(void *role, struct rpc_call *call, const void *req);
void serve_quorum(void *role, struct rpc_call *call, const void *req);
void serve_holds(void *role, struct rpc_call *call, const void *req);

/* Another master leads, or this one does, or stops: who waits for that is told.
 */
void quorum_changed(struct master *m);

/* Only masters that hold the cluster's key may ask; else it is refused. */
bool is_for_masters(struct rpc_call *call);
/* Who does not hold it is refused. */
bool proves_key(struct rpc_call *call);

/* By the leader: a sentence for each master that is not as it should be; how
 * many. */
#define QUORUM_WARNING 300
unsigned quorum_warnings(const struct master *m, char (*texts)[QUORUM_WARNING],
			 unsigned max);

/* Where a member is reached; "": not known. */
const char *member_address(const struct master *m,
			   const struct journal_member *member);
/* Whether it has said something lately. */
bool member_answers(const struct master *m,
		    const struct journal_member *member);

/* Tells the caller who leads. */
void master_refuse(const struct master *m, struct rpc_call *call);

/* Where others reach this master; "": only on this machine. */
const char *own_address(const struct master *m);

/* Begins to wait for the workers; ends it, and answers who waits. */
void gather_begin(struct term *t);
void gather_end(struct term *t);
/* Whether a command has to wait for them; `handler` then gets it again. */
bool gather_defers(struct term *t, struct rpc_call *call, const void *request,
		   rpc_handler handler);

/* Good as long as `v` and `version`, in which the text of that may lie. */
struct attr attr_of(const struct term *t, const struct inode_view *v,
		    char version[VERSION_MAX]);
struct rules rules_of(const struct term *t, const struct inode_view *v);

/* Gives the session a lease on the entries of a directory, and perhaps on its
 * listing; none where each use has to ask under-storage.  The position for the
 * reply, or 0. */
uint64_t lease_on(struct term *t, uint64_t session, uint64_t dir, bool listing);

#define NEXT_MAX 32 /* entries that are told with what was asked for */

static inline size_t most_next(uint32_t wanted)
{
	return wanted < NEXT_MAX ? wanted : NEXT_MAX;
}

/* The workers as they travel; the caller frees both. */
struct worker_info *describe_workers(const struct workers *w,
				     schema_str **strings);
schema_str str_of(const char *s);
