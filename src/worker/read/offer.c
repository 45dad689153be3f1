/* Implements offer.h. */
#include "worker/read/offer.h"

#include <errno.h>

/* Each range without a buffer holds a descriptor, so they must be few. */
#define UNBUFFERED_MIN (UINT64_C(256) << 10)

static void on_disk_read(struct store_req *req, ssize_t n)
{
	struct read_offer *o = container_of(req, struct read_offer, req);

	o->result = n;
	rpc_offer_resume(&o->rpc);
}

static enum write_opening offer_buffer(struct read_offer *o)
{
	if (o->result != (ssize_t)o->rpc.len)
		return WRITE_DECLINED;
	o->rpc.data = o->buf->at;
	return WRITE_READY;
}

static enum write_opening offer_file(struct read_offer *o)
{
	o->state = OFFER_IN_FILE;
	o->rpc.fd = o->range.fd;
	return WRITE_READY;
}

static void on_range_opened(struct store_req *req, ssize_t n)
{
	struct read_offer *o = container_of(req, struct read_offer, req);

	o->state = n < 0 ? OFFER_RELEASED : OFFER_IN_FILE;
	rpc_offer_resume(&o->rpc);
}

/* A caller that has used up its share waits for its own replies.  But stalled
 * callers may hold all buffers for long, so then the page cache stands in. */
static enum write_opening offer_without_buffer(struct read_offer *o)
{
	if (o->req.len < UNBUFFERED_MIN ||
	    !read_buffers_are_exhausted(o->budget, o->req.len))
		return WRITE_DECLINED;
	store_open_range(o->store, &o->req, &o->range, on_range_opened);
	return WRITE_DEFERRED;
}

enum write_opening read_offer_open(struct read_offer *o, struct loop *loop)
{
	const bool is_short = o->req.len < OFFER_FILE_MIN;

	if (o->state == OFFER_IN_BUFFER)
		return offer_buffer(o);
	if (o->state == OFFER_RELEASED)
		return WRITE_DECLINED;
	if (o->state == OFFER_IN_FILE ||
	    (!is_short &&
	     store_try_open_range(o->store, &o->req, &o->range) >= 0))
		return offer_file(o);
	if (!o->buf)
		return WRITE_DECLINED;
	o->req.loop = loop;
	if (!o->buf->at &&
	    !read_buffer_try_take(o->budget, o->buf, o->party, o->req.len))
		return offer_without_buffer(o);
	o->state = OFFER_IN_BUFFER;
	o->req.buf = o->buf->at;
	o->result = is_short ? store_try_read(o->store, &o->req) : -EAGAIN;
	if (o->result != -EAGAIN)
		return offer_buffer(o);
	store_read(o->store, &o->req, on_disk_read);
	return WRITE_DEFERRED;
}

void read_offer_release(struct rpc_offer *rpc)
{
	struct read_offer *o = container_of(rpc, struct read_offer, rpc);

	if (o->state == OFFER_IN_FILE)
		store_close_range(&o->range);
	else
		read_buffer_try_close(o->budget, o->buf);
	o->state = OFFER_RELEASED;
}

void read_offer_close(struct read_offer *o, int code)
{
	if (o->state != OFFER_IN_FILE)
		return;
	if (code && code != -ECONNRESET)
		store_range_send_failed(&o->range);
	read_offer_release(&o->rpc);
}
