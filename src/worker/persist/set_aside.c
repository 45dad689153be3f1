/*
 * Renames objects in the storage to NAME.conflict-ID before they would be
 * overwritten without ever having been seen in the namespace
 * (PERSIST_OP_SET_ASIDE).
 *
 * Usually the path does not exist, and one stat ends the operation.  A file at
 * the path is renamed.  For a directory, the source directory that will be
 * merged into it is listed, and each of its names is treated in the same way.
 * That is rare, so requests are sent one at a time.
 */

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "wire/persist_errors.h"
#include "worker/persist/execution.h"

enum { PAGE = 1000, STEM_MAX = 255 - sizeof(".conflict-01234567") + 1 };

/* A path that will be replaced, and the directory that replaces it or NULL. */
struct aside_pair {
	struct list link;
	char *target, *source;
	char *token; /* continues the listing of `source`, or NULL */
};

struct set_aside {
	struct storage_call op;
	struct list pairs; /* a stack; the first is in progress */
	char *new_path;
	const char *paths[1];
};

static void aside_next(struct set_aside *a);

static struct set_aside *aside_of(struct storage_call *op)
{
	return container_of(op, struct set_aside, op);
}

static struct aside_pair *first_pair(const struct set_aside *a)
{
	return list_entry(a->pairs.next, struct aside_pair, link);
}

static void pair_push(struct set_aside *a, char *target, char *source)
{
	struct aside_pair *p = mem_alloc(sizeof(*p));

	p->target = target;
	p->source = source;
	list_push_front(&a->pairs, &p->link);
}

static void pair_free(struct aside_pair *p)
{
	list_remove(&p->link);
	free(p->target);
	free(p->source);
	free(p->token);
	free(p);
}

static void aside_end(struct set_aside *a, int code)
{
	execution_end(a->op.exec, code, a->op.err);
	while (!list_empty(&a->pairs))
		pair_free(first_pair(a));
	ufs_req_close(&a->op.query);
	free(a->new_path);
	free(a);
}

static void on_pair_done(struct storage_call *op, int code)
{
	struct set_aside *a = aside_of(op);

	if (code && !mount_path_is_missing(code)) {
		aside_end(a, code);
		return;
	}
	pair_free(first_pair(a));
	aside_next(a);
}

static void on_copied(struct storage_call *op, int code)
{
	struct set_aside *a = aside_of(op);

	if (code) {
		on_pair_done(op, code);
		return;
	}
	a->paths[0] = first_pair(a)->target;
	op->write = (struct ufs_write){ .paths = a->paths,
					.n_paths = 1,
					.stat.mode = S_IFREG };
	storage_call_write(op, op->exec->ufs->ops->write->remove, on_pair_done);
}

/* A long name is truncated at a UTF-8 character boundary to fit the suffix. */
char *execution_conflict_path(const struct execution *exec, const char *path)
{
	uint64_t tag = exec->req->tag;
	const char *slash = strrchr(path, '/');
	const char *name = slash ? slash + 1 : path;
	size_t len = strnlen(name, STEM_MAX);

	while (len && (name[len] & 0xc0) == 0x80)
		len--;
	/* Keep names distinct that differ only in the truncated part. */
	if (name[len])
		for (const char *c = name + len; *c; c++)
			tag = tag * 31 + (unsigned char)*c;
	return mem_printf("%.*s.conflict-%08" PRIx32,
			  (int)((size_t)(name - path) + len), path,
			  (uint32_t)tag);
}

static void move_file(struct set_aside *a)
{
	const struct execution *exec = a->op.exec;
	const struct ufs_write_ops *ops = exec->ufs->ops->write;

	a->op.write = (struct ufs_write){ .path = first_pair(a)->target,
					  .to = a->new_path,
					  .stat = a->op.query.stat,
					  .tag = exec->req->tag };
	a->op.write.stat.target = NULL;
	if (ops->rename)
		storage_call_write(&a->op, ops->rename, on_pair_done);
	else
		execute_copy(&a->op, on_copied);
}

static void on_discarded(struct storage_call *op, int code)
{
	if (code && persist_error_is_transient((uint32_t)err_errno(code)))
		aside_end(aside_of(op), code);
	else
		move_file(aside_of(op));
}

/* An earlier attempt may have died during a copy in parts. */
static void aside_file(struct set_aside *a)
{
	const struct execution *exec = a->op.exec;
	const struct ufs_write_ops *ops = exec->ufs->ops->write;

	free(a->new_path);
	a->new_path = execution_conflict_path(exec, first_pair(a)->target);
	if (!exec->req->again || ops->rename) {
		move_file(a);
		return;
	}
	a->op.write = (struct ufs_write){ .path = a->new_path,
					  .tag = exec->req->tag };
	storage_call_write(&a->op, ops->discard, on_discarded);
}

/* The entries of this page are processed before the listing continues. */
static void on_listed(struct storage_call *op, int code)
{
	struct set_aside *a = aside_of(op);
	struct aside_pair *dir = first_pair(a);
	const struct ufs_entry *e;

	if (code) {
		on_pair_done(op, code);
		return;
	}
	for (size_t i = 0; i < op->query.n_entries; i++) {
		e = &op->query.entries[i];
		pair_push(a, mem_printf("%s/%s", dir->target, e->name),
			  S_ISDIR(e->stat.mode)
				  ? mem_printf("%s/%s", dir->source, e->name)
				  : NULL);
	}
	if (op->query.more) {
		dir->token = op->query.token;
		op->query.token = NULL;
	} else {
		pair_free(dir);
	}
	aside_next(a);
}

static void list_source(struct set_aside *a)
{
	struct aside_pair *p = first_pair(a);

	ufs_req_close(&a->op.query);
	a->op.query = (struct ufs_req){ .path = p->source,
					.token = p->token,
					.limit = PAGE };
	p->token = NULL;
	storage_call_query(&a->op, a->op.exec->ufs->ops->list, on_listed);
}

static void on_target(struct storage_call *op, int code)
{
	struct set_aside *a = aside_of(op);

	if (!code && !S_ISDIR(op->query.stat.mode))
		aside_file(a);
	else if (!code && first_pair(a)->source)
		list_source(a);
	else
		on_pair_done(op, code);
}

static void aside_next(struct set_aside *a)
{
	if (list_empty(&a->pairs)) {
		aside_end(a, 0);
	} else if (first_pair(a)->token) {
		list_source(a);
	} else {
		ufs_req_close(&a->op.query);
		a->op.query = (struct ufs_req){ .path = first_pair(a)->target };
		storage_call_query(&a->op, a->op.exec->ufs->ops->stat,
				   on_target);
	}
}

void execute_set_aside(struct execution *exec)
{
	struct set_aside *a = mem_alloc(sizeof(*a));

	a->op.exec = exec;
	list_init(&a->pairs);
	pair_push(a, mem_str(exec->path), *exec->to ? mem_str(exec->to) : NULL);
	aside_next(a);
}
