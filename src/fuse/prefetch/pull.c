/* Implements pull.h. */

#include "fuse/prefetch/pull.h"

#include <stdlib.h>

#include "base/mem.h"
#include "fuse/prefetch/lists.h"
#include "fuse/session/receivers.h"
#include "fuse/session/wait.h"
#include "runtime/memory/buffer.h"
#include "runtime/report/metrics.h"
#include "wire/version_check.h"

enum pull_state {
	PULL_PROBING, /* the kernel is being asked */
	PULL_OPENING,
	PULL_READING,
	PULL_HOLDING,
	PULL_ENDED, /* without the bytes */
};

struct pull {
	struct prefetch *prefetch;
	struct pull_options o; /* `owner` is NULL after pull_free() */
	enum pull_state state;
	unsigned refs; /* the owner, the call in flight, and each READ */
	bool cancelled, served;
	struct list waiting; /* struct pull_read */
	struct client_open open;
	struct loops_read remote; /* has the buffer */
};

/* A READ that waits for the bytes, or for a thread that copies them. */
struct pull_read {
	struct pull *pull;
	struct list link;
	struct wait wait;
	fuse_req_t req;
	fuse_ino_t node;
	size_t size;
	uint64_t offset;
	struct fuse_file_info fi;
	struct task task;
};

static void pull_put(struct pull *p)
{
	if (--p->refs > 0)
		return;
	if (p->state == PULL_HOLDING && !p->served)
		metric_add(METRIC_prefetch_unread, 1);
	if (p->remote.read.buf)
		buffer_put(p->remote.read.buf, p->o.len);
	free(p);
}

/* The caller must hold a reference. */
static void cancel_if_unwanted(struct pull *p)
{
	if (p->o.owner || !list_empty(&p->waiting) || p->cancelled)
		return;
	p->cancelled = true;
	if (p->state == PULL_OPENING)
		client_open_cancel(&p->open);
	else if (p->state == PULL_READING)
		loops_cancel(&p->remote);
}

/* ---- answering READs ---- */

static void pull_read_free(struct pull_read *r)
{
	pull_put(r->pull);
	free(r);
}

/* On any thread. */
static ssize_t copy_to_kernel(struct task *t)
{
	const struct pull_read *r = container_of(t, struct pull_read, task);

	fuse_reply_buf(r->req, (char *)r->pull->remote.read.buf + r->offset,
		       r->size);
	return 0;
}

static void on_copied(struct task *t)
{
	pull_read_free(container_of(t, struct pull_read, task));
}

static void copy_on_receiver(struct task *t)
{
	const struct pull_read *r = container_of(t, struct pull_read, task);

	copy_to_kernel(t);
	receivers_post(r->pull->prefetch->env->receivers, t, on_copied);
}

static void pull_read_answer(struct pull_read *r)
{
	struct pull *p = r->pull;
	struct prefetch *prefetch = p->prefetch;

	if (!p->served)
		metric_add(METRIC_prefetch_read, 1);
	p->served = true;
	prefetch_read_done(prefetch, p->o.id, r->offset + r->size);
	if (receiver_defer_task(&r->task, copy_on_receiver))
		return;
	if (r->size > FS_HOT) {
		workpool_submit(prefetch->env->disk, prefetch->env->loop,
				&r->task, copy_to_kernel, on_copied);
		return;
	}
	copy_to_kernel(&r->task);
	pull_read_free(r);
}

static void pull_read_resume(struct pull_read *r)
{
	r->req = r->wait.req;
	wait_over(&r->wait);
	if (r->req)
		fuse_req_interrupt_func(r->req, NULL, NULL);
	if (r->req && r->pull->state == PULL_HOLDING) {
		pull_read_answer(r);
		return;
	}
	if (r->req)
		r->pull->prefetch->o.read(r->req, r->node, r->size,
					  (off_t)r->offset, &r->fi, false);
	pull_read_free(r);
}

static void on_interrupted(struct task *t)
{
	struct pull_read *r = container_of(t, struct pull_read, task);

	wait_over(&r->wait);
	cancel_if_unwanted(r->pull);
	pull_read_free(r);
}

static void on_read_cancel(struct wait *w)
{
	struct pull_read *r = container_of(w, struct pull_read, wait);

	list_remove(&r->link);
	loop_post(r->pull->prefetch->env->loop, &r->task, on_interrupted);
}

