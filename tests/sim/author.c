/*
 * A client in the write simulation (writing.h).  It randomly creates, writes,
 * renames and removes its own files, and reads the files of all clients.
 */

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "lib/sim.h"
#include "sim/writing.h"

static const char *const masters[] = { SIM_MASTER_TCP, NULL };

static void content_set(struct content *to, struct content from)
{
	uint8_t *bytes = from.bytes ? mem_alloc(from.length + 1) : NULL;

	if (bytes)
		memcpy(bytes, from.bytes, from.length);
	free(to->bytes);
	*to = (struct content){ bytes, from.length };
}

static struct name *name_new(struct author *a)
{
	struct writing *sim = a->sim;
	struct name *n = mem_alloc(sizeof(*n));

	if (sim->n_names == NAMES_MAX)
		fail("too many names: raise NAMES_MAX");
	snprintf(n->path, sizeof(n->path), "/data/%u/%u", a->number,
		 sim->n_names);
	return sim->names[sim->n_names++] = n;
}

static struct client_at at_name(const struct name *n)
{
	return (struct client_at){ 1, n->path };
}

/* ---- changes ---- */

static void change_begin(struct timer *t);

static void name_may_become(struct name *n, struct content next)
{
	n->changing = true;
	content_set(&n->next, next);
}

static void name_has_become(struct name *n, uint64_t ino, uint64_t id)
{
	n->changing = false;
	content_set(&n->is, n->next);
	n->ino = ino;
	n->id = id;
}

static void change_end(struct author *a, ssize_t code, const struct err *err)
{
	unsigned i;

	trace((uint64_t)code);
	if (code && (a->sim->calm || (code != -ETIMEDOUT && code != -EIO)))
		fail("author %u: %s: code %zd: %s", a->number, a->name->path,
		     code, err->msg);
	a->sim->failures += code != 0;
	if (a->writer)
		writer_close(a->writer);
	a->writer = NULL;
	for (i = 0; i < AUTHOR_FILES; i++)
		if (a->names[i]->changing)
			a->names[i] = name_new(a);
	loop_timer_start(a->loop, &a->rest,
			 random_below(random_once_in(4) ? 8000 : 500),
			 change_begin);
}

static void on_edited(struct writer_op *op, ssize_t result);

static void draft_resize(struct author *a, uint64_t length)
{
	if (length > a->draft.length)
		memset(a->draft.bytes + a->draft.length, 0,
		       length - a->draft.length);
	a->draft.length = length;
}

static void edit_next(struct timer *t)
{
	struct author *a = container_of(t, struct author, rest);
	const uint64_t most = random_once_in(6) ? 1 << 20 : 20000;
	struct writer_op *op = &a->op;

	*op = (struct writer_op){ .done = on_edited };
	op->len = 1 + random_below(most);
	op->offset = random_once_in(2) ? a->draft.length
				       : random_below(a->draft.length + most);
	if (op->offset + op->len > FILE_MAX)
		op->offset = FILE_MAX - op->len;
	if (!a->edits--) {
		op->verb = WRITER_COMMIT;
		name_may_become(a->name, a->draft);
	} else if (random_once_in(8)) {
		op->verb = WRITER_RESIZE;
		draft_resize(a, op->offset);
	} else {
		if (op->offset + op->len > a->draft.length)
			draft_resize(a, op->offset + op->len);
		op->verb = WRITER_WRITE;
		op->buf = a->draft.bytes + op->offset;
		fake_ufs_bytes(1 + random_below(1 << 30), 0, op->buf, op->len);
	}
	writer_run(a->writer, op);
}

static void on_edited(struct writer_op *op, ssize_t result)
{
	struct author *a = container_of(op, struct author, op);

	if (result >= 0 && op->verb == WRITER_COMMIT) {
		name_has_become(a->name, a->name->ino,
				writer_version(a->writer));
		a->sim->commits++;
		a->commits--;
		a->edits = 1 + (unsigned)random_below(4);
	}
	if (result < 0 || !a->commits)
		change_end(a, result < 0 ? result : 0, &op->err);
	else
		loop_timer_start(a->loop, &a->rest,
				 random_below(random_once_in(10) ? 6000 : 20),
				 edit_next);
}

static void write_begin(struct author *a, const struct attr *attr,
			const struct write_plan *said)
{
	struct write_plan plan = *said;
	const struct writer_options o = {
		.attr = attr,
		.plan = &plan,
		.anew = a->anew,
	};

	plan.type = WRITE_ASYNC_THROUGH + (uint32_t)random_below(4);
	if (random_once_in(2))
		plan.type = WRITE_ASYNC_THROUGH;
	a->draft.length = a->anew ? 0 : a->name->is.length;
	memcpy(a->draft.bytes, a->name->is.bytes, a->draft.length);
	a->writer = writer_new(a->client, &o);
	a->edits = 1 + (unsigned)random_below(4);
	a->commits = 1 + (unsigned)random_below(3);
	loop_timer_start(a->loop, &a->rest, 0, edit_next);
}

static void on_created(struct cluster_call *call, int code, const void *reply)
{
	struct author *a = container_of(call, struct author, call);
	const struct create_reply *r = reply;

	if (code) {
		change_end(a, code, &call->err);
		return;
	}
	name_has_become(a->name, r->attr.ino ? r->attr.ino : r->attr.id,
			r->attr.id);
	/* The reply to a retry may have no write plan. */
	if (r->plan.durable)
		write_begin(a, &r->attr, &r->plan);
	else
		change_end(a, 0, NULL);
}

static void on_planned(struct cluster_call *call, int code, const void *reply)
{
	struct author *a = container_of(call, struct author, call);
	const struct plan_write_reply *r = reply;

	if (code)
		change_end(a, code, &call->err);
	else
		write_begin(a, &r->attr, &r->plan);
}

