check_PROGRAMS += \
	%D%/test_http \
	%D%/test_stream
%C%_test_http_LDADD = libtest.a $(HTTP_LIBS) $(CMOCKA_LIBS)
%C%_test_stream_SOURCES = %D%/test_stream.c %D%/raw_client.c %D%/raw_client.h
%C%_test_stream_LDADD = libtest.a $(HTTP_LIBS) $(CMOCKA_LIBS)
check_PROGRAMS += %D%/test_timeouts
%C%_test_timeouts_LDADD = libtest.a $(HTTP_LIBS) $(CMOCKA_LIBS)
%C%_test_timeouts_LDFLAGS = $(AM_LDFLAGS) -Wl,--wrap=loop_now_ms
