/*
 * Disconnects HTTP clients that are idle or too slow.  http.h defines the
 * limits.
 *
 * libmicrohttpd (MHD) has only an inactivity timeout.  A client that trickles
 * bytes never reaches it, and it is too short for a client that uploads a file
 * while computing it.  So that timeout is off, and a timer checks all
 * connections once per second.  Time spent waiting for the handler does not
 * count against the client.
 */
#include <errno.h>
#include <linux/tcp.h>
#include <sys/socket.h>

#include "http/internal.h"

enum { CHECK_MS = 1000, STUCK_CHECKS = 3 };

static void on_check_timer(struct timer *t);

static void schedule_check(struct http *h)
{
	if (!h->check_scheduled)
		loop_timer_start(h->loop, &h->check_timer, CHECK_MS,
				 on_check_timer);
	h->check_scheduled = true;
}

/* ---- Between requests. ---- */

static void idler_remove(struct http_connection *c)
{
	if (c->idle_list)
		c->idle_list->n--;
	c->idle_list = NULL;
	list_remove(&c->link);
}

static void idler_add(struct http *h, struct http_connection *c)
{
	idler_remove(c);
	c->idle_list = c->served ? &h->idle_keep_alive : &h->idle_new;
	c->idle_list->n++;
	c->since_ms = loop_now_ms(h->loop);
	list_push_back(&c->idle_list->all, &c->link);
	schedule_check(h);
}

static struct http_connection *idler_first(const struct http_idle_list *i)
{
	return list_entry(i->all.next, struct http_connection, link);
}

static void idler_cut(struct http_connection *c)
{
	idler_remove(c);
	shutdown(c->fd, SHUT_RDWR); /* MHD then closes it. */
}

/* Evicts from the longer idle list.  So a flood of connections that send
 * nothing can neither block new clients nor displace keep-alive connections. */
void http_timeout_idle(struct http *h, struct MHD_Connection *conn)
{
	idler_add(h, http_connection(conn));
	if (h->idle_new.n + h->idle_keep_alive.n > h->idle_max)
		idler_cut(idler_first(h->idle_new.n > h->idle_keep_alive.n
					      ? &h->idle_new
					      : &h->idle_keep_alive));
}

void http_timeout_line(struct http *h, struct MHD_Connection *conn)
{
	struct http_connection *c = http_connection(conn);

	if (c->idle_list)
		idler_add(h, c);
}

void http_timeout_served(struct MHD_Connection *conn)
{
	struct http_connection *c = http_connection(conn);

	c->served = true;
	idler_remove(c);
}

static void idlers_expire(const struct http_idle_list *i, uint64_t now_ms)
{
	while (i->n && now_ms - idler_first(i)->since_ms > HTTP_HEAD_MS)
		idler_cut(idler_first(i));
}

/* ---- During a request. ---- */

/*
 * Detects a disconnect that MHD misses: while the connection is suspended, or
 * when the last bytes and the EOF arrive together, after which MHD waits for
 * another event.  A half-close counts as a disconnect, as it does in MHD.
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

/* MHD 0.9.75 stops reading, without closing the connection, when a chunk header
 * fills its buffer. */
static bool exchange_is_stuck(struct http_exchange *ex)
{
	char c;

	if (ex->phase != BODY || ex->suspended ||
	    recv(http_socket(ex->conn), &c, 1, MSG_PEEK | MSG_DONTWAIT) <= 0)
		ex->unread_checks = 0;
	else
		ex->unread_checks++;
	return ex->unread_checks >= STUCK_CHECKS;
}

/* Whether the client has sent or received any bytes since the last check. */
static bool exchange_made_progress(struct http_exchange *ex)
{
	const uint64_t before = ex->moved;
	struct tcp_info info = { 0 };
	socklen_t len = sizeof(info);

	getsockopt(http_tcp_socket(ex->conn), IPPROTO_TCP, TCP_INFO, &info,
		   &len);
	ex->moved = info.tcpi_bytes_acked + info.tcpi_bytes_received;
	return ex->moved != before;
}

static bool exchange_is_overdue(struct http_exchange *ex, uint64_t now_ms)
{
	const bool drops = ex->answered || !ex->stream || !ex->stream->take;
	uint64_t limit_ms = HTTP_ANSWER_MS;

	if (!ex->queued && drops && !ex->suspended)
		return now_ms - ex->moved_ms > HTTP_HEAD_MS;
	if (ex->suspended || exchange_made_progress(ex))
		ex->moved_ms = now_ms;
	if (!ex->queued)
		limit_ms = http_header(ex, "Transfer-Encoding")
				   ? HTTP_OPEN_BODY_MS
				   : HTTP_BODY_MS;
	return now_ms - ex->moved_ms > limit_ms;
}

static void on_check_timer(struct timer *t)
{
	struct http *h = container_of(t, struct http, check_timer);
	const uint64_t now_ms = loop_now_ms(h->loop);
	struct http_exchange *ex;
	struct list *at;

	idlers_expire(&h->idle_new, now_ms);
	idlers_expire(&h->idle_keep_alive, now_ms);
	for (at = h->exchanges.next; at != &h->exchanges; at = at->next) {
		ex = list_entry(at, struct http_exchange, link);
		if (ex->phase != LINE &&
		    (exchange_lost_client(ex) || exchange_is_stuck(ex) ||
		     exchange_is_overdue(ex, now_ms)))
			http_exchange_cut(ex);
	}
	h->check_scheduled = false;
	if (h->idle_new.n || h->idle_keep_alive.n || !list_empty(&h->exchanges))
		schedule_check(h);
}
