/* Implements migration.h. */
#include "master/state/migration.h"

#include <assert.h>
#include <errno.h>
#include <string.h>

#include "core/namespace/format.h"
#include "core/namespace/security/subjects.h"
#include "master/leftovers/leftovers.h"
#include "master/state/state.h"

#define LOG_MODULE "master"
#include "runtime/report/log.h"

#define RETRY_MS 200

static void migration_continue(struct master *m);

static void migration_on_retry(struct timer *t)
{
	migration_continue(container_of(t, struct master, migration.retry));
}

static void migration_retry_later(struct master *m)
{
	loop_timer_start(m->o.loop, &m->migration.retry, RETRY_MS,
			 migration_on_retry);
}

static void migration_end(struct master *m, int code, const struct err *err)
{
	migration_done *done = m->migration.done;

	migration_cancel(m);
	done(m, code, err);
}

static void migration_on_record(struct journal_req *req,
				const struct namespace_result *res)
{
	struct master *m = container_of(req, struct master, migration.req);

	m->migration.is_writing = false;
	if (!m->migration.done)
		return;
	if (!res->code) {
		migration_continue(m);
		return;
	}
	if (res->code != ERR_NOT_LEADER)
		log_warn("cannot journal a step of the migration",
			 "error=\"%s\"", err_text(res->code));
	migration_retry_later(m);
}

static void migration_submit(struct master *m, struct journal_record record)
{
	m->migration.is_writing = true;
	journal_submit(m->journal, &record, &m->migration.req,
		       migration_on_record);
}

/* Only a job's leftovers need the old format, and a job has a single master. */
static void migration_raise_format(struct master *m, uint32_t format)
{
	static const char reason[] = "the leader has migrated an older format";
	struct err err;

	if (m->o.leftovers &&
	    leftovers_save_format(m->o.leftovers, format, &err)) {
		migration_end(m, err.code, &err);
		return;
	}
	migration_submit(
		m, format_step_record(format_last_step(FORMAT_SERVED),
				      (schema_str){ reason, strlen(reason) }));
}

/* The policy admits restricted tokens.  A job's cluster must not have it,
 * because the next job could then not reset the namespace.  After a failure,
 * the leader serves all the same, and the next one tries again. */
static bool migration_needs_tls_policy(const struct master *m)
{
	return m->o.credential && !m->o.leftovers &&
	       !m->migration.has_tried_tls &&
	       !namespace_requires_tls(journal_namespace(m->journal));
}

static void migration_continue(struct master *m)
{
	const uint32_t format = namespace_format(journal_namespace(m->journal));

	assert(m->migration.done);
	if (m->migration.is_writing) /* a record of an earlier term */
		return;
	if (format < FORMAT_SERVED) {
		migration_raise_format(m, format);
	} else if (migration_needs_tls_policy(m)) {
		m->migration.has_tried_tls = true;
		migration_submit(m, (struct journal_record){
					    .type = JOURNAL_tls_policy,
					    .tls_policy.required = true });
	} else {
		migration_end(m, 0, NULL);
	}
}

void migration_init(struct master *m)
{
	list_init(&m->migration.retry.link);
}

void migration_begin(struct master *m, migration_done *done)
{
	migration_cancel(m);
	m->migration.done = done;
	migration_continue(m);
}

void migration_cancel(struct master *m)
{
	m->migration.done = NULL;
	m->migration.has_tried_tls = false;
	loop_timer_stop(&m->migration.retry);
}
