/* Serves the `upgrade` call: reports whether the cluster can still be rolled
 * back, and finalizes an upgrade (wire/format.h).  Also tells the
 * journal which masters are too old. */

#include <errno.h>
#include <stdlib.h>

#include "base/mem.h"
#include "core/namespace/format.h"
#include "master/serve/serve.h"

#define LOG_MODULE "master"
#include "runtime/report/log.h"

#define MEMBERS_MAX 64

static uint32_t master_format(const struct master *m)
{
	return namespace_format(journal_namespace(m->journal));
}

bool masters_all_know(void *owner, enum journal_type type)
{
	const struct master *m = owner;
	struct journal_member member;
	uint32_t records;
	unsigned i;

	/* Every master can apply the records of a migration. */
	if (m->migration.done)
		return true;
	/* The journal's first record comes before it has returned. */
	for (i = 0; m->journal && journal_member(m->journal, i, &member); i++) {
		records = peers_records(m->peers, member.id);
		/* A member that has not reported its release counts as new,
		 * except for a record that would rule out a rollback. */
		if (member.self ||
		    (!records && !format_missing_step(master_format(m), type)))
			continue;
		/* One that cannot read the format applies no record at all. */
		if (records < (uint32_t)type &&
		    !master_is_too_old(owner, member.id)) {
			log_warn("a master runs a release that does not "
				 "support a journal command",
				 "member=%016llx command=%s", member.id,
				 journal_type_name(type));
			return false;
		}
	}
	return true;
}

bool master_is_too_old(void *owner, raft_id member)
{
	const struct master *m = owner;
	const uint32_t records = peers_records(m->peers, member);
	const struct format_step *step = format_last_step(master_format(m));

	return records && step && records < (uint32_t)step->record;
}

struct upgrade_op {
	struct journal_req journal;
	struct term *term;
	struct rpc_call *call;
};

static void upgrade_reply_state(struct term *t, struct rpc_call *call)
{
	const struct master *m = t->o.owner;
	const struct namespace *ns = journal_namespace(t->o.journal);
	schema_str older[MEMBERS_MAX], silent[MEMBERS_MAX];
	const uint32_t needed = format_last_step(FORMAT_NEWEST)->record;
	struct upgrade_reply reply = {
		.format = namespace_format(ns),
		.finalized = namespace_has_format(ns, FORMAT_NEWEST),
		.older.at = older,
		.silent.at = silent,
		.newest = FORMAT_NEWEST,
	};
	struct journal_member member;

	for (unsigned i = 0;
	     i < MEMBERS_MAX && journal_member(t->o.journal, i, &member); i++) {
		const uint32_t records = peers_records(m->peers, member.id);

		if (member.self || records >= needed)
			continue;
		if (records)
			older[reply.older.n++] =
				str_of(member_address(&m->roster, &member));
		else
			silent[reply.silent.n++] =
				str_of(member_address(&m->roster, &member));
	}
	rpc_reply(call, &reply);
}

static void upgrade_on_applied(struct journal_req *journal,
			       const struct namespace_result *res)
{
	struct upgrade_op *op =
		container_of(journal, struct upgrade_op, journal);

	/* For -EOPNOTSUPP the reply names the masters that are not ready. */
	if (res->code && res->code != -EOPNOTSUPP)
		rpc_fail(op->call, res->code, "%s", err_text(res->code));
	else
		upgrade_reply_state(op->term, op->call);
	free(op);
}

void serve_upgrade(void *role, struct rpc_call *call, const void *request)
{
	const struct upgrade_request *req = request;
	const uint32_t format = req->format;
	const struct format_step *step = format_last_step(format);
	struct journal_record record;
	struct term *t = role;
	struct upgrade_op *op;

	if (!step || step->format != format ||
	    master_format(t->o.owner) >= format) {
		upgrade_reply_state(t, call);
		return;
	}
	record = format_step_record(
		step, str_of("an administrator ran `admin upgrade finalize`"));
	op = mem_alloc(sizeof(*op));
	op->term = t;
	op->call = call;
	journal_submit(t->o.journal, &record, &op->journal, upgrade_on_applied);
}
