/* Serves `acached admin backup`: writes a checkpoint, which the command then
 * downloads with `checkpoint` calls (serve_checkpoint.c). */

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "master/journal/backup.h"
#include "master/leftovers/leftovers.h"
#include "master/serve/serve.h"
#include "runtime/loop/timeout.h"

/* Keeps the checkpoint until the download starts. */
#define KEEP_MS timeout_scaled(3000)

struct backup_op {
	struct journal_save save;
	struct master *m;
	struct rpc_call *call;
	char *versions;
	size_t len;
};

/* The versions must be those of the checkpoint's moment.  Earlier ones would
 * lack some, and a restore must not let its changes replace later ones. */
static void on_begins(struct journal_save *s)
{
	struct backup_op *op = container_of(s, struct backup_op, save);

	free(op->versions);
	op->versions = leftovers_export(
		op->m->o.backups, journal_namespace(op->m->journal), &op->len);
}

/* Other backups may be reading this checkpoint, or the one before it. */
static void backup_set_appendix(struct backup_op *op, uint64_t index)
{
	struct appendix *a = op->m->appendices;

	if (a->index == index)
		return;
	free(a[1].bytes);
	a[1] = a[0];
	a->index = index;
	a->bytes = backup_make_appendix(op->versions, op->len, &a->len);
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

void serve_backup(void *role, struct rpc_call *call, const void *)
{
	const struct term *t = role;
	struct backup_op *op;

	if (!require_cluster_key(call))
		return;
	op = mem_alloc(sizeof(*op));
	op->m = t->o.owner;
	op->call = call;
	if (op->m->o.backups)
		op->save.begins = on_begins;
	journal_save(t->o.journal, &op->save, on_saved);
}
