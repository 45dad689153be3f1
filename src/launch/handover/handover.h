/*
 * Replaces the binary of a running command without ending its mountpoint.
 *
 * Every command listens on a socket in the directory of its first role
 * (message.h).  Only its own user and root may use it.  There are two requests.
 *
 * A *restart* (restart.c) keeps the process ID:
 *
 *     client: restart      server: done or error
 *
 * The new binary first checks the state and the configuration in a dry run.
 * The old supervisor then restarts its children from the new binary, one at a
 * time, and goes back to the old binary if one fails.  Only when all of them
 * serve does the supervisor execute the new binary, which adopts them.
 *
 * A *takeover* (takeover.c) moves the roles to an unrelated process:
 *
 *     client: takeover     server: state
 *     client: accept       server: stopped
 *     client: alive ...
 *     client: ready        server: done
 *
 * Either side may send error instead, and the server then resumes its roles.
 *
 * A master or worker that runs without a supervisor admits requests on a
 * thread.  It then stops its role, and executes its own binary as a supervisor,
 * which carries the request out.
 *
 * The fuse process hands nothing over by itself.  It keeps open files, locks
 * and uncommitted writes in the memory file at all times (fuse/session/).
 */
#pragma once

#include "launch/handover/message.h"
#include "launch/launch.h"

/* Call once the roles are locked.  After a failure it logs a warning, and the
 * command runs without handovers. */
void handover_listen(struct launch *l);
/* Removes the socket, unless another process has taken it over. */
void handover_close(struct launch *l);

/* Callbacks for struct supervisor_options, whose owner is a struct launch.  The
 * first continues a step that began before the supervisor ran. */
void handover_continue(void *launch, struct supervisor *s);
void handover_serve(void *launch, struct supervisor *s);

/* For a role without a supervisor.  Call the first before the role starts. Call
 * the second when it has ended; it returns unless a handover stopped the role.
 */
void handover_watch_alone(struct launch *l);
void handover_end_alone(void *launch);

/* Receives the state of the process that runs the same roles in our state
 * directory, and sets the step HANDOVER_TAKE.  Returns 0 without a step if no
 * such process listens.  With --stay, returns -EAGAIN if it is not ready. */
int takeover_request(struct launch *l, struct err *err) MUST_CHECK;
/* Makes this process the only one that runs the role with directory `dir`. */
void takeover_fence(const char *dir);

/* For --stay.  Waits until the role is locked, or the step is HANDOVER_TAKE. */
int stay_acquire_role(struct launch *l, struct err *err) MUST_CHECK;
/* Closes what the supervisor held for the role that it has given away. */
void stay_release_role(struct launch *l);

/* ---- private to handover/ ---- */

/* Identifies worker.http among all network namespaces.  The caller frees it. */
char *stay_probe_address(const struct launch *l);
void stay_note_taker(const struct launch *l, const char *probe_address);
/* The first does nothing without --stay. */
void stay_start_idle(const struct launch *l);
void stay_stop_idle(void);

/* `s` is NULL in a role without a supervisor. */
int handover_await(struct supervisor *s, int fd, struct message *m,
		   unsigned ms) MUST_CHECK;
/* Replies with the error if `code` is not 0, and ends the request. */
void handover_finish(struct launch *l, int code, const struct err *err);
/* Writes our process ID to the lock files of the roles. */
void handover_claim_locks(const struct launch *l);
/* Makes the children start with the configuration that is known to work. */
void handover_fall_back(struct launch *l);
/* Starts a suspended child, and waits until it serves.  After a failure the
 * child is suspended again. */
int handover_try_child(struct launch *l, struct supervisor *s, unsigned i,
		       struct err *err) MUST_CHECK;
/* Waits for `ms`.  Fails as soon as a child on trial has ended. */
int handover_watch_trials(struct launch *l, struct supervisor *s, unsigned ms,
			  struct err *err) MUST_CHECK;

int restart_admit(struct launch *l, struct supervisor *s,
		  const struct message *request, struct err *err) MUST_CHECK;
/* Returns only if the old binary goes on. */
int restart_run(struct launch *l, struct supervisor *s,
		struct err *err) MUST_CHECK;
void restart_report(struct launch *l);

int takeover_admit(struct launch *l, struct supervisor *s,
		   const struct message *request, struct err *err) MUST_CHECK;
int takeover_give(struct launch *l, struct supervisor *s,
		  struct err *err) MUST_CHECK;
int takeover_take(struct launch *l, struct supervisor *s,
		  struct err *err) MUST_CHECK;
