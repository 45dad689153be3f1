/*
 * Decides which files of a page a directory's move or removal may touch
 * (tree.c), and reports the copies to the leader.
 */

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "ufs/ufs_temporary.h"
#include "worker/persist/tree.h"

/* ---- reports to the leader ---- */

/* Takes the files that the leader does not know out of the page, and those that
 * a removal spares.  A hidden upload of ours is in no namespace. */
static void keep_unknown(struct tree_operation *t, schema_u32_array unknown)
{
	size_t next = 0, n = 0;

	for (size_t i = 0; i < t->n_page; i++) {
		struct found_entry *e = t->page[i];
		const uint64_t hash = path_hash(e->from);
		bool is_foreign = next < unknown.n && unknown.at[next] == i;

		next += is_foreign;
		is_foreign &= !ufs_is_spill(e->from);
		if (is_foreign && !t->moves)
			t->exec->result = PERSIST_OP_CONFLICT;
		if (is_foreign || (!t->moves && map_get(&t->spared, hash))) {
			map_put(&t->refused, hash, t->exec);
			tree_entry_free(e);
		} else {
			t->page[n++] = e;
		}
	}
	t->n_page = n;
	t->found_files |= n > 0;
}

static void on_reported(struct cluster_call *call, int code, const void *reply)
{
	struct tree_operation *t =
		container_of(call, struct tree_operation, report);

	t->exec->reporting = NULL;
	t->requests--;
	tree_fail(t, code, &call->err);
	if (!code && t->phase == TREE_ASKS)
		keep_unknown(t, ((const struct moved_reply *)reply)->unknown);
	tree_advance(t);
}

static schema_bytes path_below(const char *path, const char *top)
{
	return (schema_bytes){ path + strlen(top) + 1,
			       strlen(path) - strlen(top) - 1 };
}

void tree_report_page(struct tree_operation *t)
{
	const struct cluster_call_options how = { .target = CLUSTER_MASTER };
	schema_bytes *paths = mem_array((size_t)5 * PAGE, sizeof(*paths));
	schema_bytes *were = paths + PAGE, *versions = were + PAGE;
	schema_bytes *collided = versions + PAGE, *asides = collided + PAGE;
	uint64_t times[PAGE], lengths[PAGE];
	struct execution *exec = t->exec;
	const bool asks = t->phase == TREE_ASKS;
	size_t n = 0, n_collided = 0;

	for (size_t i = 0; i < t->n_page; i++) {
		const struct found_entry *e = t->page[i];
		const struct ufs_version *was =
			asks ? &e->stat.version : &e->was;

		if (!asks && !e->copied)
			continue;
		t->has_reported |= !asks;
		if (e->collided) {
			collided[n_collided] = path_below(e->from, exec->path);
			asides[n_collided++] = path_below(e->to, exec->to);
			continue;
		}
		paths[n] = path_below(e->from, exec->path);
		times[n] = e->stat.server_time;
		lengths[n] = e->stat.size;
		were[n] = (schema_bytes){ was->bytes, was->len };
		versions[n++] =
			(schema_bytes){ e->version.bytes, e->version.len };
	}
	const struct moved_request req = {
		.worker = exec->executor->env->id,
		.permit = exec->req->permit,
		.step = exec->req->step,
		.paths = { paths, n },
		.were = { were, n },
		.versions = { versions, n },
		.server_times = { times, n },
		.lengths = { lengths, asks ? n : 0 },
		.collided = { collided, n_collided },
		.asides = { asides, n_collided },
	};
	t->requests++;
	exec->reporting = &t->report;
	cluster_send(exec->executor->cluster, &t->report, &how,
		     RPC_MASTER_METHOD(moved), &req, on_reported);
	free(paths);
}

/* ---- deleting ---- */

bool tree_deletes(const struct tree_operation *t, const struct found_entry *e)
{
	const void *stays = map_get(&t->refused, path_hash(e->from));

	if (S_ISDIR(e->stat.mode))
		return stays != t;
	return !stays && (!t->moves || (e->copied && !e->renamed));
}

static void on_files_removed(struct storage_call *op, int code)
{
	struct tree_request *r = container_of(op, struct tree_request, op);
	struct tree_operation *t = r->tree;

	for (size_t i = 0; i < r->n_targets; i++) {
		const struct target *file = &r->targets[i];

		if (file->state != TARGET_FOREIGN)
			continue;
		map_put(&t->refused, path_hash(file->path), t->exec);
		if (t->moves)
			source_warn_of_change(t->exec, file->path);
		else
			t->exec->result = PERSIST_OP_CONFLICT;
	}
	free(r->targets);
	free(r->conditions);
	tree_request_end(op, code);
}

static void request_add_file(struct tree_request *r,
			     const struct found_entry *e)
{
	const struct ufs_version *version =
		r->tree->moves ? &e->was : &e->stat.version;
	struct persist_op_condition *c = &r->conditions[r->n_targets];
	struct target *file = &r->targets[r->n_targets++];

	*file = (struct target){ .path = e->from, .wanted = c };
	if (!r->tree->checks)
		return;
	*c = (struct persist_op_condition){
		.kind = REQUIRES_VERSION,
		.version = { version->bytes, version->len },
	};
	file->state = TARGET_SEEN;
	file->found = e->stat;
}

/* The listing is the check of a removal.  The copies of a move may have taken
 * long since then. */
void tree_remove_files(struct tree_operation *t, size_t first, size_t end)
{
	size_t n = 0;

	for (size_t i = first; i < end; i++)
		n += tree_deletes(t, t->page[i]);
	if (!n)
		return;

	struct tree_request *r =
		tree_request_new(t, end - first == 1 ? t->page[first] : NULL);

	r->targets = mem_array(n, sizeof(*r->targets));
	r->conditions = mem_array(n, sizeof(*r->conditions));
	for (size_t i = first; i < end; i++)
		if (tree_deletes(t, t->page[i]))
			request_add_file(r, t->page[i]);
	if (t->moves)
		targets_check_and_remove(&r->op, r->targets, n,
					 on_files_removed);
	else
		targets_remove(&r->op, r->targets, n, on_files_removed);
}
