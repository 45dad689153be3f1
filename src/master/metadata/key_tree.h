/*
 * The keys of a complete recursive listing, presented as directories.
 *
 * The storage may have returned them in any order.  A directory is presented
 * only if a direct listing would skip none of its names, so the rules for such
 * names exist only in ufs/http/keys.h.
 */
#pragma once

#include "master/metadata/storage.h"

/* A zeroed struct is empty. */
struct key_tree {
	struct found *keys; /* named by their relative paths */
	size_t n;
	char **buffers;
	size_t n_buffers;
};

/* Takes the contents of the page, and leaves it empty. */
void key_tree_add(struct key_tree *t, struct storage_page *page);
/* Call after the last page. */
void key_tree_sort(struct key_tree *t);
void key_tree_close(struct key_tree *t);

/* Whether there are keys below `name`, and no file has that name. */
bool key_tree_has_directory(const struct key_tree *t, const char *name);

/* Lists the directory `prefix`, which is empty or ends in a slash.  The page is
 * the caller's, and points into the tree.  Returns false if the directory has
 * no keys, or needs a direct listing. */
bool key_tree_list(const struct key_tree *t, const struct storage *s,
		   const char *prefix, struct storage_page *out) MUST_CHECK;
