/* Implements stored_objects.h. */
#include "master/leftovers/stored_objects.h"

#include <stdlib.h>
#include <string.h>
#define XXH_INLINE_ALL
#include <xxhash.h>

#include "base/mem.h"
#include "base/path.h"

enum { RECENT_MAX = 1000 }; /* Each costs a recovery one request. */

static struct known_object *known_child(struct known *k,
					struct known_object *dir,
					const char *name, size_t len)
{
	const uint64_t key = XXH3_64bits_withSeed(name, len, dir->key);
	struct known_object *o = map_get(&k->objects, key);

	if (!o) {
		o = mem_alloc(sizeof(*o) + len + 1);
		o->key = key;
		o->mount = dir->mount;
		o->parent = dir;
		dir->n_below++;
		memcpy(o->name, name, len);
		map_put(&k->objects, key, o);
	}
	if (!o->link) {
		o->sibling = dir->children;
		if (o->sibling)
			o->sibling->link = &o->sibling;
		dir->children = o;
		o->link = &dir->children;
	}
	return o;
}

static struct known_object *known_add(struct known *k, uint32_t mount,
				      schema_bytes path)
{
	struct known_object *o = map_get(&k->objects, mount);
	const char *name;
	size_t len;

	if (!o) {
		o = mem_alloc(sizeof(*o));
		o->key = mount;
		o->mount = mem_alloc(sizeof(*o->mount));
		map_put(&k->mounts, mount, o->mount);
		map_put(&k->objects, mount, o);
	}
	for (size_t at = 0;
	     (name = path_component(path.ptr, path.len, &at, &len)); at += len)
		o = known_child(k, o, name, len);
	return o;
}

static void known_set(struct known_version *v, const void *bytes, size_t len)
{
	char *copy = len ? memcpy(mem_alloc(len), bytes, len) : NULL;

	free(v->bytes);
	*v = (struct known_version){ copy, len };
}

static const struct known_version *known_latest(const struct known_object *o)
{
	return o->seen.len ? &o->seen : &o->written;
}

static void known_count_write(struct known_object *o)
{
	struct known_mount *m = o->mount;

	if (m->is_settled)
		m->writes_before_batch = m->writes;
	m->is_settled = false;
	o->write = ++m->writes;
	o->is_present = true;
}

static void known_settle(struct known *k, uint32_t mount)
{
	const struct map_slot *slot;

	for (size_t at = 0; (slot = map_next(&k->mounts, &at));)
		if (!mount || slot->key == mount)
			((struct known_mount *)slot->value)->is_settled = true;
}

bool known_is_recent(const struct known_object *o)
{
	return o->is_present && o->write > o->mount->writes_before_batch &&
	       o->mount->writes - o->write < RECENT_MAX;
}

bool known_has_objects(const struct known_object *o)
{
	if (!o || o->is_present || o->is_unsure)
		return o != NULL;
	for (o = o->children; o; o = o->sibling)
		if (known_has_objects(o))
			return true;
	return false;
}

bool known_has_removals(const struct known_object *o)
{
	if (!o || o->is_removing || (!o->is_present && known_latest(o)->len))
		return o != NULL;
	for (o = o->children; o; o = o->sibling)
		if (known_has_removals(o))
			return true;
	return false;
}

/* The versions stay, because a delete is omitted if an upload follows.  `to`
 * may be NULL. */
static void known_move(struct known *k, struct known_object *from,
		       struct known_object *to)
{
	const struct known_version *v = known_latest(from);

	if (to && from->is_present) {
		known_set(&to->seen, v->bytes, v->len);
		known_count_write(to);
	}
	if (to)
		to->is_unsure |= from->is_unsure;
	from->is_present = from->is_removing = false;
	for (struct known_object *c = from->children; c; c = c->sibling) {
		known_move(
			k, c,
			to && known_has_objects(c)
				? known_child(k, to, c->name, strlen(c->name))
				: NULL);
		c->link = NULL;
	}
	from->children = NULL;
}

