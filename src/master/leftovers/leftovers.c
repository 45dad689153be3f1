/* Implements leftovers.h.  Each poll takes the next step, once the requests and
 * records of the last one have ended. */
#include "master/leftovers/leftovers.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "core/namespace/conditions/conflicts.h"
#include "core/namespace/format.h"
#include "core/namespace/persist/recover.h"
#include "core/namespace/persist/refusals.h"
#include "launch/run_hints.h"
#include "master/leftovers/comparison.h"
#include "master/leftovers/confirmed.h"
#include "master/leftovers/old_format.h"
#include "master/leftovers/siblings.h"
#include "master/leftovers/version_log.h"
#include "runtime/loop/loop_uv.h"
#include "ufs/ufs_temporary.h"

#define LOG_MODULE "master"
#include "runtime/report/log.h"

enum {
	/* As `interrupted_ms`: an unknown version is foreign at any date. */
	NO_DATE_EXCUSES = 1,
	FRESH_MS = 2000, /* see struct admission */
};

enum leftovers_state {
	LEFTOVERS_IDLE,
	LEFTOVERS_COMPARING,
	LEFTOVERS_STOPPING, /* the persister and the uploads */
	LEFTOVERS_UNDOING,
	LEFTOVERS_FINDING_GONE,
	LEFTOVERS_KEEPING,
	LEFTOVERS_KEEPING_SPILLS,
};

struct leftovers {
	struct version_log log;
	struct confirmed confirmed;
	uint64_t interrupted_ms;
	uint32_t format; /* as in struct comparison */
	enum leftovers_state state;
	struct comparison comparison;
	struct map adopted; /* by the ID of the mount */
	struct partial_dirs partial;
	struct err verdict;

	/* For leftovers_admit(). */
	char *state_dir;
	struct comparison live;
	struct map admissions; /* by operation */
	struct map refusing;   /* the mounts whose foreign object is logged */
	struct ufs_version admitted; /* that of the last condition */

	struct journal *journal;
	struct namespace *backup; /* if set, it takes the records instead */
	uint64_t now_ms;          /* the time of those */
	uint64_t made;            /* as in struct recover_record */
	unsigned records;         /* in flight */
	/* The steps that are still to be journalled, the next one last. */
	struct leftovers_step {
		enum recover_action action;
		uint64_t id;
	} *steps;
	size_t n_steps, capacity;
};

struct leftovers_record {
	struct journal_req req;
	struct leftovers *l;
	enum journal_type type;
};

void leftovers_read_adopted(struct leftovers *l)
{
	uint32_t *ids = run_mounts_read(l->state_dir);

	map_close(&l->adopted);
	map_init(&l->adopted);
	for (const uint32_t *id = ids; *id; id++)
		map_put(&l->adopted, *id, l);
	free(ids);
}

struct leftovers *leftovers_new(const char *state_dir, uint64_t interrupted_ms)
{
	struct leftovers *l = mem_alloc(sizeof(*l));

	l->state_dir = mem_str(state_dir);
	version_log_open(&l->log, l->state_dir);
	leftovers_read_adopted(l); /* The master may restart during a pass. */
	l->interrupted_ms = interrupted_ms;
	l->format = old_format_load(state_dir, interrupted_ms);
	return l;
}

struct leftovers *leftovers_new_for_backups(const char *dir)
{
	struct leftovers *l = mem_alloc(sizeof(*l));

	version_log_open_in_memory(&l->log, dir, &l->live.known);
	l->live.of_backup = true;
	l->interrupted_ms = NO_DATE_EXCUSES;
	/* An older format could only let a date excuse an object here. */
	l->format = FORMAT_NEWEST;
	return l;
}

char *leftovers_export(const struct leftovers *l, const struct namespace *ns,
		       size_t *len)
{
	return version_log_export(&l->log, ns, len);
}

const char *leftovers_state_dir(const struct leftovers *l)
{
	return l->state_dir;
}

bool leftovers_are_inherited(const struct leftovers *l)
{
	return l->interrupted_ms != 0;
}

