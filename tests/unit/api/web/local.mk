check_PROGRAMS += %D%/test_pages
%C%_test_pages_CPPFLAGS = $(AM_CPPFLAGS) $(MSGPACK_CFLAGS) $(JANSSON_CFLAGS)
%C%_test_pages_LDADD = libtest.a $(API_LIBS) $(CMOCKA_LIBS)
check_PROGRAMS += %D%/test_graphs
%C%_test_graphs_CPPFLAGS = $(AM_CPPFLAGS) $(MSGPACK_CFLAGS) $(JANSSON_CFLAGS)
%C%_test_graphs_LDADD = libtest.a $(API_LIBS) $(CMOCKA_LIBS)
