/*
 * Counts what the first read of a chunked array spends on names: round trips
 * for which its readers wait, and requests.  As Zarr does, they open computed
 * paths, list nothing, and take a missing file for an empty chunk.  They call
 * the master as a mountpoint does, and reading a file takes one round trip.
 */
#include "master_fixture.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/path.h"
#include "core/namespace/format.h"

enum { TRIP_MS = 65, MAX_READERS = 32, DIMENSIONS = 4, PATH_BYTES = 64 };

struct array {
	const char *name;
	/* Of a chunk's key, with a # for each coordinate. */
	const char *format;
	unsigned shape[DIMENSIONS]; /* up to the first 0 */
	unsigned step; /* Only every such second coordinate is stored. */
	unsigned readers;
	struct {
		unsigned trips, requests;
	} most;
	/* Unless all chunks are read in order: */
	unsigned window[DIMENSIONS]; /* the corner that is read */
	unsigned picks;              /* scattered chunks that are read */
	unsigned others;             /* such arrays that are read afterwards */
	bool is_open; /* The readers do not look for its metadata first. */
};

#define NESTED "c/#/#/#"
#define DEEP   "c/#/#/#/#"
#define ROWS   "c/#/#"
#define FLAT   "#.#.#"

/* clang-format off */
static const struct array arrays[] = {
	{ "sparse", NESTED, { 32, 16, 2 }, 4, 10, .most = { 8, 17 } },
	{ "sparse, one reader", NESTED, { 32, 16, 2 }, 4, 1, .most = { 10, 21 } },
	{ "sparse, many readers", NESTED, { 32, 16, 2 }, 4, 32, .most = { 7, 17 } },
	{ "sparse and open", NESTED, { 32, 16, 2 }, 4, 10, .most = { 8, 16 },
	  .is_open = true },
	{ "sparse and long", NESTED, { 300, 16, 2 }, 4, 10, .most = { 29, 63 } },
	{ "sparse and deep", DEEP, { 8, 16, 8, 2 }, 4, 10, .most = { 8, 17 } },
	{ "sparse rows", ROWS, { 64, 128 }, 4, 10, .most = { 28, 221 } },
	{ "sparse and flat", FLAT, { 32, 16, 2 }, 4, 10, .most = { 7, 15 } },
	{ "very sparse", NESTED, { 32, 64, 1 }, 64, 10, .most = { 8, 17 } },
	{ "dense", NESTED, { 32, 16, 2 }, 1, 10, .most = { 23, 138 } },
	{ "dense, one reader", NESTED, { 32, 16, 2 }, 1, 1, .most = { 31, 65 } },
	{ "dense and long", NESTED, { 200, 16, 2 }, 1, 1, .most = { 59, 121 } },
	{ "dense and wide", NESTED, { 40, 100, 2 }, 1, 1, .most = { 30, 101 } },
	{ "dense and deep", DEEP, { 8, 8, 8, 4 }, 1, 1, .most = { 46, 88 } },
	{ "dense cube", NESTED, { 10, 10, 10 }, 1, 10, .most = { 22, 44 } },
	{ "dense rows", ROWS, { 32, 32 }, 1, 10, .most = { 26, 167 } },
	{ "many small arrays", ROWS, { 16, 2 }, 1, 1, .most = { 84, 419 },
	  .others = 199 },
	{ "many small open arrays", ROWS, { 16, 2 }, 1, 1, .most = { 1168, 2214 },
	  .others = 199, .is_open = true },
	{ "corners of many large arrays", NESTED, { 50, 16, 2 }, 1, 4, .most = { 159, 437 },
	  .window = { 1, 2, 2 }, .others = 19 },
	{ "a window of a large array", NESTED, { 100, 100, 2 }, 2, 10, .most = { 15, 71 },
	  .window = { 4, 4, 2 } },
	{ "a column of a large array", NESTED, { 100, 100, 2 }, 1, 10, .most = { 27, 160 },
	  .window = { 40, 1, 2 } },
	{ "a window of large rows", ROWS, { 200, 50 }, 1, 10, .most = { 12, 50 },
	  .window = { 4, 4 } },
	{ "a window of a large flat array", FLAT, { 100, 100, 2 }, 2, 10, .most = { 10, 55 },
	  .window = { 4, 4, 2 } },
	{ "a few chunks of a large array", NESTED, { 100, 100, 2 }, 1, 1, .most = { 53, 86 },
	  .picks = 20 },
	{ "a few chunks of a small array", NESTED, { 32, 16, 2 }, 4, 1, .most = { 6, 17 },
	  .picks = 3 },
};
/* clang-format on */

struct array_reader {
	struct rpc_pending call;
	struct timer read;
	char path[PATH_BYTES];
	size_t at; /* of the next component */
	bool is_stored;
};

static struct {
	const struct array *array;
	unsigned index; /* among the arrays */
	bool is_opening;
	unsigned next, files, running;
} job;

/* Only the first exists. */
static const char *const metadata[] = { "zarr.json", ".zarray", ".zattrs" };

static unsigned chunks_in(const unsigned shape[DIMENSIONS])
{
	unsigned n = 1;

	for (unsigned d = 0; d < DIMENSIONS && shape[d]; d++)
		n *= shape[d];
	return n;
}

/* Returns whether the chunk is stored. */
static bool chunk_key(char out[PATH_BYTES], const unsigned shape[DIMENSIONS],
		      unsigned i)
{
	unsigned at[DIMENSIONS] = { 0 };
	const unsigned *next = at;
	size_t len = (size_t)sprintf(out, "z/%u/", job.index);

	for (unsigned d = DIMENSIONS; d--;)
		if (shape[d]) {
			at[d] = i % shape[d];
			i /= shape[d];
		}
	for (const char *c = job.array->format; *c; c++)
		if (*c == '#')
			len += (size_t)sprintf(out + len, "%u", *next++);
		else
			out[len++] = *c;
	out[len] = '\0';
	return at[1] % job.array->step == 0;
}

