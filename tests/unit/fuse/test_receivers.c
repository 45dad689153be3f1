/* Tests the threads that receive requests, by stalling them at bad moments. */
#include "lib/test.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/fuse.h>
#include <sched.h>
#include <signal.h>
#include <stdatomic.h>
#include <sys/mman.h>
#include <sys/uio.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "client/leases/leases.h"
#include "fuse/session/in_flight.h"
#include "fuse/session/receivers.h"
#include "mounted.h"
#include "runtime/loop/loop_uv.h"

enum { TTL_MS = 1000, LATE_MS = 100 };

enum fault { FAULT_NONE, FAULT_LATE, FAULT_CHANGE, FAULT_KILL };
enum verdict { UNDECIDED, IN_ORDER, OVERTAKEN };

static struct mounted m;

/* Shared with m.child. */
static struct shared {
	_Atomic enum fault fault;
	_Atomic enum verdict verdict;
	_Atomic uint64_t entry_ms, attr_ms; /* of the last deferred LOOKUP */
	atomic_bool replying, flushing;
	atomic_bool full; /* The first loop seems to fill a core. */
} *shared;

/* In m.child */
static struct leases_options leases;
static struct loop *first;
static thread_local bool has_left; /* the loop */

ssize_t __real_writev(int fd, const struct iovec *iov, int n);
ssize_t __wrap_writev(int fd, const struct iovec *iov, int n);
int __real_clock_gettime(clockid_t clock, struct timespec *t);
int __wrap_clock_gettime(clockid_t clock, struct timespec *t);
bool __wrap_session_expire_attrs(int device, uint64_t node);
typeof(leases_new) __real_leases_new, __wrap_leases_new;
typeof(loop_uv_enter) __real_loop_uv_enter, __wrap_loop_uv_enter;
typeof(loop_uv_leave) __real_loop_uv_leave, __wrap_loop_uv_leave;
typeof(receivers_flush) __real_receivers_flush, __wrap_receivers_flush;
typeof(in_flight_keep) __real_in_flight_keep, __wrap_in_flight_keep;

void __wrap_loop_uv_enter(struct loop *l)
{
	has_left = false;
	__real_loop_uv_enter(l);
}

void __wrap_loop_uv_leave(struct loop *l)
{
	__real_loop_uv_leave(l);
	has_left = true;
}

int __wrap_clock_gettime(clockid_t clock, struct timespec *t)
{
	const int rv = __real_clock_gettime(clock, t);
	static time_t cpu_s;

	if (clock == CLOCK_THREAD_CPUTIME_ID && m.receivers_by_load &&
	    !receiver_is_this_thread()) {
		cpu_s += shared->full;
		*t = (struct timespec){ .tv_sec = cpu_s };
	}
	if (has_left && shared && shared->fault == FAULT_LATE)
		t->tv_nsec += LATE_MS * 1000000L;
	return rv;
}

struct leases *__wrap_leases_new(struct loop *loop,
				 const struct leases_options *o)
{
	first = loop;
	leases = *o;
	return __real_leases_new(loop, o);
}

void __wrap_receivers_flush(struct receivers *all)
{
	shared->flushing = true;
	__real_receivers_flush(all);
}

bool __wrap_session_expire_attrs(int, uint64_t)
{
	shared->verdict = shared->replying ? OVERTAKEN : IN_ORDER;
	return true;
}

static void announce_change(struct task *)
{
	leases.changed(leases.owner, FUSE_ROOT_ID + 1);
}

ssize_t __wrap_writev(int fd, const struct iovec *iov, int n)
{
	const struct fuse_out_header *head = iov->iov_base;
	const struct fuse_entry_out *e = (const void *)(head + 1);
	static struct task change;

	if (iov->iov_len != sizeof(*head) + sizeof(*e))
		return __real_writev(fd, iov, n);
	shared->entry_ms =
		e->entry_valid * 1000 + e->entry_valid_nsec / 1000000;
	shared->attr_ms = e->attr_valid * 1000 + e->attr_valid_nsec / 1000000;
	if (shared->fault == FAULT_CHANGE) {
		shared->fault = FAULT_NONE;
		shared->replying = true;
		loop_post(first, &change, announce_change);
		while (!shared->flushing && !shared->verdict)
			sched_yield();
		shared->replying = false;
	}
	return __real_writev(fd, iov, n);
}

void __wrap_in_flight_keep(struct in_flight_log *j, struct in_flight_long *more,
			   const void *request, size_t len)
{
	if (receiver_is_this_thread() && shared->fault == FAULT_KILL) {
		shared->fault = FAULT_NONE;
		raise(SIGKILL);
	}
	__real_in_flight_keep(j, more, request, len);
}

