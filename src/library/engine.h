/*
 * The engine of libacached: a background thread that runs the event loop and
 * the client for one cluster.
 *
 * Only the engine's thread touches the client.  Application threads submit jobs
 * to it and wait.  During fork(), every engine is paused between two tasks, so
 * the child sees consistent state and can close the descriptors that it has
 * inherited.  The child never uses its parent's engines; it creates new ones.
 */
#pragma once

#include <semaphore.h>

#include "client/client.h"
#include "security/login.h"

struct engine {
	struct loop *loop;
	struct client *client;
	struct path_cache *paths;
	char *masters;       /* comma-separated addresses */
	struct login *login; /* NULL: only the uid, on Unix sockets */
	/* If the certificate is from a mountpoint: its device, and the path of
	 * the namespace that it shows. */
	dev_t device;
	char *shown;
	struct list open; /* struct acached_file; protected by files_lock() */
	/* Engine thread only: */
	struct list idle; /* struct fetch_op of fetch.c, kept for reuse */

	struct list owner_link; /* in the list of the owning struct acached */

	/* private */
	struct list link; /* in the list of all engines of this process */
	struct workpool *thread, *disk;
	struct task run, stop;
	struct timer in_use_timer; /* reports open files to workers */
	struct task pause;         /* during fork() */
	sem_t paused, resume;
	struct task release;
	sem_t released;
	struct task exit; /* during exit() */
	struct timer exit_timer;
	sem_t disconnected;
};

/* Whether the engine has its certificate from a mountpoint. */
static inline bool engine_is_local(const struct engine *e)
{
	return e->login && e->login->point;
}

/* Call with engine_lock() held.  Does not wait for the cluster.  Takes `login`,
 * even on failure.  Returns NULL and sets *err if threads or descriptors have
 * run out. */
struct engine *engine_new(const char *masters, struct login *login,
			  const char *host, uint64_t wait_ms, struct err *err);
/* Stops the thread and frees the engine.  Call with engine_lock() held, when no
 * job is running. */
void engine_free(struct engine *e);

/* How many descriptors of cached files the library may keep: a quarter of the
 * process's limit. */
unsigned engine_max_descriptors(void);

/* Whether exit() has cleaned OpenSSL up.  All calls to the cluster fail then.
 */
bool engine_is_exiting(void);

/* A number that changes in the child at each fork().  An object created under
 * another number was inherited from a parent. */
unsigned engine_process(void);

/* The global lock for the state that application threads share: the engines and
 * their owners.  It is held during fork().  Engine threads never take it. */
void engine_lock(void);
void engine_unlock(void);

/* ---- jobs ---- */

/* An operation that runs on an engine's thread while the caller waits.  The
 * caller owns the memory. */
struct engine_job {
	void (*begin)(struct engine_job *job);
	/* A signal interrupted the wait: call engine_job_done() soon, exactly
	 * once.  It may be NULL if `begin` completes the job. */
	void (*cancel)(struct engine_job *job);

	/* private */
	struct engine *engine;
	struct task task, stop;
	sem_t woken;
	bool done;
};

/* Runs the job, and returns after engine_job_done() has been called. */
void engine_job_run(struct engine *e, struct engine_job *job);
/* Completes a job.  The engine's thread must not touch it afterwards. */
void engine_job_done(struct engine_job *job);

/* Waits for a semaphore.  Returns false if a signal handler ran and the
 * semaphore was not posted within the next second. */
bool engine_wait(sem_t *s);
/* Waits for a semaphore, ignoring signals. */
void engine_must_wait(sem_t *s);

/* Call on the engine's thread after an open, whose reply may have shortened
 * client_in_use_ms(). */
void engine_update_report_timer(struct engine *e);
