/*
 * Connects the members of a room to its hub.
 *
 * At a meeting point, both sides first exchange nonces.  The hub greets each
 * connection, and the member replies with its number.  Until that reply, a
 * connection can only occupy a seat, which a later one may take from it.
 */
#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/mem.h"
#include "cli/run/meeting/room_private.h"
#include "launch/process.h"
#include "launch/supervisor.h"
#include "runtime/system/clock.h"
#include "runtime/system/io.h"

#define UNNUMBERED UINT_MAX

enum {
	DIAL_MS = 500,     /* for one address; it grows with each pass */
	SPARE_GUESTS = 64, /* connections that never name a member */
	NAMED_MAX = 8,     /* missing members in a message */
};

char *room_advice(const struct room *r)
{
	const struct launcher *job = &r->o.job;
	const char *size = r->o.is_first ? job->size_advice : NULL;
	char meet[32] = "", ports[128];

	if (room_is_at_meet(r))
		snprintf(meet, sizeof(meet), "port %d and ", job->point.port);
	if (job->ports.master && job->ports.worker)
		snprintf(ports, sizeof(ports), "the ports %d and %d",
			 job->ports.master, job->ports.worker);
	else
		snprintf(ports, sizeof(ports),
			 "the job's random ports; choose those with --set "
			 "master.listen=0.0.0.0:7000 --set "
			 "worker.listen=0.0.0.0:7001");
	return mem_printf("%s%sA firewall must admit %s%s", size ? size : "",
			  size ? ". " : "", meet, ports);
}

static void room_time_out(struct room *r, unsigned first, unsigned missing)
{
	char list[256] = "", host[65], *needs, *advice = room_advice(r);
	unsigned named = 0;

	for (unsigned i = first; named < MIN(missing, NAMED_MAX); i++) {
		const size_t len = strlen(list);

		if (i == r->self || r->peers[i].link.fd >= 0)
			continue;
		launcher_host(r->o.job.hosts, i, host, sizeof(host));
		snprintf(list + len, sizeof(list) - len, "%s%s %u%s%s%s",
			 named++ ? ", " : "", r->o.member, i, *host ? " (" : "",
			 host, *host ? ")" : "");
	}
	needs = room_has_point(r) ? mem_str("have the same secret, name the "
					    "first node in --meet")
				  : mem_printf("share %s (--meeting-dir, or "
					       "else give --meet)",
					       r->dir);
	err_set(&r->failure, -ETIMEDOUT,
		"%s%s did not arrive within %" PRIu64
		" s: check that all %u %ss start `acached run`, %s and reach "
		"each other, or raise --timeout. %s%s",
		list, missing > named ? " and others" : "",
		r->o.job.timeout_ms / 1000, r->size, r->o.member, needs, advice,
		r->o.is_first ? ". " ROOM_NO_REJOIN : "");
	if (r->obstacle.code)
		err_wrap(&r->failure, -ETIMEDOUT, "%s", r->obstacle.msg);
	free(advice);
	free(needs);
}

/* ---- the hub ---- */

struct room_seat {
	enum {
		SEAT_FREE,
		SEAT_AWAITS_NONCE,
		SEAT_GREETED,
		SEAT_ADMITTED
	} state;
	unsigned member;
	bool has_displaced; /* another connection with this number */
	struct room_peer peer;
};

struct room_lobby {
	struct room *room;
	struct room_seat *seats;
	unsigned n, next, missing;
};

static void lobby_vacate(struct room_lobby *l, struct room_seat *s)
{
	if (s->state != SEAT_FREE)
		link_close(&s->peer.link);
	l->missing += s->state == SEAT_ADMITTED;
	*s = (struct room_seat){ .state = SEAT_FREE };
}

static void lobby_greet(const struct room *r, struct room_seat *s)
{
	link_send(&s->peer.link, "greeting", r->peers[r->self].host);
	s->state = SEAT_GREETED;
}

