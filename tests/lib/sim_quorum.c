/* Starts, elects and reconfigures simulated masters; see sim_quorum.h. */

#include "lib/sim_quorum.h"

#include <assert.h>

#include "lib/sim.h"
#include "master/state/state.h"

#define ELECT_MS    3000
#define CATCH_UP_MS 5000

unsigned sim_quorum_leader(const struct sim_quorum *q)
{
	unsigned i, found = q->n;

	for (i = 0; i < q->n; i++)
		if (q->at[i].loop && q->at[i].master->term) {
			assert(found == q->n);
			found = i;
		}
	return found;
}

unsigned sim_quorum_elect(struct sim_quorum *q)
{
	unsigned i;

	for (i = 0; i < ELECT_MS && sim_quorum_leader(q) == q->n; i++)
		sim_run(q->loop, 1);
	assert(sim_quorum_leader(q) < q->n);
	return sim_quorum_leader(q);
}

void sim_quorum_start(struct sim_quorum *q, unsigned i)
{
	sim_master_start(&q->at[i]);
}

struct member_change {
	struct journal_change change;
	int calls, code;
};

static void on_changed(struct journal_change *c, int code)
{
	struct member_change *a = container_of(c, struct member_change, change);

	a->calls++;
	a->code = code;
}

int sim_quorum_change(struct sim_quorum *q, unsigned i, bool there)
{
	struct member_change a = { .change = { .id = i + 1,
					       .done = on_changed } };
	unsigned ms;

	a.change.address = there ? sim_address(i + 1) : NULL;
	journal_change(q->at[sim_quorum_leader(q)].master->journal, &a.change);
	for (ms = 0; ms < CATCH_UP_MS && !a.calls; ms++)
		sim_run(q->loop, 1);
	assert(a.calls == 1);
	return a.code;
}

unsigned sim_quorum_voters(const struct sim_quorum *q, unsigned by)
{
	struct journal_member m;
	unsigned i, n = 0;

	for (i = 0; journal_member(q->at[by].master->journal, i, &m); i++)
		n += m.votes;
	return n;
}

void sim_quorum_init(struct sim_quorum *q, unsigned n, struct loop *loop,
		     struct sim_net *net, const uint8_t key[32])
{
	struct sim_master *s;
	unsigned i, ms;

	*q = (struct sim_quorum){ .loop = loop, .net = net, .n = n };
	for (i = 0; i < n; i++) {
		s = &q->at[i];
		s->net = net;
		s->near = loop;
		s->key = key;
		s->member = i + 1;
		s->joins = i > 0;
		s->checkpoint_bytes = 4096;
		sim_master_init(s);
	}
	sim_quorum_start(q, 0);
	sim_quorum_elect(q);
	for (i = 1; i < n; i++) {
		sim_quorum_start(q, i);
		assert(sim_quorum_change(q, i, true) == 0);
	}
	for (ms = 0; ms < CATCH_UP_MS && sim_quorum_voters(q, 0) < n; ms++)
		sim_run(loop, 1);
	assert(sim_quorum_voters(q, 0) == n);
	sim_run(loop, 200);
}

void sim_quorum_close(struct sim_quorum *q)
{
	unsigned i;

	for (i = 0; i < q->n; i++) {
		if (q->at[i].loop)
			sim_master_stop(&q->at[i]);
		sim_master_close(&q->at[i]);
	}
}
