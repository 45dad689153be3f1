/*
 * Remembers which keys and CAs each process has, as it reports in its `trust`
 * calls, so that a rotation can wait for all of them.
 *
 * A report counts while its call waits, and for KEY_REPORTS_MS afterwards.  A
 * process that is connected reports again within that time.  A zeroed struct is
 * empty.  Runs on the master's loop.
 */
#pragma once

#include "base/map.h"
#include "rpc/server.h"
#include "security/credential.h"

#define KEY_REPORTS_MS 6000

struct key_reports {
	struct map by_caller; /* struct reported_keys */
	uint64_t pruned_ms;
};

struct reported_keys {
	uint64_t until_ms;
	bool enrolled;
	uint64_t key, authority;
	size_t n_accepted;
	uint64_t accepted[CREDENTIAL_IDS_MAX];
	char name[96];      /* as the process calls itself */
	char expiring[200]; /* see KEY_REPORT */
	uint64_t expires_ms;
};

/* Notes the report of a call that may wait for `wait_ms`. */
void key_reports_note(struct key_reports *r, const struct rpc_call *call,
		      const struct key_report *report, uint64_t now_ms,
		      uint64_t wait_ms);
/* Iterates over the current reports. *at is 0 to start.  NULL: the end. */
const struct reported_keys *key_reports_next(const struct key_reports *r,
					     uint64_t now_ms, size_t *at);
void key_reports_close(struct key_reports *r);
