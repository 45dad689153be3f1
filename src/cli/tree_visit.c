/*
 * Implements tree_visit.h.
 *
 * The entries of one listing are started as the pipeline gets room for them.
 * Then the next directory is listed, while their calls are still in flight.  So
 * a tree of small directories fills the pipeline too.
 */

#include "cli/tree_visit.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"

/* A directory, from TREE_DESCEND until everything in it has ended. */
struct tree_dir {
	struct tree_dir *parent; /* NULL at the top */
	struct tree_dir *next;   /* in `to_list` */
	size_t unfinished;       /* its listing, and its entries */
	bool has_failure;        /* at any depth */
	uint64_t id;
	uint32_t mode;
	char path[];
};

static void tree_note_result(struct tree_visit *v, struct tree_dir *dir, int rv)
{
	if (!rv || v->result < 0)
		return;
	dir->has_failure = true;
	v->result = rv;
	v->err = v->cli->err;
}

static void tree_descend(struct tree_visit *v, const struct tree_entry *e)
{
	const size_t size = strlen(e->path) + 1;
	struct tree_dir *d = mem_alloc(sizeof(*d) + size);

	d->parent = e->parent;
	d->unfinished = 1;
	d->id = e->id;
	d->mode = e->mode;
	memcpy(d->path, e->path, size);
	if (d->parent)
		d->parent->unfinished++;
	d->next = v->to_list;
	v->to_list = d;
}

/* The entry's first step runs when it has passed through the pipeline, unless
 * the caller runs it at once. */
static struct tree_entry *tree_entry_new(struct tree_visit *v,
					 struct tree_dir *parent,
					 const char *path, tree_step_fn first)
{
	const size_t size = strlen(path) + 1;
	struct tree_entry *e = mem_alloc(v->entry_size + size);

	e->visit = v;
	e->path = memcpy((char *)e + v->entry_size, path, size);
	e->parent = parent;
	e->next = first;
	parent->unfinished++;
	return e;
}

/* The listing of `d` or one of its entries has ended. */
static void tree_release(struct tree_visit *v, struct tree_dir *d)
{
	struct tree_dir *parent;
	struct tree_entry *e;

	for (; d && --d->unfinished == 0; d = parent) {
		parent = d->parent;
		if (parent && d->has_failure) {
			parent->has_failure = true;
		} else if (parent && v->leave) {
			e = tree_entry_new(v, parent, d->path, v->leave);
			e->id = d->id;
			e->mode = d->mode;
			pipeline_add(&v->pipeline, &e->item);
		}
		free(d);
	}
}

int tree_call(struct tree_entry *e, struct client_operation operation,
	      pipeline_reply_fn on_reply, tree_step_fn next)
{
	assert(!e->next && next);
	e->next = next;
	pipeline_add(&e->visit->pipeline, &e->item);
	pipeline_call(&e->item, operation, on_reply);
	return 0;
}

static int tree_run_step(struct tree_entry *e)
{
	const tree_step_fn step = e->next;

	e->next = NULL;
	return step(e);
}

/* Runs the next step of an entry, and frees the entry if that was its last. */
static void tree_advance(struct tree_visit *v, struct tree_entry *e)
{
	const bool runs = v->result >= 0;
	const int rv = runs ? tree_run_step(e) : 0;

	if (runs && e->next) {
		assert(!rv);
		return;
	}
	if (rv == TREE_DESCEND)
		tree_descend(v, e);
	else
		tree_note_result(v, e->parent, rv);
	tree_release(v, e->parent);
	free(e);
}

static void tree_advance_oldest(struct tree_visit *v)
{
	tree_advance(v, container_of(pipeline_take(&v->pipeline),
				     struct tree_entry, item));
}

/* Lists a directory, and starts its entries. */
static void tree_list_next(struct tree_visit *v)
{
	struct walk listing = { .in_order = true,
				.with_files = !v->only_directories };
	struct tree_dir *d = v->to_list;
	struct tree_entry *e;
	int rv = 0;

	v->to_list = d->next;
	walk_open(&listing, d->path, &(struct attr){ .id = d->id });
	if (v->result >= 0)
		rv = list_tree_directory(v->cli, &listing, v->check,
					 v->entries);
	if (rv && d->parent)
		rv = v->unlisted(v, d->path, rv);
	tree_note_result(v, d, rv);
	while (v->result >= 0 && walk_next(&listing)) {
		while (v->pipeline.n >= v->width)
			tree_advance_oldest(v);
		e = tree_entry_new(v, d, listing.at->path, v->enter);
		e->id = listing.at->id;
		e->mode = listing.at->mode;
		tree_advance(v, e);
	}
	walk_close(&listing);
	tree_release(v, d);
}

int tree_visit(struct tree_visit *v, const char *path)
{
	assert(v->width && v->entry_size >= sizeof(struct tree_entry));
	pipeline_init(&v->pipeline, v->cli);
	v->result = 0;
	tree_descend(v, &(struct tree_entry){ .path = path });
	while (v->to_list || v->pipeline.n) {
		if (v->to_list)
			tree_list_next(v);
		else
			tree_advance_oldest(v);
	}
	if (v->result < 0)
		v->cli->err = v->err;
	return v->result;
}

int tree_run_one(struct tree_entry *e, tree_step_fn first)
{
	struct tree_visit *v = e->visit;
	int rv = cli_connect(v->cli);

	if (rv)
		return rv;
	pipeline_init(&v->pipeline, v->cli);
	e->next = first;
	do
		rv = tree_run_step(e);
	while (pipeline_take(&v->pipeline));
	return rv;
}