static int setup(void **)
{
	shared = mmap(NULL, sizeof(*shared), PROT_READ | PROT_WRITE,
		      MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	m = (struct mounted){ .ttl_ms = TTL_MS,
			      .receivers = 2,
			      .no_resend = true };
	mounted_setup(&m);
	return 0;
}

static int teardown(void **)
{
	mounted_teardown(&m);
	return munmap(shared, sizeof(*shared));
}

/* The kernel repeats the lookup for each attempt to create the name. */
static bool look_up(void)
{
	return symlink("x", mounted_path(&m, "big")) && errno == EEXIST;
}

static void a_late_reply_has_a_shorter_ttl(void **)
{
	if (!m.dir)
		skip();
	shared->fault = FAULT_LATE;
	while (!shared->attr_ms)
		assert_true(look_up());
	assert_in_range(shared->entry_ms, 0, TTL_MS - LATE_MS);
	assert_in_range(shared->attr_ms, 0, TTL_MS - LATE_MS);
}

static void no_invalidation_overtakes_a_reply(void **)
{
	if (!m.dir)
		skip();
	shared->fault = FAULT_CHANGE;
	while (!shared->verdict)
		assert_true(look_up());
	assert_int_equal(shared->verdict, IN_ORDER);
}

static bool receiver_replies(void)
{
	shared->attr_ms = 0;
	for (unsigned i = 0; i < 10; i++)
		assert_true(look_up());
	return shared->attr_ms != 0;
}

static void receivers_come_and_go_with_the_load(void **)
{
	if (!m.dir)
		skip();
	mounted_kill(&m);
	m.receivers_by_load = true;
	mounted_serve(&m);
	assert_false(receiver_replies());
	for (unsigned i = 0; i < 4; i++) {
		shared->full = !shared->full;
		while (receiver_replies() != shared->full)
			;
	}
}

static void a_request_that_was_only_read_survives(void **)
{
	pid_t reader;
	int status;

	if (!m.dir)
		skip();
	shared->fault = FAULT_KILL;
	reader = fork();
	if (!reader) {
		mounted_forked(&m);
		while (shared->fault)
			if (!look_up())
				_exit(1);
		_exit(0);
	}
	assert_int_equal(waitpid(m.child, NULL, 0), m.child);
	mounted_serve(&m);
	assert_int_equal(waitpid(reader, &status, 0), reader);
	assert_int_equal(status, 0);
}

/* ---- the kernel's order, with a pipe in place of the kernel ---- */

enum { REQUESTS = 5000, ORDERED_EVERY = 10, LONG_EVERY = 70 };
enum { STALLED = ORDERED_EVERY - 1, RECALL_EVERY = 999 };

static struct receivers *receivers;
static int queue[2], stalled[2];
static atomic_bool handled[REQUESTS + 1];
static uint64_t n_handled;
static bool recalls;

/* A receiver stalls with the request before the first ordered one, until a
 * later request has overtaken both. */
static struct fuse_in_header *queue_read(void *, unsigned index)
{
	static struct {
		struct fuse_in_header head;
		char body[1000];
	} rx[RECEIVERS_MAX];
	struct fuse_in_header *head = &rx[index].head;

	if (read(queue[0], head, sizeof(*head)) < 0)
		return NULL;
	if (head->unique % LONG_EVERY == 0)
		head->len = sizeof(*rx);
	if (head->unique == STALLED) {
		close(stalled[1]);
		while (!handled[ORDERED_EVERY + 1])
			sched_yield();
	}
	return head;
}

static bool queue_needs_order(void *, const struct fuse_in_header *head)
{
	return head->unique % ORDERED_EVERY == 0;
}

static void queue_handle(void *owner, struct fuse_in_header *head,
			 bool in_order)
{
	assert(recalls || receiver_is_this_thread());
	assert(in_order || !queue_needs_order(owner, head));
	assert(!handled[head->unique]);
	for (uint64_t i = 1; in_order && i < head->unique; i++)
		assert(handled[i]);
	if (!handled[STALLED])
		assert(!receivers_keep_up(receivers,
					  receivers_position(receivers)));
	handled[head->unique] = true;
	if (++n_handled == REQUESTS)
		_exit(0);
	if (recalls && head->unique % RECALL_EVERY == 0)
		receivers_recall(receivers);
}

static void queue_on_timer(struct timer *t)
{
	if (!receivers_try_start(receivers))
		loop_timer_start(first, t, 1, queue_on_timer);
}

static void queue_start(void *)
{
	static struct timer timer;

	list_init(&timer.link);
	loop_timer_start(first, &timer, 0, queue_on_timer);
}

static void a_request_waits_only_if_it_needs_order(void **)
{
	static const struct receivers_ops ops = { queue_read, queue_needs_order,
						  queue_handle, queue_start };
	struct fuse_in_header head = { .len = sizeof(head) };
	pid_t child;
	int status;

	assert_int_equal(pipe2(queue, O_NONBLOCK), 0);
	assert_true(fcntl(queue[1], F_SETPIPE_SZ, 2 * REQUESTS * head.len) > 0);
	assert_int_equal(pipe(stalled), 0);
	child = fork();
	if (!child) {
		alarm(60);
		first = loop_uv_new();
		receivers = receivers_new(first, 4, RECEIVERS_ALWAYS);
		receivers_attach(receivers, queue[0], &ops, NULL);
		queue_start(NULL);
		loop_uv_serve(first);
	}
	close(stalled[1]);
	while (++head.unique <= REQUESTS) {
		if (head.unique == ORDERED_EVERY)
			assert_int_equal(read(stalled[0], &status, 1), 0);
		assert_int_equal(write(queue[1], &head, sizeof(head)),
				 sizeof(head));
	}
	assert_int_equal(waitpid(child, &status, 0), child);
	assert_int_equal(status, 0);
}

static void a_recall_keeps_the_order(void **state)
{
	recalls = true;
	a_request_waits_only_if_it_needs_order(state);
	recalls = false;
}

TEST_MAIN(TEST(a_request_waits_only_if_it_needs_order),
	  TEST(a_recall_keeps_the_order),
	  TEST_WITH(a_late_reply_has_a_shorter_ttl),
	  TEST_WITH(no_invalidation_overtakes_a_reply),
	  TEST_WITH(receivers_come_and_go_with_the_load),
	  TEST_WITH(a_request_that_was_only_read_survives))
