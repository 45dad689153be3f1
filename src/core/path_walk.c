/*
 * Resolves a path that may contain symbolic links, by rewriting its text: each
 * link is replaced by its target, and each ".." removes the name before it once
 * that name is known to be a directory.
 */
#include "core/path_walk.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/path.h"

static bool is_dot(const char *name, size_t len)
{
	return len == 1 && name[0] == '.';
}

static bool is_dotdot(const char *name, size_t len)
{
	return len == 2 && name[0] == '.' && name[1] == '.';
}

/* Length of the parent of the first `end` bytes of `path`. */
static size_t parent_end(const char *path, size_t end)
{
	assert(end > 0 && path[0] == '/');
	while (path[--end] != '/')
		;
	return end;
}

/* Appends the names of `from`, except ".", at `to + end`, and returns the new
 * end.  An absolute `from` may be the same buffer as `to`. */
static size_t append_names(char *to, size_t end, const char *from, size_t len)
{
	const char *name;
	size_t at, n;

	for (at = 0; (name = path_component(from, len, &at, &n)); at += n) {
		if (is_dot(name, n))
			continue;
		to[end++] = '/';
		memmove(to + end, name, n);
		end += n;
	}
	return end;
}

/* Ends `path` with `rest` at offset `end`; an empty result becomes "/". */
static void finish_path(char *path, size_t end, const char *rest)
{
	memmove(path + end, rest, strlen(rest) + 1);
	if (!path[0])
		memcpy(path, "/", 2);
}

void path_walk_start(struct path_walk *w, char *path)
{
	assert(path[0] == '/');
	*w = (struct path_walk){ .path = path };
	finish_path(path, append_names(path, 0, path, strlen(path)), "");
}

void path_walk_rewind(struct path_walk *w)
{
	w->resolved = 0;
}

bool path_walk_at_end(const struct path_walk *w)
{
	return !w->path[w->resolved] || !w->path[w->resolved + 1];
}

size_t path_walk_name_end(const struct path_walk *w)
{
	if (!w->path[w->resolved])
		return w->resolved;
	return w->resolved + 1 + strcspn(w->path + w->resolved + 1, "/");
}

bool path_walk_at_dotdot(const struct path_walk *w)
{
	return !path_walk_at_end(w) &&
	       is_dotdot(w->path + w->resolved + 1,
			 path_walk_name_end(w) - w->resolved - 1);
}

size_t path_walk_lookup_end(const struct path_walk *w)
{
	const size_t len = strlen(w->path);
	size_t at = w->resolved, n;
	const char *name;

	for (; (name = path_component(w->path, len, &at, &n)); at += n)
		if (is_dotdot(name, n))
			return at - 1;
	return len;
}

int path_walk_up(struct path_walk *w)
{
	const char *rest = w->path + path_walk_name_end(w);

	assert(path_walk_at_dotdot(w));
	if (!w->resolved)
		return -EXDEV;
	w->resolved = parent_end(w->path, w->resolved);
	finish_path(w->path, w->resolved, rest);
	return 0;
}

int path_walk_advance(struct path_walk *w, size_t end, bool is_directory)
{
	if (!w->path[end] && (is_directory || !w->needs_directory))
		return 1;
	if (!is_directory)
		return -ENOTDIR;
	w->resolved = end;
	return 0;
}

static bool names_a_directory(const char *target, size_t len)
{
	return target[len - 1] == '/' ||
	       (target[len - 1] == '.' && len > 1 && target[len - 2] == '/');
}

int path_walk_follow(struct path_walk *w, size_t end, const char *target,
		     size_t len)
{
	const char *rest = w->path + end, *name;
	size_t dir = parent_end(w->path, end), at, n;
	char *path;

	if (++w->links > PATH_WALK_LINKS_MAX)
		return -ELOOP;
	if (!len)
		return -ENOENT;
	if (target[0] == '/')
		return -EXDEV;
	/* Leading ".." apply to the link's ancestors, which are directories. */
	for (at = 0; (name = path_component(target, len, &at, &n)); at += n) {
		if (is_dot(name, n))
			continue;
		if (!is_dotdot(name, n))
			break;
		if (!dir)
			return -EXDEV;
		dir = parent_end(w->path, dir);
	}
	if (!name)
		at = len;
	if (!rest[0] && names_a_directory(target, len))
		w->needs_directory = true;
	path = mem_alloc(dir + len + strlen(rest) + 2);
	memcpy(path, w->path, dir);
	finish_path(path, append_names(path, dir, target + at, len - at), rest);
	free(w->path);
	w->path = path;
	w->resolved = dir;
	return 0;
}
