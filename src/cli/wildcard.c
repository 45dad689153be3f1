/* Implements wildcard.h.  Only the directories in which a wildcard has to be
 * matched are listed. */

#include "cli/wildcard.h"

#include <errno.h>
#include <fnmatch.h>
#include <glob.h>
#include <string.h>
#include <sys/stat.h>

#include "cli/list.h"

static bool wildcard_is_escape(const char *at)
{
	return at[0] == '\\' && at[1] == '*';
}

/* Returns the first star that is not escaped, or NULL. */
static const char *wildcard_find(const char *path)
{
	for (; *path; path += 1 + wildcard_is_escape(path))
		if (*path == '*')
			return path;
	return NULL;
}

/* Returns `prefix` followed by `len` bytes of `text` without their escapes. */
static char *wildcard_unescape(const char *prefix, const char *text, size_t len)
{
	char *out = mem_alloc(strlen(prefix) + len + 1);
	char *to = stpcpy(out, prefix);

	for (const char *at = text; at < text + len; at++)
		if (!wildcard_is_escape(at))
			*to++ = *at;
	return out;
}

/* Returns `text` as a pattern for fnmatch(3) and glob(3), in which no character
 * is special.  With `stars`, wildcards and their escapes stay as they are. */
static char *wildcard_quote(const char *text, bool stars)
{
	char *out = mem_alloc(2 * strlen(text) + 1), *to = out;

	for (; *text; text++) {
		if (strchr("?[\\*", *text) &&
		    !(stars && (*text == '*' || wildcard_is_escape(text))))
			*to++ = '\\';
		*to++ = *text;
	}
	return out;
}

static int wildcard_on_stat(void *mode, const struct dirent *e)
{
	*(uint32_t *)mode = e->attr.mode;
	return 0;
}

/* Sets *mode to 0 if the path does not exist. */
static int wildcard_stat(const struct wildcard *w, const char *path,
			 bool refresh, uint32_t *mode)
{
	struct stat st;
	int rv = 0;

	*mode = 0;
	if (!w->local)
		rv = list_self(w->cli, path, refresh, wildcard_on_stat, mode);
	else if (lstat(path, &st) == 0)
		*mode = st.st_mode;
	else
		rv = err_set(&w->cli->err, -errno, "%s: %m", path);
	return rv == -ENOENT || rv == -ENOTDIR ? 0 : rv;
}

/* The entries of one directory that match one component of the path. */
struct wildcard_listing {
	char *component, *pattern;
	bool directories; /* only directories match */
	bool literal;     /* an entry has the name `component` */
	struct words names;
};

static void wildcard_offer(struct wildcard_listing *l, char *name,
			   bool is_directory)
{
	l->literal |= strcmp(name, l->component) == 0;
	if ((is_directory || !l->directories) &&
	    fnmatch(l->pattern, name, 0) == 0)
		words_add(&l->names, name);
	else
		free(name);
}

static int wildcard_on_entry(void *listing, const struct dirent *e)
{
	wildcard_offer(listing, mem_strn(e->name.ptr, e->name.len),
		       S_ISDIR(e->attr.mode));
	return 0;
}

/* This uses glob(3) because <dirent.h> conflicts with our struct dirent. */
static int wildcard_list_local(const struct wildcard *w, const char *dir,
			       struct wildcard_listing *l)
{
	char *quoted = wildcard_quote(dir, false), *name;
	char *all = mem_printf("%s*", quoted);
	glob_t found = { 0 };
	int rv = glob(all, GLOB_PERIOD | GLOB_MARK | GLOB_NOSORT | GLOB_ERR,
		      NULL, &found);

	rv = rv && rv != GLOB_NOMATCH
		     ? err_set(&w->cli->err, -errno, "%s: %m", dir)
		     : 0;
	for (size_t i = 0; i < found.gl_pathc; i++) {
		name = strrchr(found.gl_pathv[i], '\0') - 1;
		const bool is_directory = *name == '/';

		if (is_directory)
			*name = '\0';
		name = strrchr(found.gl_pathv[i], '/');
		name = name ? name + 1 : found.gl_pathv[i];
		if (strcmp(name, ".") != 0 && strcmp(name, "..") != 0)
			wildcard_offer(l, mem_str(name), is_directory);
	}
	globfree(&found);
	free(all);
	free(quoted);
	return rv;
}

static int wildcard_compare(const void *a, const void *b)
{
	return strcmp(*(char *const *)a, *(char *const *)b);
}

/* `dir` is empty or ends with a slash. */
static int wildcard_list(const struct wildcard *w, const char *dir,
			 struct wildcard_listing *l)
{
	const int rv =
		w->local ? wildcard_list_local(w, dir, l)
			 : list_directory(w->cli, dir,
					  w->cli->refresh
						  ? CLIENT_ENTRIES_REFRESHED
						  : CLIENT_ENTRIES_ALL,
					  wildcard_on_entry, l);

	if (l->literal) {
		words_close(&l->names);
		words_add(&l->names, mem_str(l->component));
	}
	if (l->names.n)
		qsort(l->names.at, l->names.n, sizeof(char *),
		      wildcard_compare);
	return rv == -ENOENT || rv == -ENOTDIR ? 0 : rv;
}

/* Appends `path`, which this function takes over, to `out` if it exists. */
static int wildcard_keep(const struct wildcard *w, char *path,
			 struct words *out)
{
	uint32_t mode;
	const int rv = wildcard_stat(w, path, w->cli->refresh, &mode);

	if (mode && (S_ISDIR(mode) || !w->directories))
		words_add(out, path);
	else
		free(path);
	return rv;
}

/* Appends the matches of the pattern `rest` that follow the path `done`. */
static int wildcard_walk(const struct wildcard *w, const char *done,
			 const char *rest, struct words *out)
{
	const char *start = wildcard_find(rest), *end;
	struct wildcard_listing l = { 0 };
	char *dir, *path;
	int rv;

	if (!start)
		return wildcard_keep(
			w, wildcard_unescape(done, rest, strlen(rest)), out);
	end = strchrnul(start, '/');
	while (start > rest && start[-1] != '/')
		start--;
	dir = wildcard_unescape(done, rest, (size_t)(start - rest));
	l.component = mem_strn(start, (size_t)(end - start));
	l.pattern = wildcard_quote(l.component, true);
	l.directories = *end || w->directories;
	rv = wildcard_list(w, dir, &l);
	for (size_t i = 0; i < l.names.n && !rv; i++) {
		path = mem_printf("%s%s", dir, l.names.at[i]);
		if (!*end) {
			words_add(out, path);
			continue;
		}
		rv = wildcard_walk(w, path, end, out);
		free(path);
	}
	words_close(&l.names);
	free(l.pattern);
	free(l.component);
	free(dir);
	return rv;
}

int wildcard_expand(const struct wildcard *w, const char *path,
		    struct words *out)
{
	const size_t before = out->n;
	uint32_t mode;
	int rv = wildcard_stat(w, path, w->verify || w->cli->refresh, &mode);

	if (!rv && !mode && wildcard_find(path))
		rv = wildcard_walk(w, "", path, out);
	if (rv)
		return rv;
	if (out->n > before)
		return 1;
	words_add(out, mode ? mem_str(path)
			    : wildcard_unescape("", path, strlen(path)));
	return 0;
}
