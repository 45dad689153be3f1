check_PROGRAMS += %D%/test_memory
%C%_test_memory_LDADD = libtest.a liblibrary.a $(BASE_LIBS) $(CMOCKA_LIBS)
