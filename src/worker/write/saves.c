/*
 * Implements saves.h.
 *
 * Any worker may upload or rename a file, so only the leader knows the path and
 * version that the storage has confirmed for an id.  A saved file is looked up
 * there when it is cached, and whenever the leader hints at a change.  Hints go
 * only to known holders, and may be late.  So the lookup is repeated after the
 * file's block report, and at the end of the job.
 *
 * One batch runs at a time, which keeps the changes of a file in order.
 *
 * Failures: a failed lookup is repeated after the next heartbeat.  A file that
 * cannot be shared stays private.
 */

#include "worker/write/saves.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "runtime/loop/timeout.h"
#include "store/cache/sharing.h"
#include "wire/leftovers.h"

#define FINISH_MS timeout_scaled(2000)

enum { BATCH = 128 };

struct save {
	struct list link; /* in one of the lists, or in none */
	uint64_t file;
	struct pool_object *objects; /* that the store has got last */
	size_t n_objects;
	bool has_ended;
};

/* Changes the keys of one file. */
struct save_update {
	struct saves *saves;
	struct mount_wait mount;
	struct store_share share;
	struct pool_object *objects; /* of `share` */
	uint64_t length;
	size_t n_names;
	struct save_name {
		char *path;
		struct ufs_version version;
		uint64_t server_time;
	} names[];
};

static void saves_run(struct saves *s);

static void save_move(struct save *v, struct list *to)
{
	list_remove(&v->link);
	list_push_back(to, &v->link);
}

static void saves_move_all(struct list *from, struct list *to)
{
	while (!list_empty(from))
		list_push_back(to, list_pop_front(from));
}

static void save_free(struct save *v)
{
	free(v->objects);
	free(v);
}

static void save_forget(struct saves *s, struct save *v)
{
	list_remove(&v->link);
	save_free(map_remove(&s->by_id, v->file));
}

/* Finds or creates the entry.  Returns NULL if there is nothing to share. */
static struct save *save_get(struct saves *s, uint64_t file)
{
	struct save *v = map_get(&s->by_id, file);
	struct store_file_state st;

	if (v || store_pool(s->env->store) < 0 ||
	    store_file_state(s->env->store, file, &st))
		return v;
	v = mem_alloc(sizeof(*v));
	v->file = file;
	list_init(&v->link);
	map_put(&s->by_id, file, v);
	return v;
}

static void save_end(struct saves *s, struct save *v)
{
	if (!v || v->has_ended)
		return;
	v->has_ended = true;
	save_move(v, &s->queued);
}

/* ---- changing keys ---- */

static struct save_update *save_update_new(struct saves *s, uint64_t file,
					   size_t max_names)
{
	struct save_update *u =
		mem_alloc(sizeof(*u) + max_names * sizeof(*u->names));

	u->saves = s;
	u->share.req = (struct store_req){ .loop = s->env->loop, .file = file };
	s->busy++;
	env_hold(s->env);
	return u;
}

static void save_update_end(struct store_req *req, ssize_t)
{
	struct save_update *u =
		container_of(req, struct save_update, share.req);
	struct saves *s = u->saves;

	for (size_t i = 0; i < u->n_names; i++)
		free(u->names[i].path);
	free(u->objects);
	free(u);
	assert(s->busy);
	s->busy--;
	saves_run(s);
	env_release(s->env);
}

/* Leaves out the names that cannot be shared. */
static void save_update_make_keys(struct save_update *u,
				  const struct open_mount *m)
{
	u->share.objects = u->objects =
		mem_array(u->n_names + 1, sizeof(*u->objects));
	for (size_t i = 0; i < u->n_names; i++) {
		const struct save_name *name = &u->names[i];
		const struct pool_key key = mount_pool_key(
			m, name->path, &name->version, u->length);

		if (pool_key_is_set(key))
			u->objects[u->share.n++] =
				(struct pool_object){ key, name->server_time };
	}
}

