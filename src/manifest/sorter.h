/*
 * Turns a listing of any size and order into a manifest, in bounded memory.
 * Entries that do not fit go to unlinked temporary files, which need about as
 * much space as the manifest.  The functions block.
 *
 * The result does not depend on the order of the listing:
 * - Missing parents, including the root, become directories without an owner.
 * - A file hides a directory of the same name and everything below it, as on a
 *   mount of an object store.
 * - Of two files with one path, the newer one is kept.
 * - Modes lose their setuid, setgid and sticky bits.  Directories keep only
 *   their mode, owners and time.
 */

#pragma once

#include "manifest/manifest.h"

struct manifest_sorter_options {
	const char *directory; /* NULL: $TMPDIR, or else /var/tmp */
	size_t memory;         /* bytes; 0: 96 MiB */

	void *arg; /* for the callbacks */
	manifest_write_fn write;
	/* Reports an entry that is left out: it is hidden, has an invalid path,
	 * or is a special file.  May be NULL. */
	void (*skipped)(void *arg, const char *path, const char *reason);
	/* Called every few thousand entries by manifest_sorter_finish().  A
	 * result other than 0 ends that function.  May be NULL. */
	int (*progress)(void *arg, unsigned percent);
};

struct manifest_sorter *manifest_sorter_new(
	const struct manifest_sorter_options *options);
void manifest_sorter_free(struct manifest_sorter *s);

/* Copies the entry.  The path of a directory may end in a slash.  After any
 * failure, the sorter can only be freed. */
int manifest_sorter_add(struct manifest_sorter *s,
			const struct manifest_entry *e,
			struct err *err) MUST_CHECK;

/* The same for a directory that keeps its time only if it is empty. */
int manifest_sorter_add_marker(struct manifest_sorter *s,
			       const struct manifest_entry *e,
			       struct err *err) MUST_CHECK;

/* Writes the whole manifest. */
int manifest_sorter_finish(struct manifest_sorter *s, const char *uri,
			   struct manifest_info *info,
			   struct err *err) MUST_CHECK;
