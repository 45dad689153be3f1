/* Implements siblings.h. */
#include "master/leftovers/siblings.h"

#include <stdlib.h>
#include <sys/stat.h>

#include "base/kept_name.h"
#include "base/mem.h"
#include "core/namespace/conditions/conflicts.h"
#include "core/namespace/persist/recover.h"
#include "core/namespace/tree/subtree.h"

enum {
	LISTED_MAX = 100000,
	UNLISTED_MAX = 100, /* Each of these costs a request. */
};

char *sibling_path(const char *dir, schema_bytes name)
{
	return mem_printf("%s%s%.*s", dir, *dir ? "/" : "", (int)name.len,
			  (const char *)name.ptr);
}

bool sibling_is_aside(schema_bytes path)
{
	return kept_name_matches(path.ptr, path.len) ||
	       memmem(path.ptr, path.len, CONFLICT_INFIX,
		      strlen(CONFLICT_INFIX));
}

bool sibling_is_internal(schema_bytes name)
{
	static const char *const prefixes[] = { ".acached-", ".swap-acached-",
						".copying-" };

	for (size_t i = 0; i < ARRAY_SIZE(prefixes); i++)
		if (name.len >= strlen(prefixes[i]) &&
		    !memcmp(name.ptr, prefixes[i], strlen(prefixes[i])))
			return true;
	return sibling_is_aside(name);
}

/* Whether a directory may consist of more than markers and internal names. */
static bool sibling_may_have_files(const struct namespace *ns, uint64_t dir)
{
	struct subtree walk = { 0 };
	struct inode_view v;
	bool may = false;

	subtree_start(&walk, dir);
	while (!may && subtree_next(&walk, ns, &v))
		if (!v.is_mount_point && !sibling_is_internal(v.name))
			may = !S_ISDIR(v.mode) || !v.complete_ms;
		else if (S_ISDIR(v.mode))
			subtree_skip(&walk);
	subtree_end(&walk);
	return may;
}

static void siblings_add(struct siblings *all, const struct namespace *ns,
			 const struct pending *pending, uint32_t mount,
			 const char *dir, const struct inode_view *v)
{
	struct sibling *s = mem_alloc(sizeof(*s));
	char text[VERSION_MAX];
	schema_bytes path, version;

	s->path = sibling_path(dir, v->name);
	path = (schema_bytes){ s->path, strlen(s->path) };
	map_put(&all->by_path, pending_key(mount, path), s);
	if (sibling_is_internal(v->name) ||
	    backlog_below(ns, v->ino).unstored ||
	    pending_touches(pending, mount, path) ||
	    (S_ISDIR(v->mode) && !sibling_may_have_files(ns, v->id)))
		return;
	s->kind = S_ISDIR(v->mode) ? SIBLING_DIRECTORY : SIBLING_FILE;
	if (S_ISDIR(v->mode) || recover_doubts_version(ns, v->id))
		return;
	version = S_ISLNK(v->mode) ? v->target : version_text(v->version, text);
	s->version.bytes = mem_copy(version.ptr, version.len);
	s->version.len = version.len;
}

static bool siblings_find_dir(const struct namespace *ns, uint32_t mount,
			      const char *path, struct inode_view *dir)
{
	struct mount_view m;
	const char *name;

	if (namespace_mount(ns, mount, &m) || namespace_get(ns, m.root, dir))
		return false;
	for (size_t at = 0, len;
	     (name = path_component(path, strlen(path), &at, &len)); at += len)
		if (namespace_child(ns, dir->id, name, len, dir))
			return false;
	return S_ISDIR(dir->mode) && dir->mount == mount;
}

void siblings_load(struct siblings *s, const struct namespace *ns,
		   const struct pending *pending, uint32_t mount,
		   const char *dir)
{
	struct inode_view top, v = { 0 };

	if (!siblings_find_dir(ns, mount, dir, &top))
		return;
	s->is_complete = top.complete_ms != 0;
	while (!namespace_next(ns, top.id, v.id, &v)) {
		if (s->by_path.used ==
		    (s->is_complete ? LISTED_MAX : UNLISTED_MAX)) {
			siblings_clear(s);
			return;
		}
		siblings_add(s, ns, pending, mount, dir, &v);
	}
}

void siblings_clear(struct siblings *s)
{
	const struct map_slot *slot;

	for (size_t at = 0; (slot = map_next(&s->by_path, &at));) {
		struct sibling *one = slot->value;

		free(one->version.bytes);
		free(one->path);
		free(one);
	}
	map_close(&s->by_path);
	*s = (struct siblings){ 0 };
}
