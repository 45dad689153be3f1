/*
 * Carries out PERSIST_OP_SET_ASIDE: gives objects that are about to be replaced
 * unseen the name NAME.conflict-ID.
 *
 * Usually nothing is at the path, and one stat ends the step.  A file there is
 * moved.  If it is a directory, the source directory that is to be merged into
 * it is listed, and each of its names is treated in the same way.  That is
 * rare, so one request is made at a time.
 */

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "worker/persist/execution.h"

enum { PAGE = 1000, STEM_MAX = 255 - sizeof(".conflict-01234567") + 1 };

/* A path that is to be replaced, and the directory that replaces it or NULL. */
struct aside_pair {
	struct list link;
	char *target, *source;
	char *token; /* where the listing of `source` goes on, or NULL */
};

struct aside {
	struct carry_op op;
	struct list pairs; /* the first is being worked on */
	char *new_path;
	const char *paths[1];
};

static void aside_next(struct aside *a);

static struct aside *aside_of(struct carry_op *op)
{
	return container_of(op, struct aside, op);
}

static struct aside_pair *first_pair(const struct aside *a)
{
	return list_entry(a->pairs.next, struct aside_pair, link);
}

static void pair_push(struct aside *a, char *target, char *source)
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

static void aside_end(struct aside *a, int code)
{
	carry_end(a->op.carry, code, a->op.err);
	while (!list_empty(&a->pairs))
		pair_free(first_pair(a));
	ufs_req_close(&a->op.look);
	free(a->new_path);
	free(a);
}

static void on_pair_done(struct carry_op *op, int code)
{
	struct aside *a = aside_of(op);

	if (code && !mount_path_is_missing(code)) {
		aside_end(a, code);
		return;
	}
	pair_free(first_pair(a));
	aside_next(a);
}

static void on_copied(struct carry_op *op, int code)
{
	struct aside *a = aside_of(op);

	if (code) {
		on_pair_done(op, code);
		return;
	}
	a->paths[0] = first_pair(a)->target;
	op->write = (struct ufs_write){ .paths = a->paths,
					.n_paths = 1,
					.stat.mode = S_IFREG };
	carry_write(op, op->carry->ufs->ops->write->remove, on_pair_done);
}

/* A long name is cut at a character boundary to make room for the suffix. */
static char *conflict_path(const char *path, uint64_t tag)
{
	const char *slash = strrchr(path, '/');
	const char *name = slash ? slash + 1 : path;
	size_t len = strnlen(name, STEM_MAX);

	while (len && (name[len] & 0xc0) == 0x80)
		len--;
	if (name[len]) /* names that differ only in the rest stay apart */
		for (const char *c = name + len; *c; c++)
			tag = tag * 31 + (unsigned char)*c;
	return mem_printf("%.*s.conflict-%08" PRIx32,
			  (int)((size_t)(name - path) + len), path,
			  (uint32_t)tag);
}

static void move_file(struct aside *a)
{
	const struct carry *c = a->op.carry;
	const struct ufs_write_ops *ops = c->ufs->ops->write;

	free(a->new_path);
	a->new_path = conflict_path(first_pair(a)->target, c->req->tag);
	a->op.write = (struct ufs_write){ .path = first_pair(a)->target,
					  .to = a->new_path,
					  .stat = a->op.look.stat,
					  .tag = c->req->tag };
	a->op.write.stat.target = NULL;
	if (ops->rename)
		carry_write(&a->op, ops->rename, on_pair_done);
	else
		carry_write(&a->op, ops->copy, on_copied);
}

/* The entries of a page go before the rest of the listing. */
static void on_listed(struct carry_op *op, int code)
{
	struct aside *a = aside_of(op);
	struct aside_pair *dir = first_pair(a);
	const struct ufs_entry *e;

	if (code) {
		on_pair_done(op, code);
		return;
	}
	for (size_t i = 0; i < op->look.n_entries; i++) {
		e = &op->look.entries[i];
		pair_push(a, mem_printf("%s/%s", dir->target, e->name),
			  S_ISDIR(e->stat.mode)
				  ? mem_printf("%s/%s", dir->source, e->name)
				  : NULL);
	}
	if (op->look.more) {
		dir->token = op->look.token;
		op->look.token = NULL;
	} else {
		pair_free(dir);
	}
	aside_next(a);
}

static void list_source(struct aside *a)
{
	struct aside_pair *p = first_pair(a);

	ufs_req_close(&a->op.look);
	a->op.look = (struct ufs_req){ .path = p->source,
				       .token = p->token,
				       .limit = PAGE };
	p->token = NULL;
	carry_look(&a->op, a->op.carry->ufs->ops->list, on_listed);
}

static void on_target(struct carry_op *op, int code)
{
	struct aside *a = aside_of(op);

	if (!code && !S_ISDIR(op->look.stat.mode))
		move_file(a);
	else if (!code && first_pair(a)->source)
		list_source(a);
	else
		on_pair_done(op, code);
}

static void aside_next(struct aside *a)
{
	if (list_empty(&a->pairs)) {
		aside_end(a, 0);
	} else if (first_pair(a)->token) {
		list_source(a);
	} else {
		ufs_req_close(&a->op.look);
		a->op.look = (struct ufs_req){ .path = first_pair(a)->target };
		carry_look(&a->op, a->op.carry->ufs->ops->stat, on_target);
	}
}

void carry_aside(struct carry *c)
{
	struct aside *a = mem_alloc(sizeof(*a));

	a->op.carry = c;
	list_init(&a->pairs);
	pair_push(a, mem_str(c->path), *c->to ? mem_str(c->to) : NULL);
	aside_next(a);
}
