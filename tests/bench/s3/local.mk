# The S3 endpoint of the benchmarks; see main.c.
EXTRA_PROGRAMS += %D%/endpoint
%C%_endpoint_SOURCES =
%C%_endpoint_SOURCES += %D%/api.c
%C%_endpoint_SOURCES += %D%/api.h
%C%_endpoint_SOURCES += %D%/channel.c
%C%_endpoint_SOURCES += %D%/channel.h
%C%_endpoint_SOURCES += %D%/listing.c
%C%_endpoint_SOURCES += %D%/main.c
%C%_endpoint_SOURCES += %D%/objects.c
%C%_endpoint_SOURCES += %D%/objects.h
%C%_endpoint_SOURCES += %D%/pace.c
%C%_endpoint_SOURCES += %D%/pace.h
%C%_endpoint_SOURCES += %D%/request.c
%C%_endpoint_CFLAGS = $(AM_CFLAGS) $(CRYPTO_CFLAGS) $(ISAL_CFLAGS)
%C%_endpoint_LDADD = $(CRYPTO_LIBS) $(ISAL_LIBS) -lm
