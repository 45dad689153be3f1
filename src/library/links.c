#include "library/links.h"

#include <errno.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"

size_t links_component(const char *path, size_t from)
{
	while (path[from] == '/')
		from++;
	return path[from] ? from + strcspn(path + from, "/") : 0;
}

static bool same_text(const char *word, size_t len, const char *what)
{
	return len == strlen(what) && memcmp(word, what, len) == 0;
}

/* Takes the last component off; false: there is none. */
static bool up(char *path)
{
	char *slash = strrchr(path, '/');

	if (slash)
		*slash = '\0';
	return slash != NULL;
}

/* Appends the components of `target` to `to`, which has room for them. */
static int append(char *to, const char *target)
{
	bool named = false;
	size_t n;

	for (; *target; target += n) {
		target += strspn(target, "/");
		n = strcspn(target, "/");
		if (n == 0 || same_text(target, n, "."))
			continue;
		if (same_text(target, n, "..") && !named) {
			if (!up(to))
				return -EXDEV;
			continue;
		}
		named = true;
		strcat(to, "/");
		strncat(to, target, n);
	}
	return 0;
}

size_t links_before_parent(const char *path)
{
	size_t at, end;

	for (at = 0; (end = links_component(path, at)); at = end)
		if (same_text(path + at, end - at, "/.."))
			return at;
	return strlen(path);
}

/* The path has room for a slash. */
static int finish(char *path)
{
	if (!path[0])
		strcpy(path, "/");
	return links_before_parent(path) ? 0 : -EXDEV;
}

int links_take_parent(char *path)
{
	char *parent = path + links_before_parent(path);
	const char *rest = parent + strlen("/..");

	memmove(memrchr(path, '/', (size_t)(parent - path)), rest,
		strlen(rest) + 1);
	return finish(path);
}

int links_follow(const char *path, size_t link, const char *target, size_t len,
		 char **out)
{
	char *words, *all;
	int rv;

	if (len && target[0] == '/')
		return -EXDEV;
	words = mem_strn(target, len);
	all = mem_alloc(strlen(path) + len + 3);
	memcpy(all, path, link);
	up(all);
	rv = append(all, words);
	free(words);
	if (!rv)
		rv = finish(strcat(all, path + link));
	if (rv) {
		free(all);
		return rv;
	}
	*out = all;
	return 0;
}
