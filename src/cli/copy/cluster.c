/*
 * Reads and writes the namespace for the file copier (side.h).
 *
 * A source file is read in the version that the listing found.  A destination
 * file is created under a temporary name, written, committed and then renamed.
 * With the write type cache_through, the commit does not wait for the storage;
 * the copy waits at its end instead.  The storage thus receives each file once,
 * under its final name.
 */

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/array.h"
#include "base/mem.h"
#include "base/path.h"
#include "cli/copy/side.h"
#include "cli/list.h"
#include "wire/acl_flags.h"

static int describe(void *arg, const struct dirent *e)
{
	const struct attr *a = &e->attr;

	*(struct copy_item *)arg = (struct copy_item){
		.target = S_ISLNK(a->mode)
				  ? mem_strn(a->target.ptr, a->target.len)
				  : NULL,
		.id = a->id,
		.length = a->length,
		.mtime_ns = a->mtime_ns,
		.mode = mode_without_acl(a->mode, a->flags),
		.uid = a->uid,
		.gid = a->gid,
		.has_xattrs = a->flags & ATTR_HAS_XATTRS,
	};
	return 0;
}

static int cluster_stat(struct cli *cli, const char *path,
			struct copy_item *out)
{
	const int rv = list_self(cli, path, false, describe, out);
	const struct err why = cli->err;

	return rv ? copy_set_error(&cli->err, rv, path, why.msg) : 0;
}

static int take_mode(void *mode, const void *reply)
{
	*(uint32_t *)mode = ((const struct stat_reply *)reply)->attr.mode;
	return 0;
}

/* Unlike an ordinary stat, this lets a copy into the cluster proceed while the
 * storage is down. */
static int cluster_stat_to_write(struct cli *cli, const char *path,
				 uint32_t *mode)
{
	const int rv =
		cli_call(cli, client_stat_to_write(path), take_mode, mode);
	const struct err why = cli->err;

	return rv ? copy_set_error(&cli->err, rv, path, why.msg) : 0;
}

/* The walk of the source, or of a directory to which a link in it leads. */
struct source_walk {
	struct copy *copy;
	struct copy_root *root;
	const char *dir;  /* its path without links */
	const char *name; /* its path through root->from.path */

	/* The walk that has found that link, and the link's path without links.
	 */
	const struct source_walk *outer;
	const char *link;

	struct {
		char **at;
		size_t n, capacity;
	} links; /* to be followed once the listing has ended */
};

/* Converts a path below w->dir to one below w->name.  The caller frees it. */
static char *walk_name_of(const struct source_walk *w, const char *path)
{
	return mem_printf("%.*s%s", (int)path_trimmed(w->name, strlen(w->name)),
			  w->name, path + path_trimmed(w->dir, strlen(w->dir)));
}

static int on_walked(void *arg, const struct dirent *e, const char *path)
{
	struct source_walk *w = arg;
	struct copy_item item;

	if (w->copy->follow && S_ISLNK(e->attr.mode)) {
		ARRAY_PUSH(&w->links, mem_str(path));
		return 0;
	}

	char *name = walk_name_of(w, path);

	describe(&item, e);
	copy_found(w->copy, w->root, name, &item);
	free(name);
	return 0;
}

/* Whether `w` would meet one of the links that have led to it again. */
static bool walk_is_endless(const struct source_walk *w)
{
	for (const struct source_walk *at = w; at->link; at = at->outer)
		if (copy_is_within(at->link, w->dir))
			return true;
	return false;
}

static int walk_source(struct source_walk *w);

/* Adds the target of `link` under the link's name.  Returns like list_walk().
 */
static int walk_link(const struct source_walk *outer, const char *link)
{
	struct cli *cli = outer->copy->cli;
	char *name = walk_name_of(outer, link), *target;
	struct copy_item item = { 0 };
	int rv = copy_follow_links(
		cli, link, (size_t)(strrchr(link, '/') - link), &target);
	struct source_walk w = { .copy = outer->copy,
				 .root = outer->root,
				 .dir = target,
				 .name = name,
				 .outer = outer,
				 .link = link };

	if (!rv)
		rv = cluster_stat(cli, target, &item);
	if (!rv && walk_is_endless(&w))
		rv = copy_set_error(&cli->err, -ELOOP, name, NULL);
	if (!rv)
		copy_found(w.copy, w.root, name, &item);
	else
		free(item.target);
	if (!rv && S_ISDIR(item.mode))
		rv = walk_source(&w);
	if (rv == -EXDEV) {
		cli_failed(cli);
		rv = CLI_PARTLY;
	} else if (rv < 0) {
		rv = list_leave_out(cli, link, rv);
	}
	free(target);
	free(name);
	return rv;
}

static int walk_source(struct source_walk *w)
{
	struct list_walk listing = {
		.cli = w->copy->cli,
		.recursive = true,
		.visit = on_walked,
		.arg = w,
	};
	int rv = list_walk(&listing, w->dir);

	for (size_t i = 0; i < w->links.n; i++) {
		const int code = rv < 0 ? rv : walk_link(w, w->links.at[i]);

		rv = code ? code : rv;
		free(w->links.at[i]);
	}
	free(w->links.at);
	return rv;
}

