check_PROGRAMS += \
	%D%/test_http \
	%D%/test_stream
%C%_test_http_LDADD = libtest.a $(HTTP_LIBS) $(CMOCKA_LIBS)
%C%_test_stream_SOURCES = %D%/test_stream.c %D%/talk.c %D%/talk.h
%C%_test_stream_LDADD = libtest.a $(HTTP_LIBS) $(CMOCKA_LIBS)
check_PROGRAMS += %D%/test_patience
%C%_test_patience_LDADD = libtest.a $(HTTP_LIBS) $(CMOCKA_LIBS)
%C%_test_patience_LDFLAGS = $(AM_LDFLAGS) -Wl,--wrap=loop_now_ms
