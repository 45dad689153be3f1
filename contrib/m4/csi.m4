# ACACHED_CSI: --enable-csi; sets the conditional CSI.
AC_DEFUN([ACACHED_CSI], [
AC_ARG_ENABLE([csi],
  [AS_HELP_STRING([--disable-csi], [do not build the CSI driver for Kubernetes (default: build it if libnghttp2, libprotobuf-c and protoc-c are found)])],
  [], [enable_csi=auto])
AC_ARG_VAR([PROTOC_C], [the protobuf compiler for C])
csi_missing=
AS_IF([test "$enable_csi" != no], [
  PKG_CHECK_MODULES([NGHTTP2], [libnghttp2 >= 1.43], [], [csi_missing="$csi_missing libnghttp2-dev"])
  PKG_CHECK_MODULES([PROTOBUF_C], [libprotobuf-c >= 1.3], [], [csi_missing="$csi_missing libprotobuf-c-dev"])
  AC_CHECK_PROGS([PROTOC_C], [protoc-c])
  AS_IF([test -z "$PROTOC_C"], [csi_missing="$csi_missing protobuf-c-compiler"])])
AS_IF([test "$enable_csi" = no], [],
  [test -z "$csi_missing"], [enable_csi=yes],
  [test "$enable_csi" = auto], [enable_csi=no
    AC_MSG_WARN([building without the CSI driver for Kubernetes; it needs these Debian packages:$csi_missing])],
  [AC_MSG_ERROR([--enable-csi needs these Debian packages:$csi_missing (contrib/install-deps --build installs all build dependencies)])])
AM_CONDITIONAL([CSI], [test "$enable_csi" = yes])
])
