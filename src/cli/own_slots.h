/* Finds the state directories of this account's `acached run`s and `acached
 * mount`s on this node.  It reads only local files, so a frozen job blocks no
 * call. */
#pragma once

#include <jansson.h>

/* This file in the state directory of a job or mount describes it; see
 * cache_describe_job().  Other releases read it too. */
#define SLOT_DESCRIPTION "job.json"

typedef void (*own_slot_fn)(void *arg, const char *dir);

/* Calls `fn` for each master and worker that a job or mount of this account has
 * started.  A directory may come several times. */
void own_slots_each_in_proc(own_slot_fn fn, void *arg);
/* Calls `fn` once for each directory that /proc or the mount table shows, and
 * that own_slot_is_trusted(). */
void own_slots_each(own_slot_fn fn, void *arg);

/* Whether `dir` is this account's own directory, and not a public one. */
bool own_slot_is_trusted(const char *dir);
/* Returns the description, which the caller releases, or NULL if no job or
 * mount runs in `dir`.  One that is persisting its last writes still runs. */
json_t *own_slot_describe(const char *dir);
/* Returns the state directory of a local master, to be freed, or NULL. */
char *own_slot_of_masters(const char *masters);