int leftovers_save_format(struct leftovers *l, uint32_t format, struct err *err)
{
	/* Later formats log the same.  The file of an earlier migration, which
	 * ended at FORMAT_0_9, must stay. */
	if (!leftovers_are_inherited(l) || format >= FORMAT_0_9)
		return 0;
	l->format = format;
	return old_format_save(l->state_dir, l->interrupted_ms, format, err);
}

bool leftovers_stay(const struct leftovers *l, uint32_t mount)
{
	return leftovers_are_inherited(l) && !map_get(&l->adopted, mount);
}

bool leftovers_stay_anywhere(const struct leftovers *l,
			     const struct namespace *ns)
{
	struct mount_view m = { 0 };

	while (!namespace_next_mount(ns, m.id, &m))
		if (leftovers_stay(l, m.id))
			return true;
	return false;
}

void leftovers_applying(struct leftovers *l, const struct namespace *ns,
			const struct journal_record *r)
{
	version_log_applying(&l->log, ns, r);
	if (!l->live.of_backup)
		confirmed_applying(&l->confirmed, ns, r);
}

bool leftovers_confirm(const struct leftovers *l, const struct file_info *f)
{
	return confirmed_has(&l->confirmed, f);
}

/* ---- records ---- */

static void leftovers_fail(struct leftovers *l, int code)
{
	err_set(&l->comparison.all.failure, -EPERM,
		"%s, and the writes cannot be set aside: %s", l->verdict.msg,
		err_text(code));
}

static void leftovers_on_record(struct journal_req *req,
				const struct namespace_result *res)
{
	struct leftovers_record *r =
		container_of(req, struct leftovers_record, req);

	if (res->code || (r->type == JOURNAL_recover && !res->updated))
		leftovers_fail(r->l, res->code ? res->code : -EBUSY);
	r->l->records--;
	free(r);
}

static void leftovers_submit(struct leftovers *l, struct journal_record *record)
{
	struct leftovers_record *r = mem_alloc(sizeof(*r));
	struct namespace_result res;

	r->l = l;
	r->type = record->type;
	l->records++;
	if (!l->backup) {
		journal_submit(l->journal, record, &r->req,
			       leftovers_on_record);
		return;
	}
	record->stamp.time_ms = l->now_ms;
	assert(!format_missing_step(namespace_format(l->backup),
				    journal_record_needs(record)));
	namespace_apply(l->backup, record, &res);
	leftovers_on_record(&r->req, &res);
}

static void leftovers_push(struct leftovers *l, enum recover_action action,
			   uint64_t id)
{
	if (l->n_steps == l->capacity) {
		l->capacity = 2 * l->capacity + PERSIST_BATCH;
		l->steps = mem_resize(l->steps, l->capacity, sizeof(*l->steps));
	}
	l->steps[l->n_steps++] = (struct leftovers_step){ action, id };
}

static void leftovers_submit_steps(struct leftovers *l)
{
	struct journal_record record = { .type = JOURNAL_recover };
	uint32_t actions[PERSIST_BATCH];
	uint64_t ids[PERSIST_BATCH];
	size_t n = 0;

	for (; l->n_steps && n < PERSIST_BATCH; n++) {
		actions[n] = l->steps[--l->n_steps].action;
		ids[n] = l->steps[l->n_steps].id;
	}
	record.recover = (struct recover_record){ .made = l->made,
						  .applied = INT64_MAX,
						  .actions = { actions, n },
						  .ids = { ids, n } };
	leftovers_submit(l, &record);
}

/* ---- setting aside ---- */

/* Returns whether any mount has a foreign object.  That is logged first, since
 * the rest of the leftovers might not show it after a crash. */
static bool leftovers_judge(struct leftovers *l, const struct namespace *ns)
{
	struct mount_view m = { 0 };

	l->verdict = (struct err){ 0 };
	while (!namespace_next_mount(ns, m.id, &m)) {
		const char *path = comparison_foreign(&l->comparison, m.id);
		const struct err before = l->verdict;
		int rv;

		if (!path)
			continue;
		err_set(&l->verdict, -ESTALE, "%s%s %s in %.*s", before.msg,
			before.code ? " and"
				    : "another writer has added, changed or "
				      "removed",
			path, (int)m.uri.len, m.uri.ptr);
		rv = version_log_foreign(&l->log, m.id, path);
		if (rv)
			leftovers_fail(l, rv);
	}
	return l->verdict.code;
}

