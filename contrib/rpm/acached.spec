# Build with: rpmbuild -tb acached-VERSION.tar.xz
# This spec has been built and linted on Debian, but not installed on Fedora or EL.

# The library is linked from one relocatable object, which LTO does not support.
%global _lto_cflags %{nil}
# Debian's rpm lacks these macros.
%{!?_unitdir:%global _unitdir %{_prefix}/lib/systemd/system}
%{!?_sysusersdir:%global _sysusersdir %{_prefix}/lib/sysusers.d}
%{!?_tmpfilesdir:%global _tmpfilesdir %{_prefix}/lib/tmpfiles.d}
%{!?python3_sitelib:%global python3_sitelib %{_prefix}/lib/python3/dist-packages}

Name:           acached
Version:        0.11.0
Release:        1%{?dist}
Summary:        Distributed cache between training jobs and their storage
License:        Apache-2.0
Group:          System/Filesystems
Source0:        %{name}-%{version}.tar.xz

BuildRequires:  gcc >= 14
BuildRequires:  make
BuildRequires:  pkgconfig(expat) >= 2.2
BuildRequires:  pkgconfig(fuse3) >= 3.14
BuildRequires:  pkgconfig(jansson) >= 2.14
BuildRequires:  pkgconfig(krb5-gssapi) >= 1.17
BuildRequires:  pkgconfig(libcrypto) >= 3.0
BuildRequires:  pkgconfig(libssl) >= 3.0
BuildRequires:  pkgconfig(libcurl) >= 7.88
BuildRequires:  pkgconfig(libisal) >= 2.22
BuildRequires:  pkgconfig(liblz4) >= 1.8
BuildRequires:  pkgconfig(libmicrohttpd) >= 0.9.74
BuildRequires:  pkgconfig(libnghttp2) >= 1.43
BuildRequires:  pkgconfig(libprotobuf-c) >= 1.3
BuildRequires:  pkgconfig(libuv) >= 1.44
BuildRequires:  pkgconfig(libxxhash) >= 0.8
BuildRequires:  (pkgconfig(msgpack-c) >= 4.0 or pkgconfig(msgpack) >= 4.0)
BuildRequires:  pkgconfig(raft) >= 0.22
BuildRequires:  pkgconfig(yaml-0.1) >= 0.2.1
BuildRequires:  protobuf-c-compiler
BuildRequires:  python3-devel >= 3.11
BuildRequires:  systemd-rpm-macros
Requires:       acl
Requires:       fuse3
Requires(post): findutils
Requires(post): systemd
Requires(preun): findutils
Requires(preun): util-linux

%description
acached shows S3, HDFS, Azure, Google Cloud Storage, NFS and web servers as
ordinary files in a mounted folder, and caches their data on the disks of the
nodes that read it. This package has all roles, the command line and the
systemd units. It does not start or enable any service.

%package libs
Summary:        Client library of the acached distributed cache
Group:          System/Libraries

%description libs
With this library, programs read the files of a cluster without a mountpoint.

%package devel
Summary:        Development files for the acached client library
Group:          Development/Libraries/C and C++
Requires:       %{name}-libs%{?_isa} = %{version}-%{release}

%description devel
The header and the pkg-config file of the acached client library.

%package -n python3-%{name}
Summary:        Python client of the acached distributed cache
Group:          Development/Languages/Python
BuildArch:      noarch
Requires:       %{name}-libs = %{version}-%{release}

%description -n python3-%{name}
Reads the files of an acached cluster from Python, without a mountpoint.

%prep
%setup -q

%build
%configure --without-cmocka --enable-csi --docdir=%{_docdir}/%{name} \
    --with-systemd-unit-dir=%{_unitdir} --with-mount-helper-dir=%{_sbindir}
%make_build

%install
%make_install
rm %{buildroot}%{_libdir}/libacached.a
chmod 755 %{buildroot}%{_libdir}/libacached.so.%{version}
contrib/python/install-package %{buildroot}%{python3_sitelib}

%check
./acached --version

# An upgrade must not restart anything, so the systemd macros are not used.
%post
%{_libexecdir}/%{name}/services install || :

%posttrans
%{_libexecdir}/%{name}/services upgrade || :

%preun
if [ "$1" = 0 ]; then
    %{_libexecdir}/%{name}/services remove || :
fi

%post libs -p /sbin/ldconfig

%postun libs -p /sbin/ldconfig

%files
%license COPYING
%doc %{_docdir}/%{name}
%{_bindir}/acached
%{_sbindir}/mount.fuse.acached
%{_libexecdir}/%{name}
%{_datadir}/%{name}
%{_datadir}/bash-completion/completions/acached
%{_mandir}/man1/acached*.1*
%{_mandir}/man5/acached.conf.5*
%{_mandir}/man7/acached-*.7*
%{_sysusersdir}/acached-sysusers.conf
%{_tmpfilesdir}/acached-tmpfiles.conf
%{_unitdir}/acached-*.service

%files libs
%license COPYING
%{_libdir}/libacached.so.0*

%files devel
%{_includedir}/acached
%{_libdir}/libacached.so
%{_libdir}/pkgconfig/acached.pc

%files -n python3-%{name}
%{python3_sitelib}/acached
%{python3_sitelib}/acached-%{version}.dist-info

%changelog
* Sun Jan 10 2027 acached maintainers - 0.11.0-1
- Release 0.11.0.

* Tue Jan 05 2027 acached maintainers - 0.10.0-1
- Release 0.10.0.

* Sun Jan 03 2027 acached maintainers - 0.9.0-1
- Release 0.9.0.

* Fri Jan 01 2027 acached maintainers - 0.8.0-1
- Release 0.8.0.

* Fri Jan 01 2027 acached maintainers - 0.7.0-1
- Release 0.7.0.

* Fri Jan 01 2027 acached maintainers - 0.6.0-1
- Release 0.6.0.

* Wed Dec 30 2026 acached maintainers - 0.5.0-1
- Release 0.5.0.

* Mon Dec 28 2026 acached maintainers - 0.4.0-1
- Release 0.4.0.

* Sat Dec 26 2026 acached maintainers - 0.3.0-1
- Release 0.3.0.
