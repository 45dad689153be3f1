/* Lists directories for commands, page by page, and walks what lies below. */

#pragma once

#include "cli/cli.h"
#include "client/names/walk.h"
#include "client/names/walk_check.h"

/* `e` is valid during the call; 0 to go on. */
typedef int (*list_entry_fn)(void *arg, const struct dirent *e);

/* Every entry of the directory `path`, in the master's order.  -ENOTDIR for a
 * file. */
int list_directory(struct cli *cli, const char *path,
		   enum client_entries entries, list_entry_fn fn, void *arg);

/* Lists the walk's current directory, and adds its entries to the walk. `check`
 * may be NULL. */
int list_tree_directory(struct cli *cli, struct walk *tree,
			struct walk_check *check, enum client_entries entries);
/* Ends such a walk of `path`, whose result is `rv`, and closes `check`. Returns
 * `rv` or an error.  If renames have made the walk wrong, it reports that and
 * returns CLI_PARTLY. */
int list_tree_end(struct cli *cli, struct walk_check *check, const char *path,
		  int rv);

/* Like list_directory(), for one file, or for the directory itself. */
int list_self(struct cli *cli, const char *path, bool refresh, list_entry_fn fn,
	      void *arg);

/* "/a" and "b": "/a/b"; to be freed. */
char *list_join(const char *dir, const schema_bytes *name);

/* `path` is that of the entry. */
typedef int (*list_visit_fn)(void *arg, const struct dirent *e,
			     const char *path);
/* As strcmp(), of two entries of one directory. */
typedef int (*list_compare_fn)(const struct dirent *a, const struct dirent *b);

/*
 * A walk: the entries of a directory, then, if `recursive`, those of each
 * directory in it, in the same order.  A file is visited itself.
 */
struct list_walk {
	struct cli *cli;
	bool refresh, recursive;
	bool known; /* never list the storage */
	bool with_rules;
	bool backwards;          /* the order that `compare` gives */
	list_compare_fn compare; /* NULL: the master's order */
	list_visit_fn visit;
	void *arg;

	/* Of the entry that is being visited, if `with_rules`. */
	struct rules rules;
	/* Likewise, as in struct stat_reply, unless `compare` is set. */
	uint64_t partly_cached;

	/* private */
	const char *dir;
	struct walk_check check;
	struct walk tree;
	struct list_item *items; /* to be sorted */
	size_t n_items, room;
};

/* CLI_PARTLY: entries were left out, which has been reported. */
int list_walk(struct list_walk *w, const char *path);

/* Visits only that file or directory itself. */
int list_walk_self(struct list_walk *w, const char *path);

/* The subdirectory `dir` has failed with `code`.  If that concerns only it,
 * this reports the failure and returns CLI_PARTLY.  Otherwise it returns
 * `code`. */
int list_leave_out(struct cli *cli, const char *dir, int code);

/* By the bytes of the names. */
int list_compare_names(const struct dirent *a, const struct dirent *b);
