noinst_LIBRARIES += libsecurity.a
libsecurity_a_SOURCES =
libsecurity_a_SOURCES += %D%/credential.h
libsecurity_a_SOURCES += %D%/ticket.c %D%/ticket.h
libsecurity_a_SOURCES += %D%/ticket_needs.c %D%/ticket_needs.h
libsecurity_a_SOURCES += %D%/token.c %D%/token.h
libsecurity_a_CFLAGS = $(AM_CFLAGS) $(MSGPACK_CFLAGS) $(CRYPTO_CFLAGS)
