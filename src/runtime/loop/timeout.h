/*
 * Scales the timeouts of failure detection by cluster.timeout-scale.
 *
 * Scale a timeout after which a silent process of acached counts as failed.  Do
 * not scale an interval of polls or retries, or a wait for a storage.
 *
 * Each process has its own scale, which is never below 1.  So never scale the
 * time for which a process relies on a lease: the grantor may have a smaller
 * scale.  Nor scale a check that a process is alive before a step that would be
 * dangerous without it.
 *
 * Any thread may call these functions.
 */
#pragma once

/* An election must fit into the 30 s for which a call waits for a leader. */
#define TIMEOUT_SCALE_MAX 10

/* The scale of this process; 1 until it is set. */
unsigned timeout_scale(void);
void timeout_set_scale(unsigned scale);

unsigned timeout_scaled(unsigned ms);
