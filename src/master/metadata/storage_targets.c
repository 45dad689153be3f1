/*
 * The requests of storage.h about the targets of writes.  The static functions
 * run on the storage's loop.
 */

#include "master/metadata/storage_private.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "ufs/ufs_write.h"

const struct ufs_write_ops *storage_write_ops(const struct storage *s)
{
	return s->driver->ops->write;
}

static bool open_target(struct storage_req *r)
{
	struct ufs *u;

	if (!storage_open_driver(r))
		return false;
	u = r->storage->ufs;
	if (r->writes && !u->ops->write->check_path(u, r->path, NULL))
		return true;
	storage_answer(r, -ENOENT);
	return false;
}

static void go_stat_target(struct task *t)
{
	if (open_target(container_of(t, struct storage_req, task)))
		storage_go_stat(t);
}

static void go_list_target(struct task *t)
{
	if (open_target(container_of(t, struct storage_req, task)))
		storage_go_list(t);
}

struct tag_request {
	struct ufs_write write;
	struct storage_req *r;
	bool discards;
};

static void on_tag_request(struct ufs_write *w, int code)
{
	const struct tag_request *q =
		container_of(w, struct tag_request, write);

	q->r->err = w->err;
	storage_answer(q->r, code || q->discards || w->version.len
				     ? code
				     : ERR_CONFLICT);
}

static void go_tag_request(struct task *t)
{
	struct storage_req *r = container_of(t, struct storage_req, task);
	struct tag_request *q = (void *)r->page.bytes; /* freed with `r` */
	const struct ufs_write_ops *ops;

	if (!open_target(r))
		return;
	ops = storage_write_ops(r->storage);
	q->r = r;
	q->write.path = r->path;
	q->write.stat.mode = S_IFREG;
	(q->discards ? ops->discard : ops->recognize)(
		r->storage->driver, &q->write, on_tag_request);
}

bool storage_dates_uploads(const struct storage *s)
{
	for (unsigned i = 0; i < s->n_options; i++)
		if (strcmp(s->options[i].key, "s3.metadata") == 0 &&
		    strcmp(s->options[i].value, "none") != 0)
			return false;
	return storage_write_ops(s)->recognize != NULL;
}

void storage_stat_target(struct storage *s, struct storage_req *r,
			 const char *path, void (*done)(struct storage_req *r))
{
	storage_begin(s, r, path, done);
	loop_post(s->env.ufs_loop, &r->task, go_stat_target);
}

void storage_list_target(struct storage *s, struct storage_req *r,
			 const char *path, void (*done)(struct storage_req *r))
{
	storage_begin(s, r, path, done);
	r->ufs.limit = PAGE_NAMES;
	loop_post(s->env.ufs_loop, &r->task, go_list_target);
}

void storage_recognize(struct storage *s, struct storage_req *r,
		       const char *path, uint64_t tag, uint64_t size,
		       void (*done)(struct storage_req *r))
{
	struct tag_request *q = mem_alloc(sizeof(*q));

	storage_begin(s, r, path, done);
	q->write.tag = tag;
	q->write.stat.size = size;
	r->page.bytes = (char *)q;
	loop_post(s->env.ufs_loop, &r->task, go_tag_request);
}

void storage_discard(struct storage *s, struct storage_req *r, const char *path,
		     uint64_t tag, void (*done)(struct storage_req *r))
{
	struct tag_request *q = mem_alloc(sizeof(*q));

	storage_begin(s, r, path, done);
	q->write.tag = tag;
	q->discards = true;
	r->page.bytes = (char *)q;
	loop_post(s->env.ufs_loop, &r->task, go_tag_request);
}

bool storage_has_acls(const struct storage *s)
{
	return s->has_acls;
}

struct acl_request {
	struct ufs_write write;
	struct storage_req *r;
};

static void on_acl_read(struct ufs_write *w, int code)
{
	struct storage_req *r = container_of(w, struct acl_request, write)->r;
	char *request = r->page.bytes;

	r->err = w->err;
	r->page.bytes = (char *)(uintptr_t)w->found_acl.ptr;
	r->acl = (schema_bytes){ r->page.bytes ? r->page.bytes : "",
				 w->found_acl.len };
	free(request);
	storage_answer(r, code);
}

static void go_read_acl(struct task *t)
{
	struct storage_req *r = container_of(t, struct storage_req, task);
	struct acl_request *q = (void *)r->page.bytes; /* freed with `r` */
	const struct storage *s = r->storage;

	if (storage_open_driver(r))
		storage_write_ops(s)->read_acl(s->driver, &q->write,
					       on_acl_read);
}

void storage_read_acl(struct storage *s, struct storage_req *r,
		      const char *path, uint32_t mode,
		      void (*done)(struct storage_req *r))
{
	struct acl_request *q = mem_alloc(sizeof(*q));

	assert(s->has_acls);
	storage_begin(s, r, path, done);
	q->r = r;
	q->write.path = r->path;
	q->write.stat.mode = mode;
	r->page.bytes = (char *)q;
	loop_post(s->env.ufs_loop, &r->task, go_read_acl);
}
