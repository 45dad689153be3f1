/*
 * endpoint: an S3 server in memory that costs little CPU time, so that the
 * benchmarks measure its clients.
 *
 *	endpoint CONTROL-FILE [CERTIFICATE KEY]
 *
 * Prints two ports of 127.0.0.1, and serves until its input ends.  Requests to
 * the first port are counted, and are as slow as control.h says (pace.c).  The
 * second port does neither; it is for preparing data sets.  With a certificate,
 * both ports also serve HTTPS.
 *
 * This file has the connections, all in one thread.  A malformed request, a
 * chunked one, or one that comes before the previous response, closes its
 * connection.
 */
#include <errno.h>
#include <netinet/tcp.h>
#include <openssl/evp.h>
#include <signal.h>
#include <sys/epoll.h>
#include <sys/resource.h>

#include "api.h"
#include "channel.h"
#include "pace.h"

enum {
	HEAD_BYTES = 16 << 10,
	CHUNK = 1 << 20, /* the most that a connection moves in one turn */
	EVENTS = 64,
	MD5_BASE64 = 24, /* characters */
};

enum state { LISTENING, READING_HEAD, READING_BODY, SENDING };

struct connection {
	struct pace pace; /* first, for the cast in resume_due() */
	struct channel channel;
	enum state state;
	bool waiting;     /* in the queue of pace.c */
	uint32_t watched; /* epoll events */
	struct control *control;

	char head[HEAD_BYTES + 1];
	size_t head_used;
	struct request request;
	EVP_MD_CTX *md5;
	bool discards;
	uint64_t body_at; /* in objects_fd() */
	uint64_t body_left;

	struct response response;
	size_t text_sent;
};

static int epoll_fd;

static void connection_watch(struct connection *c, uint32_t events)
{
	struct epoll_event ev = { .events = events, .data.ptr = c };

	if (events != c->watched &&
	    epoll_ctl(epoll_fd, EPOLL_CTL_MOD, c->channel.fd, &ev))
		fail("epoll_ctl");
	c->watched = events;
}

static void connection_new(int fd, enum state state, struct control *control)
{
	struct connection *c = must(calloc(1, sizeof(*c)));
	struct epoll_event ev = { .events = EPOLLIN, .data.ptr = c };

	c->channel.fd = fd;
	c->state = state;
	c->watched = EPOLLIN;
	c->control = control;
	c->md5 = must(EVP_MD_CTX_new());
	if (epoll_ctl(epoll_fd, EPOLL_CTL_ADD, fd, &ev))
		fail("epoll_ctl");
}

static void connection_reset(struct connection *c)
{
	if (c->state != READING_HEAD)
		c->control->in_flight--;
	object_put(c->request.body);
	object_put(c->response.object);
	free(c->response.text);
	c->request.body = NULL;
	c->response = (struct response){ 0 };
	c->head_used = c->text_sent = 0;
	c->state = READING_HEAD;
}

static void connection_free(struct connection *c)
{
	connection_reset(c);
	EVP_MD_CTX_free(c->md5);
	channel_close(&c->channel);
	free(c);
}

static void connection_accept(const struct connection *listener)
{
	int fd = accept4(listener->channel.fd, NULL, NULL, SOCK_NONBLOCK);
	int on = 1;

	if (fd < 0)
		return;
	setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
	connection_new(fd, READING_HEAD, listener->control);
}

static uint64_t least(uint64_t a, uint64_t b)
{
	return a < b ? a : b;
}

/* Each page has its word (bench.h), and zeros after it. */
static ssize_t send_generated(struct channel *to, uint64_t seed, uint64_t at,
			      uint64_t n)
{
	static uint64_t words[(CHUNK + BENCH_PAGE) / sizeof(uint64_t)];
	const uint64_t skipped = at % BENCH_PAGE;

	for (uint64_t i = 0; i < skipped + n; i += BENCH_PAGE)
		words[i / sizeof(uint64_t)] =
			bench_word(seed, (at + i) / BENCH_PAGE);
	return channel_send(to, (char *)words + skipped, n, 0);
}

/* Sends the next bytes of the response's object, as sendfile() does. */
static ssize_t connection_send_object(struct connection *c)
{
	struct response *r = &c->response;
	uint64_t *counted = &c->control->kinds[r->kind].bytes;
	struct extent **e = r->object->extents;
	uint64_t skipped = r->offset, n;
	ssize_t sent;
	off_t at;

	for (; skipped >= (*e)->length; e++)
		skipped -= (*e)->length;
	at = (off_t)((*e)->offset + skipped);
	n = least(least((*e)->length - skipped, c->pace.granted), CHUNK);
	/* The count must be complete by the time the client has the bytes. */
	*counted += n;
	sent = (*e)->generated
		       ? send_generated(&c->channel, (*e)->seed, skipped, n)
		       : channel_sendfile(&c->channel, objects_fd(), at, n);
	*counted -= n - (uint64_t)(sent > 0 ? sent : 0);
	if (sent > 0) {
		r->offset += (uint64_t)sent;
		r->length -= (uint64_t)sent;
		c->pace.granted -= (uint64_t)sent;
	}
	return sent;
}

