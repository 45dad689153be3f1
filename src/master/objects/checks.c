/*
 * Gets the storage's answer about one object, through the loader, which orders
 * it with listings and journals the version.
 *
 * Failures: a missing or refused key gets an answer without headers.  Its reads
 * are then forwarded without a check, until a response shows the object.
 */
#include "master/objects/objects.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "base/path.h"
#include "core/namespace/persist/persist_ops.h"
#include "master/metadata/listing.h"

enum { ANSWERS_MIN = 16 << 20, ANSWERS_MAX = 512 << 20 };

struct check {
	struct objects *objects;
	struct loader_wait wait;
	struct list waiters;
	struct ufs_object object;
	uint64_t asked_us;
	struct object_race race;
	size_t len;
	char path[];
};

void objects_init(struct objects *o, struct loader *loader, const char *file)
{
	const uint64_t share = loader->o.memory_limit / 4;

	*o = (struct objects){
		.loader = loader,
		.answers.file = file,
		.answers.memory = share && share < ANSWERS_MAX
					  ? MAX(share >> 20 << 20, ANSWERS_MIN)
					  : ANSWERS_MAX,
	};
	map_init(&o->checks);
	map_init(&o->claims);
	map_init(&o->guesses);
	map_init(&o->accounts);
	map_init(&o->slow);
}

void objects_close(struct objects *o)
{
	assert(!o->checks.used && !o->scans);
	objects_end_claims(o);
	map_close(&o->claims);
	assert(!o->guesses.used);
	map_close(&o->guesses);
	answers_close(&o->answers);
	objects_clear_accounts(o);
	map_close(&o->checks);
	map_close(&o->accounts);
	map_close(&o->slow);
}

int objects_locate(const struct objects *o, schema_bytes path,
		   struct object_place *out)
{
	const struct namespace *ns = journal_namespace(o->loader->o.journal);
	size_t at = 0, len;
	const char *name;

	if (namespace_get(ns, NAMESPACE_ROOT, &out->entry))
		return -ENOENT;
	do {
		name = path_component(path.ptr, path.len, &at, &len);
		if (!name || !path_name_ok(name, len))
			return -EINVAL;
		at += len;
		out->dir = out->entry;
		if (namespace_child(ns, out->dir.id, name, len, &out->entry))
			out->entry = (struct inode_view){ 0 };
	} while (at < path.len && S_ISDIR(out->entry.mode));
	out->name = (schema_bytes){ name, len };
	out->path = (schema_bytes){ path.ptr, at };
	if (!out->dir.mount || out->entry.is_mount_point)
		return -ENOENT;
	out->is_hidden = persist_ops_hide_dir(ns, out->dir.id) ||
			 persist_ops_hide_name(ns, out->dir.id, out->name);
	return 0;
}

void object_race_note(struct object_race *r, schema_bytes version, bool written)
{
	r->is_lost = written || object_race_is_lost(r, version);
	r->seen = answer_hash(version);
}

bool object_race_is_lost(const struct object_race *r, schema_bytes version)
{
	return r->is_lost || (r->seen && r->seen != answer_hash(version));
}

static void check_keep_answer(struct check *c, const struct object_place *at,
			      bool found)
{
	const struct ufs_object *object = &c->object;
	const schema_bytes version = { object->version.bytes,
				       found ? object->version.len : 0 };
	struct kept_answer a = {
		.path = answer_hash(at->path),
		.id = at->entry.id,
		.length = at->entry.length,
		.modified_s = object->modified_s,
		.asked_us = c->asked_us,
	};

	if (object_race_is_lost(&c->race, version))
		return;
	if (version.len && object->len <= OBJECT_HEADERS_MAX) {
		a.version_len = (uint16_t)version.len;
		a.headers_len = (uint16_t)object->len;
	}
	answer_set_server_time(&a, object->server_time);
	answers_put(&c->objects->answers, &a, version.ptr, object->headers);
}

static void check_on_done(struct loader_wait *w, int code,
			  const struct err *err)
{
	struct check *c = container_of(w, struct check, wait);
	const schema_bytes path = { c->path, c->len };
	struct objects *o = c->objects;
	struct object_place at;

	map_remove(&o->checks, answer_hash(path));
	if ((!code || code == -ENOENT || code == -EACCES) &&
	    !objects_locate(o, path, &at) && at.path.len == path.len) {
		map_remove(&o->slow, at.dir.mount);
		check_keep_answer(c, &at, !code);
	}
	loader_tell(&c->waiters, code, err, &w->found);
	free(c->object.headers);
	free(c);
}

void objects_check(struct objects *o, const struct object_place *at,
		   bool keys_only, struct loader_wait *w)
{
	struct check *c = map_get(&o->checks, answer_hash(at->path));

	if (!c) {
		c = mem_alloc(sizeof(*c) + at->path.len);
		c->objects = o;
		c->object.keys_only = keys_only;
		c->asked_us = loop_clock_us(o->loader->o.loop);
		c->len = at->path.len;
		memcpy(c->path, at->path.ptr, c->len);
		list_init(&c->waiters);
		map_put(&o->checks, answer_hash(at->path), c);
		c->wait.done = check_on_done;
		c->race.is_lost = !loader_stat_object(
			o->loader, at->dir.id, at->name, &c->object, &c->wait);
	}
	list_push_back(&c->waiters, &w->link);
}

bool objects_contradict(struct objects *o, const struct seen_object *seen,
			bool written)
{
	const uint64_t path = answer_hash(seen->path);
	struct kept_answer *a = answers_find(&o->answers, path);
	struct check *c = map_get(&o->checks, path);

	if (c)
		object_race_note(&c->race, seen->version, written);
	objects_contradict_claims(o, seen, written);
	if (!a || (!written && answer_has_version(a, seen->version) &&
		   (!seen->modified_s || seen->modified_s == a->modified_s)))
		return false;
	answers_drop(&o->answers, a);
	return a->headers_len != 0;
}
