/* Gives the put of a persist operation the bytes of its draft. */

#include <stdlib.h>

#include "base/mem.h"
#include "worker/persist/execution.h"
#include "worker/write/drafts.h"

struct draft_pull {
	struct draft_range_read read;
	struct ufs_pull *pull;
	struct execution *exec;
};

static void on_pulled(struct draft_range_read *read, int code)
{
	struct draft_pull *p = container_of(read, struct draft_pull, read);
	struct ufs_pull *pull = p->pull;

	if (code)
		err_set(&p->exec->unread, code,
			"cannot read the unpersisted data of %s: %s",
			p->exec->path,
			read->err.code ? read->err.msg : err_text(code));
	pull->hole = read->hole;
	free(p);
	pull->done(pull, code);
}

void execution_pull_draft(struct ufs_write *write, struct ufs_pull *pull)
{
	struct draft_pull *p = mem_alloc(sizeof(*p));

	p->pull = pull;
	p->exec = container_of(write, struct storage_call, write)->exec;
	p->read = (struct draft_range_read){
		.from = p->exec->req->staged,
		.offset = pull->offset,
		.buf = pull->buf,
		.len = pull->len,
		.done = on_pulled,
	};
	drafts_read_for_upload(p->exec->executor->drafts, &p->read);
}
