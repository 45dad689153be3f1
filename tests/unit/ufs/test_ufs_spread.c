/* Reads and uploads of one S3 storage on several loops, with real threads and
 * sockets. */
#include "lib/test.h"

#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>

#include "lib/http_fake.h"
#include "runtime/loop/loop_uv.h"
#include "ufs/ufs_spread.h"
#include "ufs/ufs_write.h"

enum { LOOPS = 3, READS = 12 };
enum { SAMPLE_MS = 100 }; /* as in loop_pool.c */

#define HEAD                                                            \
	"HTTP/1.1 206 Partial\r\nContent-Length: 10\r\nETag: \"v\"\r\n" \
	"Content-Range: bytes 100-109/1000\r\n\r\n"
#define BYTES   "0123456789"
#define REFUSAL "HTTP/1.1 403 Forbidden\r\nContent-Length: 0\r\n\r\n"

struct read {
	struct ufs_req req;
	char buf[10];
	size_t progress;
	ssize_t result;
};

static struct fixture {
	struct loop *loop;
	pthread_t thread;
	struct timer poll;
	struct http_fake *server;
	struct loop_pool *loops;
	struct ufs_spread *spread;
	struct read reads[READS];
	unsigned done;
	bool secondaries_fail;
	atomic_uint secondaries;
	/* The CPU time of the first thread, and of each other one. */
	atomic_uint owner_s, others_s;
	unsigned owner_percent; /* a constant load, instead of `owner_s` */
} f;

static _Atomic uint64_t skipped_ms; /* on the clocks of all loops */

uint64_t __real_uv_now(const void *loop);
uint64_t __wrap_uv_now(const void *loop);

uint64_t __wrap_uv_now(const void *loop)
{
	return __real_uv_now(loop) + skipped_ms;
}

int __real_clock_gettime(clockid_t clock, struct timespec *t);
int __wrap_clock_gettime(clockid_t clock, struct timespec *t);

static struct timespec cpu_at_constant_load(void)
{
	const uint64_t us = loop_now_ms(f.loop) * 10 * f.owner_percent;

	return (struct timespec){ .tv_sec = (time_t)(us / 1000000),
				  .tv_nsec = (long)(us % 1000000 * 1000) };
}

int __wrap_clock_gettime(clockid_t clock, struct timespec *t)
{
	if (clock == CLOCK_THREAD_CPUTIME_ID && f.owner_percent)
		*t = cpu_at_constant_load();
	else if (clock == CLOCK_THREAD_CPUTIME_ID)
		*t = (struct timespec){ .tv_sec = f.owner_s };
	else if (clock < 0)
		*t = (struct timespec){ .tv_sec = f.others_s };
	else
		return __real_clock_gettime(clock, t);
	return 0;
}

static int open_instance(struct ufs **out, const struct ufs_env *env,
			 const char *uri, struct err *err)
{
	if (!pthread_equal(pthread_self(), f.thread)) {
		f.secondaries++;
		if (f.secondaries_fail)
			return err_set(err, -ENOENT, "the key file is gone");
	}
	return ufs_open(out, env, uri, err);
}

static void open_storage(const char *uri, const struct ufs_option *options,
			 unsigned n_options)
{
	const struct ufs_env env = { .loop = f.loop,
				     .options = options,
				     .n_options = n_options };
	const struct ufs_spread_options o = { f.loops, open_instance };

	assert_int_equal(ufs_spread_open(&f.spread, &env, uri, &o, NULL), 0);
}

static void open_s3(const char *max_requests)
{
	char endpoint[64];
	const struct ufs_option options[] = {
		{ "s3.endpoint", endpoint },
		{ "s3.anonymous", "true" },
		{ "s3.max-requests", max_requests },
	};

	snprintf(endpoint, sizeof(endpoint), "http://127.0.0.1:%d",
		 http_fake_port(f.server));
	open_storage("s3://bucket", options, ARRAY_SIZE(options));
}

static void on_poll(struct timer *t)
{
	loop_timer_start(f.loop, t, 1, on_poll);
}

#define RUN_UNTIL(condition)                                         \
	do {                                                         \
		const uint64_t end_ms = loop_now_ms(f.loop) + 60000; \
		while (!(condition) && loop_now_ms(f.loop) < end_ms) \
			loop_uv_run_once(f.loop);                    \
		assert_true(condition);                              \
	} while (0)

