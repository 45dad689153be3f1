/* Implements leaderless.h. */

#include "api/web/leaderless.h"

#include <stdlib.h>

#include "api/web/timed_call.h"
#include "base/mem.h"
#include "launch/process.h"
#include "show/health.h"

struct leaderless_query {
	const char *error;
	json_t *addresses; /* as the keys of an object */
	size_t in_flight;
	json_t *health; /* from the best reply so far, or NULL */
	bool has_leader;
	leaderless_fn done;
	void *arg;
};

static void leaderless_on_quorum(void *arg, int code, const void *reply,
				 const struct err *)
{
	const struct quorum_reply *r = reply;
	struct leaderless_query *q = arg;

	if (!code && (!q->health || r->leader)) {
		json_decref(q->health);
		q->health = health_json_without_leader(r, q->error);
		q->has_leader = r->leader != 0;
	}
	if (--q->in_flight)
		return;
	if (!q->health)
		q->health = health_json_without_leader(NULL, q->error);
	q->done(q->arg, q->health, q->has_leader);
	json_decref(q->health);
	json_decref(q->addresses);
	free(q);
}

void leaderless_ask(struct api *api, const json_t *known, const char *error,
		    leaderless_fn done, void *arg)
{
	config_list configured =
		process_masters(api->env->config, api->env->state_dir);
	struct leaderless_query *q = mem_alloc(sizeof(*q));
	const char *address;
	json_t *one;
	size_t i;

	*q = (struct leaderless_query){ .error = error,
					.addresses = json_object(),
					.done = done,
					.arg = arg };
	for (i = 0; configured[i]; i++) {
		json_object_set_new_nocheck(q->addresses, configured[i],
					    json_null());
		free(configured[i]);
	}
	free(configured);
	json_array_foreach (known, i, one) {
		address = json_string_value(json_object_get(one, "address"));
		if (address[0])
			json_object_set_new(q->addresses, address, json_null());
	}
	q->in_flight = json_object_size(q->addresses);
	json_object_foreach(q->addresses, address, one)
		timed_call(api, (struct call_target){ .address = address },
			   client_quorum(), leaderless_on_quorum, q);
}
