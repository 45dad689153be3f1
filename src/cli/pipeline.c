/* Implements pipeline.h. */

#include "cli/pipeline.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "cli/request_limits.h"
#include "runtime/loop/loop_uv.h"

void pipeline_init(struct pipeline *p, struct cli *cli)
{
	*p = (struct pipeline){ .cli = cli };
	list_init(&p->items);
}

void pipeline_add(struct pipeline *p, struct pipeline_item *item)
{
	item->pipeline = p;
	list_push_back(&p->items, &item->link);
	p->n++;
}

static void pipeline_end_call(struct pipeline_item *item, int code,
			      const struct err *err, const void *reply)
{
	struct pipeline *p = item->pipeline;

	item->is_busy = false;
	item->code = code;
	if (code)
		err_set(&item->err, code, "%s",
			err->msg[0] ? err->msg : err_text(code));
	else if (reply && item->on_reply)
		item->on_reply(item, reply);
	/* A second stop could come after the run, and end the next one. */
	if (p->awaited == item && !item->is_busy)
		loop_uv_stop(p->cli->loop);
}

static void pipeline_on_reply(struct cluster_call *call, int code,
			      const void *reply)
{
	pipeline_end_call(container_of(call, struct pipeline_item, call), code,
			  &call->err, reply);
}

void pipeline_call(struct pipeline_item *item,
		   struct client_operation operation,
		   pipeline_reply_fn on_reply)
{
	struct cli *cli = item->pipeline->cli;

	assert(!item->is_busy && cli->client);
	item->is_busy = true;
	item->on_reply = on_reply;
	item->call = (struct cluster_call){ 0 };
	client_run(cli->client, &item->call, operation, pipeline_on_reply);
}

static void pipeline_on_read(struct client_read *read, ssize_t n)
{
	const int code = n < 0 ? (int)n : (size_t)n < read->len ? -EIO : 0;

	pipeline_end_call(container_of(read, struct pipeline_item, read), code,
			  &read->err, NULL);
}

void pipeline_read(struct pipeline_item *item, const struct client_read *read)
{
	assert(!item->is_busy);
	item->is_busy = true;
	item->read = *read;
	client_read(item->pipeline->cli->client, &item->read, pipeline_on_read);
}

struct pipeline_item *pipeline_take(struct pipeline *p)
{
	struct pipeline_item *item;

	if (!p->n)
		return NULL;
	item = list_entry(p->items.next, struct pipeline_item, link);
	p->awaited = item;
	while (item->is_busy)
		loop_uv_run(p->cli->loop);
	p->awaited = NULL;
	list_remove(&item->link);
	p->n--;
	if (item->code)
		p->cli->err = item->err;
	return item;
}

/* ---- the arguments of a command ---- */

/* The order rules out that a name comes twice. */
static bool pipeline_is_later_sibling(const char *path, const char *of)
{
	const size_t dir = (size_t)(strrchr(path, '/') - path) + 1;

	return strncmp(path, of, dir) == 0 && of[dir] &&
	       !strchr(of + dir, '/') && strcmp(path, of) > 0;
}

static struct pipeline_path *pipeline_newest(const struct pipeline *p)
{
	return p->n ? list_entry(p->items.prev, struct pipeline_path, item.link)
		    : NULL;
}

/* Returns 0, or the command's status if the word is not a path. */
static int pipeline_add_path(struct pipeline *p, const char *word, bool is_last,
			     const struct pipeline_paths *how)
{
	const struct pipeline_path *before = pipeline_newest(p);
	struct pipeline_path *item;
	char *path;
	const int rv = cli_path(p->cli, word, &path);

	if (rv)
		return rv;
	item = mem_alloc(how->item_size);
	item->arg = how->arg;
	item->path = path;
	item->width = is_last ? 1 : how->width;
	item->is_early = p->cli->client &&
			 (!how->changes || !before ||
			  pipeline_is_later_sibling(path, before->path));
	pipeline_add(p, &item->item);
	if (item->is_early)
		how->begin(item);
	return 0;
}

/* The last argument has a width of 1, so a single one causes no call here. */
void pipeline_keep_to(struct pipeline_path *p, struct request_limits *limits)
{
	if (p->is_early && p->width > 1)
		p->width = request_limits_at(limits, p->item.pipeline->cli,
					     p->path, p->width);
}

/* No argument overtakes one that has not begun. */
static bool pipeline_has_room(const struct pipeline *p)
{
	const struct pipeline_path *newest = pipeline_newest(p);

	return !newest || (p->n < newest->width && newest->is_early);
}

static int pipeline_finish_path(struct pipeline *p,
				const struct pipeline_paths *how)
{
	struct pipeline_path *item =
		list_entry(p->items.next, struct pipeline_path, item.link);
	int rv = cli_connect(p->cli);

	if (!rv && !item->is_early)
		how->begin(item);
	pipeline_take(p);
	if (!rv)
		rv = how->finish(item);
	free(item->path);
	free(item);
	return rv;
}

int pipeline_each_path(struct cli *cli, int argc, char **argv,
		       const struct pipeline_paths *how)
{
	int added = 0, failed = 0, partly = 0, status = 0, rv;
	struct pipeline p;

	pipeline_init(&p, cli);
	for (int taken = 0; taken < argc; taken++) {
		for (; !status && added < argc && pipeline_has_room(&p);
		     added++)
			status = pipeline_add_path(&p, argv[added],
						   added == argc - 1, how);
		if (!p.n)
			break;
		rv = pipeline_finish_path(&p, how);
		if (rv < 0)
			cli_failed_at(cli, argv[taken]);
		failed += rv < 0;
		partly += rv == CLI_PARTLY;
	}
	if (status)
		return status;
	return failed + partly == 0 ? CLI_DONE
	       : failed < argc      ? CLI_PARTLY
				    : CLI_FAILED;
}
