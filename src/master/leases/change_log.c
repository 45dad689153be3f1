/* Records recent namespace changes in a ring buffer, and selects those that a
 * client has missed (change_log.h). */
#include "master/leases/change_log.h"

#include <stdlib.h>

#include "base/mem.h"

void change_log_init(struct change_log *log)
{
	*log = (struct change_log){
		.ring = mem_array(CHANGE_LOG_SIZE, sizeof(*log->ring)),
		.authors = mem_array(CHANGE_LOG_SIZE, sizeof(*log->authors)),
	};
}

void change_log_close(struct change_log *log)
{
	free(log->ring);
	free(log->authors);
}

/* `commands` is the number of commands since the last call whose changes are
 * known. If more were applied, the log has a gap. */
static void advance(struct change_log *log, const struct namespace *ns,
		    unsigned commands)
{
	struct namespace_totals totals;

	namespace_totals(ns, &totals);
	if (totals.applied != log->applied + commands)
		log->from = totals.change;
	log->applied = totals.applied;
	log->position = totals.change;
}

void change_log_add(struct change_log *log, const struct namespace *ns,
		    const struct namespace_result *res)
{
	struct change *at;
	size_t i;

	advance(log, ns, 1);
	if (res->changed_all)
		log->from = log->position;
	for (i = 0; i < res->n_changes; i++) {
		log->authors[log->n % CHANGE_LOG_SIZE] = 0;
		at = &log->ring[log->n++ % CHANGE_LOG_SIZE];
		if (at->position > log->from)
			log->from = at->position;
		*at = res->changes[i];
		at->position = log->position;
	}
}

void change_log_set_author(struct change_log *log, uint64_t author)
{
	size_t back, i;

	for (back = 1; back <= CHANGE_LOG_SIZE && back <= log->n; back++) {
		i = (log->n - back) % CHANGE_LOG_SIZE;
		if (log->ring[i].position != log->position)
			break;
		log->authors[i] = author;
	}
}

void change_log_catch_up(struct change_log *log, const struct namespace *ns)
{
	advance(log, ns, 0);
}

size_t change_log_between(const struct change_log *log, uint64_t heard,
			  uint64_t until, uint64_t session, struct change *out,
			  size_t max, bool *all)
{
	const struct change *at;
	size_t back, n = 0;

	*all = heard < log->from;
	for (back = 1; back <= CHANGE_LOG_SIZE && back <= log->n; back++) {
		at = &log->ring[(log->n - back) % CHANGE_LOG_SIZE];
		if (at->position <= heard)
			break;
		if (at->position > until ||
		    log->authors[at - log->ring] == session)
			continue;
		if (n == max) {
			*all = true;
			break;
		}
		out[n++] = *at;
	}
	return n;
}
