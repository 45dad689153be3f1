check_PROGRAMS += %D%/test_token
%C%_test_token_LDADD = $(SECURITY_LIBS) $(CMOCKA_LIBS)
%C%_test_token_CFLAGS = $(AM_CFLAGS) $(MSGPACK_CFLAGS)
check_PROGRAMS += %D%/test_credential
%C%_test_credential_LDADD = libtest.a $(SECURITY_LIBS) $(CMOCKA_LIBS)
%C%_test_credential_CFLAGS = $(AM_CFLAGS) $(MSGPACK_CFLAGS) $(CRYPTO_CFLAGS)
