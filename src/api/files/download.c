/*
 * Sends a byte range of one version of a file as an HTTP response.
 *
 * In the fast path the process has a grant (a descriptor of the cached file,
 * passed by the local worker), the range is in the page cache, and the response
 * is sent from that descriptor.  Without a grant the file is first opened at
 * its worker, which may return one.
 *
 * All other data is read with client_read(), from workers or from the granted
 * file on a disk thread, into a queue of parts that the connection drains.  The
 * response starts when the first part arrives.  Read-ahead grows with the bytes
 * sent so far, up to a limit, so an early disconnect wastes little.  Fetching
 * far ahead from the storage is the worker's job (worker/readahead/streams.h).
 *
 * Failures: an error in the open or the first part goes to the `failed`
 * callback; a later error resets the connection.  The client may disconnect at
 * any time.
 */
#include "api/files/download.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>

#include "api/files/files_state.h"
#include "base/amount.h"
#include "base/backoff.h"
#include "client/read/granted.h"
#include "runtime/memory/buffer.h"
#include "runtime/memory/job_memory.h"
#include "runtime/report/metrics.h"

enum {
	PART_MIN = 128 << 10, /* a checksummed page */
	PART_FIRST = 256 << 10,
	PART_MAX = 1 << 20,
	AHEAD_MAX = 4 << 20, /* read-ahead per download */
	/* Above this total, each download queues only one small part. */
	ALL_AHEAD_MAX = 128 << 20,
	/* For longer ranges, the page cache is checked on a disk thread. */
	INLINE_CHECK_MAX = 16 << 20,
	STALE_PAUSE_MAX_MS = 1024, /* exponential backoff, 2 s in total */
};

static uint64_t all_ahead_max(void)
{
	return job_memory_cap(JOB_READ_BUFFERS, ALL_AHEAD_MAX);
}

struct download_part {
	struct list link; /* in the download's queue */
	struct api_download *download;
	struct client_read read;
	size_t taken; /* bytes passed to the connection */
	bool arrived;
};

/* Freed with the request. */
struct api_download {
	struct api_request *request;
	struct download_options d; /* without `attr` */
	struct client_file file;
	struct api_body_source source;

	struct client_grant *grant; /* held while checked or being sent */
	struct task cache_check;

	struct list link; /* in files->downloads while it is being sent */
	struct list queue;
	uint64_t requested, sent; /* bytes requested and sent so far */
	uint64_t skip;            /* see download_continue() */
	bool cached; /* The whole file was cached when it was opened. */
	bool responded, ended;
	char *out; /* the connection's buffer, waiting for data; or NULL */
	size_t out_len;
};

static void download_begin_response(struct api_download *s)
{
	s->responded = true;
	if (s->d.begins)
		s->d.begins(s->request);
}

static void download_stop_reports(struct api_download *s)
{
	struct api_files *f = s->request->api->files;

	list_remove(&s->link);
	if (list_empty(&f->downloads))
		loop_timer_stop(&f->in_use);
}

/* ---- errors before the response starts ---- */

/* A worker has found the version stale and reported it to the master, which is
 * now checking the storage.  Until it has finished, a new lookup would find the
 * same version, so poll the master before reporting -ESTALE. */
struct stale_wait {
	struct api_download *download;
	struct cluster_call call;
	struct timer pause;
	unsigned retries;
};

static void on_version(struct cluster_call *call, int code, const void *reply);

static void poll_version(struct timer *t)
{
	struct stale_wait *w = container_of(t, struct stale_wait, pause);
	const struct api_download *s = w->download;

	client_run(s->request->api->client, &w->call,
		   client_getattr(s->file.id, 0), on_version);
}

static void on_version(struct cluster_call *call, int code, const void *)
{
	struct stale_wait *w = container_of(call, struct stale_wait, call);
	struct api_download *s = w->download;
	struct api_request *req = s->request;
	const uint64_t pause_ms =
		backoff_ms(w->retries++, 1, 2 * STALE_PAUSE_MAX_MS);

	if (!code && pause_ms <= STALE_PAUSE_MAX_MS &&
	    !api_request_is_abandoned(req)) {
		loop_timer_start(req->api->loop, &w->pause, pause_ms,
				 poll_version);
		return;
	}
	files_invalidate(req->api->files, s->file.id);
	s->d.failed(req, -ESTALE);
	api_request_release(req);
	free(w);
}

static void download_fail(struct api_download *s, int code,
			  const struct err *err)
{
	struct stale_wait *w;

	s->request->err = *err;
	if (s->responded)
		return;
	if (err_errno(code) != ESTALE) {
		s->d.failed(s->request, code);
		return;
	}
	w = mem_alloc(sizeof(*w));
	w->download = s;
	api_request_hold(s->request);
	poll_version(&w->pause);
}

/* ---- streaming in parts ---- */

static void part_free(struct download_part *p)
{
	p->download->request->api->files->shared->download_bytes -= p->read.len;
	buffer_put(p->read.buf, p->read.len);
	free(p);
}

