/*
 * When all goes well the file is granted and its bytes are in the page cache,
 * and the answer is sent from its descriptor.  Else its worker is told of the
 * open, which may bring a grant.
 *
 * All other bytes come by client_read(), from workers or from the granted file
 * on a disk thread, into a queue of parts that the connection empties.  The
 * answer begins when the first part is there.  The queue is as long as what the
 * client has taken so far, within limits, so who hangs up early has cost
 * little. It is the worker that fetches far ahead (worker/streams.h).
 *
 * What can fail: the open or the first part (the face is told), a later part
 * (the connection is reset), and the client, who may go at any time.
 */
#include "api/files/download.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>

#include "api/files/files_state.h"
#include "base/backoff.h"
#include "runtime/buffer.h"
#include "runtime/metrics.h"
#include "runtime/page_cache.h"

enum {
	PART_MIN = 256 << 10,
	PART_MAX = 1 << 20,
	AHEAD_MAX = 4 << 20, /* of one download */
	/* Beyond so many bytes in all queues each has one short part. */
	ALL_AHEAD_MAX = 128 << 20,
	/* The page cache is asked on a disk thread about more bytes. */
	QUICK_LOOK = 16 << 20,
	STALE_PAUSE_MAX_MS = 1024, /* they double, so 2 s in all */
};

struct part {
	struct list link; /* in its sending's queue */
	struct sending *sending;
	struct client_read read;
	size_t taken; /* by the connection */
	bool arrived;
};

/* The visit's memory. */
struct sending {
	struct api_request *request;
	struct download_options d; /* without `attr` */
	struct client_file file;
	struct api_body_source source;

	struct client_grant *grant; /* while it is looked at, or sent from */
	struct task look;

	struct list link; /* in files->downloads while it has a queue */
	struct list queue;
	uint64_t asked, given; /* bytes of the answer so far */
	bool answered, ended;
	char *room; /* that the connection waits to have filled; or NULL */
	size_t room_len;
};

static void sending_begin(struct sending *s)
{
	s->answered = true;
	if (s->d.begins)
		s->d.begins(s->request);
}

/* ---- a failure before the answer ---- */

/* A worker has found that the version is no more, and has told the master,
 * which asks the storage.  Until it knows, a search would find the same. */
struct staleness {
	struct sending *sending;
	struct cluster_call call;
	struct timer pause;
	unsigned retries;
};

static void on_version(struct cluster_call *call, int code, const void *reply);

static void version_ask(struct timer *t)
{
	struct staleness *w = container_of(t, struct staleness, pause);
	const struct sending *s = w->sending;

	client_run(s->request->api->client, &w->call,
		   client_getattr(s->file.id, 0), on_version);
}

static void on_version(struct cluster_call *call, int code,
		       const void *reply ATTR_UNUSED)
{
	struct staleness *w = container_of(call, struct staleness, call);
	struct sending *s = w->sending;
	struct api_request *req = s->request;
	const uint64_t pause_ms =
		backoff_ms(w->retries++, 1, 2 * STALE_PAUSE_MAX_MS);

	if (!code && pause_ms <= STALE_PAUSE_MAX_MS &&
	    !api_request_is_abandoned(req)) {
		loop_timer_start(req->api->loop, &w->pause, pause_ms,
				 version_ask);
		return;
	}
	files_doubt(req->api->files, s->file.id);
	s->d.failed(req, -ESTALE);
	api_request_release(req);
	free(w);
}

static void sending_fail(struct sending *s, int code, const struct err *err)
{
	struct staleness *w;

	s->request->err = *err;
	if (s->answered)
		return;
	if (err_errno(code) != ESTALE) {
		s->d.failed(s->request, code);
		return;
	}
	w = mem_alloc(sizeof(*w));
	w->sending = s;
	api_request_hold(s->request);
	version_ask(&w->pause);
}

/* ---- in parts ---- */

static void part_free(struct part *p)
{
	p->sending->request->api->files->download_bytes -= p->read.len;
	buffer_put(p->read.buf, p->read.len);
	free(p);
}

