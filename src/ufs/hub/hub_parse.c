/* Implements hub_parse.h. */
#include "ufs/hub/hub_parse.h"

#include <errno.h>
#include <jansson.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/path.h"
#include "codec/url.h"
#include "runtime/system/iso_time.h"

#define REPO_CHARS \
	"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_./"

enum { MAX_JSON_BYTES = 16 << 20 };

/* Advances past `prefix` if it is the first components of the path. */
static bool skip_components(const char **path, const char *prefix)
{
	const size_t n = strlen(prefix);

	if (strncmp(*path, prefix, n) != 0 || ((*path)[n] && (*path)[n] != '/'))
		return false;
	*path += n + ((*path)[n] == '/');
	return true;
}

static bool is_relative_path(const char *path)
{
	for (size_t len;; path += len + 1) {
		len = strcspn(path, "/");
		if (!path_name_ok(path, len))
			return false;
		if (!path[len])
			return true;
	}
}

/* Only the Hub's own refs may have slashes that are not escaped. */
static size_t revision_length(const char *revision)
{
	const char *last = revision;

	if (!skip_components(&last, "refs/pr"))
		skip_components(&last, "refs/convert");
	return (size_t)(last - revision) + strcspn(last, "/");
}

int hub_uri_parse(struct hub_uri *u, const char *root, struct err *err)
{
	static const char *const kinds[] = { "models", "datasets", "spaces" };
	size_t len;

	*u = (struct hub_uri){ .kind = kinds[0] };
	if (skip_components(&root, "buckets"))
		return err_set(err, -EINVAL,
			       "the Hub's buckets have no commits; mount a "
			       "model, a data set or a space");
	for (size_t i = 0; i < ARRAY_SIZE(kinds); i++)
		if (skip_components(&root, kinds[i])) {
			u->kind = kinds[i];
			break;
		}
	len = strcspn(root, "/@");
	if (root[len] == '/' && root[len + 1])
		len += 1 + strcspn(root + len + 1, "/@");
	u->repo = mem_strn(root, len);
	root += len;
	if (*root == '@') {
		len = revision_length(++root);
		u->revision = mem_strn(root, len);
		root += len;
	} else {
		u->revision = mem_str("main");
	}
	len = text_decode(u->revision, strlen(u->revision), false);
	u->revision[len] = '\0';
	root += strspn(root, "/");
	u->folder = mem_strn(root, path_trimmed(root, strlen(root)));
	if (u->repo[strspn(u->repo, REPO_CHARS)] ||
	    !is_relative_path(u->repo) || strlen(u->revision) != len ||
	    !is_relative_path(u->revision) ||
	    (u->folder[0] && !is_relative_path(u->folder)))
		return err_set(err, -EINVAL,
			       "expected hf://[datasets/]OWNER/NAME"
			       "[@REVISION][/FOLDER]");
	return 0;
}

void hub_uri_close(struct hub_uri *u)
{
	free(u->repo);
	free(u->revision);
	free(u->folder);
}

char *hub_uri_cache_name(const struct hub_uri *u)
{
	const char *slash = strchr(u->repo, '/');

	return mem_printf("%s--%.*s%s%s", u->kind, (int)strcspn(u->repo, "/"),
			  u->repo, slash ? "--" : "", slash ? slash + 1 : "");
}

const char *hub_path_below(const char *path, const char *folder)
{
	return !folder[0] || skip_components(&path, folder) ? path : NULL;
}

size_t hub_parent_length(const char *path)
{
	const char *slash = strrchr(path, '/');

	return slash ? (size_t)(slash - path) : 0;
}

bool hub_is_commit(const char *text)
{
	return strspn(text, "0123456789abcdef") == HUB_COMMIT_LEN &&
	       !text[HUB_COMMIT_LEN];
}

static json_t *load_bounded(const char *json)
{
	return strlen(json) > MAX_JSON_BYTES ? NULL : json_loads(json, 0, NULL);
}

static const char *string_of(const json_t *object, const char *key)
{
	const char *value = json_string_value(json_object_get(object, key));

	return value ? value : "";
}