/* Parts with a read in flight are freed when the read completes. */
static void queue_end(struct api_download *s)
{
	struct list *link;
	struct download_part *p;

	s->ended = true;
	download_stop_reports(s);
	while ((link = list_pop_front(&s->queue))) {
		p = list_entry(link, struct download_part, link);
		if (p->arrived)
			part_free(p);
		else
			client_read_cancel(&p->read);
	}
}

static void on_queue_ended(struct api_body_source *source)
{
	queue_end(container_of(source, struct api_download, source));
}

static void on_part(struct client_read *read, ssize_t n);

/* A short range that may be missing is one part, so that the worker fetches it
 * with one request and does not take it for the start of a stream.  Such parts
 * leave half of the budget to others, which end at multiples of their size, to
 * align with checksummed pages. */
static uint64_t queue_next_len(const struct api_download *s, bool over_budget)
{
	const uint64_t rest = s->d.len - s->requested;
	const uint64_t size = over_budget          ? PART_MIN
			      : s->sent < PART_MAX ? PART_FIRST
						   : PART_MAX;

	if (rest <= size || s->d.len <= PART_FIRST ||
	    (!s->cached && s->d.len <= AHEAD_MAX &&
	     s->request->api->files->shared->download_bytes <
		     all_ahead_max() / 2))
		return rest;
	return size - (s->d.offset + s->requested) % size;
}

static void queue_read_ahead(struct api_download *s)
{
	struct api *api = s->request->api;
	const uint64_t ahead = s->sent < AHEAD_MAX ? s->sent : AHEAD_MAX;
	uint64_t offset, len;
	struct download_part *p;
	bool over_budget;

	while (s->requested < s->d.len) {
		over_budget =
			api->files->shared->download_bytes >= all_ahead_max();
		if (!list_empty(&s->queue) &&
		    (over_budget || s->requested - s->sent >= ahead))
			return;
		offset = s->d.offset + s->requested;
		len = queue_next_len(s, over_budget);
		p = mem_alloc(sizeof(*p));
		p->download = s;
		p->read.id = s->file.id;
		p->read.length = s->file.length;
		p->read.offset = offset;
		p->read.len = (size_t)len;
		p->read.buf = buffer_get(p->read.len);
		list_push_back(&s->queue, &p->link);
		s->requested += len;
		api->files->shared->download_bytes += p->read.len;
		api_request_hold(s->request);
		client_read(api->client, &p->read, on_part);
	}
}

static struct download_part *queue_first(const struct api_download *s)
{
	return list_entry(s->queue.next, struct download_part, link);
}

/* Takes up to `len` bytes of the first part, and drops them if `out` is NULL.
 */
static size_t queue_take(struct api_download *s, char *out, uint64_t len)
{
	struct download_part *p = queue_first(s);
	const size_t n = (size_t)least(p->read.len - p->taken, len);

	if (out)
		memcpy(out, (const char *)p->read.buf + p->taken, n);
	p->taken += n;
	s->sent += n;
	if (p->taken == p->read.len) {
		list_remove(&p->link);
		part_free(p);
	}
	if (!out || !api_request_is_abandoned(s->request))
		queue_read_ahead(s);
	return n;
}

/* Completes a pending fill if the next part has arrived or the download has
 * failed. */
static void queue_deliver(struct api_download *s)
{
	char *out = s->out;

	while (!s->ended && s->sent < s->skip && queue_first(s)->arrived)
		queue_take(s, NULL, s->skip - s->sent);
	if (!out || (!s->ended && !queue_first(s)->arrived))
		return;
	s->out = NULL;
	api_response_filled(s->request,
			    s->ended ? -EIO
				     : (ssize_t)queue_take(s, out, s->out_len));
}

static void on_fill(struct api_body_source *source, char *out, size_t len)
{
	struct api_download *s =
		container_of(source, struct api_download, source);

	s->out = out;
	s->out_len = len;
	queue_deliver(s);
}

static void queue_fail(struct api_download *s, int code, const struct err *err)
{
	const struct err why = *err; /* queue_end() may free *err */

	queue_end(s);
	download_fail(s, code, &why);
	queue_deliver(s);
}

static void on_part(struct client_read *read, ssize_t n)
{
	struct download_part *p =
		container_of(read, struct download_part, read);
	struct api_download *s = p->download;
	struct api_request *req = s->request;

	p->arrived = true;
	if (n >= 0 && (size_t)n < read->len)
		n = err_set(&read->err, -EIO,
			    "the file is shorter than its recorded length");
	if (s->ended) {
		part_free(p);
	} else if (n < 0) {
		queue_fail(s, (int)n, &read->err);
	} else if (s->responded) {
		queue_deliver(s);
	} else {
		download_begin_response(s);
		api_respond_stream(req, s->d.status, s->d.type, s->d.len,
				   &s->source);
	}
	api_request_release(req);
}

/* Reports the versions being sent, so that workers keep them.  Also ends
 * downloads whose client disconnected while a read was stalled. */
