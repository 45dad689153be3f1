/*
 * Measures what a file costs the master: memory, and the time to add it, look
 * it up, write it to a checkpoint and load it again.  Also measures how long a
 * checkpoint pauses the master.
 *
 * Files are added as in a real master: listing records for directories of a
 * thousand files, then the block reports of a worker that caches them all.  The
 * environment variable FILES sets their number. tests/bench/scale.md has
 * the results.
 */
#include "lib/test.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "lib/sim.h"
#include "lib/tempdir.h"
#include "master/journal/arena.h"
#include "master/journal/checkpoint.h"
#include "master/workers/workers.h"

#define FILES_PER_DIR    1000
#define FILES_PER_RECORD 500   /* LOADER_BATCH */
#define IDS_PER_REPORT   20000 /* MAX_IDS of a worker */
#define LOOKUPS          1000000
#define BYTES_PER_FILE   100

/* Memory that ASan retains for returned stack frames does not count. */
#ifdef __SANITIZE_ADDRESS__
#define SANITIZER_BYTES 11e6
#else
#define SANITIZER_BYTES 0
#endif

static struct {
	struct arena arena;
	struct namespace *ns;
	struct loop *loop;
	struct awake_clock clock;
	struct reports reports;
	struct workers workers;
	unsigned dirs;
	uint64_t number; /* of the last report */
	uint64_t *ids;
	size_t n_ids;
} f;

static double now(void)
{
	struct timespec t;

	clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &t);
	return (double)t.tv_sec + (double)t.tv_nsec / 1e9;
}

/* Resident bytes of this process. */
static uint64_t resident(void)
{
	FILE *s = fopen("/proc/self/statm", "r");
	unsigned long long size, pages;

	assert_non_null(s);
	assert_int_equal(fscanf(s, "%llu %llu", &size, &pages), 2);
	fclose(s);
	return pages * (uint64_t)sysconf(_SC_PAGESIZE);
}

static struct namespace *tree(void *)
{
	return f.ns;
}

static uint64_t wall_ms(void *)
{
	return 1;
}

static int setup(void **)
{
	static const struct rpc_identity me = { .role = RPC_MASTER };
	const struct workers_options o = { .identity = &me,
					   .tree = tree,
					   .wall_ms = wall_ms,
					   .host = "here",
					   .reports = &f.reports };
	const char *files = getenv("FILES");

	f.dirs = (unsigned)(files ? atol(files) : 500000) / FILES_PER_DIR;
	f.loop = sim_new();
	assert_int_equal(arena_map(&f.arena, (size_t)32 << 30, NULL), 0);
	f.ns = namespace_create(f.arena.base, f.arena.size);
	f.workers.o = o;
	f.workers.o.loop = f.loop;
	f.workers.o.clock = &f.clock;
	awake_clock_init(&f.clock, f.loop);
	reports_init(&f.reports);
	workers_init(&f.workers, &f.workers.o);
	f.ids = calloc(IDS_PER_REPORT, sizeof(*f.ids));
	return 0;
}

static int teardown(void **)
{
	workers_stop(&f.workers);
	sim_run(f.loop, 100);
	workers_close(&f.workers);
	reports_close(&f.reports);
	arena_unmap(&f.arena);
	sim_free(f.loop);
	free(f.ids);
	return 0;
}

static void apply(struct journal_record *r)
{
	struct namespace_result res;

	r->stamp.time_ms = 1000;
	namespace_apply(f.ns, r, &res);
	assert_int_equal(res.code, 0);
}

static uint64_t id_of(const char *path)
{
	struct inode_view v;
	size_t rest;

	assert_int_equal(namespace_find(f.ns, path, strlen(path), &v, &rest),
			 0);
	return v.id;
}

static int file_name(char name[40], unsigned i)
{
	return snprintf(name, 40, "image-%06u.png", i);
}

/* Applies the records that listing.c writes for a new S3 directory. */
static void learn(uint64_t dir, unsigned dirs, unsigned files)
{
	struct journal_record r = { .type = JOURNAL_learn };
	char name[FILES_PER_RECORD][40], version[FILES_PER_RECORD][40];
	struct found found[FILES_PER_RECORD];
	const unsigned n = dirs + files;
	static uint64_t etag = 1;
	unsigned i, k;

	r.learn.dir = dir;
	r.learn.first = true;
	apply(&r);
	r.learn.first = false;
	r.learn.found.at = found;
	for (i = 0; i < n; i += k) {
		for (k = 0; k < FILES_PER_RECORD && i + k < n; k++) {
			found[k] = (struct found){
				.mode = S_IFREG | 0644,
				.length = 100000 + i + k,
				.mtime_ns = 1700000000000000000 + i + k,
			};
			found[k].name.len = (size_t)file_name(name[k], i + k);
			found[k].name.ptr = name[k];
			etag = etag * 6364136223846793005 + 1442695040888963407;
			found[k].version.len = (size_t)snprintf(
				version[k], 40, "%016" PRIx64 "%016" PRIx64,
				etag, etag * etag);
			found[k].version.ptr = version[k];
			if (!dirs)
				continue;
			found[k].mode = S_IFDIR | 0755;
			found[k].version.len = 0;
		}
		r.learn.found.n = k;
		r.learn.last = i + k == n;
		apply(&r);
	}
}

