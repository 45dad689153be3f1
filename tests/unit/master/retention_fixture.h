/*
 * A test cluster on the simulated network: a master, workers with real stores,
 * and a writable bucket mounted at /data.  Workers are numbered from 1, like
 * their ids. The test makes the writer's calls itself, so it chooses the
 * workers of each draft.
 */
#pragma once

#include "lib/test.h"
#undef fail /* the simulation has one of its own */

#include "core/namespace/persist/persist_ops.h"
#include "lib/sim.h"
#include "lib/worker_drafts.h"
#include "sim/sim.h"

#define KIB      UINT64_C(1024)
#define MIB      (KIB * KIB)
#define ON(n)    (1u << (n)) /* worker n in a bit mask */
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

/* One version of a file.  fake_ufs_bytes() generates its bytes from `content`.
 */
struct written {
	char path[64];
	uint64_t ino, id, draft, mark, length, content;
	unsigned on;
};

/* `durable` is the number of replicas; each worker has `capacity` bytes. */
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

/* Calls a worker, or the master if `worker` is 0, and returns the code.  Copies
 * `size` bytes of the reply to `reply`; pointers in it are invalid. */
int ask(unsigned worker, const struct rpc_method *method, const void *request,
	void *reply, size_t size);
struct origin next_origin(void);
struct path_at at_path(const char *path);

/* Creates the file if needed, and writes and syncs a draft on these workers. */
struct written draft_file(const char *path, uint64_t length, unsigned on);
/* Writes and syncs new content of the same length in the same draft. */
void draft_again(struct written *w);
void commit(struct written *w, enum write_type type);
void close_draft(const struct written *w);
/* Drafts, commits and closes. */
struct written write_file(const char *path, uint64_t length, unsigned on,
			  enum write_type type);
/* Puts an object into the bucket, and has the master look it up. */
struct written put_object(const char *name, uint64_t length);
void remove_path(const char *path, enum remove_what what);
void rename_path(const char *from, const char *to);
/* Waits until the path is persisted. */
void persist(const char *path);

struct stat_reply stat_of(const char *path);
/* The ON() mask of the workers that the namespace lists for its current
 * version. */
unsigned staged_on(const struct written *w);
/* The running workers that have its draft. */
unsigned drafted_on(const struct written *w);
/* Reads the whole version through a worker and verifies it.  Returns the code.
 */
int read_by(unsigned worker, const struct written *w);
bool bucket_has(const char *name, const struct written *w);

/* The worker restarts with an empty disk. */
void wipe_worker(unsigned worker);
void restart_master(void);
