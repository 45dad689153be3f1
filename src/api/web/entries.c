/*
 * The document "files", and downloads.
 *
 * api/files decides whether the user may see an entry; what is cached of it and
 * which rules hold changes without any lease ending, so the master is asked for
 * these each time.
 *
 * The loop's thread.
 */

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "api/files/download.h"
#include "api/files/files.h"
#include "api/web/request.h"
#include "codec/text.h"
#include "show/entry.h"

#define PAGE_USUAL     100
#define PAGE_MOST      1000
#define DOWNLOAD_TRIES 3

static void put_name(json_t *o, const char *key, const char *name)
{
	json_object_set_new(o, key, text_json(name, strlen(name)));
}

/* Adds what `fs ls` tells to people only. */
static json_t *with_names(struct request *r, json_t *o, const struct attr *a,
			  const char *path)
{
	struct users *users = r->web->api->users;
	char mode[11];

	text_mode(mode, a->mode);
	put_name(o, "name", strrchr(path, '/') + 1);
	put_name(o, "owner", users_owner_name(users, a->uid));
	put_name(o, "group", users_group_name(users, a->gid));
	put_name(o, "permissions", mode);
	return o;
}

static bool is_own(const schema_bytes *name)
{
	const size_t len = strlen(FILES_OWN_PREFIX);

	return name->len >= len &&
	       memcmp(name->ptr, FILES_OWN_PREFIX, len) == 0;
}

static void on_page(struct visit *v, int code, const void *reply);

/* `after` is NULL for the first. */
static void ask_page(struct request *r, const char *after)
{
	const struct client_list list = { .id = r->directory,
					  .after_name = after,
					  .after = after != NULL,
					  .limit = (uint32_t)r->limit,
					  .rules = true };

	visit_run(&r->visit, client_list(&list), on_page);
}

/* The faces' own names are not told as "next" either, so a page that has no
 * others is passed over. */
static void on_page(struct visit *v, int code, const void *reply)
{
	const struct list_reply *page = reply;
	const struct rules none = { 0 };
	struct request *r = request_of(v);
	const struct dirent *e = NULL, *told = NULL;
	json_t *all;
	char *path;
	size_t i;

	if (code) {
		request_fail(r, code);
		return;
	}
	all = json_array();
	for (i = 0; i < page->entries.n; i++) {
		e = &page->entries.at[i];
		if (is_own(&e->name))
			continue;
		told = e;
		path = mem_printf("%s/%.*s", v->path[1] ? v->path : "",
				  (int)e->name.len, (const char *)e->name.ptr);
		json_array_append_new(
			all, with_names(r,
					dirent_json(e,
						    i < page->rules.n
							    ? &page->rules.at[i]
							    : &none,
						    path),
					&e->attr, path));
		free(path);
	}
	json_object_set_new(r->doc, "entries", all);
	if (e && !told && page->more && !visit_is_abandoned(v)) {
		path = mem_strn(e->name.ptr, e->name.len);
		ask_page(r, path);
		free(path);
		return;
	}
	json_object_set_new(r->doc, "next",
			    told && page->more ? TEXT_JSON(told->name)
					       : json_null());
	request_answer(r);
}

static void list_directory(struct visit *v, int code,
			   const struct files_found *found)
{
	struct request *r = request_of(v);
	const char *after = request_word(r, "after");

	if (code) {
		request_fail(r, code);
		return;
	}
	r->directory = found->attr.id;
	r->limit = PAGE_USUAL;
	if (!request_number(r, "limit", PAGE_MOST, &r->limit))
		return;
	json_object_set_new(r->doc, "after",
			    after ? text_json(after, strlen(after))
				  : json_null());
	json_object_set_new(r->doc, "limit", text_json_number(r->limit));
	ask_page(r, after);
}

static void on_stat(struct visit *v, int code, const void *reply)
{
	const struct search listing = { .path = v->path,
					.access = R_OK | X_OK };
	const struct stat_reply *stat = reply;
	struct request *r = request_of(v);

	if (code) {
		request_fail(r, code);
		return;
	}
	json_object_set_new(
		r->doc, "entry",
		with_names(r, stat_json(stat), &stat->attr, v->path));
	if (S_ISDIR(stat->attr.mode))
		files_find(v, &listing, list_directory);
	else
		request_answer(r);
}

static void on_found(struct visit *v, int code, const struct files_found *found)
{
	if (code) {
		request_fail(request_of(v), code);
		return;
	}
	v->path = found->path;
	visit_run(v, client_stat(found->path, false), on_stat);
}

void route_files(struct request *r)
{
	const char *path = request_word(r, "path");

	r->visit.path = path ? path : "/";
	files_find(&r->visit, &(struct search){ .path = r->visit.path },
		   on_found);
}

/* ---- downloads ---- */

/* Whatever the file has in it, a browser saves it and does not show it. */
static void on_begins(struct visit *v)
{
	const char *name = strrchr(v->path, '/') + 1;
	struct text encoded = { 0 };

	text_encode(&encoded, name, strlen(name), false);
	request_guard(request_of(v), true);
	visit_field(v, "Content-Disposition", "attachment; filename*=UTF-8''%s",
		    encoded.at);
	text_close(&encoded);
}

static void on_failed(struct visit *v, int code)
{
	struct request *r = request_of(v);

	if (code == -ESTALE && ++r->tries < DOWNLOAD_TRIES)
		route_download(r);
	else
		request_fail(r, code);
}

static void on_file(struct visit *v, int code, const struct files_found *found)
{
	if (!code && !S_ISREG(found->attr.mode))
		code = err_set(&v->err, -EISDIR, "%s is no file", found->path);
	if (code) {
		request_fail(request_of(v), code);
		return;
	}
	v->path = found->path;
	download_start(v, &(struct download){
				  .attr = &found->attr,
				  .len = found->attr.length,
				  .status = 200,
				  .type = "application/octet-stream",
				  .begins = on_begins,
				  .failed = on_failed,
			  });
}

void route_download(struct request *r)
{
	const struct search search = { .path = request_word(r, "path"),
				       .access = R_OK };

	r->visit.path = search.path;
	if (search.path)
		files_find(&r->visit, &search, on_file);
	else
		request_refuse(r, 400, "want a path");
}
