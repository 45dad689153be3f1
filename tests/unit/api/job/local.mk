check_PROGRAMS += %D%/test_listed_tree
%C%_test_listed_tree_LDADD = libapi.a libruntime.a $(CODEC_LIBS) $(CMOCKA_LIBS)
