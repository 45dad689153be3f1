/*
 * The simulation of writing: a master, three workers and clients that write,
 * rename and remove files of their own, and keep those of all open.
 *
 * It promises that what was acknowledged is there in the end, in the namespace
 * and in the storage; that no reader gets a byte of another version, nor an
 * error while nothing fails; and that no draft stays behind.
 */
#pragma once

#include "client/writer.h"
#include "sim/sim.h"

#define N_AUTHORS    3
#define AUTHOR_FILES 4 /* in use at a time */
#define NAMES_MAX    4096
#define FILE_MAX     (UINT64_C(3) << 20)

/* What a file has; `bytes` is NULL if there is none. */
struct content {
	uint8_t *bytes;
	uint64_t length;
};

struct name {
	char path[32];
	struct content is; /* as acknowledged */
	uint64_t ino, id;
	/* A change is under way, or was never answered: then the name is used
	 * no more, and may have either. */
	bool changing;
	struct content next;
};

struct author {
	struct writing *sim;
	unsigned number; /* from 1 */
	struct loop *loop;
	struct client *client;
	struct name *names[AUTHOR_FILES];

	/* What it changes, one thing at a time. */
	struct timer rest;
	struct name *name, *other;
	struct cluster_call call;
	struct writer *writer;
	struct writer_op op;
	struct content draft;
	unsigned edits, commits; /* that are left */
	bool anew, changes;

	/* What it has open beside that. */
	struct timer reading, naming;
	struct client_file file;
	struct content expected;
	struct client_open open;
	struct client_read read;
	bool reads;
};

struct writing {
	bool calm; /* nothing fails */
	bool stopping;
	struct loop *near;
	struct sim_net *net;
	uint8_t key[32];
	struct fake_ufs *storage;
	struct sim_master master;
	struct sim_worker workers[N_WORKERS];
	struct author authors[N_AUTHORS];
	struct name *names[NAMES_MAX];
	unsigned n_names;
	uint64_t commits, old_reads, failures;
};

/* author.c */

void author_start(struct author *a);
/* Until the simulation is `stopping`; then `changes` and `reads` end. */
void author_go(struct author *a);
void author_close(struct author *a);
