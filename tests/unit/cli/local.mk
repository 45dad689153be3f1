check_PROGRAMS += %D%/test_cli
%C%_test_cli_CPPFLAGS = $(AM_CPPFLAGS) $(MSGPACK_CFLAGS) $(JANSSON_CFLAGS)
%C%_test_cli_LDADD = libtest.a $(CLI_LIBS) $(CMOCKA_LIBS)
check_PROGRAMS += %D%/test_text
%C%_test_text_CPPFLAGS = $(AM_CPPFLAGS) $(MSGPACK_CFLAGS) $(JANSSON_CFLAGS)
%C%_test_text_LDADD = libtest.a $(CLI_LIBS) $(CMOCKA_LIBS)
check_PROGRAMS += %D%/test_limit
%C%_test_limit_LDADD = libtest.a $(CLI_LIBS) $(CMOCKA_LIBS)
%C%_test_limit_LDFLAGS = $(AM_LDFLAGS) -Wl,--wrap=time
check_PROGRAMS += %D%/test_redactor
%C%_test_redactor_LDADD = libtest.a $(CLI_LIBS) $(CMOCKA_LIBS)
check_PROGRAMS += %D%/test_meeting
%C%_test_meeting_LDADD = libtest.a $(CLI_LIBS) $(CMOCKA_LIBS)
check_PROGRAMS += %D%/test_launcher_facts
%C%_test_launcher_facts_LDADD = libtest.a $(CLI_LIBS) $(CMOCKA_LIBS)
check_PROGRAMS += %D%/test_log_watch
%C%_test_log_watch_LDADD = libtest.a $(CLI_LIBS) $(CMOCKA_LIBS)
