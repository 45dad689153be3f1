/* Tells whether a process ID from another process means the same here. */
#pragma once

#include <stdint.h>

/* Identifies the running kernel and the caller's PID namespace, or is 0 if they
 * are unknown.  Machines that were cloned while they ran share it. */
uint64_t pid_space(void);
