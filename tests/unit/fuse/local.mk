# What mounts for real, over a double of client/.
check_LIBRARIES += libtestfuse.a
libtestfuse_a_SOURCES =
libtestfuse_a_SOURCES += %D%/fake_client.c %D%/fake_client.h
libtestfuse_a_SOURCES += %D%/mounted.c %D%/mounted.h
libtestfuse_a_CFLAGS = $(AM_CFLAGS) $(FUSE_CFLAGS) $(MSGPACK_CFLAGS)
TESTFUSE_LIBS = libfuse.a libtestfuse.a libtest.a libfuse.a libclient.a liblaunch.a libcore.a $(RPC_LIBS) $(FUSE_LIBS) $(CMOCKA_LIBS)

check_PROGRAMS += %D%/test_session
%C%_test_session_LDADD = $(TESTFUSE_LIBS)


check_PROGRAMS += %D%/test_open_access
%C%_test_open_access_LDADD = $(TESTFUSE_LIBS)
%C%_test_open_access_CFLAGS = $(AM_CFLAGS) $(MSGPACK_CFLAGS)

check_PROGRAMS += %D%/test_dir
%C%_test_dir_LDADD = $(TESTFUSE_LIBS)

check_PROGRAMS += %D%/test_erased_writes
%C%_test_erased_writes_LDADD = $(TESTFUSE_LIBS)

check_PROGRAMS += %D%/test_errors
%C%_test_errors_LDADD = $(TESTFUSE_LIBS)

check_PROGRAMS += %D%/test_estale_retry
%C%_test_estale_retry_LDADD = $(TESTFUSE_LIBS)
%C%_test_estale_retry_CFLAGS = $(AM_CFLAGS) $(MSGPACK_CFLAGS)

check_PROGRAMS += %D%/test_oversize
%C%_test_oversize_LDADD = $(TESTFUSE_LIBS)
%C%_test_oversize_CFLAGS = $(AM_CFLAGS) $(FUSE_CFLAGS) $(MSGPACK_CFLAGS)

check_PROGRAMS += %D%/test_intent
%C%_test_intent_LDADD = $(TESTFUSE_LIBS)
%C%_test_intent_LDFLAGS = -Wl,--wrap=uname

check_PROGRAMS += %D%/test_in_flight
%C%_test_in_flight_LDADD = $(TESTFUSE_LIBS)

check_PROGRAMS += %D%/test_nodes
%C%_test_nodes_LDADD = $(TESTFUSE_LIBS)
%C%_test_nodes_CFLAGS = $(AM_CFLAGS) $(MSGPACK_CFLAGS)

check_PROGRAMS += %D%/test_open_files
%C%_test_open_files_LDADD = $(TESTFUSE_LIBS)
%C%_test_open_files_CFLAGS = $(AM_CFLAGS) $(MSGPACK_CFLAGS)

check_PROGRAMS += %D%/test_passthrough
%C%_test_passthrough_LDADD = $(TESTFUSE_LIBS)
%C%_test_passthrough_LDFLAGS = -Wl,--wrap=ioctl,--wrap=fuse_reply_buf

check_PROGRAMS += %D%/test_read
%C%_test_read_LDADD = $(TESTFUSE_LIBS)

check_PROGRAMS += %D%/test_snapshot
%C%_test_snapshot_LDADD = $(TESTFUSE_LIBS)
%C%_test_snapshot_CFLAGS = $(AM_CFLAGS) $(MSGPACK_CFLAGS)

check_PROGRAMS += %D%/test_streams
%C%_test_streams_LDADD = $(TESTFUSE_LIBS)
%C%_test_streams_CFLAGS = $(AM_CFLAGS) $(MSGPACK_CFLAGS)

check_PROGRAMS += %D%/test_wait
%C%_test_wait_LDADD = $(TESTFUSE_LIBS)
%C%_test_wait_CFLAGS = $(AM_CFLAGS) $(FUSE_CFLAGS)

check_PROGRAMS += %D%/test_receivers
%C%_test_receivers_LDADD = $(TESTFUSE_LIBS)
%C%_test_receivers_LDFLAGS = -Wl,--wrap=receivers_flush,--wrap=writev \
	-Wl,--wrap=loop_uv_enter,--wrap=loop_uv_leave,--wrap=in_flight_keep \
	-Wl,--wrap=clock_gettime,--wrap=leases_new,--wrap=session_expire_attrs
