# What is installed besides the program.
EXTRA_DIST += .dockerignore
EXTRA_DIST += %D%/container/Containerfile
EXTRA_DIST += %D%/container/install-packages
EXTRA_DIST += %D%/container/acached-hook
EXTRA_DIST += %D%/container/acached-kubernetes.bash
EXTRA_DIST += %D%/container/acached-node
EXTRA_DIST += %D%/container/acached-secret.jq
EXTRA_DIST += %D%/container/acached-setup
EXTRA_DIST += %D%/find-compiler
EXTRA_DIST += %D%/guest-64k.config
EXTRA_DIST += %D%/helm/acached/Chart.yaml
EXTRA_DIST += %D%/helm/acached/files/acached-alerts.yml
EXTRA_DIST += %D%/helm/acached/files/config-keys.yaml
EXTRA_DIST += %D%/helm/acached/templates/NOTES.txt
EXTRA_DIST += %D%/helm/acached/templates/_config.tpl
EXTRA_DIST += %D%/helm/acached/templates/_names.tpl
EXTRA_DIST += %D%/helm/acached/templates/_pods.tpl
EXTRA_DIST += %D%/helm/acached/templates/accounts.yaml
EXTRA_DIST += %D%/helm/acached/templates/config.yaml
EXTRA_DIST += %D%/helm/acached/templates/csi.yaml
EXTRA_DIST += %D%/helm/acached/templates/hooks.yaml
EXTRA_DIST += %D%/helm/acached/templates/masters.yaml
EXTRA_DIST += %D%/helm/acached/templates/network-policy.yaml
EXTRA_DIST += %D%/helm/acached/templates/nodes.yaml
EXTRA_DIST += %D%/helm/acached/templates/prometheus.yaml
EXTRA_DIST += %D%/helm/acached/templates/services.yaml
EXTRA_DIST += %D%/helm/acached/templates/storage-class.yaml
EXTRA_DIST += %D%/helm/acached/templates/volumes.yaml
EXTRA_DIST += %D%/helm/acached/templates/workers.yaml
EXTRA_DIST += %D%/helm/acached/values.schema.json
EXTRA_DIST += %D%/helm/acached/values.yaml
EXTRA_DIST += %D%/install-deps
EXTRA_DIST += %D%/mount.fuse.acached.in
EXTRA_DIST += %D%/python/MANIFEST.in
EXTRA_DIST += %D%/python/backend.py
EXTRA_DIST += %D%/python/build-wheel
EXTRA_DIST += %D%/python/pyproject.toml
EXTRA_DIST += %D%/python/setup.py
EXTRA_DIST += %D%/python/src/acached/__init__.py
EXTRA_DIST += %D%/python/src/acached/__main__.py
EXTRA_DIST += %D%/python/src/acached/_blockcache.py
EXTRA_DIST += %D%/python/src/acached/_cluster.py
EXTRA_DIST += %D%/python/src/acached/_file.py
EXTRA_DIST += %D%/python/src/acached/_library.py
EXTRA_DIST += %D%/python/src/acached/_mount.py
EXTRA_DIST += %D%/python/src/acached/_program.py
EXTRA_DIST += %D%/python/src/acached/fsspec.py
EXTRA_DIST += %D%/python/src/acached/py.typed
EXTRA_DIST += %D%/python/src/acached/sampler.py
EXTRA_DIST += %D%/python/src/acached/torch.py
EXTRA_DIST += %D%/systemd/acached-master.service.in
EXTRA_DIST += %D%/systemd/acached-worker.service.in
EXTRA_DIST += %D%/systemd/acached-fuse@.service.in

# mount(8) looks for its helpers in /sbin alone.
mounthelper_SCRIPTS = %D%/mount.fuse.acached
systemdunit_DATA = %D%/systemd/acached-master.service
systemdunit_DATA += %D%/systemd/acached-worker.service
systemdunit_DATA += %D%/systemd/acached-fuse@.service
CLEANFILES += $(mounthelper_SCRIPTS) $(systemdunit_DATA)

tmpfilesdir = $(prefix)/lib/tmpfiles.d
dist_tmpfiles_DATA = %D%/systemd/acached-tmpfiles.conf
completiondir = $(datarootdir)/bash-completion/completions
dist_completion_DATA = %D%/bash-completion/acached
prometheusdir = $(pkgdatadir)/prometheus
dist_prometheus_DATA = %D%/prometheus/acached-alerts.yml
dist_prometheus_DATA += %D%/prometheus/prometheus.yml
grafanadir = $(pkgdatadir)/grafana
dist_grafana_DATA = %D%/grafana/acached.json

WITH_DIRS = $(MKDIR_P) $(@D) && sed 's|@bindir[@]|$(bindir)|g' $< >$@.new && mv $@.new $@
%D%/mount.fuse.acached: %D%/mount.fuse.acached.in Makefile
	$(AM_V_GEN)$(WITH_DIRS) && chmod +x $@
%D%/systemd/acached-master.service: %D%/systemd/acached-master.service.in Makefile
	$(AM_V_GEN)$(WITH_DIRS)
%D%/systemd/acached-worker.service: %D%/systemd/acached-worker.service.in Makefile
	$(AM_V_GEN)$(WITH_DIRS)
%D%/systemd/acached-fuse@.service: %D%/systemd/acached-fuse@.service.in Makefile
	$(AM_V_GEN)$(WITH_DIRS)

# Writes the Python wheel into the build directory.
wheel: libacached.so.$(PACKAGE_VERSION)
	$(srcdir)/%D%/python/build-wheel $< .
.PHONY: wheel