static bool connection_uploads(const struct connection *c)
{
	const struct request *q = &c->request;

	return q->body && q->body->size && strcmp(q->method, "PUT") == 0;
}

/* Whether the connection has to wait before it moves more of a body. */
static bool connection_waits(struct connection *c, uint64_t left)
{
	c->waiting = pace_bytes(&c->pace, &c->control->model, left);
	return c->waiting;
}

/* This and the following steps return false if the connection must close. */
static bool connection_send(struct connection *c)
{
	struct response *r = &c->response;
	ssize_t n = 0;

	if (connection_uploads(c))
		c->control->last_upload_ns = bench_now_ns();
	if (c->text_sent < r->text_length) {
		/* The head is not held back if its body has to wait. */
		const bool waits = connection_waits(c, r->length);

		n = channel_send(&c->channel, r->text + c->text_sent,
				 r->text_length - c->text_sent,
				 r->length && !waits ? MSG_MORE : 0);
		c->text_sent += n > 0 ? (size_t)n : 0;
		if (waits)
			return true;
	}
	if (c->text_sent == r->text_length && r->length)
		n = connection_send_object(c);
	if (n < 0 && errno != EAGAIN)
		return false;
	if (c->text_sent == r->text_length && !r->length)
		connection_reset(c);
	else if (connection_waits(c, r->length))
		return true;
	connection_watch(c, c->state == SENDING ? EPOLLOUT : EPOLLIN);
	return true;
}

static bool connection_answer(struct connection *c)
{
	struct control *control = c->control;
	struct response *r = &c->response;

	c->request.throttled =
		control->model.most_in_flight &&
		control->in_flight > control->model.most_in_flight;
	api_answer(&c->request, r);
	control->kinds[r->kind].requests++;
	control->kinds[r->kind].bytes += r->text_length - r->head_length;
	c->state = SENDING;
	c->waiting = !c->request.throttled &&
		     pace_latency(&c->pace, control, r->listed);
	return c->waiting || connection_send(c);
}

/* A discarded body is not hashed.  It has the MD5 that its request states. */
static void connection_set_etag(struct connection *c)
{
	const char *stated = request_header(&c->request, "Content-MD5");
	unsigned char digest[EVP_MAX_MD_SIZE];
	unsigned length;

	EVP_DigestFinal_ex(c->md5, digest, &length);
	if (c->discards && stated && strlen(stated) == MD5_BASE64)
		EVP_DecodeBlock(digest, (const unsigned char *)stated,
				MD5_BASE64);
	for (size_t i = 0; i < length; i++)
		snprintf(c->request.body->etag + 2 * i, 3, "%02x", digest[i]);
}

static bool connection_take_body(struct connection *c, const char *bytes,
				 size_t n)
{
	if (n > c->body_left)
		return false;
	if (!c->discards) {
		if (pwrite(objects_fd(), bytes, n, (off_t)c->body_at) !=
		    (ssize_t)n)
			fail("storing an object");
		EVP_DigestUpdate(c->md5, bytes, n);
		api_take_body(&c->request, bytes, n);
	}
	c->control->uploaded += n;
	c->body_at += n;
	c->body_left -= n;
	if (!c->body_left) {
		connection_set_etag(c);
		return connection_answer(c);
	}
	if (!connection_waits(c, c->body_left))
		connection_watch(c, EPOLLIN);
	return true;
}

static bool connection_read_body(struct connection *c)
{
	static char bytes[CHUNK];
	ssize_t n =
		channel_recv(&c->channel, bytes, least(c->pace.granted, CHUNK));

	if (n == 0 || (n < 0 && errno != EAGAIN))
		return false;
	n = n < 0 ? 0 : n;
	c->pace.granted -= (uint64_t)n;
	return connection_take_body(c, bytes, (size_t)n);
}

