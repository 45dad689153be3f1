/* Binds, accepts on and rebinds the sockets of a listen address (listener.h).
 */
#include "rpc/listener.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/mem.h"
#include "rpc/socket.h"
#include "runtime/loop/watch.h"
#include "runtime/network/address.h"

#define LOG_MODULE "rpc"
#include "runtime/report/log.h"

#define ACCEPTS_A_TURN 64
#define ACCEPT_WAIT_MS 100 /* after running out of descriptors */
#define CHECK_MS       1000
#define RESOLVE_CHECKS                                         \
	10 /* between lookups while all addresses are in place \
	    */

enum listener_kind {
	LISTENER_UNIX,
	LISTENER_LITERAL,
	LISTENER_NAME,
	LISTENER_WILDCARD,
};

struct listener_socket {
	int fd;
	struct watch *watch;
	union ip_address ip;
};

struct listener_sockets {
	struct listener_options o; /* without `address` */
	enum listener_kind kind;
	/* The port is the bound one.  The host of a wildcard is the host name.
	 */
	struct address address;
	struct listener_socket at[2 * RESOLVER_IPS_MAX];
	unsigned n;
	struct timer pause; /* while no descriptors are left */

	struct timer check; /* for names and wildcards */
	unsigned checks;
	struct resolver_wait wait;
	struct resolver_answer interfaces; /* of a wildcard */

	char *path; /* of a unix socket, and which file it was */
	dev_t dev;
	ino_t ino;
};

/* ---- accepting ---- */

static void listener_watch(struct listener_sockets *l, unsigned events)
{
	for (unsigned i = 0; i < l->n; i++)
		watch_set(l->at[i].watch, events);
}

static void listener_on_pause_over(struct timer *t)
{
	listener_watch(container_of(t, struct listener_sockets, pause),
		       WATCH_READ);
}

static void listener_accept_failed(struct listener_sockets *l)
{
	if (errno == EAGAIN || errno == ECONNABORTED || errno == EINTR)
		return;
	log_warn("cannot accept a connection", "error=\"%s\" wait_ms=%d",
		 err_text(-errno), ACCEPT_WAIT_MS);
	listener_watch(l, 0);
	loop_timer_stop(&l->pause);
	loop_timer_start(l->o.loop, &l->pause, ACCEPT_WAIT_MS,
			 listener_on_pause_over);
}

static void listener_on_acceptable(void *owner, int fd, unsigned)
{
	struct listener_sockets *l = owner;
	int accepted;

	for (int i = 0; i < ACCEPTS_A_TURN; i++) {
		accepted =
			accept4(fd, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC);
		if (accepted < 0) {
			listener_accept_failed(l);
			return;
		}
		l->o.accepted(l->o.owner, accepted);
	}
}

/* ---- binding ---- */

static struct listener_socket *listener_add(struct listener_sockets *l, int fd)
{
	struct listener_socket *s = &l->at[l->n++];

	assert(l->n <= ARRAY_SIZE(l->at));
	s->fd = fd;
	s->watch = watch_new(l->o.loop, fd, listener_on_acceptable, l);
	watch_set(s->watch, WATCH_READ);
	return s;
}

static void listener_remove(struct listener_sockets *l, unsigned i)
{
	watch_free(l->at[i].watch);
	close(l->at[i].fd);
	memmove(&l->at[i], &l->at[i + 1], (--l->n - i) * sizeof(l->at[0]));
}

/* Succeeds if a socket is bound to that address already. */
static int listener_bind(struct listener_sockets *l, union ip_address ip)
{
	int fd;

	socket_set_port(&ip, l->address.port);
	for (unsigned i = 0; i < l->n; i++)
		if (ip_address_equal(&l->at[i].ip, &ip))
			return 0;
	fd = socket_listen_ip(&ip);
	if (fd < 0)
		return fd;
	ip = socket_local_ip(fd);
	listener_add(l, fd)->ip = ip;
	l->address.port = socket_port(&ip);
	return 0;
}

/* Binds each address of the answer that this host has.  Fails if there is none,
 * or if a configured port is in use on one of them. */
static int listener_bind_all(struct listener_sockets *l,
			     const struct resolver_answer *answer)
{
	const bool any_port = l->address.port == 0;
	int rv, result = -EADDRNOTAVAIL;

	for (unsigned i = 0; i < answer->n; i++) {
		rv = listener_bind(l, answer->at[i]);
		if (rv == -EADDRINUSE && !any_port)
			return rv;
		if (result)
			result = rv;
	}
	return result;
}

