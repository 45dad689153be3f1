/*
 * Implements meeting_room.h.
 *
 * The hub greets each connection, and the member replies with its number.  The
 * arrival is round 0.  The texts of a round begin with '+', or with '-' for a
 * failure.  The hub answers every round once, possibly before a slow member has
 * sent its text, and then skips that text.
 */
#include "cli/run/meeting/meeting_room.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/mem.h"
#include "cli/run/meeting/meeting_link.h"
#include "launch/process.h"
#include "launch/supervisor.h"
#include "runtime/network/this_host.h"
#include "runtime/secrets/crypto.h"
#include "runtime/system/io.h"

enum {
	POLL_MS = 100,
	DIAL_MS = 500, /* for one address; it grows with each pass */
	/* Between rounds, an outage of the network must not end the job. */
	IDLE_TIMEOUT_MS = 24 * 3600 * 1000,
	SPARE_GUESTS = 64, /* connections that never name a member */
	NAMED_MAX = 8,     /* missing members in a message */
};

struct room_peer {
	struct meeting_link link;
	unsigned received; /* the number of rounds */
	char host[65];
};

struct room {
	struct room_options o;
	unsigned self, size, round;
	uint64_t notice_ms; /* when to say that it waits; 0: never */
	char *dir, *name;
	uint8_t key[SECRET_KEY_LEN];
	char *hub_ip;
	struct room_peer *peers; /* by member; only the hub uses all */
	char **texts;            /* of this round */
	struct err failure;      /* the first of this round */
	struct rlimit files;     /* to restore, unless zero */
};

/* ---- messages ---- */

static void room_fail(struct room *r, unsigned member, const char *why)
{
	if (r->size == 1)
		err_set(&r->failure, -EIO, "%s", why);
	else if (!r->failure.code)
		err_set(&r->failure, -EIO, "%s %u (%s): %s", r->o.member,
			member, r->peers[member].host, why);
}

static void room_send(struct room *r, unsigned to, const char *text,
		      const char *failure)
{
	char context[48], line[LINK_TEXT_MAX];

	snprintf(context, sizeof(context), "%u %u %u", r->self, to, r->round);
	snprintf(line, sizeof(line), "%c%s", failure ? '-' : '+',
		 failure ? failure : text);
	link_send(&r->peers[to].link, r->key, context, line);
}

static void room_set_text(struct room *r, unsigned member, const char *text)
{
	free(r->texts[member]);
	r->texts[member] = mem_str(text);
}

static void room_receive(struct room *r, unsigned from)
{
	struct room_peer *p = &r->peers[from];
	char context[48], line[LINK_TEXT_MAX];
	int rv;

	snprintf(context, sizeof(context), "%u %u %u", from, r->self,
		 p->received);
	rv = link_receive(&p->link, r->key, context, line);
	if (rv && rv != -EAGAIN)
		room_fail(r, from,
			  "its acached process has exited, or its host is "
			  "unreachable");
	if (rv || p->received++ != r->round)
		return;
	if (line[0] == '+')
		room_set_text(r, from, line + 1);
	else if (from == r->o.hub)
		err_set(&r->failure, -EIO, "%s", line + 1);
	else
		room_fail(r, from, line + 1);
}

static void room_say_waiting(struct room *r)
{
	char *text = mem_printf(
		"waiting up to %" PRIu64 " s until all %u %ss of this job have "
		"started `acached run`; to run it alone, give --size 1",
		r->o.job.timeout_ms / 1000, r->size, r->o.member);

	r->notice_ms = 0;
	r->o.warn(r->o.owner, text);
	free(text);
}

/* Returns false if the wait was cancelled. */
static bool room_poll(struct room *r, struct pollfd *fds, size_t n)
{
	poll(fds, n, POLL_MS);
	if (!r->round && r->notice_ms && supervisor_now_ms() >= r->notice_ms)
		room_say_waiting(r);
	if (!r->o.cancelled || !r->o.cancelled(r->o.owner))
		return true;
	err_set(&r->failure, -ECANCELED,
		"interrupted while waiting for the other %ss", r->o.member);
	for (unsigned i = 0; i < r->size; i++)
		link_close(&r->peers[i].link);
	return false;
}

