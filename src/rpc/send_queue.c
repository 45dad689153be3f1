#include "rpc/send_queue.h"

#include <assert.h>
#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <string.h>
#include <sys/sendfile.h>
#include <sys/socket.h>
#include <unistd.h>

#include "rpc/tls_stream.h"

#define MAX_IOV      64
#define SENDFILE_MAX (1u << 20)

/* Up to here the last, short packet of a file is a good part of its cost. */
#define CORK_MOST (256u << 10)

void send_queue_init(struct send_queue *q, int fd)
{
	*q = (struct send_queue){ .fd = fd,
				  .flushing = { PTHREAD_MUTEX_INITIALIZER } };
	list_init(&q->writes);
	list_init(&q->sent);
	list_init(&q->deferred);
	list_init(&q->withheld);
	list_init(&q->encrypted);
}

static uint64_t bytes_of(const struct connection_write *w)
{
	return w->len + w->len2 + w->file_len;
}

void send_queue_push(struct send_queue *q, struct connection_write *w)
{
	assert(bytes_of(w) > 0);
	list_push_back(&q->writes, &w->link);
}

unsigned send_queue_costly(const struct send_queue *q, unsigned most)
{
	const bool encrypts = q->tls && !q->clear_payloads;
	const struct list *l = q->writes.next;
	const struct connection_write *w;
	unsigned n = 0;

	for (; l != &q->writes && n < most; l = l->next) {
		w = list_entry(l, const struct connection_write, link);
		n += w->file_len || (encrypts && w->len2);
	}
	return n;
}

bool send_queue_resume(struct connection_write *w)
{
	struct send_queue *q = w->deferred_by;

	if (!q)
		return false;
	w->deferred_by = NULL;
	list_remove(&w->link);
	send_queue_push(q, w);
	q->resumed(q);
	return true;
}

void send_queue_disown_deferred(struct send_queue *q)
{
	struct list *l;

	while ((l = list_pop_front(&q->deferred)))
		list_entry(l, struct connection_write, link)->deferred_by =
			NULL;
}

/* Adds what is left of a write's bytes in memory, of which `skip` are sent. */
static int gather(const struct connection_write *w, uint64_t skip,
		  struct iovec *iov)
{
	int n = 0;

	if (skip < w->len)
		iov[n++] =
			(struct iovec){ (char *)w->buf + skip, w->len - skip };
	skip = skip > w->len ? skip - w->len : 0;
	if (skip < w->len2)
		iov[n++] = (struct iovec){ (char *)w->buf2 + skip,
					   w->len2 - skip };
	return n;
}

/* As many writes as go into one message: a descriptor begins one, a file's
 * bytes end one. */
static int gather_all(struct send_queue *q, struct iovec *iov, bool *more)
{
	struct connection_write *w;
	uint64_t skip = q->done;
	struct list *l;
	int n = 0;

	*more = false;
	for (l = q->writes.next; l != &q->writes; l = l->next) {
		w = list_entry(l, struct connection_write, link);
		if (n > 0 && (w->pass_fd >= 0 || w->open || n > MAX_IOV - 2))
			break;
		n += gather(w, skip, iov + n);
		skip = 0;
		if (w->file_len) {
			*more = n > 0;
			break;
		}
	}
	return n;
}

/* The descriptor goes with the first byte of its write. */
static void attach_fd(struct msghdr *m, char *control, size_t size, int fd)
{
	struct cmsghdr *h;

	memset(control, 0, size);
	m->msg_control = control;
	m->msg_controllen = size;
	h = CMSG_FIRSTHDR(m);
	h->cmsg_level = SOL_SOCKET;
	h->cmsg_type = SCM_RIGHTS;
	h->cmsg_len = CMSG_LEN(sizeof(fd));
	memcpy(CMSG_DATA(h), &fd, sizeof(fd));
}

