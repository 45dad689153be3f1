/*
 * The cluster of the write-back simulations: a master, hosts that may vanish
 * with their disks, and a fake storage that is mounted writable at /data.
 *
 * All paths are relative to the mount, and so equal to those in the storage.
 */
#pragma once

#include "client/write/writer.h"
#include "sim/sim.h"

#define HANG_MS 600000

/* Returned by value, so that a path can be built inside an expression. */
struct text {
	char s[128];
};

struct text text_of(const char *fmt, ...) ATTR_PRINTF(1, 2);

/* site_host.c: a worker and a client.  Each call runs the clock until it
 * has completed, and fails the simulation on an error. */

#define HOST_JOBS 2

struct host {
	struct sim_worker worker; /* the caller sets its first fields */
	uint64_t leader_wait_ms;  /* and this one */
	struct loop *loop;
	struct client *client; /* the one of `clients` that makes the calls */
	struct client *clients[HOST_JOBS];
};

void host_start(struct host *h);
/* Ends both processes at once, and deletes the disk. */
void host_vanish(struct host *h);

/* Returns the call's code, and copies `size` bytes of its reply. */
int host_call(struct host *h, struct client_operation operation, void *reply,
	      size_t size);
/* Creates the file and its parents, or truncates it. */
struct writer *host_open(struct host *h, const char *path,
			 enum write_type type);
/* Appends and commits. */
void host_append(struct host *h, struct writer *w, void *bytes, size_t len,
		 bool background);
void host_save(struct host *h, const char *path, void *bytes, size_t len);
/* Returns the number of bytes read, or -ENOENT. */
ssize_t host_load(struct host *h, const char *path, void *bytes, size_t len);
void host_rename(struct host *h, const char *from, const char *to);
void host_link(struct host *h, const char *from, const char *to);
void host_symlink(struct host *h, const char *target, const char *path);
/* The entry need not exist. */
void host_remove(struct host *h, const char *path, enum remove_what what);

/* step_invariants.c: when a step was last publishing, with an upload that could
 * not be staged before because the step first changes its key. */
extern uint64_t contested_ms;

/* site.c */

/* After this time, the master knows that a silent worker is gone. */
#define DETECTION_MS 30000
/* A restarted master waits so much longer before it gives up files. */
#define RESTART_GRACE_MS 120000
#define HOSTS_MAX        4

struct site {
	/* Set by the caller. */
	unsigned n_hosts, replicas;
	bool recovers;   /* The mount recovers from losses automatically. */
	bool one_writer; /* All hosts count as one, as under `acached run`. */
	struct fake_ufs_observer observer;
	/* If this is set, workers have a cache of that size, and may spill. */
	uint64_t capacity;
	uint64_t leader_wait_ms; /* of the clients */
	/* The storage is a file system.  If not set, it is chosen at random. */
	bool has_directories;

	struct loop *near;
	struct sim_net *net;
	uint8_t key[32];
	struct fake_ufs *storage;
	struct sim_master master;
	struct host hosts[HOSTS_MAX];
	unsigned last_host;
};

void site_start(struct site *s, uint64_t seed);
/* Each job has its own client on each host, and so its own writers. */
void hosts_select_job(struct host *hosts, unsigned n, unsigned job);
void site_stop(struct site *s);
/* Like a new leader, the master then knows only what is in the journal. */
void site_restart_master(struct site *s);
/* A random host vanishes.  Another one starts when that is known. */
void site_replace_host(struct site *s);