/* ---- following changes of address ---- */

static bool listener_answer_has(const struct resolver_answer *answer,
				union ip_address ip)
{
	socket_set_port(&ip, 0);
	for (unsigned i = 0; i < answer->n; i++)
		if (ip_address_equal(&answer->at[i], &ip))
			return true;
	return false;
}

static void listener_rebind(struct listener_sockets *l,
			    const struct resolver_answer *answer)
{
	const unsigned before = l->n;
	const bool bound = listener_bind_all(l, answer) == 0;
	char text[SOCKET_IP_LEN];

	for (unsigned i = l->n; i-- > before;) {
		socket_format_ip(&l->at[i].ip, text, sizeof(text));
		log_info("listening on a new address", "name=%s address=%s",
			 l->address.host, text);
	}
	/* The old sockets stay until there is a replacement. */
	for (unsigned i = l->n; (bound || l->n > before) && i-- > 0;)
		if (!listener_answer_has(answer, l->at[i].ip))
			listener_remove(l, i);
}

static void listener_refresh(struct resolver_wait *wait)
{
	struct listener_sockets *l =
		container_of(wait, struct listener_sockets, wait);
	const bool wildcard = l->kind == LISTENER_WILDCARD;
	const struct resolver_answer *answer = resolver_lookup(
		l->o.resolver, wildcard ? RESOLVER_INTERFACES : l->address.host,
		wait);

	if (answer->pending || answer->failure)
		return;
	if (wildcard)
		l->interfaces = *answer;
	else
		listener_rebind(l, answer);
}

static void listener_on_check(struct timer *t)
{
	struct listener_sockets *l =
		container_of(t, struct listener_sockets, check);
	bool due = l->kind == LISTENER_WILDCARD || !l->n ||
		   ++l->checks % RESOLVE_CHECKS == 0;

	for (unsigned i = 0; i < l->n && !due; i++)
		due = !socket_is_own_ip(&l->at[i].ip);
	if (due)
		listener_refresh(&l->wait);
	loop_timer_start(l->o.loop, t, CHECK_MS, listener_on_check);
}

/* ---- opening ---- */

static int listener_open_unix(struct listener_sockets *l, const char *address,
			      char *bound, struct err *err)
{
	const char *path = socket_unix_path(address);
	const int fd = socket_listen(address, bound, err);
	struct stat st;

	if (fd < 0)
		return fd;
	listener_add(l, fd);
	if (stat(path, &st) == 0) {
		l->path = mem_str(path);
		l->dev = st.st_dev;
		l->ino = st.st_ino;
	}
	return 0;
}

/* Whether `name` is this host's name, such as "node1", or is derived from it,
 * as "node1.example.org" and "node1-ib" are. */
static bool listener_is_own_name(const char *name)
{
	char host[256] = "";
	size_t len;

	gethostname(host, sizeof(host) - 1);
	len = strcspn(host, ".");
	return len && strncasecmp(name, host, len) == 0 &&
	       (!name[len] || name[len] == '.' || name[len] == '-') &&
	       strncmp(name, "localhost", 9) != 0;
}

/* Debian maps the host's name to 127.0.1.1, which other hosts cannot reach. */
static bool listener_is_placeholder(const struct resolver_answer *answer)
{
	return answer->n == 1 && answer->at[0].any.sa_family == AF_INET &&
	       ntohl(answer->at[0].v4.sin_addr.s_addr) == 0x7f000101;
}

/* Sets l->kind, and resolves the addresses to bind. */
static void listener_resolve(struct listener_sockets *l, const char *address,
			     struct resolver_answer *answer)
{
	struct address *a = &l->address;

	resolver_query(a->host, answer);
	l->kind = a->numeric ? LISTENER_LITERAL : LISTENER_NAME;
	if (address_is_wildcard(address)) {
		l->kind = LISTENER_WILDCARD;
		gethostname(a->host, sizeof(a->host) - 1);
	} else if (listener_is_placeholder(answer) &&
		   listener_is_own_name(a->host)) {
		log_warn("the host's name resolves to 127.0.1.1, listening on "
			 "all interfaces instead",
			 "address=%s", address);
		l->kind = LISTENER_WILDCARD;
		resolver_query("0.0.0.0", answer);
	}
	if (l->kind == LISTENER_WILDCARD)
		resolver_query(RESOLVER_INTERFACES, &l->interfaces);
}