static bool op_is_for_spill(const struct persist_op_view *op)
{
	char *path = mem_strn(op->path.ptr, op->path.len);
	const bool is = ufs_is_spill(path);

	free(path);
	return is;
}

/* The comparison has changed its own copy of the log. */
static void leftovers_undo(struct leftovers *l, const struct namespace *ns)
{
	struct persist_op_view op = { 0 };
	struct known logged = { 0 };

	version_log_load(&l->log, &logged);
	while (persist_ops_next(ns, op.number, &op))
		if (comparison_foreign(&l->comparison, op.mount) &&
		    !op_is_for_spill(&op)) {
			leftovers_push(l, RECOVER_UNDO, op.number);
			partial_dirs_add_undone(&l->partial, &logged, &op);
		}
	known_clear(&logged);
}

/* A spilled file exists only in the storage.  If its entry is gone, a refusal
 * ends the move. */
static void leftovers_keep_spills(struct leftovers *l,
				  const struct namespace *ns)
{
	struct inode_view v;
	struct persist_op_view op = { 0 };

	while (persist_ops_next(ns, op.number, &op)) {
		const struct persist_op_end end = {
			.step = op.number,
			.result = PERSIST_OP_REFUSED,
			.trouble = EEXIST,
			.why = { l->verdict.msg, strlen(l->verdict.msg) },
		};
		struct journal_record record = { .type = JOURNAL_persist,
						 .persist.ends = { &end, 1 } };

		if (op.kind != PERSIST_OP_MOVE ||
		    !comparison_foreign(&l->comparison, op.mount))
			continue;
		if (!namespace_get(ns, op.id, &v))
			leftovers_push(l, RECOVER_KEEP_SPILL, op.number);
		else if (refusals_may_end(ns, op.number))
			leftovers_submit(l, &record);
	}
}

/* Returns the highest directory at or above the entry that is gone, or 0.  A
 * file that is kept inside would bring it back, and it could pass for a save.
 */
static uint64_t leftovers_gone_above(const struct leftovers *l,
				     const struct namespace *ns,
				     struct inode_view v)
{
	uint64_t top = 0;

	do {
		if (map_get(&l->comparison.gone, v.id))
			top = v.id;
	} while (v.mount && !v.is_mount_point &&
		 !namespace_get(ns, v.parent, &v));
	return top;
}

static void leftovers_keep(struct leftovers *l, const struct namespace *ns)
{
	struct backlog_view b = { 0 };
	struct inode_view v;

	while (pending_next_entry(ns, &b, &v)) {
		const uint64_t gone = leftovers_gone_above(l, ns, v);

		if (gone)
			leftovers_push(l, RECOVER_KEEP_GONE, gone);
		if (gone || !comparison_takes(&l->comparison, &b) ||
		    !comparison_foreign(&l->comparison, v.mount) ||
		    memmem(v.name.ptr, v.name.len, KEPT_PREFIX,
			   strlen(KEPT_PREFIX)))
			continue;
		leftovers_push(l, RECOVER_KEEP_UNSTORED, v.id);
	}
}

static void leftovers_note_kept(struct leftovers *l, const struct namespace *ns,
				const struct inode_view *v,
				char first[CONFLICT_PATH])
{
	char path[CONFLICT_PATH];

	if (!comparison_foreign(&l->comparison, v->mount) ||
	    namespace_ufs_path(ns, v->id, path, sizeof(path)) <= 0)
		return;
	partial_dirs_add_kept(&l->partial, v->mount, path);
	if (!*first)
		memcpy(first, path, strlen(path) + 1);
}

/* Visits the files that were kept, and gets the path of the first one. */
static void leftovers_find_kept(struct leftovers *l, const struct namespace *ns,
				char first[CONFLICT_PATH])
{
	struct persist_op_view op = { 0 };
	struct backlog_view b = { 0 };
	struct inode_view v;

	while (pending_next_entry(ns, &b, &v))
		if (!S_ISDIR(v.mode) && !pending_was_left_open(&b))
			leftovers_note_kept(l, ns, &v, first);
	while (persist_ops_next(ns, op.number, &op))
		if (!namespace_get(ns, op.id, &v))
			leftovers_note_kept(l, ns, &v, first);
}

