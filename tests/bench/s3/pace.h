/*
 * How long the modelled storage (control.h) takes for a response and for the
 * bytes of a body, and a queue of the connections that wait for that.
 */
#pragma once

#include <stddef.h>

#include "../control.h"

/* The progress of one connection. */
struct pace {
	uint64_t due_ns;
	uint64_t rate;    /* of the current request; 0 is unlimited */
	uint64_t granted; /* bytes that may move when the wait is over */
	bool on_link;     /* whether it waits for bytes, and not for latency */
};

/* Starts a request. */
void pace_begin(struct pace *p, const struct model *m);

/* These return true if they have queued `p`, and false if it need not wait. */
bool pace_latency(struct pace *p, const struct control *c, size_t listed);
/* Grants some of the `left` bytes of a body, unless a grant remains. */
bool pace_bytes(struct pace *p, const struct model *m, uint64_t left);

/* When the first wait ends, or 0 if the queue is empty. */
uint64_t pace_next_ns(void);
/* Removes the first entry from the queue. */
struct pace *pace_pop(void);
