dist_man1_MANS = %D%/man/acached.1
dist_man1_MANS += %D%/man/acached-admin.1
dist_man1_MANS += %D%/man/acached-fs.1
dist_man1_MANS += %D%/man/acached-run.1
dist_man5_MANS = %D%/man/acached.conf.5

dist_doc_DATA = examples/acached.conf
dist_doc_DATA += %D%/access-paths.md
dist_doc_DATA += %D%/alluxio.md
dist_doc_DATA += %D%/concepts.md
dist_doc_DATA += %D%/consistency.md
dist_doc_DATA += %D%/deployment.md
dist_doc_DATA += %D%/errors.md
dist_doc_DATA += %D%/gateways.md
dist_doc_DATA += %D%/installation.md
dist_doc_DATA += %D%/kernels.md
dist_doc_DATA += %D%/kubernetes.md
dist_doc_DATA += %D%/kubernetes-volumes.md
dist_doc_DATA += %D%/library.md
dist_doc_DATA += %D%/limits.md
dist_doc_DATA += %D%/namespace-memory.md
dist_doc_DATA += %D%/recovery.md
dist_doc_DATA += %D%/metrics.md
dist_doc_DATA += %D%/monitoring.md
dist_doc_DATA += %D%/networking.md
dist_doc_DATA += %D%/operations.md
dist_doc_DATA += %D%/performance.md
dist_doc_DATA += %D%/posix.md
dist_doc_DATA += %D%/python.md
dist_doc_DATA += %D%/s3-gateway.md
dist_doc_DATA += %D%/security.md
dist_doc_DATA += %D%/sizing.md
dist_doc_DATA += %D%/slurm.md
dist_doc_DATA += %D%/spot-nodes.md
dist_doc_DATA += %D%/tokens.md
dist_doc_DATA += %D%/keys.md
dist_doc_DATA += %D%/training.md
dist_doc_DATA += %D%/troubleshooting.md
dist_doc_DATA += %D%/upgrading.md
dist_doc_DATA += %D%/users.md
dist_doc_DATA += %D%/web-ui.md
dist_doc_DATA += %D%/webhdfs-gateway.md
dist_doc_DATA += %D%/writing.md

storagedocdir = $(docdir)/storage
dist_storagedoc_DATA = %D%/storage/README.md
dist_storagedoc_DATA += %D%/storage/azure.md
dist_storagedoc_DATA += %D%/storage/file.md
dist_storagedoc_DATA += %D%/storage/gcs.md
dist_storagedoc_DATA += %D%/storage/hdfs.md
dist_storagedoc_DATA += %D%/storage/http.md
dist_storagedoc_DATA += %D%/storage/s3-compatible.md
dist_storagedoc_DATA += %D%/storage/s3.md

developmentdocdir = $(docdir)/development
dist_developmentdoc_DATA = %D%/development/HACKING.md
dist_developmentdoc_DATA += %D%/development/architecture.md
dist_developmentdoc_DATA += %D%/development/csi.md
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
