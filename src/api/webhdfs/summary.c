/*
 * The WebHDFS operations GETCONTENTSUMMARY and GETQUOTAUSAGE, which count the
 * files, directories and bytes in a subtree.
 *
 * The traversal is depth-first, and keeps only the subdirectories of one
 * listing page per level.  Symbolic links are not followed.
 *
 * If renames may have made the totals wrong, the client is told to retry.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "api/webhdfs/operations.h"
#include "client/walk_check.h"

/* A directory whose listing has not started or is not finished. */
struct pending_directory {
	struct pending_directory *next;
	struct attr attr;
	char *path, *after;
};

struct summary_walk {
	void (*respond)(struct api_request *req, const struct summary_walk *w);
	struct pending_directory *stack;
	struct walk_check check;
	json_int_t files, directories, bytes;
};

static struct summary_walk *walk_of(struct api_request *req)
{
	return webhdfs_state(req, sizeof(struct summary_walk));
}

static void walk_push(struct summary_walk *w, const struct attr *attr,
		      char *path, char *after)
{
	struct pending_directory *p = mem_alloc(sizeof(*p));

	p->next = w->stack;
	p->attr = *attr;
	p->attr.version = p->attr.target = (schema_bytes){ 0 };
	p->path = path;
	p->after = after;
	w->stack = p;
}

/* Frees `p` and returns its successor. */
static struct pending_directory *pending_free(struct pending_directory *p)
{
	struct pending_directory *next = p->next;

	free(p->path);
	free(p->after);
	free(p);
	return next;
}

static void walk_count(struct summary_walk *w, const struct attr *attr,
		       const char *directory, schema_bytes name)
{
	if (!S_ISDIR(attr->mode)) {
		w->files++;
		w->bytes += S_ISREG(attr->mode) ? (json_int_t)attr->length : 0;
		return;
	}
	w->directories++;
	walk_push(w, attr,
		  mem_printf("%s%s%.*s", directory,
			     name.len && directory[1] ? "/" : "", (int)name.len,
			     (const char *)name.ptr),
		  mem_str(""));
}

static void walk_fail(struct api_request *req, int code)
{
	struct summary_walk *w = walk_of(req);

	walk_check_close(&w->check);
	webhdfs_fail(req, code);
	while (w->stack)
		w->stack = pending_free(w->stack);
}

static void walk_continue(struct api_request *req);

static void on_page(struct api_request *req, int code,
		    const struct list_reply *page)
{
	struct summary_walk *w = walk_of(req);
	struct pending_directory *dir = w->stack;
	const struct dirent *e;

	/* Skip a directory that was removed in the meantime. */
	if (code && code != -ENOENT && code != -ESTALE) {
		walk_fail(req, code);
		return;
	}
	w->stack = dir->next;
	if (!code)
		walk_check_page(&w->check, page);
	if (!code && page->more) {
		e = &page->entries.at[page->entries.n - 1];
		walk_push(w, &dir->attr, mem_str(dir->path),
			  mem_strn(e->name.ptr, e->name.len));
	}
	for (size_t i = 0; !code && i < page->entries.n; i++) {
		e = &page->entries.at[i];
		walk_count(w, &e->attr, dir->path, e->name);
	}
	pending_free(dir);
	walk_continue(req);
}

static void on_readable(struct api_request *req, int code)
{
	const struct pending_directory *dir = walk_of(req)->stack;

	if (code)
		walk_fail(req, code);
	else
		files_list(req, &dir->attr, dir->after, 1000, on_page);
}

static void on_renames(struct api_request *req, int code, const void *reply)
{
	code = walk_check_reply(&walk_of(req)->check, code, reply);
	if (code)
		walk_fail(req, code);
	else
		walk_continue(req);
}

static void walk_continue(struct api_request *req)
{
	struct summary_walk *w = walk_of(req);
	struct client_operation op;

	if (walk_check_next(&w->check, !w->stack, &op)) {
		api_request_run(req, op, on_renames);
	} else if (w->stack) {
		files_check(req, &w->stack->attr, w->stack->path, R_OK | X_OK,
			    on_readable);
	} else if (w->check.has_gap || walk_check_wrong(&w->check)) {
		walk_fail(req, err_set(&req->err, -EAGAIN,
				       "entries may have been renamed while "
				       "they were counted: try again"));
	} else {
		walk_check_close(&w->check);
		w->respond(req, w);
	}
}

static void on_found(struct api_request *req, int code,
		     const struct files_found *found)
{
	if (!webhdfs_is_found(req, code))
		return;
	walk_count(walk_of(req), &found->attr, found->path,
		   (schema_bytes){ "", 0 });
	walk_continue(req);
}

static void respond_summary(struct api_request *req,
			    const struct summary_walk *w)
{
	webhdfs_json(req, "ContentSummary",
		     json_pack("{sI ss sI sI si si si si si sI si s{}}",
			       "directoryCount", w->directories, "ecPolicy",
			       w->directories ? "" : "Replicated", "fileCount",
			       w->files, "length", w->bytes, "quota", -1,
			       "snapshotDirectoryCount", 0, "snapshotFileCount",
			       0, "snapshotLength", 0, "snapshotSpaceConsumed",
			       0, "spaceConsumed", w->bytes, "spaceQuota", -1,
			       "typeQuota"));
}

static void respond_usage(struct api_request *req, const struct summary_walk *w)
{
	webhdfs_json(req, "QuotaUsage",
		     json_pack("{sI si sI si s{}}", "fileAndDirectoryCount",
			       w->files + w->directories, "quota", -1,
			       "spaceConsumed", w->bytes, "spaceQuota", -1,
			       "typeQuota"));
}

void webhdfs_getcontentsummary(struct api_request *req)
{
	walk_of(req)->respond = respond_summary;
	files_find(req, &(struct files_query){ .path = req->path }, on_found);
}

void webhdfs_getquotausage(struct api_request *req)
{
	walk_of(req)->respond = respond_usage;
	files_find(req, &(struct files_query){ .path = req->path }, on_found);
}
