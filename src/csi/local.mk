EXTRA_DIST += %D%/schema/csi.proto

# The generated code stays outside src/, where the lints would find it.
CSI_SCHEMA = generated/csi/schema/csi.pb-c

if CSI
CSI_DEFINE = -DHAVE_CSI
CSI_CFLAGS = -Igenerated $(NGHTTP2_CFLAGS) $(PROTOBUF_C_CFLAGS)
CSI_LIBS = libcsi.a libshow.a libhttp.a liblaunch.a libcodec.a $(CLIENT_LIBS) \
	$(MHD_LIBS) $(NGHTTP2_LIBS) $(PROTOBUF_C_LIBS)

noinst_LIBRARIES += libcsi.a
libcsi_a_SOURCES =
libcsi_a_SOURCES += %D%/common/driver.c %D%/common/driver.h
libcsi_a_SOURCES += %D%/common/process.c %D%/common/process.h
libcsi_a_SOURCES += %D%/common/token_client.c %D%/common/token_client.h
libcsi_a_SOURCES += %D%/common/volume.c %D%/common/volume.h
libcsi_a_SOURCES += %D%/common/volume_metrics.c %D%/common/volume_metrics.h
libcsi_a_SOURCES += %D%/csi_main.c
libcsi_a_SOURCES += %D%/grpc/grpc.h %D%/grpc/private.h
libcsi_a_SOURCES += %D%/grpc/headers.c %D%/grpc/headers.h
libcsi_a_SOURCES += %D%/grpc/listener.c %D%/grpc/listener.h
libcsi_a_SOURCES += %D%/grpc/server.c
libcsi_a_SOURCES += %D%/grpc/session.c %D%/grpc/session.h
libcsi_a_SOURCES += %D%/grpc/strings.c %D%/grpc/strings.h
libcsi_a_SOURCES += %D%/identity.c %D%/identity.h
libcsi_a_SOURCES += %D%/registration.c %D%/registration.h
libcsi_a_SOURCES += %D%/standby_main.c
include %D%/controller/local.mk
include %D%/mountpoints/local.mk
include %D%/node/local.mk
nodist_libcsi_a_SOURCES = generated/csi/schema/csi.pb-c.c
libcsi_a_CFLAGS = $(AM_CFLAGS) $(CSI_CFLAGS) $(MSGPACK_CFLAGS) $(CRYPTO_CFLAGS) \
	$(JANSSON_CFLAGS)
CLEANFILES += $(CSI_SCHEMA).c $(CSI_SCHEMA).h

# BUILT_SOURCES would not apply to `make acached`.
$(libcsi_a_OBJECTS): $(CSI_SCHEMA).h
$(CSI_SCHEMA).c: $(CSI_SCHEMA).h
	@test -f $@ || { rm -f $(CSI_SCHEMA).h; $(MAKE) $(AM_MAKEFLAGS) $(CSI_SCHEMA).h; }
$(CSI_SCHEMA).h: %D%/schema/csi.proto
	$(AM_V_GEN)$(MKDIR_P) generated && $(PROTOC_C) -I$(top_srcdir)/src --c_out=generated \
		$(top_srcdir)/src/csi/schema/csi.proto && touch $(CSI_SCHEMA).c
endif
