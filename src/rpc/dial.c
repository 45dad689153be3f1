/*
 * Races connections to the addresses of one server (dial.h).
 *
 * dial_step() runs after each event: a timer, an answer of the resolver or a
 * failed attempt.  It starts the next attempt if that is due, and decides
 * whether to give up.
 *
 * A server may advertise several addresses, and each name may have several IP
 * addresses.  The client starts a connection to each in turn, 100 ms apart, and
 * keeps the first that opens.  An IP address that has not led to a complete
 * handshake is tried last for a minute, unless it refused the connection.
 *
 * Names are resolved for each connection, on threads that do nothing else.  If
 * the resolver fails or takes over 100 ms, the last answer is used.
 */

#include "rpc/dial.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/crc32c.h"
#include "base/mem.h"
#include "rpc/socket.h"
#include "runtime/loop/watch.h"
#include "runtime/network/address.h"

#define STAGGER_MS 100 /* between attempts, and the wait for a fresh answer */
/* After one candidate has refused, the others get this long.  That is enough
 * for one retransmitted SYN. */
#define STRAGGLER_MS 1500
/* An address that has not answered for this long is also tried from a new port.
 * A load balancer sends all retransmissions of a SYN to the same server, which
 * may be gone. */
#define REDIAL_MS    1200
#define RESOLVE_MS   8000  /* for a first answer; less than the handshake's */
#define FAILURE_MS   60000 /* how long a failure is remembered */
#define FAILURES_MAX 16384
#define TARGETS_MAX  32
#define ATTEMPTS_MAX 32

/* One item of the list. */
struct dial_target {
	struct dial *dial;
	struct address address;
	struct resolver_wait wait;
	uint64_t asked_ms; /* when its name was first needed; 0: not yet */
};

struct dial_attempt {
	struct dial *dial;
	struct dial_result to;
	int fd; /* -1: it has failed */
	uint64_t begun_ms;
	struct watch *watch;
};

struct dial {
	struct dialer *dialer;
	char *addresses;
	struct dial_target *targets;
	unsigned n_targets;
	struct dial_attempt attempts[ATTEMPTS_MAX];
	unsigned n_attempts, n_connecting;
	uint64_t last_ms; /* start of the last attempt, or else of the dial */
	uint64_t next_ms; /* earliest start of the next attempt */
	int code;         /* the most telling failure so far */
	struct timer timer;
	dial_done_fn done;
	void *owner;
};

/* The result of a search for the next candidate. */
struct dial_choice {
	struct dial_result to;
	bool found;
	uint64_t failed_ms; /* its last failure; 0: none */
	bool resolving;     /* a lookup may bring more candidates */
};

/* ---- recent failures ---- */

static uint64_t dialer_key(const char *addresses, const union ip_address *ip)
{
	return (uint64_t)crc32c(0, addresses, strlen(addresses)) << 32 |
	       crc32c(0, ip, sizeof(*ip));
}

void dialer_note_failure(struct dialer *d, const char *addresses,
			 const union ip_address *remote)
{
	struct map *failures = &d->failures;

	if (failures->used >= FAILURES_MAX) {
		map_close(failures);
		map_init(failures);
	}
	map_put(failures, dialer_key(addresses, remote),
		(void *)(uintptr_t)(loop_now_ms(d->loop) | 1));
}

static uint64_t dial_failed_ms(const struct dial *d, const union ip_address *ip)
{
	const uint64_t at_ms = (uintptr_t)map_get(&d->dialer->failures,
						  dialer_key(d->addresses, ip));

	return at_ms + FAILURE_MS > loop_now_ms(d->dialer->loop) ? at_ms : 0;
}

void dialer_forget_failure(struct dialer *d, const char *addresses,
			   const union ip_address *remote)
{
	map_remove(&d->failures, dialer_key(addresses, remote));
}

/* ---- choosing a candidate ---- */

/* Whether the attempt makes another one to its address pointless. */
static bool dial_attempt_suffices(const struct dial_attempt *a)
{
	return a->fd < 0 || a->dial->code == -ECONNREFUSED ||
	       loop_now_ms(a->dial->dialer->loop) < a->begun_ms + REDIAL_MS;
}

static void dial_consider(const struct dial *d, const struct dial_target *t,
			  union ip_address ip, struct dial_choice *c)
{
	const struct dial_attempt *a;
	uint64_t failed_ms;

