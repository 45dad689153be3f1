/*
 * The interface between the metadata load generator (load.c) and the systems
 * that it measures.
 *
 * Each client has its own connection and one operation in flight.  All clients
 * run in one thread, which leaves the other CPUs to the servers.
 */
#pragma once

#include <stddef.h>

enum load_what {
	LOAD_MAKE,   /* a directory */
	LOAD_CREATE, /* an empty file */
	LOAD_STAT,
	LOAD_LIST, /* LOAD_PAGE entries of a directory */
	LOAD_RENAME,
	LOAD_DELETE,
	LOAD_EMPTY, /* a command that is journaled but changes nothing */
};

#define LOAD_PAGE 100

struct load_operation {
	enum load_what what;
	const char *path; /* absolute; like `to`, valid only during begin() */
	const char *to;   /* the new path of a rename */
};

struct load_system {
	const char *name;
	/* `addresses` is a comma-separated list of the servers.  `key` is the
	 * path of the cluster key file, if the system has one. */
	void (*open)(const char *addresses, const char *key, unsigned clients);
	/* Starts an operation.  A later poll() calls load_done() for it. */
	void (*begin)(unsigned client, const struct load_operation *o);
	/* Waits for events and handles completed operations. */
	void (*poll)(void);
	void (*close)(void);
};

extern const struct load_system load_acached, load_etcd;

/* Reports a completed operation, and may start the client's next one.  `error`
 * is the reason for a failure, or NULL on success. */
void load_done(unsigned client, const char *error);
