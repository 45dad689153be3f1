check_PROGRAMS += %D%/test_signature
%C%_test_signature_LDADD = libapi.a $(CODEC_LIBS) $(CMOCKA_LIBS)
check_PROGRAMS += %D%/test_conditions
%C%_test_conditions_LDADD = libapi.a $(CODEC_LIBS) $(CMOCKA_LIBS)
check_PROGRAMS += %D%/test_walk
%C%_test_walk_LDADD = libapi.a $(CODEC_LIBS) $(CMOCKA_LIBS)
check_PROGRAMS += %D%/test_payload
%C%_test_payload_LDADD = libapi.a $(CODEC_LIBS) $(CMOCKA_LIBS)
