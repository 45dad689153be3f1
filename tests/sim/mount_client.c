/*
 * A client in the quorum simulation (masters.h).  It randomly mounts, updates,
 * unmounts and lists, and records each reply.  The history of each path is then
 * checked for linearizability.
 */

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "lib/sim.h"
#include "sim/masters.h"

#define WAIT_MS  4000  /* how long a client waits for a master */
#define HANG_MS  30000 /* longer counts as a hang */
#define KEYS     3     /* in use at a time */
#define KEY_OPS  50    /* operations before new keys are used */
#define KEYS_MAX 1024

enum { MOUNT, UPDATE, UNMOUNT, LOOK, STAT };

static const char *const names[] = { "mount", "update", "unmount", "look",
				     "stat" };
static const char *const uris[] = { "fake://a", "fake://b" };

/* The history of one path, which is "/k" followed by the key. */
static struct record {
	struct history_op ops[HISTORY_MAX];
	size_t n;
} *records[KEYS_MAX];

static uint64_t moment, n_ops;

static void record_op(unsigned key, const struct history_op *op)
{
	struct record *r = records[key];

	if (!r)
		r = records[key] = mem_alloc(sizeof(*r));
	if (r->n == HISTORY_MAX)
		fail("the history of /k%u is too long", key);
	r->ops[r->n++] = *op;
}

/* The sequential model of a mount: at[0] is 1 + the index of its URI, and at[1]
 * and at[2] are its uid and gid. */
static bool mount_model_step(struct history_state *s,
			     const struct history_op *op)
{
	const uint64_t uri = op->given[0] + 1;
	const bool open = op->answered == HISTORY_OPEN;

	switch (op->what) {
	case MOUNT:
		if (s->at[0] && s->at[0] != uri)
			return open || op->code == -EBUSY;
		if (!open && (op->code || op->got[0] != (s->at[0] != 0)))
			return false;
		*s = (struct history_state){ { uri, op->given[1],
					       op->given[2] } };
		return true;
	case UPDATE:
		if (!s->at[0])
			return open || op->code == -ENOENT;
		if (op->given[1])
			s->at[1] = op->given[1];
		if (op->given[2])
			s->at[2] = op->given[2];
		return open || op->code == 0;
	case UNMOUNT:
		if (!s->at[0])
			return open || op->code == -EINVAL ||
			       op->code == -ENOENT;
		*s = (struct history_state){ 0 };
		return open || op->code == 0;
	case LOOK:
		return memcmp(s->at, op->got, sizeof(s->at)) == 0;
	case STAT:
		return s->at[0] ? op->code == 0 && op->got[1] == s->at[1] &&
					  op->got[2] == s->at[2]
				: op->code == -ENOENT;
	}
	return false;
}

static void show(const struct record *r, size_t stuck)
{
	const struct history_op *op;
	size_t i;

	for (i = 0; i < r->n; i++) {
		op = &r->ops[i];
		printf("# %s %6" PRIu64 " - %6" PRId64 " %-7s %" PRIu64
		       ",%" PRIu64 ",%" PRIu64 ": %d %" PRIu64 ",%" PRIu64
		       ",%" PRIu64 "\n",
		       i == stuck ? "->" : "  ", op->called,
		       (int64_t)op->answered, names[op->what], op->given[0],
		       op->given[1], op->given[2], op->code, op->got[0],
		       op->got[1], op->got[2]);
	}
}

void records_check(struct masters_sim *)
{
	size_t key, stuck;
	struct record *r;

	for (key = 0; key < KEYS_MAX; key++) {
		r = records[key];
		if (!r)
			continue;
		switch (history_check(r->ops, r->n, mount_model_step, &stuck)) {
		case HISTORY_GOOD:
			break;
		case HISTORY_BAD:
			show(r, stuck);
			fail("the history of /k%zu is not linearizable", key);
		case HISTORY_TOO_HARD:
			show(r, stuck);
			fail("too many concurrent operations on /k%zu", key);
		}
	}
}

/* ---- a client ---- */

static void on_timer(struct timer *t);

static void rest(struct mount_client *w)
{
	w->done++;
	loop_timer_start(w->loop, &w->timer, random_below(60), on_timer);
}

/* Returns false if the operation timed out, so that its outcome is unknown. */
static bool note_answer(struct mount_client *w, int code, const struct err *err)
{
	trace((uint64_t)code);
	w->op.code = code;
	if (code == 0 || code == -EBUSY || code == -EINVAL || code == -ENOENT) {
		w->op.answered = ++moment;
		return true;
	}
	if (code != -ETIMEDOUT)
		fail("client %u: %s /k%u: code %d: %s", w->number,
		     names[w->op.what], w->key, code, err->msg);
	w->op.answered = HISTORY_OPEN;
	return false;
}

