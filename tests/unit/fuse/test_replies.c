/* Tests the replies that other threads send. */
#include "lib/test.h"

#include <linux/fuse.h>
#include <stdatomic.h>
#include <sys/mman.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

#include "client/leases.h"
#include "fuse/session/replies.h"
#include "lib/sim.h"
#include "mounted.h"
#include "runtime/loop_uv.h"

enum { TTL_MS = 1000, HELD_MS = 100 };

static struct mounted m;
static _Atomic uint64_t *ttls_ms; /* of the last LOOKUP; shared with m.child */
static _Atomic uint64_t *sent_at_expiry; /* the first; also shared */
static struct replies *replies;
static struct mutex gate = { PTHREAD_MUTEX_INITIALIZER };
static atomic_uint sent;
static uint64_t cpu_ms; /* of the first loop; the others use none */

/* In m.child */
static struct leases_options leases;
static bool announces_changes;

void __real_replies_end(struct replies *r);
void __wrap_replies_end(struct replies *r);
ssize_t __real_writev(int fd, const struct iovec *iov, int n);
ssize_t __wrap_writev(int fd, const struct iovec *iov, int n);
int __real_clock_gettime(clockid_t clock, struct timespec *t);
int __wrap_clock_gettime(clockid_t clock, struct timespec *t);
typeof(leases_new) __real_leases_new, __wrap_leases_new;
bool __wrap_session_expire_attrs(int device, uint64_t node);

int __wrap_clock_gettime(clockid_t clock, struct timespec *t)
{
	if (clock != CLOCK_THREAD_CPUTIME_ID)
		return __real_clock_gettime(clock, t);
	t->tv_sec = (time_t)(cpu_ms / 1000);
	t->tv_nsec = (long)(cpu_ms % 1000) * 1000000;
	return 0;
}

struct leases *__wrap_leases_new(struct loop *loop,
				 const struct leases_options *o)
{
	leases = *o;
	return __real_leases_new(loop, o);
}

bool __wrap_session_expire_attrs(int device ATTR_UNUSED,
				 uint64_t node ATTR_UNUSED)
{
	if (*sent_at_expiry == UINT64_MAX)
		*sent_at_expiry = sent;
	return true;
}

static void count_sent(void *state ATTR_UNUSED)
{
	sent++;
}

void __wrap_replies_end(struct replies *r)
{
	if (announces_changes && replies_add(r, count_sent, 0))
		leases.changed(leases.owner, FUSE_ROOT_ID + 1);
	else if (r != replies)
		usleep(HELD_MS * 1000);
	__real_replies_end(r);
}

ssize_t __wrap_writev(int fd, const struct iovec *iov, int n)
{
	const struct fuse_out_header *head = iov->iov_base;
	const struct fuse_entry_out *e = (const void *)(head + 1);

	if (iov->iov_len == sizeof(*head) + sizeof(*e)) {
		ttls_ms[0] =
			e->entry_valid * 1000 + e->entry_valid_nsec / 1000000;
		ttls_ms[1] =
			e->attr_valid * 1000 + e->attr_valid_nsec / 1000000;
	}
	return __real_writev(fd, iov, n);
}

static int setup(void **state ATTR_UNUSED)
{
	ttls_ms = mmap(NULL, 3 * sizeof(*ttls_ms), PROT_READ | PROT_WRITE,
		       MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	sent_at_expiry = ttls_ms + 2;
	*sent_at_expiry = UINT64_MAX;
	m = (struct mounted){ .ttl_ms = TTL_MS, .reply_threads = 1 };
	mounted_setup(&m);
	return 0;
}

static int teardown(void **state ATTR_UNUSED)
{
	mounted_teardown(&m);
	return 0;
}

static void a_late_reply_has_a_shorter_ttl(void **state ATTR_UNUSED)
{
	if (!m.dir)
		skip();
	ttls_ms[0] = ttls_ms[1] = UINT64_MAX;
	/* The kernel repeats the lookup for each attempt to create the name,
	 * until one is answered from the name cache. */
	while (ttls_ms[1] == UINT64_MAX)
		assert_int_equal(symlink("x", mounted_path(&m, "big")), -1);
	assert_in_range(ttls_ms[0], 0, TTL_MS - HELD_MS);
	assert_in_range(ttls_ms[1], 0, TTL_MS - HELD_MS);
}

static void no_invalidation_overtakes_a_reply(void **state ATTR_UNUSED)
{
	if (!m.dir)
		skip();
	mounted_kill(&m);
	announces_changes = true;
	mounted_serve(&m);
	announces_changes = false;
	while (*sent_at_expiry == UINT64_MAX)
		assert_int_equal(symlink("x", mounted_path(&m, "big")), -1);
	assert_int_equal(*sent_at_expiry, 1);
}

static void send_behind_gate(void *state)
{
	mutex_lock(&gate);
	mutex_unlock(&gate);
	sent += *(unsigned *)state;
}

static void the_queue_is_bounded_and_a_flush_empties_it(
	void **state ATTR_UNUSED)
{
	unsigned *slot, n = 0, sum = 0;

	sent = 0;
	replies = replies_new(loop_uv_new(), 3, REPLIES_ALL);
	assert_null(replies_add(replies, send_behind_gate, 0));
	for (unsigned round = 0; round < 200; round++) {
		mutex_lock(&gate);
		replies_begin(replies);
		while ((slot = replies_add(replies, send_behind_gate,
					   round << 10)))
			sum += *slot = ++n;
		replies_end(replies);
		mutex_unlock(&gate);
		replies_flush(replies);
		assert_int_equal(sent, sum);
	}
	assert_true(n > 0);
}

static bool queues_at_load(struct loop *loop, unsigned percent)
{
	bool queued;

	sim_run(loop, 100);
	cpu_ms += percent;
	replies_begin(replies);
	queued = replies_add(replies, count_sent, 0) != NULL;
	replies_end(replies);
	return queued;
}

static void only_a_full_first_loop_uses_threads(void **state ATTR_UNUSED)
{
	static struct replies *volatile kept; /* It cannot be freed. */
	struct loop *loop = sim_new();

	kept = replies_new(loop, 3, REPLIES_BY_LOAD);
	replies = kept;
	assert_false(queues_at_load(loop, 80));
	assert_true(queues_at_load(loop, 95));
	assert_false(queues_at_load(loop, 60));
}

TEST_MAIN(TEST_WITH(a_late_reply_has_a_shorter_ttl),
	  TEST_WITH(no_invalidation_overtakes_a_reply),
	  TEST(only_a_full_first_loop_uses_threads),
	  TEST(the_queue_is_bounded_and_a_flush_empties_it))
