/* Serves the listings of read-ahead across files (enum list_guess). */

#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "core/namespace/tree/restored.h"
#include "master/metadata/own_options.h"
#include "master/serve/serve.h"
#include "master/serve/serve_page.h"

/* A group of listings may end without the directory. */
enum { WAITS_MAX = 3 };

struct guess_op {
	struct term *term;
	struct rpc_call *call;
	const struct list_request *req;
	uint64_t dir;
	unsigned waits;
	struct loader_wait wait;
};

/* A listing that has failed or was cut short may still have brought names. */
static void guess_step(struct loader_wait *w, int code, const struct err *)
{
	struct guess_op *op = container_of(w, struct guess_op, wait);
	const struct namespace *ns = journal_namespace(op->term->o.journal);
	struct inode_view dir, next;
	const bool exists = !namespace_get(ns, op->dir, &dir);

	if (exists && (dir.complete_ms ||
		       !page_first(ns, dir.id, 0, op->req->after_name, &next)))
		reply_list(op->term, op->call, op->req, &dir);
	else if (exists && !code && op->waits++ < WAITS_MAX &&
		 speculation_await_names(&op->term->loader, &dir,
					 op->req->guess == GUESS_EXPECTED, w))
		return;
	else
		rpc_fail_err(op->call, -ENODATA, NULL);
	free(op);
}

void serve_list_guess(struct term *t, struct rpc_call *call,
		      const struct list_request *req,
		      const struct inode_view *dir)
{
	struct guess_op *op;

	if (!S_ISDIR(dir->mode) || !dir->mount ||
	    restored_has(journal_namespace(t->o.journal), dir->id) ||
	    !own_options_of(journal_namespace(t->o.journal), dir->mount)
		     .preload) {
		rpc_fail_err(call, -ENODATA, NULL);
		return;
	}
	if (req->guess == GUESS_EXPECTED && !req->after_name.len)
		speculation_note_use(&t->loader, dir->id, USED_BY_LISTING);
	op = mem_alloc(sizeof(*op));
	*op = (struct guess_op){ t, call, req, dir->id,
				 .wait.done = guess_step };
	guess_step(&op->wait, 0, NULL);
}
