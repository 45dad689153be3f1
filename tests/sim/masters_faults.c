/*
 * Injects random faults into the quorum simulation (masters.h): partitions,
 * lost messages, slow and failing disks, slow calls, pauses, crashes, new
 * addresses and membership changes.
 */

#include <inttypes.h>

#include "lib/sim.h"
#include "sim/call_cost.h"
#include "sim/masters.h"

#define LOG_MODULE "sim"
#include "runtime/report/log.h"

/* Logs a fault, to help with replaying a seed. */
static void log_fault(const struct masters_sim *sim, const char *what,
		      unsigned which)
{
	log_info("fault", "at_ms=%" PRIu64 " what=\"%s\" master=%u",
		 loop_now_ms(sim->near), what, which + 1);
}

static unsigned some_master(struct masters_sim *sim)
{
	const unsigned leader = masters_leader(sim);

	return leader < SLOTS && random_once_in(2)
		       ? leader
		       : (unsigned)random_below(sim->n);
}

static void randomize_network(struct masters_sim *sim)
{
	struct sim_net_faults f = { .min_ms = 0, .max_ms = 2 };

	if (random_once_in(2))
		f.max_ms = (unsigned)random_below(80);
	if (random_once_in(3))
		f.cut_per_million = (unsigned)random_below(20000);
	sim_net_set(sim->net, &f);
	raft_drop_messages(random_once_in(2) ? (unsigned)random_below(200000)
					     : 0);
}

static void part(struct masters_sim *sim, struct loop *a, struct loop *b,
		 bool parted)
{
	const uint64_t way = parted ? random_below(4) : 3;

	if (!a || !b || a == b)
		return;
	if (way != 1)
		sim_net_part_way(sim->net, a, b, parted);
	if (way != 2)
		sim_net_part_way(sim->net, b, a, parted);
}

/* Cuts a master off from the other masters, and optionally from the clients. */
static void isolate(struct masters_sim *sim, unsigned which, bool clients)
{
	struct loop *l = sim->slots[which].master.loop;
	unsigned i;

	for (i = 0; i < sim->n; i++)
		part(sim, l, sim->slots[i].master.loop, true);
	for (i = 0; i < N_WRITERS && clients; i++)
		part(sim, l, sim->writers[i].loop, true);
}

static void rejoin_all(struct masters_sim *sim)
{
	struct loop *l;
	unsigned i, k;

	for (i = 0; i < sim->n; i++) {
		l = sim->slots[i].master.loop;
		for (k = 0; k < sim->n; k++)
			part(sim, l, sim->slots[k].master.loop, false);
		for (k = 0; k < N_WRITERS; k++)
			part(sim, l, sim->writers[k].loop, false);
	}
}

static void randomize_disk(struct masters_sim *sim, unsigned which)
{
	struct sim_disk *d = sim->slots[which].master.disk;

	sim_disk_delay(d, random_below(random_once_in(4) ? 600 : 20));
	sim_disk_sync_time(d, random_once_in(4) ? random_below(200) : 0);
	if (random_once_in(4))
		sim_disk_fail_appends(d, 1);
	else if (random_once_in(4))
		sim_disk_fail_terms(d, 1);
	else if (random_once_in(4))
		sim_disk_fail_checkpoints(d, 1);
}

static void crash_all(struct masters_sim *sim)
{
	unsigned i;

	for (i = 0; i < sim->n; i++)
		slot_crash(sim, i, false);
}

static void wake_all(struct masters_sim *sim)
{
	unsigned i;

	for (i = 0; i < sim->n; i++)
		slot_pause(sim, i, false);
}

/* A crash of all masters, a removal, or a leadership transfer. */
static void rare_fault(struct masters_sim *sim, unsigned which)
{
	switch (random_below(8)) {
	case 0:
		log_fault(sim, "all crash", 0);
		crash_all(sim);
		break;
	case 1:
	case 2:
	case 3:
		log_fault(sim, "removal requested", which);
		changer_begin(&sim->changer, CHANGE_REMOVE, which);
		break;
	default:
		log_fault(sim, "leadership transfer requested", which);
		changer_begin(&sim->changer, HAND_OVER, which);
	}
}

void masters_faults(struct masters_sim *sim)
{
	const uint64_t what = random_below(100);
	const unsigned which = some_master(sim);
	const bool twice = random_once_in(2);

	if (what < 5) {
		randomize_network(sim);
	} else if (what < 8) {
		log_fault(sim, twice ? "isolated" : "cut off from masters",
			  which);
		isolate(sim, which, twice);
	} else if (what < 11) {
		log_fault(sim, "cut off from one master", which);
		part(sim, sim->slots[which].master.loop,
		     sim->slots[random_below(sim->n)].master.loop, true);
	} else if (what < 19) {
		log_fault(sim, "partitions healed", 0);
		rejoin_all(sim);
	} else if (what < 22) {
		log_fault(sim, "paused", which);
		slot_pause(sim, which, true);
	} else if (what < 30) {
		log_fault(sim, "none paused", 0);
		wake_all(sim);
	} else if (what < 34) {
		log_fault(sim, twice ? "stops" : "crashes", which);
		slot_crash(sim, which, twice);
	} else if (what < 38) {
		randomize_disk(sim, which);
	} else if (what < 43) {
		rare_fault(sim, which);
	} else if (what < 44) {
		log_fault(sim, "moves", which);
		slots_swap_addresses(sim, which, (unsigned)random_below(SLOTS));
	} else if (what < 47) {
		log_fault(sim, twice ? "slow calls" : "fast calls", 0);
		call_cost_set(twice ? random_below(200) : 0, 0);
	}
}

void masters_freeze_leader(struct masters_sim *sim, uint64_t ms)
{
	const unsigned old = masters_leader(sim);
	struct loop *const frozen[] = { sim->slots[old].master.loop,
					sim->writers[0].loop,
					sim->writers[1].loop };

	log_fault(sim, "frozen with two clients", old);
	for (size_t k = 0; k < ARRAY_SIZE(frozen); k++) {
		for (unsigned i = 0; i < sim->n; i++) {
			struct loop *other = sim->slots[i].master.loop;

			if (i == old)
				continue;
			sim_net_part(sim->net, frozen[k], other, true);
			/* Held bytes would arrive once their sender closes. */
			sim_net_cut(sim->net, frozen[k], other);
		}
		sim_stop(frozen[k]);
	}
	sim_run(sim->near, ms);
	for (size_t k = 0; k < ARRAY_SIZE(frozen); k++)
		sim_continue(frozen[k]);
}

void masters_repair(struct masters_sim *sim)
{
	const struct sim_net_faults fair = { .min_ms = 1, .max_ms = 1 };
	struct sim_disk *d;
	unsigned i;

	sim_net_set(sim->net, &fair);
	raft_drop_messages(0);
	call_cost_set(0, 0);
	rejoin_all(sim);
	wake_all(sim);
	for (i = 0; i < sim->n; i++) {
		d = sim->slots[i].master.disk;
		sim_disk_delay(d, 1);
		sim_disk_sync_time(d, 0);
		sim_disk_fail_appends(d, 0);
		sim_disk_fail_terms(d, 0);
		sim_disk_fail_checkpoints(d, 0);
	}
}
