/*
 * Runs a copy of files and directory trees (see copy.h).
 *
 * It lists the source, creates directories and symbolic links one at a time,
 * copies up to `parallel` files at once (file.c), and finally sets the
 * attributes of the directories, deepest first.
 *
 * An error that would also hit the next file, such as a full cache, stops the
 * whole copy.
 */

#include <errno.h>
#include <inttypes.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/amount.h"
#include "base/mem.h"
#include "base/path.h"
#include "cli/copy/side.h"
#include "cli/persist_wait.h"
#include "cli/request_limits.h"
#include "core/temp_name.h"
#include "runtime/loop/loop_uv.h"
#include "runtime/system/rlimits.h"

#define TICK_MS      100
#define DISK_THREADS 8
/* Files in flight may fill at most a quarter of the smallest worker. */
#define CAPACITY_DIVISOR 4
/* By default the files in flight have as many buffers as so many large ones. */
#define LARGE_FILES  16
#define FILE_BUFFERS ((uint64_t)COPY_CHUNKS * COPY_CHUNK)
/* Their share of `ulimit -n` and of `ulimit -v`. */
#define RLIMIT_DIVISOR 4

/* Paths. */

static char *join(const char *root, const char *below)
{
	if (!*below)
		return mem_str(root);
	return mem_printf("%.*s%s", (int)path_trimmed(root, strlen(root)), root,
			  below);
}

char *copy_from_path(const struct copy_item *item)
{
	return join(item->root->from.path, item->below);
}

char *copy_to_path(const struct copy_item *item)
{
	return join(item->root->to.path, item->below);
}

char *copy_temporary(const char *path)
{
	uint64_t number;

	secret_random(&number, sizeof(number));
	return temp_name_for_copy(path, number);
}

bool copy_is_within(const char *path, const char *dir)
{
	const size_t len = path_trimmed(dir, strlen(dir));

	return strncmp(path, dir, len) == 0 && (!path[len] || path[len] == '/');
}

int copy_refuse_itself(struct cli *cli, const char *from, const char *to)
{
	if (strcmp(from, to) == 0)
		return err_set(&cli->err, -EINVAL,
			       "%s is both the source and the destination",
			       from);
	if (copy_is_within(to, from))
		return err_set(&cli->err, -EINVAL,
			       "cannot copy or move %s into itself, to %s",
			       from, to);
	return 0;
}

int copy_is_directory(struct cli *cli, const struct copy_place *place)
{
	struct copy_item there = { 0 };
	const struct copy_side *side = place->side;
	const int rv =
		side->stat_to_write
			? side->stat_to_write(cli, place->path, &there.mode)
			: side->stat(cli, place->path, &there);

	free(there.target);
	return rv ? rv : S_ISDIR(there.mode);
}

int copy_destination(struct cli *cli, const char *from, bool content,
		     const struct copy_place *to, struct copy_place *out)
{
	const size_t len = path_trimmed(from, strlen(from));
	const char *slash = memrchr(from, '/', len);
	const char *name = slash ? slash + 1 : from;
	const int rv = copy_is_directory(cli, to);
	char *below;

	if (rv < 0 && rv != -ENOENT)
		return rv;
	if (rv != 1 || !path_name_ok(name, (size_t)(from + len - name)))
		content = true;
	below = mem_printf("/%.*s", (int)(from + len - name), name);
	*out = (struct copy_place){ to->side,
				    join(to->path, content ? "" : below) };
	free(below);
	return 0;
}

int copy_set_error(struct err *err, int code, const char *path, const char *why)
{
	if (code == -EEXIST)
		return err_set(
			err, code,
			"%s already exists; use --force to overwrite files",
			path);
	if (!why || !*why)
		why = err_text(code);
	if (strstr(why, path))
		return err_set(err, code, "%s", why);
	return err_set(err, code, "%s: %s", path, why);
}

/* The list of items. */

