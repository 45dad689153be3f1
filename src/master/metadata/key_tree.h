/*
 * The keys of a recursive listing, presented as directories.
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

/* The time that core/namespace/tree/dir_time.c would give the directory of
 * these keys, or 0 if they do not determine it.  Unless they are `all` its
 * keys, they are the first ones. */
uint64_t key_tree_time(const struct key_tree *t, bool all);

/* Whether the keys lie in more than one subdirectory. */
bool key_tree_has_subdirs(const struct key_tree *t);

/* Lists the directory `prefix`, which is empty or ends in a slash, from a
 * complete listing.  The page is the caller's, and points into the tree.
 * Returns false if the directory has no keys, or needs a direct listing. */
bool key_tree_list(const struct key_tree *t, const struct storage *s,
		   const char *prefix, struct storage_page *out) MUST_CHECK;
