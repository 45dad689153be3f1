/* Implements partial_dirs.h. */
#include "master/leftovers/partial_dirs.h"

#include <stdlib.h>
#include <sys/stat.h>

#include "base/kept_name.h"
#include "base/mem.h"
#include "base/path.h"

static void partial_dirs_add(struct partial_dirs *all, uint32_t mount,
			     schema_bytes path)
{
	const uint64_t key = pending_key(mount, path);
	struct partial_dir *d;

	if (map_get(&all->by_path, key))
		return;
	d = mem_alloc(sizeof(*d));
	d->mount = mount;
	d->path = mem_strn(path.ptr, path.len);
	map_put(&all->by_path, key, d);
}

static schema_bytes parent_of(schema_bytes path)
{
	const char *slash = memrchr(path.ptr, '/', path.len);

	path.len = slash ? (size_t)(slash - (const char *)path.ptr) : 0;
	return path;
}

/* The journal may lack the first copies of a moved directory. */
void partial_dirs_add_undone(struct partial_dirs *all,
			     const struct known *known,
			     const struct persist_op_view *op)
{
	char *path = mem_strn(op->path.ptr, op->path.len);
	const bool moves = op->kind == PERSIST_OP_MOVE;

	if (moves)
		partial_dirs_add(all, op->mount,
				 S_ISDIR(op->mode) ? op->to
						   : parent_of(op->to));
	if (S_ISDIR(op->mode) && (moves || pending_is_removal(op)) &&
	    known_has_removals(
		    known_find(known, op->mount, path, &(bool){ false })))
		partial_dirs_add(all, op->mount, op->path);
	free(path);
}

/* The root does not count if it only lacks a whole directory. */
void partial_dirs_add_kept(struct partial_dirs *all, uint32_t mount,
			   const char *path)
{
	const char *kept = strstr(path, KEPT_PREFIX);

	if (kept && (kept > path || !strstr(path, KEPT_SUFFIX "/")))
		partial_dirs_add(all, mount,
				 parent_of((schema_bytes){
					 path, (size_t)(kept - path) }));
}

static int uris_compare(const void *a, const void *b)
{
	return strcmp(*(char *const *)a, *(char *const *)b);
}

char *partial_dirs_format(const struct partial_dirs *all,
			  const struct namespace *ns, size_t *len)
{
	char **uris = mem_array(all->by_path.used + 1, sizeof(*uris));
	const struct map_slot *slot;
	struct mount_view m;
	char *text, *end;
	size_t n = 0;

	*len = 0;
	for (size_t at = 0; (slot = map_next(&all->by_path, &at));) {
		const struct partial_dir *d = slot->value;

		if (d->is_gone || namespace_mount(ns, d->mount, &m))
			continue;
		uris[n] = mem_printf("%.*s/%s",
				     (int)path_trimmed(m.uri.ptr, m.uri.len),
				     m.uri.ptr, d->path);
		*len += strlen(uris[n++]) + 1;
	}
	qsort(uris, n, sizeof(*uris), uris_compare);
	text = end = mem_alloc(*len + 1);
	for (size_t i = 0; i < n; i++) {
		end = stpcpy(end, uris[i]) + 1;
		free(uris[i]);
	}
	free(uris);
	return text;
}

void partial_dirs_clear(struct partial_dirs *all)
{
	const struct map_slot *slot;

	for (size_t at = 0; (slot = map_next(&all->by_path, &at));) {
		struct partial_dir *d = slot->value;

		free(d->path);
		free(d);
	}
	map_close(&all->by_path);
	*all = (struct partial_dirs){ 0 };
}
