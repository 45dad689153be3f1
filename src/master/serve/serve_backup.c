/* Serves `acached admin backup`: writes a checkpoint, which the command then
 * downloads with `checkpoint` calls (serve_checkpoint.c). */

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "master/journal/backup.h"
#include "master/leftovers/version_log.h"
#include "master/serve/serve.h"
#include "runtime/loop/timeout.h"

/* Keeps the checkpoint until the download starts. */
#define KEEP_MS timeout_scaled(3000)

struct backup_op {
	struct journal_save save;
	struct master *m;
	struct rpc_call *call;
	/* Taken before the checkpoint.  A restore must not mistake a later
	 * version for one that the backup's changes may replace. */
	char *versions;
	size_t len;
};

/* Another backup of the same checkpoint may be reading its appendix. */
static void backup_set_appendix(struct backup_op *op, uint64_t index)
{
	struct master *m = op->m;

	if (m->appendix.index == index)
		return;
	free(m->appendix.bytes);
	m->appendix.index = index;
	m->appendix.bytes =
		backup_make_appendix(op->versions, op->len, &m->appendix.len);
}

static void on_saved(struct journal_save *s, int code, uint64_t index)
{
	struct backup_op *op = container_of(s, struct backup_op, save);
	const struct master *m = op->m;
	struct backup b = { .index = index,
			    .made_ms = m->o.wall_ms(m->o.owner) };
	struct backup_reply reply = {
		.index = index,
		.cluster = { b.cluster, sizeof(b.cluster) },
		.end = { b.end, sizeof(b.end) },
	};
	struct keyring ring;

	if (code) {
		rpc_fail(op->call, code, "cannot write a checkpoint: %s",
			 err_text(code));
	} else if (!rpc_identity_keys(&m->identity, &ring)) {
		rpc_fail(op->call, -ENOKEY, "the leader has no cluster key");
	} else {
		journal_keep_checkpoint(m->journal, KEEP_MS);
		backup_set_appendix(op, index);
		memcpy(b.cluster, m->identity.cluster, sizeof(b.cluster));
		backup_make_trailer(&b, keyring_active(&ring));
		keyring_wipe(&ring);
		rpc_reply(op->call, &reply);
	}
	free(op->versions);
	free(op);
}

void serve_backup(void *role, struct rpc_call *call,
		  const void *request ATTR_UNUSED)
{
	const struct term *t = role;
	struct backup_op *op;

	if (!require_cluster_key(call))
		return;
	op = mem_alloc(sizeof(*op));
	op->m = t->o.owner;
	op->call = call;
	if (op->m->o.versions)
		op->versions = version_log_export(
			op->m->o.versions, journal_namespace(t->o.journal),
			&op->len);
	journal_save(t->o.journal, &op->save, on_saved);
}
