libcsi_a_SOURCES += %D%/mountpoints.h