void copy_found(struct copy *c, struct copy_root *root, const char *path,
		const struct copy_item *item)
{
	const char *top = root->from.path;
	struct copy_item *i;

	if (c->n_items == c->capacity) {
		c->capacity = c->capacity ? 2 * c->capacity : 64;
		c->items = mem_resize(c->items, c->capacity, sizeof(*c->items));
	}
	i = &c->items[c->n_items++];
	*i = *item;
	i->root = root;
	i->below = mem_str(path == top ? ""
				       : path + path_trimmed(top, strlen(top)));
	if (S_ISREG(i->mode)) {
		c->count.files++;
		c->count.bytes += i->length;
	}
}

/* Returns 1 if `to` exists, 0 if only its parent directory does, or an error.
 */
static int stat_destination(struct cli *cli, const struct copy_place *to)
{
	const char *slash = memrchr(to->path, '/',
				    path_trimmed(to->path, strlen(to->path)));
	struct copy_place above = { to->side, NULL };
	int rv = copy_is_directory(cli, to);

	if (rv != -ENOENT)
		return rv < 0 ? rv : 1;
	if (!slash || slash == to->path)
		return 0;
	above.path = mem_strn(to->path, (size_t)(slash - to->path));
	rv = copy_is_directory(cli, &above);
	free(above.path);
	if (rv == -ENOENT)
		return err_set(&cli->err, rv,
			       "%s: the parent directory does not exist",
			       to->path);
	return rv < 0 ? rv : 0;
}

int copy_add(struct copy *c, const struct copy_place *from,
	     const struct copy_place *to)
{
	struct copy_item top = { 0 };
	struct copy_root *root;
	char *source;
	int rv = 0;

	if (c->follow && from->side == &copy_cluster)
		rv = copy_follow_links(c->cli, from->path, 0, &source);
	else
		source = mem_str(from->path);
	if (!rv)
		rv = from->side->stat(c->cli, source, &top);
	if (!rv && S_ISDIR(top.mode) && !c->recursive)
		rv = err_set(&c->cli->err, -EISDIR,
			     "%s is a directory; use -R to copy it",
			     from->path);
	if (!rv && from->side == to->side)
		rv = copy_refuse_itself(c->cli, source, to->path);
	if (!rv)
		rv = stat_destination(c->cli, to);
	if (rv < 0) {
		free(top.target);
		free(source);
		return rv;
	}
	root = mem_alloc(sizeof(*root));
	root->from = (struct copy_place){ from->side, mem_str(from->path) };
	root->to = (struct copy_place){ to->side, mem_str(to->path) };
	root->source = source;
	root->merges = rv;
	c->roots = mem_resize(c->roots, c->n_roots + 1,
			      sizeof(struct copy_root *));
	c->roots[c->n_roots++] = root;
	copy_found(c, root, root->from.path, &top);
	rv = S_ISDIR(top.mode) ? from->side->walk(c, root) : 0;
	if (rv < 0)
		cli_failed_at(c->cli, from->path);
	root->incomplete = rv != 0;
	return 0;
}

void copy_close(struct copy *c)
{
	size_t i;

	for (i = 0; i < c->n_items; i++) {
		free(c->items[i].below);
		free(c->items[i].target);
	}
	for (i = 0; i < c->n_roots; i++) {
		free(c->roots[i]->from.path);
		free(c->roots[i]->to.path);
		free(c->roots[i]->source);
		free(c->roots[i]);
	}
	free(c->items);
	free(c->roots);
}

/* Failures and signals. */

static void skip_item(struct copy *c, struct copy_item *item,
		      const struct err *err)
{
	item->state = COPY_SKIPPED;
	item->root->incomplete = true;
	if (c->stopping)
		return;
	progress_clear(&c->progress);
	cli_fail(c->cli, "%s", err->msg);
	c->stopping = err->code == -ETIMEDOUT || err->code == -EROFS ||
		      err_errno(err->code) == ENOSPC || err->code == -EDQUOT;
}

static const int fatal_signals[] = { SIGINT, SIGTERM, SIGHUP };
static volatile sig_atomic_t caught;

/* A second signal terminates the process at once. */
static void on_signal(int number)
{
	caught = number;
	signal(number, SIG_DFL);
}

