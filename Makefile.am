AM_CPPFLAGS = -include config.h -I$(top_srcdir)/src -I$(top_srcdir)/include
AM_CFLAGS   = $(WARN_FLAGS) $(SAN_FLAGS) -fvisibility=hidden -fPIC -pthread
AM_LDFLAGS  = $(SAN_FLAGS) -pthread
AM_DISTCHECK_CONFIGURE_FLAGS = --enable-werror \
	--with-mount-helper-dir='$${prefix}/sbin'
ACLOCAL_AMFLAGS = -I contrib/m4

bin_PROGRAMS =
noinst_LIBRARIES =
noinst_PROGRAMS =
noinst_HEADERS =
check_PROGRAMS =
EXTRA_PROGRAMS =
check_LIBRARIES =
dist_check_SCRIPTS =
CLEANFILES =
EXTRA_DIST = .clang-format .clang-tidy .ruff.toml

include src/local.mk
include contrib/local.mk
include contrib/packages.mk
include doc/local.mk
include tests/local.mk

# The programs that tests and benchmarks run.  Plain `make` builds none of them.
check_DATA = $(EXTRA_PROGRAMS)
CLEANFILES += $(EXTRA_PROGRAMS)

LOG_COMPILER = $(SHELL) $(top_srcdir)/tests/lib/tap
LOG_DRIVER = env AM_TAP_AWK='$(AWK)' $(SHELL) $(top_srcdir)/contrib/build-aux/tap-driver.sh
TESTS = $(check_PROGRAMS) $(dist_check_SCRIPTS)
LIBS_CFLAGS = $(UV_CFLAGS) $(MSGPACK_CFLAGS) $(RAFT_CFLAGS) $(FUSE_CFLAGS) \
	$(CURL_CFLAGS) $(CRYPTO_CFLAGS) $(EXPAT_CFLAGS) $(JANSSON_CFLAGS) \
	$(YAML_CFLAGS) $(MHD_CFLAGS) $(ISAL_CFLAGS) $(XXHASH_CFLAGS) \
	$(CMOCKA_CFLAGS) $(CSI_CFLAGS) $(CSI_DEFINE)
AM_TESTS_ENVIRONMENT = CMOCKA_MESSAGE_OUTPUT=TAP CC='$(CC)' NM='$(NM)' \
	C_FLAGS='$(AM_CPPFLAGS) $(CPPFLAGS) $(WARN_FLAGS) $(LIBS_CFLAGS)' \
	top_srcdir=$(abs_top_srcdir) top_builddir=$(abs_top_builddir); \
	export CMOCKA_MESSAGE_OUTPUT CC NM C_FLAGS top_srcdir top_builddir;

# Benches, see tests/bench/README.md; nothing is measured by make check.
#   make bench [BENCH="NAME..."] [ROUNDS=N] [SYSTEMS=NAME,...] [QUICK=1]
#              [PROFILE=1] [STORAGES=NAME,...] [WORKLOADS=NAME,...]
#              [NODES=N,...] [FILES=N] [MASTERS=N] [EVENTS=NAME,...]
#              [ROWS=NAME,...] [SEEDS=N-N,...] [AGAINST=PROGRAM,...]
#              [HEURISTICS=1] [RESUME=1]
# bench-readme measures the tables of tests/bench/results.md,
# doc/operators/sizing.md and README.md, and writes them there.
# bench-pack writes the archives of tests/bench/gpu.md into bench-results.
.PHONY: bench bench-pack bench-readme doc
run_bench = $(top_srcdir)/tests/python $(top_srcdir)/tests/bench/run \
	--program ./acached --out bench-results $${QUICK:+--size=quick} \
	$${PROFILE:+--profile} $${STORAGES:+"--storages=$$STORAGES"} \
	$${WORKLOADS:+--workloads=$$WORKLOADS} $${ROWS:+--rows=$$ROWS} \
	$${NODES:+--nodes=$$NODES} $${FILES:+--files=$$FILES} \
	$${MASTERS:+--masters=$$MASTERS} $${EVENTS:+--events=$$EVENTS} \
	$${SEEDS:+--seeds=$$SEEDS} $${AGAINST:+"--against=$$AGAINST"} \
	$${HEURISTICS:+--heuristics} $${RESUME:+--resume} \
	$${ROUNDS:+--rounds=$$ROUNDS} $${SYSTEMS:+"--systems=$$SYSTEMS"}
bench_needs = acached$(EXEEXT) tests/bench/reader$(EXEEXT) \
	tests/bench/relay$(EXEEXT) tests/bench/load$(EXEEXT) \
	tests/bench/bare$(EXEEXT) tests/bench/remote$(EXEEXT) \
	tests/bench/bare_tls$(EXEEXT) tests/bench/reconnect$(EXEEXT) \
	tests/bench/emulator/emulator$(EXEEXT) \
	tests/bench/s3/endpoint$(EXEEXT) tests/bench/traces/simulate$(EXEEXT) \
	tests/lib/acached_heuristics$(EXEEXT) libacached.so.$(PACKAGE_VERSION)
# distcheck builds without cmocka, and so shows that the benchmarks need none.
check-local: $(bench_needs)
bench: $(bench_needs)
	$(run_bench) $(BENCH)
bench-pack: acached$(EXEEXT) tests/bench/s3/endpoint$(EXEEXT)
	$(run_bench) --pack
bench-readme: $(bench_needs)
	$(run_bench) --published --readme $(top_srcdir)/tests/bench/results.md \
		--readme $(top_srcdir)/doc/operators/sizing.md \
		--readme $(top_srcdir)/doc/guides/s3-programs.md \
		--readme $(top_srcdir)/README.md $(BENCH)

# The keys of acached.conf(5) and of its example, from src/runtime/config/config_keys.h;
# acached-metrics(7), from src/runtime/report/metrics.h; acached-errors(7), from
# src/fuse/session/errors.h; the manual pages of the commands,
# from src/cli/commands_*.c.
doc: tests/unit/runtime/test_config_text$(EXEEXT) \
		tests/unit/runtime/test_metrics_text$(EXEEXT) \
		tests/unit/fuse/test_errors$(EXEEXT) acached$(EXEEXT)
	UPDATE=1 top_srcdir=$(top_srcdir) \
		tests/unit/runtime/test_config_text$(EXEEXT) >/dev/null
	UPDATE=1 top_srcdir=$(top_srcdir) \
		tests/unit/runtime/test_metrics_text$(EXEEXT) >/dev/null
	UPDATE=1 top_srcdir=$(top_srcdir) \
		tests/unit/fuse/test_errors$(EXEEXT) >/dev/null
	./acached __man fs >$(top_srcdir)/doc/man/acached-fs.1
	./acached __man admin >$(top_srcdir)/doc/man/acached-admin.1
	./acached __man run >$(top_srcdir)/doc/man/acached-run.1
	./acached __man mount >$(top_srcdir)/doc/man/acached-mount.1
	./acached __man unmount >$(top_srcdir)/doc/man/acached-unmount.1

EXTRA_DIST += .ci/run \
	examples/acached_sampler.py examples/hub \
	examples/kubernetes examples/kubernetes_job.py \
	examples/kubernetes_train.py \
	examples/local-cluster examples/mainjob.py examples/quickstart \
	examples/pipeline.py examples/pipeline_spark.py \
	examples/pipeline_train.py examples/prepare examples/spark \
	examples/read_files.c examples/train.py
