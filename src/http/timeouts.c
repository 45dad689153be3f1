/*
 * How long a client is waited for, as http.h states it.
 *
 * libmicrohttpd knows only of a time without any byte, which a client that
 * trickles never reaches, and which is too short for one that writes a file as
 * it computes it.  So it has no timeout, and all connections are looked at once
 * a second while there are any.  The time in which it is the handler's turn
 * does not count.
 */
#include <errno.h>
#include <linux/tcp.h>
#include <sys/socket.h>

#include "http/internal.h"

enum { LOOK_MS = 1000, CHOKED_LOOKS = 3 };

static void on_look(struct timer *t);

static void look_soon(struct http *h)
{
	if (!h->looking)
		loop_timer_start(h->loop, &h->look, LOOK_MS, on_look);
	h->looking = true;
}

/* ---- Between requests. ---- */

static void idler_remove(struct connection *c)
{
	if (c->among)
		c->among->n--;
	c->among = NULL;
	list_remove(&c->link);
}

static void idler_add(struct http *h, struct connection *c)
{
	idler_remove(c);
	c->among = c->served ? &h->kept : &h->silent;
	c->among->n++;
	c->since_ms = loop_now_ms(h->loop);
	list_push_back(&c->among->all, &c->link);
	look_soon(h);
}

static struct connection *idler_first(const struct idlers *i)
{
	return list_entry(i->all.next, struct connection, link);
}

static void idler_cut(struct connection *c)
{
	idler_remove(c);
	shutdown(c->fd, SHUT_RDWR); /* MHD notices and closes it */
}

/* Who connects and says nothing, however often, keeps nobody out and takes no
 * connection from who uses it. */
void http_patience_idle(struct http *h, struct MHD_Connection *conn)
{
	idler_add(h, http_connection(conn));
	if (h->silent.n + h->kept.n > h->idle_max)
		idler_cut(idler_first(h->silent.n > h->kept.n ? &h->silent
							      : &h->kept));
}

void http_patience_line(struct http *h, struct MHD_Connection *conn)
{
	struct connection *c = http_connection(conn);

	if (c->among)
		idler_add(h, c);
}

void http_patience_served(struct MHD_Connection *conn)
{
	struct connection *c = http_connection(conn);

	c->served = true;
	idler_remove(c);
}

static void idlers_look(const struct idlers *i, uint64_t now_ms)
{
	while (i->n && now_ms - idler_first(i)->since_ms > HTTP_HEAD_MS)
		idler_cut(idler_first(i));
}

/* ---- In an exchange. ---- */

/*
 * Whether the client has hung up and MHD does not see it: while it is
 * suspended, or when its last bytes and the end came at once, since MHD waits
 * for another event then.  One that has only ended its side is taken for gone
 * as well, as MHD does while it reads.
 */
static bool exchange_lost_client(const struct http_exchange *ex)
{
	char c;
	ssize_t n;

	if (!ex->suspended && ex->phase != BODY)
		return false;
	n = recv(http_socket(ex->conn), &c, 1, MSG_PEEK | MSG_DONTWAIT);
	return n == 0 || (n < 0 && errno != EAGAIN && errno != EINTR);
}

/* MHD 0.9.75 neither reads on nor gives up when the line that begins a chunk
 * has filled its memory. */
static bool exchange_is_choked(struct http_exchange *ex)
{
	char c;

	if (ex->phase != BODY || ex->suspended ||
	    recv(http_socket(ex->conn), &c, 1, MSG_PEEK | MSG_DONTWAIT) <= 0)
		ex->unread_looks = 0;
	else
		ex->unread_looks++;
	return ex->unread_looks >= CHOKED_LOOKS;
}

/* Whether the client has sent or taken a byte since the last look. */
static bool exchange_has_moved(struct http_exchange *ex)
{
	const uint64_t before = ex->moved;
	struct tcp_info info = { 0 };
	socklen_t len = sizeof(info);

	getsockopt(http_socket(ex->conn), IPPROTO_TCP, TCP_INFO, &info, &len);
	ex->moved = info.tcpi_bytes_acked + info.tcpi_bytes_received;
	return ex->moved != before;
}

static bool exchange_is_overdue(struct http_exchange *ex, uint64_t now_ms)
{
	const bool drops = ex->answered || !ex->stream || !ex->stream->take;
	uint64_t limit_ms = HTTP_ANSWER_MS;

	if (!ex->queued && drops && !ex->suspended)
		return now_ms - ex->moved_ms > HTTP_HEAD_MS;
	if (ex->suspended || exchange_has_moved(ex))
		ex->moved_ms = now_ms;
	if (!ex->queued)
		limit_ms = http_header(ex, "Transfer-Encoding")
				   ? HTTP_OPEN_BODY_MS
				   : HTTP_BODY_MS;
	return now_ms - ex->moved_ms > limit_ms;
}

static void on_look(struct timer *t)
{
	struct http *h = container_of(t, struct http, look);
	const uint64_t now_ms = loop_now_ms(h->loop);
	struct http_exchange *ex;
	struct list *at;

	idlers_look(&h->silent, now_ms);
	idlers_look(&h->kept, now_ms);
	for (at = h->exchanges.next; at != &h->exchanges; at = at->next) {
		ex = list_entry(at, struct http_exchange, link);
		if (ex->phase != LINE &&
		    (exchange_lost_client(ex) || exchange_is_choked(ex) ||
		     exchange_is_overdue(ex, now_ms)))
			http_exchange_cut(ex);
	}
	h->looking = false;
	if (h->silent.n || h->kept.n || !list_empty(&h->exchanges))
		look_soon(h);
}