/* Signals that the parent process set to be ignored stay ignored. */
static void handle_signals(void (*handler)(int))
{
	size_t i;

	for (i = 0; i < ARRAY_SIZE(fatal_signals); i++)
		if (signal(fatal_signals[i], handler) == SIG_IGN)
			signal(fatal_signals[i], SIG_IGN);
}

static void on_tick(struct timer *t)
{
	struct copy *c = container_of(t, struct copy, tick);
	unsigned i;

	if (caught && !c->stopping) {
		c->stopping = true;
		for (i = 0; c->files && i < c->parallel; i++)
			copy_file_stop(&c->files[i]);
	}
	progress_count(&c->progress, &c->count, "");
	loop_timer_start(c->cli->loop, t, TICK_MS, on_tick);
}

/* Directories and links. */

static void skip_below(struct copy *c, const struct copy_item *dir)
{
	struct copy_item *i = &c->items[dir - c->items];

	for (; i < c->items + c->n_items && i->root == dir->root; i++)
		if (copy_is_within(i->below, dir->below))
			i->state = COPY_SKIPPED;
}

static void make_item(struct copy *c, struct copy_item *item)
{
	const bool can = S_ISDIR(item->mode) || S_ISLNK(item->mode);
	char *path = can ? copy_to_path(item) : copy_from_path(item);
	struct err err;
	const int rv =
		can ? item->root->to.side->make(c, item, path)
		    : err_set(&c->cli->err, -EINVAL,
			      "not a regular file, directory or symbolic link");

	item->state = rv == 1 ? COPY_MERGED : COPY_MADE;
	if (rv == -EEXIST && S_ISDIR(item->mode))
		err_set(&err, rv, "%s already exists and is not a directory",
			path);
	else if (rv < 0)
		copy_set_error(&err, rv, path, c->cli->err.msg);
	if (rv < 0)
		skip_item(c, item, &err);
	if (rv < 0 && S_ISDIR(item->mode))
		skip_below(c, item);
	free(path);
}

static void finish_item(struct copy *c, struct copy_item *item)
{
	char *path = copy_to_path(item);
	const int rv = item->root->to.side->finish(c, item, path);
	struct err err;

	if (rv) {
		copy_set_error(&err, rv, path, c->cli->err.msg);
		skip_item(c, item, &err);
	}
	free(path);
}

/* Files. */

/* Limits the bytes in flight.  Partly written files cannot be persisted, so too
 * many of them would fill a worker and wait for each other's space. */
static int on_workers(void *arg, const void *reply)
{
	const schema_worker_info_array *all =
		&((const struct workers_reply *)reply)->workers;
	const struct worker_info *w;
	struct copy *c = arg;

	for (w = all->at; w < all->at + all->n; w++)
		if (w->live && w->capacity &&
		    w->capacity / CAPACITY_DIVISOR < c->max_bytes_in_flight)
			c->max_bytes_in_flight = w->capacity / CAPACITY_DIVISOR;
	return 0;
}

/* Reading many files at once must not exceed a source's limit on requests. */
static void limit_parallel(struct copy *c)
{
	struct request_limits limits = { 0 };

	for (size_t i = 0; i < c->n_roots; i++) {
		const struct copy_place *from = &c->roots[i]->from;

		if (from->side == &copy_cluster)
			c->parallel = (unsigned)request_limits_at(
				&limits, c->cli, c->roots[i]->source,
				c->parallel);
	}
	request_limits_close(&limits);
}

/* A small file mostly waits for round trips, so many are copied at once. */
static void choose_parallel(struct copy *c)
{
	const uint64_t spare =
		least(rlimits_descriptors() / RLIMIT_DIVISOR,
		      rlimits_address_space() / RLIMIT_DIVISOR / WRITER_MEMORY);

	c->parallel = spare > LARGE_FILES
			      ? (unsigned)least(spare, COPY_PARALLEL_MAX)
			      : LARGE_FILES;
	c->max_buffered = LARGE_FILES * FILE_BUFFERS;
	if (c->count.files > 1)
		limit_parallel(c);
}

