noinst_LIBRARIES += libclient.a
libclient_a_SOURCES = \
	%D%/ahead.c \
	%D%/client.c %D%/client.h \
	%D%/grants.c \
	%D%/in_use.c \
	%D%/internal.h \
	%D%/leases.c %D%/leases.h \
	%D%/operations.c %D%/operations.h \
	%D%/piece.c %D%/piece.h \
	%D%/read.c \
	%D%/run.c \
	%D%/sums.c %D%/sums.h
libclient_a_CFLAGS = $(AM_CFLAGS) $(MSGPACK_CFLAGS)