/* `bytes` came together with the head. */
static bool connection_start_body(struct connection *c, const char *bytes,
				  size_t n)
{
	static const char go_on[] = "HTTP/1.1 100 Continue\r\n\r\n";
	struct request *q = &c->request;
	const char *length = request_header(q, "Content-Length");

	c->state = READING_BODY;
	c->control->in_flight++;
	pace_begin(&c->pace, &c->control->model);
	c->body_left = length ? strtoull(length, NULL, 10) : 0;
	if (c->body_left > (uint64_t)5 << 30) /* S3's limit */
		return false;
	if (!c->body_left && strcmp(q->method, "PUT") != 0)
		return !n && connection_answer(c);
	if (request_header(q, "Expect") &&
	    channel_send(&c->channel, go_on, strlen(go_on), 0) !=
		    (ssize_t)strlen(go_on))
		return false;
	if (!EVP_DigestInit_ex(c->md5, EVP_md5(), NULL))
		fail("MD5");
	q->body = object_new(q->name);
	c->body_at = object_extend(q->body, c->body_left);
	/* A client may test with one byte whether checksums are verified. */
	c->discards = c->control->model.discards && c->body_left != 1;
	if (connection_uploads(c) && !c->control->first_upload_ns)
		c->control->first_upload_ns = c->pace.due_ns;
	return connection_take_body(c, bytes, n);
}

static bool connection_read_head(struct connection *c)
{
	ssize_t n = channel_recv(&c->channel, c->head + c->head_used,
				 HEAD_BYTES - c->head_used);
	char *end;

	if (n <= 0)
		return n < 0 && errno == EAGAIN;
	c->head_used += (size_t)n;
	end = memmem(c->head, c->head_used, "\r\n\r\n", 4);
	if (!end)
		return c->head_used < HEAD_BYTES;
	end[2] = 0;
	if (!request_parse(&c->request, c->head) ||
	    request_header(&c->request, "Transfer-Encoding"))
		return false;
	end += 4;
	return connection_start_body(c, end,
				     c->head_used - (size_t)(end - c->head));
}

static bool connection_on_event(struct connection *c)
{
	if (c->waiting) {
		/* More of a body has come, or the client has gone.  The next
		 * step will find that out. */
		connection_watch(c, EPOLLONESHOT);
		return true;
	}
	switch (c->state) {
	case LISTENING:
		connection_accept(c);
		return true;
	case READING_HEAD:
		return connection_read_head(c);
	case READING_BODY:
		return connection_read_body(c);
	case SENDING:
		return connection_send(c);
	}
	return false;
}

static void connection_step(struct connection *c)
{
	do {
		if (!connection_on_event(c)) {
			connection_free(c);
			return;
		}
	} while (c->state == READING_BODY && !c->waiting &&
		 channel_has_pending(&c->channel));
}

/* Resumes the connections whose wait is over.  Returns how long it is until the
 * next one, or NULL if none waits. */
static const struct timespec *resume_due(struct timespec *wait)
{
	const uint64_t began = bench_now_ns();
	uint64_t due, now;

	while ((due = pace_next_ns()) && due <= began) {
		struct connection *c = (struct connection *)pace_pop();

		c->waiting = false;
		connection_step(c);
	}
	now = least(bench_now_ns(), due);
	wait->tv_sec = (time_t)((due - now) / 1000000000);
	wait->tv_nsec = (long)((due - now) % 1000000000);
	return due ? wait : NULL;
}

static void serve(void)
{
	for (;;) {
		struct epoll_event ev[EVENTS];
		struct timespec wait;
		const struct timespec *due = resume_due(&wait);
		int n = epoll_pwait2(epoll_fd, ev, EVENTS, due, NULL);

		if (n < 0 && errno == ENOSYS) /* before Linux 5.11 */
			n = epoll_wait(epoll_fd, ev, EVENTS, due ? 1 : -1);
		for (int i = 0; i < n; i++) {
			if (!ev[i].data.ptr)
				return;
			connection_step(ev[i].data.ptr);
		}
	}
}

int main(int argc, char **argv)
{
	static struct control unobserved;
	struct epoll_event input = { .events = EPOLLIN };
	struct control *control;
	struct rlimit files;

	if (argc != 2 && argc != 4) {
		fputs("usage: endpoint CONTROL-FILE [CERTIFICATE KEY]\n",
		      stderr);
		return 2;
	}
	if (argc == 4)
		channel_use_certificate(argv[2], argv[3]);
	signal(SIGPIPE, SIG_IGN);
	if (getrlimit(RLIMIT_NOFILE, &files) == 0) {
		files.rlim_cur = files.rlim_max;
		setrlimit(RLIMIT_NOFILE, &files);
	}
	epoll_fd = epoll_create1(EPOLL_CLOEXEC);
	if (epoll_ctl(epoll_fd, EPOLL_CTL_ADD, STDIN_FILENO, &input))
		fail("standard input");
	control = control_map(argv[1]);
	connection_new(listen_on_loopback(), LISTENING, control);
	connection_new(listen_on_loopback(), LISTENING, &unobserved);
	serve();
	/* Connections stay open until the end, and are not leaks. */
	_exit(0);
}
