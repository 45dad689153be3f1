libcsi_a_SOURCES += %D%/node.c %D%/node.h
