AC_PREREQ([2.71])
AC_INIT([acached], [0.11.0])
AC_CONFIG_SRCDIR([src/main.c])
AC_CONFIG_AUX_DIR([contrib/build-aux])
AC_CONFIG_MACRO_DIRS([contrib/m4])
AC_CONFIG_HEADERS([config.h])
AM_INIT_AUTOMAKE([1.16 foreign subdir-objects -Wall -Werror no-dist-gzip dist-xz])
AM_SILENT_RULES([yes])

AS_IF([test -z "$CC" && test "$cross_compiling" = no],
  [CC=`"$srcdir/contrib/find-compiler" 2>&1` || AC_MSG_ERROR([$CC])])
AC_PROG_CC
refusal=`CC=$CC "$srcdir/contrib/find-compiler" 2>&1` || AC_MSG_ERROR([$refusal])
CC="$CC -std=gnu23"
AC_USE_SYSTEM_EXTENSIONS
AC_SYS_LARGEFILE
AM_PROG_AR
AC_PROG_RANLIB
AC_PROG_LN_S
AC_CHECK_TOOL([NM], [nm])
AC_CHECK_TOOL([OBJCOPY], [objcopy])
AC_SUBST([ARFLAGS], [cr])
AC_REQUIRE_AUX_FILE([tap-driver.sh])
m4_ifndef([PKG_PROG_PKG_CONFIG],
  [m4_fatal([pkg.m4 was not found: install the Debian package pkg-config])])
PKG_PROG_PKG_CONFIG
AS_IF([test -z "$PKG_CONFIG"],
  [AC_MSG_ERROR([pkg-config was not found: install the Debian package pkg-config (contrib/install-deps --build installs all build dependencies)])])

dnl ACACHED_LACKS(WHAT, DEBIAN-PACKAGE): fails.
AC_DEFUN([ACACHED_LACKS],
  [AC_MSG_ERROR([$1 was not found: install the Debian package $2 (contrib/install-deps --build installs all build dependencies; on an older system or without root, use contrib/bundle/make-bundle)])])
dnl ACACHED_NEED(VARIABLE, MODULE, DEBIAN-PACKAGE): a library that must be here.
AC_DEFUN([ACACHED_NEED],
  [PKG_CHECK_MODULES([$1], [$2], [], [ACACHED_LACKS([$2], [$3])])])

AC_CHECK_DECL([FUSE_TMPFILE], [],
  [ACACHED_LACKS([linux/fuse.h of Linux 6.1 or later], [linux-libc-dev])],
  [#include <linux/fuse.h>])
dnl The source compiles with the headers of each of these versions.
ACACHED_NEED([UV], [libuv >= 1.44], [libuv1-dev])
PKG_CHECK_MODULES([MSGPACK], [msgpack-c >= 4.0], [], dnl its name from Debian 13 on
  [ACACHED_NEED([MSGPACK], [msgpack >= 4.0], [libmsgpack-dev])])
ACACHED_NEED([RAFT], [raft >= 0.22], [libraft-dev (from bookworm-backports on Debian 12)])
ACACHED_NEED([FUSE], [fuse3 >= 3.14], [libfuse3-dev])
ACACHED_NEED([CURL], [libcurl >= 7.88], [libcurl4-openssl-dev])
ACACHED_NEED([CRYPTO], [libssl >= 3.0 libcrypto >= 3.0], [libssl-dev])
ACACHED_NEED([EXPAT], [expat >= 2.2], [libexpat1-dev])
ACACHED_NEED([GSSAPI], [krb5-gssapi >= 1.17], [libkrb5-dev])
ACACHED_NEED([JANSSON], [jansson >= 2.14], [libjansson-dev])
ACACHED_NEED([YAML], [yaml-0.1 >= 0.2.1], [libyaml-dev])
ACACHED_NEED([MHD], [libmicrohttpd >= 0.9.74], [libmicrohttpd-dev])
ACACHED_NEED([LZ4], [liblz4 >= 1.8], [liblz4-dev])
ACACHED_NEED([ISAL], [libisal >= 2.22], [libisal-dev])
ACACHED_NEED([XXHASH], [libxxhash >= 0.8], [libxxhash-dev])

# iconv() is in the C library, unless GNU libiconv's header comes first, as in
# a conda environment.
AC_LINK_IFELSE([AC_LANG_PROGRAM([[#include <iconv.h>]], [[iconv_open("", "");]])],
  [], [LIBS="$LIBS -liconv"])

AC_ARG_WITH([cmocka],
  [AS_HELP_STRING([--without-cmocka], [do not build the unit tests, even if cmocka is installed])])
AS_IF([test "$with_cmocka" != no],
  [PKG_CHECK_MODULES([CMOCKA], [cmocka >= 1.1.5], [have_cmocka=yes], [have_cmocka=no])])
AM_CONDITIONAL([HAVE_CMOCKA], [test "$have_cmocka" = yes])
# Only a test uses libnfs, whose version 6 has other functions.
PKG_CHECK_MODULES([NFS], [libnfs >= 4 libnfs < 6], [have_nfs=yes], [have_nfs=no])
AM_CONDITIONAL([HAVE_NFS], [test "$have_nfs" = yes])

ACACHED_CSI
ACACHED_WARNINGS
ACACHED_SANITIZERS

dnl mount(8) looks for mount.fuse.acached in /sbin alone; a build for a prefix of
dnl one's own leaves /sbin alone.
AC_ARG_WITH([mount-helper-dir],
  [AS_HELP_STRING([--with-mount-helper-dir=DIR], [directory for mount.fuse.acached (default: /sbin, or PREFIX/sbin if PREFIX is not /usr or /usr/local)])],
  [mounthelperdir=$withval],
  [AS_CASE([$prefix], [NONE|/usr|/usr/local], [mounthelperdir=/sbin],
    [mounthelperdir='${exec_prefix}/sbin'])])
AC_SUBST([mounthelperdir])
AC_ARG_WITH([systemd-unit-dir],
  [AS_HELP_STRING([--with-systemd-unit-dir=DIR], [directory for the systemd units (default: PREFIX/lib/systemd/system)])],
  [systemdunitdir=$withval], [systemdunitdir='${prefix}/lib/systemd/system'])
AC_SUBST([systemdunitdir])

AC_CONFIG_FILES([Makefile])
AC_OUTPUT
