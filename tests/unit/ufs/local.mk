check_PROGRAMS += \
	%D%/azure/test_azure_config \
	%D%/azure/test_azure_listing \
	%D%/azure/test_ufs_azure \
	%D%/gcs/test_gcs_identity \
	%D%/gcs/test_gcs_json \
	%D%/gcs/test_ufs_gcs \
	%D%/http/test_backlog \
	%D%/http/test_bearer \
	%D%/http/test_hedge_policy \
	%D%/http/test_http_backoff \
	%D%/http/test_http_call \
	%D%/http/test_http_addresses \
	%D%/http/test_http_client \
	%D%/http/test_http_proxy \
	%D%/http/test_http_yield \
	%D%/http/test_key_ranges \
	%D%/http/test_keys \
	%D%/http/test_limit \
	%D%/http/test_outage \
	%D%/http/test_pace \
	%D%/hdfs/test_hdfs_response \
	%D%/hdfs/test_hdfs_config \
	%D%/hdfs/test_hdfs_token \
	%D%/local/test_beneath \
	%D%/local/test_local_image \
	%D%/local/test_local_write \
	%D%/local/test_own_dirs \
	%D%/local/test_ufs_local \
	%D%/s3/test_s3_adapt \
	%D%/s3/test_s3_answer \
	%D%/s3/test_s3_config \
	%D%/s3/test_s3_credentials \
	%D%/s3/test_s3_endpoint \
	%D%/s3/test_s3_issuer \
	%D%/s3/test_s3_keys \
	%D%/s3/test_s3_options \
	%D%/s3/test_s3_process \
	%D%/s3/test_s3_profile \
	%D%/s3/test_s3_services \
	%D%/s3/test_s3_verify \
	%D%/s3/test_s3_xml \
	%D%/s3/test_ufs_s3 \
	%D%/s3/test_xml_repair \
	%D%/test_ufs_links \
	%D%/test_identity \
	%D%/test_ufs_option \
	%D%/test_ufs_parts \
	%D%/test_ufs_spread \
	%D%/test_ufs_write \
	%D%/web/test_ufs_web \
	%D%/web/test_web_names \
	%D%/hub/test_hub \
	%D%/web/test_web_version
%C%_azure_test_azure_config_LDADD = libtest.a $(UFS_LIBS) $(CMOCKA_LIBS)
%C%_azure_test_azure_listing_LDADD = libtest.a $(UFS_LIBS) $(CMOCKA_LIBS)
%C%_azure_test_ufs_azure_LDADD = libtest.a $(UFS_LIBS) $(CMOCKA_LIBS)
%C%_gcs_test_gcs_identity_LDADD = libtest.a $(UFS_LIBS) $(CMOCKA_LIBS)
%C%_gcs_test_gcs_json_LDADD = libtest.a $(UFS_LIBS) $(CMOCKA_LIBS)
%C%_gcs_test_ufs_gcs_LDADD = libtest.a $(UFS_LIBS) $(CMOCKA_LIBS)
%C%_http_test_backlog_LDADD = libtest.a $(UFS_LIBS) $(CMOCKA_LIBS)
%C%_http_test_bearer_LDADD = libtest.a $(UFS_LIBS) $(CMOCKA_LIBS)
%C%_http_test_hedge_policy_LDADD = libtest.a $(UFS_LIBS) $(CMOCKA_LIBS)
%C%_http_test_http_backoff_LDADD = libtest.a $(UFS_LIBS) $(CMOCKA_LIBS)
%C%_http_test_http_call_LDADD = libtest.a $(UFS_LIBS) $(CMOCKA_LIBS)
%C%_http_test_http_addresses_LDADD = libtest.a $(UFS_LIBS) $(CMOCKA_LIBS)
%C%_http_test_http_client_LDADD = libtest.a $(UFS_LIBS) $(CMOCKA_LIBS)
%C%_http_test_http_proxy_LDADD = libtest.a $(UFS_LIBS) $(CMOCKA_LIBS)
%C%_http_test_http_yield_LDADD = libtest.a $(UFS_LIBS) $(CMOCKA_LIBS)
%C%_http_test_key_ranges_LDADD = libtest.a $(UFS_LIBS) $(CMOCKA_LIBS)
%C%_http_test_keys_LDADD = libtest.a $(UFS_LIBS) $(CMOCKA_LIBS)
%C%_http_test_limit_LDADD = libtest.a $(UFS_LIBS) $(CMOCKA_LIBS) -lm
%C%_http_test_outage_LDADD = libtest.a $(UFS_LIBS) $(CMOCKA_LIBS)
%C%_http_test_pace_LDADD = libtest.a $(UFS_LIBS) $(CMOCKA_LIBS)
%C%_hdfs_test_hdfs_response_LDADD = libtest.a $(UFS_LIBS) $(CMOCKA_LIBS)
%C%_hdfs_test_hdfs_config_LDADD = libtest.a $(UFS_LIBS) $(CMOCKA_LIBS)
%C%_hdfs_test_hdfs_token_LDADD = libtest.a $(UFS_LIBS) $(CMOCKA_LIBS)
%C%_local_test_beneath_LDADD = libtest.a $(UFS_LIBS) $(CMOCKA_LIBS)
%C%_local_test_local_image_LDADD = libtest.a $(UFS_LIBS) $(CMOCKA_LIBS)
%C%_local_test_local_write_LDADD = libtest.a $(UFS_LIBS) $(CMOCKA_LIBS)
%C%_local_test_local_write_LDFLAGS = $(AM_LDFLAGS) \
	-Wl,--wrap=renameat2,--wrap=unlinkat \
	-Wl,--wrap=lgetxattr,--wrap=fsetxattr,--wrap=fchmod
