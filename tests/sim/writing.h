/*
 * A deterministic simulation of the write path: a master, three workers, and
 * clients (authors) that write, rename and remove their own files and read the
 * files of all.
 *
 * It checks that every acknowledged change ends up in the namespace and in the
 * storage, that no reader gets data of another version, that no read fails
 * unless a fault is injected, and that no draft is left on a worker.
 */
#pragma once

#include "client/write/writer.h"
#include "sim/sim.h"

#define N_AUTHORS    3
#define AUTHOR_FILES 4 /* in use at a time */
#define NAMES_MAX    4096
#define FILE_MAX     (UINT64_C(3) << 20)

/* A file's content.  `bytes` is NULL if the file does not exist. */
struct content {
	uint8_t *bytes;
	uint64_t length;
};

struct name {
	char path[32];
	struct content is; /* as acknowledged */
	uint64_t ino, id;
	/* A change is in flight, or never got a reply.  In the latter case the
	 * name is not used again, and may have either content. */
	bool changing;
	struct content next;
};

struct author {
	struct writing *sim;
	unsigned number; /* from 1 */
	struct loop *loop;
	struct client *client;
	struct name *names[AUTHOR_FILES];

	/* The change in progress. */
	struct timer rest;
	struct name *name, *other;
	struct cluster_call call;
	struct writer *writer;
	struct writer_op op;
	struct content draft;
	unsigned edits, commits; /* still to be made */
	bool anew, changes;

	/* The file that it reads in parallel. */
	struct timer reading, naming;
	struct client_file file;
	struct content expected;
	struct client_open open;
	struct client_read read;
	bool reads;
};

struct writing {
	bool calm; /* no faults are injected */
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
/* Runs until the simulation is `stopping`, and then clears `changes` and
 * `reads`. */
void author_go(struct author *a);
void author_close(struct author *a);
