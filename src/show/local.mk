noinst_LIBRARIES += libshow.a
libshow_a_SOURCES =
libshow_a_SOURCES += %D%/cluster.c %D%/cluster.h
libshow_a_SOURCES += %D%/counts.c %D%/counts.h
libshow_a_SOURCES += %D%/entry.c %D%/entry.h
libshow_a_SOURCES += %D%/health.c %D%/health.h
libshow_a_SOURCES += %D%/json.c %D%/json.h
libshow_a_CFLAGS = $(AM_CFLAGS) $(MSGPACK_CFLAGS) $(JANSSON_CFLAGS)
