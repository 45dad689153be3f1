/*
 * Creates libraft's files for a master that is restored from a backup.
 *
 * The log starts at a checkpoint instead of at entry 1, as if all earlier
 * entries had been compacted.  It consists of the metadata file and a snapshot,
 * which is a marker that names the checkpoint.  A master that joins later
 * receives the checkpoint.
 *
 * The format is that of uv_snapshot.c, uv_metadata.c and configuration.c in
 * libraft 0.22.1.
 */
#pragma once

#include <raft.h>
#include <stdint.h>

/* Creates the files in the empty directory with the descriptor `dir`.  `member`
 * is the only member, and a voter.  Returns 0 or -errno.  The files are durable
 * once the caller has synced the directory. */
int raft_restore_files(int dir, raft_id member, uint64_t index);
