/*
 * The worker's part of staged uploads (wire/persist.h): it decides what is
 * staged, checks receipts, and aborts uploads that will never be published.
 *
 * A receipt on the wire is a checksum followed by the driver's receipt.  The
 * checksum also covers the put's tag, length and path, so a driver never gets
 * a damaged receipt, or that of another put.
 */

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/crc32c.h"
#include "base/mem.h"
#include "core/namespace/persist/persist_ops.h"
#include "wire/persist_errors.h"
#include "worker/persist/execution.h"

enum { CHECKSUM_DIGITS = 8 };

static_assert(CHECKSUM_DIGITS + UFS_RECEIPT_MAX <= RECEIPT_MAX,
	      "a driver's receipt must fit into a reply");

char *staging_wrap_receipt(const struct execution *exec, const char *receipt)
{
	char *put = mem_printf("%" PRIu64 " %" PRIu64 " %s", exec->req->tag,
			       exec->req->length, exec->path);
	const uint32_t crc = crc32c(crc32c(0, put, strlen(put) + 1), receipt,
				    strlen(receipt));

	free(put);
	return mem_printf("%08" PRIx32 "%s", crc, receipt);
}

/* Returns the driver's receipt, or NULL if the request has no valid one. */
static char *staging_unwrap_receipt(const struct execution *exec)
{
	const schema_bytes given = exec->req->receipt;
	char *receipt, *wrapped;

	if (given.len <= CHECKSUM_DIGITS || given.len > RECEIPT_MAX)
		return NULL;
	receipt = mem_strn((const char *)given.ptr + CHECKSUM_DIGITS,
			   given.len - CHECKSUM_DIGITS);
	wrapped = staging_wrap_receipt(exec, receipt);
	if (strlen(wrapped) != given.len ||
	    memcmp(wrapped, given.ptr, given.len) != 0) {
		free(receipt);
		receipt = NULL;
	}
	free(wrapped);
	return receipt;
}

void staging_init(struct execution *exec)
{
	const struct carry_out_request *req = exec->req;
	const schema_bytes dir = req->stage_dir;

	if (req->kind != PERSIST_OP_PUT)
		return;
	if (S_ISREG(req->mode)) {
		exec->stage_dir = mem_strn(dir.len ? dir.ptr : "", dir.len);
		exec->receipt = staging_unwrap_receipt(exec);
	}
	if (!req->give_up && (req->receipt.len || req->stage))
		exec->phase = req->receipt.len ? PUT_PUBLISH : PUT_STAGE;
}

bool staging_is_skipped(const struct execution *exec)
{
	const struct ufs_write_ops *ops = exec->ufs->ops->write;
	const struct carry_out_request *req = exec->req;

	return exec->phase == PUT_STAGE &&
	       (!ops->stage || !S_ISREG(req->mode) || !req->length ||
		req->source.id || (req->contested && !ops->rename) ||
		(req->stage == STAGE_IF_FREE &&
		 req->length < ops->stage_min_bytes));
}

struct staging_abort {
	struct storage_call op;
	struct err outcome; /* of the publishing */
};

/* After a transient failure the leader retries, so that nothing leaks. */
static void on_staging_aborted(struct storage_call *op, int code)
{
	struct staging_abort *a = container_of(op, struct staging_abort, op);

	if (code && persist_error_is_transient((uint32_t)err_errno(code))) {
		op->exec->result = PERSIST_OP_DONE;
		execution_end(op->exec, code, op->err);
	} else {
		execution_end(op->exec, a->outcome.code, &a->outcome);
	}
	free(a);
}

void staging_end(struct execution *exec, int code, const struct err *err)
{
	const bool is_futile = exec->result != PERSIST_OP_DONE ||
			       exec->is_redundant || code == -ESTALE ||
			       ufs_error_is_final(code);
	struct staging_abort *a;

	if (exec->phase != PUT_PUBLISH || !is_futile) {
		execution_end(exec, code, err);
		return;
	}
	a = mem_alloc(sizeof(*a));
	if (code)
		err_set(&a->outcome, code, "%s",
			err->code ? err->msg : err_text(code));
	a->op.exec = exec;
	a->op.write = (struct ufs_write){ .path = exec->path,
					  .tag = exec->req->tag,
					  .stage_dir = exec->stage_dir,
					  .receipt = exec->receipt };
	storage_call_write(&a->op, exec->ufs->ops->write->discard,
			   on_staging_aborted);
}
