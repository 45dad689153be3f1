check_PROGRAMS += %D%/test_address_match
%C%_test_address_match_LDADD = libtest.a $(RUNTIME_LIBS) $(CMOCKA_LIBS)
check_PROGRAMS += %D%/test_address
%C%_test_address_LDADD = libtest.a $(RUNTIME_LIBS) $(CMOCKA_LIBS)
check_PROGRAMS += %D%/test_audit
%C%_test_audit_LDADD = libtest.a $(RUNTIME_LIBS) $(CMOCKA_LIBS)
check_PROGRAMS += %D%/test_buffer
%C%_test_buffer_LDADD = libtest.a $(RUNTIME_LIBS) $(CMOCKA_LIBS)
check_PROGRAMS += %D%/test_config
%C%_test_config_LDADD = libtest.a $(RUNTIME_LIBS) $(CMOCKA_LIBS)
check_PROGRAMS += %D%/test_config_text
%C%_test_config_text_LDADD = libtest.a $(RUNTIME_LIBS) $(CMOCKA_LIBS)
check_PROGRAMS += %D%/test_environment
%C%_test_environment_LDADD = libtest.a $(RUNTIME_LIBS) $(CMOCKA_LIBS)
check_PROGRAMS += %D%/test_log
%C%_test_log_LDADD = libtest.a $(RUNTIME_LIBS) $(CMOCKA_LIBS)
check_PROGRAMS += %D%/test_loop
%C%_test_loop_LDADD = libtest.a $(RUNTIME_LIBS) $(CMOCKA_LIBS)
check_PROGRAMS += %D%/test_memory
%C%_test_memory_LDADD = libtest.a $(RUNTIME_LIBS) $(CMOCKA_LIBS)
check_PROGRAMS += %D%/test_metrics
%C%_test_metrics_LDADD = $(RUNTIME_LIBS) $(CMOCKA_LIBS)
check_PROGRAMS += %D%/test_metrics_text
%C%_test_metrics_text_LDADD = libtest.a $(RUNTIME_LIBS) $(CMOCKA_LIBS)
check_PROGRAMS += %D%/test_mountpoint
%C%_test_mountpoint_LDADD = libtest.a $(RUNTIME_LIBS) $(CMOCKA_LIBS)
check_PROGRAMS += %D%/test_parallel
%C%_test_parallel_LDFLAGS = -Wl,--wrap=pthread_create
%C%_test_parallel_LDADD = $(RUNTIME_LIBS) $(CMOCKA_LIBS)
check_PROGRAMS += %D%/test_record_cache
%C%_test_record_cache_LDADD = libtest.a $(RUNTIME_LIBS) $(CMOCKA_LIBS)
%C%_test_record_cache_LDFLAGS = $(AM_LDFLAGS) -Wl,--wrap=fallocate \
	-Wl,--wrap=statfs -Wl,--wrap=sync_file_range
check_PROGRAMS += %D%/test_secret
%C%_test_secret_LDADD = libtest.a $(RUNTIME_LIBS) $(CMOCKA_LIBS)
check_PROGRAMS += %D%/test_textfile
%C%_test_textfile_LDADD = libtest.a $(RUNTIME_LIBS) $(CMOCKA_LIBS)
check_PROGRAMS += %D%/test_timers
%C%_test_timers_LDADD = libtest.a $(RUNTIME_LIBS) $(CMOCKA_LIBS)
check_PROGRAMS += %D%/test_watch
%C%_test_watch_LDADD = libtest.a $(RUNTIME_LIBS) $(CMOCKA_LIBS)
check_PROGRAMS += %D%/test_throttle
%C%_test_throttle_LDADD = $(RUNTIME_LIBS) $(CMOCKA_LIBS)
check_PROGRAMS += %D%/test_workpool
%C%_test_workpool_LDADD = libtest.a $(RUNTIME_LIBS) $(CMOCKA_LIBS)
check_PROGRAMS += %D%/test_page_cache
%C%_test_page_cache_LDADD = libtest.a $(RUNTIME_LIBS) $(CMOCKA_LIBS)
%C%_test_page_cache_LDFLAGS = $(AM_LDFLAGS) -Wl,--wrap=syscall
