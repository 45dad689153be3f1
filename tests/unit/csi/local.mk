if CSI
CSI_TEST_CFLAGS = $(AM_CFLAGS) $(CSI_CFLAGS) $(MSGPACK_CFLAGS)
CSI_TEST_LIBS = libtest.a $(CSI_LIBS) $(CMOCKA_LIBS)

check_PROGRAMS += %D%/test_grpc
%C%_test_grpc_CFLAGS = $(CSI_TEST_CFLAGS)
%C%_test_grpc_LDADD = $(CSI_TEST_LIBS)
$(%C%_test_grpc_OBJECTS): $(CSI_SCHEMA).h

check_PROGRAMS += %D%/test_plan
%C%_test_plan_LDADD = $(CSI_TEST_LIBS)

check_PROGRAMS += %D%/test_volume
%C%_test_volume_CFLAGS = $(CSI_TEST_CFLAGS)
%C%_test_volume_LDADD = $(CSI_TEST_LIBS)
$(%C%_test_volume_OBJECTS): $(CSI_SCHEMA).h
endif
