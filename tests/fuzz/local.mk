# A fuzzer NAME: fuzz_NAME.c and the libraries it needs; replay_NAME is run by
# `make check`, fuzz_NAME is built with --enable-fuzzers.
FUZZ_REPLAY = %D%/replay.c %D%/fuzz.h %D%/seeds.h

check_PROGRAMS += %D%/replay_frame %D%/replay_messages %D%/replay_journal
check_PROGRAMS += %D%/replay_s3_xml

%C%_replay_frame_SOURCES = %D%/fuzz_frame.c %D%/seeds_journal.c $(FUZZ_REPLAY)
%C%_replay_frame_CPPFLAGS = $(AM_CPPFLAGS) -DFUZZER='"frame"'
%C%_replay_frame_LDADD = $(WIRE_LIBS)

%C%_replay_messages_SOURCES = %D%/fuzz_messages.c %D%/seeds_messages.c \
	$(FUZZ_REPLAY)
%C%_replay_messages_CPPFLAGS = $(AM_CPPFLAGS) -DFUZZER='"messages"'
%C%_replay_messages_LDADD = $(WIRE_LIBS)

%C%_replay_journal_SOURCES = %D%/fuzz_journal.c %D%/seeds_journal.c \
	$(FUZZ_REPLAY)
%C%_replay_journal_CPPFLAGS = $(AM_CPPFLAGS) -DFUZZER='"journal"'
%C%_replay_journal_LDADD = $(WIRE_LIBS)

check_PROGRAMS += %D%/replay_connection
%C%_replay_connection_SOURCES = %D%/fuzz_connection.c %D%/seeds_connection.c \
	$(FUZZ_REPLAY)
%C%_replay_connection_CPPFLAGS = $(AM_CPPFLAGS) -DFUZZER='"connection"'
%C%_replay_connection_LDADD = libtest.a $(RPC_LIBS)

%C%_replay_s3_xml_SOURCES = %D%/fuzz_s3_xml.c %D%/seeds_s3_xml.c \
	$(FUZZ_REPLAY)
%C%_replay_s3_xml_CPPFLAGS = $(AM_CPPFLAGS) -DFUZZER='"s3_xml"'
%C%_replay_s3_xml_LDADD = $(UFS_LIBS)

check_PROGRAMS += %D%/replay_s3_chunks
%C%_replay_s3_chunks_SOURCES = %D%/fuzz_s3_chunks.c %D%/seeds_s3_chunks.c \
	$(FUZZ_REPLAY)
%C%_replay_s3_chunks_CPPFLAGS = $(AM_CPPFLAGS) -DFUZZER='"s3_chunks"'
%C%_replay_s3_chunks_LDADD = libapi.a libruntime.a $(CODEC_LIBS) $(CURL_LIBS)

check_PROGRAMS += %D%/replay_s3_request
%C%_replay_s3_request_SOURCES = %D%/fuzz_s3_request.c %D%/seeds_s3_request.c \
	$(FUZZ_REPLAY)
%C%_replay_s3_request_CPPFLAGS = $(AM_CPPFLAGS) -DFUZZER='"s3_request"'
%C%_replay_s3_request_LDADD = libapi.a libruntime.a $(CODEC_LIBS) $(CURL_LIBS)

# These have their seeds in fuzz_NAME.c.
FUZZ_FILES = %D%/scratch.c %D%/scratch.h
FUZZ_RECORDS = $(FUZZ_FILES) %D%/no_checksum.c
FUZZ_NO_CHECKSUM = -Wl,--wrap=crc32c
FUZZ_NO_HASH = -Wl,--wrap=SHA256
FUZZ_NO_SIGNATURE = -Wl,--wrap=s3_signature_verify

check_PROGRAMS += %D%/replay_delegation
%C%_replay_delegation_SOURCES = %D%/fuzz_delegation.c $(FUZZ_REPLAY)
%C%_replay_delegation_CPPFLAGS = $(AM_CPPFLAGS) -DFUZZER='"delegation"'
%C%_replay_delegation_LDADD = $(API_LIBS) $(UFS_LIBS)

check_PROGRAMS += %D%/replay_listing
%C%_replay_listing_SOURCES = %D%/fuzz_listing.c $(FUZZ_REPLAY)
%C%_replay_listing_CPPFLAGS = $(AM_CPPFLAGS) -DFUZZER='"listing"'
%C%_replay_listing_LDADD = $(MASTER_LIBS)