static bool has_room_for(const struct copy *c, const struct copy_item *item)
{
	return !c->in_flight ||
	       (c->in_flight < c->parallel &&
		c->bytes_in_flight + item->length <= c->max_bytes_in_flight &&
		c->buffered + least(item->length, FILE_BUFFERS) <=
			c->max_buffered);
}

static void begin_files(struct copy *c)
{
	struct copy_file *f = c->files;
	struct copy_item *item;

	for (; c->next < c->n_items && !c->stopping; c->next++) {
		item = &c->items[c->next];
		if (item->state != COPY_PENDING)
			continue;
		if (!has_room_for(c, item))
			return;
		while (f->item)
			f++;
		c->in_flight++;
		c->bytes_in_flight += f->counted = item->length;
		c->buffered += least(f->counted, FILE_BUFFERS);
		copy_file_start(f, c, item);
	}
}

void copy_file_ended(struct copy_file *f)
{
	struct copy *c = f->copy;

	if (f->err.code) {
		c->count.bytes_done -= f->bytes_done;
		skip_item(c, f->item, &f->err);
	} else {
		c->count.files_done++;
		f->item->state = COPY_MADE;
		f->item->root->files++;
		f->item->root->bytes += f->item->length;
	}
	c->in_flight--;
	c->bytes_in_flight -= f->counted;
	c->buffered -= least(f->counted, FILE_BUFFERS);
	f->item = NULL;
	begin_files(c);
	if (!c->in_flight)
		loop_uv_stop(c->cli->loop);
}

static void on_writers_finished(void *owner)
{
	struct copy *c = owner;

	c->in_flight--;
	loop_uv_stop(c->cli->loop);
}

static void copy_files(struct copy *c)
{
	int rv = workpool_new(&c->disk, "copy", DISK_THREADS);

	if (rv) {
		cli_fail(c->cli, "cannot start threads: %s", err_text(rv));
		return;
	}
	c->max_bytes_in_flight = c->max_buffered = UINT64_MAX;
	if (!c->parallel)
		choose_parallel(c);
	c->files = mem_array(c->parallel, sizeof(*c->files));
	if (c->count.files > 1 && c->roots[0]->to.side == &copy_cluster)
		cli_call(c->cli, client_workers(), on_workers, c);
	begin_files(c);
	while (c->in_flight)
		loop_uv_run(c->cli->loop);
	c->in_flight++;
	writers_finish(c->cli->client, on_writers_finished, c);
	while (c->in_flight)
		loop_uv_run(c->cli->loop);
	free(c->files);
	c->files = NULL;
	workpool_close(c->disk);
}

static void wait_for_storages(struct copy *c)
{
	struct copy_root *root;
	size_t i;

	for (i = 0; i < c->n_roots && !c->stopping; i++) {
		root = c->roots[i];
		if (root->through && root->files &&
		    persist_wait(c->cli, root->to.path, false, 0)) {
			cli_failed_at(c->cli, root->to.path);
			root->incomplete = true;
		}
	}
}

void copy_run(struct copy *c)
{
	size_t i;

	c->umask = cli_umask();
	progress_init(&c->progress, c->cli);
	handle_signals(on_signal);
	loop_timer_start(c->cli->loop, &c->tick, TICK_MS, on_tick);
	for (i = 0; i < c->n_items && !c->stopping; i++)
		if (c->items[i].state == COPY_PENDING &&
		    !S_ISREG(c->items[i].mode))
			make_item(c, &c->items[i]);
	copy_files(c);
	for (i = c->n_items; i-- > 0;) {
		if (c->items[i].state == COPY_PENDING || c->stopping)
			c->items[i].root->incomplete = true;
		else if (c->items[i].state == COPY_MADE)
			finish_item(c, &c->items[i]);
	}
	loop_timer_stop(&c->tick);
	progress_clear(&c->progress);
	handle_signals(SIG_DFL);
	if (caught) {
		cli_fail(c->cli,
			 "interrupted: %" PRIu64 " of %" PRIu64
			 " files were copied",
			 c->count.files_done, c->count.files);
		raise(caught);
	}
	wait_for_storages(c);
}
