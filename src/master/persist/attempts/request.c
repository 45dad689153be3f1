/* Implements request.h. */

#include "master/persist/attempts/request.h"

#include <errno.h>
#include <sys/stat.h>

#include "core/namespace/conditions/conflicts.h"
#include "core/namespace/conditions/seen.h"
#include "core/namespace/conditions/seen_trees.h"
#include "core/namespace/links/links.h"
#include "master/persist/attempts/history.h"
#include "master/persist/checks/edits.h"
#include "master/persist/ops/loss.h"
#include "master/persist/steps/steps.h"
#include "wire/persist_errors.h"

/* ---- the facts ---- */

static bool has_path(const struct scheduled_op *s,
		     const struct persist_op_view *v, uint64_t id)
{
	char path[PERSIST_PATH];
	const ssize_t len = namespace_ufs_path(persister_tree(s->p), id, path,
					       sizeof(path));
	const schema_str now = { path, (size_t)len };
	const schema_str then = { v->path.ptr, v->path.len };

	return len >= 0 && schema_str_same(&now, &then);
}

/* Also updates the view with the workers that have the data now. */
static enum attempt_entry find_entry(struct preparation *a)
{
	struct persist_op_view *v = &a->view;
	struct inode_view now;

	if (!op_is_claimed(a->op))
		return ENTRY_IRRELEVANT;
	if (namespace_get_ino(persister_tree(a->op->p), v->ino, &now))
		return ENTRY_REMOVED;
	if (now.id != v->id)
		return ENTRY_REWRITTEN;
	if (now.staged.draft)
		v->staged = now.staged;
	return !op_failures(a->op) || has_path(a->op, v, now.id)
		       ? ENTRY_UNCHANGED
		       : ENTRY_RENAMED;
}

/* Sets `source` if the put is that of a hard link.  Returns false if the link
 * is outdated, and has no draft to fall back on.  A copy cannot be staged, so a
 * link that must be staged is uploaded. */
static bool find_source(struct preparation *a)
{
	const struct namespace *ns = persister_tree(a->op->p);
	const struct persist_op_view *v = &a->view;
	struct inode_view link;

	if (!persist_op_needs_source(v) &&
	    (!v->staged.draft || op_receipt(a->op).len ||
	     op_stage_mode(a->op) == STAGE_ALWAYS ||
	     namespace_get(ns, v->id, &link) || link.id == link.file_id))
		return true;
	return !persist_op_source(ns, v, &a->source, a->strings);
}

static bool find_other_than_delete(void *found, struct order_entry *e)
{
	*(bool *)found |= op_of_order(e)->kind != PERSIST_OP_DELETE;
	return !*(bool *)found;
}

/* Only deletes are overtaken (steps/step_overtake.c).  So an operation that
 * waits for anything but a delete has never run, not even under an earlier
 * leader. */
static bool cannot_have_run(const struct scheduled_op *s)
{
	bool found = false;

	if (s->order.blocked)
		order_walk(&s->order, ORDER_EARLIER, find_other_than_delete,
			   &found);
	return found;
}

/* Sets all conditions that could apply, except the admitted one. */
static void find_conditions(struct preparation *a)
{
	const struct namespace *ns = persister_tree(a->op->p);
	const struct persist_op_view *v = &a->view;
	struct persist_op_condition *c = a->conditions;

	if (op_link_race(a->op) == LINK_GIVES_WAY)
		c[CONDITION_OWN_LINK] = (struct persist_op_condition){
			.kind = REQUIRES_ABSENT,
			.version = seen_symlink_version(v->target,
							a->link_version),
			.implied = true,
		};
	persist_ops_condition(ns, v, &c[CONDITION_EXPLICIT], &a->tag_op);
	if (v->guarded)
		c[CONDITION_NO_LOSS].kind = REQUIRES_NO_LOSS;
	if (!S_ISDIR(v->mode))
		persist_ops_expected(ns, v, &c[CONDITION_IMPLIED]);
	else if (seen_tree_get(ns, v->number).state != INVENTORY_NONE)
		c[CONDITION_IMPLIED] = (struct persist_op_condition){
			.kind = v->kind == PERSIST_OP_MOVE ? REQUIRES_ABSENT
							   : REQUIRES_VERSION,
			.implied = true,
		};
}

bool preparation_gather(struct preparation *a)
{
	const struct scheduled_op *s = a->op;

	if (!op_view(s, &a->view))
		return false;

	const struct op_role role = steps_role(s);
	const enum attempt_entry entry = find_entry(a);
	const bool has_source = find_source(a);
	const struct persist_op_condition *c = a->conditions;

	find_conditions(a);
	a->data = a->source.id ? a->source.staged : a->view.staged;
	a->facts = (struct attempt_facts){
		.is_upload = s->kind == PERSIST_OP_PUT,
		.is_journal_only = a->view.journal_only,
		.completes_rename = op_is_claimed(s) && a->view.to.len,
		.blocks_others = order_blocks_others(&s->order),
		.entry = entry,
		.draft_is_lost = draft_is_lost(s->p, &a->view.staged),
		.data_is_lost = draft_is_lost(s->p, &a->data),
		.source_is_gone = !has_source,
		.command = op_command(s),
		.in_step = role.in_step,
		.step_has_others = role.has_others,
		.is_parent = role.is_parent,
		.overtakes = role.overtakes,
		.overtakes_unseen = role.overtakes_unseen,
		.effect = op_effect(s),
		.was_always_blocked =
			op_effect(s) >= EFFECT_TRIED && cannot_have_run(s),
		.has_receipt = op_receipt(s).len > 0,
		.failures = op_failures(s),
		.error = op_error(s),
		.error_is_transient = persist_error_is_transient(op_error(s)),
		.link_gives_way = c[CONDITION_OWN_LINK].kind,
		.has_explicit = c[CONDITION_EXPLICIT].kind,
		.is_guarded = c[CONDITION_NO_LOSS].kind,
		.has_implied = c[CONDITION_IMPLIED].implied,
	};
	return true;
}

