/*
 * Implements meeting_room.h.
 *
 * The arrival is round 0 (room_arrival.c).  The texts of a round begin with the
 * sender's standing, or with '-' for a failure.  The hub answers every round
 * once, possibly before a slow member has sent its text, and then skips that
 * text.
 */
#include "cli/run/meeting/meeting_room.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/mem.h"
#include "cli/run/meeting/room_private.h"
#include "launch/supervisor.h"
#include "runtime/network/this_host.h"
#include "runtime/secrets/crypto.h"
#include "runtime/system/clock.h"

enum {
	POLL_MS = 100,
	/* Between rounds, an outage of the network must not end the job. */
	IDLE_TIMEOUT_MS = 24 * 3600 * 1000,
};

/* ---- messages ---- */

void room_fail(struct room *r, unsigned member, const char *why)
{
	if (r->size == 1)
		err_set(&r->failure, -EIO, "%s", why);
	else if (!r->failure.code)
		err_set(&r->failure, -EIO, "%s %u (%s): %s", r->o.member,
			member, r->peers[member].host, why);
}

/* A link with its own key needs only the direction, so its member need not know
 * its number. */
static void room_context(const struct room *r, unsigned from, unsigned to,
			 unsigned round, char context[48])
{
	if (room_has_point(r))
		snprintf(context, 48, "%d %u", from == r->o.hub, round);
	else
		snprintf(context, 48, "%u %u %u", from, to, round);
}

void room_send(struct room *r, struct meeting_link *link, unsigned to,
	       const char *text, const char *failure)
{
	char context[48], line[LINK_TEXT_MAX];

	room_context(r, r->self, to, r->round, context);
	snprintf(line, sizeof(line), "%c%s",
		 failure ? '-' : (char)r->peers[r->self].standing,
		 failure ? failure : text);
	link_send(link, context, line);
}

static void room_set_text(struct room *r, unsigned member, const char *text)
{
	free(r->texts[member]);
	r->texts[member] = mem_str(text);
}

static void room_note_death(struct room *r, unsigned member)
{
	static const char why[] =
		"its acached process has exited, or its host is unreachable";
	struct room_peer *p = &r->peers[member];
	const bool both_read = p->standing == ROOM_READER &&
			       r->peers[r->self].standing == ROOM_READER;

	if (!both_read && p->standing != ROOM_FINISHED) {
		room_fail(r, member, why);
	} else if (!p->is_dead && r->o.warn) {
		char *text =
			mem_printf("%s %u (%s): %s, but %s", r->o.member,
				   member, p->host, why,
				   both_read ? "all storages are read-only"
					     : "its commands had succeeded");

		r->o.warn(r->o.owner, text);
		free(text);
	}
	p->is_dead = true;
}

static void room_receive(struct room *r, unsigned from)
{
	struct room_peer *p = &r->peers[from];
	char context[48], line[LINK_TEXT_MAX];
	int rv;

	room_context(r, from, r->self, p->received, context);
	rv = link_receive(&p->link, context, line);
	if (rv && rv != -EAGAIN)
		room_note_death(r, from);
	if (rv || p->received++ != r->round)
		return;
	p->standing =
		line[0] == '-' ? ROOM_NEEDED : (enum room_standing)line[0];
	if (line[0] != '-')
		room_set_text(r, from, line + 1);
	else if (from == r->o.hub)
		err_set(&r->failure, -EIO, "%s", line + 1);
	else
		room_fail(r, from, line + 1);
}

static void room_say_waiting(struct room *r)
{
	char *advice = room_advice(r);
	char *text = mem_printf(
		"waiting up to %" PRIu64 " s until all %u %ss of this job have "
		"started `acached run`; to run it alone, give --size 1%s%s. "
		"%s%s",
		r->o.job.timeout_ms / 1000, r->size, r->o.member,
		r->obstacle.code ? ". So far, " : "",
		r->obstacle.code ? r->obstacle.msg : "", advice,
		r->o.is_first ? ". " ROOM_NO_REJOIN
				", and waits for the next meeting. If the "
				"tasks of a node are in separate containers, "
				"start acached outside them"
			      : "");

	r->notice_ms = 0;
	r->o.warn(r->o.owner, text);
	free(text);
	free(advice);
}

bool room_poll(struct room *r, struct pollfd *fds, size_t n)
{
	poll(fds, n, POLL_MS);
	if (!r->round && r->notice_ms && clock_now_ms() >= r->notice_ms)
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

void room_collect(struct room *r, bool patient)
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
			room_send(r, &r->peers[i].link, i, r->texts[i],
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
		room_send(r, &r->peers[r->o.hub].link, r->o.hub, text,
			  round->failure);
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

/* ---- the room ---- */

int room_open(struct room **out, const struct room_options *o, struct err *err)
{
	struct room *r = *out = mem_alloc(sizeof(*r));
	char host[THIS_HOST_SIZE];
	int rv;

	r->o = *o;
	assert(!o->is_unnumbered || (room_has_point(r) && !o->hub));
	r->self = o->is_unnumbered ? 1 : o->job.node;
	r->size = o->job.nodes;
	r->notice_ms = o->warn ? clock_now_ms() + ROOM_NOTICE_MS : 0;
	r->peers = mem_array(r->size, sizeof(*r->peers));
	r->texts = mem_array(r->size, sizeof(*r->texts));
	for (unsigned i = 0; i < r->size; i++) {
		r->peers[i].link.fd = -1;
		r->peers[i].standing = ROOM_NEEDED;
		room_set_text(r, i, "");
	}
	if (r->size == 1)
		return 0;
	this_host_name(NULL, host);
	snprintf(r->peers[r->self].host, sizeof(r->peers->host), "%.64s", host);
	r->name = mem_printf("%s.%s%u", o->job.job, o->member, o->hub);
	rv = crypto_check(CRYPTO_SECRETS, err);
	if (rv)
		return rv;
	room_arrive(r);
	return room_end_round(r, err);
}

void room_set_standing(struct room *r, enum room_standing standing)
{
	assert(standing != ROOM_FINISHED || !room_is_hub(r));
	r->peers[r->self].standing = standing;
}

bool room_is_hub(const struct room *r)
{
	return r->self == r->o.hub;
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
	secret_wipe(r->peers, r->size * sizeof(*r->peers));
	free(r->peers);
	free(r->texts);
	free(r->hub_ip);
	free(r->name);
	free(r->dir);
	secret_wipe(r, sizeof(*r));
	free(r);
}
