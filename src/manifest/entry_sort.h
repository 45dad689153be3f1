/* An external merge sort of valid manifest entries.  Private to this folder. */

#pragma once

#include "manifest/manifest.h"

typedef int (*entry_order_fn)(const struct manifest_entry *a,
			      const struct manifest_entry *b);
typedef int (*entry_take_fn)(void *arg, const struct manifest_entry *e,
			     struct err *err);

/* It creates a file in `directory` only if the entries exceed `memory` bytes.
 * `directory` must outlive the sort. */
struct entry_sort *entry_sort_new(entry_order_fn order, const char *directory,
				  size_t memory);
void entry_sort_free(struct entry_sort *s);

int entry_sort_add(struct entry_sort *s, const struct manifest_entry *e,
		   struct err *err) MUST_CHECK;

/* Passes all entries to `take` in order, until that fails.  Call it once. */
int entry_sort_drain(struct entry_sort *s, entry_take_fn take, void *arg,
		     struct err *err) MUST_CHECK;