static int listener_open_tcp(struct listener_sockets *l, const char *address,
			     struct err *err)
{
	struct address *a = &l->address;
	struct resolver_answer answer;
	int rv;

	if (address_parse(a, address, NULL) || a->port == ADDRESS_NO_PORT)
		return err_set(err, -EINVAL,
			       "\"%s\" is neither HOST:PORT nor unix:PATH",
			       address);
	listener_resolve(l, address, &answer);
	rv = listener_bind_all(l, &answer);
	/* After a change of address, DNS may lag behind the host. */
	if (rv == -EADDRNOTAVAIL && l->kind == LISTENER_NAME && a->port &&
	    listener_is_own_name(a->host)) {
		log_warn("the name does not resolve to an address of this host "
			 "yet, will listen when it does",
			 "address=%s", address);
		return 0;
	}
	if (answer.failure)
		return err_set(err, rv, "%s: %s", a->host,
			       gai_strerror(answer.failure));
	return rv ? err_set(err, rv, "bind: %s", err_text(rv)) : 0;
}

static void listener_format_bound(const struct listener_sockets *l, char *bound)
{
	char *text = address_format(&l->address);

	if (l->n && l->kind != LISTENER_WILDCARD)
		socket_format_ip(&l->at[0].ip, bound, SOCKET_BOUND_LEN);
	else
		snprintf(bound, SOCKET_BOUND_LEN, "%s", text);
	free(text);
}

int listener_open(struct listener_sockets **out,
		  const struct listener_options *o, char *bound,
		  struct err *err)
{
	struct listener_sockets *l = mem_alloc(sizeof(*l));
	int rv;

	l->o = *o;
	l->o.address = NULL;
	list_init(&l->pause.link);
	list_init(&l->check.link);
	list_init(&l->wait.link);
	l->wait.answered = listener_refresh;
	if (address_is_unix(o->address))
		rv = listener_open_unix(l, o->address, bound, err);
	else if ((rv = listener_open_tcp(l, o->address, err)))
		err_wrap(err, rv, "listen on %s", o->address);
	else if (bound)
		listener_format_bound(l, bound);
	if (rv) {
		listener_close(l);
		return rv;
	}
	if (l->kind == LISTENER_NAME || l->kind == LISTENER_WILDCARD)
		loop_timer_start(o->loop, &l->check, CHECK_MS,
				 listener_on_check);
	*out = l;
	return 0;
}

void listener_close(struct listener_sockets *l)
{
	struct stat st;

	loop_timer_stop(&l->pause);
	loop_timer_stop(&l->check);
	list_remove(&l->wait.link);
	while (l->n)
		listener_remove(l, l->n - 1);
	/* Another process may have replaced the socket file. */
	if (l->path && stat(l->path, &st) == 0 && st.st_dev == l->dev &&
	    st.st_ino == l->ino)
		unlink(l->path);
	free(l->path);
	free(l);
}

static void listener_describe_ip(const struct listener_sockets *l,
				 union ip_address ip, struct listener_info *out)
{
	char text[SOCKET_IP_LEN];

	socket_set_port(&ip, l->address.port);
	socket_format_ip(&ip, text, sizeof(text));
	address_list_add(out->ips, sizeof(out->ips), text);
}

void listener_describe(const struct listener_sockets *l,
		       struct listener_info *out)
{
	const struct resolver_answer *all = &l->interfaces;
	char *name = address_format(&l->address);

	*out = (struct listener_info){ .wildcard =
					       l->kind == LISTENER_WILDCARD };
	if (l->kind == LISTENER_NAME || out->wildcard)
		snprintf(out->name, sizeof(out->name), "%s", name);
	free(name);
	for (unsigned i = 0; !out->wildcard && i < l->n; i++)
		listener_describe_ip(l, l->at[i].ip, out);
	for (unsigned i = 0; i < all->n; i++) /* [::] accepts IPv4 too */
		if (all->at[i].any.sa_family == AF_INET ||
		    l->at[0].ip.any.sa_family == AF_INET6)
			listener_describe_ip(l, all->at[i], out);
}
