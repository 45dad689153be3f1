dist_man1_MANS = %D%/man/acached.1
dist_man1_MANS += %D%/man/acached-admin.1
dist_man1_MANS += %D%/man/acached-fs.1
dist_man1_MANS += %D%/man/acached-run.1
dist_man1_MANS += %D%/man/acached-mount.1 %D%/man/acached-unmount.1
dist_man5_MANS = %D%/man/acached.conf.5
dist_man7_MANS = %D%/man/acached-errors.7
dist_man7_MANS += %D%/man/acached-json.7
dist_man7_MANS += %D%/man/acached-metrics.7

dist_doc_DATA = examples/acached.conf
dist_doc_DATA += %D%/index.md

imagesdocdir = $(docdir)/images
dist_imagesdoc_DATA = %D%/images/overview.svg
dist_imagesdoc_DATA += %D%/images/speed.svg

guidesdocdir = $(docdir)/guides
dist_guidesdoc_DATA = %D%/guides/access-paths.md
dist_guidesdoc_DATA += %D%/guides/alluxio.md
dist_guidesdoc_DATA += %D%/guides/concepts.md
dist_guidesdoc_DATA += %D%/guides/job-cache.md
dist_guidesdoc_DATA += %D%/guides/kubernetes-volumes.md
dist_guidesdoc_DATA += %D%/guides/launchers.md
dist_guidesdoc_DATA += %D%/guides/leftover-writes.md
dist_guidesdoc_DATA += %D%/guides/mount.md
dist_guidesdoc_DATA += %D%/guides/python.md
dist_guidesdoc_DATA += %D%/guides/run.md
dist_guidesdoc_DATA += %D%/guides/s3-programs.md
dist_guidesdoc_DATA += %D%/guides/signals.md
dist_guidesdoc_DATA += %D%/guides/slurm.md
dist_guidesdoc_DATA += %D%/guides/snapshots.md
dist_guidesdoc_DATA += %D%/guides/training.md
dist_guidesdoc_DATA += %D%/guides/writing.md

operatorsdocdir = $(docdir)/operators
dist_operatorsdoc_DATA = %D%/operators/alluxio.md
dist_operatorsdoc_DATA += %D%/operators/deployment.md
dist_operatorsdoc_DATA += %D%/operators/gateways.md
dist_operatorsdoc_DATA += %D%/operators/installation.md
dist_operatorsdoc_DATA += %D%/operators/kubernetes.md
dist_operatorsdoc_DATA += %D%/operators/monitoring.md
dist_operatorsdoc_DATA += %D%/operators/security.md
dist_operatorsdoc_DATA += %D%/operators/sizing.md
dist_operatorsdoc_DATA += %D%/operators/spot-nodes.md
dist_operatorsdoc_DATA += %D%/operators/standing-cluster.md
dist_operatorsdoc_DATA += %D%/operators/tokens.md
dist_operatorsdoc_DATA += %D%/operators/upgrading.md
dist_operatorsdoc_DATA += %D%/operators/teams.md
dist_operatorsdoc_DATA += %D%/operators/users.md

runbooksdocdir = $(docdir)/runbooks
dist_runbooksdoc_DATA = %D%/runbooks/README.md
dist_runbooksdoc_DATA += %D%/runbooks/cache.md
dist_runbooksdoc_DATA += %D%/runbooks/keys.md
dist_runbooksdoc_DATA += %D%/runbooks/lost-files.md
dist_runbooksdoc_DATA += %D%/runbooks/masters.md
dist_runbooksdoc_DATA += %D%/runbooks/mounts.md
dist_runbooksdoc_DATA += %D%/runbooks/nodes.md
dist_runbooksdoc_DATA += %D%/runbooks/persisting.md
dist_runbooksdoc_DATA += %D%/runbooks/pods.md
dist_runbooksdoc_DATA += %D%/runbooks/workers.md

referencedocdir = $(docdir)/reference
dist_referencedoc_DATA = %D%/reference/alluxio-mappings.md
dist_referencedoc_DATA += %D%/reference/audit-log.md
dist_referencedoc_DATA += %D%/reference/authentication.md
dist_referencedoc_DATA += %D%/reference/consistency.md
dist_referencedoc_DATA += %D%/reference/glossary.md
dist_referencedoc_DATA += %D%/reference/manifest-format.md
dist_referencedoc_DATA += %D%/reference/kernels.md
dist_referencedoc_DATA += %D%/reference/library.md
dist_referencedoc_DATA += %D%/reference/limits.md
dist_referencedoc_DATA += %D%/reference/namespace-memory.md
dist_referencedoc_DATA += %D%/reference/networking.md
dist_referencedoc_DATA += %D%/reference/performance.md
dist_referencedoc_DATA += %D%/reference/posix.md
dist_referencedoc_DATA += %D%/reference/prefetching.md
dist_referencedoc_DATA += %D%/reference/restarts.md
dist_referencedoc_DATA += %D%/reference/risks.md
dist_referencedoc_DATA += %D%/reference/s3-gateway.md
dist_referencedoc_DATA += %D%/reference/services.md
dist_referencedoc_DATA += %D%/reference/troubleshooting.md
dist_referencedoc_DATA += %D%/reference/volumes.md
dist_referencedoc_DATA += %D%/reference/web-ui.md
dist_referencedoc_DATA += %D%/reference/webhdfs-gateway.md
dist_referencedoc_DATA += %D%/reference/write-path.md

storagedocdir = $(docdir)/storage
dist_storagedoc_DATA = %D%/storage/README.md
dist_storagedoc_DATA += %D%/storage/azure.md
dist_storagedoc_DATA += %D%/storage/file.md
dist_storagedoc_DATA += %D%/storage/gcs.md
dist_storagedoc_DATA += %D%/storage/hub.md
dist_storagedoc_DATA += %D%/storage/hdfs.md
dist_storagedoc_DATA += %D%/storage/http.md
dist_storagedoc_DATA += %D%/storage/option-names.md
dist_storagedoc_DATA += %D%/storage/s3-compatible.md
dist_storagedoc_DATA += %D%/storage/s3.md

developmentdocdir = $(docdir)/development
dist_developmentdoc_DATA = %D%/development/HACKING.md
dist_developmentdoc_DATA += %D%/development/architecture.md
dist_developmentdoc_DATA += %D%/development/journal-format.md
dist_developmentdoc_DATA += %D%/development/protocol.md

# README.md is installed beside the pages of doc/, so its links are adjusted.
install-data-local:
	$(MKDIR_P) "$(DESTDIR)$(docdir)"
	sed -e 's|](doc/|](|g' -e 's|](examples/acached.conf|](acached.conf|g' \
		$(top_srcdir)/README.md >"$(DESTDIR)$(docdir)/README.md"
	chmod 644 "$(DESTDIR)$(docdir)/README.md"

uninstall-local:
	rm -f "$(DESTDIR)$(docdir)/README.md"

EXTRA_DIST += README.md