/* ---- rounds ---- */

/* Waits for the text of each peer: of the hub, or on the hub, of all others. */
static void room_collect(struct room *r, bool patient)
{
	const unsigned first = r->self == r->o.hub ? 0 : r->o.hub;
	const unsigned n = r->self == r->o.hub ? r->size : 1;
	struct pollfd *fds = mem_array(n, sizeof(*fds));
	struct room_peer *peers = r->peers + first;
	bool waiting;

	for (unsigned i = 0; i < n; i++) {
		link_set_timeout(&peers[i].link, r->o.job.timeout_ms);
		fds[i].revents = first + i == r->self ? 0 : POLLIN;
	}
	do {
		waiting = false;
		for (unsigned i = 0; i < n; i++) {
			if (fds[i].revents || link_has_text(&peers[i].link))
				room_receive(r, first + i);
			fds[i] = (struct pollfd){ peers[i].link.fd, POLLIN, 0 };
			waiting |=
				fds[i].fd >= 0 && peers[i].received <= r->round;
		}
	} while (waiting && (patient || !r->failure.code) &&
		 room_poll(r, fds, n));
	for (unsigned i = 0; i < n; i++)
		link_set_timeout(&peers[i].link, IDLE_TIMEOUT_MS);
	free(fds);
}

static int room_end_round(struct room *r, struct err *err)
{
	const int rv = r->failure.code;

	for (unsigned i = 0; r->self == r->o.hub && i < r->size; i++)
		if (r->peers[i].link.fd >= 0)
			room_send(r, i, r->texts[i],
				  rv ? r->failure.msg : NULL);
	r->round++;
	r->failure.code = 0;
	return rv ? err_set(err, rv, "%s", r->failure.msg) : 0;
}

int room_round(struct room *r, struct room_round *round, struct err *err)
{
	const char *text = round->text ? round->text : "";
	const bool is_hub = r->self == r->o.hub;

	for (unsigned i = 0; i < r->size; i++)
		room_set_text(r, i, i == r->self ? text : "");
	if (!is_hub)
		room_send(r, r->o.hub, text, round->failure);
	else if (round->failure)
		room_fail(r, r->self, round->failure);
	room_collect(r, round->patient);
	if (is_hub && round->hub_only && !round->failure)
		r->failure.code = 0;
	if (is_hub && round->decide && (round->patient || !r->failure.code))
		round->decide(round->arg, r->texts, r->size);
	round->answer = r->texts[r->o.hub];
	return room_end_round(r, err);
}

/* ---- the arrival ---- */

static void room_time_out(struct room *r, unsigned first, unsigned missing)
{
	char list[256] = "", host[65];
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
	err_set(&r->failure, -ETIMEDOUT,
		"%s%s did not arrive within %" PRIu64
		" s: check that all %u %ss start `acached run`, share %s "
		"(--meeting-dir) and reach each other, or raise --timeout",
		list, missing > named ? " and others" : "",
		r->o.job.timeout_ms / 1000, r->size, r->o.member, r->dir);
}

/* Returns whether a further member has arrived. */
static bool room_admit(struct room *r, struct meeting_link *guest)
{
	struct room_peer p = { .received = 1 };
	char line[LINK_TEXT_MAX];
	unsigned i;

	if (link_receive(guest, r->key, "hello", line))
		return false;
	if (sscanf(line, "%u %64s", &i, p.host) < 1 || i >= r->size) {
		link_close(guest);
		return false;
	}
	if (i == r->self || r->peers[i].link.fd >= 0) {
		room_fail(r, i,
			  "two tasks have this rank; give each task its own "
			  "--rank, and each job its own --job");
		link_close(guest);
		return false;
	}
	p.link.fd = guest->fd;
	guest->fd = -1;
	r->peers[i] = p;
	return true;
}