static ssize_t send_bytes(struct send_queue *q)
{
	char control[CMSG_SPACE(sizeof(int))];
	struct iovec iov[MAX_IOV];
	struct msghdr m = { .msg_iov = iov };
	struct connection_write *w;
	bool more;

	w = list_entry(q->writes.next, struct connection_write, link);
	m.msg_iovlen = (size_t)gather_all(q, iov, &more);
	if (w->pass_fd >= 0 && q->done == 0)
		attach_fd(&m, control, sizeof(control), w->pass_fd);
	return sendmsg(q->fd, &m, MSG_NOSIGNAL | (more ? MSG_MORE : 0));
}

static ssize_t send_file(struct send_queue *q, struct connection_write *w)
{
	uint64_t done = q->done - w->len - w->len2, left = w->file_len - done;
	off_t at = (off_t)(w->file_offset + done);
	ssize_t n;

	n = sendfile(q->fd, w->file, &at,
		     left < SENDFILE_MAX ? (size_t)left : SENDFILE_MAX);
	if (n == 0) { /* the file is shorter than what was promised */
		errno = EIO;
		return -1;
	}
	return n;
}

/* Advances by `n` bytes, and moves the writes that are complete to `to`. */
static void advance(struct send_queue *q, uint64_t n, struct list *to)
{
	struct connection_write *w;

	q->done += n;
	while (!list_empty(&q->writes)) {
		w = list_entry(q->writes.next, struct connection_write, link);
		if (q->done < bytes_of(w))
			return;
		q->done -= bytes_of(w);
		list_remove(&w->link);
		list_push_back(to, &w->link);
	}
}

/* While more follows a short file, TCP shall send full packets only. */
static void set_cork(struct send_queue *q, int on)
{
	if (!q->tcp || q->corked == on)
		return;
	q->corked = on;
	setsockopt(q->fd, IPPROTO_TCP, TCP_CORK, &on, sizeof(on));
}

/* Returns the first write, with its file open, or NULL. */
static struct connection_write *next_write(struct send_queue *q)
{
	enum write_opening opening;
	struct connection_write *w;

	while (!list_empty(&q->writes)) {
		w = list_entry(q->writes.next, struct connection_write, link);
		if (!w->open)
			return w;
		opening = q->closing ? WRITE_DECLINED : w->open(w, q->loop);
		if (opening == WRITE_READY && !q->closing)
			return w;
		list_remove(&w->link);
		w->deferred_by = opening == WRITE_DEFERRED ? q : NULL;
		if (w->deferred_by)
			list_push_back(&q->deferred, &w->link);
		else
			list_push_back(q->closing ? &q->withheld : &q->sent,
				       &w->link);
	}
	return NULL;
}

/* Makes one system call that sends bytes in clear text, starting with `w`. */
static int send_clear(struct send_queue *q, struct connection_write *w)
{
	ssize_t n;

	if (w->file_len && w->link.next != &q->writes)
		set_cork(q, w->file_len <= CORK_MOST);
	if (q->done >= w->len + w->len2)
		n = send_file(q, w);
	else if (!q->tls)
		n = send_bytes(q);
	else /* the next write is encrypted again */
		n = send(q->fd, (const char *)w->buf2 + (q->done - w->len),
			 w->len + w->len2 - q->done, MSG_NOSIGNAL);
	if (n < 0)
		return errno == EINTR ? 0 : -errno;
	advance(q, (uint64_t)n, &q->sent);
	return 0;
}

/* ---- TLS ---- */

/* Whether the next byte of the first write goes in clear text. */
static bool is_clear(const struct send_queue *q)
{
	const struct connection_write *w;

	if (!q->tls)
		return true;
	if (!q->clear_payloads || list_empty(&q->writes))
		return false;
	w = list_entry(q->writes.next, const struct connection_write, link);
	return q->done >= w->len;
}

/* Copies bytes from one part of the first write, `w`.  Returns their number or
 * a negative code. */
static ssize_t copy_part(const struct send_queue *q,
			 const struct connection_write *w, uint8_t *to,
			 size_t room)
{
	struct iovec parts[2];
	uint64_t done, left;
	ssize_t n;

	if (gather(w, q->done, parts)) {
		left = parts[0].iov_len < room ? parts[0].iov_len : room;
		memcpy(to, parts[0].iov_base, left);
		return (ssize_t)left;
	}
	done = q->done - w->len - w->len2;
	left = w->file_len - done;
	do
		n = pread(w->file, to, left < room ? left : room,
			  (off_t)(w->file_offset + done));
	while (n < 0 && errno == EINTR);
	if (n == 0) /* the file is shorter than what was promised */
		return -EIO;
	return n < 0 ? -errno : n;
}

