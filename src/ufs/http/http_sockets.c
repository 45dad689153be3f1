/*
 * Connects libcurl's multi-socket interface to the event loop.
 */
#define CURL_DISABLE_DEPRECATION /* for curl_multi_socket_all() */
#include "ufs/http/http_sockets.h"

#include <assert.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/mem.h"
#include "runtime/loop/watch.h"

/* CURLMOPT_QUICK_EXIT.  The library may be newer than its headers were. */
#define MULTI_QUICK_EXIT ((CURLMoption)21)

/*
 * A curl socket and its watch.
 *
 * Curl asks to watch a socket again for each request.  We keep watching between
 * requests, so that a request on a reused connection needs no epoll_ctl(2).
 * This is safe only if curl will report closing the socket, which it does for
 * connected sockets from http_sockets_open().  Curl 7.88 closes sockets that
 * are still connecting, and its resolver's sockets, without notice.
 */
struct http_socket {
	struct http_sockets *all;
	struct watch *watch; /* NULL if not watched */
	bool made;           /* by http_sockets_open() */
	unsigned timeout_ms; /* for connecting, or 0 */
	bool connected;
	bool wanted;  /* curl is interested in events */
	bool sending; /* curl waits to both write and read */
	bool kept;
	int fd;
	struct list idle; /* linked while it is kept and not wanted */
	uint64_t idle_ms; /* since then */
};

static _Atomic unsigned n_made;

unsigned http_sockets_count(void)
{
	return n_made;
}

void http_must(CURLMcode code)
{
	if (code != CURLM_OK)
		abort();
}

static const curl_version_info_data *version;

static void version_init(void)
{
	version = curl_version_info(CURLVERSION_NOW);
}

const curl_version_info_data *http_curl_version(void)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;

	pthread_once(&once, version_init);
	return version;
}

static void stop_watch(struct http_socket *s)
{
	if (s->watch)
		watch_free(s->watch);
	s->watch = NULL;
	s->wanted = s->connected = false;
}

static void socket_note_idle(struct http_socket *s)
{
	list_remove(&s->idle);
	s->idle_ms = loop_now_ms(s->all->loop);
	if (s->kept && !s->wanted)
		list_push_back(&s->all->idle, &s->idle);
}

static void socket_retire(struct http_socket *s)
{
	stop_watch(s);
	list_remove(&s->idle);
	s->all->kept -= s->kept;
	s->kept = false;
}

static void socket_free(struct http_socket *s)
{
	socket_retire(s);
	n_made -= s->made;
	free(s);
}

static void drop_socket(struct http_sockets *all, curl_socket_t fd)
{
	struct http_socket *s = map_remove(&all->by_fd, (uint64_t)fd);

	if (s)
		socket_free(s);
}

static struct http_socket *add_socket(struct http_sockets *all,
				      curl_socket_t fd)
{
	struct http_socket *s = mem_alloc(sizeof(*s));

	drop_socket(all, fd); /* a stale entry for a reused descriptor number */
	s->all = all;
	s->fd = fd;
	list_init(&s->idle);
	map_put(&all->by_fd, (uint64_t)fd, s);
	return s;
}

static void set_timeout(struct http_socket *s, int fd, unsigned ms)
{
	s->timeout_ms = ms;
	setsockopt(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &ms, sizeof(ms));
}

/* The timeout would also end an established connection that is congested. */
static void clear_timeout_if_connected(struct http_socket *s, int fd)
{
	struct sockaddr peer;
	socklen_t len = sizeof(peer);

	if (s->timeout_ms && getpeername(fd, &peer, &len) == 0)
		set_timeout(s, fd, 0);
}

curl_socket_t http_sockets_open(struct http_sockets *all, const char *url,
				struct http_dial *dial, struct curl_sockaddr *a)
{
	int fd = socket(a->family, a->socktype | SOCK_CLOEXEC, a->protocol);
	struct http_socket *s;
	unsigned timeout_ms;

	if (fd < 0)
		return CURL_SOCKET_BAD;
	s = add_socket(all, fd);
	s->made = true;
	n_made++;
	timeout_ms = http_addresses_choose(all->addresses, url, dial, &a->addr);
	if (timeout_ms)
		set_timeout(s, fd, timeout_ms);
	return fd;
}

static int close_socket(void *owner, curl_socket_t fd)
{
	struct http_sockets *all = owner;
	const struct http_socket *s = map_get(&all->by_fd, (uint64_t)fd);

	all->attempt_failed |= s && s->timeout_ms;
	drop_socket(all, fd);
	return close(fd);
}

static bool has_unread(int fd)
{
	int n = 0;

	return ioctl(fd, FIONREAD, &n) == 0 && n > 0;
}

static void on_ready(void *owner, int fd, unsigned events)
{
	struct http_socket *s = owner;
	int what = 0;

	/* The server closed an idle connection; curl will notice later. */
	if (!s->wanted) {
		watch_set(s->watch, 0);
		return;
	}
	clear_timeout_if_connected(s, fd);
	if (events & WATCH_READ)
		what |= CURL_CSELECT_IN;
	if (events & WATCH_WRITE)
		what |= CURL_CSELECT_OUT;
	/* Curl finds a failed attempt itself.  If told, 7.88 would apply the
	 * error to its connection to the next address. */
	if ((events & WATCH_ERROR) && !s->timeout_ms)
		what |= CURL_CSELECT_ERR;
	/* A server may reject a request before the end of its body, and reset
	 * the connection.  Make curl read the response before a write fails. */
	if (s->sending && has_unread(fd)) {
		what = CURL_CSELECT_IN;
		watch_set(s->watch, WATCH_READ | WATCH_WRITE);
	}
	s->connected = s->connected || events == WATCH_READ;
	s->all->wake(s->all, fd, what);
}

