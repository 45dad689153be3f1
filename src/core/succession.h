/*
 * Decides whether a leader that works only in part hands over, and to whom.
 * master/health/fitness.h collects the facts, and acts on the decision.
 *
 * There are two causes: the leader keeps pausing, or it cannot use a storage.
 * The successor must be free of that cause, and be able to use every storage
 * that the leader can use.  A master cannot use a storage that looks empty only
 * to it, because its host then lacks the file system.
 *
 * A handover starts a *hold* of ten minutes, during which no leader hands over.
 * A successor that has the same trouble renews the hold for as long as the
 * trouble lasts, because its cause then moves with the leadership.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

/* ---- pauses ---- */

#define PAUSE_SAMPLE_MS 100
#define PAUSES_KEPT     32

/* The totals of one thread, as the kernel counts them. */
struct thread_use {
	uint64_t cpu_ms;
	uint64_t queued_ms; /* ready to run, but waiting for a CPU */
	uint64_t preemptions;
};

/*
 * A pause is a delay of at least 300 ms in which a thread has run for at most a
 * tenth of the time, so a busy thread does not pause.  Nor does one that takes
 * turns on a busy CPU: up to 100 ms of each wait for a turn do not count.
 *
 * A thread *keeps pausing* if four or more pauses have taken a fifth of the
 * last 30 s, and the last one ended within 10 s.  `scale` is
 * cluster.timeout-scale, which multiplies all these times.  All zeros is a new
 * meter.
 */
struct pause_meter {
	uint64_t sample_ms;
	struct thread_use sample;
	uint64_t n; /* pauses so far */
	struct {
		uint64_t end_ms, ms;
	} last[PAUSES_KEPT];
};

struct pauses {
	uint64_t ms; /* of the last 30 s */
	bool keep_coming;
};

/* Call every PAUSE_SAMPLE_MS, or more often. */
void pause_meter_sample(struct pause_meter *p, uint64_t now_ms,
			const struct thread_use *use, unsigned scale);
struct pauses pause_meter_read(const struct pause_meter *p, uint64_t now_ms,
			       unsigned scale);

/* ---- the hold ---- */

#define SUCCESSION_HOLD_MS 600000

struct succession_hold {
	uint64_t id;       /* differs for each handover and renewal */
	uint64_t until_ms; /* by this master's clock */
	uint64_t successor;
	uint32_t mount; /* the cause of the handover; 0: pauses */
};

/* Adopts the hold of another master if it is another one, and ends later. */
void succession_hold_merge(struct succession_hold *own,
			   const struct succession_hold *heard);

/* ---- the decision ---- */

/* The result of listing a storage, from worst to best.  Masters exchange these
 * numbers. */
enum storage_use {
	STORAGE_USE_UNKNOWN, /* no answer in time, or throttled */
	STORAGE_USE_FAILS,
	STORAGE_USE_EMPTY,
	STORAGE_USE_HAS_NAMES,
};

struct succession_master {
	uint64_t id;
	/* Of a follower: it has answered, votes, and has the leader's
	 * namespace. Otherwise the fields below are not read. */
	bool can_lead;
	struct pauses pauses;
	const uint32_t *uses; /* an enum storage_use for each mount */
};

struct succession_facts {
	uint64_t now_ms;
	struct succession_hold hold;
	/* The tested mounts.  The leader's own requests have failed at the
	 * first `n_failing` of them. */
	const uint32_t *mounts;
	size_t n_mounts, n_failing;
	struct succession_master leader;
	const struct succession_master *followers;
	size_t n_followers;
};

enum succession_verdict {
	/* The leader has no trouble, or none that is known to be its own. */
	SUCCESSION_STAY,
	SUCCESSION_HAND_OVER,
	/* In these cases, the leader stays and reports its trouble. */
	SUCCESSION_NO_CANDIDATE,
	SUCCESSION_HELD,
	SUCCESSION_NO_BETTER, /* than its predecessor: renew the hold */
};

struct succession {
	enum succession_verdict verdict;
	uint32_t mount;     /* the cause; 0: pauses */
	uint64_t successor; /* for SUCCESSION_HAND_OVER and SUCCESSION_HELD */
};

struct succession succession_decide(const struct succession_facts *facts);