void known_apply(struct known *k, enum known_event event, uint32_t mount,
		 schema_bytes path, schema_bytes value)
{
	struct known_object *o =
		event == KNOWN_SETTLED ? NULL : known_add(k, mount, path);

	switch (event) {
	case KNOWN_SEEN:
		known_set(&o->seen, value.ptr, value.len);
		o->is_present = true;
		break;
	case KNOWN_WRITTEN:
		if (k->keeps_previous)
			known_set(&o->previous, known_latest(o)->bytes,
				  known_latest(o)->len);
		known_set(&o->seen, NULL, 0);
		known_set(&o->written, value.ptr, value.len);
		known_count_write(o);
		o->is_unsure = false;
		break;
	case KNOWN_REMOVED:
		known_move(k, o, NULL);
		break;
	case KNOWN_MOVED:
		known_move(k, o, known_add(k, mount, value));
		break;
	case KNOWN_UNSURE:
		o->is_unsure = true;
		break;
	case KNOWN_REMOVING:
		o->is_removing = true;
		break;
	case KNOWN_WITNESS:
		witnesses_add(&o->mount->witnesses, path, value);
		break;
	case KNOWN_SETTLED:
		known_settle(k, mount);
		break;
	case KNOWN_FOREIGN:
		if (!o->foreign)
			o->foreign = mem_strn(value.ptr, value.len);
		break;
	}
}

const struct known_object *known_find(const struct known *k, uint32_t mount,
				      const char *path, bool *is_unsure)
{
	const struct known_object *o = map_get(&k->objects, mount);
	const char *name;
	size_t len;

	*is_unsure = false;
	for (size_t at = 0;
	     o && (name = path_component(path, strlen(path), &at, &len));
	     at += len) {
		o = map_get(&k->objects,
			    XXH3_64bits_withSeed(name, len, o->key));
		*is_unsure |= o && o->is_unsure;
	}
	if (o && (o->seen.len || o->written.len))
		*is_unsure = o->is_unsure;
	return o;
}

/* ---- exporting ---- */

/* A removal also affects the objects below its path, so it comes first. */
enum { TURN_ABSENT, TURN_PRESENT, TURN_RECENT };

struct exported {
	const struct known_object *o;
	uint64_t turn; /* Recent objects add the number of their write. */
	uint32_t mount;
	char *path;
};

static struct exported exported_new(const struct known_object *o)
{
	struct exported e = { .o = o,
			      .turn = o->is_present ? TURN_PRESENT
						    : TURN_ABSENT };
	size_t len = 0;

	if (known_is_recent(o))
		e.turn = TURN_RECENT + o->write;
	for (; o->parent; o = o->parent)
		len += strlen(o->name) + (len > 0);
	e.mount = (uint32_t)o->key;
	e.path = memset(mem_alloc(len + 1), '/', len);
	for (o = e.o; o->parent; o = o->parent, len--) {
		const size_t n = strlen(o->name);

		len -= n;
		memcpy(e.path + len, o->name, n);
	}
	return e;
}

static int exported_compare(const void *left, const void *right)
{
	const struct exported *a = left, *b = right;

	return (a->turn > b->turn) - (a->turn < b->turn);
}

static void export_event(const struct known_export *to,
			 const struct exported *e, enum known_event event,
			 const char *value, size_t len)
{
	to->add(to->owner, event, e->mount,
		(schema_bytes){ e->path, strlen(e->path) },
		(schema_bytes){ value, len });
}

static void export_versions(const struct known_export *to,
			    const struct exported *e)
{
	const struct known_object *o = e->o;

	if (o->written.len || e->turn >= TURN_RECENT)
		export_event(to, e, KNOWN_WRITTEN, o->written.bytes,
			     o->written.len);
	if (o->seen.len || e->turn == TURN_PRESENT)
		export_event(to, e, KNOWN_SEEN, o->seen.bytes, o->seen.len);
	if (!o->is_present && known_latest(o)->len)
		export_event(to, e, KNOWN_REMOVED, "", 0);
}

