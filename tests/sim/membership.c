/*
 * The client that adds and removes masters and transfers leadership in the
 * quorum simulation (masters.h).
 */

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>

#include "lib/sim.h"
#include "sim/masters.h"

#define WAIT_MS  5000
#define HANG_MS  60000
#define RETRY_MS 200

static void ask(struct changer *c);

static void on_retry(struct timer *t)
{
	ask(container_of(t, struct changer, timer));
}

/* Retries a change until it is known to be done, or is refused. */
static void on_done(struct cluster_call *call, int code, const void *)
{
	struct changer *c = container_of(call, struct changer, call);
	struct slot *slot = &c->sim->slots[c->slot];
	bool over = c->what == HAND_OVER || code == 0;

	trace((uint64_t)code + 1000);
	if (c->what == CHANGE_REMOVE && code == -EBUSY)
		over = true; /* too few would be left */
	else if (c->what == CHANGE_REMOVE && (!code || code == -ENOENT))
		over = slot->retired = true;
	if (!over) {
		loop_timer_start(c->loop, &c->timer, RETRY_MS, on_retry);
		return;
	}
	c->done += code == 0;
	c->what = CHANGE_NOTHING;
}

static void ask(struct changer *c)
{
	const struct sim_master *m = &c->sim->slots[c->slot].master;
	const char *address = sim_address(c->sim->slots[c->slot].place);

	snprintf(c->id, sizeof(c->id), "%016" PRIx64, m->id);
	if (loop_now_ms(c->loop) > c->began_ms + HANG_MS && c->sim->calm)
		fail("master %u: a change does not end: %s", m->member,
		     c->call.err.msg);
	if (c->what == CHANGE_ADD)
		client_run(c->client, &c->call,
			   client_add_master(m->id, address), on_done);
	else if (c->what == CHANGE_REMOVE)
		client_run(c->client, &c->call, client_remove_master(c->id),
			   on_done);
	else
		client_run(c->client, &c->call, client_hand_over(address),
			   on_done);
}

void changer_begin(struct changer *c, enum changer_what what, unsigned slot)
{
	if (c->what != CHANGE_NOTHING)
		return;
	c->what = what;
	c->slot = slot;
	c->began_ms = loop_now_ms(c->loop);
	ask(c);
}

void changer_start(struct changer *c)
{
	c->loop = sim_new_beside(c->sim->near);
	c->client = masters_client(c->sim, c->loop, WAIT_MS);
	list_init(&c->timer.link);
}

void changer_close(struct changer *c)
{
	masters_client_close(c->sim, c->loop, c->client);
}