	socket_set_port(&ip, t->address.port);
	failed_ms = dial_failed_ms(d, &ip);
	for (a = d->attempts; a < d->attempts + d->n_attempts; a++) {
		if (!ip_address_equal(&a->to.remote, &ip))
			continue;
		if (dial_attempt_suffices(a))
			return;
		failed_ms = a->begun_ms; /* Untried addresses come first. */
	}
	if (d->n_attempts == ATTEMPTS_MAX ||
	    (c->found && failed_ms >= c->failed_ms))
		return;
	c->to = (struct dial_result){ ip, !t->address.numeric };
	c->found = true;
	c->failed_ms = failed_ms;
}

/* Chooses the first untried candidate that has not failed recently, or else the
 * one whose failure is oldest.  A name is resolved only if no earlier item
 * offers a good candidate. */
static struct dial_choice dial_choose(struct dial *d, uint64_t now_ms)
{
	const struct resolver_answer *answer;
	struct resolver_answer literal;
	struct dial_choice c = { 0 };
	struct dial_target *t;

	for (t = d->targets; t < d->targets + d->n_targets; t++) {
		if (t->address.numeric) {
			resolver_query(t->address.host, &literal);
			answer = &literal;
		} else {
			answer = resolver_lookup(d->dialer->resolver,
						 t->address.host, &t->wait);
			t->asked_ms = t->asked_ms ? t->asked_ms : now_ms;
		}
		if (answer->pending && now_ms - t->asked_ms < STAGGER_MS)
			return (struct dial_choice){ .resolving = true };
		c.resolving |= answer->pending;
		for (unsigned i = 0; i < answer->n; i++)
			dial_consider(d, t, answer->at[i], &c);
		if (c.found && !c.failed_ms)
			break;
	}
	return c;
}

/* ---- attempts ---- */

static void dial_step(struct dial *d);

static void dial_finish(struct dial *d, int fd, struct dial_result result)
{
	const dial_done_fn done = d->done;
	void *owner = d->owner;

	dial_cancel(d);
	done(owner, fd, &result);
}

/* A refusal delays nothing, so the candidate keeps its place.  Otherwise a
 * restart of the server could move its clients to a slower network. */
static void dial_attempt_failed(const struct dial_attempt *a, int code)
{
	struct dial *d = a->dial;

	if (code == -ECONNREFUSED)
		dialer_forget_failure(d->dialer, d->addresses, &a->to.remote);
	else
		dialer_note_failure(d->dialer, d->addresses, &a->to.remote);
	if (d->code != -ECONNREFUSED)
		d->code = code;
	d->next_ms = 0;
}

static void dial_on_connected(void *owner, int fd, unsigned)
{
	struct dial_attempt *a = owner;
	struct dial *d = a->dial;
	socklen_t len = sizeof(int);
	int error = 0;

	getsockopt(fd, SOL_SOCKET, SO_ERROR, &error, &len);
	watch_free(a->watch);
	a->fd = -1;
	d->n_connecting--;
	if (!error) {
		dial_finish(d, fd, a->to);
		return;
	}
	close(fd);
	dial_attempt_failed(a, -error);
	dial_step(d);
}

/* A third attempt to an address replaces the second.  The first keeps running,
 * in case the network is only slow. */
static struct dial_attempt *dial_take_slot(struct dial *d,
					   const union ip_address *remote)
{
	struct dial_attempt *a;
	unsigned found = 0;

	for (a = d->attempts; a < d->attempts + d->n_attempts; a++) {
		if (!ip_address_equal(&a->to.remote, remote) || !found++)
			continue;
		watch_free(a->watch);
		close(a->fd);
		d->n_connecting--;
		return a;
	}
	return &d->attempts[d->n_attempts++];
}

static void dial_attempt(struct dial *d, const struct dial_result *to)
{
	struct dial_attempt *a = dial_take_slot(d, &to->remote);
	int rv;

	*a = (struct dial_attempt){ .dial = d, .to = *to };
	a->begun_ms = d->last_ms = loop_now_ms(d->dialer->loop);
	d->next_ms = d->last_ms + STAGGER_MS;
	rv = socket_connect_ip(&to->remote, &a->fd);
	if (rv && rv != -EINPROGRESS) {
		dial_attempt_failed(a, rv);
		return;
	}
	a->watch = watch_new(d->dialer->loop, a->fd, dial_on_connected, a);
	watch_set(a->watch, WATCH_WRITE);
	d->n_connecting++;
}

/* A server that refuses is probably restarting, so a new dial will reach it
 * sooner than the addresses that do not answer at all. */
