WORKER_FIXTURE = %D%/worker_fixture.c %D%/worker_fixture.h
SERVE_FIXTURE = %D%/serve_fixture.h $(WORKER_FIXTURE)
WORKER_DRAFTS_FIXTURE = %D%/drafts_fixture.c %D%/drafts_fixture.h \
	$(WORKER_FIXTURE)
SLOW_DISK = %D%/slow_disk.c %D%/slow_disk.h
check_PROGRAMS += %D%/test_heartbeat
check_PROGRAMS += %D%/test_local_replicas
%C%_test_local_replicas_SOURCES = %D%/test_local_replicas.c $(WORKER_FIXTURE)
%C%_test_local_replicas_LDADD = libtest.a $(WORKER_LIBS) $(CMOCKA_LIBS)
check_PROGRAMS += %D%/test_replicas
%C%_test_replicas_SOURCES = %D%/test_replicas.c $(WORKER_FIXTURE)
%C%_test_replicas_LDADD = libtest.a $(WORKER_LIBS) $(CMOCKA_LIBS)
check_PROGRAMS += %D%/test_history
check_PROGRAMS += %D%/test_read
check_PROGRAMS += %D%/test_fair_queue
check_PROGRAMS += %D%/test_read_limits
%C%_test_heartbeat_SOURCES = %D%/test_heartbeat.c $(WORKER_FIXTURE)
%C%_test_heartbeat_LDADD = libtest.a $(WORKER_LIBS) $(CMOCKA_LIBS)
%C%_test_history_LDADD = libtest.a $(WORKER_LIBS) $(CMOCKA_LIBS)
%C%_test_read_SOURCES = %D%/test_read.c $(WORKER_FIXTURE)
%C%_test_read_LDADD = libtest.a $(WORKER_LIBS) $(CMOCKA_LIBS)
check_PROGRAMS += %D%/test_rot
%C%_test_rot_SOURCES = %D%/test_rot.c $(WORKER_FIXTURE)
%C%_test_rot_LDADD = libtest.a $(WORKER_LIBS) $(CMOCKA_LIBS)
%C%_test_read_limits_LDADD = libtest.a $(WORKER_LIBS) $(CMOCKA_LIBS)
%C%_test_fair_queue_LDADD = $(WORKER_LIBS) $(CMOCKA_LIBS)
check_PROGRAMS += %D%/test_readahead
%C%_test_readahead_SOURCES = %D%/test_readahead.c $(WORKER_FIXTURE)
%C%_test_readahead_LDADD = libtest.a $(WORKER_LIBS) $(CMOCKA_LIBS)
check_PROGRAMS += %D%/test_budget
%C%_test_budget_SOURCES = %D%/test_budget.c $(WORKER_FIXTURE) $(SLOW_DISK)
%C%_test_budget_LDADD = libtest.a $(WORKER_LIBS) $(CMOCKA_LIBS)
%C%_test_budget_LDFLAGS = -Wl,--wrap=store_fill,--wrap=store_try_open_range
check_PROGRAMS += %D%/test_file_lookups
%C%_test_file_lookups_SOURCES = %D%/test_file_lookups.c $(WORKER_FIXTURE)
%C%_test_file_lookups_LDADD = libtest.a $(WORKER_LIBS) $(CMOCKA_LIBS)
check_PROGRAMS += %D%/test_fetches
%C%_test_fetches_SOURCES = %D%/test_fetches.c $(WORKER_FIXTURE) $(SLOW_DISK)
%C%_test_fetches_LDADD = libtest.a $(WORKER_LIBS) $(CMOCKA_LIBS)
%C%_test_fetches_LDFLAGS = -Wl,--wrap=store_fill
check_PROGRAMS += %D%/test_policies
%C%_test_policies_SOURCES = %D%/test_policies.c $(WORKER_FIXTURE)
%C%_test_policies_LDADD = libtest.a $(WORKER_LIBS) $(CMOCKA_LIBS)
check_PROGRAMS += %D%/test_followers
%C%_test_followers_SOURCES = %D%/test_followers.c $(WORKER_FIXTURE)
%C%_test_followers_LDADD = libtest.a $(WORKER_LIBS) $(CMOCKA_LIBS)
check_PROGRAMS += %D%/test_load
%C%_test_load_SOURCES = %D%/test_load.c $(WORKER_FIXTURE)
%C%_test_load_LDADD = libtest.a $(WORKER_LIBS) $(CMOCKA_LIBS)
check_PROGRAMS += %D%/test_block_report
%C%_test_block_report_LDADD = $(WORKER_LIBS) $(CMOCKA_LIBS)
%C%_test_block_report_LDFLAGS = -Wl,--wrap=store_list_files
check_PROGRAMS += %D%/test_peers
%C%_test_peers_SOURCES = %D%/test_peers.c $(WORKER_FIXTURE)
%C%_test_peers_LDADD = libtest.a $(WORKER_LIBS) $(CMOCKA_LIBS)
check_PROGRAMS += %D%/test_prefetch
%C%_test_prefetch_SOURCES = %D%/test_prefetch.c $(WORKER_FIXTURE)
%C%_test_prefetch_LDADD = libtest.a $(WORKER_LIBS) $(CMOCKA_LIBS)
check_PROGRAMS += %D%/test_broadcast
%C%_test_broadcast_SOURCES = %D%/test_broadcast.c $(WORKER_FIXTURE)
%C%_test_broadcast_LDADD = libtest.a $(WORKER_LIBS) $(CMOCKA_LIBS)
check_PROGRAMS += %D%/test_quota_throttle
%C%_test_quota_throttle_SOURCES = %D%/test_quota_throttle.c $(WORKER_FIXTURE)
%C%_test_quota_throttle_LDADD = libtest.a $(WORKER_LIBS) $(CMOCKA_LIBS)
check_PROGRAMS += %D%/test_storage_watch
%C%_test_storage_watch_SOURCES = %D%/test_storage_watch.c $(WORKER_FIXTURE)
%C%_test_storage_watch_LDADD = libtest.a $(WORKER_LIBS) $(CMOCKA_LIBS)
check_PROGRAMS += %D%/test_retention
%C%_test_retention_SOURCES = %D%/test_retention.c $(WORKER_FIXTURE)
%C%_test_retention_LDADD = libtest.a $(WORKER_LIBS) $(CMOCKA_LIBS)
check_PROGRAMS += %D%/test_open
%C%_test_open_SOURCES = %D%/test_open.c $(SERVE_FIXTURE)
%C%_test_open_LDADD = libtest.a $(WORKER_LIBS) $(CMOCKA_LIBS)
check_PROGRAMS += %D%/test_stale_versions
%C%_test_stale_versions_SOURCES = %D%/test_stale_versions.c $(SERVE_FIXTURE)
%C%_test_stale_versions_LDADD = libtest.a $(WORKER_LIBS) $(CMOCKA_LIBS)
check_PROGRAMS += %D%/test_use
%C%_test_use_SOURCES = %D%/test_use.c $(SERVE_FIXTURE)
%C%_test_use_LDFLAGS = -Wl,--wrap=use_note
%C%_test_use_LDADD = libtest.a $(WORKER_LIBS) $(CMOCKA_LIBS)
check_PROGRAMS += %D%/test_mount_counts
%C%_test_mount_counts_LDADD = libtest.a $(WORKER_LIBS) $(CMOCKA_LIBS)
check_PROGRAMS += %D%/test_explain
%C%_test_explain_SOURCES = %D%/test_explain.c $(SERVE_FIXTURE)
%C%_test_explain_LDADD = libtest.a $(WORKER_LIBS) $(CMOCKA_LIBS)
check_PROGRAMS += %D%/test_drafts
%C%_test_drafts_SOURCES = %D%/test_drafts.c $(WORKER_DRAFTS_FIXTURE)
%C%_test_drafts_LDADD = libtest.a $(WORKER_LIBS) $(CMOCKA_LIBS)
check_PROGRAMS += %D%/test_drafts_space
%C%_test_drafts_space_SOURCES = %D%/test_drafts_space.c $(WORKER_DRAFTS_FIXTURE)
%C%_test_drafts_space_LDADD = libtest.a $(WORKER_LIBS) $(CMOCKA_LIBS)
check_PROGRAMS += %D%/test_unpersisted_reads
%C%_test_unpersisted_reads_SOURCES = %D%/test_unpersisted_reads.c $(WORKER_DRAFTS_FIXTURE)
%C%_test_unpersisted_reads_LDADD = libtest.a $(WORKER_LIBS) $(CMOCKA_LIBS)
TICKETS_FIXTURE = %D%/tickets_fixture.c %D%/tickets_fixture.h \
	$(WORKER_DRAFTS_FIXTURE)
check_PROGRAMS += %D%/test_guard
%C%_test_guard_SOURCES = %D%/test_guard.c $(TICKETS_FIXTURE)
%C%_test_guard_LDADD = libtest.a $(WORKER_LIBS) $(CMOCKA_LIBS)
%C%_test_guard_LDFLAGS = -Wl,--wrap=rpc_call_principal
check_PROGRAMS += %D%/test_restricted_client
%C%_test_restricted_client_SOURCES = %D%/test_restricted_client.c \
	$(TICKETS_FIXTURE)
%C%_test_restricted_client_LDADD = libtest.a libclient.a $(WORKER_LIBS) \
	$(CMOCKA_LIBS)
%C%_test_restricted_client_LDFLAGS = -Wl,--wrap=rpc_call_principal