/* ---- the request ---- */

static bool is_empty_directory(const struct namespace *ns, uint64_t ino)
{
	struct inode_view dir, child;

	return !namespace_get_ino(ns, ino, &dir) && S_ISDIR(dir.mode) &&
	       namespace_next(ns, dir.id, 0, &child) == -ENOENT;
}

struct overtaken_search {
	const struct scheduled_op *put;
	size_t found;
};

static void count_overtaken(void *owner, struct order_entry *e)
{
	struct overtaken_search *search = owner;
	const struct scheduled_op *op = op_of_order(e);

	search->found += op->kind == PERSIST_OP_DELETE &&
			 op->number < search->put->number;
}

/* Whether the put of a directory runs ahead of deletes that empty it.  What a
 * listing finds there then does not keep the directory in the storage. */
static bool precedes_deletes(const struct scheduled_op *s,
			     const struct persist_op_view *v)
{
	struct overtaken_search search = { s, 0 };

	order_each(&s->p->order, v->mount, v->path, count_overtaken, &search);
	return search.found > 0;
}

/* Returns the version that the storage had of the file before `v` moved it or
 * changed its attributes.  It is empty if that is no longer known. */
static schema_bytes op_known_version(const struct namespace *ns,
				     const struct persist_op_view *v,
				     struct file_strings *strings)
{
	struct inode_view file;
	struct file_info info;

	if ((v->kind != PERSIST_OP_MOVE && v->kind != PERSIST_OP_ATTRS) ||
	    !S_ISREG(v->mode))
		return (schema_bytes){ 0 };
	if (!namespace_get(ns, v->id, &file) &&
	    !namespace_locate(ns, &file, &info, strings) && !info.staged.draft)
		return info.version;
	return v->kind == PERSIST_OP_MOVE ? persist_ops_base_version(ns, v)
					  : (schema_bytes){ 0 };
}

/* Returns `source` as in struct carry_out_request. */
static struct file_info request_source(const struct preparation *a, bool again)
{
	const struct persist_op_view *v = &a->view;
	struct file_info source = { 0 };

	if (a->source.id && a->attempt.purpose != PURPOSE_ABANDON)
		return a->source;
	if (again || v->kind == PERSIST_OP_MOVE)
		source.version = op_known_version(persister_tree(a->op->p), v,
						  a->strings);
	source.path = edits_find_original(a->op, v);
	return source;
}

struct staged preparation_draft(const struct preparation *a)
{
	return a->facts.is_upload && !a->facts.has_receipt &&
			       a->attempt.purpose != PURPOSE_ABANDON
		       ? a->data
		       : (struct staged){ 0 };
}

struct carry_out_request preparation_request(struct preparation *a,
					     struct put_acls *acls)
{
	const struct scheduled_op *s = a->op;
	const struct persist_op_view *v = &a->view;
	const struct namespace *ns = persister_tree(s->p);
	const struct op_role role = steps_role(s);
	const enum attempt_purpose purpose = a->attempt.purpose;
	const struct persist_op_condition *condition =
		&a->conditions[a->attempt.condition];
	const bool has_target =
		v->kind == PERSIST_OP_MOVE || v->kind == PERSIST_OP_SET_ASIDE;
	const bool links = persist_ops_store_links(ns, v->mount);
	const bool puts = links && v->kind == PERSIST_OP_PUT;
	const bool empty = puts && is_empty_directory(ns, v->ino);
	const bool again =
		op_effect(s) >= EFFECT_TRIED || a->tag_op != v->number ||
		(op_effect(s) == EFFECT_STAGED && !a->facts.has_receipt);

	return (struct carry_out_request){
		.step = v->number,
		.tag = a->tag_op,
		.kind = a->attempt.condition == CONDITION_OWN_LINK
				? PERSIST_OP_DELETE
				: v->kind,
		.mount = v->mount,
		.path = v->path,
		.to = { v->to.ptr, has_target ? v->to.len : 0 },
		.mode = stored_acls_mode(s->p->o.loader, v),
		.uid = v->uid,
		.gid = v->gid,
		.length = v->length,
		.mtime_ns = v->mtime_ns,
		.target = v->target,
		/* After a failed condition the worker compares the bytes. */
		.staged = purpose == PURPOSE_PUBLISH && condition->implied
				  ? a->data
				  : preparation_draft(a),
		.again = again,
		.give_up = purpose == PURPOSE_ABANDON,
		.urgent = op_priority(s) == PRIORITY_URGENT,
		.source = request_source(a, again),
		.condition = *condition,
		.links = links,
		.empty = empty,
		.vacant = empty ? precedes_deletes(s, v)
				: puts && !role.overtakes &&
					  (role.overwrites ||
					   persist_op_is_first(ns, v)),
		.stage = purpose == PURPOSE_STAGE ? op_stage_mode(s)
						  : STAGE_NONE,
		.receipt = op_receipt(s),
		.stage_dir = { v->path.ptr,
			       role.stage_dir ? role.stage_dir - 1 : 0 },
		.contested = role.is_contested,
		.copies_first = role.in_step,
		.acls = stored_acls_for_put(s->p->o.loader, v, acls),
		.replaces = seen_has_object(ns, v->number),
	};
}
