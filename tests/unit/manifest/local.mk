check_PROGRAMS += %D%/test_manifest
%C%_test_manifest_LDADD = libtest.a $(MANIFEST_LIBS) $(CMOCKA_LIBS)
