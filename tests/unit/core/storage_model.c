/* Implements the fake storage for tests of write-back (storage_model.h). */

#include "lib/test.h"

#include "storage_model.h"

#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "core/namespace/changes/forget_ids.h"

bool path_lies_in(const char *path, const char *top)
{
	const size_t n = strlen(top);

	return !n ||
	       (strncmp(path, top, n) == 0 && (!path[n] || path[n] == '/'));
}

void path_join(char *out, const char *dir, const char *name)
{
	char joined[MODEL_PATH];

	assert_true(snprintf(joined, sizeof(joined), "%s%s%s", dir,
			     *dir && *name ? "/" : "", name) < MODEL_PATH);
	memcpy(out, joined, strlen(joined) + 1);
}

struct object *objects_find(struct objects *s, const char *path)
{
	for (size_t i = 0; i < s->n; i++)
		if (strcmp(s->at[i].path, path) == 0)
			return &s->at[i];
	return NULL;
}

struct object *objects_add(struct objects *s, const char *path)
{
	struct object *o = &s->at[s->n++];

	assert_true(s->n <= MODEL_OBJECTS);
	*o = (struct object){ 0 };
	path_join(o->path, path, "");
	return o;
}

static const struct object *first_below(const struct objects *s,
					const char *path)
{
	for (size_t i = 0; i < s->n; i++)
		if (path_lies_in(s->at[i].path, path) &&
		    strcmp(s->at[i].path, path) != 0)
			return &s->at[i];
	return NULL;
}

bool objects_below(const struct objects *s, const char *path)
{
	return first_below(s, path) != NULL;
}

void objects_remove(struct objects *s, const char *path)
{
	for (size_t i = s->n; i-- > 0;)
		if (path_lies_in(s->at[i].path, path))
			s->at[i] = s->at[--s->n];
}

void objects_move(struct objects *s, const char *from, const char *to)
{
	const char *rest;

	for (size_t i = 0; i < s->n; i++) {
		if (!path_lies_in(s->at[i].path, from))
			continue;
		rest = s->at[i].path + strlen(from);
		path_join(s->at[i].path, to, rest + (*rest == '/'));
	}
}

static void new_version(struct objects *s, struct object *o)
{
	snprintf(o->version, sizeof(o->version), "v%u", ++s->versions);
}

/* No file may be in the way. */
static void make_above(struct objects *s, const char *path)
{
	char dir[MODEL_PATH];
	struct object *o;

	for (const char *at = path; (at = strchr(at, '/')); at++) {
		snprintf(dir, sizeof(dir), "%.*s", (int)(at - path), path);
		o = objects_find(s, dir);
		if (o)
			assert_true(S_ISDIR(o->mode));
		else if (!s->flat)
			objects_add(s, dir)->mode = S_IFDIR | 0755;
	}
}

struct object *storage_put(struct objects *s, const char *path, uint32_t mode,
			   uint64_t content)
{
	struct object *o;

	make_above(s, path);
	o = objects_find(s, path);
	if (o)
		assert_int_equal(S_ISDIR(o->mode), S_ISDIR(mode));
	else
		o = objects_add(s, path);
	assert_true(S_ISDIR(mode) || !objects_below(s, path));
	o->mode = s->flat ? S_IFREG | 0644 : mode;
	o->content = content;
	new_version(s, o);
	o->mtime_ns = s->versions;
	return o;
}

bool storage_stat(struct objects *s, const char *dir, const char *name,
		  struct found *out, struct object *copy)
{
	const struct object *o;
	char path[MODEL_PATH];

	path_join(path, dir, name);
	o = objects_find(s, path);
	if (!o && !objects_below(s, path))
		return false;
	*copy = o ? *o : (struct object){ .mode = S_IFDIR | 0755 };
	path_join(copy->path, name, "");
	*out = (struct found){
		.name = { copy->path, strlen(name) },
		.mode = copy->mode,
		.uid = copy->uid,
		.length = S_ISLNK(copy->mode) ? 1 : length_of(copy->content),
		.mtime_ns = copy->mtime_ns,
		.version = { copy->version, strlen(copy->version) },
		.target = { "t", S_ISLNK(copy->mode) },
	};
	if (!s->flat && S_ISDIR(copy->mode))
		out->mtime_ns = 1 + s->versions;
	return true;
}