static int setup(void **)
{
	const struct loop_pool_options o = { .name = "fetch",
					     .most = LOOPS,
					     .always = true };

	signal(SIGPIPE, SIG_IGN);
	memset(&f, 0, sizeof(f));
	f.thread = pthread_self();
	f.loop = loop_uv_new();
	f.server = http_fake_new(f.loop);
	f.loops = loop_pool_new(f.loop, &o);
	on_poll(&f.poll);
	return 0;
}

static int teardown(void **)
{
	if (f.spread)
		ufs_spread_close(f.spread);
	loop_pool_stop(f.loops);
	loop_pool_free(f.loops);
	loop_timer_stop(&f.poll);
	while (loop_has_posted(f.loop))
		loop_turn(f.loop);
	http_fake_free(f.server);
	loop_uv_free(f.loop);
	return 0;
}

static void on_progress(struct ufs_req *req, size_t n)
{
	struct read *r = container_of(req, struct read, req);

	assert_true(pthread_equal(pthread_self(), f.thread));
	assert_int_equal(req->stat.size, 1000);
	assert_memory_equal(r->buf, BYTES, n);
	r->progress = n;
}

static void on_done(struct ufs_req *req, ssize_t result)
{
	assert_true(pthread_equal(pthread_self(), f.thread));
	container_of(req, struct read, req)->result = result;
	f.done++;
}

static void start_read(unsigned i)
{
	static const struct ufs_version version = { .len = 1, .bytes = "v" };
	struct read *r = &f.reads[i];

	r->req = (struct ufs_req){
		.path = "k",
		.offset = 100,
		.buf = r->buf,
		.len = sizeof(r->buf),
		.version = &version,
		.progress = on_progress,
	};
	ufs_spread_read(f.spread, &r->req, on_done);
}

static void assert_read(unsigned i)
{
	assert_int_equal(f.reads[i].result, 10);
	assert_int_equal(f.reads[i].req.stat.size, 1000);
	assert_memory_equal(f.reads[i].buf, BYTES, 10);
}

static void all_loops_share_one_limit(void **)
{
	open_s3("2");
	for (unsigned i = 0; i < READS; i++)
		start_read(i);
	RUN_UNTIL(f.secondaries == LOOPS);
	for (unsigned i = 0; i < READS; i++) {
		RUN_UNTIL(http_fake_requests(f.server) >= i + 2 ||
			  http_fake_requests(f.server) == READS);
		assert_in_range(http_fake_waiting(f.server), 1, 2);
		http_fake_answer(f.server, HEAD BYTES, false);
		RUN_UNTIL(f.done == i + 1);
	}
	for (unsigned i = 0; i < READS; i++)
		assert_read(i);
}

static void progress_is_reported_before_the_end(void **)
{
	open_s3("2");
	http_fake_answer(f.server, HEAD "0123", false);
	start_read(0);
	RUN_UNTIL(f.reads[0].progress == 4);
	ufs_spread_cancel(f.spread, &f.reads[0].req);
	ufs_spread_cancel(f.spread, &f.reads[0].req);
	RUN_UNTIL(f.done == 1);
	assert_int_equal(f.reads[0].result, -ECANCELED);
}

static void cancelled_reads_return_their_slots(void **)
{
	open_s3("1");
	for (unsigned i = 0; i < READS; i++)
		start_read(i);
	RUN_UNTIL(http_fake_requests(f.server) == 1);
	for (unsigned i = 0; i < READS; i++)
		ufs_spread_cancel(f.spread, &f.reads[i].req);
	RUN_UNTIL(f.done == READS);
	for (unsigned i = 0; i < READS; i++) {
		assert_int_equal(f.reads[i].result, -ECANCELED);
		/* The server may still answer the cancelled requests. */
		http_fake_answer(f.server, HEAD BYTES, false);
	}
	http_fake_answer(f.server, HEAD BYTES, false);
	start_read(0);
	RUN_UNTIL(f.done == READS + 1);
	assert_read(0);
}

static void the_primary_reads_if_no_secondary_opens(void **)
{
	f.secondaries_fail = true;
	open_s3("2");
	for (unsigned i = 0; i < 2; i++) {
		http_fake_answer(f.server, HEAD BYTES, false);
		start_read(i);
		RUN_UNTIL(f.done == i + 1);
		assert_read(i);
	}
	assert_int_equal(f.secondaries, 1);
}

static void the_primary_repeats_a_refused_first_read(void **)
{
	open_s3("2");
	http_fake_answer(f.server, REFUSAL, false);
	http_fake_answer(f.server, HEAD BYTES, false);
	start_read(0);
	RUN_UNTIL(f.done == 1);
	assert_read(0);
}

