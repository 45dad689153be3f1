/*
 * The *holder*: the task (run.h) of `acached mount`.
 *
 * It has no command, and usually runs in the background.  It keeps the keeper's
 * messages, and answers its *callers*, the mount and unmount commands for its
 * folder.  They meet at an abstract Unix socket, which is also the folder's
 * lock.
 *
 * Only an unmount reveals the directory below the mountpoint.  After any other
 * end the mountpoint stays dead, because the programs that use it live on, and
 * must not write into that directory.
 *
 * SIGTERM also reaches the programs of a service or container, which may save
 * now.  So the holder keeps serving until they are gone (cgroup.h).  A holder
 * in the foreground is stopped after its programs, and unmounts.
 *
 * A caller may be of a later release, so the address and the packets must keep
 * their meaning.
 */
#pragma once

#include "cli/run/settings.h"

#define HOLDER_NAME "holder"

#define HOLDER_KILLED                                                      \
	"the acached of %s has ended unexpectedly; the next mount or run " \
	"of its storage on this node persists any writes that it has left"

enum { HOLDER_MOUNT = 1, HOLDER_UNMOUNT };

/* How a mount is refreshed.  Release 0.9.0 neither sends nor reads this. */
enum { HOLDER_REFRESH_UNKNOWN, HOLDER_REFRESH_FIXED, HOLDER_REFRESH_RELAXED };

/* The only packet of a caller. */
struct holder_request {
	uint64_t verb;
	uint64_t storage, options, credentials; /* hashes, for HOLDER_MOUNT */
	uint64_t refresh;
};

/* The first byte of a holder's packet.  If the connection ends without a
 * status, the caller starts again. */
enum {
	HOLDER_TEXT = 'T',   /* Lines for standard error follow. */
	HOLDER_STATUS = 'S', /* The next byte is the exit status. */
};

#define HOLDER_PACKET_MAX 32768

/* Sends the request, and returns the connection or an error.  If the folder has
 * no holder, *listener is the socket for one; otherwise it is -1. */
int holder_connect(const char *folder, const struct holder_request *r,
		   int *listener, struct err *err) MUST_CHECK;
/* Forks the holder for that request.  o->settings must be set. */
int holder_start(const struct run_options *o, const struct holder_request *r,
		 int listener, struct err *err) MUST_CHECK;

/* The command of a holder in the foreground. */
struct holder_owner {
	void (*print)(void *arg, char *lines);
	void (*ready)(void *arg);
	void *arg;
};

/* Makes this process the holder instead.  Returns the exit status. */
int holder_run(const struct run_options *o, const struct holder_request *r,
	       int listener, const struct holder_owner *owner);
