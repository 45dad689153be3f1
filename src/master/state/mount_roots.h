/*
 * Keeps the record of each file:// mount's root (ufs/local/local_root.h) in the
 * journal, in an option that older releases accept (own_option_for_root()).
 *
 * A new mount gets the record from its check, and keeps it when its options
 * change.  The leader renews the record if its driver has another one: for the
 * mount of an older release, or after a file system was mounted at the root.
 */
#pragma once

#include "master/state/term.h"

/* Returns the record that the mount at `path` keeps through a request with this
 * URI and these options.  With ROOT_OPTION, that is only its first image, since
 * cached files have its versions.  It is valid until the namespace changes. */
schema_str mount_root_kept(const struct term *t, schema_str path,
			   schema_str uri, schema_mount_option_array options);

/* Replaces ROOT_OPTION in r->options by the record of `checked`, which may be
 * NULL, or else by the one that is kept.  The caller frees the result after it
 * has submitted `r`. */
void *mount_root_attach(const struct term *t, const struct storage *checked,
			struct mount_record *r);

/* Journals a record that has changed.  Call it regularly. */
void mount_roots_renew(struct term *t);
