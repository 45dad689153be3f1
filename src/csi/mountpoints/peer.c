/* Implements peer.h. */
#include "csi/mountpoints/peer.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/mem.h"
#include "runtime/loop/watch.h"

/* More than a list of all mountpoints.  Beyond it, the peer is disconnected. */
#define QUEUE_MAX 2048

struct queued_message {
	struct list link;
	struct message message;
};

struct csi_peer {
	struct loop *loop;
	struct csi_peer_options o;
	int fd; /* -1: not connected */
	struct watch *watch, *listener;
	struct list queue;
	unsigned queued;
};

static void csi_peer_dequeue(struct csi_peer *p)
{
	struct queued_message *q = list_entry(list_pop_front(&p->queue),
					      struct queued_message, link);

	message_close(&q->message);
	free(q);
	p->queued--;
}

/* After an error, reading still delivers the peer's last messages, and then
 * closes the connection. */
static void csi_peer_flush(struct csi_peer *p)
{
	struct queued_message *q;
	int rv;

	while (p->queued) {
		q = list_entry(p->queue.next, struct queued_message, link);
		rv = message_send(p->fd, &q->message);
		if (rv == -EAGAIN && p->queued <= QUEUE_MAX)
			break;
		if (rv)
			shutdown(p->fd, SHUT_RDWR);
		csi_peer_dequeue(p);
	}
	watch_set(p->watch, WATCH_READ | (p->queued ? WATCH_WRITE : 0));
}

static void csi_peer_close(struct csi_peer *p)
{
	while (p->queued)
		csi_peer_dequeue(p);
	watch_free(p->watch);
	close(p->fd);
	p->fd = -1;
	p->o.closed(p->o.owner);
}

/* Returns false at the end of the connection. */
static bool csi_peer_read(struct csi_peer *p)
{
	struct message m = { 0 };
	int rv;

	while ((rv = message_receive(p->fd, &m, 0)) == 0) {
		p->o.received(p->o.owner, &m);
		message_close(&m);
	}
	return rv == -ETIMEDOUT || rv == -EAGAIN;
}

static void csi_peer_on_event(void *owner, int, unsigned)
{
	struct csi_peer *p = owner;

	if (csi_peer_read(p))
		csi_peer_flush(p);
	else
		csi_peer_close(p);
}

static void csi_peer_open(struct csi_peer *p, int fd)
{
	p->fd = fd;
	p->watch = watch_new(p->loop, fd, csi_peer_on_event, p);
	watch_set(p->watch, WATCH_READ);
	p->o.connected(p->o.owner);
}

/* Only one driver has the state directory, so the earlier one has exited. */
static void csi_peer_on_connection(void *owner, int listener, unsigned)
{
	const int fd =
		accept4(listener, NULL, NULL, SOCK_CLOEXEC | SOCK_NONBLOCK);
	struct csi_peer *p = owner;

	if (fd < 0)
		return;
	if (p->fd >= 0) {
		csi_peer_read(p);
		csi_peer_close(p);
	}
	csi_peer_open(p, fd);
}

int csi_peer_new(struct csi_peer **out, struct loop *loop,
		 const struct csi_peer_options *o, struct err *err)
{
	const int listener = o->listens ? message_listen(o->dir) : -1;
	struct csi_peer *p;

	if (o->listens && listener < 0)
		return err_set(err, listener, "cannot listen in %s: %s", o->dir,
			       err_text(listener));
	p = mem_alloc(sizeof(*p));
	*p = (struct csi_peer){ .loop = loop, .o = *o, .fd = -1 };
	list_init(&p->queue);
	if (o->listens) {
		p->listener =
			watch_new(loop, listener, csi_peer_on_connection, p);
		watch_set(p->listener, WATCH_READ);
	}
	*out = p;
	return 0;
}

int csi_peer_connect(struct csi_peer *p)
{
	int fd;

	if (p->fd >= 0)
		return 0;
	fd = message_connect(p->o.dir);
	if (fd < 0)
		return fd;
	csi_peer_open(p, fd);
	return 0;
}

void csi_peer_send(struct csi_peer *p, struct message *m)
{
	struct queued_message *q;

	if (p->fd < 0) {
		message_close(m);
		return;
	}
	q = mem_alloc(sizeof(*q));
	q->message = *m;
	m->n = 0;
	list_push_back(&p->queue, &q->link);
	p->queued++;
	csi_peer_flush(p);
}
