/*
 * A master, workers with real stores, and a bucket that takes writes at /data,
 * on the simulated net.  Workers are numbered from 1, as their ids are.  The
 * writer is played by hand, so that a test says which workers get a draft.
 */
#pragma once

#include "lib/test.h"
#undef fail /* the simulation has one of its own */

#include "core/namespace/persist_ops.h"
#include "lib/sim.h"
#include "sim/sim.h"
#include "worker/write/drafts.h"

#define KIB      UINT64_C(1024)
#define MIB      (KIB * KIB)
#define ON(n)    (1u << (n)) /* a worker in a set of them */
#define PROMPTLY 300         /* ms */

struct fixture {
	struct loop *loop;
	struct sim_net *net;
	struct fake_ufs *bucket;
	struct sim_master master;
	struct sim_worker workers[N_WORKERS + 1];
	struct rpc_identity me;
	struct rpc_client *to[N_WORKERS + 1]; /* the master is the first */
	uint64_t sequence, drafts;
};

extern struct fixture f;

/* One version of a file: fake_ufs_bytes() tells its bytes by `content`. */
struct written {
	char path[64];
	uint64_t ino, id, draft, mark, length, content;
	unsigned on;
};

/* `durable` copies; each worker has `capacity` bytes. */
void cluster_begin(unsigned durable, uint64_t capacity);
int teardown(void **state);
void run(uint64_t ms);
/* Runs until the condition holds, for `ms` at most. */
#define assert_within(ms, condition)                                \
	do {                                                        \
		for (uint64_t t_ = 0; t_ < (ms) && !(condition);) { \
			run(10);                                    \
			t_ += 10;                                   \
		}                                                   \
		assert_true(condition);                             \
	} while (0)

/* Any call, to the master if `worker` is 0: its code.  `size` bytes of the
 * answer are copied to `reply`; what they point to is gone. */
int ask(unsigned worker, const struct rpc_method *method, const void *request,
	void *reply, size_t size);
struct origin next_origin(void);
struct path_at at_path(const char *path);

/* Makes the file if it is not there, and seals new content on these workers. */
struct written draft_file(const char *path, uint64_t length, unsigned on);
/* Seals other content of that length in the same draft. */
void draft_again(struct written *w);
void commit(struct written *w, enum write_type type);
void close_draft(const struct written *w);
/* Drafts, commits and closes. */
struct written write_file(const char *path, uint64_t length, unsigned on,
			  enum write_type type);
/* An object that the bucket has, and the master knows. */
struct written put_object(const char *name, uint64_t length);
void remove_path(const char *path, enum remove_what what);
void rename_path(const char *from, const char *to);
/* Asks until the storage has it. */
void persist(const char *path);

struct stat_reply stat_of(const char *path);
/* The workers that the tree names for its present version, as by ON(). */
unsigned staged_on(const struct written *w);
/* The running workers that have its draft. */
unsigned drafted_on(const struct written *w);
/* Reads all of it by a worker, and compares it: 0, or the error. */
int read_by(unsigned worker, const struct written *w);
bool bucket_has(const char *name, const struct written *w);

/* The worker comes back with an empty disk. */
void wipe_worker(unsigned worker);
void restart_master(void);