static void report(bool all)
{
	struct heartbeat_request req = { .worker = 1, .life = 7 };
	struct heartbeat_reply reply;

	if (f.n_ids < (all ? 1 : IDS_PER_REPORT))
		return;
	req.full = f.number == 0;
	req.number = ++f.number;
	req.complete.at = f.ids;
	req.complete.n = f.n_ids;
	workers_heartbeat(&f.workers, &req, &reply);
	assert_false(reply.report || reply.register_again);
	f.n_ids = 0;
}

/* Calls `each` with every directory of files. */
static void each_dir(void (*each)(uint64_t dir))
{
	const uint64_t top = id_of("/data");
	struct inode_view v = { 0 };
	unsigned n;

	for (n = 0; namespace_next(f.ns, top, v.id, &v) == 0; n++)
		each(v.id);
	assert_int_equal(n, f.dirs);
}

static void learn_files(uint64_t dir)
{
	learn(dir, 0, FILES_PER_DIR);
}

static void report_files(uint64_t dir)
{
	struct inode_view v = { 0 };

	while (namespace_next(f.ns, dir, v.id, &v) == 0) {
		f.ids[f.n_ids++] = v.id;
		report(false);
	}
}

static void mount_data(void)
{
	struct journal_record r = { .type = JOURNAL_mount };

	r.mount.path = (schema_str){ "/data", 5 };
	r.mount.uri = (schema_str){ "s3://bucket", 11 };
	apply(&r);
}

static void register_worker(void)
{
	static const schema_str address = { "worker:1", 8 };
	static const uint8_t uuid[16] = "the worker";
	const struct register_worker_request req = {
		.uuid = { uuid, sizeof(uuid) },
		.addresses = { &address, 1 },
		.host = { "elsewhere", 9 },
		.capacity = 1 << 30,
		.life = 7,
	};

	workers_register(&f.workers, 1, &req);
}

static void look_up(void)
{
	char path[80], file[40], dir[40];
	struct inode_view v;
	uint32_t holder;
	unsigned i, at = 1;
	size_t rest;
	int len;

	for (i = 0; i < LOOKUPS; i++) {
		at = at * 1103515245 + 12345;
		file_name(file, (at >> 8) % FILES_PER_DIR);
		file_name(dir, (at >> 4) % f.dirs);
		len = snprintf(path, sizeof(path), "/data/%s/%s", dir, file);
		assert_int_equal(
			namespace_find(f.ns, path, (size_t)len, &v, &rest), 0);
		assert_int_equal(workers_holders(&f.workers, v.id, &holder, 1),
				 1);
	}
}

static double seconds(const struct timespec *from, const struct timespec *to)
{
	return (double)(to->tv_sec - from->tv_sec) +
	       (double)(to->tv_nsec - from->tv_nsec) / 1e9;
}

static double checkpoint(double *loaded)
{
	char *dir = tempdir_make();
	struct checkpoints *c;
	const void *image;
	struct arena other;
	struct timespec from, forked, written, to;
	size_t len = namespace_image(f.ns, &image);
	struct namespace *ns;

	assert_int_equal(checkpoints_open(&c, dir, NULL), 0);
	clock_gettime(CLOCK_MONOTONIC, &from);
	assert_int_equal(c->ops->begin(c, 1, image, len, NULL), 0);
	clock_gettime(CLOCK_MONOTONIC, &forked);
	print_message("a checkpoint of %.1f GB pauses the master for %.1f ms\n",
		      (double)len / 1e9, seconds(&from, &forked) * 1e3);
	assert_int_equal(c->ops->wait(c), 0);
	c->ops->end(c);
	clock_gettime(CLOCK_MONOTONIC, &written);
	assert_int_equal(arena_map(&other, f.arena.size, NULL), 0);
	assert_int_equal(c->ops->load(c, 1, other.base, other.size, NULL),
			 (ssize_t)len);
	assert_int_equal(namespace_open(&ns, other.base, other.size, len, NULL),
			 0);
	clock_gettime(CLOCK_MONOTONIC, &to);
	assert_int_equal(namespace_digest(ns), namespace_digest(f.ns));
	arena_unmap(&other);
	checkpoints_close(c);
	tempdir_remove(dir);
	*loaded = seconds(&written, &to);
	return seconds(&from, &written);
}

static void a_file_takes_a_hundred_bytes(void **)
{
	const double n = (double)f.dirs * FILES_PER_DIR;
	uint64_t before = resident(), after;
	double learned, reported, found, written, loaded, start = now();
	const void *image;
	size_t len;

	mount_data();
	learn(id_of("/data"), f.dirs, 0);
	each_dir(learn_files);
	learned = now() - start;
	register_worker();
	start = now();
	each_dir(report_files);
	report(true);
	reported = now() - start;
	after = resident() - before;
	len = namespace_image(f.ns, &image);
	start = now();
	look_up();
	found = now() - start;
	written = checkpoint(&loaded);
	print_message("%.0f files: %.1f bytes each in the tree, %.1f of the "
		      "process; us of CPU: learned %.2f, reported %.2f, found "
		      "%.2f; checkpoint written in %.2f s, loaded in %.2f s\n",
		      n, (double)len / n, (double)after / n, learned / n * 1e6,
		      reported / n * 1e6, found / LOOKUPS * 1e6, written,
		      loaded);
	assert_true(((double)after - SANITIZER_BYTES) / n <= BYTES_PER_FILE);
}

TEST_MAIN(TEST_WITH(a_file_takes_a_hundred_bytes))