static void export_flags(const struct known_export *to,
			 const struct exported *e)
{
	if (e->o->is_unsure)
		export_event(to, e, KNOWN_UNSURE, "", 0);
	if (e->o->is_removing)
		export_event(to, e, KNOWN_REMOVING, "", 0);
	if (e->o->foreign)
		export_event(to, e, KNOWN_FOREIGN, e->o->foreign,
			     strlen(e->o->foreign));
}

static void export_mount(const struct known_export *to, uint32_t id,
			 const struct known_mount *m)
{
	const schema_bytes nothing = { "", 0 };

	for (unsigned i = 0; i < m->witnesses.n; i++) {
		const struct witness *w = &m->witnesses.at[i];
		const struct exported e = { .mount = id, .path = w->path };

		export_event(to, &e, KNOWN_WITNESS, (const char *)&w->tags,
			     sizeof(w->tags));
	}
	if (m->is_settled)
		to->add(to->owner, KNOWN_SETTLED, id, nothing, nothing);
}

static bool exported_is_needed(const struct exported *e,
			       const struct known_export *to)
{
	return e->turn >= TURN_RECENT || e->o->foreign ||
	       to->needs(to->owner, e->mount,
			 (schema_bytes){ e->path, strlen(e->path) });
}

void known_export(const struct known *k, const struct known_export *to)
{
	struct exported *all = mem_array(k->objects.used + 1, sizeof(*all));
	const schema_bytes nothing = { "", 0 };
	const struct map_slot *slot;
	size_t n = 0, i;

	for (size_t at = 0; (slot = map_next(&k->objects, &at));) {
		const struct exported e = exported_new(slot->value);

		if (exported_is_needed(&e, to))
			all[n++] = e;
		else
			free(e.path);
	}
	qsort(all, n, sizeof(*all), exported_compare);
	for (i = 0; i < n && all[i].turn < TURN_RECENT; i++)
		export_versions(to, &all[i]);
	to->add(to->owner, KNOWN_SETTLED, 0, nothing, nothing);
	for (; i < n; i++)
		export_versions(to, &all[i]);
	for (i = 0; i < n; i++) {
		export_flags(to, &all[i]);
		free(all[i].path);
	}
	for (size_t at = 0; (slot = map_next(&k->mounts, &at));)
		export_mount(to, (uint32_t)slot->key, slot->value);
	free(all);
}

/* ---- freeing ---- */

static void known_object_free(struct known_object *o)
{
	free(o->seen.bytes);
	free(o->written.bytes);
	free(o->previous.bytes);
	free(o->foreign);
	free(o);
}

static void known_drop(struct known *k, struct known_object *o)
{
	if (o->link) {
		*o->link = o->sibling;
		if (o->sibling)
			o->sibling->link = o->link;
	}
	o->parent->n_below--;
	known_object_free(map_remove(&k->objects, o->key));
}

/* The map changes between the calls, so a pass may leave some to the next. */
void known_sweep(struct known *k, size_t n, const struct known_export *to)
{
	while (n--) {
		const struct map_slot *slot = map_next(&k->objects, &k->swept);
		struct known_object *o = slot ? slot->value : NULL;
		struct exported e;

		if (!o)
			k->swept = 0;
		if (!o || !o->parent || o->n_below)
			continue;
		e = exported_new(o);
		if (!exported_is_needed(&e, to))
			known_drop(k, o);
		free(e.path);
	}
}

void known_clear(struct known *k)
{
	const struct map_slot *slot;

	for (size_t at = 0; (slot = map_next(&k->objects, &at));)
		known_object_free(slot->value);
	map_close(&k->objects);
	map_init(&k->objects);
	for (size_t at = 0; (slot = map_next(&k->mounts, &at));) {
		witnesses_clear(
			&((struct known_mount *)slot->value)->witnesses);
		free(slot->value);
	}
	map_close(&k->mounts);
	map_init(&k->mounts);
}
