/*
 * Writes libraft's metadata and snapshot files for a log that starts at a
 * restored checkpoint.
 */

#include "master/journal/raft_restore.h"

#include <endian.h>
#include <stdio.h>
#include <string.h>

#include "master/journal/raft_files.h"
#include "master/journal/raft_format.h"
#include "runtime/system/io.h"

#define CONFIGURATION_FORMAT 1
#define TERM                 1
/* Ms since 1970; only distinguishes snapshots of the same index. */
#define TIME 1

/* An encoded configuration with one member.  Its address is never used, so the
 * member's id stands in for it. */
struct encoded_configuration {
	uint8_t format;
	uint64_t n; /* members */
	uint64_t id;
	char address[17];
	uint8_t role;
	uint8_t pad[5]; /* to a multiple of 8 */
} __attribute__((packed));

struct snapshot_meta {
	uint64_t format;
	uint64_t crc; /* of the fields below */
	uint64_t index, len;
	struct encoded_configuration conf;
} __attribute__((packed));

static_assert(sizeof(struct encoded_configuration) % 8 == 0,
	      "required by libraft");

static int make_snapshot(int dir, raft_id member, uint64_t index)
{
	const struct raft_marker marker = raft_marker(index);
	struct snapshot_meta m = {
		.format = htole64(RAFT_FILES_FORMAT),
		.index = htole64(index),
		.len = htole64(sizeof(m.conf)),
		.conf = { .format = CONFIGURATION_FORMAT,
			  .n = htole64(1),
			  .id = htole64(member),
			  .role = RAFT_VOTER },
	};
	char name[80];
	int n, rv;

	snprintf(m.conf.address, sizeof(m.conf.address), "%016llx", member);
	m.crc = htole64(raft_crc(
		&m.index, sizeof(m) - offsetof(struct snapshot_meta, index)));
	n = snprintf(name, sizeof(name), "snapshot-%d-%llu-%d", TERM,
		     (unsigned long long)index, TIME);
	rv = io_make_file(dir, name, &marker, sizeof(marker));
	snprintf(name + n, sizeof(name) - (size_t)n, ".meta");
	return rv ? rv : io_make_file(dir, name, &m, sizeof(m));
}

int raft_restore_files(int dir, raft_id member, uint64_t index)
{
	/* Format, version, term, and no vote. */
	const uint64_t metadata[4] = { htole64(RAFT_FILES_FORMAT), htole64(1),
				       htole64(TERM), 0 };
	int rv = io_make_file(dir, "metadata1", metadata, sizeof(metadata));

	return rv ? rv : make_snapshot(dir, member, index);
}
