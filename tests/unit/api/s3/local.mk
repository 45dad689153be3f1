check_PROGRAMS += %D%/test_signature
%C%_test_signature_LDADD = libapi.a libruntime.a $(CODEC_LIBS) $(CURL_LIBS) $(CMOCKA_LIBS)
check_PROGRAMS += %D%/test_conditions
%C%_test_conditions_LDADD = libapi.a libruntime.a $(CODEC_LIBS) $(CURL_LIBS) $(CMOCKA_LIBS)
check_PROGRAMS += %D%/test_walk
%C%_test_walk_LDADD = libapi.a libruntime.a $(CODEC_LIBS) $(CURL_LIBS) $(CMOCKA_LIBS)
check_PROGRAMS += %D%/test_payload
%C%_test_payload_LDADD = libapi.a libruntime.a $(CODEC_LIBS) $(CURL_LIBS) $(CMOCKA_LIBS)
check_PROGRAMS += %D%/test_buckets
%C%_test_buckets_LDADD = libtest.a $(API_LIBS) $(UFS_LIBS) $(CMOCKA_LIBS)
%C%_test_buckets_LDFLAGS = $(AM_LDFLAGS) -Wl,--wrap=api_request_own \
	-Wl,--wrap=api_request_run -Wl,--wrap=api_respond \
	-Wl,--wrap=files_find -Wl,--wrap=files_list \
	-Wl,--wrap=users_owner_name
