/* Finds the relatives of this process, and the account's roles, in /proc. */
#pragma once

#include <sched.h>
#include <stdint.h>
#include <sys/types.h>

/* Returns 0 if the process is gone or hidden. */
pid_t processes_parent(pid_t pid);
bool processes_is_descendant(pid_t pid);
/* Whether the process is known to have a controlling terminal. */
bool processes_has_terminal(pid_t pid);

long processes_start_ticks(pid_t pid);
/* Returns a live child that has started at `ticks` or later and is not in the
 * session `spared`, or 0. */
pid_t processes_find_child(long ticks, pid_t spared);

/* Whether `top` or a descendant has a thread in this state of proc(5), with a
 * name that matches the extended pattern `names`.  Unless this process is
 * `top`, it and its descendants are left out. */
bool processes_has_thread(pid_t top, const char *names, char state);
/* The bytes that the same processes have read from disks, or 0 if unknown. */
uint64_t processes_disk_reads(pid_t top);

/* Kills and reaps all children, until a subreaper has no descendants left.
 * Spares the session `spared`, unless that is 0. */
void processes_kill_descendants(pid_t spared);

/* Sets the affinity of all threads of this process and of its descendants. */
void processes_set_cpus(const cpu_set_t *cpus);

/* Replaces the name and the arguments before `end`, so that a search for
 * "acached" does not find this process. */
void processes_rename(const char *name, const char *end);