%C%_local_test_own_dirs_LDADD = libtest.a $(UFS_LIBS) $(CMOCKA_LIBS)
%C%_local_test_ufs_local_LDADD = libtest.a $(UFS_LIBS) $(CMOCKA_LIBS)
%C%_s3_test_s3_adapt_LDADD = libtest.a $(UFS_LIBS) $(CMOCKA_LIBS)
%C%_s3_test_s3_answer_LDADD = libtest.a $(UFS_LIBS) $(CMOCKA_LIBS)
%C%_s3_test_s3_config_LDADD = libtest.a $(UFS_LIBS) $(CMOCKA_LIBS)
%C%_s3_test_s3_credentials_LDADD = libtest.a $(UFS_LIBS) $(CMOCKA_LIBS)
%C%_s3_test_s3_credentials_LDFLAGS = $(AM_LDFLAGS) -Wl,--wrap=loop_now_ms
%C%_s3_test_s3_endpoint_LDADD = libtest.a $(UFS_LIBS) $(CMOCKA_LIBS)
%C%_s3_test_s3_issuer_LDADD = libtest.a $(UFS_LIBS) $(CMOCKA_LIBS)
%C%_s3_test_s3_keys_LDADD = libtest.a $(UFS_LIBS) $(CMOCKA_LIBS)
%C%_s3_test_s3_process_LDADD = libtest.a $(UFS_LIBS) $(CMOCKA_LIBS)
%C%_s3_test_s3_options_LDADD = libtest.a $(UFS_LIBS) $(CMOCKA_LIBS)
%C%_s3_test_s3_profile_LDADD = libtest.a $(UFS_LIBS) $(CMOCKA_LIBS)
%C%_s3_test_s3_services_LDADD = libtest.a $(UFS_LIBS) $(CMOCKA_LIBS)
%C%_s3_test_s3_verify_LDADD = libtest.a $(UFS_LIBS) $(CMOCKA_LIBS)
%C%_s3_test_s3_xml_LDADD = libtest.a $(UFS_LIBS) $(CMOCKA_LIBS)
%C%_s3_test_ufs_s3_LDADD = libtest.a $(UFS_LIBS) $(CMOCKA_LIBS)
%C%_s3_test_xml_repair_LDADD = libtest.a $(UFS_LIBS) $(CMOCKA_LIBS)
%C%_test_ufs_links_LDADD = libtest.a $(UFS_LIBS) $(CMOCKA_LIBS)
%C%_test_ufs_write_LDADD = libtest.a $(UFS_LIBS) $(CMOCKA_LIBS)
%C%_test_ufs_spread_LDADD = libtest.a $(UFS_LIBS) $(CMOCKA_LIBS)
%C%_test_ufs_spread_LDFLAGS = $(AM_LDFLAGS) \
	-Wl,--wrap=clock_gettime,--wrap=uv_now
%C%_test_ufs_parts_LDADD = libtest.a $(UFS_LIBS) $(CMOCKA_LIBS)
%C%_test_identity_LDADD = libtest.a $(UFS_LIBS) $(CMOCKA_LIBS)
%C%_test_ufs_option_LDADD = libtest.a $(UFS_LIBS) $(CMOCKA_LIBS)
%C%_web_test_ufs_web_LDADD = libtest.a $(UFS_LIBS) $(CMOCKA_LIBS)
%C%_web_test_web_names_LDADD = libtest.a $(UFS_LIBS) $(CMOCKA_LIBS)
%C%_hub_test_hub_LDADD = libtest.a $(UFS_LIBS) $(CMOCKA_LIBS)
%C%_web_test_web_version_LDADD = libtest.a $(UFS_LIBS) $(CMOCKA_LIBS)

noinst_HEADERS += tests/lib/environment.h
