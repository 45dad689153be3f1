/* Serves the `reset` call (core/namespace/changes/reset.h). */

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "core/namespace/changes/scratch.h"
#include "master/health/worker_names.h"
#include "master/leftovers/absent.h"
#include "master/leftovers/leftovers.h"
#include "master/leftovers/pending.h"
#include "master/metadata/listing.h"
#include "master/serve/serve.h"
#include "wire/leftovers.h"

struct reset_op {
	struct term *term;
	struct rpc_call *call;
	struct journal_req journal;
	struct scratch_totals scratch;
};

static void reset_on_applied(struct journal_req *journal,
			     const struct namespace_result *res)
{
	struct reset_op *op = container_of(journal, struct reset_op, journal);

	if (!op->term->loader.stopped && term_may_list_unasked(op->term))
		syncer_update(&op->term->syncer);
	if (res->code)
		rpc_fail(op->call, res->code, "cannot reset the namespace: %s",
			 err_text(res->code));
	else
		rpc_reply(op->call,
			  &(struct reset_reply){ true, op->scratch.files,
						 op->scratch.bytes });
	free(op);
}

static void reset_compare_leftovers(struct term *t, struct rpc_call *call)
{
	struct err err = { 0 };
	const int rv =
		leftovers_poll(t->o.leftovers, &t->persister, &t->mounts, &err);

	if (rv && rv != -EINPROGRESS)
		rpc_fail_err(call, rv, &err);
	else
		rpc_reply(call, &(struct reset_reply){ .done = !rv });
}

static void reset_check_replicas(struct term *t, struct rpc_call *call)
{
	const struct master *m = t->o.owner;
	const struct absent_workers absent = absent_workers_find(
		&t->persister, leftovers_state_dir(t->o.leftovers));
	char hosts[256] = "";

	for (unsigned i = 0; i < absent.n; i++) {
		const char *host =
			worker_names_get(m->worker_names, absent.ids[i])->host;
		const size_t len = strlen(hosts);

		snprintf(hosts + len, sizeof(hosts) - len, "%s%.64s",
			 i ? ", " : "", *host ? host : "an unknown node");
	}
	if (absent.n)
		rpc_fail(call, REPLICAS_ABSENT, "some files only on %s%s",
			 hosts, absent.has_more ? " and others" : "");
	else
		rpc_reply(call, &(struct reset_reply){ .done = true });
}

void serve_reset(void *role, struct rpc_call *call, const void *req)
{
	struct journal_record r = {
		.type = JOURNAL_reset,
		.reset.step = ((const struct reset_request *)req)->step,
	};
	struct term *t = role;
	struct reset_op *op;

	/* Only `acached run` knows the number of workers in advance. */
	if (!t->o.most_workers) {
		rpc_fail(call, -EPERM,
			 "only the cluster of `acached run` can be reset");
		return;
	}
	if (r.reset.step == RESET_COMPARE_LEFTOVERS && t->o.leftovers) {
		reset_compare_leftovers(t, call);
		return;
	}
	if (r.reset.step == RESET_CHECK_REPLICAS && t->o.leftovers) {
		leftovers_read_adopted(t->o.leftovers);
		reset_check_replicas(t, call);
		return;
	}
	if (r.reset.step == RESET_CHECK_STUCK) {
		const bool is_stuck = absent_workers_block_all(&t->persister);

		rpc_reply(call, &(struct reset_reply){ .done = is_stuck });
		return;
	}
	if (r.reset.step == RESET_CHECK_PERSISTED) {
		const bool done =
			pending_is_none(journal_namespace(t->o.journal));

		rpc_reply(call, &(struct reset_reply){ .done = done });
		return;
	}
	if (r.reset.step == RESET_RELEASE_DRAFTS) {
		replaced_release_drafts(&t->retention.replaced);
		rpc_reply(call, &(struct reset_reply){ .done = true });
		return;
	}
	/* There is nothing to reset without scratch files. */
	if (r.reset.step == RESET_SCRATCH &&
	    !scratch_is_enabled(journal_namespace(t->o.journal))) {
		rpc_reply(call, &(struct reset_reply){ .done = true });
		return;
	}
	/* These compare the storage with entries that are about to go. */
	syncer_stop(&t->syncer);
	listing_stop_all(&t->loader);
	op = mem_alloc(sizeof(*op));
	op->term = t;
	op->call = call;
	if (r.reset.step == RESET_SCRATCH)
		op->scratch = scratch_count(journal_namespace(t->o.journal));
	journal_submit(t->o.journal, &r, &op->journal, reset_on_applied);
}
