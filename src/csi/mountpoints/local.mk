libcsi_a_SOURCES += %D%/mirror.c
libcsi_a_SOURCES += %D%/mountpoints.c %D%/mountpoints.h
libcsi_a_SOURCES += %D%/peer.c %D%/peer.h
libcsi_a_SOURCES += %D%/plan.c %D%/plan.h
libcsi_a_SOURCES += %D%/record.c %D%/record.h
libcsi_a_SOURCES += %D%/requests.c
libcsi_a_SOURCES += %D%/server.c %D%/server.h
libcsi_a_SOURCES += %D%/table.c %D%/table.h
