/* Implements backlog.h. */
#include "ufs/http/backlog.h"

#include <assert.h>
#include <limits.h>
#include <sys/param.h>

enum {
	PATIENCE_MIN_MS = 500,
	PATIENCE_FACTOR = 3,
	AVERAGE = 8, /* responses */
	SCARCE_MS = 10000,
	NEW_MIN = 2,
	NEW_MAX = 512,
};

uint64_t backlog_patience_ms(const struct backlog *b)
{
	return MAX(PATIENCE_FACTOR * b->usual_ms, PATIENCE_MIN_MS);
}

static bool backlog_is_scarce(const struct backlog *b, uint64_t now_ms)
{
	return now_ms < b->scarce_until_ms;
}

bool backlog_wants_idle(const struct backlog *b, uint64_t now_ms)
{
	return b->to_close || backlog_is_scarce(b, now_ms);
}

bool backlog_note_silent(struct backlog *b, struct backlog_request *r,
			 uint64_t since_ms, uint64_t answered_ms,
			 uint64_t now_ms)
{
	const uint64_t patience_ms = backlog_patience_ms(b);
	const uint64_t proof_ms = since_ms + patience_ms / 2;

	assert(r->state != BACKLOG_KEPT);
	if (!b->kept || now_ms <= since_ms + patience_ms ||
	    now_ms < r->again_ms)
		return false;
	if (r->state == BACKLOG_NEW && answered_ms < proof_ms) {
		/* If the next round has the proof, a probe would hide it. */
		if (b->answered_ms >= proof_ms || now_ms < b->next_probe_ms)
			return false;
		b->next_probe_ms = now_ms + (now_ms - since_ms);
		b->to_close = MAX(b->to_close, 1);
		return true;
	}
	if (r->state == BACKLOG_NEW) {
		if (!backlog_is_scarce(b, now_ms))
			b->max_new = NEW_MAX;
		b->scarce_until_ms = now_ms + SCARCE_MS;
		b->waiting++;
		r->state = BACKLOG_WAITING;
	}
	/* Another client may take the place that we free. */
	r->again_ms = now_ms + (now_ms - since_ms);
	b->to_close = MIN(b->to_close + 1, b->waiting);
	return true;
}

void backlog_note_end(struct backlog *b, enum backlog_state state,
		      int64_t silence_ms, uint64_t now_ms)
{
	const uint64_t ms = (uint64_t)MAX(silence_ms, 1);

	if (silence_ms >= 0) {
		b->answered_ms = now_ms;
		b->next_probe_ms =
			MIN(b->next_probe_ms, now_ms + PATIENCE_MIN_MS);
	}
	if (state == BACKLOG_WAITING) {
		assert(b->waiting);
		b->waiting--;
		b->to_close = MIN(b->to_close, b->waiting);
		b->max_new = MAX(b->max_new / 2, NEW_MIN);
	}
	if (state == BACKLOG_WAITING || silence_ms < 0)
		return;
	if (state == BACKLOG_NEW)
		b->max_new = MIN(b->max_new + 1, NEW_MAX);
	/* A new connection may have spent some of its time in the backlog. */
	if (!b->usual_ms)
		b->usual_ms = ms;
	else if (state == BACKLOG_KEPT || ms < b->usual_ms)
		b->usual_ms = (b->usual_ms * (AVERAGE - 1) + ms) / AVERAGE;
}

/* Waiting requests may hang for other reasons, and must not block the rest. */
unsigned backlog_max_requests(const struct backlog *b, uint64_t now_ms)
{
	return backlog_is_scarce(b, now_ms) ? b->kept + b->waiting + b->max_new
					    : UINT_MAX;
}

bool backlog_take_idle(struct backlog *b, uint64_t idle_since_ms,
		       uint64_t now_ms)
{
	if (!b->to_close)
		return backlog_is_scarce(b, now_ms) &&
		       now_ms >= idle_since_ms + BACKLOG_IDLE_MS;
	b->to_close--;
	return true;
}