static void leftovers_complete_verdict(struct leftovers *l,
				       const struct namespace *ns)
{
	const struct err cause = l->verdict;
	char kept[CONFLICT_PATH] = "", *uris;
	size_t len;
	int rv;

	leftovers_find_kept(l, ns, kept);
	uris = partial_dirs_format(&l->partial, ns, &len);
	rv = run_partial_dirs_write(l->state_dir, uris, len);
	free(uris);
	err_set(&l->verdict, cause.code,
		"%s since an earlier run was interrupted, so its unpersisted "
		"changes are not applied there%s%s%s",
		cause.msg,
		rv && len ? ", and some directories stay partial" : "",
		*kept ? "; files are kept, such as " : "", kept);
}

/* ---- polling ---- */

static int leftovers_end(struct leftovers *l, const struct err *result,
			 struct err *err)
{
	*err = *result;
	comparison_clear(&l->comparison);
	partial_dirs_clear(&l->partial);
	l->state = LEFTOVERS_IDLE;
	l->n_steps = 0;
	return err->code;
}

int leftovers_poll(struct leftovers *l, struct persister *p,
		   struct mounts *mounts, struct err *err)
{
	const struct namespace *ns = journal_namespace(p->o.journal);
	struct comparison *c = &l->comparison;

	if (!l->interrupted_ms)
		return err_set(err, -EPERM, "the job has not been interrupted");
	if (c->all.checks || l->records ||
	    (l->state == LEFTOVERS_STOPPING && !persister_idle(p)))
		return -EINPROGRESS;
	if (c->all.failure.code)
		return leftovers_end(l, &c->all.failure, err);
	l->journal = p->o.journal;
	if (l->n_steps) {
		leftovers_submit_steps(l);
		return -EINPROGRESS;
	}
	switch (l->state++) {
	case LEFTOVERS_IDLE:
		c->adopted = &l->adopted;
		c->interrupted_ms = l->interrupted_ms;
		c->format = l->format;
		version_log_load(&l->log, &c->known);
		comparison_start(c, mounts, ns);
		break;
	case LEFTOVERS_COMPARING:
		comparison_conclude(c);
		if (!leftovers_judge(l, ns))
			return leftovers_end(l, &l->verdict, err);
		persister_stop(p);
		comparison_abort_uploads(c, mounts, ns);
		break;
	case LEFTOVERS_STOPPING:
		l->made = persist_ops_totals(ns).made;
		leftovers_undo(l, ns);
		comparison_check_partial(c, mounts, ns, &l->partial);
		break;
	case LEFTOVERS_UNDOING:
		comparison_find_gone(c, mounts, ns);
		break;
	case LEFTOVERS_FINDING_GONE:
		leftovers_keep(l, ns);
		break;
	case LEFTOVERS_KEEPING:
		leftovers_keep_spills(l, ns);
		break;
	case LEFTOVERS_KEEPING_SPILLS:
		leftovers_complete_verdict(l, ns);
		return leftovers_end(l, &l->verdict, err);
	}
	return -EINPROGRESS;
}

/* ---- the leftovers of a backup ---- */

static void backup_await_checks(struct leftovers *l, struct mounts *mounts)
{
	loop_uv_update_clock(mounts->env.loop);
	while (l->comparison.all.checks)
		loop_uv_run_once(mounts->env.loop);
}

static void backup_apply_steps(struct leftovers *l)
{
	while (l->n_steps && !l->comparison.all.failure.code)
		leftovers_submit_steps(l);
	l->n_steps = 0;
}

static void backup_set_aside(struct leftovers *l, struct mounts *mounts)
{
	struct comparison *c = &l->comparison;
	const struct namespace *ns = l->backup;

	c->all.failure = (struct err){ 0 };
	l->made = persist_ops_totals(ns).made;
	leftovers_undo(l, ns);
	backup_apply_steps(l);
	if (c->all.failure.code)
		return;
	comparison_find_gone(c, mounts, ns);
	backup_await_checks(l, mounts);
	/* At worst, a kept file brings its directory back. */
	c->all.failure = (struct err){ 0 };
	leftovers_keep(l, ns);
	backup_apply_steps(l);
	leftovers_keep_spills(l, ns);
	backup_apply_steps(l);
}

