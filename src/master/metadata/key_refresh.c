/*
 * Finds the mounts that contain a changed object key, and refreshes the
 * affected entries of the namespace.
 */

#include "master/metadata/key_refresh.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "core/namespace/persist/persist_ops.h"
#include "core/namespace/tree/known_dirs.h"
#include "ufs/ufs_links.h"

#define MOUNT_PATH_MAX 8192 /* for the path of a mount */

static struct namespace *tree(const struct key_refresh *k)
{
	return journal_namespace(k->loader->o.journal);
}

/* Strips the path prefix `text`, and the slashes after it, from `from`.
 * Returns false if `from` does not start with these components. */
static bool strip_prefix(schema_bytes *from, const void *text, size_t len)
{
	const char *at = from->ptr;

	if (from->len < len || (len && memcmp(at, text, len) != 0))
		return false;
	if (len && from->len > len && at[len] != '/')
		return false;
	while (len < from->len && at[len] == '/')
		len++;
	*from = (schema_bytes){ at + len, from->len - len };
	return true;
}

/* Sets `below` to the key relative to the mount's root.  Returns false if the
 * key is outside the mount. */
static bool is_mounted(const struct key_refresh *k, const schema_str *uri,
		       schema_bytes *below)
{
	const char *at = memmem(uri->ptr, uri->len, "://", 3);
	schema_bytes prefix;

	if (!at)
		return false;
	at += 3;
	prefix = (schema_bytes){ at, uri->len - (size_t)(at - uri->ptr) };
	if (!k->bucket.len ||
	    !strip_prefix(&prefix, k->bucket.ptr, k->bucket.len))
		return false;
	while (prefix.len && ((const char *)prefix.ptr)[prefix.len - 1] == '/')
		prefix.len--;
	*below = k->key;
	return strip_prefix(below, prefix.ptr, prefix.len) && below->len;
}

static void on_lookup_done(struct loader_wait *w, int code,
			   const struct err *err);

static void start_lookup(struct key_refresh *k, uint64_t dir, const void *name,
			 size_t len)
{
	k->dir = dir;
	k->asked++;
	loader_stat(k->loader, dir, name, len, true, &k->wait, on_lookup_done);
}

/* An empty directory may no longer exist in the storage, so look it up. */
static bool refresh_if_empty(struct key_refresh *k, uint64_t id)
{
	struct inode_view dir, child;

	if (namespace_get(tree(k), id, &dir) || dir.is_mount_point ||
	    namespace_next(tree(k), id, 0, &child) != -ENOENT)
		return false;
	start_lookup(k, dir.parent, dir.name.ptr, dir.name.len);
	return true;
}

/* The key is `rest` below `dir`, and its first component is not cached.  That
 * matters only if the name is believed to be absent, which a partly listed
 * directory does not imply, or if a request in flight may have missed it. */
static bool refresh_missing(struct key_refresh *k, const struct inode_view *dir,
			    const char *rest)
{
	const char *name = rest + strspn(rest, "/");
	const size_t len = strcspn(name, "/");

	if (!len)
		return false;
	list_groups_supersede(k->loader, dir->id);
	if (!known_dirs_has(journal_namespace(k->loader->o.journal), dir->id) &&
	    !map_get(&k->loader->listings, dir->id) &&
	    !map_get(&k->loader->stats, negative_hash(dir->id, name, len)) &&
	    !loader_absent(k->loader, dir, name, len))
		return k->removed && refresh_if_empty(k, dir->id);
	start_lookup(k, dir->id, name, len);
	return true;
}

/* Looks up the entry that the change may have invalidated.  Returns false if
 * there is none. */
static bool refresh_in_mount(struct key_refresh *k,
			     const struct mount_view *mount,
			     const schema_bytes *below)
{
	char *path = mem_alloc(MOUNT_PATH_MAX + below->len + 2);
	ssize_t n = namespace_path(tree(k), mount->root, path, MOUNT_PATH_MAX);
	struct inode_view v = { 0 };
	bool asked = false;
	size_t rest;
	int rv = -ENAMETOOLONG;

	if (n >= 0) {
		path[n++] = '/';
		memcpy(path + n, below->ptr, below->len);
		rv = namespace_find(tree(k), path, (size_t)n + below->len, &v,
				    &rest);
	}
	if (v.mount != mount->id) {
		asked = false; /* another mount hides it */
	} else if (rv == -ENOENT) {
		asked = refresh_missing(k, &v, path + rest);
	} else if ((rv == 0 || rv == -ENOTDIR) && !v.is_mount_point) {
		asked = true;
		start_lookup(k, v.parent, v.name.ptr, v.name.len);
	}
	free(path);
	return asked;
}

/* The same for the link whose object the key may be. */
static bool refresh_link(struct key_refresh *k)
{
	struct mount_view mount;
	schema_bytes below;

	if (!k->link_next)
		return false;
	k->link_next = false;
	if (namespace_mount(tree(k), k->mount, &mount) ||
	    !is_mounted(k, &mount.uri, &below))
		return false;
	below.len = ufs_link_path_len(below.ptr, below.len);
	return below.len && refresh_in_mount(k, &mount, &below);
}

/* Continues with the next mount that contains the key, or finishes. */
static void next_mount(struct key_refresh *k)
{
	struct mount_view mount = { .id = k->mount };
	schema_bytes below;

	while (!refresh_link(k)) {
		if (namespace_next_mount(tree(k), mount.id, &mount)) {
			k->done(k, k->code);
			return;
		}
		k->mount = mount.id;
		k->link_next = persist_ops_store_links(tree(k), mount.id);
		if (is_mounted(k, &mount.uri, &below) &&
		    refresh_in_mount(k, &mount, &below))
			return;
	}
}

static void on_lookup_done(struct loader_wait *w, int code, const struct err *)
{
	struct key_refresh *k = container_of(w, struct key_refresh, wait);

	if (code == -ENOENT && refresh_if_empty(k, k->dir))
		return;
	if (code && code != -ENOENT && code != -ESTALE)
		k->code = code;
	next_mount(k);
}

static void on_start(struct task *t)
{
	next_mount(container_of(t, struct key_refresh, task));
}

void key_refresh_start(struct key_refresh *k, struct loader *l,
		       schema_str bucket, schema_bytes key, bool removed,
		       void (*done)(struct key_refresh *k, int code))
{
	*k = (struct key_refresh){ .done = done,
				   .loader = l,
				   .bucket = bucket,
				   .key = key,
				   .removed = removed };
	loop_post(l->o.loop, &k->task, on_start);
}
