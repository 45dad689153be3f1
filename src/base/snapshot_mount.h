/*
 * The URI and the options of a mounted snapshot.
 *
 * The URI is "snapshot://DIGEST".  The digest fixes all names and versions, so
 * the options only say where they are, and may change.
 */
#pragma once

#include <string.h>

#define SNAPSHOT_SCHEME "snapshot://"

/* Every other option belongs to acached or to the data's storage. */
#define SNAPSHOT_OPTIONS "snapshot."

/* The URI of the data's storage, and an optional directory below it. */
#define SNAPSHOT_STORAGE "snapshot.storage"
#define SNAPSHOT_PREFIX  "snapshot.prefix"
/* Optional: the path of a mount of that URI, whose options are used. */
#define SNAPSHOT_SOURCE "snapshot.source"
/* Optional, in octal: the bits of the umask that apply only to the root. */
#define SNAPSHOT_ROOT_UMASK "snapshot.root-umask"

/* The manifest's path in the cluster, and the path of the mount that has it.
 * For the --ufs of a job, they are the URIs of the manifest and its directory.
 * That storage gets the snapshot's options if the data has the same driver. */
#define SNAPSHOT_MANIFEST         "snapshot.manifest"
#define SNAPSHOT_MANIFEST_MOUNT   "snapshot.manifest-mount"
#define SNAPSHOT_MANIFEST_SIZE    "snapshot.manifest-size"
#define SNAPSHOT_MANIFEST_VERSION "snapshot.manifest-version"

/* The leader adds these for its driver: the URI of the manifest's mount, and a
 * prefix for each option of that mount. */
#define SNAPSHOT_MANIFEST_STORAGE "snapshot.manifest-storage"
#define SNAPSHOT_MANIFEST_OPTIONS "snapshot.manifest."

static inline bool uri_is_snapshot(const char *uri, size_t len)
{
	return len >= strlen(SNAPSHOT_SCHEME) &&
	       memcmp(uri, SNAPSHOT_SCHEME, strlen(SNAPSHOT_SCHEME)) == 0;
}

static inline bool option_is_of_snapshot(const char *key, size_t len)
{
	return len >= strlen(SNAPSHOT_OPTIONS) &&
	       memcmp(key, SNAPSHOT_OPTIONS, strlen(SNAPSHOT_OPTIONS)) == 0;
}