check_PROGRAMS += %D%/replay_manifest
%C%_replay_manifest_SOURCES = %D%/fuzz_manifest.c $(FUZZ_REPLAY)
%C%_replay_manifest_CPPFLAGS = $(AM_CPPFLAGS) -DFUZZER='"manifest"'
%C%_replay_manifest_LDADD = $(MANIFEST_LIBS)
%C%_replay_manifest_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_NO_HASH)

check_PROGRAMS += %D%/replay_path_list
%C%_replay_path_list_SOURCES = %D%/fuzz_path_list.c $(FUZZ_REPLAY)
%C%_replay_path_list_CPPFLAGS = $(AM_CPPFLAGS) -DFUZZER='"path_list"'
%C%_replay_path_list_LDADD = $(WIRE_LIBS)

check_PROGRAMS += %D%/replay_site_files
%C%_replay_site_files_SOURCES = %D%/fuzz_site_files.c $(FUZZ_FILES) $(FUZZ_REPLAY)
%C%_replay_site_files_CPPFLAGS = $(AM_CPPFLAGS) -DFUZZER='"site_files"'
%C%_replay_site_files_LDADD = libtest.a $(CLI_LIBS)

check_PROGRAMS += %D%/replay_credentials
%C%_replay_credentials_SOURCES = %D%/fuzz_credentials.c $(FUZZ_FILES) $(FUZZ_REPLAY)
%C%_replay_credentials_CPPFLAGS = $(AM_CPPFLAGS) -DFUZZER='"credentials"'
%C%_replay_credentials_LDADD = libtest.a $(CLI_LIBS)

check_PROGRAMS += %D%/replay_config
%C%_replay_config_SOURCES = %D%/fuzz_config.c $(FUZZ_FILES) $(FUZZ_REPLAY)
%C%_replay_config_CPPFLAGS = $(AM_CPPFLAGS) -DFUZZER='"config"'
%C%_replay_config_LDADD = libtest.a $(RUNTIME_LIBS)

check_PROGRAMS += %D%/replay_draft_log
%C%_replay_draft_log_SOURCES = %D%/fuzz_draft_log.c $(FUZZ_RECORDS) $(FUZZ_REPLAY)
%C%_replay_draft_log_CPPFLAGS = $(AM_CPPFLAGS) -DFUZZER='"draft_log"'
%C%_replay_draft_log_LDADD = libtest.a $(STORE_LIBS)
%C%_replay_draft_log_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_NO_CHECKSUM)

check_PROGRAMS += %D%/replay_store_index
%C%_replay_store_index_SOURCES = %D%/fuzz_store_index.c $(FUZZ_RECORDS) $(FUZZ_REPLAY)
%C%_replay_store_index_CPPFLAGS = $(AM_CPPFLAGS) -DFUZZER='"store_index"'
%C%_replay_store_index_LDADD = libtest.a $(STORE_LIBS)
%C%_replay_store_index_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_NO_CHECKSUM)

check_PROGRAMS += %D%/replay_backup
%C%_replay_backup_SOURCES = %D%/fuzz_backup.c $(FUZZ_RECORDS) $(FUZZ_REPLAY)
%C%_replay_backup_CPPFLAGS = $(AM_CPPFLAGS) -DFUZZER='"backup"'
%C%_replay_backup_LDADD = libtest.a $(MASTER_LIBS)
%C%_replay_backup_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_NO_CHECKSUM)

check_PROGRAMS += %D%/replay_saved_times
%C%_replay_saved_times_SOURCES = %D%/fuzz_saved_times.c $(FUZZ_RECORDS) $(FUZZ_REPLAY)
%C%_replay_saved_times_CPPFLAGS = $(AM_CPPFLAGS) -DFUZZER='"saved_times"'
%C%_replay_saved_times_LDADD = libtest.a $(MASTER_LIBS)
%C%_replay_saved_times_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_NO_CHECKSUM)

check_PROGRAMS += %D%/replay_gateways
%C%_replay_gateways_SOURCES = %D%/fuzz_gateways.c $(FUZZ_FILES) $(FUZZ_REPLAY)
%C%_replay_gateways_CPPFLAGS = $(AM_CPPFLAGS) -DFUZZER='"gateways"'
%C%_replay_gateways_LDADD = libtest.a $(API_LIBS) $(MASTER_LIBS) $(CMOCKA_LIBS)
%C%_replay_gateways_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_NO_SIGNATURE)

