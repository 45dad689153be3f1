/* Implements health.h. */

#include "show/health.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "core/health.h"

static json_t *health_json_assess(const struct health_facts *facts)
{
	json_t *reasons = json_array();
	struct health_result result;

	health_assess(facts, &result);
	for (unsigned i = 0; i < HEALTH_FAULTS; i++) {
		const struct health_finding *f = &result.faults[i];

		if (f->count)
			json_array_append_new(
				reasons,
				json_pack("{s:s, s:o, s:s}", "fault",
					  health_fault_name(i), "text",
					  text_json(f->text, strlen(f->text)),
					  "fix", f->fix));
	}
	return json_pack("{s:s, s:o}", "verdict",
			 health_verdict_name(result.verdict), "reasons",
			 reasons);
}

json_t *health_json(const struct report_reply *r)
{
	json_t *reasons = json_array();

	for (size_t i = 0; i < r->reasons.n; i++) {
		const struct health_reason *reason = &r->reasons.at[i];

		json_array_append_new(reasons,
				      json_pack("{s:o, s:o, s:o}", "fault",
						TEXT_JSON(reason->fault),
						"text", TEXT_JSON(reason->text),
						"fix", TEXT_JSON(reason->fix)));
	}
	return json_pack("{s:o, s:o}", "verdict", TEXT_JSON(r->verdict),
			 "reasons", reasons);
}

static const char *member_string(const json_t *object, const char *key)
{
	const char *s = json_string_value(json_object_get(object, key));

	return s ? s : "";
}

json_t *health_json_without_leader(const struct quorum_reply *q,
				   const char *error)
{
	const size_t n = q ? q->members.n : 0;
	struct health_master *masters = mem_array(n + 1, sizeof(*masters));
	const struct health_facts facts = {
		.source = q ? HEALTH_FROM_FOLLOWER : HEALTH_FROM_NOBODY,
		.error = error,
		.masters = masters,
		.n_masters = n,
	};
	json_t *health;

	for (size_t i = 0; i < n; i++) {
		const struct member_info *m = &q->members.at[i];

		masters[i] = (struct health_master){
			.id = m->id,
			.address = mem_strn(m->address.ptr, m->address.len),
			.leads = m->id == q->leader,
			.votes = m->votes,
			.silent_ms = m->heard_ms,
		};
	}
	health = health_json_assess(&facts);
	for (size_t i = 0; i < n; i++)
		free((char *)(uintptr_t)masters[i].address);
	free(masters);
	return health;
}

json_t *health_json_without_paths(const json_t *health)
{
	/* The faults whose sentences can name a path. */
	static const char *const texts[HEALTH_FAULTS] = {
		[FAULT_LEADER_UNFIT] =
			"the leader keeps pausing, or cannot use a storage",
		[FAULT_WORKER_CUT_OFF] = "a worker cannot use a storage",
		[FAULT_PIN_EVICTED] = "a pin has lost cached files to writes",
		[FAULT_PERSIST_STALLED] =
			"written data is not being persisted to its storage",
		[FAULT_STORAGE_THROTTLED] = "a storage throttles requests",
		[FAULT_STORAGE_FAILING] = "requests fail at a storage",
	};
	json_t *copy = json_deep_copy(health), *reason;
	size_t i;

	json_array_foreach (json_object_get(copy, "reasons"), i, reason)
		for (unsigned f = 0; f < HEALTH_FAULTS; f++)
			if (texts[f] && strcmp(member_string(reason, "fault"),
					       health_fault_name(f)) == 0)
				json_object_set_new(reason, "text",
						    json_string(texts[f]));
	return copy;
}
