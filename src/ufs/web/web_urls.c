/*
 * Parses the list of URLs that the option http.list names, and assigns a path
 * to each URL.  Error messages never quote a URL, because it may be signed.
 */
#include <errno.h>
#include <limits.h>
#include <string.h>

#include "base/mem.h"
#include "base/path.h"
#include "codec/url.h"
#include "ufs/web/web_names.h"

struct url_reader {
	const char *root;      /* the URL of the mount, with a trailing slash */
	struct text root_path; /* its decoded path */
	struct text line, url, url_path, path;
};

static bool is_path(const char *path)
{
	size_t len;

	for (;; path += len + 1) {
		len = strcspn(path, "/");
		if (len > NAME_MAX || !path_name_ok(path, len))
			return false;
		if (!path[len])
			return true;
	}
}

/* Resolves `word` into an absolute, percent-encoded URL in r->url. */
static bool take_url(struct url_reader *r, const char *word)
{
	text_clear(&r->url);
	if (word[strcspn(word, ":/?")] != ':')
		text_addn(&r->url, r->root,
			  word[0] == '/' ? (size_t)(url_path(r->root) - r->root)
					 : strlen(r->root));
	if (strncmp(word, "./", 2) == 0)
		word += 2;
	for (; *word; word++) {
		if (*word > ' ' && *word < 127)
			text_addn(&r->url, word, 1);
		else
			text_encode(&r->url, word, 1, false);
	}
	return url_is_web(r->url.at) && !strpbrk(r->url.at, "<>\"");
}

/* The default path of a file is relative to the mount's URL.  For a URL outside
 * the mount it is HOST/PATH. */
static void name_by_url(struct url_reader *r)
{
	const char *host = url_path(r->url.at), *end = host, *below;

	if (!web_link_path(&r->url_path, r->url.at))
		return;
	below = web_path_below(r->url_path.at, r->root_path.at);
	if (below && url_same_origin(r->url.at, r->root)) {
		text_add(&r->path, below);
		return;
	}
	while (host[-1] != '/' && host[-1] != '@')
		host--;
	text_addn(&r->path, host, (size_t)(end - host));
	text_add(&r->path, r->url_path.at);
}

/* Returns an error message for the line, or NULL if it is valid. */
static const char *take_line(struct url_reader *r, struct web_names *names)
{
	char *rest;

	while (r->line.len && strchr(" \t\r", r->line.at[r->line.len - 1]))
		text_cut(&r->line, r->line.len - 1);
	rest = r->line.at + strspn(r->line.at, " \t");
	if (!rest[0] || rest[0] == '#')
		return NULL;
	if (!take_url(r, strsep(&rest, " \t")))
		return "is not an http:// or https:// URL";
	text_clear(&r->path);
	if (rest)
		text_add(&r->path, rest + strspn(rest, " \t"));
	else
		name_by_url(r);
	if (!r->path.len || !is_path(r->path.at))
		return "needs a relative path after its URL, without . or ..";
	web_names_add(names, r->path.at, r->path.len, WEB_UNKNOWN)->url =
		mem_str(r->url.at);
	return NULL;
}

static int check_name_conflicts(const struct web_names *names, struct err *err)
{
	const struct web_name *a, *b;
	size_t i;

	for (i = 1; i < names->n; i++) {
		a = &names->at[i - 1];
		b = &names->at[i];
		if (web_path_below(b->name, a->name) ||
		    (strcmp(a->name, b->name) == 0 &&
		     strcmp(a->url, b->url) != 0))
			return err_set(err, -EIO,
				       "two URLs map to the name %s; add a "
				       "different path after one of them",
				       a->name);
	}
	return 0;
}

int web_urls_read(struct web_names *names, const char *document,
		  const char *url, struct err *err)
{
	struct url_reader r = { .root = url };
	const char *at = document, *wrong = NULL;
	size_t len, number = 0;

	web_link_path(&r.root_path, url);
	if (strncmp(at, "\xef\xbb\xbf", 3) == 0) /* a byte order mark */
		at += 3;
	for (; *at && !wrong; at += len + (at[len] == '\n')) {
		len = strcspn(at, "\n");
		number++;
		text_clear(&r.line);
		text_addn(&r.line, at, len);
		wrong = take_line(&r, names);
	}
	text_close(&r.root_path);
	text_close(&r.line);
	text_close(&r.url);
	text_close(&r.url_path);
	text_close(&r.path);
	if (wrong)
		return err_set(err, -EIO, "line %zu %s", number, wrong);
	if (!names->n)
		return err_set(err, -EIO, "the list contains no URL");
	web_names_sort(names);
	return check_name_conflicts(names, err);
}