static void save_update_on_mount(struct mount_wait *wait, struct open_mount *m,
				 int, const struct err *)
{
	struct save_update *u = container_of(wait, struct save_update, mount);
	struct save *v = map_get(&u->saves->by_id, u->share.req.file);

	if (m && !ufs_identity_needs_read(&m->identity))
		save_update_make_keys(u, m);
	if (m)
		mount_put(m);
	const size_t size = u->share.n * sizeof(*u->objects);

	if (!v || (v->n_objects == u->share.n &&
		   (!size || memcmp(v->objects, u->objects, size) == 0))) {
		save_update_end(&u->share.req, 0);
		return;
	}
	free(v->objects);
	v->objects = size ? mem_copy(u->objects, size) : NULL;
	v->n_objects = u->share.n;
	store_share(u->saves->env->store, &u->share, save_update_end);
}

/* During a move, the version may already belong to the next path. */
static bool save_is_confirmed(const struct file_info *f)
{
	return !f->staged.draft && !f->changing && f->path.len &&
	       f->version.len &&
	       f->version.len <= sizeof((struct ufs_version){ 0 }.bytes);
}

/* `names` describes one file under each of its `n` hard links. */
static void saves_share(struct saves *s, const struct file_info *names,
			size_t n)
{
	struct save_update *u = NULL;

	for (const struct file_info *f = names; f < names + n; f++) {
		if (!save_is_confirmed(f) || s->env->stopping)
			continue;
		u = u ? u : save_update_new(s, f->id, n);
		struct save_name *name = &u->names[u->n_names++];

		name->path = mem_strn(f->path.ptr, f->path.len);
		memcpy(name->version.bytes, f->version.ptr, f->version.len);
		name->version.len = (uint8_t)f->version.len;
		name->server_time = f->server_time;
	}
	if (!u)
		return;
	u->length = names->length;
	u->mount.done = save_update_on_mount;
	mount_get(s->mounts, &u->mount, names->mount);
}

/* ---- batches ---- */

/* A file that was queued again during the call stays queued. */
static void saves_note_answer(struct saves *s, uint64_t file)
{
	for (struct list *l = s->asked.next; l != &s->asked; l = l->next) {
		if (list_entry(l, struct save, link)->file == file) {
			list_remove(l);
			return;
		}
	}
}

/* Only `others` is free of doubtful versions.  A file that it omits is asked
 * for again, until it is the first one, whose fate the reply shows. */
static void saves_on_reply(struct cluster_call *call, int code,
			   const void *reply)
{
	struct saves *s = container_of(call, struct saves, call);
	const struct file_reply *r = reply;

	if (code && code != -ESTALE && code != -ENOENT) {
		saves_move_all(&s->asked, &s->reported);
		saves_move_all(&s->queued, &s->reported);
	}
	saves_note_answer(s, s->asked_id);
	if (!code && !r->live)
		save_end(s, map_get(&s->by_id, s->asked_id));
	for (size_t i = 0, n; !code && i < r->others.n; i += n) {
		const struct file_info *names = &r->others.at[i];

		for (n = 1; i + n < r->others.n && names[n].id == names->id;)
			n++;
		saves_note_answer(s, names->id);
		saves_share(s, names, n);
	}
	saves_move_all(&s->asked, &s->queued);
	s->busy--;
	saves_run(s);
}

static void saves_start_batch(struct saves *s)
{
	uint64_t ids[BATCH];
	struct file_request req = { .next = FILE_ONLY_CONFIRMED,
				    .others.at = ids };

	assert(!s->busy && list_empty(&s->asked));
	for (unsigned i = 0; i < BATCH && !list_empty(&s->queued); i++) {
		struct save *v = list_entry(list_pop_front(&s->queued),
					    struct save, link);

		if (v->has_ended) {
			store_share(s->env->store,
				    &save_update_new(s, v->file, 0)->share,
				    save_update_end);
		} else {
			list_push_back(&s->asked, &v->link);
			ids[req.others.n++] = v->file;
		}
	}
	if (!req.others.n)
		return;
	req.id = s->asked_id = ids[0];
	s->busy++;
	cluster_send(s->env->cluster, &s->call,
		     &(struct cluster_call_options){ .once = true },
		     RPC_MASTER_METHOD(file), &req, saves_on_reply);
}

