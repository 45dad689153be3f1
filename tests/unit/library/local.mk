check_PROGRAMS += %D%/test_memory
%C%_test_memory_LDADD = libtest.a liblibrary.a $(BASE_LIBS) $(CMOCKA_LIBS)
check_PROGRAMS += %D%/test_path_cache
%C%_test_path_cache_LDADD = libtest.a liblibrary.a libclient.a $(MASTER_LIBS) \
	$(CMOCKA_LIBS)