/* The seats that no member has are reused in turn. */
static bool lobby_accept(struct room_lobby *l, int listener)
{
	const int fd =
		accept4(listener, NULL, NULL, SOCK_CLOEXEC | SOCK_NONBLOCK);
	struct room *r = l->room;
	struct room_seat *s;

	if (fd < 0 && errno == EMFILE)
		room_fail(r, r->self,
			  "too many open files; raise `ulimit -Hn`");
	if (fd < 0)
		return false;
	for (unsigned i = 0; i < l->n && l->seats[l->next].state != SEAT_FREE;
	     i++)
		l->next = (l->next + 1) % l->n;
	do {
		s = &l->seats[l->next];
		l->next = (l->next + 1) % l->n;
	} while (s->state == SEAT_ADMITTED);
	lobby_vacate(l, s);
	s->peer.link.fd = fd;
	if (room_has_point(r)) {
		link_send_nonce(&s->peer.link);
		s->state = SEAT_AWAITS_NONCE;
	} else {
		memcpy(s->peer.link.key, r->key, sizeof(r->key));
		lobby_greet(l->room, s);
	}
	return true;
}

/* A host that has crashed leaves its connection open, so a second task with its
 * number displaces it.  If the first is alive after all, it comes back. */
static int lobby_admit(struct room_lobby *l, struct room_seat *s,
		       const char *hello)
{
	struct room_seat *rival = NULL;
	struct room *r = l->room;

	if (sscanf(hello, "%u %64s", &s->member, s->peer.host) < 1 ||
	    (s->member >= r->size && s->member != UNNUMBERED))
		return -EPROTO;
	for (unsigned i = 0; i < l->n && s->member != UNNUMBERED; i++)
		if (l->seats[i].state == SEAT_ADMITTED &&
		    l->seats[i].member == s->member)
			rival = &l->seats[i];
	if (s->member == r->self ||
	    (rival && (rival->has_displaced || !r->o.allows_restarts))) {
		err_set(&r->failure, -EIO,
			"%s %u (%s): two tasks have this rank; give each task "
			"its own --rank, and each job its own --job",
			r->o.member, s->member, s->peer.host);
		room_send(r, &s->peer.link, s->member, NULL, r->failure.msg);
		return -EEXIST;
	}
	if (rival)
		lobby_vacate(l, rival);
	link_set_timeout(&s->peer.link, r->o.job.timeout_ms);
	s->has_displaced = rival;
	s->state = SEAT_ADMITTED;
	s->peer.received = 1;
	s->peer.standing = ROOM_NEEDED;
	l->missing--;
	return 0;
}

/* An admitted member sends nothing, so its input means that it has left. */
static void lobby_read(struct room_lobby *l, struct room_seat *s)
{
	char line[LINK_TEXT_MAX];
	int rv = -ECONNRESET;

	if (s->state == SEAT_AWAITS_NONCE) {
		rv = link_derive_key(&s->peer.link, l->room->key, true);
		if (!rv)
			lobby_greet(l->room, s);
	} else if (s->state == SEAT_GREETED) {
		rv = link_receive(&s->peer.link, "hello", line);
		if (!rv)
			rv = lobby_admit(l, s, line);
	}
	if (rv && rv != -EAGAIN)
		lobby_vacate(l, s);
}

/* Without restarts, the next round reports a member that has left. */
static int lobby_polled_fd(const struct room_lobby *l,
			   const struct room_seat *s)
{
	if (s->state == SEAT_FREE ||
	    (s->state == SEAT_ADMITTED && !l->room->o.allows_restarts))
		return -1;
	return s->peer.link.fd;
}

