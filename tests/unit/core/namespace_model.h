/*
 * A simple, slow reference model of the namespace, for randomized tests.
 *
 * Nodes are in one array and are found by linear search.  Each command returns
 * the code that the real namespace must return, and adds to `stale` the ids
 * that it must report as stale.
 */
#pragma once

#include <stdint.h>

#include "core/namespace/namespace.h"

#define NODES 4096
#define STALE 4096

struct node {
	bool used, dir;
	int parent;
	char name[16];
	int mount; /* id; 0: none */
	bool mount_point, made;
	bool stays; /* a mount point that existed before the mount */
	char version[40], target[8];
	uint32_t mode, uid;
	uint64_t length, mtime_ns, complete_ms, id;

	bool sweeping;      /* directories: a listing is in progress */
	bool seen;          /* found by the parent's current listing */
	struct node *rival; /* a file of the same name in that listing */
};

extern struct node nodes[NODES]; /* the root is 0 */
extern int top;                  /* one past the highest node ever used */
extern uint64_t stale[STALE];
extern unsigned n_stale; /* to be set to 0 before a command */

/* Returns the index of a child, or 0 if there is none. */
int m_child(int dir, const char *name);
/* Resolves a path to a node.  Returns 0 or an error code. */
int m_find(const char *path, int *found);
void m_drop_rival(int n);

int m_learn(int dir, const struct learn_record *r, uint64_t now_ms);
int m_forget(int dir, const struct forget_record *r);
int m_mount(const char *path, bool other, uint64_t now_ms);
int m_unmount(const char *path);
int m_create(const char *path, bool dir, bool parents, uint64_t now_ms);
int m_rename(const char *a_path, const char *b_path, bool into, bool keep);
int m_take(const char *path, enum remove_what what);