/* The bytes in memory that are next in the first write, `w`, if they fill a
 * record. */
static struct iovec long_part(const struct send_queue *q,
			      const struct connection_write *w)
{
	struct iovec parts[2];

	if (gather(w, q->done, parts) && parts[0].iov_len >= TLS_STREAM_RECORD)
		return parts[0];
	return (struct iovec){ 0 };
}

static int encrypt_long_part(struct send_queue *q, struct iovec part)
{
	const size_t len = part.iov_len < TLS_STREAM_CHUNK ? part.iov_len
							   : TLS_STREAM_CHUNK;

	advance(q, len, &q->encrypted);
	return tls_stream_encrypt(q->tls, part.iov_base, len);
}

/* Many small writes share a record.  A record ends before clear text, and
 * before a long part, which is not copied. */
static int encrypt_chunk(struct send_queue *q)
{
	uint8_t plain[TLS_STREAM_CHUNK];
	const struct connection_write *w;
	struct iovec part;
	size_t len = 0;
	ssize_t n;

	while (len < sizeof(plain) && !is_clear(q) && (w = next_write(q))) {
		assert(w->pass_fd < 0);
		part = long_part(q, w);
		if (part.iov_len && !len)
			return encrypt_long_part(q, part);
		if (part.iov_len)
			break;
		n = copy_part(q, w, plain + len, sizeof(plain) - len);
		if (n < 0)
			return (int)n;
		len += (size_t)n;
		advance(q, (uint64_t)n, &q->encrypted);
	}
	return len ? tls_stream_encrypt(q->tls, plain, len) : 0;
}

static int encrypt_batch(struct send_queue *q)
{
	int rv = 0;

	while (!rv && !list_empty(&q->writes) && !is_clear(q) &&
	       tls_stream_output_len(q->tls) < TLS_STREAM_BATCH)
		rv = encrypt_chunk(q);
	return rv;
}

/* A write counts as sent only when the kernel has it, because the process may
 * exit then. */
static int send_encrypted(struct send_queue *q)
{
	const int more = is_clear(q) ? MSG_MORE : 0;
	const int rv = tls_stream_send(q->tls, q->fd, more);
	struct list *link;

	while (!rv && (link = list_pop_front(&q->encrypted)))
		list_push_back(&q->sent, link);
	return rv;
}

/* ---- flushing ---- */

static int send_or_encrypt(struct send_queue *q, struct connection_write *w)
{
	int rv;

	mutex_lock(&q->flushing);
	rv = is_clear(q) ? send_clear(q, w) : encrypt_batch(q);
	mutex_unlock(&q->flushing);
	return rv;
}

int send_queue_flush(struct send_queue *q)
{
	struct connection_write *w;
	int rv = q->error;

	while (!q->full && !rv) {
		if (q->tls && tls_stream_output_len(q->tls))
			rv = send_encrypted(q);
		else if (!(w = next_write(q)))
			break;
		else
			rv = send_or_encrypt(q, w);
		if (rv == -EAGAIN) {
			q->full = true;
			rv = 0;
		}
	}
	set_cork(q, false);
	q->error = rv;
	return rv;
}

static void tell(struct list *writes, int code)
{
	struct connection_write *w;
	struct list *link;

	while ((link = list_pop_front(writes))) {
		w = list_entry(link, struct connection_write, link);
		w->sent(w, code);
	}
}

void send_queue_tell_sent(struct send_queue *q)
{
	tell(&q->sent, 0);
}

void send_queue_end(struct send_queue *q, int code)
{
	send_queue_disown_deferred(q);
	tell(&q->sent, 0);
	tell(&q->encrypted, code);
	tell(&q->withheld, code);
	tell(&q->writes, code);
}