static void errors_of_a_working_secondary_are_final(void **)
{
	open_s3("2");
	http_fake_answer(f.server, HEAD BYTES, false);
	start_read(0);
	RUN_UNTIL(f.done == 1);
	http_fake_answer(f.server, REFUSAL, false);
	start_read(1);
	RUN_UNTIL(f.done == 2);
	assert_int_equal(f.reads[1].result, -EACCES);
	assert_non_null(strstr(f.reads[1].req.err.msg, "s3://bucket/k"));
	assert_int_equal(http_fake_requests(f.server), 2);
}

#define WHOLE                                                                 \
	"HTTP/1.1 200 OK\r\nLast-Modified: Thu, 01 Jan 2015 00:00:00 GMT\r\n" \
	"Content-Length: 10\r\n\r\n"

static void on_growing_progress(struct ufs_req *req, size_t n)
{
	struct read *r = container_of(req, struct read, req);

	assert_true(n >= r->progress);
	r->progress = n;
}

/* The server ignores ranges, so the interrupted read cannot resume. */
static void a_read_is_declined_after_its_first_bytes(void **)
{
	const struct ufs_option option = { "http.recheck", "false" };
	struct read *lookup = &f.reads[0], *r = &f.reads[1];
	struct ufs *primary;
	char uri[64];

	snprintf(uri, sizeof(uri), "http://127.0.0.1:%d",
		 http_fake_port(f.server));
	open_storage(uri, &option, 1);
	primary = ufs_spread_primary(f.spread);
	http_fake_answer(f.server, WHOLE, false);
	lookup->req.path = "k";
	primary->ops->stat(primary, &lookup->req, on_done);
	RUN_UNTIL(f.done == 1);

	http_fake_answer(f.server, WHOLE "0123", true);
	r->req = (struct ufs_req){
		.path = "k",
		.buf = r->buf,
		.len = sizeof(r->buf),
		.version = &lookup->req.stat.version,
		.progress = on_growing_progress,
	};
	ufs_spread_read(f.spread, &r->req, on_done);
	RUN_UNTIL(r->progress == 4);
	http_fake_answer(f.server, WHOLE BYTES, false);
	http_fake_answer(f.server, WHOLE BYTES, false);
	RUN_UNTIL(f.done == 2);
	assert_int_equal(r->result, 10);
	assert_memory_equal(r->buf, BYTES, 10);
}

/* Returns how many different loops get jobs after the next sample. */
static unsigned loops_in_use(void)
{
	struct loop *loops[READS];
	unsigned n = 0;

	skipped_ms += SAMPLE_MS;
	for (unsigned i = 0; i < READS; i++) {
		loops[i] = loop_pool_begin_job(f.loops, false);
		if (loops[i] && !n && i && loops[i] == loops[0])
			n = i;
	}
	for (unsigned i = 0; i < READS && loops[i]; i++)
		loop_pool_end_job(f.loops, loops[i]);
	return n;
}

static void the_number_of_loops_follows_the_load(void **)
{
	loop_pool_free(f.loops);
	f.loops = loop_pool_new(
		f.loop,
		&(struct loop_pool_options){ .name = "fetch", .most = LOOPS });
	assert_int_equal(loops_in_use(), 0);
	f.owner_s += 1000;
	assert_int_equal(loops_in_use(), 1);
	f.others_s += 1000;
	assert_int_equal(loops_in_use(), LOOPS);
	(void)loops_in_use(); /* The new threads begin with `others_s`. */
	assert_int_equal(loops_in_use(), 0);
}

static void an_overloaded_loop_sheds_jobs(void **)
{
	struct loop *first;
	unsigned shed = 0;

	loop_pool_free(f.loops);
	f.loops = loop_pool_new(f.loop, &(struct loop_pool_options){
						.name = "data", .most = 2 });
	f.owner_s += 1000;
	skipped_ms += SAMPLE_MS;
	first = loop_pool_begin_job(f.loops, false);
	for (unsigned i = 1; i < 9; i++)
		assert_ptr_equal(loop_pool_begin_job(f.loops, false), first);
	assert_false(loop_pool_sheds_job(f.loops, first));

	f.others_s += 1000;
	skipped_ms += SAMPLE_MS;
	for (; loop_pool_sheds_job(f.loops, first); shed++) {
		loop_pool_end_job(f.loops, first);
		assert_ptr_not_equal(loop_pool_begin_job(f.loops, false),
				     first);
	}
	assert_int_equal(shed, 4);
}