/* Moves the members into the room.  Those without a number fill the gaps. */
static void lobby_close(struct room_lobby *l)
{
	struct room *r = l->room;
	unsigned gap = 0;

	for (struct room_seat *s = l->seats; s < l->seats + l->n; s++)
		if (s->state != SEAT_ADMITTED)
			lobby_vacate(l, s);
		else if (s->member != UNNUMBERED)
			r->peers[s->member] = s->peer;
	for (struct room_seat *s = l->seats; s < l->seats + l->n; s++) {
		if (s->member != UNNUMBERED)
			continue;
		while (gap == r->self || r->peers[gap].link.fd >= 0)
			gap++;
		assert(gap < r->size);
		r->peers[gap] = s->peer;
	}
	secret_wipe(l->seats, l->n * sizeof(*l->seats));
	free(l->seats);
}

static void room_await_members(struct room *r, int listener)
{
	const uint64_t until_ms = clock_now_ms() + r->o.job.timeout_ms;
	const unsigned n = r->size + SPARE_GUESTS;
	struct room_lobby l = { .room = r,
				.seats = mem_array(n, sizeof(*l.seats)),
				.n = n,
				.missing = r->size - 1 };
	struct pollfd *fds = mem_array(n + 1, sizeof(*fds));

	fds[n] = (struct pollfd){ listener, POLLIN, 0 };
	while (l.missing && !r->failure.code && clock_now_ms() < until_ms) {
		for (unsigned i = 0; i < SPARE_GUESTS / 4; i++)
			if (!lobby_accept(&l, listener))
				break;
		for (unsigned i = 0; i < n; i++)
			fds[i] = (struct pollfd){
				lobby_polled_fd(&l, &l.seats[i]), POLLIN, 0
			};
		room_poll(r, fds, n + 1);
		for (unsigned i = 0; i < n && l.missing && !r->failure.code;
		     i++)
			if (fds[i].revents)
				lobby_read(&l, &l.seats[i]);
	}
	lobby_close(&l);
	if (l.missing && !r->failure.code)
		room_time_out(r, 0, l.missing);
	free(fds);
}

static int room_publish(struct room *r, const char *file, int port)
{
	char key[LINK_KEY_TEXT], ips[512], line[LINK_TEXT_MAX];
	char *fresh = mem_printf("%s.XXXXXX", file);
	const int fd = mkostemp(fresh, O_CLOEXEC);
	int rv = fd < 0 ? -errno : 0;

	secret_random(r->key, sizeof(r->key));
	link_key_format(r->key, key);
	link_own_addresses(ips, sizeof(ips));
	snprintf(line, sizeof(line), "%s %u %d %s %s\n", key, r->size, port,
		 ips, r->peers[r->self].host);
	if (!rv)
		rv = io_write(fd, line, strlen(line));
	if (fd >= 0 && close(fd) < 0 && !rv)
		rv = -errno;
	if (!rv && rename(fresh, file) < 0)
		rv = -errno;
	if (rv) {
		unlink(fresh);
		err_set(&r->failure, rv,
			"%s: %s; give another shared directory with "
			"--meeting-dir",
			file, err_text(rv));
	}
	free(fresh);
	return rv;
}

static void room_host(struct room *r, int listener, int port)
{
	/* poll(2) refuses more entries than the limit, even unused ones. */
	const unsigned needed = r->size + 2 * SPARE_GUESTS;
	char *file = r->dir ? mem_printf("%s/%s", r->dir, r->name) : NULL;

	if (getrlimit(RLIMIT_NOFILE, &r->files) == 0)
		setrlimit(RLIMIT_NOFILE, &(struct rlimit){ r->files.rlim_max,
							   r->files.rlim_max });
	if (r->files.rlim_max < needed) {
		err_set(&r->failure, -EMFILE,
			"%u %ss need %u open files; raise `ulimit -Hn`",
			r->size, r->o.member, needed);
	} else if (!file) {
		room_await_members(r, listener);
	} else if (room_publish(r, file, port) == 0) {
		room_await_members(r, listener);
		unlink(file);
	}
	free(file);
}

