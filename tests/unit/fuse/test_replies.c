/* Tests the replies that other threads send. */
#include "lib/test.h"

#include <linux/fuse.h>
#include <stdatomic.h>
#include <sys/mman.h>
#include <sys/uio.h>
#include <unistd.h>

#include "fuse/session/replies.h"
#include "mounted.h"
#include "runtime/loop_uv.h"

enum { TTL_MS = 1000, HELD_MS = 100 };

static struct mounted m;
static _Atomic uint64_t *ttls_ms; /* of the last LOOKUP; shared with m.child */
static struct replies *replies;
static struct mutex gate = { PTHREAD_MUTEX_INITIALIZER };
static atomic_uint sent;

void __real_replies_end(struct replies *r);
void __wrap_replies_end(struct replies *r);
ssize_t __real_writev(int fd, const struct iovec *iov, int n);
ssize_t __wrap_writev(int fd, const struct iovec *iov, int n);

void __wrap_replies_end(struct replies *r)
{
	if (r != replies)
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
	ttls_ms = mmap(NULL, 2 * sizeof(*ttls_ms), PROT_READ | PROT_WRITE,
		       MAP_SHARED | MAP_ANONYMOUS, -1, 0);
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

TEST_MAIN(TEST_WITH(a_late_reply_has_a_shorter_ttl),
	  TEST(the_queue_is_bounded_and_a_flush_empties_it))