struct upload {
	struct ufs_write w;
	atomic_bool away;
	bool fenced, ended;
	int code;
};

static void upload_pull(struct ufs_write *, struct ufs_pull *pull)
{
	memset(pull->buf, 'x', pull->len);
	pull->done(pull, 0);
}

static bool upload_may_publish(struct ufs_write *w)
{
	struct upload *u = container_of(w, struct upload, w);

	if (!pthread_equal(pthread_self(), f.thread))
		u->away = true;
	return !u->away || !u->fenced;
}

static void on_uploaded(struct ufs_write *w, int code)
{
	struct upload *u = container_of(w, struct upload, w);

	assert_true(pthread_equal(pthread_self(), f.thread));
	u->code = code;
	u->ended = true;
}

static struct ufs *upload_start(struct upload *u)
{
	struct ufs *storage;

	open_s3("4");
	storage = ufs_spread_primary(f.spread);
	u->w = (struct ufs_write){ .path = "file",
				   .stat = { .mode = S_IFREG | 0644,
					     .size = 1 << 20 },
				   .pull = upload_pull,
				   .may_publish = upload_may_publish };
	storage->ops->write->put(storage, &u->w, on_uploaded);
	return storage;
}

static void another_loop_sends_and_repeats_an_upload(void **)
{
	struct upload u = { 0 };

	http_fake_answer(f.server,
			 "HTTP/1.1 503 Slow\r\nContent-Length: 2\r\n\r\nno",
			 false);
	http_fake_answer(f.server,
			 "HTTP/1.1 200 OK\r\nETag: \"v\"\r\n"
			 "Content-Length: 0\r\n\r\n",
			 false);
	upload_start(&u);
	RUN_UNTIL(u.ended);
	assert_int_equal(u.code, 0);
	assert_true(u.away && !u.w.unsure);
	assert_int_equal(u.w.version.bytes[0], 'v');
	assert_int_equal(http_fake_requests(f.server), 2);
}

static void another_loop_obeys_the_fencing_lease(void **)
{
	struct upload u = { .fenced = true };

	upload_start(&u);
	RUN_UNTIL(u.ended);
	assert_int_not_equal(u.code, 0);
	assert_false(u.w.unsure);
	assert_int_equal(http_fake_requests(f.server), 0);
}

static void a_cancelled_upload_may_have_been_stored(void **)
{
	struct upload u = { 0 };
	struct ufs *storage = upload_start(&u);

	RUN_UNTIL(http_fake_waiting(f.server));
	storage->ops->write->cancel(storage, &u.w);
	RUN_UNTIL(u.ended);
	assert_int_equal(u.code, -ECANCELED);
	assert_true(u.away && u.w.unsure);
}

/* Returns whether the owner hands over a job at this load. */
static bool hands_over(unsigned percent, bool is_long)
{
	struct loop_pool *pool;
	bool handed;

	f.owner_percent = percent;
	pool = loop_pool_new(f.loop, &(struct loop_pool_options){
					     .name = "fetch", .most = LOOPS });
	skipped_ms += SAMPLE_MS;
	handed = loop_pool_begin_job(pool, is_long) != NULL;
	loop_pool_stop(pool);
	loop_pool_free(pool);
	return handed;
}

static void long_jobs_are_handed_over_at_a_lower_load(void **)
{
	assert_false(hands_over(10, true));
	assert_false(hands_over(45, false));
	assert_true(hands_over(45, true));
}

TEST_MAIN(TEST_WITH(all_loops_share_one_limit),
	  TEST_WITH(progress_is_reported_before_the_end),
	  TEST_WITH(cancelled_reads_return_their_slots),
	  TEST_WITH(the_primary_reads_if_no_secondary_opens),
	  TEST_WITH(the_primary_repeats_a_refused_first_read),
	  TEST_WITH(errors_of_a_working_secondary_are_final),
	  TEST_WITH(a_read_is_declined_after_its_first_bytes),
	  TEST_WITH(another_loop_sends_and_repeats_an_upload),
	  TEST_WITH(another_loop_obeys_the_fencing_lease),
	  TEST_WITH(a_cancelled_upload_may_have_been_stored),
	  TEST_WITH(the_number_of_loops_follows_the_load),
	  TEST_WITH(an_overloaded_loop_sheds_jobs),
	  TEST_WITH(long_jobs_are_handed_over_at_a_lower_load))