/* Also called after a rename onto `other`. */
static void on_removed(struct cluster_call *call, int code, const void *)
{
	struct author *a = container_of(call, struct author, call);

	if (!code && a->other)
		name_has_become(a->other, a->name->ino, a->name->id);
	if (!code)
		name_has_become(a->name, 0, 0);
	change_end(a, code, &call->err);
}

static void change_begin(struct timer *t)
{
	struct author *a = container_of(t, struct author, rest);
	struct name *n = a->names[random_below(AUTHOR_FILES)];
	struct name *other = a->names[random_below(AUTHOR_FILES)];
	const struct client_create create = {
		.at = at_name(n),
		.mode = S_IFREG | 0644,
		.parents = true,
		.writing = true,
	};
	const struct content none = { 0 };

	a->changes = !a->sim->stopping;
	if (!a->changes)
		return;
	a->name = n;
	a->other = NULL;
	a->anew = !n->is.bytes || random_once_in(3);
	if (!n->is.bytes) {
		name_may_become(n, (struct content){ a->draft.bytes, 0 });
		client_run(a->client, &a->call, client_create(&create),
			   on_created);
	} else if (random_once_in(6)) {
		name_may_become(n, none);
		client_run(a->client, &a->call,
			   client_remove(at_name(n), REMOVE_FILE), on_removed);
	} else if (other != n && random_once_in(4)) {
		a->other = other;
		name_may_become(other, n->is);
		name_may_become(n, none);
		client_run(a->client, &a->call,
			   client_rename(at_name(n), at_name(other),
					 CLIENT_RENAME_OVER),
			   on_removed);
	} else {
		client_run(a->client, &a->call, client_plan_write(n->ino),
			   on_planned);
	}
}

/* ---- open files ---- */

static void open_next(struct timer *t);

static void name_open_file(struct timer *t)
{
	struct author *a = container_of(t, struct author, naming);

	client_in_use(a->client, &a->file, 1);
	loop_timer_start(a->loop, t, CLIENT_IN_USE_MS, name_open_file);
}

static bool is_present(const struct writing *sim, uint64_t id)
{
	unsigned i;

	for (i = 0; i < sim->n_names; i++)
		if (sim->names[i]->id == id)
			return true;
	return false;
}

static void on_read(struct client_read *read, ssize_t n)
{
	struct author *a = container_of(read, struct author, read);

	trace((uint64_t)n);
	if (n < 0 && a->sim->calm)
		fail("author %u cannot read its open file %" PRIu64
		     ": code %zd: %s",
		     a->number, read->id, n, read->err.msg);
	if (n >= 0 && ((uint64_t)n != a->expected.length ||
		       memcmp(read->buf, a->expected.bytes, (size_t)n) != 0))
		fail("author %u has read wrong data from version %" PRIu64,
		     a->number, read->id);
	a->sim->old_reads += n >= 0 && !is_present(a->sim, read->id);
	free(read->buf);
	loop_timer_stop(&a->naming);
	loop_timer_start(a->loop, &a->reading, random_below(300), open_next);
}

static void read_open_file(struct timer *t)
{
	struct author *a = container_of(t, struct author, reading);

	a->read = (struct client_read){
		.id = a->file.id,
		.length = a->file.length,
		.buf = mem_alloc(a->file.length),
		.len = a->file.length,
	};
	client_read(a->client, &a->read, on_read);
}

static void on_opened(struct client_open *open, int code)
{
	struct author *a = container_of(open, struct author, open);

	if (code) {
		loop_timer_start(a->loop, &a->reading, 10, open_next);
		return;
	}
	loop_timer_start(a->loop, &a->naming, CLIENT_IN_USE_MS, name_open_file);
	loop_timer_start(a->loop, &a->reading,
			 random_below(random_once_in(2) ? 20000 : 200),
			 read_open_file);
}

static void open_next(struct timer *t)
{
	struct author *a = container_of(t, struct author, reading);
	const struct name *n = a->sim->authors[random_below(N_AUTHORS)]
				       .names[random_below(AUTHOR_FILES)];

	a->reads = !a->sim->stopping;
	if (!a->reads)
		return;
	if (n->changing || !n->is.length) {
		loop_timer_start(a->loop, t, 100, open_next);
		return;
	}
	content_set(&a->expected, n->is);
	a->file = (struct client_file){ n->id, n->is.length };
	a->open = (struct client_open){ .id = n->id, .length = n->is.length };
	client_open(a->client, &a->open, on_opened);
}

/* ---- starting and stopping ---- */

void author_start(struct author *a)
{
	char host[16];
	const struct client_options o = {
		.masters = masters,
		.identity = { .role = RPC_CLIENT, .key = a->sim->key },
		.host = host,
	};
	unsigned i;

	/* The last client has no worker on its host. */
	snprintf(host, sizeof(host), "host%u", a->number + 1);
	a->loop = sim_new_beside(a->sim->near);
	sim_net_join(a->sim->net, a->loop);
	a->client = client_new(a->loop, &o);
	a->draft.bytes = mem_alloc(FILE_MAX);
	list_init(&a->naming.link);
	for (i = 0; i < AUTHOR_FILES; i++)
		a->names[i] = name_new(a);
}

void author_go(struct author *a)
{
	a->changes = a->reads = true;
	loop_timer_start(a->loop, &a->rest, random_below(500), change_begin);
	loop_timer_start(a->loop, &a->reading, 500, open_next);
}

void author_close(struct author *a)
{
	client_close(a->client);
	sim_run(a->sim->near, 10);
	sim_net_leave(a->sim->net, a->loop);
	sim_free(a->loop);
	free(a->draft.bytes);
	free(a->expected.bytes);
}
