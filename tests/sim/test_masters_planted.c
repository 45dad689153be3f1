/*
 * Tests that the quorum simulation (masters.h) detects deliberately planted
 * bugs: disks that lose synced data, and functions replaced at link time
 * (--wrap).
 */

#include "runtime/report/log.h"
#include "sim/masters.h"
#include "sim/seeds.h"

#define ENOUGH 100 /* seeds */

static enum {
	NOTHING,
	NOT_SYNCED,    /* entries are acknowledged before they are durable */
	OLD_ANSWERS,   /* a former leader still serves requests */
	APPLIED_TWICE, /* retries are not deduplicated */
} planted;

struct dedup_result; /* core/namespace/tree/tree.h */
struct peers;        /* master/quorum/peers.h */

const struct dedup_result *__real_dedup_find(const struct namespace *ns,
					     uint64_t client,
					     uint64_t sequence);
const struct dedup_result *__wrap_dedup_find(const struct namespace *ns,
					     uint64_t client,
					     uint64_t sequence);
uint64_t __real_peers_followed_ms(const struct peers *p, raft_id id,
				  uint64_t term);
uint64_t __wrap_peers_followed_ms(const struct peers *p, raft_id id,
				  uint64_t term);

const struct dedup_result *__wrap_dedup_find(const struct namespace *ns,
					     uint64_t client, uint64_t sequence)
{
	return planted == APPLIED_TWICE
		       ? NULL
		       : __real_dedup_find(ns, client, sequence);
}

uint64_t __wrap_peers_followed_ms(const struct peers *p, raft_id id,
				  uint64_t term)
{
	return planted == OLD_ANSWERS ? UINT64_MAX / 2
				      : __real_peers_followed_ms(p, id, term);
}

static void plant(unsigned bug)
{
	planted = bug;
	masters_disks_lie(planted == NOT_SYNCED ? SIM_DISK_FORGETS_ENTRIES
						: SIM_DISK_IS_HONEST);
}

int main(void)
{
	static const char *const names[] = {
		[NOTHING] = "without a bug nothing is found",
		[NOT_SYNCED] = "entries acknowledged before they are durable",
		[OLD_ANSWERS] = "replies from a former leader",
		[APPLIED_TWICE] = "a retry applied twice",
	};

	log_set_level(LOG_LEVEL_ERROR);
	return seeds_planted(masters_run, names, ARRAY_SIZE(names), ENOUGH,
			     plant);
}
