/* Implements first_body.h. */
#include "api/job/first_body.h"

#include <assert.h>
#include <sys/param.h>

#include "runtime/memory/buffer.h"
#include "runtime/memory/job_memory.h"

#define BUDGET job_memory_cap(JOB_READ_BUFFERS, 256 << 20)

enum {
	WINDOWS_PER_BUDGET = 512,
	/* A paused response would take as much memory. */
	SHORT_BYTES = 32 << 10,
};

bool first_body_has_memory(const struct job_shared *shared)
{
	return shared->first_bytes < BUDGET;
}

static void first_body_take_overflow(struct first_body *b)
{
	struct text overflow = b->overflow;

	b->overflow = (struct text){ 0 };
	first_body_add(b, overflow.at, overflow.len);
	text_close(&overflow);
}

/* Fails if the other buffers have reached the limit. */
static bool first_body_try(struct first_body *b, size_t size, uint64_t limit)
{
	if (atomic_fetch_add(&b->shared->first_bytes, size) >= limit &&
	    size > SHORT_BYTES) {
		b->shared->first_bytes -= size;
		return false;
	}
	b->buf = buffer_get(size);
	b->size = size;
	first_body_take_overflow(b);
	return true;
}

/* Half of the budget is left to the buffers that cannot be any shorter. */
bool first_body_allocate(struct first_body *b, size_t wanted, bool may_slide)
{
	const size_t window = roundup(BUDGET / WINDOWS_PER_BUDGET, FILL_PAGE);

	assert(!b->buf && wanted);
	if (!may_slide || wanted <= window)
		return first_body_try(b, wanted, BUDGET);
	return first_body_try(b, wanted,
			      BUDGET / 2 - MIN(wanted, BUDGET / 2)) ||
	       first_body_try(b, window, BUDGET);
}

void first_body_add(struct first_body *b, const char *data, size_t len)
{
	const uint64_t end = b->offset + b->size;
	const size_t unused = b->buf && end < b->end ? end % FILL_PAGE : 0;
	const size_t n = MIN(len, b->size - unused - b->got);

	assert(b->got + unused <= b->size && !(n && b->overflow.len));
	if (n)
		memcpy(b->buf + b->got, data, n);
	b->got += n;
	if (n < len)
		text_addn(&b->overflow, data + n, len - n);
}

void first_body_slide(struct first_body *b)
{
	b->offset += b->got;
	b->got = 0;
	first_body_take_overflow(b);
}

void first_body_detach(struct first_body *b, struct first_body *old)
{
	assert(b->buf && !old->buf);
	*old = (struct first_body){ .shared = b->shared,
				    .buf = b->buf,
				    .size = b->size };
	b->shared->first_bytes += b->size;
	b->buf = memcpy(buffer_get(b->size), old->buf, b->got);
}

void first_body_close(struct first_body *b)
{
	b->shared->first_bytes -= b->size;
	buffer_put(b->buf, b->size);
	text_close(&b->overflow);
	b->buf = NULL;
	b->size = b->got = 0;
}