static void backup_judge(struct leftovers *l, struct mounts *mounts,
			 const struct mount_view *m)
{
	struct comparison *c = &l->comparison;
	const char *path;

	comparison_start(c, mounts, l->backup);
	backup_await_checks(l, mounts);
	path = comparison_foreign(c, m->id);
	if (path) {
		err_set(&l->verdict, -ESTALE, "%s is not as the backup knew it",
			path);
		log_warn("the backup's unpersisted changes are set aside",
			 "uri=%.*s why=\"%s\" effect=\"%s\"", (int)m->uri.len,
			 m->uri.ptr, l->verdict.msg,
			 "renames and removals are dropped, and files go "
			 "to " KEPT_PATTERN);
		backup_set_aside(l, mounts);
	} else if (c->all.failure.code) {
		refusals_guard_mount(l->backup, m->id);
		log_warn("cannot compare the backup with its storage",
			 "uri=%.*s error=\"%s\" effect=\"%s\"", (int)m->uri.len,
			 m->uri.ptr, c->all.failure.msg,
			 "its unpersisted changes will replace or delete no "
			 "object");
		c->all.failure = (struct err){ 0 };
	}
}

static void backup_find_mounts(struct leftovers *l, struct map *changed)
{
	struct persist_op_view op = { 0 };
	struct backlog_view b = { 0 };
	struct inode_view v;

	while (pending_next_entry(l->backup, &b, &v))
		if (v.mount)
			map_put(changed, v.mount, l);
	while (persist_ops_next(l->backup, op.number, &op))
		map_put(changed, op.mount, l);
}

int leftovers_of_backup(struct namespace *ns, schema_bytes versions,
			uint32_t format, const char *dir, uint64_t now_ms,
			struct mounts *mounts, struct err *err)
{
	struct leftovers l = { .backup = ns, .now_ms = now_ms };
	struct comparison *c = &l.comparison;
	struct mount_view m = { 0 };
	struct map changed = { 0 };
	int rv;

	backup_find_mounts(&l, &changed);
	if (!changed.used)
		return 0;
	refusals_mark_restored(ns);
	rv = version_log_restore(&l.log, dir, ns, versions);
	if (rv)
		log_warn("cannot save the backup's versions",
			 "file=%s error=\"%s\" effect=\"%s\"", l.log.path,
			 err_text(rv),
			 "its unpersisted changes may be set aside");
	rv = 0;
	/* One mount at a time, since a failure ends a comparison. */
	while (!rv && !namespace_next_mount(ns, m.id, &m)) {
		if (!map_get(&changed, m.id))
			continue;
		map_put(&l.adopted, m.id, &l);
		c->adopted = &l.adopted;
		c->of_backup = true;
		c->interrupted_ms = NO_DATE_EXCUSES;
		c->format = format;
		version_log_load(&l.log, &c->known);
		backup_judge(&l, mounts, &m);
		rv = leftovers_end(&l, &c->all.failure, err);
		map_remove(&l.adopted, m.id);
	}
	map_close(&l.adopted);
	map_close(&changed);
	version_log_close(&l.log);
	free(l.steps);
	return rv;
}

/* ---- while the leftovers are being persisted ---- */

struct admission {
	struct inquiry inquiry;
	bool is_refused; /* The inquiry only cleans up. */
	/* The result is outdated if the next poll comes this much later, as
	 * when no worker was live.  It doubles, so that a busy queue moves. */
	uint64_t polled_ms, fresh_ms;
};

/* Files that are kept aside have names that no other writer uses.  However, a
 * restored change may remove or move one that the old cluster has kept. */
static bool op_may_destroy(const struct persist_op_view *op, bool is_restored)
{
	const bool is_aside = sibling_is_aside(op->path) &&
			      (!is_restored || op->kind == PERSIST_OP_PUT);

	if ((is_aside || op_is_for_spill(op)) &&
	    (op->kind != PERSIST_OP_MOVE || sibling_is_aside(op->to)))
		return false;
	if (op->kind == PERSIST_OP_PUT || op->kind == PERSIST_OP_DELETE)
		return !S_ISDIR(op->mode);
	return op->kind == PERSIST_OP_MOVE ||
	       op->kind == PERSIST_OP_DELETE_TREE;
}

