check_PROGRAMS += %D%/test_s3_sign
%C%_test_s3_sign_LDADD = libtest.a $(CODEC_LIBS) $(CMOCKA_LIBS)
check_PROGRAMS += %D%/test_text
%C%_test_text_LDADD = libtest.a $(CODEC_LIBS) $(CMOCKA_LIBS)
check_PROGRAMS += %D%/test_url
%C%_test_url_LDADD = libtest.a $(CODEC_LIBS) $(CMOCKA_LIBS)
check_PROGRAMS += %D%/test_xml
%C%_test_xml_LDADD = libtest.a $(CODEC_LIBS) $(CMOCKA_LIBS)