static int cluster_walk(struct copy *c, struct copy_root *root)
{
	return walk_source(&(struct source_walk){ .copy = c,
						  .root = root,
						  .dir = root->source,
						  .name = root->from.path });
}

static struct client_operation create_like(const struct copy *c,
					   const struct copy_item *item,
					   const char *path)
{
	return client_create(&(struct client_create){
		.at = cli_at(path),
		.mode = item->mode & (S_IFMT | (c->preserve ? 07777 : 0777)),
		.uid = c->preserve ? item->uid : geteuid(),
		.gid = c->preserve ? item->gid : getegid(),
		.umask = c->preserve || S_ISLNK(item->mode) ? 0 : c->umask,
		.target = item->target,
		.writing = S_ISREG(item->mode),
		.type = c->type,
	});
}

static int replace_by_link(struct copy *c, const struct copy_item *item,
			   const char *path)
{
	char *temporary = copy_temporary(path);
	struct err why;
	int rv = cli_call(c->cli, create_like(c, item, temporary), NULL, NULL);

	if (!rv)
		rv = cli_call(c->cli,
			      client_rename(cli_at(temporary), cli_at(path),
					    CLIENT_RENAME_OVER),
			      NULL, NULL);
	if (rv) {
		why = c->cli->err;
		cli_call(c->cli, client_remove(cli_at(temporary), REMOVE_FILE),
			 NULL, NULL);
		c->cli->err = why;
	}
	free(temporary);
	return rv;
}

static int cluster_make(struct copy *c, const struct copy_item *item,
			const char *path)
{
	const struct copy_place there = { &copy_cluster,
					  (char *)(uintptr_t)path };
	int rv;

	if (item->root->merges && S_ISDIR(item->mode)) {
		rv = copy_is_directory(c->cli, &there);
		if (rv != -ENOENT)
			return rv ? rv : -EEXIST;
	}
	rv = cli_call(c->cli, create_like(c, item, path), NULL, NULL);
	if (rv != -EEXIST)
		return rv;
	if (S_ISDIR(item->mode))
		return copy_is_directory(c->cli, &there) == 1 ? 1 : rv;
	return c->replace ? replace_by_link(c, item, path) : rv;
}

struct xattrs {
	struct xattr *at;
	size_t n;
};

static int on_xattrs(void *arg, const void *reply)
{
	const schema_xattr_array *all =
		&((const struct xattrs_reply *)reply)->xattrs;
	struct xattrs *kept = arg;
	const struct xattr *x;

	kept->at = mem_array(all->n + 1, sizeof(*kept->at));
	for (x = all->at; x < all->at + all->n; x++)
		kept->at[kept->n++] = (struct xattr){
			{ mem_copy(x->name.ptr, x->name.len), x->name.len },
			{ mem_copy(x->value.ptr, x->value.len), x->value.len },
		};
	return 0;
}

static int copy_xattrs(struct cli *cli, uint64_t from, const char *to)
{
	struct xattrs all = { 0 };
	int rv = cli_call(cli, client_xattrs(from), on_xattrs, &all);
	size_t i;

	for (i = 0; i < all.n; i++) {
		if (!rv)
			rv = cli_call(cli,
				      client_set_xattr(cli_at(to), all.at[i],
						       XATTR_ALWAYS),
				      NULL, NULL);
		free((void *)(uintptr_t)all.at[i].name.ptr);
		free((void *)(uintptr_t)all.at[i].value.ptr);
	}
	free(all.at);
	return rv;
}

static int cluster_finish(struct copy *c, const struct copy_item *item,
			  const char *path)
{
	const struct client_set_attr time = {
		.at = cli_at(path),
		.given = GIVEN_TIME,
		.mtime_ns = item->mtime_ns,
	};
	int rv = 0;

	if (c->preserve && item->has_xattrs)
		rv = copy_xattrs(c->cli, item->id, path);
	if (!rv && c->preserve && !S_ISREG(item->mode) && item->mtime_ns)
		rv = cli_call(c->cli, client_set_attr(&time), NULL, NULL);
	return rv;
}

/* Reading. */

static void cluster_open(struct copy_file *f)
{
	copy_file_stage_done(f, 0, NULL);
}

static void on_read(struct client_read *read, ssize_t n)
{
	copy_chunk_done(container_of(read, struct copy_chunk, read), n,
			read->err.msg);
}

static void cluster_read(struct copy_chunk *chunk)
{
	const struct copy_file *f = chunk->file;

	chunk->read = (struct client_read){
		.id = f->item->id,
		.length = f->item->length,
		.offset = chunk->offset,
		.buf = chunk->buf,
		.len = chunk->len,
	};
	client_read(f->copy->cli->client, &chunk->read, on_read);
}

