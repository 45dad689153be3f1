libcsi_a_SOURCES += %D%/capacity.c %D%/capacity.h
libcsi_a_SOURCES += %D%/controller.c %D%/controller.h
libcsi_a_SOURCES += %D%/create.c
libcsi_a_SOURCES += %D%/delete.c
libcsi_a_SOURCES += %D%/job.c %D%/job.h
libcsi_a_SOURCES += %D%/methods.h
libcsi_a_SOURCES += %D%/naming.c %D%/naming.h