static void on_changed(struct cluster_call *call, int code, const void *reply)
{
	struct mount_client *w = container_of(call, struct mount_client, call);
	const struct mount_reply *mounted = reply;

	note_answer(w, code, &call->err);
	if (!code && w->op.what == MOUNT)
		w->op.got[0] = mounted->updated;
	record_op(w->key, &w->op);
	rest(w);
}

static void on_stat(struct cluster_call *call, int code, const void *reply)
{
	struct mount_client *w = container_of(call, struct mount_client, call);
	const struct stat_reply *r = reply;

	if (!code) {
		w->op.got[1] = r->attr.uid;
		w->op.got[2] = r->attr.gid;
	}
	if (note_answer(w, code, &call->err))
		record_op(w->key, &w->op);
	rest(w);
}

/* Reads one mount of the reply.  Returns false if it is at another path. */
static bool read_mount(const struct mount_info *m, const char *path,
		       uint64_t got[])
{
	if (m->path.len != strlen(path) ||
	    memcmp(m->path.ptr, path, m->path.len) != 0)
		return false;
	got[0] = m->uri.len && m->uri.ptr[m->uri.len - 1] == 'b' ? 2 : 1;
	got[1] = m->uid;
	got[2] = m->gid;
	return true;
}

static void on_looked(struct cluster_call *call, int code, const void *reply)
{
	struct mount_client *w = container_of(call, struct mount_client, call);
	const struct mounts_reply *r = reply;
	struct history_op op;
	char path[16];
	unsigned k;
	size_t i;

	if (note_answer(w, code, &call->err))
		for (k = 0; k < KEYS; k++) {
			op = w->op;
			snprintf(path, sizeof(path), "/k%u", w->key + k);
			for (i = 0; i < r->mounts.n; i++)
				if (read_mount(&r->mounts.at[i], path, op.got))
					break;
			record_op(w->key + k, &op);
		}
	rest(w);
}

/* Each command writes unique values, so that a read identifies the command. */
static void begin_change(struct mount_client *w, const char *path)
{
	const uint32_t uid = (uint32_t)(1000 + n_ops);
	const uint32_t gid = (uint32_t)(500000 + n_ops);
	const unsigned given = 1 + (unsigned)random_below(3);
	struct client_mount m = { .path = path, .unchecked = true };
	struct client_mount_update u = { .path = path, .unchecked = true };

	if (w->op.what == MOUNT) {
		w->op.given[0] = random_once_in(3);
		m.uri = uris[w->op.given[0]];
		w->op.given[1] = m.uid = uid;
		w->op.given[2] = m.gid = gid;
		client_run(w->client, &w->call, client_mount(&m), on_changed);
	} else if (w->op.what == UPDATE) {
		u.given = given;
		if (given & CLIENT_UID)
			w->op.given[1] = u.uid = uid;
		if (given & CLIENT_GID)
			w->op.given[2] = u.gid = gid;
		client_run(w->client, &w->call, client_update_mount(&u),
			   on_changed);
	} else {
		client_run(w->client, &w->call, client_unmount(path),
			   on_changed);
	}
}

static void on_timer(struct timer *t)
{
	static const unsigned kinds[] = { MOUNT, MOUNT, UPDATE, UPDATE, UNMOUNT,
					  LOOK,  LOOK,  STAT,   STAT };
	struct mount_client *w = container_of(t, struct mount_client, timer);
	char path[16];

	if (w->stopping) {
		w->idle = true;
		return;
	}
	w->began_ms = loop_now_ms(w->loop);
	w->key = (unsigned)(n_ops++ / KEY_OPS) * KEYS;
	if (w->key + KEYS > KEYS_MAX)
		fail("too many keys: raise KEYS_MAX");
	w->op = (struct history_op){
		.called = ++moment,
		.what = kinds[random_below(ARRAY_SIZE(kinds))],
	};
	if (w->op.what == LOOK) {
		client_run(w->client, &w->call, client_mounts(), on_looked);
		return;
	}
	w->key += (unsigned)random_below(KEYS);
	snprintf(path, sizeof(path), "/k%u", w->key);
	if (w->op.what == STAT)
		client_run(w->client, &w->call, client_stat(path, false),
			   on_stat);
	else
		begin_change(w, path);
}

void mount_client_check(const struct mount_client *w)
{
	if (!w->idle && loop_now_ms(w->loop) > w->began_ms + HANG_MS)
		fail("client %u hangs: %s /k%u", w->number, names[w->op.what],
		     w->key);
}

void mount_client_start(struct mount_client *w)
{
	w->loop = sim_new_beside(w->sim->near);
	w->client = masters_client(w->sim, w->loop, WAIT_MS);
	w->idle = true;
	list_init(&w->timer.link);
}

void mount_client_go(struct mount_client *w)
{
	w->idle = w->stopping = false;
	w->began_ms = loop_now_ms(w->loop);
	loop_timer_start(w->loop, &w->timer, random_below(100), on_timer);
}

void mount_client_close(struct mount_client *w)
{
	masters_client_close(w->sim, w->loop, w->client);
}
