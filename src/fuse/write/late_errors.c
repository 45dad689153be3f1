/*
 * Implements late_errors.h with a table in the memory file.
 *
 * A mountpoint does not know the paths of its files, so it asks the master
 * which of them are below a directory.  That reply also shows the versions that
 * another host has replaced or removed, whose errors are then dropped.
 */
#include "fuse/write/late_errors.h"

#include <errno.h>
#include <inttypes.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "client/operations.h"
#include "fuse/session/errors.h"
#include "fuse/session/memory_file.h"
#include "runtime/report/metrics.h"

#define LOG_MODULE "fuse"
#include "runtime/report/log_job.h"

/* A file that was replaced in its storage has no version that could be removed,
 * so its error is dropped after this time. */
#define REPLACED_MS (UINT64_C(3600) * 1000)

enum { SCOPE_DIRS = 2 };

struct late_error {
	_Atomic uint64_t version; /* 0: the entry is free */
	uint64_t ino, at_ms;      /* by the loop's clock, which is host-wide */
	int32_t code;
	bool is_final;
	/* Padding in release 0.4.0. */
	bool is_mapped;   /* It concerns writes to a mapping. */
	bool is_reported; /* It has failed a change of a name. */
};

struct late_errors {
	struct late_error *at; /* LATE_ERRORS_MAX, in the memory file */
	unsigned n;
	bool recent;
	bool pruning; /* A query without a caller is in flight. */
};

/* A `paths` call for the directories of a scope, and then all failed files. */
struct late_query {
	struct fs_writes *writes;
	struct cluster_call call;
	struct awaited_call awaited;
	fs_done_fn done;
	void *arg;
	bool is_for_name; /* see late_errors_check_name() */
	uint64_t removed; /* as in struct name_change */
	size_t n;
	uint64_t ids[SCOPE_DIRS + LATE_ERRORS_MAX];
};

int late_errors_init(struct fs_writes *writes)
{
	struct late_errors *t = mem_alloc(sizeof(*t));

	writes->late_errors = t;
	t->at = memory_file_map(writes->env->memory, MEMORY_LATE_ERRORS,
				LATE_ERRORS_MAX * sizeof(*t->at));
	if (!t->at)
		return -errno;
	for (unsigned i = 0; i < LATE_ERRORS_MAX; i++)
		t->n += t->at[i].version != 0;
	return 0;
}

unsigned late_errors_count(const struct fs_writes *writes)
{
	return writes->late_errors->n;
}

bool late_errors_are_recent(const struct fs_writes *writes)
{
	return writes->late_errors->recent;
}

static struct late_error *late_entry(const struct late_errors *t,
				     uint64_t version)
{
	for (unsigned i = 0; i < LATE_ERRORS_MAX; i++)
		if (t->at[i].version == version)
			return &t->at[i];
	return NULL;
}

static struct late_error *late_find(const struct fs_writes *writes,
				    uint64_t version)
{
	return writes->late_errors->n && version
		       ? late_entry(writes->late_errors, version)
		       : NULL;
}

static void late_drop(struct fs_writes *writes, struct late_error *e)
{
	e->version = 0;
	writes->late_errors->n--;
}

/* Returns NULL if the table is full. */
static struct late_error *late_record(struct fs_writes *writes,
				      const struct node *n, int code,
				      bool is_final)
{
	struct late_errors *t = writes->late_errors;
	struct late_error *e = late_find(writes, n->s.version);

	t->recent = true;
	if (e) {
		e->is_final |= is_final;
		return e;
	}
	e = late_entry(t, 0);
	if (!e)
		return NULL;
	e->ino = n->s.ino;
	e->at_ms = loop_now_ms(writes->env->loop);
	e->code = code;
	e->is_final = is_final;
	e->is_mapped = e->is_reported = false;
	e->version = n->s.version;
	t->n++;
	return e;
}

void late_errors_add(struct fs_writes *writes, const struct node *n, int code,
		     bool is_final)
{
	log_job_error(LOG_JOB_CANNOT_WRITE, "a deferred commit has failed",
		      "ino=%" PRIu64 " error=\"%s\"", n->s.ino, err_text(code));
	metric_add(METRIC_late_errors, 1);
	(void)late_record(writes, n, code, is_final);
}

void late_errors_add_mapped(struct fs_writes *writes, const struct node *n,
			    int code, bool is_final)
{
	struct late_error *e = late_record(writes, n, code, is_final);

	if (!e || e->is_mapped)
		return;
	e->is_mapped = true;
	metric_add(METRIC_late_errors, 1);
	log_error("writes to a mapping are not committed, so no name can be "
		  "created above the file: sync it again, or remove it",
		  "ino=%" PRIu64 " error=\"%s\"", n->s.ino, err_text(code));
}

void late_errors_note_commit(struct fs_writes *writes, uint64_t version,
			     uint64_t next)
{
	struct late_error *e = late_find(writes, version);

	writes->late_errors->recent = false;
	if (e && e->is_final) {
		e->version = next;
	} else if (e) {
		log_info("a file is committed after a failed deferred commit",
			 "ino=%" PRIu64, e->ino);
		late_drop(writes, e);
	}
}

void late_errors_note_truncation(struct fs_writes *writes, uint64_t version)
{
	struct late_error *e = late_find(writes, version);

	if (e)
		e->is_final = false;
}

void late_errors_note_removal(struct fs_writes *writes, uint64_t version)
{
	struct late_error *e = late_find(writes, version);

	if (e)
		late_drop(writes, e);
}

