/*
 * Parses the list of URLs that the option http.list names, and assigns a path
 * to each URL.  Error messages never quote a line, because its URL may be
 * signed.
 */
#include <errno.h>
#include <limits.h>
#include <string.h>
#include <sys/param.h>

#include "base/mem.h"
#include "base/path.h"
#include "codec/url.h"
#include "runtime/config/textfile.h"
#include "ufs/web/web_names.h"

#define LOG_MODULE "http"
#include "runtime/report/log_job.h"

#define BLANKS " \t"

struct url_reader {
	const char *root;      /* the URL of the mount, with a trailing slash */
	struct text root_path; /* its decoded path */
	struct text url, url_path, path;
	unsigned doubtful_line; /* the first whose PATH may have a comment */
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

/* Whether `rest`, which follows a quoted word, is a number or is quoted too. */
static bool is_column(const char *rest)
{
	const char *word = rest + strspn(rest, BLANKS);

	return word != rest &&
	       (!word[strspn(word, "0123456789" BLANKS)] ||
		(word[0] == '"' && word[strlen(word) - 1] == '"'));
}

/*
 * Returns the PATH in `rest`, the trimmed text after the URL, or "".  A PATH
 * may contain any character, as in "take #1.wav".  So a comment needs a blank
 * after its sign, and follows only the URL or a PATH in double quotes.  Sets
 * *is_doubtful if a part of the PATH may be meant as a comment.  Returns NULL
 * if there is a third column.
 */
static const char *find_path(char *rest, bool *is_doubtful)
{
	char *quote = rest[0] == '"' ? strchr(rest + 1, '"') : NULL;

	if (quote && strchr("#;", quote[1 + strspn(quote + 1, BLANKS)])) {
		*quote = '\0';
		return rest + 1;
	}
	if (rest[0] && strchr("#;", rest[0]) && strchr(BLANKS, rest[1]))
		return "";
	if (strchr(rest, '\t') || (quote && is_column(quote + 1)))
		return NULL;
	for (const char *at = rest; (at = strpbrk(at, "#;")); at++)
		*is_doubtful |= at == rest || strchr(BLANKS, at[-1]);
	return rest;
}

/* Returns an error message for the line, or NULL if it is valid. */
static const char *take_line(struct url_reader *r, struct web_names *names,
			     char *line, unsigned number)
{
	char *rest = textfile_trim(line);
	char *word = strsep(&rest, BLANKS);
	const char *path = "";
	bool is_doubtful = false;
	struct web_name *name;

	if (!word[0] || word[0] == '#' || strcmp(word, ";") == 0)
		return NULL;
	if (!take_url(r, textfile_unquote(word)))
		return "is not an http:// or https:// URL; write URL or URL "
		       "PATH, with %20 for a space in the URL";
	if (rest)
		path = find_path(textfile_trim(rest), &is_doubtful);
	if (!path)
		return "has a third column; keep only URL and PATH, or put a "
		       "PATH that contains a tab in double quotes";
	if (is_doubtful && !r->doubtful_line)
		r->doubtful_line = number;
	if (strncmp(path, "./", 2) == 0)
		path += 2;
	text_clear(&r->path);
	if (path[0])
		text_add(&r->path, path);
	else
		name_by_url(r);
	if (!r->path.len || !is_path(r->path.at))
		return "needs a relative path after its URL, without . or ..";
	name = web_names_add(names, r->path.at, r->path.len, WEB_UNKNOWN);
	name->url = mem_str(r->url.at);
	name->line = number;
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
				       "lines %u and %u: two URLs map to the "
				       "same name; add a "
				       "different path after one of them",
				       MIN(a->line, b->line),
				       MAX(a->line, b->line));
	}
	return 0;
}

int web_urls_read(struct web_names *names, const char *document, size_t size,
		  const char *url, struct err *err)
{
	struct url_reader r = { .root = url };
	const char *wrong = NULL;
	struct textfile list;
	unsigned number;
	char *line;

	if (textfile_copy(&list, document, size, err))
		return err->code = -EIO;
	web_link_path(&r.root_path, url);
	while (!wrong && (line = textfile_line(&list)))
		wrong = take_line(&r, names, line, list.line);
	number = list.line;
	textfile_close(&list);
	text_close(&r.root_path);
	text_close(&r.url);
	text_close(&r.url_path);
	text_close(&r.path);
	if (wrong)
		return err_set(err, -EIO, "line %u %s", number, wrong);
	if (!names->n)
		return err_set(err, -EIO, "the list contains no URL");
	if (r.doubtful_line)
		log_job_warn("http.list", "a name may include a comment",
			     "error=\"line %u: " TEXTFILE_COMMENT_OR_QUOTE "\"",
			     r.doubtful_line);
	web_names_sort(names);
	return check_name_conflicts(names, err);
}
