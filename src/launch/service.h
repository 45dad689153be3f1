/*
 * Integration with systemd: readiness notification and the file descriptor
 * store, as in sd_notify(3) and sd_listen_fds(3).  Without a service manager,
 * nothing is sent.
 *
 * systemd passes stored descriptors back when it restarts the service, however
 * the service ended (see FileDescriptorStoreMax=).
 *
 * Not thread-safe.
 */
#pragma once

/*
 * Closes all inherited descriptors above 2 except those that systemd passed, so
 * that we do not hold a lock or pipe of the parent process.  Also removes
 * LISTEN_* from the environment.  Call it before opening any descriptor.
 */
void service_inherit(void);

bool service_has_manager(void);

/* Sends a state such as "READY=1" or "STOPPING=1". */
void service_notify(const char *state);

/* Extends systemd's timeout to at least one minute from now. */
void service_extend_timeout(void);

/* Stores a copy of `fd` under `name`, which must not contain ":" or spaces. */
void service_keep_fd(const char *name, int fd);

/* Returns the descriptor stored under `name`, which the caller then owns, or
 * -1. */
int service_take_fd(const char *name);

/* Removes the descriptors whose names start with `prefix` from the store, and
 * closes those that were passed to us but not taken. */
void service_drop_fds(const char *prefix);

/* Carry the names in the store across an execve(2).  The first returns NULL
 * after the last name, and omits descriptors that were passed but not taken. */
const char *service_stored_name(unsigned i);
void service_note_stored(const char *name);