bool hub_revision_parse(struct hub_revision *r, const char *json)
{
	json_t *info = load_bounded(json);
	const json_t *gated = json_object_get(info, "gated");
	const bool ok = hub_is_commit(string_of(info, "sha"));

	if (ok)
		memcpy(r->commit, string_of(info, "sha"), sizeof(r->commit));
	r->mtime_s = iso_time_parse(string_of(info, "lastModified"));
	if (r->mtime_s < 0 || r->mtime_s > UINT32_MAX)
		r->mtime_s = 0;
	r->gated = json_is_true(gated) || json_is_string(gated);
	json_decref(info);
	return ok;
}

void hub_page_add(struct text *page, const struct hub_entry *e)
{
	text_addn(page, &e->size, sizeof(e->size));
	text_addn(page, e->name, strlen(e->name) + 1);
	text_addn(page, e->oid, strlen(e->oid) + 1);
}

static bool page_add(struct text *page, const json_t *entry, const char *folder,
		     bool recursive)
{
	const json_t *given = json_object_get(entry, "size");
	struct hub_entry e = {
		.name = hub_path_below(string_of(entry, "path"), folder),
		.size = json_integer_value(given),
		.oid = string_of(entry, "oid"),
	};

	if (!e.name || !e.name[0] ||
	    (strchr(e.name, '/') && !(recursive && is_relative_path(e.name))))
		return false;
	if (strcmp(string_of(entry, "type"), "directory") == 0)
		e.size = -1;
	else if (!json_is_integer(given) || e.size < 0)
		return false;
	/* In Git, the hash 0 stands for no object. */
	if (e.size < 0 || !hub_is_commit(e.oid) || !e.oid[strspn(e.oid, "0")])
		e.oid = "";
	hub_page_add(page, &e);
	return true;
}

bool hub_page_parse(struct text *page, const char *json, const char *folder,
		    bool recursive)
{
	json_t *entries = load_bounded(json);
	bool ok = json_is_array(entries);

	for (size_t i = 0; ok && i < json_array_size(entries); i++)
		ok = page_add(page, json_array_get(entries, i), folder,
			      recursive);
	json_decref(entries);
	return ok;
}

bool hub_page_next(const struct text *page, size_t *at, struct hub_entry *e)
{
	if (*at + sizeof(e->size) >= page->len)
		return false;
	memcpy(&e->size, page->at + *at, sizeof(e->size));
	e->name = page->at + *at + sizeof(e->size);
	*at += sizeof(e->size) + strlen(e->name) + 1;
	if (*at >= page->len)
		return false;
	e->oid = page->at + *at;
	*at += strlen(e->oid) + 1;
	return true;
}

static bool has_word(const char *text, size_t len, const char *word)
{
	return memmem(text, len, word, strlen(word)) != NULL;
}

void hub_link_parse(struct text *next, const char *header, const char *url)
{
	const char *end = header, *start;
	char *link;

	do {
		start = strchr(end, '<');
		end = start ? strchr(start, '>') : NULL;
		if (!end)
			return;
	} while (!has_word(end, strcspn(end, "<"), "next"));
	link = mem_strn(start + 1, (size_t)(end - start - 1));
	text_clear(next);
	if (url_same_origin(link, url)) {
		text_add(next, link);
	} else { /* A mirror may pass on the Hub's link.  Use its cursor. */
		text_addn(next, url, strcspn(url, "?"));
		text_add(next, link + strcspn(link, "?"));
	}
	free(link);
}

static int64_t parameter_of(const char *item, char name)
{
	for (; *item && *item != ','; item++)
		if (strchr("; ", *item) && item[1] == name && item[2] == '=')
			return strtoll(item + 3, NULL, 10);
	return -1;
}

/* Each item has the remaining requests `r`, and the seconds `t` to a reset. */
int64_t hub_rate_limit_parse(const char *header)
{
	int64_t wait_s = -1;

	for (const char *at = header; *at; at += *at == ',') {
		if (parameter_of(at, 'r') <= 0 &&
		    parameter_of(at, 't') > wait_s)
			wait_s = parameter_of(at, 't');
		at += strcspn(at, ",");
	}
	return wait_s;
}
