/*
 * Serves the call `moved`, in which a worker reports one page of a directory
 * move or of a recursive removal.
 *
 * For files that the worker has only found, the leader says which of them the
 * operation does not know.  It journals the copies of a move, and the versions
 * that are spared for puts, before the worker deletes anything.
 */

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "core/namespace/conditions/seen_trees.h"
#include "master/persist/attempts/calls.h"
#include "master/persist/attempts/history.h"
#include "master/persist/service/service.h"
#include "master/persist/steps/steps.h"

struct tree_page {
	struct rpc_call *call;
	struct journal_req journal;
	uint32_t unknown[PERSIST_BATCH];
	uint64_t heirs[PERSIST_BATCH], followers[PERSIST_BATCH];
	schema_bytes inherited[PERSIST_BATCH];
	size_t n_unknown, n_heirs, n_followers;
};

static char *path_join(schema_bytes top, schema_bytes below)
{
	return mem_printf("%.*s/%.*s", (int)top.len, (const char *)top.ptr,
			  (int)below.len, (const char *)below.ptr);
}

/* A search for the first operation after `after` that affects a file. */
struct follower_search {
	schema_bytes path;
	uint64_t after;
	struct persist_op_view first;
};

static void follower_check(void *owner, struct order_entry *e)
{
	const struct scheduled_op *op = op_of_order(e);
	struct follower_search *search = owner;
	struct persist_op_view v;

	if (op->number <= search->after ||
	    (search->first.number && op->number >= search->first.number) ||
	    !op_view(op, &v))
		return;
	if (!S_ISDIR(v.mode) ? is_same_path(v.path, search->path) ||
				       (v.kind == PERSIST_OP_MOVE &&
					is_same_path(v.to, search->path))
			     : (v.kind == PERSIST_OP_MOVE ||
				v.kind == PERSIST_OP_DELETE_TREE) &&
				       v.path.len < search->path.len &&
				       is_at_or_below(search->path, v.path))
		search->first = v;
}

/* Returns the next operation on a file that `move` has copied, or 0.  Later
 * moves of directories may first give the copy other paths. */
static uint64_t find_follower(const struct persister *p,
			      struct persist_op_view move, schema_bytes below)
{
	char *path = path_join(move.to, below), *next;
	struct follower_search search;

	for (;;) {
		search = (struct follower_search){
			.path = { path, strlen(path) }, .after = move.number
		};
		order_each(&p->order, move.mount, search.path, follower_check,
			   &search);
		move = search.first;
		if (!S_ISDIR(move.mode) || move.kind != PERSIST_OP_MOVE)
			break;
		next = path_join(
			move.to,
			(schema_bytes){ path + move.path.len + 1,
					search.path.len - move.path.len - 1 });
		free(path);
		path = next;
	}
	free(path);
	return S_ISDIR(move.mode) ? 0 : move.number;
}

static void page_note_heir(struct tree_page *page, const struct scheduled_op *s,
			   schema_bytes top, schema_bytes below,
			   schema_bytes version)
{
	char *path = path_join(top, below);
	const uint64_t heir =
		steps_heir(s, (schema_bytes){ path, strlen(path) });

	free(path);
	if (!heir)
		return;
	page->heirs[page->n_heirs] = heir;
	page->inherited[page->n_heirs++] = version;
}

static void page_examine(struct tree_page *page, const struct scheduled_op *s,
			 const struct persist_op_view *v,
			 const struct moved_request *req)
{
	const struct namespace *ns = persister_tree(s->p);

	for (uint32_t i = 0; i < req->paths.n; i++) {
		if (req->lengths.n &&
		    !seen_tree_knows(ns, s->number, req->paths.at[i],
				     req->were.at[i], req->lengths.at[i]))
			page->unknown[page->n_unknown++] = i;
		else if (steps_role(s).spares &&
			 (s->kind != PERSIST_OP_MOVE || !req->lengths.n))
			page_note_heir(page, s, v->path, req->paths.at[i],
				       req->were.at[i]);
	}
}

static void page_reply(struct tree_page *page, int code)
{
	const struct moved_reply reply = {
		.taken = true,
		.unknown = { page->unknown, page->n_unknown },
	};

	if (code)
		rpc_fail(page->call, code,
			 "cannot journal the copied objects: %s",
			 err_text(code));
	else
		rpc_reply(page->call, &reply);
	free(page);
}

static void page_on_journalled(struct journal_req *req,
			       const struct namespace_result *res)
{
	page_reply(container_of(req, struct tree_page, journal), res->code);
}

void persister_moved(struct persister *p, struct rpc_call *call,
		     const struct moved_request *req)
{
	struct scheduled_op *s = calls_find_op(p, req);
	struct journal_record r = { .type = JOURNAL_moved };
	struct persist_op_view v;
	struct tree_page *page;

	if (!s || !op_view(s, &v)) {
		rpc_fail(call, -ESTALE, "the persist operation was reassigned");
		return;
	}
	if (req->paths.n > PERSIST_BATCH || req->were.n != req->paths.n ||
	    ((s->kind != PERSIST_OP_MOVE || req->lengths.n) &&
	     req->lengths.n != req->paths.n)) {
		rpc_fail(call, -EINVAL, "the list of files is invalid");
		return;
	}
	op_note_advance(s);
	page = mem_alloc(sizeof(*page));
	page->call = call;
	page_examine(page, s, &v, req);
	if (s->kind == PERSIST_OP_MOVE && !req->lengths.n) {
		r.moved = (struct moved_record){
			.paths = req->paths,
			.were = req->were,
			.versions = req->versions,
			.server_times = req->server_times,
			.collided = req->collided,
			.asides = req->asides,
		};
		while (page->n_followers < req->paths.n) {
			page->followers[page->n_followers] = find_follower(
				p, v, req->paths.at[page->n_followers]);
			page->n_followers++;
		}
		r.moved.followers = (schema_u64_array){ page->followers,
							page->n_followers };
		op_history(s)->moved += req->paths.n + req->collided.n;
	} else if (!page->n_heirs) {
		page_reply(page, 0);
		return;
	}
	r.moved.step = req->step;
	r.moved.heirs = (schema_u64_array){ page->heirs, page->n_heirs };
	r.moved.inherited =
		(schema_bytes_array){ page->inherited, page->n_heirs };
	moving_note_copies(p->o.loader, &r.moved);
	journal_submit(p->o.journal, &r, &page->journal, page_on_journalled);
}