bool pull_has_begun(const struct pull *p)
{
	return p->state == PULL_READING || p->state == PULL_HOLDING;
}

bool pull_is_unchecked(const struct pull *p)
{
	return p->open.hint == HINT_COMPARE ||
	       p->remote.read.hint == HINT_COMPARE;
}

bool pull_serve(struct pull *p, fuse_req_t req, fuse_ino_t node, size_t size,
		uint64_t offset, const struct fuse_file_info *fi)
{
	struct pull_read *r;

	if (p->state == PULL_PROBING || p->state == PULL_ENDED ||
	    offset > p->o.len || size > p->o.len - offset)
		return false;
	r = mem_alloc(sizeof(*r));
	r->pull = p;
	r->req = req;
	r->node = node;
	r->size = size;
	r->offset = offset;
	r->fi = *fi;
	p->refs++;
	if (p->state == PULL_HOLDING) {
		pull_read_answer(r);
	} else if (wait_init(&r->wait, p->prefetch->env->loop, req,
			     on_read_cancel)) {
		list_push_back(&p->waiting, &r->link);
		p->remote.read.unawaited = false;
		wait_read_begun(&r->wait, fi->flags);
	} else {
		pull_read_free(r);
	}
	return true;
}

/* ---- getting the bytes ---- */

/* Drops the reference of the call. */
static void pull_end(struct pull *p, enum pull_result result)
{
	struct list *link;

	p->state = result == PULL_HIT || result == PULL_MISS ? PULL_HOLDING
							     : PULL_ENDED;
	if (p->o.owner)
		p->o.done(p->o.owner, result);
	while ((link = list_pop_front(&p->waiting)))
		pull_read_resume(list_entry(link, struct pull_read, link));
	pull_put(p);
}

/* On any loop. */
static void *get_buffer(struct client_read *read)
{
	return buffer_get(read->len);
}

static void on_bytes(struct loops_read *r, ssize_t n)
{
	struct pull *p = container_of(r, struct pull, remote);

	if (n != (ssize_t)p->o.len)
		pull_end(p, PULL_FAILED);
	else
		pull_end(p, r->read.missed ? PULL_MISS : PULL_HIT);
}

static void pull_read_bytes(struct pull *p, bool opens)
{
	p->state = PULL_READING;
	p->remote.read = (struct client_read){
		.id = p->o.id,
		.length = p->o.length,
		.len = p->o.len,
		.get_buffer = get_buffer,
		.opens = opens,
		.unawaited = list_empty(&p->waiting),
	};
	p->remote.done = on_bytes;
	loops_read(p->prefetch->o.loops, &p->remote);
}

static void on_opened(struct client_open *open, int code)
{
	struct pull *p = container_of(open, struct pull, open);
	struct client_grant *g =
		client_grant_get(p->prefetch->env->client, p->o.id);

	if (g)
		client_grant_put(g);
	if (code || p->cancelled)
		pull_end(p, PULL_FAILED);
	else if (g || open->near)
		pull_end(p, PULL_UNNEEDED);
	else
		pull_read_bytes(p, false);
}

void pull_note_probe(struct pull *p, bool cached)
{
	if (p->state != PULL_PROBING)
		return;
	p->refs++;
	if (cached) {
		metric_add(METRIC_prefetch_in_page_cache, 1);
		pull_end(p, PULL_UNNEEDED);
	} else if (client_read_can_open(p->prefetch->env->client, p->o.id,
					p->o.length)) {
		client_opens_without_replica(p->prefetch->env->client, p->o.id,
					     p->o.length);
		pull_read_bytes(p, true);
	} else {
		p->state = PULL_OPENING;
		p->open.id = p->o.id;
		p->open.length = p->o.length;
		client_open(p->prefetch->env->client, &p->open, on_opened);
	}
}

/* The last byte is probed, since a program may have read only the header. */
struct pull *pull_start(struct prefetch *prefetch, const struct pull_options *o)
{
	const struct node *n = nodes_of_version(&prefetch->view->nodes, o->id);
	struct pull *p = mem_alloc(sizeof(*p));

	p->prefetch = prefetch;
	p->o = *o;
	p->refs = 1;
	list_init(&p->waiting);
	if (!session_probe_page(prefetch->env->device, n ? n->s.id : o->id,
				o->len - 1))
		pull_note_probe(p, false);
	return p;
}

void pull_free(struct pull *p)
{
	p->o.owner = NULL;
	cancel_if_unwanted(p);
	pull_put(p);
}
