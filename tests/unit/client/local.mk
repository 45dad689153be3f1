check_PROGRAMS += %D%/test_call
%C%_test_call_SOURCES = %D%/test_call.c %D%/fake.c %D%/fake.h
%C%_test_call_LDADD = libtest.a $(CLIENT_LIBS) $(CMOCKA_LIBS)
check_PROGRAMS += %D%/test_leader_wait
%C%_test_leader_wait_SOURCES = %D%/test_leader_wait.c %D%/fake.c %D%/fake.h
%C%_test_leader_wait_LDADD = libtest.a $(CLIENT_LIBS) $(CMOCKA_LIBS)
check_PROGRAMS += %D%/test_read
%C%_test_read_SOURCES = %D%/test_read.c %D%/fake.c %D%/fake.h
%C%_test_read_LDADD = libtest.a $(CLIENT_LIBS) $(CMOCKA_LIBS)
%C%_test_read_LDFLAGS = $(AM_LDFLAGS) -Wl,--wrap=placement_home
check_PROGRAMS += %D%/test_granted
%C%_test_granted_LDADD = libtest.a $(CLIENT_LIBS) $(CMOCKA_LIBS)
%C%_test_granted_LDFLAGS = $(AM_LDFLAGS) -Wl,--wrap=preadv2
check_PROGRAMS += %D%/test_operations
%C%_test_operations_SOURCES = %D%/test_operations.c %D%/fake.c %D%/fake.h
%C%_test_operations_LDADD = libtest.a $(CLIENT_LIBS) $(CMOCKA_LIBS)
check_PROGRAMS += %D%/test_hedged_reads
%C%_test_hedged_reads_SOURCES = %D%/test_hedged_reads.c %D%/fake.c %D%/fake.h
%C%_test_hedged_reads_LDADD = libtest.a $(CLIENT_LIBS) $(CMOCKA_LIBS)
check_PROGRAMS += %D%/test_referrals
%C%_test_referrals_LDADD = libtest.a libclient.a $(MASTER_LIBS) $(CMOCKA_LIBS)
%C%_test_referrals_LDFLAGS = -Wl,--wrap=rpc_call_principal,--wrap=page_wait
check_PROGRAMS += %D%/test_leases
%C%_test_leases_SOURCES = %D%/test_leases.c tests/sim/call_cost.c
%C%_test_leases_LDFLAGS = $(AM_LDFLAGS) -Wl,--wrap=term_answer
%C%_test_leases_LDADD = libtest.a libclient.a $(MASTER_LIBS) $(CMOCKA_LIBS)
check_PROGRAMS += %D%/test_census
%C%_test_census_LDADD = libtest.a $(CLIENT_LIBS) $(CMOCKA_LIBS)
%C%_test_census_LDFLAGS = $(AM_LDFLAGS) \
	-Wl,--wrap=fopen,--wrap=workpool_submit
check_PROGRAMS += %D%/test_locks
%C%_test_locks_LDADD = libtest.a libclient.a $(MASTER_LIBS) $(CMOCKA_LIBS)
check_PROGRAMS += %D%/test_writer
%C%_test_writer_SOURCES = %D%/test_writer.c %D%/fake_drafts.c %D%/fake_drafts.h
%C%_test_writer_LDADD = libtest.a $(CLIENT_LIBS) $(CMOCKA_LIBS)
check_PROGRAMS += %D%/test_name_prefetch
%C%_test_name_prefetch_LDADD = libtest.a libclient.a $(MASTER_LIBS) \
	$(CMOCKA_LIBS)
check_PROGRAMS += %D%/test_names
%C%_test_names_LDADD = libtest.a $(CLIENT_LIBS) $(CMOCKA_LIBS)
%C%_test_names_CFLAGS = $(AM_CFLAGS) $(MSGPACK_CFLAGS)
check_PROGRAMS += %D%/test_walk
%C%_test_walk_LDADD = libtest.a $(CLIENT_LIBS) $(CMOCKA_LIBS)
