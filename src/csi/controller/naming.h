/*
 * The names and the marker of a provisioned volume.  Nothing here does I/O.
 *
 * A volume's ID is the path of its directory.  The directory has a *marker*, an
 * extended attribute that tells it from a directory that somebody else made.
 * Mountpoints neither show nor set that attribute.  IDs and markers outlive
 * releases, so their formats must not change.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "base/err.h"

#define VOLUME_MARKER_NAME "trusted.acached.volume"

enum {
	VOLUME_ID_MAX = 128, /* bytes, by the CSI specification */
	VOLUME_HASH_DIGITS = 32,
	VOLUME_PARENT_MAX = VOLUME_ID_MAX - 1 - VOLUME_HASH_DIGITS,
	VOLUME_PATH_SIZE = 256,
	VOLUME_MARKER_SIZE = 256,
};

/* Makes the ID of the volume `name` in the normalized path `parent`.  A name
 * that is too long, or has unusual characters, is shortened and gets a hash.
 * Fails with -EINVAL if `parent` is longer than VOLUME_PARENT_MAX. */
int volume_id_make(char id[VOLUME_PATH_SIZE], const char *parent,
		   const char *name, struct err *err) MUST_CHECK;
/* False for a string that volume_id_make() never returns. */
bool volume_id_is_valid(const char *id);

/* `request` is any text that identifies the name and the parameters. */
void volume_marker_make(char marker[VOLUME_MARKER_SIZE], const char *id,
			bool delete_data, const char *request);
/* Whether it is the marker of the volume `id`.  A renamed directory's is not.
 */
bool volume_marker_read(const char *marker, const char *id, bool *delete_data);

/* The path beside the volume's at which its directory is prepared.  Only equal
 * requests get the same one. */
void volume_temporary_path(char path[VOLUME_PATH_SIZE], const char *id,
			   const char *marker, uint64_t quota);
