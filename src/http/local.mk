noinst_LIBRARIES += libhttp.a
libhttp_a_SOURCES = \
	%D%/admin.c %D%/admin.h \
	%D%/certificate.c %D%/certificate.h \
	%D%/exchange.c \
	%D%/head.c \
	%D%/http.c %D%/http.h \
	%D%/internal.h \
	%D%/listener.c %D%/listener.h \
	%D%/timeouts.c \
	%D%/tunnel.c %D%/tunnel.h \
	%D%/peer_account.c %D%/peer_account.h \
	%D%/strict.c %D%/strict.h
libhttp_a_CFLAGS = $(AM_CFLAGS) $(MHD_CFLAGS) $(CRYPTO_CFLAGS)
