/*
 * The roles that may make each call.  An administrator may make all of them.
 *
 * rpc/server.c checks this table before it decodes a request.  A call that has
 * no row here does not compile.
 */

#pragma once

enum {
	BY_ADMIN_ONLY = 0,
	BY_WORKER = 1,
	BY_READER = 2, /* any client or user */
	BY_WRITER = 4, /* a client or user that is not read-only */
	BY_ENROLLING = 8,
	BY_GATEWAY = 16, /* a worker's host that may also run the gateways */
	BY_ANYONE = BY_WORKER | BY_READER | BY_ENROLLING,
};

/* Calls of the gateway of `acached run --s3`. */
#define CALL_ACCESS_find_object     BY_ADMIN_ONLY
#define CALL_ACCESS_outdate_objects BY_ADMIN_ONLY
#define CALL_ACCESS_report_claim    BY_ADMIN_ONLY
#define CALL_ACCESS_fill            BY_ADMIN_ONLY

/* Calls to a master that administer the cluster. */
#define CALL_ACCESS_mount         BY_ADMIN_ONLY
#define CALL_ACCESS_unmount       BY_ADMIN_ONLY
#define CALL_ACCESS_update_mount  BY_ADMIN_ONLY
#define CALL_ACCESS_probe         BY_ADMIN_ONLY
#define CALL_ACCESS_scan          BY_ADMIN_ONLY
#define CALL_ACCESS_journal_dump  BY_ADMIN_ONLY
#define CALL_ACCESS_fsck_tree     BY_ADMIN_ONLY
#define CALL_ACCESS_holdings      BY_ADMIN_ONLY
#define CALL_ACCESS_join          BY_ADMIN_ONLY
#define CALL_ACCESS_remove_member BY_ADMIN_ONLY
#define CALL_ACCESS_hand_over     BY_ADMIN_ONLY
#define CALL_ACCESS_backup        BY_ADMIN_ONLY
#define CALL_ACCESS_digest        BY_ADMIN_ONLY
#define CALL_ACCESS_compare       BY_ADMIN_ONLY
#define CALL_ACCESS_look_at       BY_ADMIN_ONLY
#define CALL_ACCESS_decommission  BY_ADMIN_ONLY
#define CALL_ACCESS_replication   BY_ADMIN_ONLY
#define CALL_ACCESS_upgrade       BY_ADMIN_ONLY
#define CALL_ACCESS_reset         BY_ADMIN_ONLY
#define CALL_ACCESS_set_user      BY_ADMIN_ONLY
#define CALL_ACCESS_create_token  BY_ADMIN_ONLY
#define CALL_ACCESS_subjects      BY_ADMIN_ONLY
#define CALL_ACCESS_revoke        BY_ADMIN_ONLY
#define CALL_ACCESS_tls_policy    BY_ADMIN_ONLY
#define CALL_ACCESS_keys          BY_ADMIN_ONLY
#define CALL_ACCESS_master_keys   BY_ADMIN_ONLY
#define CALL_ACCESS_raft          BY_ADMIN_ONLY
#define CALL_ACCESS_fitness       BY_ADMIN_ONLY
#define CALL_ACCESS_checkpoint    BY_ADMIN_ONLY

/* Likewise; for the memory limit. */
#define CALL_ACCESS_keep_entries BY_READER

/* Calls by which a process finds the cluster and gets its credential. */
#define CALL_ACCESS_leader  BY_ANYONE
#define CALL_ACCESS_quorum  BY_ANYONE
#define CALL_ACCESS_enroll  BY_ANYONE
#define CALL_ACCESS_trust   (BY_WORKER | BY_READER)
#define CALL_ACCESS_workers (BY_WORKER | BY_READER)

/* Calls to a master by workers. */
#define CALL_ACCESS_register_worker  BY_WORKER
#define CALL_ACCESS_heartbeat        BY_WORKER
#define CALL_ACCESS_holds            BY_WORKER
#define CALL_ACCESS_suspect          BY_WORKER
#define CALL_ACCESS_permit           BY_WORKER
#define CALL_ACCESS_moved            BY_WORKER
#define CALL_ACCESS_flush_worker     BY_WORKER
#define CALL_ACCESS_keep             BY_WORKER
#define CALL_ACCESS_draft_mounts     BY_WORKER
#define CALL_ACCESS_announce_readers BY_WORKER
#define CALL_ACCESS_first_reads      BY_WORKER
#define CALL_ACCESS_storage_root     BY_WORKER
#define CALL_ACCESS_spill_place      BY_WORKER
#define CALL_ACCESS_spill_state      BY_WORKER

/* Calls to a master by the gateways and the web UI. */
#define CALL_ACCESS_users         BY_GATEWAY
#define CALL_ACCESS_set_token     BY_GATEWAY
#define CALL_ACCESS_token         BY_GATEWAY
#define CALL_ACCESS_announce_face BY_GATEWAY
#define CALL_ACCESS_choose_face   BY_GATEWAY
#define CALL_ACCESS_block_hosts   BY_GATEWAY
#define CALL_ACCESS_usage         BY_GATEWAY
#define CALL_ACCESS_activity      BY_GATEWAY

/* Calls to a master by clients and users.  Each also needs a rule in
 * master/access, which checks the paths and ids. */
