/*
 * Copies the data of a gateway upload from its source to the file's writer.
 *
 * Data passes through an optional filter (a callback that decodes or verifies
 * it) into a buffer, so the writer gets few and large writes.  While the writer
 * is busy and the buffer is full, no data is accepted, which applies
 * backpressure to the client or the source file.
 *
 * Each function of upload.h that copies data completes in feed_continue(),
 * and only after the writer has replied.
 */
#include "api/files/upload_state.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "client/write/writer_join.h"

enum {
	BUFFER_BYTES = 256 << 10,
	READ = 1 << 20, /* bytes per read of a source file */
};

enum feed_step {
	FEED_IDLE,
	FEED_BODY,
	FEED_FILE,
	FEED_LAST, /* no more data arrives in this step */
};

struct upload_feed {
	struct api_upload *upload;
	enum feed_step step;
	int failure;
	upload_filter_fn filter;
	/* If set, called in place of ending a successful step. */
	void (*flushed)(struct api_upload *u);

	char *buffer;
	size_t n_buffered;
	bool writing; /* upload->op is in flight */
	bool inside;  /* writer_run() has not returned yet */

	struct api_body_sink sink;

	/* read.buf holds `n_read` bytes, of which `n_fed` are consumed. */
	struct client_read read;
	size_t n_read, n_fed;
	uint64_t left; /* bytes still to read */
	bool reading;
};

static void feed_continue(struct upload_feed *f);

static void on_written(struct writer_op *op, ssize_t result)
{
	struct api_upload *u = container_of(op, struct api_upload, op);
	struct upload_feed *f = u->feed;

	f->writing = false;
	if (result < 0 && !f->failure) {
		f->failure = (int)result;
		u->request->err = op->err;
	}
	if (!f->inside)
		feed_continue(f);
}

static void feed_write(struct upload_feed *f, struct writer_op op)
{
	struct api_upload *u = f->upload;

	u->op = op;
	u->op.done = on_written;
	f->writing = f->inside = true;
	writer_run(u->writer, &u->op);
	f->inside = false;
}

static void write_buffer(struct upload_feed *f)
{
	const struct api_upload *u = f->upload;
	const struct writer_op op = {
		.verb = u->o.how == UPLOAD_APPEND ? WRITER_APPEND
						  : WRITER_WRITE,
		.offset = writer_length(u->writer),
		.len = f->n_buffered,
		.buf = f->buffer,
	};

	f->n_buffered = 0;
	feed_write(f, op);
}

/* Returns the bytes consumed: fewer than `len` after an error, or if the buffer
 * is full. */
static size_t feed_take(struct upload_feed *f, const char *data, size_t len)
{
	size_t taken = 0, room;
	schema_bytes bytes;
	ssize_t n;

	while (taken < len && !f->failure) {
		room = BUFFER_BYTES - f->n_buffered;
		if (room == 0 && f->writing)
			break;
		if (room == 0) {
			write_buffer(f);
			continue;
		}
		bytes = (schema_bytes){ data + taken, len - taken < room
							      ? len - taken
							      : room };
		n = (ssize_t)bytes.len;
		if (f->filter) {
			bytes.len = 0;
			n = f->filter(f->upload->request, data + taken,
				      (size_t)n, &bytes);
		}
		if (n < 0) {
			f->failure = (int)n;
			break;
		}
		if (bytes.len)
			memcpy(f->buffer + f->n_buffered, bytes.ptr, bytes.len);
		f->n_buffered += bytes.len;
		taken += (size_t)n;
	}
	return taken;
}

static void on_read(struct client_read *read, ssize_t n)
{
	struct upload_feed *f = container_of(read, struct upload_feed, read);
	struct api_request *req = f->upload->request;

	f->reading = false;
	if (n < 0 && !f->failure) {
		req->err = read->err;
		f->failure = n == ERR_CHANGED ? -ESTALE : (int)n;
	} else if ((size_t)n != read->len && !f->failure) {
		f->failure = err_set(
			&req->err, -EIO,
			"the source file is shorter than its recorded length");
	} else if (n > 0) {
		f->n_read = (size_t)n;
		f->n_fed = 0;
		f->left -= (size_t)n;
		read->offset += (size_t)n;
	}
	feed_continue(f);
}