static void set_attrs(struct objects *s, struct object *o,
		      const struct persist_op_view *step, struct outcome *out)
{
	if (!s->flat) {
		o->mode = step->mode;
		o->uid = step->uid;
		o->mtime_ns = step->mtime_ns;
		out->has_attrs = true;
	}
	memcpy(out->version, o->version, sizeof(out->version));
}

/* Gives a file a new version without changing its content. */
static void touch(struct objects *s, struct object *o, struct outcome *out)
{
	memcpy(out->was, o->version, sizeof(out->was));
	new_version(s, o);
	memcpy(out->version, o->version, sizeof(out->version));
}

static void move_one(struct objects *s, const char *from, const char *to,
		     struct outcome *out)
{
	struct object *o = objects_find(s, to);

	if (!objects_find(s, from))
		return;
	assert_false(objects_below(s, to));
	assert_false(o && S_ISDIR(o->mode));
	assert_false(o && S_ISDIR(objects_find(s, from)->mode));
	make_above(s, to);
	objects_remove(s, to);
	objects_move(s, from, to);
	o = objects_find(s, to);
	touch(s, o, out);
	if (s->flat)
		o->mtime_ns = s->versions;
}

static bool copy_one(struct objects *s, uint64_t step, const char *from,
		     const char *to,
		     void (*moved)(uint64_t step, const char *below,
				   const char *was, const char *version))
{
	const struct object *first = first_below(s, from);
	char path[MODEL_PATH];
	struct object source;
	const char *below;

	if (!first)
		return true;
	source = *first;
	below = source.path + strlen(from) + 1;
	path_join(path, to, below);
	assert_null(objects_find(s, path));
	moved(step, below, source.version,
	      storage_put(s, path, source.mode, source.content)->version);
	objects_remove(s, source.path);
	return false;
}

bool storage_execute(struct objects *s, const struct persist_op_view *step,
		     struct outcome *out,
		     void (*moved)(uint64_t step, const char *below,
				   const char *was, const char *version))
{
	char path[MODEL_PATH], to[MODEL_PATH];
	struct object *o;

	snprintf(path, sizeof(path), "%.*s", (int)step->path.len,
		 (const char *)step->path.ptr);
	snprintf(to, sizeof(to), "%.*s", (int)step->to.len,
		 (const char *)step->to.ptr);
	o = objects_find(s, path);
	*out = (struct outcome){ PERSIST_OP_DONE };
	if (s->flat &&
	    (step->kind == PERSIST_OP_ATTRS ||
	     (step->kind == PERSIST_OP_PUT && !S_ISREG(step->mode)))) {
		out->result = PERSIST_OP_NOT_STORABLE;
		if (step->kind == PERSIST_OP_PUT && o)
			objects_remove(s, path);
	} else if (step->kind == PERSIST_OP_PUT) {
		o = storage_put(s, path, step->mode, step->staged.draft);
		set_attrs(s, o, step, out);
	} else if (step->kind == PERSIST_OP_ATTRS) {
		assert_non_null(o);
		touch(s, o, out);
		set_attrs(s, o, step, out);
	} else if (step->kind == PERSIST_OP_MOVE) {
		if (s->flat && S_ISDIR(step->mode))
			return copy_one(s, step->number, path, to, moved);
		move_one(s, path, to, out);
	} else {
		assert_true(step->kind == PERSIST_OP_DELETE_TREE ||
			    !objects_below(s, path));
		objects_remove(s, path);
	}
	return true;
}

uint64_t count_held(const struct namespace *ns, bool unused)
{
	uint32_t place = 0, budget = UINT32_MAX;
	uint64_t dir, n = 0;
	struct inode_view v, entry;

	while ((dir = namespace_scan_directories(ns, &place, &budget)))
		for (v.name = (schema_bytes){ "", 0 };
		     !namespace_next_uncompared(ns, dir, v.name.ptr, v.name.len,
						&v);)
			n += !unused || namespace_child(ns, dir, v.name.ptr,
							v.name.len, &entry);
	return n;
}
