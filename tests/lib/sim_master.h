/*
 * A master as a simulated process: on a loop of its own, its raft log and
 * checkpoints on a simulated disk, its under-storage a fake one.
 *
 * The disk outlives it: start it again after stop or crash.
 */
#pragma once

#include "lib/old_format.h"
#include "lib/sim_net.h"
#include "lib/sim_raft.h"
#include "master/journal/arena.h"
#include "master/master.h"

#define SIM_MASTER_ADDRESS "unix:/master/sock"
#define SIM_MASTER_TCP     "master:1"

/* Where member `n` listens; static, of the last eight calls. */
const char *sim_address(unsigned n);

struct sim_master {
	/* the caller's: */
	struct sim_net *net;
	struct loop *near;  /* a loop on the clock to be used */
	const uint8_t *key; /* 32 bytes, or NULL */
	uint64_t block_size;
	uint64_t forget_workers_ms;
	unsigned durable;          /* replication.durable; 0: one */
	uint64_t checkpoint_bytes; /* 0: the default */
	uint64_t memory_limit;     /* of the namespace; 0: none */
	uint64_t memory_ceiling;   /* see memory_limit_init() */
	uint64_t clock_back_ms;    /* its wall clock is so much behind */
	unsigned timeout_scale;    /* 0: that of the test program */
	unsigned member; /* of several: 1, 2, ...; its address is sim_address()
			  */
	unsigned place;  /* it has moved to sim_address(place); 0: it has not */
	const char *const *seeds; /* see struct master_options */
	uint64_t id;              /* raft's; 0: `member` */
	bool joins;               /* it begins no cluster */
	const char *join[2];      /* and asks this one to take it; or none */
	bool syncs_new_mounts;    /* see struct master_options */
	unsigned torn;            /* writes under way that survive a crash */

	struct sim_disk *disk;
	struct loop *loop; /* NULL: it does not run */
	struct workpool *pool;
	struct arena arena;
	struct raft_io *io;
	struct master *master;
	char address[32];
	const char *listen[2];
	unsigned starts;
	bool ready, broken, stopping, stopped;
	int code;
	struct err err;
};

/* Sets what is not the caller's. */
void sim_master_init(struct sim_master *s);
void sim_master_close(struct sim_master *s); /* it does not run */

/* Begins; `ready` is set when it serves. */
void sim_master_start(struct sim_master *s);
/* In good order; runs the clock. */
void sim_master_stop(struct sim_master *s);
/* Only begins to stop: sim_master_stop() waits for the end. */
void sim_master_end(struct sim_master *s);
/* At once; then runs the clock until under-storage has answered, to free it. */
void sim_master_crash(struct sim_master *s);