static void on_in_use(struct timer *t)
{
	static const struct err gone = { -ECANCELED,
					 "the client disconnected" };
	struct api_files *f = container_of(t, struct api_files, in_use);
	/* A request has at most one download. */
	struct client_file *all =
		mem_array(f->api->active_requests + 1, sizeof(*all));
	struct list *at, *next;
	struct api_download *s;
	size_t n = 0;

	loop_timer_start(f->api->loop, t, client_in_use_ms(f->api->client),
			 on_in_use);
	for (at = f->downloads.next; at != &f->downloads; at = next) {
		next = at->next;
		s = list_entry(at, struct api_download, link);
		if (!s->grant && api_request_is_abandoned(s->request))
			queue_fail(s, gone.code, &gone);
		else
			all[n++] = s->file;
	}
	client_in_use(f->api->client, all, n);
	free(all);
}

static void download_start_reports(struct api_download *s)
{
	struct api_files *f = s->request->api->files;

	if (list_empty(&f->downloads))
		loop_timer_start(f->api->loop, &f->in_use,
				 client_in_use_ms(f->api->client), on_in_use);
	list_push_back(&f->downloads, &s->link);
}

static void send_in_parts(struct api_download *s)
{
	s->source = (struct api_body_source){ on_fill, on_queue_ended };
	download_start_reports(s);
	list_init(&s->queue);
	queue_read_ahead(s);
}

/* ---- sending from a granted descriptor ---- */

static void on_file_sent(struct api_body_source *source)
{
	struct api_download *s =
		container_of(source, struct api_download, source);

	download_stop_reports(s);
	client_grant_put(s->grant);
}

/* `fd` is the result of check_page_cache(). */
static void send_granted(struct api_download *s, int fd)
{
	if (fd < 0) {
		client_grant_put(s->grant);
		s->grant = NULL;
		send_in_parts(s);
		return;
	}
	s->source.ended = on_file_sent;
	download_start_reports(s);
	download_begin_response(s);
	api_respond_file(s->request, s->d.status, s->d.type, fd, s->d.offset,
			 s->d.len, &s->source);
}

/* May run on any thread. */
static ssize_t check_page_cache(struct task *t)
{
	const struct api_download *s =
		container_of(t, struct api_download, cache_check);

	return client_grant_try_send(s->grant, s->d.len, s->d.offset);
}

static void on_page_cache_checked(struct task *t)
{
	struct api_download *s =
		container_of(t, struct api_download, cache_check);

	send_granted(s, (int)t->status);
	api_request_release(s->request);
}

/* ---- opening ---- */

static void send_opened(struct api_download *s, bool cached)
{
	struct api *api = s->request->api;

	if (s->d.only_cached && !cached) {
		s->d.failed(s->request,
			    err_set(&s->request->err, -ENODATA,
				    "the file is not fully cached"));
		return;
	}
	s->cached = cached;
	s->grant = client_grant_get(api->client, s->file.id);
	metric_add(s->grant ? METRIC_opens_local
		   : cached ? METRIC_opens_remote
			    : METRIC_opens_miss,
		   1);
	if (!s->grant) {
		send_in_parts(s);
	} else if (s->d.len <= INLINE_CHECK_MAX) {
		send_granted(s, (int)check_page_cache(&s->cache_check));
	} else {
		api_request_hold(s->request);
		workpool_submit(api->pool, api->loop, &s->cache_check,
				check_page_cache, on_page_cache_checked);
	}
}

struct download_open {
	struct client_open open;
	struct api_download *download;
};

static void on_open(struct client_open *open, int code)
{
	struct download_open *o =
		container_of(open, struct download_open, open);
	struct api_download *s = o->download;

	if (code)
		download_fail(s, code, &open->err);
	else
		send_opened(s, open->complete);
	api_request_release(s->request);
	free(o);
}

static struct api_download *download_new(struct api_request *req,
					 const struct download_options *d)
{
	struct api_download *s = api_request_own(req, mem_alloc(sizeof(*s)));

	s->request = req;
	s->d = *d;
	s->d.attr = NULL;
	s->file = (struct client_file){ d->attr->id, d->attr->length };
	return s;
}

void download_start(struct api_request *req, const struct download_options *d)
{
	struct api_download *s = download_new(req, d);
	struct download_open *o;

	if (!d->len || strcmp(req->head.method, "HEAD") == 0) {
		download_begin_response(s);
		api_respond_stream(req, d->status, d->type, d->len, NULL);
	} else if (client_grant_open(req->api->client, s->file.id)) {
		send_opened(s, true);
	} else {
		o = mem_alloc(sizeof(*o));
		o->download = s;
		o->open.id = s->file.id;
		o->open.length = s->file.length;
		api_request_hold(req);
		client_open(req->api->client, &o->open, on_open);
	}
}

struct api_body_source *download_continue(struct api_request *req,
					  const struct download_options *d,
					  uint64_t skip)
{
	struct api_download *s = download_new(req, d);

	assert(skip < d->len);
	s->skip = skip;
	s->responded = true;
	send_in_parts(s);
	return &s->source;
}