/* Parts that are still being read go when they come. */
static void queue_end(struct sending *s)
{
	struct api_files *f = s->request->api->files;
	struct list *link;
	struct part *p;

	s->ended = true;
	list_remove(&s->link);
	if (list_empty(&f->downloads))
		loop_timer_stop(&f->in_use);
	while ((link = list_pop_front(&s->queue))) {
		p = list_entry(link, struct part, link);
		if (p->arrived)
			part_free(p);
		else
			client_read_cancel(&p->read);
	}
}

static void on_queue_ended(struct api_body_source *source)
{
	queue_end(container_of(source, struct sending, source));
}

static void on_part(struct client_read *read, ssize_t n);

/* Parts end at multiples of their size, as the pages of checksums do. */
static void queue_ask(struct sending *s)
{
	struct api *api = s->request->api;
	const uint64_t ahead = s->given < AHEAD_MAX ? s->given : AHEAD_MAX;
	uint64_t offset, len;
	struct part *p;
	bool crowded;

	while (s->asked < s->d.len) {
		crowded = api->files->download_bytes >= ALL_AHEAD_MAX;
		if (!list_empty(&s->queue) &&
		    (crowded || s->asked - s->given >= ahead))
			return;
		offset = s->d.offset + s->asked;
		len = crowded || s->given < PART_MAX ? PART_MIN : PART_MAX;
		len = s->d.len - s->asked <= len ? s->d.len - s->asked
						 : len - offset % len;
		p = mem_alloc(sizeof(*p));
		p->sending = s;
		p->read.id = s->file.id;
		p->read.length = s->file.length;
		p->read.offset = offset;
		p->read.len = (size_t)len;
		p->read.buf = buffer_get(p->read.len);
		list_push_back(&s->queue, &p->link);
		s->asked += len;
		api->files->download_bytes += p->read.len;
		api_request_hold(s->request);
		client_read(api->client, &p->read, on_part);
	}
}

/* Fills the room that waits, if the next bytes are there or never will be. */
static void queue_give(struct sending *s)
{
	struct part *p = list_entry(s->queue.next, struct part, link);
	char *room = s->room;
	size_t n;

	if (!room || (!s->ended && !p->arrived))
		return;
	s->room = NULL;
	if (s->ended) {
		api_response_filled(s->request, -EIO);
		return;
	}
	n = p->read.len - p->taken;
	if (n > s->room_len)
		n = s->room_len;
	memcpy(room, (const char *)p->read.buf + p->taken, n);
	p->taken += n;
	s->given += n;
	if (p->taken == p->read.len) {
		list_remove(&p->link);
		part_free(p);
	}
	if (!api_request_is_abandoned(s->request))
		queue_ask(s);
	api_response_filled(s->request, (ssize_t)n);
}

static void on_room(struct api_body_source *source, char *room, size_t len)
{
	struct sending *s = container_of(source, struct sending, source);

	s->room = room;
	s->room_len = len;
	queue_give(s);
}

static void queue_fail(struct sending *s, int code, const struct err *err)
{
	const struct err why = *err; /* it may be that of a part */

	queue_end(s);
	sending_fail(s, code, &why);
	queue_give(s);
}

static void on_part(struct client_read *read, ssize_t n)
{
	struct part *p = container_of(read, struct part, read);
	struct sending *s = p->sending;
	struct api_request *req = s->request;

	p->arrived = true;
	if (n >= 0 && (size_t)n < read->len)
		n = err_set(&read->err, -EIO,
			    "the file ends before its length");
	if (s->ended) {
		part_free(p);
	} else if (n < 0) {
		queue_fail(s, (int)n, &read->err);
	} else if (s->answered) {
		queue_give(s);
	} else {
		s->source = (struct api_body_source){ on_room, on_queue_ended };
		sending_begin(s);
		api_respond_stream(req, s->d.status, s->d.type, s->d.len,
				   &s->source);
	}
	api_request_release(req);
}

/* Workers keep the versions that are being sent.  Who has hung up while a part
 * does not come is noticed here too. */