static void cluster_cancel_read(struct copy_chunk *chunk)
{
	client_read_cancel(&chunk->read);
}

/* Writing. */

static struct copy_file *file_of(struct cluster_call *call)
{
	return container_of(call, struct copy_file, call);
}

static void start_call(struct copy_file *f, struct client_operation operation,
		       cluster_done_fn done)
{
	f->call = (struct cluster_call){ 0 };
	client_run(f->copy->cli->client, &f->call, operation, done);
}

static void on_stage_done(struct cluster_call *call, int code, const void *)
{
	copy_file_stage_done(file_of(call), code, call->err.msg);
}

static void on_created(struct cluster_call *call, int code, const void *reply)
{
	const struct create_reply *r = reply;
	struct copy_file *f = file_of(call);
	struct write_plan plan;

	if (code) {
		on_stage_done(call, code, NULL);
		return;
	}
	f->has_temporary = true;
	plan = r->plan;
	if (f->copy->type)
		plan.type = f->copy->type;
	if (plan.type == WRITE_CACHE_THROUGH || plan.type == WRITE_THROUGH)
		f->item->root->through = true;
	f->storage_later = plan.type == WRITE_CACHE_THROUGH;
	f->writer_memory = mem_resize(NULL, WRITER_MEMORY, 1);
	f->writer = writer_new(f->copy->cli->client,
			       &(struct writer_options){
				       .memory = f->writer_memory,
				       .attr = &r->attr,
				       .plan = &plan,
				       .anew = true,
			       });
	copy_file_stage_done(f, 0, NULL);
}

static void on_destination_stat(struct cluster_call *call, int code,
				const void *)
{
	struct copy_file *f = file_of(call);

	if (code == -ENOENT)
		start_call(f, create_like(f->copy, f->item, f->temporary),
			   on_created);
	else
		copy_file_stage_done(f, code ? code : -EEXIST, call->err.msg);
}

/* Checks for an existing file first.  The final rename would also fail, but
 * only after all data was copied. */
static void cluster_create(struct copy_file *f)
{
	if (f->item->root->merges && !f->copy->replace)
		start_call(f, client_stat_to_write(f->to), on_destination_stat);
	else
		start_call(f, create_like(f->copy, f->item, f->temporary),
			   on_created);
}

static void on_written(struct writer_op *op, ssize_t result)
{
	copy_chunk_done(container_of(op, struct copy_chunk, write), result,
			op->err.msg);
}

static void cluster_write(struct copy_chunk *chunk)
{
	chunk->write = (struct writer_op){
		.verb = WRITER_WRITE,
		.offset = chunk->offset,
		.len = chunk->len,
		.buf = chunk->buf,
		.done = on_written,
	};
	writer_run(chunk->file->writer, &chunk->write);
}

static void close_writer(struct copy_file *f)
{
	if (f->writer)
		writer_close(f->writer);
	free(f->writer_memory);
	f->writer = NULL;
	f->writer_memory = NULL;
}

static void on_committed(struct writer_op *op, ssize_t result)
{
	struct copy_file *f = container_of(op, struct copy_file, commit);

	if (result < 0) {
		copy_file_stage_done(f, (int)result, op->err.msg);
		return;
	}
	close_writer(f);
	start_call(f,
		   client_rename(cli_at(f->temporary), cli_at(f->to),
				 f->copy->replace ? CLIENT_RENAME_OVER
						  : CLIENT_RENAME_KEEP),
		   on_stage_done);
}

static void on_resized(struct writer_op *op, ssize_t result)
{
	struct copy_file *f = container_of(op, struct copy_file, resize);

	if (result < 0) {
		copy_file_stage_done(f, (int)result, op->err.msg);
		return;
	}
	f->commit = (struct writer_op){
		.verb = WRITER_COMMIT,
		.mtime_ns = f->copy->preserve ? f->item->mtime_ns : 0,
		.storage_later = f->storage_later,
		.done = on_committed,
	};
	writer_run(f->writer, &f->commit);
}

static void cluster_commit(struct copy_file *f)
{
	f->resize = (struct writer_op){
		.verb = WRITER_RESIZE,
		.offset = f->item->length,
		.done = on_resized,
	};
	if (writer_length(f->writer) == f->item->length)
		on_resized(&f->resize, 0);
	else
		writer_run(f->writer, &f->resize);
}

static void cluster_discard(struct copy_file *f)
{
	close_writer(f);
	start_call(f, client_remove(cli_at(f->temporary), REMOVE_FILE),
		   on_stage_done);
}

const struct copy_side copy_cluster = {
	.stat = cluster_stat,
	.stat_to_write = cluster_stat_to_write,
	.walk = cluster_walk,
	.make = cluster_make,
	.finish = cluster_finish,
	.open = cluster_open,
	.read = cluster_read,
	.cancel_read = cluster_cancel_read,
	.create = cluster_create,
	.write = cluster_write,
	.commit = cluster_commit,
	.discard = cluster_discard,
};