static bool dial_is_hopeless(const struct dial *d, const struct dial_choice *c,
			     uint64_t now_ms)
{
	const uint64_t waited_ms = now_ms - d->last_ms;

	if (c->found)
		return false;
	if (d->n_connecting)
		return d->code == -ECONNREFUSED && waited_ms >= STRAGGLER_MS;
	return !c->resolving ||
	       waited_ms >= (d->n_attempts ? STRAGGLER_MS : RESOLVE_MS);
}

static void dial_on_timer(struct timer *t)
{
	dial_step(container_of(t, struct dial, timer));
}

static void dial_on_answer(struct resolver_wait *wait)
{
	dial_step(container_of(wait, struct dial_target, wait)->dial);
}

static void dial_step(struct dial *d)
{
	struct loop *loop = d->dialer->loop;
	const uint64_t now_ms = loop_now_ms(loop);
	struct dial_choice c;

	while (now_ms >= d->next_ms) {
		c = dial_choose(d, now_ms);
		if (dial_is_hopeless(d, &c, now_ms)) {
			dial_finish(d, d->code, c.to);
			return;
		}
		if (!c.found)
			break;
		dial_attempt(d, &c.to);
	}
	loop_timer_stop(&d->timer);
	loop_timer_start(loop, &d->timer, STAGGER_MS, dial_on_timer);
}

/* ---- the interface ---- */

/* Parses the next valid HOST:PORT of the list. */
static bool dial_next_address(const char **list, struct address *out)
{
	bool valid = false;
	char *item;

	while (!valid && (item = address_list_next(list))) {
		valid = address_parse(out, item, NULL) == 0 &&
			out->port != ADDRESS_NO_PORT;
		free(item);
	}
	return valid;
}

struct dial *dial_start(struct dialer *dialer, const char *addresses,
			dial_done_fn done, void *owner)
{
	struct dial *d = mem_alloc(sizeof(*d));
	struct address address;

	d->dialer = dialer;
	d->addresses = mem_str(addresses);
	while (d->n_targets < TARGETS_MAX &&
	       dial_next_address(&addresses, &address)) {
		d->targets = mem_resize(d->targets, d->n_targets + 1,
					sizeof(*d->targets));
		d->targets[d->n_targets++] = (struct dial_target){
			.dial = d,
			.address = address,
			.wait.answered = dial_on_answer,
		};
	}
	for (unsigned i = 0; i < d->n_targets; i++)
		list_init(&d->targets[i].wait.link);
	d->last_ms = loop_now_ms(dialer->loop);
	d->code = d->n_targets ? -EADDRNOTAVAIL : -EINVAL;
	d->done = done;
	d->owner = owner;
	loop_timer_start(dialer->loop, &d->timer, 0, dial_on_timer);
	return d;
}

void dial_abandon(const struct dial *d)
{
	for (unsigned i = 0; i < d->n_attempts; i++)
		if (d->attempts[i].fd >= 0)
			close(d->attempts[i].fd);
}

void dial_cancel(struct dial *d)
{
	loop_timer_stop(&d->timer);
	for (unsigned i = 0; i < d->n_attempts; i++) {
		if (d->attempts[i].fd < 0)
			continue;
		watch_free(d->attempts[i].watch);
		dialer_note_failure(d->dialer, d->addresses,
				    &d->attempts[i].to.remote);
	}
	dial_abandon(d);
	for (unsigned i = 0; i < d->n_targets; i++)
		list_remove(&d->targets[i].wait.link);
	free(d->targets);
	free(d->addresses);
	free(d);
}

bool dialer_has_moved(struct dialer *d, const char *addresses, int fd,
		      const struct dial_result *result)
{
	const struct resolver_answer *answer;
	const union ip_address local = socket_local_ip(fd);
	union ip_address remote = result->remote;
	struct address address;
	bool has_others = false;

	if (!socket_is_own_ip(&local))
		return true;
	socket_set_port(&remote, 0);
	while (result->by_name && dial_next_address(&addresses, &address)) {
		if (address.numeric)
			continue;
		answer = resolver_lookup(d->resolver, address.host, NULL);
		for (unsigned i = 0; i < answer->n; i++)
			if (ip_address_equal(&answer->at[i], &remote))
				return false;
		has_others |= answer->n > 0;
	}
	return has_others;
}

void dialer_init(struct dialer *d, struct loop *loop, struct resolver *resolver)
{
	*d = (struct dialer){ .loop = loop, .resolver = resolver };
	map_init(&d->failures);
}

void dialer_close(struct dialer *d)
{
	map_close(&d->failures);
}