static void room_await_members(struct room *r, int listener)
{
	const uint64_t until_ms = supervisor_now_ms() + r->o.job.timeout_ms;
	const unsigned n = r->size + SPARE_GUESTS;
	struct meeting_link *guests = mem_array(n, sizeof(*guests));
	struct pollfd *fds = mem_array(n + 1, sizeof(*fds));
	unsigned missing = r->size - 1, next = 0;
	int fd;

	for (unsigned i = 0; i < n; i++)
		guests[i].fd = fds[i].fd = -1;
	fds[n] = (struct pollfd){ listener, POLLIN, 0 };
	while (missing && !r->failure.code && room_poll(r, fds, n + 1)) {
		while ((fd = accept4(listener, NULL, NULL,
				     SOCK_CLOEXEC | SOCK_NONBLOCK)) >= 0) {
			/* If all places are taken, they are reused in turn. */
			for (unsigned i = 0; i < n && guests[next].fd >= 0; i++)
				next = (next + 1) % n;
			link_close(&guests[next]);
			guests[next] = (struct meeting_link){ .fd = fd };
			link_send(&guests[next], r->key, "greeting", "");
			next = (next + 1) % n;
		}
		if (errno == EMFILE)
			room_fail(r, r->self,
				  "too many open files; raise `ulimit -Hn`");
		for (unsigned i = 0; i < n; i++) {
			missing -= fds[i].revents && room_admit(r, &guests[i]);
			fds[i] = (struct pollfd){ guests[i].fd, POLLIN, 0 };
		}
		if (missing && supervisor_now_ms() >= until_ms)
			room_time_out(r, 0, missing);
	}
	for (unsigned i = 0; i < n; i++)
		link_close(&guests[i]);
	free(guests);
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

static void room_host(struct room *r)
{
	/* poll(2) refuses more entries than the limit, even unused ones. */
	const unsigned needed = r->size + 2 * SPARE_GUESTS;
	struct address bound;
	const int listener = link_bind(&bound, &r->failure);
	char *file;

	if (listener < 0)
		return;
	if (getrlimit(RLIMIT_NOFILE, &r->files) == 0)
		setrlimit(RLIMIT_NOFILE, &(struct rlimit){ r->files.rlim_max,
							   r->files.rlim_max });
	file = mem_printf("%s/%s", r->dir, r->name);
	if (r->files.rlim_max < needed) {
		err_set(&r->failure, -EMFILE,
			"%u %ss need %u open files; raise `ulimit -Hn`",
			r->size, r->o.member, needed);
	} else if (listen(listener, (int)r->size + SPARE_GUESTS) < 0) {
		err_set(&r->failure, -errno, "cannot listen on a port: %m");
	} else if (room_publish(r, file, bound.port) == 0) {
		room_await_members(r, listener);
		unlink(file);
	}
	close(listener);
	free(file);
}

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

/* Only the greeting proves that an address leads to the hub. */
static void room_dial(struct room *r, const struct room_invitation *to,
		      uint64_t limit_ms)
{
	struct meeting_link *l = &r->peers[r->o.hub].link;
	const char *ips = to->ips;
	char line[LINK_TEXT_MAX], *ip;
	int rv;

	while (!r->failure.code && (ip = address_list_next(&ips))) {
		const uint64_t until_ms = supervisor_now_ms() + limit_ms;

		link_connect(l, ip, to->port);
		do
			rv = link_receive(l, r->key, "greeting", line);
		while (rv == -EAGAIN && supervisor_now_ms() < until_ms &&
		       room_poll(r, &(struct pollfd){ l->fd, POLLIN, 0 }, 1));
		if (!rv) {
			r->hub_ip = ip;
			return;
		}
		link_close(l);
		free(ip);
	}
}

static void room_join(struct room *r)
{
	const uint64_t began_ms = supervisor_now_ms();
	struct room_invitation to = { 0 };
	char line[LINK_TEXT_MAX];

	while (!r->failure.code) {
		const uint64_t waited_ms = supervisor_now_ms() - began_ms;

		if (room_read_invitation(r, &to))
			room_dial(r, &to, DIAL_MS + MIN(waited_ms / 4, 3000));
		if (r->hub_ip)
			break;
		if (waited_ms >= r->o.job.timeout_ms)
			room_time_out(r, r->o.hub, 1);
		/* Large jobs poll the file server less often. */
		for (unsigned i = 0; i <= r->size / 256 && !r->failure.code;
		     i++)
			room_poll(r, NULL, 0);
	}
	if (r->failure.code == -ETIMEDOUT && to.port)
		err_wrap(&r->failure, -ETIMEDOUT, "no answer on port %d of %s",
			 to.port, to.ips);
	if (r->hub_ip && to.size != r->size)
		err_set(&r->failure, -EINVAL,
			"%s %u was started with --size %u, not %u: give all "
			"tasks the same --size",
			r->o.member, r->o.hub, to.size, r->size);
	if (r->failure.code)
		return;
	snprintf(line, sizeof(line), "%u %s", r->self, r->peers[r->self].host);
	link_send(&r->peers[r->o.hub].link, r->key, "hello", line);
	room_collect(r, false);
}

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

int room_open(struct room **out, const struct room_options *o, struct err *err)
{
	struct room *r = *out = mem_alloc(sizeof(*r));
	char host[THIS_HOST_SIZE];
	struct err why;
	int rv;

	r->o = *o;
	r->self = o->job.node;
	r->size = o->job.nodes;
	r->notice_ms = o->warn ? supervisor_now_ms() + ROOM_NOTICE_MS : 0;
	r->peers = mem_array(r->size, sizeof(*r->peers));
	r->texts = mem_array(r->size, sizeof(*r->texts));
	for (unsigned i = 0; i < r->size; i++) {
		r->peers[i].link.fd = -1;
		room_set_text(r, i, "");
	}
	if (r->size == 1)
		return 0;
	this_host_name(NULL, host);
	snprintf(r->peers[r->self].host, sizeof(r->peers->host), "%.64s", host);
	r->name = mem_printf("%s.%s%u", o->job.job, o->member, o->hub);
	r->dir = o->job.meeting_dir ? mem_str(o->job.meeting_dir)
				    : room_default_dir();
	rv = crypto_check(CRYPTO_SECRETS, err);
	if (rv)
		return rv;
	if (process_make_dir(r->dir, 0700, &why))
		return err_set(err, why.code,
			       "%s; give a directory that all nodes share with "
			       "--meeting-dir",
			       why.msg);
	if (r->self == o->hub)
		room_host(r);
	else
		room_join(r);
	return room_end_round(r, err);
}

int room_begin_watch(struct room *r, struct room_watch **out,
		     const char *state_dir, struct err *err)
{
	struct meeting_link **links =
		mem_array(r->size, sizeof(struct meeting_link *));
	unsigned n = 0;

	for (unsigned i = 0; i < r->size; i++)
		if (i != r->self && (r->self == r->o.hub || i == r->o.hub))
			links[n++] = &r->peers[i].link;
	return room_watch_start(out, links, n, state_dir, err);
}

const char *room_hub_host(const struct room *r)
{
	return r->peers[r->o.hub].host;
}

const char *room_hub_ip(const struct room *r)
{
	return r->hub_ip;
}

void room_close(struct room *r)
{
	for (unsigned i = 0; i < r->size; i++) {
		link_close(&r->peers[i].link);
		free(r->texts[i]);
	}
	if (r->files.rlim_max)
		setrlimit(RLIMIT_NOFILE, &r->files);
	free(r->peers);
	free(r->texts);
	free(r->hub_ip);
	free(r->name);
	free(r->dir);
	secret_wipe(r->key, sizeof(r->key));
	free(r);
}