/* No reader is left for which an ended version would have to stay. */
static void saves_on_finished(struct timer *t)
{
	struct saves *s = container_of(t, struct saves, finish_limit);
	void (*finished)(void *owner) = s->finished;
	const struct map_slot *slot;

	loop_timer_stop(t);
	s->finished = NULL;
	for (size_t at = 0; (slot = map_next(&s->by_id, &at));)
		if (((const struct save *)slot->value)->has_ended)
			store_drop(s->env->store, slot->key);
	finished(s->owner);
}

static bool saves_are_done(const struct saves *s)
{
	return !s->busy && list_empty(&s->queued) &&
	       (!*s->ending || store_pool(s->env->store) < 0);
}

static void saves_run(struct saves *s)
{
	if (s->busy || s->env->stopping)
		return;
	if (!list_empty(&s->queued))
		saves_start_batch(s);
	else if (s->finished && saves_are_done(s))
		saves_on_finished(&s->finish_limit);
}

/* ---- events ---- */

void saves_add(struct saves *s, uint64_t file)
{
	if (save_get(s, file))
		saves_note_moved(s, (schema_u64_array){ &file, 1 });
}

void saves_note_progress(struct saves *s)
{
	if (!s->finished)
		return;
	loop_timer_stop(&s->finish_limit);
	loop_timer_start(s->env->loop, &s->finish_limit,
			 saves_are_done(s) ? 0 : FINISH_MS, saves_on_finished);
}

void saves_note_moved(struct saves *s, schema_u64_array files)
{
	for (size_t i = 0; i < files.n; i++) {
		struct save *v = map_get(&s->by_id, files.at[i]);

		if (v)
			save_move(v, &s->queued);
	}
	saves_run(s);
}

void saves_note_ended(struct saves *s, schema_u64_array files)
{
	for (size_t i = 0; i < files.n; i++)
		save_end(s, save_get(s, files.at[i]));
	saves_run(s);
}

void saves_note_change(struct saves *s, uint64_t file, enum store_change what)
{
	struct save *v = map_get(&s->by_id, file);
	struct store_file_state st;

	if (!v)
		return;
	if (what == STORE_REMOVED && store_file_state(s->env->store, file, &st))
		save_forget(s, v);
	else if (!s->finished)
		save_move(v, &s->reported);
}

void saves_heartbeat(struct saves *s)
{
	saves_move_all(&s->reported, &s->queued);
	saves_run(s);
}

void saves_finish(struct saves *s, void (*finished)(void *owner), void *owner)
{
	const struct map_slot *slot;

	s->finished = finished;
	s->owner = owner;
	loop_timer_start(s->env->loop, &s->finish_limit, FINISH_MS,
			 saves_on_finished);
	saves_move_all(&s->reported, &s->queued);
	saves_move_all(&s->asked, &s->queued);
	for (size_t at = 0; (slot = map_next(&s->by_id, &at));) {
		struct save *v = slot->value;

		if (list_empty(&v->link) && !v->has_ended)
			save_move(v, &s->queued);
	}
	saves_run(s);
}

void saves_init(struct saves *s, struct worker_env *env,
		struct open_mounts *mounts, const unsigned *ending)
{
	s->ending = ending;
	s->env = env;
	s->mounts = mounts;
	list_init(&s->queued);
	list_init(&s->reported);
	list_init(&s->asked);
}

void saves_close(struct saves *s)
{
	const struct map_slot *slot;

	for (size_t at = 0; (slot = map_next(&s->by_id, &at));)
		save_free(slot->value);
	map_close(&s->by_id);
}