void late_errors_note_close(struct fs_writes *writes, uint64_t version,
			    bool lost)
{
	struct late_error *e = late_find(writes, version);

	if (!e || e->is_final)
		return;
	if (!lost) {
		late_drop(writes, e);
		return;
	}
	e->is_final = true;
	log_error("the writes to a closed file are lost",
		  "ino=%" PRIu64 " error=\"%s\"", e->ino, err_text(e->code));
}

/* ---- scopes ---- */

static bool path_is_below(schema_bytes path, schema_bytes dir)
{
	const char *text = path.ptr;

	return dir.len && path.len > dir.len &&
	       memcmp(text, dir.ptr, dir.len) == 0 &&
	       (dir.len == 1 || text[dir.len] == '/');
}

/* For an error whose version the master no longer has. */
static bool late_is_obsolete(const struct fs_writes *writes,
			     const struct late_error *e)
{
	const struct node *n = nodes_of_file(&writes->view->nodes, e->ino);

	return !(n && n->write_handle) &&
	       (fuse_errno(e->code) != ESTALE ||
		loop_now_ms(writes->env->loop) > e->at_ms + REPLACED_MS);
}

/* Whether the error fails the query.  It has no `path` if another host has
 * removed or replaced its version, or if that has changed in its storage. */
static bool late_fails(const struct late_query *q, struct late_error *e,
		       schema_bytes path, const schema_bytes *dirs)
{
	const bool is_below =
		path_is_below(path, dirs[0]) || path_is_below(path, dirs[1]);
	bool fails;

	if (!q->is_for_name)
		return is_below;
	if (!e->is_mapped || e->ino == q->removed)
		return false;
	fails = is_below || (!e->is_reported &&
			     (path.len || fuse_errno(e->code) == ESTALE));
	e->is_reported = true;
	return fails;
}

static void late_on_paths(struct cluster_call *call, int code,
			  const void *reply)
{
	struct late_query *q = container_of(call, struct late_query, call);
	const struct paths_reply *r = reply;
	const size_t n = code || r->paths.n != q->n ? 0 : q->n;
	struct late_error *e;
	schema_bytes path;

	list_remove(&q->awaited.link);
	if (!code && !n)
		code = -EPROTO;
	for (size_t i = SCOPE_DIRS; i < n; i++) {
		e = late_find(q->writes, q->ids[i]);
		path = r->paths.at[i];
		if (e && !path.len && late_is_obsolete(q->writes, e))
			late_drop(q->writes, e);
		else if (e && late_fails(q, e, path, r->paths.at))
			code = e->code;
	}
	q->done(q->arg, code);
	free(q);
}

/* `change` is NULL except for late_errors_check_name(). */
static void late_query_start(struct fs_writes *writes,
			     const struct late_scope *scope,
			     const struct name_change *change, fs_done_fn done,
			     void *arg)
{
	const struct late_error *all = writes->late_errors->at;
	struct late_query *q = mem_alloc(sizeof(*q));

	q->writes = writes;
	q->done = done;
	q->arg = arg;
	q->is_for_name = change != NULL;
	q->removed = change ? change->removed : 0;
	for (q->n = 0; q->n < SCOPE_DIRS; q->n++)
		q->ids[q->n] = scope->dirs[q->n];
	for (unsigned i = 0; i < LATE_ERRORS_MAX; i++)
		if (all[i].version)
			q->ids[q->n++] = all[i].version;
	awaited_call_add(writes, &q->awaited, &q->call, arg);
	client_run(writes->env->client, &q->call, client_paths(q->ids, q->n),
		   late_on_paths);
}

/* Later versions have higher ids, and may have come from another host. */
void late_errors_check(struct fs_writes *writes, const struct late_scope *scope,
		       fs_done_fn done, void *arg)
{
	const struct late_errors *t = writes->late_errors;
	const struct late_error *e;

	for (e = t->at; t->n && e < t->at + LATE_ERRORS_MAX; e++) {
		if (e->version && e->ino == scope->ino &&
		    e->version >= scope->version) {
			done(arg, e->code);
			return;
		}
	}
	if (t->n && (scope->dirs[0] || scope->dirs[1]))
		late_query_start(writes, scope, NULL, done, arg);
	else
		done(arg, 0);
}

bool late_errors_have_mapped(const struct fs_writes *writes)
{
	const struct late_errors *t = writes->late_errors;

	for (unsigned i = 0; t->n && i < LATE_ERRORS_MAX; i++)
		if (t->at[i].version && t->at[i].is_mapped)
			return true;
	return false;
}

void late_errors_check_name(struct fs_writes *writes, struct name_change change,
			    fs_done_fn done, void *arg)
{
	const struct late_scope below = { .dirs = { change.dir } };

	if (late_errors_have_mapped(writes))
		late_query_start(writes, &below, &change, done, arg);
	else
		done(arg, 0);
}

static void late_on_pruned(void *errors, int)
{
	((struct late_errors *)errors)->pruning = false;
}

void late_errors_list(struct fs_writes *writes, struct deferred_status *out)
{
	struct late_errors *t = writes->late_errors;
	const struct late_error *e;

	for (e = t->at; e < t->at + LATE_ERRORS_MAX; e++)
		if (e->version)
			out->errors[out->n_errors++] = (struct late_error_info){
				e->version, (uint32_t)fuse_errno(e->code),
				e->is_final
			};
	if (t->n && !t->pruning) {
		t->pruning = true;
		late_query_start(writes, &(struct late_scope){ 0 }, NULL,
				 late_on_pruned, t);
	}
}
