/* Collects replies in batches, and passes them to the loops of a pool. */
#include "fuse/session/replies.h"

#include <stdatomic.h>

#include "base/mem.h"
#include "runtime/loop_pool.h"

enum {
	BATCHES = 64,
	BATCH_REPLIES = 32,
	BATCH_BYTES = 512 << 10,
	/* Waking a thread costs as much as a reply, and delays the program.  So
	 * the first loop sends smaller batches itself. */
	BATCH_LEAST = 4,
};

struct reply_batch {
	struct task task;
	atomic_bool posted; /* If not, it belongs to the first loop. */
	struct mutex sending;
	unsigned n;
	size_t bytes;
	struct queued_reply {
		reply_fn send;
		uint64_t state[REPLY_STATE_MAX / sizeof(uint64_t)];
	} at[BATCH_REPLIES];
};

struct replies {
	struct loop_pool *pool;
	enum replies_mode mode;
	unsigned loops; /* in use; 0 while replies are not collected */
	/* All that was posted.  A loop gets a full batch's worth before the
	 * next one, so small batches often find it awake. */
	uint64_t posted_replies, posted_bytes;
	struct reply_batch *filling; /* may be NULL */
	struct reply_batch batches[BATCHES];
};

struct replies *replies_new(struct loop *first, unsigned threads,
			    enum replies_mode mode)
{
	const struct loop_pool_options o = {
		.name = "reply",
		.most = threads,
		.always = mode != REPLIES_BY_LOAD,
		.last_resort = true,
	};
	struct replies *r = mem_alloc(sizeof(*r));

	r->pool = loop_pool_new(first, &o);
	r->mode = mode;
	for (unsigned i = 0; i < BATCHES; i++)
		mutex_init(&r->batches[i].sending);
	return r;
}

/* Any thread.  A second caller waits for the first, and finds nothing left. */
static void batch_send(struct reply_batch *b)
{
	mutex_lock(&b->sending);
	for (unsigned i = 0; i < b->n; i++)
		b->at[i].send(b->at[i].state);
	b->n = 0;
	b->bytes = 0;
	mutex_unlock(&b->sending);
}

static void batch_on_pool(struct task *t)
{
	struct reply_batch *b = container_of(t, struct reply_batch, task);

	batch_send(b);
	atomic_store(&b->posted, false);
}

static void replies_post(struct replies *r)
{
	struct reply_batch *b = r->filling;
	const uint64_t turn = r->posted_replies / BATCH_REPLIES +
			      r->posted_bytes / BATCH_BYTES;
	struct loop *to = NULL;

	if (r->mode == REPLIES_ALL || b->n >= BATCH_LEAST ||
	    b->bytes >= BATCH_BYTES)
		to = loop_pool_at(r->pool, (unsigned)(turn % r->loops));
	r->filling = NULL;
	if (!to) {
		batch_send(b);
		return;
	}
	r->posted_replies += b->n;
	r->posted_bytes += b->bytes;
	atomic_store(&b->posted, true);
	loop_post(to, &b->task, batch_on_pool);
}

void replies_begin(struct replies *r)
{
	assert(!r->filling);
	r->loops = loop_pool_wanted(r->pool);
}

void replies_end(struct replies *r)
{
	if (r->filling)
		replies_post(r);
	r->loops = 0;
}

void *replies_add(struct replies *r, reply_fn send, size_t bytes)
{
	struct reply_batch *b = r->filling;

	if (!r->loops)
		return NULL;
	if (b && (b->n == BATCH_REPLIES || b->bytes >= BATCH_BYTES))
		replies_post(r);
	for (unsigned i = 0; i < BATCHES && !r->filling; i++)
		if (!atomic_load(&r->batches[i].posted))
			r->filling = &r->batches[i];
	b = r->filling;
	if (!b)
		return NULL;
	b->bytes += bytes;
	b->at[b->n].send = send;
	return b->at[b->n++].state;
}

void replies_flush(struct replies *r)
{
	for (struct reply_batch *b = r->batches; b < r->batches + BATCHES; b++)
		if (b == r->filling || atomic_load(&b->posted))
			batch_send(b);
}
