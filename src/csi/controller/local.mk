libcsi_a_SOURCES += %D%/controller.c %D%/controller.h
