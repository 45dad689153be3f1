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
#include <sys/stat.h>

#include "api/webhdfs/operations.h"
#include "client/names/walk.h"
#include "client/names/walk_check.h"

struct summary_walk {
	void (*respond)(struct api_request *req, const struct summary_walk *w);
	struct walk tree;
	struct walk_check check;
	json_int_t files, directories, bytes;
};

static struct summary_walk *walk_of(struct api_request *req)
{
	return webhdfs_state(req, sizeof(struct summary_walk));
}

static void walk_count(struct summary_walk *w, const struct attr *attr)
{
	w->directories += S_ISDIR(attr->mode);
	w->files += !S_ISDIR(attr->mode);
	w->bytes += S_ISREG(attr->mode) ? (json_int_t)attr->length : 0;
}

static void walk_fail(struct api_request *req, int code)
{
	struct summary_walk *w = walk_of(req);

	walk_check_close(&w->check);
	webhdfs_fail(req, code);
	walk_close(&w->tree);
}

static void walk_continue(struct api_request *req);

static void on_page(struct api_request *req, int code,
		    const struct list_reply *page)
{
	struct summary_walk *w = walk_of(req);
	const struct dirent *e;

	/* Skip a directory that was removed in the meantime. */
	if (code && code != -ENOENT && code != -ESTALE) {
		walk_fail(req, code);
		return;
	}
	if (!code) {
		walk_check_page(&w->check, page);
		walk_page(&w->tree, page);
	}
	for (size_t i = 0; !code && i < page->entries.n; i++) {
		e = &page->entries.at[i];
		walk_count(w, &e->attr);
		walk_add(&w->tree, e);
	}
	walk_next(&w->tree);
	walk_continue(req);
}

static void on_readable(struct api_request *req, int code)
{
	const struct walk_item *dir = walk_of(req)->tree.at;

	if (code)
		walk_fail(req, code);
	else
		files_list(req, dir->attr, dir->after ? dir->after : "", 1000,
			   on_page);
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

	if (walk_check_next(&w->check, !w->tree.at, &op)) {
		api_request_run(req, op, on_renames);
	} else if (w->tree.at) {
		files_check(req, w->tree.at->attr, w->tree.at->path,
			    R_OK | X_OK, on_readable);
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
	struct summary_walk *w = walk_of(req);

	if (!webhdfs_is_found(req, code))
		return;
	walk_count(w, &found->attr);
	w->tree = (struct walk){ .by_page = true, .keeps_attrs = true };
	if (S_ISDIR(found->attr.mode))
		walk_open(&w->tree, found->path, &found->attr);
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