#define CALL_ACCESS_check         BY_READER
#define CALL_ACCESS_set_rule      BY_READER
#define CALL_ACCESS_file          (BY_WORKER | BY_READER)
#define CALL_ACCESS_mounts        (BY_WORKER | BY_READER)
#define CALL_ACCESS_report        (BY_WORKER | BY_READER)
#define CALL_ACCESS_lookup        BY_READER
#define CALL_ACCESS_getattr       BY_READER
#define CALL_ACCESS_stat          BY_READER
#define CALL_ACCESS_list          BY_READER
#define CALL_ACCESS_page          BY_READER
#define CALL_ACCESS_paths         BY_READER
#define CALL_ACCESS_renew         BY_READER
#define CALL_ACCESS_xattrs        BY_READER
#define CALL_ACCESS_space         BY_READER
#define CALL_ACCESS_unstored      BY_READER
#define CALL_ACCESS_recover       BY_WRITER
#define CALL_ACCESS_tickets       BY_READER
#define CALL_ACCESS_renew_locks   BY_READER
#define CALL_ACCESS_set_locks     BY_READER
#define CALL_ACCESS_test_lock     BY_READER
#define CALL_ACCESS_submit_job    BY_READER
#define CALL_ACCESS_submit_list   BY_READER
#define CALL_ACCESS_add_job_paths BY_READER
#define CALL_ACCESS_jobs          BY_READER
#define CALL_ACCESS_cancel_job    BY_READER
#define CALL_ACCESS_job_found     BY_READER
#define CALL_ACCESS_free          BY_READER
#define CALL_ACCESS_create        BY_WRITER
#define CALL_ACCESS_rename        BY_WRITER
#define CALL_ACCESS_rename_if     BY_WRITER
#define CALL_ACCESS_link          BY_WRITER
#define CALL_ACCESS_remove        BY_WRITER
#define CALL_ACCESS_set_attr      BY_WRITER
#define CALL_ACCESS_set_xattr     BY_WRITER
#define CALL_ACCESS_plan_write    BY_READER
#define CALL_ACCESS_commit        BY_WRITER
#define CALL_ACCESS_persist       BY_READER

/* Calls to a worker by masters and administrators. */
#define CALL_ACCESS_load             BY_ADMIN_ONLY
#define CALL_ACCESS_load_files       BY_ADMIN_ONLY
#define CALL_ACCESS_preload_files    BY_ADMIN_ONLY
#define CALL_ACCESS_drop             BY_ADMIN_ONLY
#define CALL_ACCESS_scrub            BY_ADMIN_ONLY
#define CALL_ACCESS_fsck_store       BY_ADMIN_ONLY
#define CALL_ACCESS_heed             BY_ADMIN_ONLY
#define CALL_ACCESS_worker_probe     BY_ADMIN_ONLY
#define CALL_ACCESS_carry_out        BY_ADMIN_ONLY
#define CALL_ACCESS_carry_out_if     BY_ADMIN_ONLY
#define CALL_ACCESS_carry_out_links  BY_ADMIN_ONLY
#define CALL_ACCESS_carry_out_staged BY_ADMIN_ONLY
#define CALL_ACCESS_carry_out_seen   BY_ADMIN_ONLY
#define CALL_ACCESS_drafts_spare     BY_ADMIN_ONLY
#define CALL_ACCESS_drafts_lacking   BY_ADMIN_ONLY
#define CALL_ACCESS_readers          BY_ADMIN_ONLY

/* Calls to a worker by other workers, clients and users.  Those of clients and
 * users also need a rule in worker/guard.c. */
#define CALL_ACCESS_open        (BY_WORKER | BY_READER)
#define CALL_ACCESS_read        (BY_WORKER | BY_READER)
#define CALL_ACCESS_known_set   (BY_WORKER | BY_READER)
#define CALL_ACCESS_fetch_ahead (BY_WORKER | BY_READER)
#define CALL_ACCESS_copy        BY_WORKER
#define CALL_ACCESS_busy        BY_WORKER
#define CALL_ACCESS_draft_read  (BY_WORKER | BY_WRITER)
#define CALL_ACCESS_release     BY_READER
#define CALL_ACCESS_explain     BY_READER
#define CALL_ACCESS_stale       BY_READER
#define CALL_ACCESS_draft_write BY_WRITER
#define CALL_ACCESS_draft_edits BY_WRITER
#define CALL_ACCESS_draft_use   BY_WRITER
#define CALL_ACCESS_draft_copy  BY_WRITER

/* Calls to a worker by the gateways and the web UI. */
#define CALL_ACCESS_worker_report BY_GATEWAY
#define CALL_ACCESS_busiest       BY_GATEWAY
#define CALL_ACCESS_draft_join    BY_GATEWAY

/* The call of a worker that cannot reach a storage. */
#define CALL_ACCESS_storage_read BY_WORKER

/* Calls about the pools of a job's nodes. */
#define CALL_ACCESS_pool_list BY_WORKER
#define CALL_ACCESS_pool_find BY_WORKER
#define CALL_ACCESS_pool_read BY_WORKER

/* Calls about local replicas. */
#define CALL_ACCESS_describe_primary BY_WORKER
#define CALL_ACCESS_check_primaries  BY_WORKER
#define CALL_ACCESS_drop_replicas    BY_ADMIN_ONLY

/* Calls about shared names, which check no permissions. */
#define CALL_ACCESS_join_share BY_WORKER
#define CALL_ACCESS_share_page BY_WORKER
#define CALL_ACCESS_names      BY_WORKER

/* Calls about background work. */
#define CALL_ACCESS_leader_work BY_ADMIN_ONLY
#define CALL_ACCESS_worker_work BY_ADMIN_ONLY

/* Calls to any process.  The web UI makes them too. */
#define CALL_ACCESS_metrics   BY_GATEWAY
#define CALL_ACCESS_log_level BY_GATEWAY
#define CALL_ACCESS_log_lines BY_GATEWAY
#define CALL_ACCESS_settings  BY_GATEWAY
