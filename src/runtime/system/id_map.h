/*
 * The user and group IDs of this process's user namespace.
 *
 * In a container, an ordinary account may appear as root.  The kernel gives
 * that *remapped root* no power over an entry unless the namespace maps both
 * its owner and its group, and shows other IDs as 65534.  See
 * user_namespaces(7).
 *
 * The maps are read at the first call.  Any thread.
 */
#pragma once

#include <stdint.h>

/* Whether the namespace has all IDs, as the host's does. */
bool id_map_is_whole(void);
/* Whether it has only one user. */
bool id_map_is_single(void);
bool id_map_has_user(uint32_t uid);
bool id_map_has_group(uint32_t gid);
/* Whether this process is root, with root's power over such an entry. */
bool id_map_gives_power(uint32_t uid, uint32_t gid);

/* A remapped root may persist the leftovers of a job outside its namespace. The
 * IDs in that journal would mean other accounts here.  The setting is for the
 * child processes that start afterwards, and is not thread-safe. */
void id_map_set_foreign(bool is_foreign);
bool id_map_is_foreign(void);

/* The effective user ID, or for a remapped root that of its account.  A root
 * that merely begins a range, as in LXC or a pod, is no account, and may get
 * another range at its next start.  Its result is 0. */
uint32_t id_map_account(void);