static void on_timer(struct timer *t)
{
	struct http_sockets *all = container_of(t, struct http_sockets, timer);

	all->wake(all, CURL_SOCKET_TIMEOUT, 0);
}

/* CURLMOPT_TIMERFUNCTION: wake curl after `ms`. */
static int set_timer(CURLM *, long ms, void *owner)
{
	struct http_sockets *all = owner;

	loop_timer_stop(&all->timer);
	if (ms >= 0)
		loop_timer_start(all->loop, &all->timer, (uint64_t)ms,
				 on_timer);
	return 0;
}

/* CURLMOPT_SOCKETFUNCTION: start, change or stop watching a socket. */
static int set_socket(CURL *, curl_socket_t fd, int what, void *owner, void *)
{
	struct http_sockets *all = owner;
	struct http_socket *s = map_get(&all->by_fd, (uint64_t)fd);

	if (what == CURL_POLL_REMOVE) {
		if (!s || !s->made) {
			drop_socket(all, fd);
			return 0;
		}
		if (!s->connected)
			stop_watch(s);
		s->wanted = false;
		socket_note_idle(s);
		return 0;
	}
	if (!s)
		s = add_socket(all, fd);
	if (!s->watch)
		s->watch = watch_new(all->loop, fd, on_ready, s);
	clear_timeout_if_connected(s, fd);
	s->wanted = true;
	list_remove(&s->idle);
	s->sending = what == CURL_POLL_INOUT;
	watch_set(s->watch, (what & CURL_POLL_IN ? WATCH_READ : 0) |
				    (what & CURL_POLL_OUT ? WATCH_WRITE : 0));
	return 0;
}

void http_sockets_init(struct http_sockets *s, struct loop *loop,
		       unsigned max_connections,
		       void (*wake)(struct http_sockets *s, int fd, int what))
{
	*s = (struct http_sockets){ .loop = loop, .wake = wake };
	list_init(&s->timer.link);
	list_init(&s->idle);
	map_init(&s->by_fd);
	s->addresses = http_addresses_new(loop);
	s->multi = curl_multi_init();
	if (!s->multi)
		abort();
	http_must(curl_multi_setopt(s->multi, CURLMOPT_MAXCONNECTS,
				    (long)max_connections));
	http_must(curl_multi_setopt(s->multi, CURLMOPT_PIPELINING,
				    CURLPIPE_NOTHING));
	http_must(curl_multi_setopt(s->multi, CURLMOPT_SOCKETFUNCTION,
				    set_socket));
	http_must(curl_multi_setopt(s->multi, CURLMOPT_SOCKETDATA, s));
	http_must(
		curl_multi_setopt(s->multi, CURLMOPT_TIMERFUNCTION, set_timer));
	http_must(curl_multi_setopt(s->multi, CURLMOPT_TIMERDATA, s));
	/* Without it, curl 8.20 and later block the loop in their cleanup until
	 * all name lookups end.  Older versions reject the option. */
	curl_multi_setopt(s->multi, MULTI_QUICK_EXIT, 1L);
}

void http_sockets_close(struct http_sockets *s)
{
	struct map_slot *slot;
	size_t at = 0;

	http_must(curl_multi_cleanup(s->multi));
	while ((slot = map_next(&s->by_fd, &at)))
		socket_free(slot->value); /* closed while connecting */
	http_addresses_free(s->addresses);
	map_close(&s->by_fd);
	loop_timer_stop(&s->timer);
}

void http_sockets_serve(struct http_sockets *s, CURL *easy)
{
	if (curl_easy_setopt(easy, CURLOPT_CLOSESOCKETDATA, s) ||
	    curl_easy_setopt(easy, CURLOPT_CLOSESOCKETFUNCTION, close_socket))
		abort();
}

void http_sockets_keep(struct http_sockets *s, CURL *easy)
{
	curl_socket_t fd = CURL_SOCKET_BAD;
	struct http_socket *k;

	curl_easy_getinfo(easy, CURLINFO_ACTIVESOCKET, &fd);
	k = fd == CURL_SOCKET_BAD ? NULL : map_get(&s->by_fd, (uint64_t)fd);
	if (!k || !k->made || k->kept)
		return;
	k->kept = true;
	s->kept++;
	socket_note_idle(k);
}

bool http_sockets_oldest_idle(const struct http_sockets *s, uint64_t *since_ms)
{
	if (list_empty(&s->idle))
		return false;
	*since_ms = list_entry(s->idle.next, struct http_socket, idle)->idle_ms;
	return true;
}

/* Curl has no call for this.  It finds the socket dead before it would reuse
 * it, and closes it then. */
void http_sockets_end_idle(struct http_sockets *s)
{
	struct http_socket *k =
		list_entry(s->idle.next, struct http_socket, idle);

	assert(!list_empty(&s->idle) && !k->wanted);
	socket_retire(k);
	shutdown(k->fd, SHUT_RDWR);
}

void http_sockets_act(struct http_sockets *s, int fd, int what)
{
	int running;

	http_must(curl_multi_socket_action(s->multi, fd, what, &running));
	/* Before 8.4, curl sets no timer to go on with the next address. */
	while (s->attempt_failed) {
		s->attempt_failed = false;
		if (http_curl_version()->version_num < 0x080400)
			http_must(curl_multi_socket_all(s->multi, &running));
	}
}
