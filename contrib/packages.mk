# The service account, and the packages for distributions.
EXTRA_DIST += contrib/apt-sources
EXTRA_DIST += contrib/build-deb
EXTRA_DIST += contrib/bundle/make-bundle
EXTRA_DIST += contrib/bundle/install-services
EXTRA_DIST += contrib/bundle/pack.py
EXTRA_DIST += contrib/debian
EXTRA_DIST += contrib/python/install-package
EXTRA_DIST += contrib/rpm
EXTRA_DIST += contrib/systemd/services.in

sysusersdir = $(prefix)/lib/sysusers.d
dist_sysusers_DATA = contrib/systemd/acached-sysusers.conf
dist_pkgdata_DATA = contrib/systemd/00-root.conf
servicesdir = $(pkglibexecdir)
services_SCRIPTS = contrib/systemd/services
CLEANFILES += $(services_SCRIPTS)

contrib/systemd/services: contrib/systemd/services.in Makefile
	$(AM_V_GEN)$(MKDIR_P) $(@D) && sed -e 's|@bindir[@]|$(bindir)|g' \
		-e 's|@pkgdatadir[@]|$(pkgdatadir)|g' \
		-e 's|@systemdunitdir[@]|$(systemdunitdir)|g' \
		-e 's|@sysusersdir[@]|$(sysusersdir)|g' $< >$@.new && \
		chmod +x $@.new && mv $@.new $@

# The units need their account.  A staged or private installation leaves the
# host alone.
install-exec-local: install-binPROGRAMS install-servicesSCRIPTS install-dist_sysusersDATA \
		install-dist_pkgdataDATA install-systemdunitDATA
	@case "$(DESTDIR):$$(id -u):$(systemdunitdir)" in \
	:0:/usr/local/lib/systemd/* | :0:/usr/lib/systemd/* | :0:/lib/systemd/* | :0:/etc/systemd/*) \
		! command -v systemd-sysusers >/dev/null || $(servicesdir)/services install ;; \
	esac

#   make deb [SUITES="bookworm trixie"]
.PHONY: deb
deb: dist
	$(srcdir)/contrib/build-deb $(distdir).tar.xz deb $(SUITES)

# The archive and the wheel for any Linux.  They have their own compiler.
.PHONY: bundle
bundle:
	$(srcdir)/contrib/bundle/make-bundle