check_PROGRAMS += %D%/replay_join_token
%C%_replay_join_token_SOURCES = %D%/fuzz_join_token.c %D%/no_checksum.c $(FUZZ_REPLAY)
%C%_replay_join_token_CPPFLAGS = $(AM_CPPFLAGS) -DFUZZER='"join_token"'
%C%_replay_join_token_LDADD = $(SECURITY_LIBS)
%C%_replay_join_token_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_NO_CHECKSUM)

check_PROGRAMS += %D%/replay_certificate
%C%_replay_certificate_SOURCES = %D%/fuzz_certificate.c %D%/no_checksum.c $(FUZZ_REPLAY)
%C%_replay_certificate_CPPFLAGS = $(AM_CPPFLAGS) -DFUZZER='"certificate"'
%C%_replay_certificate_LDADD = $(SECURITY_LIBS)
%C%_replay_certificate_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_NO_CHECKSUM)

if CSI
check_PROGRAMS += %D%/replay_grpc
%C%_replay_grpc_SOURCES = %D%/fuzz_grpc.c $(FUZZ_REPLAY)
%C%_replay_grpc_CPPFLAGS = $(AM_CPPFLAGS) $(CSI_CFLAGS) -DFUZZER='"grpc"'
%C%_replay_grpc_LDADD = libtest.a $(CSI_LIBS)
$(%C%_replay_grpc_OBJECTS): $(CSI_SCHEMA).h
endif

if FUZZERS
noinst_PROGRAMS += %D%/fuzz_s3_chunks %D%/fuzz_s3_request
noinst_PROGRAMS += %D%/fuzz_frame %D%/fuzz_messages %D%/fuzz_journal
noinst_PROGRAMS += %D%/fuzz_connection
noinst_PROGRAMS += %D%/fuzz_s3_xml
FUZZER_LINK = $(AM_LDFLAGS) -fsanitize=fuzzer

%C%_fuzz_frame_LDADD = $(WIRE_LIBS)
%C%_fuzz_frame_LDFLAGS = $(FUZZER_LINK)
%C%_fuzz_messages_LDADD = $(WIRE_LIBS)
%C%_fuzz_messages_LDFLAGS = $(FUZZER_LINK)
%C%_fuzz_journal_LDADD = $(WIRE_LIBS)
%C%_fuzz_journal_LDFLAGS = $(FUZZER_LINK)
%C%_fuzz_connection_LDADD = libtest.a $(RPC_LIBS)
%C%_fuzz_connection_LDFLAGS = $(FUZZER_LINK)
%C%_fuzz_s3_chunks_LDADD = libapi.a libruntime.a $(CODEC_LIBS) $(CURL_LIBS)
%C%_fuzz_s3_chunks_LDFLAGS = $(FUZZER_LINK)
%C%_fuzz_s3_xml_LDADD = $(UFS_LIBS)
%C%_fuzz_s3_xml_LDFLAGS = $(FUZZER_LINK)
%C%_fuzz_s3_request_LDADD = libapi.a libruntime.a $(CODEC_LIBS) $(CURL_LIBS)
%C%_fuzz_s3_request_LDFLAGS = $(FUZZER_LINK)

noinst_PROGRAMS += %D%/fuzz_delegation
%C%_fuzz_delegation_LDADD = $(%C%_replay_delegation_LDADD)
%C%_fuzz_delegation_LDFLAGS = $(FUZZER_LINK)

noinst_PROGRAMS += %D%/fuzz_listing
%C%_fuzz_listing_LDADD = $(%C%_replay_listing_LDADD)
%C%_fuzz_listing_LDFLAGS = $(FUZZER_LINK)

noinst_PROGRAMS += %D%/fuzz_manifest
%C%_fuzz_manifest_LDADD = $(MANIFEST_LIBS)
%C%_fuzz_manifest_LDFLAGS = $(FUZZER_LINK) $(FUZZ_NO_HASH)

noinst_PROGRAMS += %D%/fuzz_path_list
%C%_fuzz_path_list_LDADD = $(WIRE_LIBS)
%C%_fuzz_path_list_LDFLAGS = $(FUZZER_LINK)

