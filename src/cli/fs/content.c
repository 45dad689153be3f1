#include "cli/fs/content.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "cli/list.h"
#include "cli/pipeline.h"
#include "cli/request_limits.h"
#include "runtime/loop/loop_uv.h"

/* Bytes a read. */
#define CHUNK (4u << 20)

enum {
	AHEAD_FILES = 64,
	AHEAD_BYTES = 1 << 20, /* a longer part is not read ahead */
};

static int on_stat(void *arg, const struct dirent *e)
{
	struct content *c = arg;

	c->id = e->attr.id;
	c->length = e->attr.length;
	c->mode = e->attr.mode;
	return 0;
}

int content_open(struct content *c, struct cli *cli, const char *path)
{
	int rv;

	*c = (struct content){ .cli = cli, .path = path };
	rv = list_self(cli, path, false, on_stat, c);
	if (!rv && S_ISDIR(c->mode))
		rv = err_set(&cli->err, -EISDIR, "%s: is a directory", path);
	if (!rv && !S_ISREG(c->mode))
		rv = err_set(&cli->err, -EINVAL, "%s: is a symbolic link",
			     path);
	return rv;
}

static void on_read(struct client_read *read, ssize_t n)
{
	struct content *c = container_of(read, struct content, read);

	c->done = true;
	c->n = n;
	loop_uv_stop(c->cli->loop);
}

static ssize_t read_chunk(struct content *c, void *buf, size_t len,
			  uint64_t offset)
{
	c->read = (struct client_read){
		.id = c->id,
		.length = c->length,
		.offset = offset,
		.buf = buf,
		.len = len,
	};
	c->done = false;
	client_read(c->cli->client, &c->read, on_read);
	while (!c->done)
		loop_uv_run(c->cli->loop);
	if (c->n <= 0)
		c->n = err_wrap(&c->read.err, c->n ? (int)c->n : -EIO, "%s",
				c->path);
	if (c->n < 0)
		c->cli->err = c->read.err;
	return c->n;
}

int content_read(struct content *c, uint64_t from, uint64_t to, content_fn fn,
		 void *arg)
{
	char *buf = mem_resize(NULL, CHUNK, 1);
	ssize_t n;
	int rv = 0;

	while (from < to && !rv) {
		n = read_chunk(c, buf, to - from < CHUNK ? to - from : CHUNK,
			       from);
		rv = n < 0 ? (int)n : fn(arg, buf, (size_t)n);
		from += n > 0 ? (uint64_t)n : 0;
	}
	free(buf);
	return rv;
}

/* ---- many files ---- */

struct content_command {
	struct cli *cli;
	struct content_part part;
	content_file_fn fn;
	void *arg;
	struct request_limits limits;
};

/* An argument, from its lookup until its turn. */
struct content_item {
	struct pipeline_path argument;
	struct content content;
};

static void content_select(struct content *c, struct content_part part)
{
	const uint64_t n = part.which != CONTENT_ALL && part.bytes < c->length
				   ? part.bytes
				   : c->length;

	c->from = part.which == CONTENT_TAIL ? c->length - n : 0;
	c->to = c->from + n;
}

static void content_read_ahead(struct pipeline_item *item, const void *reply)
{
	struct content_item *i =
		container_of(item, struct content_item, argument.item);
	const struct content_command *command = i->argument.arg;
	const struct attr *a = &((const struct stat_reply *)reply)->attr;
	struct content *c = &i->content;

	*c = (struct content){ .cli = command->cli,
			       .path = i->argument.path,
			       .id = a->id,
			       .mode = a->mode,
			       .length = a->length };
	content_select(c, command->part);
	if (!S_ISREG(a->mode) || c->to - c->from > AHEAD_BYTES)
		return;
	c->ahead = mem_resize(NULL, c->to - c->from + 1, 1);
	pipeline_read(item, &(struct client_read){ .id = c->id,
						   .length = c->length,
						   .offset = c->from,
						   .buf = c->ahead,
						   .len = c->to - c->from });
}

static void content_begin(struct pipeline_path *p)
{
	struct content_command *command = p->arg;

	pipeline_keep_to(p, &command->limits);
	pipeline_call(&p->item, client_stat(p->path, false),
		      content_read_ahead);
}

static int content_finish(struct pipeline_path *p)
{
	struct content *c =
		&container_of(p, struct content_item, argument)->content;
	const struct content_command *command = p->arg;
	int rv = p->item.code;
	/* A file may have been replaced while it waited for its turn.
	 * content_open() also refuses other types of entries. */
	const bool may_be_stale =
		c->ahead ? rv == -ESTALE || rv == ERR_CHANGED : !rv;
	/* Its time may have passed while the output was blocked. */
	const bool is_late = p->is_early && rv == -ETIMEDOUT;

	if (is_late || (may_be_stale && (p->is_early || !S_ISREG(c->mode)))) {
		free(c->ahead);
		rv = content_open(c, command->cli, p->path);
		content_select(c, command->part);
	} else if (rv && c->ahead) {
		err_wrap(&command->cli->err, rv, "%s", p->path);
	}
	if (!rv)
		rv = command->fn(command->arg, c);
	free(c->ahead);
	return rv;
}

int content_each(struct cli *cli, int argc, char **argv,
		 struct content_part part, content_file_fn fn, void *arg)
{
	struct content_command command = {
		.cli = cli, .part = part, .fn = fn, .arg = arg
	};
	const struct pipeline_paths how = {
		.arg = &command,
		.width = AHEAD_FILES,
		.item_size = sizeof(struct content_item),
		.begin = content_begin,
		.finish = content_finish,
	};
	const int status = pipeline_each_path(cli, argc, argv, &how);

	request_limits_close(&command.limits);
	return status;
}

int content_read_part(struct content *c, content_fn fn, void *arg)
{
	return c->ahead ? fn(arg, c->ahead, c->to - c->from)
			: content_read(c, c->from, c->to, fn, arg);
}
