check_PROGRAMS += %D%/test_call
%C%_test_call_SOURCES = %D%/test_call.c %D%/fake.c %D%/fake.h
%C%_test_call_LDADD = libtest.a $(CLIENT_LIBS) $(CMOCKA_LIBS)
check_PROGRAMS += %D%/test_read
%C%_test_read_SOURCES = %D%/test_read.c %D%/fake.c %D%/fake.h
%C%_test_read_LDADD = libtest.a $(CLIENT_LIBS) $(CMOCKA_LIBS)
%C%_test_read_LDFLAGS = $(AM_LDFLAGS) -Wl,--wrap=placement_home
check_PROGRAMS += %D%/test_operations
%C%_test_operations_SOURCES = %D%/test_operations.c %D%/fake.c %D%/fake.h
%C%_test_operations_LDADD = libtest.a $(CLIENT_LIBS) $(CMOCKA_LIBS)
check_PROGRAMS += %D%/test_second
%C%_test_second_SOURCES = %D%/test_second.c %D%/fake.c %D%/fake.h
%C%_test_second_LDADD = libtest.a $(CLIENT_LIBS) $(CMOCKA_LIBS)
check_PROGRAMS += %D%/test_leases
%C%_test_leases_LDADD = libtest.a libclient.a $(MASTER_LIBS) $(CMOCKA_LIBS)
check_PROGRAMS += %D%/test_locks
%C%_test_locks_LDADD = libtest.a libclient.a $(MASTER_LIBS) $(CMOCKA_LIBS)
