/*
 * What the files of the Hugging Face Hub's driver share.
 *
 * A mount shows one commit, which the leader fixes (master/serve/mount_pin.h).
 * The version of a file is "COMMIT:SIZE", and a read asks for that commit.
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

struct hub_mount {
	struct ufs ufs;
	struct http_storage http;
	struct hub_uri uri;
	char *name;    /* the URI */
	char *api_url; /* of the repository */
	char *web_url;
	char *authorization; /* or NULL */
	/* A hash of the endpoint and token, which begins each cache key. */
	char account[33];
	bool pinned;
	struct hub_revision revision;

	/* For hf.by-name; otherwise empty. */
	struct hub_extra *extras;
	size_t n_extras;
	char *cache_dir;    /* models--OWNER--NAME */
	char *snapshot_dir; /* has a link to each entry of the root */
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
		char *dir;        /* in the mount */
		struct text path; /* of `dir` in the repository */
		const char *name; /* to look up; NULL for a listing */
		unsigned pages;
	} list;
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
/* Whether the request goes to the Hub's origin. */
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

/* hub_read.c */

void hub_stat_file(struct ufs_stat *st, const struct hub_revision *r,
		   uint64_t size);
void hub_read(struct ufs *u, struct ufs_req *req, ufs_done_fn done);