static void feed_from_file(struct upload_feed *f)
{
	struct api_request *req = f->upload->request;

	f->n_fed += feed_take(f, (char *)f->read.buf + f->n_fed,
			      f->n_read - f->n_fed);
	if (f->failure || f->n_fed < f->n_read)
		return;
	if (f->left == 0) {
		f->step = FEED_LAST;
	} else if (api_request_is_abandoned(req)) {
		f->failure = err_set(&req->err, -ECANCELED,
				     "the client disconnected");
	} else {
		f->reading = true;
		f->read.len = f->left < READ ? (size_t)f->left : READ;
		client_read(req->api->client, &f->read, on_read);
	}
}

static void feed_continue(struct upload_feed *f)
{
	void (*const flushed)(struct api_upload *u) = f->flushed;

	if (f->step == FEED_BODY && !f->failure)
		api_request_resume_body(f->upload->request);
	if (f->step == FEED_FILE && !f->failure && !f->reading)
		feed_from_file(f);
	if (flushed && !f->failure && !f->writing && f->n_buffered)
		write_buffer(f);
	if (f->step == FEED_IDLE || f->writing || f->reading ||
	    (f->step != FEED_LAST && !f->failure))
		return;
	f->step = FEED_IDLE;
	f->flushed = NULL;
	if (flushed && !f->failure)
		flushed(f->upload);
	else
		upload_step_end(f->upload, f->failure);
}

static struct upload_feed *feed_begin(struct api_upload *u, enum feed_step step,
				      upload_filter_fn filter)
{
	struct api_request *req = u->request;

	if (!u->feed) {
		u->feed = api_request_own(req, mem_alloc(sizeof(*u->feed)));
		u->feed->upload = u;
		u->feed->buffer =
			api_request_own(req, mem_resize(NULL, BUFFER_BYTES, 1));
	}
	u->feed->step = step;
	u->feed->filter = filter;
	return u->feed;
}

static size_t body_take(struct api_body_sink *sink, const char *data,
			size_t len)
{
	struct upload_feed *f = container_of(sink, struct upload_feed, sink);
	const size_t taken = feed_take(f, data, len);

	if (f->failure)
		feed_continue(f);
	return taken;
}

static void body_ended(struct api_body_sink *sink, int code)
{
	struct upload_feed *f = container_of(sink, struct upload_feed, sink);

	if (f->failure)
		return;
	f->failure = code;
	f->step = FEED_LAST;
	feed_continue(f);
}

void upload_body(struct api_upload *u, upload_filter_fn filter,
		 api_request_fn done)
{
	struct upload_feed *f = feed_begin(u, FEED_BODY, filter);

	upload_step_begin(u, done);
	f->sink = (struct api_body_sink){ body_take, body_ended };
	api_request_stream_body(u->request, &f->sink);
}

void upload_file(struct api_upload *u, const struct attr *from, uint64_t offset,
		 uint64_t len, upload_filter_fn filter, api_request_fn done)
{
	struct upload_feed *f = feed_begin(u, FEED_FILE, filter);
	void *buf = f->read.buf;

	upload_step_begin(u, done);
	f->read = (struct client_read){
		.id = from->id,
		.length = from->length,
		.offset = offset,
		.buf = buf ? buf
			   : api_request_own(u->request,
					     mem_resize(NULL, READ, 1)),
	};
	f->n_read = f->n_fed = 0;
	f->left = len;
	feed_continue(f);
}

static void on_joined(void *upload)
{
	upload_step_end(upload, 0);
}

void upload_join(struct api_upload *u, const struct attr *parts, size_t n,
		 api_request_fn done)
{
	upload_step_begin(u, done);
	writer_join(u->writer, parts, n, on_joined, u);
}

bool upload_is_empty(const struct api_upload *u)
{
	return !writer_length(u->writer) && !(u->feed && u->feed->n_buffered);
}

void upload_resize(struct api_upload *u, uint64_t length, api_request_fn done)
{
	struct upload_feed *f = feed_begin(u, FEED_LAST, NULL);

	upload_step_begin(u, done);
	feed_write(f, (struct writer_op){ .verb = WRITER_RESIZE,
					  .offset = length });
	feed_continue(f);
}

void upload_flush(struct api_upload *u, void (*next)(struct api_upload *u))
{
	struct upload_feed *f = feed_begin(u, FEED_LAST, NULL);

	f->flushed = next;
	feed_continue(f);
}
