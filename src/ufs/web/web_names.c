/*
 * A sorted array of the file names on a web server, and helpers that convert
 * links into paths.
 */
#include "ufs/web/web_names.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "codec/url.h"

void web_names_close(struct web_names *names)
{
	size_t i;

	for (i = 0; i < names->n; i++) {
		free(names->at[i].name);
		free(names->at[i].url);
	}
	free(names->at);
	*names = (struct web_names){ 0 };
}

struct web_name *web_names_add(struct web_names *names, const char *name,
			       size_t len, enum web_kind kind)
{
	if (names->n == names->capacity) {
		names->capacity = 2 * names->capacity + 8;
		names->at = mem_resize(names->at, names->capacity,
				       sizeof(*names->at));
	}
	names->at[names->n] =
		(struct web_name){ .name = mem_strn(name, len), .kind = kind };
	return &names->at[names->n++];
}

/* A slash sorts before all other bytes. */
static int rank(char c)
{
	return c == '/' ? 1 : 2 * (unsigned char)c;
}

static int compare_paths(const char *a, const char *b)
{
	while (*a && *a == *b) {
		a++;
		b++;
	}
	return rank(*a) - rank(*b);
}

static int compare_names(const void *a, const void *b)
{
	const struct web_name *x = a, *y = b;

	return compare_paths(x->name, y->name);
}

void web_names_sort(struct web_names *names)
{
	if (names->n)
		qsort(names->at, names->n, sizeof(*names->at), compare_names);
}

size_t web_names_seek(const struct web_names *names, const char *name)
{
	size_t low = 0, high = names->n, middle;

	while (low < high) {
		middle = low + (high - low) / 2;
		if (compare_paths(names->at[middle].name, name) < 0)
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

struct web_name *web_names_find(const struct web_names *names, const char *name)
{
	const size_t i = web_names_seek(names, name);

	return i < names->n && strcmp(names->at[i].name, name) == 0
		       ? &names->at[i]
		       : NULL;
}

bool web_link_path(struct text *to, const char *link)
{
	const char *path = url_path(link);
	size_t len = strcspn(path, "?#");

	while (len && path[len - 1] == '/')
		len--;
	text_clear(to);
	text_addn(to, path, len);
	if (strstr(to->at, "%00") || strcasestr(to->at, "%2f"))
		return false;
	text_cut(to, text_decode(to->at, len, false));
	return true;
}

const char *web_path_below(const char *path, const char *directory)
{
	const size_t len = strlen(directory);

	return strncmp(path, directory, len) == 0 && path[len] == '/'
		       ? path + len + 1
		       : NULL;
}
