/*
 * The state of a directory's move or removal that goes file by file.  Private
 * to tree.c, which explains it, and tree_checks.c.
 */
#pragma once

#include "base/limit.h"
#include "base/map.h"
#include "core/namespace/persist/tags.h"
#include "worker/persist/execution.h"

enum { PAGE = 1000 }; /* paths per request, and per journal record */

/* The waves of a move.  Later ones are more likely to contain markers. */
enum { WAVE_LARGE, WAVE_NUMBERED, WAVE_SMALL, WAVE_HIDDEN, WAVES };

/* A file or directory found by a listing. */
struct found_entry {
	struct list link;
	struct ufs_stat stat;
	char *from, *to;
	unsigned depth, wave;
	char *token; /* continues the listing of a directory, or NULL */
	bool has_entries;
	bool copied;
	bool renamed;  /* so the original is gone */
	bool collided; /* `to` has become a conflict name. */
	struct ufs_version was, version;
};

enum tree_phase {
	TREE_LISTS,
	TREE_ASKS, /* which files of the page the leader knows */
	TREE_COPIES,
	TREE_REPORTS,
	TREE_REMOVES,
	TREE_REMOVES_SINGLY, /* after the storage has refused a batch */
	TREE_MAKES_DIRS,
	TREE_REMOVES_DIRS,
};

struct tree_operation {
	struct execution *exec;
	bool moves;
	bool checks;       /* It has an implied condition. */
	bool has_reported; /* a file of a move */
	enum tree_phase phase;
	unsigned passes;
	bool found_files, has_missed; /* in this pass; the latter by a copy */

	struct list unlisted;     /* directories still to list */
	struct list dirs;         /* listed directories, by ascending depth */
	struct list files[WAVES]; /* files that are not in a page yet */
	size_t n_files[WAVES];
	struct found_entry *page[PAGE];
	const char *paths[PAGE]; /* of the directories being removed */
	size_t n_page, begun;

	unsigned requests;   /* in flight */
	struct limit window; /* for the copies */
	struct cluster_call report;
	struct err err;       /* the first failure */
	struct err unremoved; /* of a move that goes on with its copies */
	struct err uncopied;  /* The other copies of its page still count. */
	struct map spared;    /* by hash: the files that puts will replace */
	/* The first refusal.  For ERR_CONFLICT, the message is a path. */
	struct err refusal;
	/* By hash of a path: this tree if the entry stays, `exec` if only a
	 * file there does. */
	struct map refused;
};

struct tree_request {
	struct storage_call op;
	struct tree_operation *tree;
	struct found_entry *entry;
	uint64_t sent_ms;
	/* For a removal of files. */
	struct target *targets;
	struct persist_op_condition *conditions;
	size_t n_targets;
};

static inline uint64_t path_hash(const char *path)
{
	return XXH3_64bits(path, strlen(path));
}

/* tree.c */

void tree_entry_free(struct found_entry *e);
/* tree_request_end() frees the request, and advances the operation. */
struct tree_request *tree_request_new(struct tree_operation *t,
				      struct found_entry *e);
void tree_request_end(struct storage_call *op, int code);
void tree_fail(struct tree_operation *t, int code, const struct err *err);
void tree_advance(struct tree_operation *t);

/* tree_checks.c */

/* Sends the files of the page to the leader in TREE_ASKS, and their copies in
 * TREE_REPORTS. */
void tree_report_page(struct tree_operation *t);
/* Deletes the files of the page from `first` on, and before `end`, except those
 * that have changed since they were listed or copied. */
void tree_remove_files(struct tree_operation *t, size_t first, size_t end);
/* Whether this entry of the page is to be deleted. */
bool tree_deletes(const struct tree_operation *t, const struct found_entry *e);