/* Returns whether the file is stored. */
static bool metadata_key(char out[PATH_BYTES], unsigned i)
{
	sprintf(out, "z/%u/%s", job.index, metadata[i]);
	return i == 0;
}

static void reader_open_next(struct array_reader *r);
static void reader_go_on(struct array_reader *r, const struct attr *attr);

static void reader_on_read(struct timer *t)
{
	job.files++;
	reader_open_next(container_of(t, struct array_reader, read));
}

static void reader_on_settled(struct rpc_pending *p, int code,
			      const void *reply)
{
	assert_int_equal(code, 0);
	reader_go_on(container_of(p, struct array_reader, call),
		     &((const struct getattr_reply *)reply)->attr);
}

static void reader_on_lookup(struct rpc_pending *p, int code, const void *reply)
{
	struct array_reader *r = container_of(p, struct array_reader, call);
	const struct lookup_reply *found = reply;

	if (code) {
		assert_int_equal(code, -ENOENT);
		assert_false(r->is_stored);
		reader_open_next(r);
	} else if (found->attr.flags & ATTR_TIME_PENDING) {
		r->call = (struct rpc_pending){ 0 };
		rpc_call(f.client, RPC_MASTER_METHOD(getattr), &r->call,
			 &(struct getattr_request){ .id = found->attr.id,
						    .settle =
							    ATTR_TIME_PENDING },
			 reader_on_settled);
	} else {
		reader_go_on(r, &found->attr);
	}
}

static void reader_go_on(struct array_reader *r, const struct attr *attr)
{
	struct lookup_request req = { .parent = attr->id };

	req.name.ptr =
		path_component(r->path, strlen(r->path), &r->at, &req.name.len);
	if (!req.name.ptr) {
		assert_true(r->is_stored);
		loop_timer_start(f.loop, &r->read, TRIP_MS, reader_on_read);
		return;
	}
	r->at += req.name.len;
	r->call = (struct rpc_pending){ 0 };
	rpc_call(f.client, RPC_MASTER_METHOD(lookup), &r->call, &req,
		 reader_on_lookup);
}

static void reader_open_next(struct array_reader *r)
{
	enum { PRIME = 7919 };
	const struct array *a = job.array;
	const unsigned *shape = a->window[0] ? a->window : a->shape;
	const unsigned n = chunks_in(shape);
	const unsigned chunks = a->picks ? a->picks : n;

	if (job.next == (job.is_opening ? ARRAY_SIZE(metadata) : chunks)) {
		job.running--;
		return;
	}
	if (job.is_opening)
		r->is_stored = metadata_key(r->path, job.next++);
	else
		r->is_stored =
			chunk_key(r->path, shape,
				  job.next++ * (a->picks ? PRIME : 1) % n);
	r->at = 0;
	reader_go_on(r, &(struct attr){ .id = f.id });
}

static void put_array(void)
{
	const struct array *a = job.array;
	char path[PATH_BYTES];

	metadata_key(path, 0);
	fake_ufs_put(f.bucket, path, 1);
	for (unsigned i = 0; i < chunks_in(a->shape); i++)
		if (chunk_key(path, a->shape, i))
			fake_ufs_put(f.bucket, path, 1);
}

static void run_readers(unsigned n, bool is_opening)
{
	struct array_reader readers[MAX_READERS] = { 0 };

	job.is_opening = is_opening;
	job.next = 0;
	job.running = n;
	for (unsigned i = 0; i < n; i++)
		reader_open_next(&readers[i]);
	while (job.running)
		sim_run(f.loop, 5);
}

static void read_array(void **state)
{
	const struct array *a = *state;
	uint64_t began_ms, trips, requests;

	memset(&job, 0, sizeof(job));
	job.array = a;
	fake_ufs_set_recursive(f.bucket);
	for (job.index = 0; job.index <= a->others; job.index++)
		put_array();
	assert_int_equal(mount("/data"), 0);
	/* The first answer shows that the storage can list recursively. */
	assert_int_equal(stat_path("/data/none", false), -ENOENT);
	assert_int_equal(stat_path("/data", false), 0);
	sim_net_set(f.net, &(struct sim_net_faults){ 0 });
	fake_ufs_set(f.bucket,
		     &(struct fake_ufs_faults){ .min_ms = 30, .max_ms = 100 });
	began_ms = loop_now_ms(f.loop);
	for (job.index = 0; job.index <= a->others; job.index++) {
		if (!a->is_open)
			run_readers(ARRAY_SIZE(metadata), true);
		run_readers(a->readers, false);
	}
	trips = (loop_now_ms(f.loop) - began_ms) / TRIP_MS -
		job.files / a->readers;
	sim_run(f.loop, 10000);
	requests = n_lists() + n_stats();
	print_message("%u files in %u round trips; %u more, and %u requests\n",
		      job.files, job.files / a->readers, (unsigned)trips,
		      (unsigned)requests);
	assert_in_range(trips, 0, a->most.trips);
	assert_in_range(requests, 0, a->most.requests);
}

int main(void)
{
	struct CMUnitTest tests[ARRAY_SIZE(arrays)];

	for (size_t i = 0; i < ARRAY_SIZE(arrays); i++)
		tests[i] =
			(struct CMUnitTest){ arrays[i].name, read_array, setup,
					     teardown, (void *)&arrays[i] };
	return cmocka_run_group_tests(tests, NULL, NULL);
}