noinst_PROGRAMS += %D%/fuzz_site_files
%C%_fuzz_site_files_SOURCES = %D%/fuzz_site_files.c $(FUZZ_FILES)
%C%_fuzz_site_files_LDADD = $(%C%_replay_site_files_LDADD)
%C%_fuzz_site_files_LDFLAGS = $(FUZZER_LINK)

noinst_PROGRAMS += %D%/fuzz_credentials
%C%_fuzz_credentials_SOURCES = %D%/fuzz_credentials.c $(FUZZ_FILES)
%C%_fuzz_credentials_LDADD = $(%C%_replay_credentials_LDADD)
%C%_fuzz_credentials_LDFLAGS = $(FUZZER_LINK)

noinst_PROGRAMS += %D%/fuzz_config
%C%_fuzz_config_SOURCES = %D%/fuzz_config.c $(FUZZ_FILES)
%C%_fuzz_config_LDADD = $(%C%_replay_config_LDADD)
%C%_fuzz_config_LDFLAGS = $(FUZZER_LINK)

noinst_PROGRAMS += %D%/fuzz_draft_log
%C%_fuzz_draft_log_SOURCES = %D%/fuzz_draft_log.c $(FUZZ_RECORDS)
%C%_fuzz_draft_log_LDADD = $(%C%_replay_draft_log_LDADD)
%C%_fuzz_draft_log_LDFLAGS = $(FUZZER_LINK) $(FUZZ_NO_CHECKSUM)

noinst_PROGRAMS += %D%/fuzz_store_index
%C%_fuzz_store_index_SOURCES = %D%/fuzz_store_index.c $(FUZZ_RECORDS)
%C%_fuzz_store_index_LDADD = $(%C%_replay_store_index_LDADD)
%C%_fuzz_store_index_LDFLAGS = $(FUZZER_LINK) $(FUZZ_NO_CHECKSUM)

noinst_PROGRAMS += %D%/fuzz_backup
%C%_fuzz_backup_SOURCES = %D%/fuzz_backup.c $(FUZZ_RECORDS)
%C%_fuzz_backup_LDADD = $(%C%_replay_backup_LDADD)
%C%_fuzz_backup_LDFLAGS = $(FUZZER_LINK) $(FUZZ_NO_CHECKSUM)

noinst_PROGRAMS += %D%/fuzz_saved_times
%C%_fuzz_saved_times_SOURCES = %D%/fuzz_saved_times.c $(FUZZ_RECORDS)
%C%_fuzz_saved_times_LDADD = $(%C%_replay_saved_times_LDADD)
%C%_fuzz_saved_times_LDFLAGS = $(FUZZER_LINK) $(FUZZ_NO_CHECKSUM)

noinst_PROGRAMS += %D%/fuzz_gateways
%C%_fuzz_gateways_SOURCES = %D%/fuzz_gateways.c $(FUZZ_FILES)
%C%_fuzz_gateways_LDADD = $(%C%_replay_gateways_LDADD)
%C%_fuzz_gateways_LDFLAGS = $(FUZZER_LINK) $(FUZZ_NO_SIGNATURE)

noinst_PROGRAMS += %D%/fuzz_join_token
%C%_fuzz_join_token_SOURCES = %D%/fuzz_join_token.c %D%/no_checksum.c
%C%_fuzz_join_token_LDADD = $(%C%_replay_join_token_LDADD)
%C%_fuzz_join_token_LDFLAGS = $(FUZZER_LINK) $(FUZZ_NO_CHECKSUM)

noinst_PROGRAMS += %D%/fuzz_certificate
%C%_fuzz_certificate_SOURCES = %D%/fuzz_certificate.c %D%/no_checksum.c
%C%_fuzz_certificate_LDADD = $(%C%_replay_certificate_LDADD)
%C%_fuzz_certificate_LDFLAGS = $(FUZZER_LINK) $(FUZZ_NO_CHECKSUM)

if CSI
noinst_PROGRAMS += %D%/fuzz_grpc
%C%_fuzz_grpc_CPPFLAGS = $(AM_CPPFLAGS) $(CSI_CFLAGS)
%C%_fuzz_grpc_LDADD = $(%C%_replay_grpc_LDADD)
%C%_fuzz_grpc_LDFLAGS = $(FUZZER_LINK)
$(%C%_fuzz_grpc_OBJECTS): $(CSI_SCHEMA).h
endif
endif
