/* Implements key_reports.h. */

#include "master/security/key_reports.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/mem.h"

/* Frees the reports that no longer count, at most once in KEY_REPORTS_MS. */
static void key_reports_prune(struct key_reports *r, uint64_t now_ms)
{
	struct map current = { 0 };
	const struct map_slot *slot;

	if (now_ms - r->pruned_ms < KEY_REPORTS_MS)
		return;
	r->pruned_ms = now_ms;
	for (size_t at = 0; (slot = map_next(&r->by_caller, &at));) {
		struct reported_keys *keys = slot->value;

		if (keys->until_ms > now_ms)
			map_put(&current, slot->key, keys);
		else
			free(keys);
	}
	map_close(&r->by_caller);
	r->by_caller = current;
}

void key_reports_note(struct key_reports *r, const struct rpc_call *call,
		      const struct key_report *report, uint64_t now_ms,
		      uint64_t wait_ms)
{
	const uint64_t caller = rpc_call_caller(call);
	struct reported_keys *keys;

	if (!report->accepted.n)
		return;
	key_reports_prune(r, now_ms);
	keys = map_get(&r->by_caller, caller);
	if (!keys) {
		keys = mem_alloc(sizeof(*keys));
		map_put(&r->by_caller, caller, keys);
	}
	*keys = (struct reported_keys){
		.until_ms = now_ms + wait_ms + KEY_REPORTS_MS,
		.enrolled = report->enrolled,
		.key = report->key,
		.authority = report->authority,
	};
	for (size_t i = 0; i < report->accepted.n && i < CREDENTIAL_IDS_MAX;
	     i++)
		keys->accepted[keys->n_accepted++] = report->accepted.at[i];
	/* A tenant has no say in the cluster's health. */
	if (report->expiring.len &&
	    !principal_is_restricted(rpc_call_principal(call))) {
		keys->expires_ms = report->expires_ms;
		snprintf(keys->expiring, sizeof(keys->expiring), "%.*s",
			 (int)report->expiring.len, report->expiring.ptr);
	}
	if (report->name.len)
		snprintf(keys->name, sizeof(keys->name), "%.*s",
			 (int)report->name.len, report->name.ptr);
}

const struct reported_keys *key_reports_next(const struct key_reports *r,
					     uint64_t now_ms, size_t *at)
{
	const struct map_slot *slot;

	while ((slot = map_next(&r->by_caller, at))) {
		const struct reported_keys *keys = slot->value;

		if (keys->until_ms > now_ms)
			return keys;
	}
	return NULL;
}

void key_reports_close(struct key_reports *r)
{
	const struct map_slot *slot;

	for (size_t at = 0; (slot = map_next(&r->by_caller, &at));)
		free(slot->value);
	map_close(&r->by_caller);
}
