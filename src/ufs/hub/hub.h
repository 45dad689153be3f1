/*
 * What the files of the Hugging Face Hub's driver share.
 *
 * A mount shows one commit, which the leader fixes (master/serve/mount_pin.h).
 * The version of a file is "COMMIT:SIZE", and a read asks for that commit.
 *
 * The mount of `acached run` moves to other commits between jobs.  Its versions
 * are "oid:OID:SIZE", so that unchanged files stay cached, and a read asks for
 * the mount's commit.  Snapshots always get the first form.
 */
#pragma once

#include "ufs/http/http_op.h"
#include "ufs/hub/hub_cache.h"
#include "ufs/hub/hub_parse.h"

/* An entry that hf.by-name adds.  Each regular file contains the commit. */
struct hub_extra {
	char *path;
	uint32_t type;
};

enum { HUB_HASH_SIZE = 33 };

/* The recursive listings of a mount (hub_tree.c). */
struct hub_trees {
	struct list by_use; /* the most recently used first */
	struct text last_folder;
	struct timer idle;
};

struct hub_mount {
	struct ufs ufs;
	struct http_storage http;
	struct hub_uri uri;
	char *name;    /* the URI */
	char *api_url; /* of the repository */
	char *web_url;
	char *authorization; /* or NULL */
	bool token_refused;
	int64_t refused_at_s; /* the last time, since 1970 */
	/* A hash of the endpoint and token, which begins each cache key. */
	char account[HUB_HASH_SIZE];
	bool pinned;
	struct hub_revision revision;
	char *listing_dir; /* or NULL */
	struct hub_trees trees;

	/* For hf.by-name; otherwise empty. */
	struct hub_extra *extras;
	size_t n_extras;
	char *cache_dir;    /* models--OWNER--NAME */
	char *snapshot_dir; /* has all folders, and a link to each file */
};

struct hub_op;
typedef void (*hub_step_fn)(struct hub_op *op);

struct hub_op {
	struct http_op http; /* `url` is always on the Hub */
	struct hub_mount *hub;
	struct hub_cache_user user;
	struct text key;    /* of http.url in the cache */
	struct text cached; /* a page, or the URL of a file's bytes */
	hub_step_fn resume; /* not NULL while user.task is awaited */
	ssize_t result;     /* for hub_op_answer_soon() */
	bool cancelled;

	/* A refused request is sent once more, the other way. */
	bool with_token, tried_both;

	/* A check reports a rate limit as -EAGAIN instead of waiting. */
	bool is_check;
	struct timer hold;
	unsigned n_limited; /* responses with 429 */
	uint64_t held_ms;

	/* The headers of the last response. */
	struct text next_url;
	char error_code[32], error_message[160];
	int64_t reset_s;
	bool other_commit;

	struct hub_revision revision; /* that it reads or has resolved */
	struct {
		char *dir; /* in the mount */
		const char
			*folder;  /* `dir`, or the one that its links lead to */
		bool is_first;    /* http.url is the folder's first page. */
		const char *name; /* to look up; NULL for a listing */
		unsigned pages;
	} list;
	struct {
		struct list link; /* among the waiters of a tree */
		struct hub_tree *fetching;
		size_t top_len; /* of its tree's path, within list.folder */
		unsigned pages_left;
		hub_step_fn done;
	} tree;
	struct {
		uint64_t size; /* of the file */
		size_t wanted, got;
		unsigned attempts;
	} read;
};

static inline struct hub_op *hub_op_of(struct http_call *c)
{
	return container_of(c, struct hub_op, http.call);
}

/* hub_op.c */

/* Writes a hash in hexadecimal. */
void hub_hash(char out[HUB_HASH_SIZE], const char *text);
struct hub_op *hub_op_new(struct ufs *u, const struct http_op_ops *ops,
			  struct ufs_req *req, ufs_done_fn done);
void hub_op_free(struct http_op *http);
/* Sets http.url and `key`. */
void hub_op_set_url(struct hub_op *op, const char *url);
/* The same, for the URL BASE/CALL/COMMIT/FOLDER/PATH. */
void hub_op_build_url(struct hub_op *op, const char *base, const char *call,
		      const char *path);
/* Looks up `key`, and fills `cached`.  After a wait it calls `again`. */
enum hub_cache_result hub_op_look_up(struct hub_op *op, hub_step_fn again);
/* For make(): sends the request to req.url once no rate limit holds it. */
void hub_op_send(struct hub_op *op);
/* Appends the listing of `folder` in the last response to `page`. */
bool hub_op_parse_page(const struct hub_op *op, const char *folder,
		       bool recursive, struct text *page);
/* Calls op->resume in a later task. */
void hub_op_wake(struct hub_op *op);
/* Whether the request goes to the endpoint, or to a Hub behind that mirror. */
bool hub_op_is_at_hub(const struct hub_op *op);
void hub_on_error(struct http_call *c);
/* Completes the request in a later task. */
void hub_op_answer_soon(struct hub_op *op, ssize_t result);
void hub_cancel(struct ufs *u, struct ufs_req *req);

/* hub_list.c */

void hub_add_extras(struct hub_mount *h);
bool hub_is_ref(const struct hub_mount *h, const char *path);
void hub_stat(struct ufs *u, struct ufs_req *req, ufs_done_fn done);
void hub_list(struct ufs *u, struct ufs_req *req, ufs_done_fn done);

/* hub_saved.c: work for the pool, with the task user.task */

/* Fills the empty `cached` with the page at http.url, if that is saved. */
ssize_t hub_saved_read(struct task *t);
ssize_t hub_saved_write(struct task *t);

/* hub_tree.c */

void hub_trees_init(struct hub_trees *all);
void hub_trees_close(struct hub_trees *all);
/* Calls `done`, perhaps at once, with the only page of list.folder in `cached`,
 * or with nothing there.  It may change http.url. */
void hub_tree_find(struct hub_op *op, hub_step_fn done);
/* Lets other requests continue the tree that `op` is fetching, if any. */
void hub_tree_release(struct hub_op *op);

/* hub_read.c */

/* The version has `oid`, unless that is empty. */
void hub_stat_file(struct ufs_stat *st, const struct hub_revision *r,
		   uint64_t size, const char *oid);
void hub_read(struct ufs *u, struct ufs_req *req, ufs_done_fn done);
