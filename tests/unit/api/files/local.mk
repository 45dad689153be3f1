check_PROGRAMS += %D%/test_files
%C%_test_files_SOURCES = %D%/test_files.c %D%/fake_request.c %D%/fake_request.h
%C%_test_files_LDADD = libtest.a libapi.a libclient.a $(MASTER_LIBS) $(CMOCKA_LIBS)
check_PROGRAMS += %D%/test_download
%C%_test_download_SOURCES = %D%/test_download.c %D%/fake_request.c %D%/fake_request.h
%C%_test_download_LDADD = libtest.a $(API_LIBS) $(UFS_LIBS) $(CMOCKA_LIBS)
%C%_test_download_LDFLAGS = $(AM_LDFLAGS) -Wl,--wrap=client_open \
	-Wl,--wrap=client_grant_open -Wl,--wrap=client_grant_get \
	-Wl,--wrap=client_read -Wl,--wrap=client_read_cancel \
	-Wl,--wrap=client_in_use -Wl,--wrap=client_in_use_ms \
	-Wl,--wrap=client_run
