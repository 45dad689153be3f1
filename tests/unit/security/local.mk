check_PROGRAMS += %D%/test_token
%C%_test_token_LDADD = $(SECURITY_LIBS) $(CMOCKA_LIBS)
%C%_test_token_CFLAGS = $(AM_CFLAGS) $(MSGPACK_CFLAGS)
