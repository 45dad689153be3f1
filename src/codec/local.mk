noinst_LIBRARIES += libcodec.a
libcodec_a_SOURCES =
libcodec_a_SOURCES += %D%/base64.c %D%/base64.h
libcodec_a_SOURCES += %D%/s3_sign.c %D%/s3_sign.h
libcodec_a_SOURCES += %D%/text.c %D%/text.h
libcodec_a_SOURCES += %D%/url.c %D%/url.h
libcodec_a_SOURCES += %D%/xml.c %D%/xml.h
libcodec_a_CFLAGS = $(AM_CFLAGS) $(CRYPTO_CFLAGS) $(EXPAT_CFLAGS)
