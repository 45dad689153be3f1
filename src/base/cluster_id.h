/*
 * The UUID of a cluster, which also shows where a restored cluster comes from.
 *
 * A new cluster has 16 random bytes.  One that is restored from a backup gets:
 *
 *	6 bytes   random
 *	4 bytes   a checksum of those and of the backup's UUID
 *	6 bytes   the last ones of the backup's UUID, which name its *family*
 *
 * So a process needs only two UUIDs to tell how the clusters are related.
 */
#pragma once

#include <stdint.h>
#include <string.h>

#include "base/crc32c.h"

enum { CLUSTER_ID_CHECK = 6, CLUSTER_ID_FAMILY = 10, CLUSTER_ID_LEN = 16 };

/* Turns a random `id` into that of a cluster restored from `origin`. */
static inline void cluster_id_derive(uint8_t id[CLUSTER_ID_LEN],
				     const uint8_t origin[CLUSTER_ID_LEN])
{
	uint32_t sum =
		crc32c(crc32c(0, id, CLUSTER_ID_CHECK), origin, CLUSTER_ID_LEN);

	for (int i = CLUSTER_ID_CHECK; i < CLUSTER_ID_FAMILY; i++, sum >>= 8)
		id[i] = (uint8_t)sum;
	memcpy(id + CLUSTER_ID_FAMILY, origin + CLUSTER_ID_FAMILY,
	       CLUSTER_ID_LEN - CLUSTER_ID_FAMILY);
}

static inline bool cluster_id_is_restored_from(
	const uint8_t id[CLUSTER_ID_LEN], const uint8_t origin[CLUSTER_ID_LEN])
{
	uint8_t derived[CLUSTER_ID_LEN];

	memcpy(derived, id, sizeof(derived));
	cluster_id_derive(derived, origin);
	return memcmp(derived, id, sizeof(derived)) == 0;
}

/* Whether any series of restores connects the two clusters. */
static inline bool cluster_id_same_family(const uint8_t a[CLUSTER_ID_LEN],
					  const uint8_t b[CLUSTER_ID_LEN])
{
	return memcmp(a + CLUSTER_ID_FAMILY, b + CLUSTER_ID_FAMILY,
		      CLUSTER_ID_LEN - CLUSTER_ID_FAMILY) == 0;
}