static void on_in_use(struct timer *t)
{
	static const struct err gone = { -ECANCELED, "the client has gone" };
	struct api_files *f = container_of(t, struct api_files, in_use);
	struct client_file *all = mem_array(f->api->active_requests + 1,
					    sizeof(*all)); /* one each */
	struct list *at, *next;
	struct sending *s;
	size_t n = 0;

	loop_timer_start(f->api->loop, t, CLIENT_IN_USE_MS, on_in_use);
	for (at = f->downloads.next; at != &f->downloads; at = next) {
		next = at->next;
		s = list_entry(at, struct sending, link);
		if (api_request_is_abandoned(s->request))
			queue_fail(s, gone.code, &gone);
		else
			all[n++] = s->file;
	}
	client_in_use(f->api->client, all, n);
	free(all);
}

static void send_in_parts(struct sending *s)
{
	struct api_files *f = s->request->api->files;

	if (list_empty(&f->downloads))
		loop_timer_start(f->api->loop, &f->in_use, CLIENT_IN_USE_MS,
				 on_in_use);
	list_push_back(&f->downloads, &s->link);
	list_init(&s->queue);
	queue_ask(s);
}

/* ---- from the granted file ---- */

static void on_file_sent(struct api_body_source *source)
{
	client_grant_put(container_of(source, struct sending, source)->grant);
}

/* The loop would wait for the disk if the bytes were not `in_memory`. */
static void send_granted(struct sending *s, bool in_memory)
{
	const int fd =
		in_memory ? fcntl(client_grant_fd(s->grant), F_DUPFD_CLOEXEC, 0)
			  : -1;

	if (fd < 0) {
		client_grant_put(s->grant);
		send_in_parts(s);
		return;
	}
	metric_add(METRIC_reads_local, 1);
	metric_add(METRIC_bytes_local, s->d.len);
	s->source.ended = on_file_sent;
	sending_begin(s);
	api_respond_file(s->request, s->d.status, s->d.type, fd, s->d.offset,
			 s->d.len, &s->source);
}

/* Any thread. */
static ssize_t look_in_memory(struct task *t)
{
	const struct sending *s = container_of(t, struct sending, look);

	return page_cache_seems_to_have(client_grant_fd(s->grant), s->d.offset,
					s->d.len);
}

static void on_looked(struct task *t)
{
	struct sending *s = container_of(t, struct sending, look);

	send_granted(s, t->status > 0);
	api_request_release(s->request);
}

/* ---- the open ---- */

static void send_opened(struct sending *s, bool cached)
{
	struct api *api = s->request->api;

	s->grant = client_grant_get(api->client, s->file.id);
	metric_add(s->grant ? METRIC_opens_local
		   : cached ? METRIC_opens_remote
			    : METRIC_opens_miss,
		   1);
	if (!s->grant) {
		send_in_parts(s);
	} else if (s->d.len <= QUICK_LOOK) {
		send_granted(s, look_in_memory(&s->look));
	} else {
		api_request_hold(s->request);
		workpool_submit(api->pool, api->loop, &s->look, look_in_memory,
				on_looked);
	}
}

struct opening {
	struct client_open open;
	struct sending *sending;
};

static void on_open(struct client_open *open, int code)
{
	struct opening *o = container_of(open, struct opening, open);
	struct sending *s = o->sending;

	if (code)
		sending_fail(s, code, &open->err);
	else
		send_opened(s, open->complete);
	api_request_release(s->request);
	free(o);
}

void download_start(struct api_request *req, const struct download_options *d)
{
	struct sending *s = api_request_own(req, mem_alloc(sizeof(*s)));
	struct opening *o;

	s->request = req;
	s->d = *d;
	s->d.attr = NULL;
	s->file = (struct client_file){ d->attr->id, d->attr->length };
	if (!d->len || strcmp(req->head.method, "HEAD") == 0) {
		sending_begin(s);
		api_respond_stream(req, d->status, d->type, d->len, NULL);
	} else if (client_grant_open(req->api->client, s->file.id)) {
		send_opened(s, true);
	} else {
		o = mem_alloc(sizeof(*o));
		o->sending = s;
		o->open.id = s->file.id;
		o->open.length = s->file.length;
		api_request_hold(req);
		client_open(req->api->client, &o->open, on_open);
	}
}
