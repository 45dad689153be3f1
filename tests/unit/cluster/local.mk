check_PROGRAMS += %D%/test_masters
%C%_test_masters_LDADD = libtest.a $(CLUSTER_LIBS) $(CMOCKA_LIBS)
check_PROGRAMS += %D%/test_set
%C%_test_set_LDADD = libtest.a $(CLUSTER_LIBS) $(CMOCKA_LIBS)
%C%_test_set_LDFLAGS = $(AM_LDFLAGS) -Wl,--wrap=placement_home
check_PROGRAMS += %D%/test_leader
%C%_test_leader_LDADD = libtest.a $(MASTER_LIBS) $(CMOCKA_LIBS)
check_PROGRAMS += %D%/test_ticket_table
%C%_test_ticket_table_LDADD = $(CLUSTER_LIBS) $(CMOCKA_LIBS)
