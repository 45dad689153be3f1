/*
 * The calls by which the workers of a job use each other's pools
 * (worker/pools/pools.h).  Only workers may make them.  They fail with
 * -EOPNOTSUPP at a worker without a pool.
 */

#pragma once

/* Values of `pool` in WORKER_INFO.  For one process it only rises. */
enum worker_pool {
	WORKER_POOL_NONE,
	WORKER_POOL_NEW,  /* No other job has used the pool. */
	WORKER_POOL_USED, /* It may have files of other jobs. */
};

/* Lists the blocks of those keys whose first 32 bits are from `first` to
 * `last`.  Each byte of `subdirs` names a subdirectory of the pool.  The reply
 * covers the first `done` of them, which is at least one.  For `blocks`, see
 * store/pool/pool_list.h. */
#define POOL_LIST_REQUEST(F) F(u32, first) F(u32, last) F(bytes, subdirs)
#define POOL_LIST_REPLY(F)   F(u32, done) F(u64_array, blocks)

/* Asks which workers may have the block with this tag, best first.  `prefix` is
 * the first 32 bits of its key, and `epoch` that of the caller's set. */
#define POOL_FIND_REQUEST(F) F(u32, prefix) F(u32, tag) F(u64, epoch)
#define POOL_FIND_REPLY(F)   F(u32_array, workers)

/* Reads whole pages of an object of `size` bytes.  The reply's data is the
 * verified bytes at the start of the range, and then `tail` bytes at its end.
 */
#define POOL_READ_REQUEST(F) \
	F(u64, key_high)     \
	F(u64, key_low)      \
	F(u64, size) F(u64, offset) F(u32, len) F(u64, server_time)
#define POOL_READ_REPLY(F) F(u32, tail)
#define POOL_READ_MAX      (4 << 20)

#define POOL_WORKER_CALLS(C)                                 \
	C(95, pool_list, POOL_LIST_REQUEST, POOL_LIST_REPLY) \
	C(96, pool_find, POOL_FIND_REQUEST, POOL_FIND_REPLY) \
	C(97, pool_read, POOL_READ_REQUEST, POOL_READ_REPLY)
