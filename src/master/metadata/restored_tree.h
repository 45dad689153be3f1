/*
 * Lists the restored directories of a subtree (core/namespace/tree/restored.h),
 * before it is renamed or removed.
 *
 * That cannot wait for their first use.  The storage says nothing about a tree
 * while its rename is pending, and a removal spares the objects that the
 * namespace has not seen.  Runs on the master's loop.
 */
#pragma once

struct inode_view;
struct loader;

/* `done` is called once, in a later iteration of the loop.  A directory that
 * cannot be listed keeps the entries of the backup. */
void restored_tree_check(struct loader *l, const struct inode_view *top,
			 void (*done)(void *owner), void *owner);