/* A guard does not protect the source of a move. */
static bool op_needs_admission(const struct leftovers *l,
			       const struct namespace *ns,
			       const struct persist_op_view *op)
{
	if (l->live.of_backup && (!refusals_op_is_restored(ns, op) ||
				  (op->guarded && op->kind != PERSIST_OP_MOVE)))
		return false;
	return op_may_destroy(op, l->live.of_backup) &&
	       refusals_may_end(ns, op->number) &&
	       (l->live.of_backup || !run_has_task(l->state_dir));
}

static void admission_start(struct leftovers *l, struct mounts *mounts,
			    const struct namespace *ns,
			    const struct persist_op_view *op)
{
	struct admission *a = mem_alloc(sizeof(*a));
	struct admission *old = map_put(&l->admissions, op->number, a);

	if (!l->log.follower) {
		l->log.follower = &l->live.known;
		version_log_load(&l->log, &l->live.known);
	}
	if (!l->live.is_live) {
		l->live.interrupted_ms = l->interrupted_ms;
		l->live.format = l->format;
		comparison_start_live(&l->live, ns);
	}
	a->is_refused = comparison_foreign(&l->live, op->mount);
	a->polled_ms = loop_now_ms(mounts->env.loop);
	a->fresh_ms = old ? 2 * old->fresh_ms : FRESH_MS;
	free(old);
	comparison_check_op(&l->live, &a->inquiry, mounts, ns, op);
}

/* The condition of a restored put cannot become outdated unnoticed. */
static bool admission_is_outdated(const struct leftovers *l,
				  const struct admission *a,
				  const struct persist_op_view *op,
				  uint64_t now_ms)
{
	if (comparison_foreign(&l->live, op->mount))
		return !a->is_refused;
	return l->live.of_backup && now_ms > a->polled_ms + a->fresh_ms &&
	       !(op->kind == PERSIST_OP_PUT && a->inquiry.kind);
}

static int admission_poll(struct leftovers *l, struct mounts *mounts,
			  const struct namespace *ns,
			  const struct persist_op_view *op,
			  struct persist_op_condition *condition,
			  struct err *err)
{
	struct admission *a = map_get(&l->admissions, op->number);
	const char *foreign = comparison_foreign(&l->live, op->mount);
	const uint64_t now_ms = loop_now_ms(mounts->env.loop);

	if (!a && !op_needs_admission(l, ns, op))
		return 0;
	if (!a ||
	    (!a->inquiry.checks && admission_is_outdated(l, a, op, now_ms))) {
		admission_start(l, mounts, ns, op);
		return -EINPROGRESS;
	}
	a->polled_ms = now_ms;
	if (a->inquiry.checks)
		return -EINPROGRESS;
	*err = a->inquiry.failure;
	l->admitted = a->inquiry.version;
	if (l->live.of_backup)
		*condition = (struct persist_op_condition){
			.kind = a->inquiry.kind,
			.version = { l->admitted.bytes, l->admitted.len },
		};
	free(map_remove(&l->admissions, op->number));
	if (!foreign)
		return err->code;
	if (!map_get(&l->refusing, op->mount) &&
	    !version_log_foreign(&l->log, op->mount, foreign))
		map_put(&l->refusing, op->mount, l);
	return err_set(
		err, l->live.of_backup ? ERR_CONFLICT : ERR_REFUSED,
		"another writer has added, changed or removed %s since %s",
		foreign,
		l->live.of_backup ? "the restored backup was made"
				  : "this run was interrupted");
}

int leftovers_admit(struct leftovers *l, struct mounts *mounts,
		    const struct namespace *ns,
		    const struct persist_op_view *op,
		    struct persist_op_condition *condition, struct err *err)
{
	const int rv = admission_poll(l, mounts, ns, op, condition, err);

	if (!rv && pending_is_removal(op))
		version_log_removing(&l->log, op->mount, op->path);
	return rv;
}
