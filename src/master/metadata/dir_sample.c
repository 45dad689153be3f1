/* Implements dir_sample.h. */
#include "master/metadata/dir_sample.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "core/namespace/persist/persist_ops.h"
#include "core/namespace/tree/dir_time.h"
#include "master/metadata/key_tree.h"
#include "master/metadata/listing.h"

/* Markers of directories may precede the files that count. */
enum { SAMPLE_KEYS = 2 * DIR_TIME_FILES };

/* Credentials may allow only listings with a delimiter, or none. */
enum { REFUSAL_PAUSE_MS = 60000 };

struct sample_request {
	struct storage_req req;
	struct sampling *s;
	enum { REQUEST_UNSENT, REQUEST_RUNNING, REQUEST_ENDED } state;
};

/* It is freed when the caller has released it, and no request is running. */
struct sampling {
	struct dir_sample result;
	struct loader *l;
	struct storage *storage;
	char *path;
	struct sample_request few, one;
	struct timer patience;
	struct key_tree keys;      /* of `few` */
	struct group *group;       /* orders the keys among other requests */
	void (*done)(void *owner); /* NULL once it is released */
	void *owner;
};

static void sampling_on_keys(struct storage_req *req);

static void sampling_send(struct sampling *s, struct sample_request *r)
{
	assert(r->state == REQUEST_UNSENT);
	r->s = s;
	r->state = REQUEST_RUNNING;
	storage_list_first(s->storage, &r->req, s->path,
			   r == &s->few ? SAMPLE_KEYS : 1, sampling_on_keys);
}

static void sampling_free_if_idle(struct sampling *s)
{
	if (s->done || s->few.state == REQUEST_RUNNING ||
	    s->one.state == REQUEST_RUNNING)
		return;
	s->l->samples--;
	storage_req_close(&s->few.req);
	storage_req_close(&s->one.req);
	storage_put(s->storage);
	key_tree_close(&s->keys);
	free(s->path);
	free(s);
}

static void sampling_on_patience(struct timer *t)
{
	struct sampling *s = container_of(t, struct sampling, patience);

	if (!s->l->stopped)
		sampling_send(s, &s->one);
}

struct dir_sample *dir_sample_start(struct loader *l, uint64_t dir,
				    const char *name, void (*done)(void *owner),
				    void *owner)
{
	char path[LOADER_PATH];
	struct storage *storage;
	struct sampling *s;
	uint32_t mount;

	if (loader_storage(l, dir, path, &mount, &storage, NULL) ||
	    !storage_has_keys(storage) ||
	    loop_now_ms(l->o.loop) < storage_bulk(storage)->sample_from_ms ||
	    persist_ops_hide_dir(journal_namespace(l->o.journal), dir))
		return NULL;
	s = mem_alloc(sizeof(*s));
	*s = (struct sampling){
		.l = l, .storage = storage, .done = done, .owner = owner
	};
	storage_get(storage);
	l->samples++;
	s->path =
		mem_printf("%s%s%s", path, path[0] && name[0] ? "/" : "", name);
	s->group = list_groups_reserve(l, storage, s->path);
	loop_timer_start(l->o.loop, &s->patience, SAMPLE_PATIENCE_MS,
			 sampling_on_patience);
	sampling_send(s, &s->few);
	return &s->result;
}

static void sampling_decide(struct sampling *s, struct sample_request *r)
{
	struct storage_req *req = &r->req;

	loop_timer_stop(&s->patience);
	if (!req->code && !req->page.n && !req->skipped)
		req->code =
			err_set(&req->err, -ENOENT, "%s", err_text(-ENOENT));
	if (!req->code && !req->skipped && r == &s->few) {
		key_tree_add(&s->keys, &req->page);
		key_tree_sort(&s->keys);
		s->result.time_ns = key_tree_time(&s->keys, !req->more);
	} else if (!req->code && r == &s->one && req->page.n) {
		s->result.time_ns = req->page.at[0].mtime_ns;
	}
	if (req->code == -EACCES)
		storage_bulk(s->storage)->sample_from_ms =
			loop_now_ms(s->l->o.loop) + REFUSAL_PAUSE_MS;
	s->result.answer = req;
	s->result.is_away =
		loader_is_away(req->code) && req->code != -EOPNOTSUPP;
	s->done(s->owner);
}

static void sampling_on_keys(struct storage_req *req)
{
	struct sample_request *r =
		container_of(req, struct sample_request, req);
	struct sampling *s = r->s;
	const bool wanted = s->done && !s->result.answer;
	const bool failed = req->code && req->code != -ENOENT;

	/* A page may be empty and not the last. */
	if (wanted && !req->code && req->more && !req->page.n &&
	    !req->skipped) {
		storage_list_more(req);
		return;
	}
	r->state = REQUEST_ENDED;
	if (!wanted) {
		sampling_free_if_idle(s);
		return;
	}
	if (failed && s->one.state == REQUEST_UNSENT && !s->l->stopped) {
		loop_timer_stop(&s->patience);
		sampling_send(s, &s->one);
	}
	if (!failed || (s->few.state != REQUEST_RUNNING &&
			s->one.state != REQUEST_RUNNING))
		sampling_decide(s, r);
}

/* Lets the next lookups in the directory expect such files. */
static void sampling_note_files(const struct sampling *s, uint64_t id)
{
	for (size_t i = 0; i < s->keys.n; i++) {
		const struct found *key = &s->keys.keys[i];

		if (key->length && !memchr(key->name.ptr, '/', key->name.len))
			listing_policy_found(&s->l->policy, id, key->name.ptr,
					     key->name.len, true,
					     loop_now_ms(s->l->o.loop));
	}
}

void dir_sample_end(struct dir_sample *sample, uint64_t id)
{
	struct sampling *s;
	unsigned keys;

	if (!sample)
		return;
	s = container_of(sample, struct sampling, result);
	loop_timer_stop(&s->patience);
	s->done = NULL;
	if (id)
		sampling_note_files(s, id);
	keys = id && s->keys.n && !s->few.req.more ? (unsigned)s->keys.n : 0;
	if (id && !keys && key_tree_has_subdirs(&s->keys))
		listing_policy_set_small_subdirs(&s->l->policy, id,
						 loop_now_ms(s->l->o.loop));
	list_groups_fill(s->group, keys ? id : 0, &s->keys);
	if (keys)
		speculation_note_entry(s->l, id, keys);
	sampling_free_if_idle(s);
}