/* Returns false if the port is in use.  Another job frees it once it has met.
 */
static bool room_try_hosting(struct room *r)
{
	int port =
		room_has_point(r) ? r->o.job.point.port : r->o.job.ports.worker;
	const int listener = link_listen(&port, (int)r->size + SPARE_GUESTS);

	if (listener < 0) {
		err_set(listener == -EADDRINUSE ? &r->obstacle : &r->failure,
			listener, "this node cannot listen on port %d: %s%s",
			port, err_text(listener),
			room_is_at_meet(r)
				? "; choose another with --meet HOST:PORT"
			: r->o.job.ports.worker ? "; " LINK_PORT_ADVICE
						: "");
		return listener != -EADDRINUSE;
	}
	r->obstacle.code = 0;
	r->peers[r->o.hub] = r->peers[r->self];
	r->self = r->o.hub;
	room_host(r, listener, port);
	close(listener);
	return true;
}

/* ---- the other members ---- */

struct room_invitation {
	unsigned size;
	int port;
	char ips[512];
};

/* Opening the directory makes NFS revalidate its cached names. */
static bool room_read_invitation(struct room *r, struct room_invitation *out)
{
	const int dir = open(r->dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	char line[LINK_TEXT_MAX] = "", key[LINK_KEY_TEXT];
	struct stat st;
	bool found;
	int fd;

	if (dir < 0)
		return false;
	fd = openat(dir, r->name,
		    O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
	close(dir);
	if (fd < 0)
		return false;
	found = fstat(fd, &st) == 0 && st.st_uid == geteuid() &&
		io_read_at(fd, line, sizeof(line) - 1, 0) > 0;
	close(fd);
	return found &&
	       sscanf(line, "%64s %u %d %511s %64s", key, &out->size,
		      &out->port, out->ips, r->peers[r->o.hub].host) >= 4 &&
	       link_key_parse(r->key, key);
}

static bool room_find_hub(struct room *r, struct room_invitation *out)
{
	const struct meeting_point *p = &r->o.job.point;
	const char *why;

	if (!room_has_point(r))
		return room_read_invitation(r, out);
	out->size = r->size;
	out->port = p->port;
	why = point_resolve(p, out->ips, sizeof(out->ips));
	if (why)
		err_set(&r->obstacle, -ENOENT, "%s does not resolve (%s)",
			p->hosts, why);
	return !why;
}

static bool room_await_hub(struct room *r, short event, uint64_t until_ms)
{
	struct pollfd p = { r->peers[r->o.hub].link.fd, event, 0 };

	while (p.fd >= 0 && clock_now_ms() < until_ms && room_poll(r, &p, 1))
		if (p.revents)
			return true;
	return false;
}

/* Only the greeting proves that an address leads to the hub. */
static int room_await_greeting(struct room *r, uint64_t until_ms)
{
	struct meeting_link *l = &r->peers[r->o.hub].link;
	char line[LINK_TEXT_MAX];
	int rv = -EAGAIN;

	if (room_has_point(r)) {
		if (room_await_hub(r, POLLOUT, until_ms))
			link_send_nonce(l);
		while (rv == -EAGAIN && room_await_hub(r, POLLIN, until_ms))
			rv = link_derive_key(l, r->key, false);
		if (rv)
			return rv;
	} else {
		memcpy(l->key, r->key, sizeof(r->key));
	}
	do
		rv = link_receive(l, "greeting", line);
	while (rv == -EAGAIN && room_await_hub(r, POLLIN, until_ms));
	if (!rv && *line)
		snprintf(r->peers[r->o.hub].host, sizeof(r->peers->host),
			 "%.64s", line);
	return rv;
}

static bool room_dial(struct room *r, const struct room_invitation *to,
		      uint64_t limit_ms)
{
	struct meeting_link *l = &r->peers[r->o.hub].link;
	const char *ips = to->ips;
	char *ip;
	int rv;

	while (!r->failure.code && (ip = address_list_next(&ips))) {
		link_connect(l, ip, to->port);
		rv = room_await_greeting(r, clock_now_ms() + limit_ms);
		if (!rv) {
			free(r->hub_ip);
			r->hub_ip = ip;
			r->obstacle.code = 0;
			return true;
		}
		if (rv == -EBADMSG && room_has_point(r))
			err_set(&r->obstacle, rv,
				"the job on port %d of %s has another secret, "
				"--job or --size",
				to->port, ip);
		else if (r->obstacle.code != -EBADMSG)
			err_set(&r->obstacle, -ETIMEDOUT,
				"there is no answer on port %d of %s", to->port,
				to->ips);
		link_close(l);
		free(ip);
	}
	return false;
}

/* Returns false if it is worth another attempt. */
static bool room_try_joining(struct room *r, uint64_t limit_ms)
{
	struct room_peer *hub = &r->peers[r->o.hub];
	struct room_invitation to;
	char line[LINK_TEXT_MAX];

	if (!room_find_hub(r, &to))
		return false;
	if (r->o.is_unnumbered && link_has_own_address(to.ips) &&
	    room_try_hosting(r))
		return true;
	if (!room_dial(r, &to, limit_ms))
		return r->failure.code;
	if (to.size != r->size) {
		err_set(&r->failure, -EINVAL,
			"%s %u was started with --size %u, not %u: give all "
			"tasks the same --size",
			r->o.member, r->o.hub, to.size, r->size);
		return true;
	}
	snprintf(line, sizeof(line), "%u %s",
		 r->o.is_unnumbered ? UNNUMBERED : r->self,
		 r->peers[r->self].host);
	link_send(&hub->link, "hello", line);
	room_collect(r, false);
	if (!hub->is_dead || !(r->o.allows_restarts || room_has_point(r)))
		return true;
	/* The hub may be restarting, or may have given our seat away. */
	hub->is_dead = false;
	r->failure.code = 0;
	return false;
}

/* ---- both ---- */

static char *room_default_dir(void)
{
	const char *home = getenv("HOME");
	const struct passwd *user;

	if (!home || !*home) {
		user = getpwuid(geteuid());
		home = user ? user->pw_dir : "";
	}
	return mem_printf("%s/.acached/meet", home);
}

static void room_prepare(struct room *r)
{
	const struct launcher *job = &r->o.job;
	char purpose[160];
	struct err why;

	if (room_has_point(r)) {
		snprintf(purpose, sizeof(purpose), "meeting %u %s", r->size,
			 r->name);
		secret_derive(job->point.secret, purpose, r->key);
		return;
	}
	r->dir = job->meeting_dir ? mem_str(job->meeting_dir)
				  : room_default_dir();
	if (process_make_dir(r->dir, 0700, &why))
		err_set(&r->failure, why.code,
			"%s; give a directory that all nodes share with "
			"--meeting-dir",
			why.msg);
}

void room_arrive(struct room *r)
{
	const uint64_t began_ms = clock_now_ms();

	room_prepare(r);
	while (!r->failure.code) {
		const uint64_t waited_ms = clock_now_ms() - began_ms;
		/* Large or late jobs poll the file or name server less often.
		 */
		const uint64_t pauses =
			1 + r->size / 256 + MIN(waited_ms / 5000, 9);

		if (room_is_hub(r)
			    ? room_try_hosting(r)
			    : room_try_joining(
				      r, DIAL_MS + MIN(waited_ms / 4, 3000)))
			return;
		if (waited_ms >= r->o.job.timeout_ms && room_is_hub(r))
			r->failure = r->obstacle;
		else if (waited_ms >= r->o.job.timeout_ms)
			room_time_out(r, r->o.hub, 1);
		for (unsigned i = 0; i < pauses && !r->failure.code; i++)
			room_poll(r, NULL, 0);
	}
}
