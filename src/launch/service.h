/*
 * What a service manager and its service tell and give each other, as
 * sd_notify(3) and sd_listen_fds(3) say; nothing happens where there is none.
 *
 * The manager can keep descriptors for us: they come back when it starts us
 * again, whatever ended us (FileDescriptorStoreMax= of systemd).
 *
 * For a process of one thread.
 */
#pragma once

/*
 * Closes all descriptors above 2 that were inherited, but for those that the
 * manager gives: a lock or a pipe of whoever started us is none of ours to
 * hold.  Before we have opened any of our own; LISTEN_... is taken out of the
 * environment.
 */
void service_inherit(void);

/* "READY=1", "STOPPING=1" */
void service_notify(const char *state);

/* Asks for at least another minute before the manager kills us. */
void service_extend_timeout(void);

/* Has a copy of `fd` kept under this name (no ":", no blanks). */
void service_keep_fd(const char *name, int fd);

/* The descriptor that was kept under this name: the caller's, or -1. */
int service_take_fd(const char *name);

/* Has those whose names begin so kept no longer, and closes them if they were
 * given and not taken. */
void service_drop_fds(const char *prefix);
