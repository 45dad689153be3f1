/*
 * Finds the request rate that a throttling storage allows this process.
 *
 * One request in flight can be too many, if a thousand processes share a
 * budget.  So once a storage has both served and refused requests for a few
 * seconds, requests are spaced in time.  The rate is a little above the one at
 * which they were served in the last round.  That margin is relatively larger
 * at a low rate, so processes tend toward equal shares without coordination.
 *
 * A broken server may refuse a fixed share of the requests at any rate.  To one
 * of many processes, a shared budget looks the same.  So all processes that see
 * refusals slow down in the same second of every eight, by the wall clock.  If
 * the refusals go on in these dips, pacing cannot help, and ends.  If the
 * clocks differ, only severe throttling is paced.
 *
 * Pacing also ends when the storage stops refusing, or stops serving.
 *
 * It has no clock, timer or lock: the caller passes the time.
 */
#pragma once

#include <stdint.h>

enum pace_outcome {
	PACE_SERVED,
	PACE_REFUSED,
	/* Any other failure, or a refusal that may be due to its key. */
	PACE_FAILED,
	PACE_OTHER, /* such as a redirect */
	PACE_OUTCOMES
};

/* A storage may throttle or fail the two kinds separately. */
enum pace_kind {
	PACE_WORK,
	PACE_CHECK, /* such as the HEAD before an upload */
	PACE_KINDS
};

struct pace {
	double rate; /* requests per second; 0: not paced */

	/* private */
	uint64_t phase_ms; /* Adding it aligns a time with the wall clock. */
	double due_ms;     /* of the next request, by pace_clock_ms() */
	double share; /* of recent requests outside dips that were refused */
	double doubt; /* Refusals in dips raise it; successes lower it. */
	double floor; /* of `rate`, until pacing is known to help */
	double free_rate;  /* of the last round, if pacing does not help */
	unsigned averaged; /* answers in `share`, from the first refusal on */
	bool severe;       /* Pacing has met more than SEVERE_SHARE. */
	struct pace_round {
		double ms;
		unsigned n[PACE_OUTCOMES];
		bool held;
	} round;
	struct pace_history {
		uint64_t served_ms, refused_ms;
		unsigned unserved; /* failures and refusals in a row */
	} of[PACE_KINDS];
	uint64_t noted_ms;
	unsigned calm;  /* requests in rounds with hardly any refusal */
	double calm_ms; /* the length of those rounds */
	/* Before pacing: the rounds with refusals, and their best rate. */
	unsigned warnings;
	double best_rate;
};

/* Aligns the dips with the wall clock.  It does nothing once they have begun,
 * so a jump of that clock delays no request. */
void pace_set_clock(struct pace *p, uint64_t now_ms, uint64_t wall_clock_ms);
/* How long the next request must wait. */
uint64_t pace_delay_ms(const struct pace *p, uint64_t now_ms);
void pace_note_sent(struct pace *p, uint64_t now_ms);
/* A request has to wait, for the pace or for a slot. */
void pace_note_held(struct pace *p);
void pace_note_outcome(struct pace *p, uint64_t now_ms, uint64_t sent_ms,
		       enum pace_kind kind, enum pace_outcome o);
