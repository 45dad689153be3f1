/*
 * The background threads of libacached: starts and stops them, runs jobs on
 * them, and keeps them safe across fork() and exit().
 */
#include "library/engine.h"

#include <errno.h>
#include <fcntl.h>
#include <openssl/crypto.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#include "base/mem.h"
#include "library/file.h"
#include "library/library.h"
#include "library/memory.h"
#include "library/path_cache.h"
#include "rpc/transport.h"
#include "runtime/loop/loop_uv.h"
#include "runtime/system/clock.h"
#include "runtime/threads/lock.h"

#define LOG_MODULE "client"
#include "runtime/report/log.h"

enum {
	MAX_MASTERS = 16,
	MAX_GRANTS = 1 << 14,
	SIGNAL_GRACE_S = 1, /* how long a call keeps waiting after a signal */
	EXIT_WAIT_S = 2,    /* how long exit() waits for the threads */
};

/* ---- fork ---- */

static struct mutex lock = { PTHREAD_MUTEX_INITIALIZER };
/* Protected by `lock`. */
static struct list engines = { &engines, &engines };
static atomic_uint forks;

void engine_lock(void)
{
	mutex_lock(&lock);
}

void engine_unlock(void)
{
	mutex_unlock(&lock);
}

unsigned engine_process(void)
{
	return atomic_load_explicit(&forks, memory_order_relaxed);
}

void engine_must_wait(sem_t *s)
{
	while (sem_wait(s))
		;
}

static void on_pause(struct task *t)
{
	struct engine *e = container_of(t, struct engine, pause);

	sem_post(&e->paused);
	engine_must_wait(&e->resume);
}

static void before_fork(void)
{
	struct engine *e;
	struct list *at;

	mutex_lock(&lock);
	for (at = engines.next; at != &engines; at = at->next) {
		e = list_entry(at, struct engine, link);
		loop_post(e->loop, &e->pause, on_pause);
	}
	for (at = engines.next; at != &engines; at = at->next)
		engine_must_wait(&list_entry(at, struct engine, link)->paused);
	files_lock();
	memory_lock();
}

static void after_fork_in_parent(void)
{
	struct list *at = engines.next;

	memory_unlock();
	files_unlock();
	for (; at != &engines; at = at->next)
		sem_post(&list_entry(at, struct engine, link)->resume);
	mutex_unlock(&lock);
}

/* The engines' threads do not exist in the child.  Their memory is not freed,
 * because other threads of the parent may have been modifying it. */
static void after_fork_in_child(void)
{
	struct list *link;
	struct engine *e;

	memory_unlock();
	files_unlock();
	while ((link = list_pop_front(&engines))) {
		e = list_entry(link, struct engine, link);
		files_abandon(e); /* closing some twice is harmless here */
		client_abandon(e->client);
		transport_real_abandon(e->loop);
		loop_uv_abandon(e->loop);
	}
	atomic_fetch_add(&forks, 1);
	mutex_unlock(&lock);
}

/* ---- exit ---- */

static atomic_bool exiting;

bool engine_is_exiting(void)
{
	return atomic_load(&exiting);
}

static void on_disconnected(struct timer *t)
{
	sem_post(&container_of(t, struct engine, exit_timer)->disconnected);
}

/* The timer gives the connections a loop iteration to free their TLS state. */
static void on_released_for_exit(void *engine)
{
	struct engine *e = engine;

	client_stop(e->client);
	loop_timer_start(e->loop, &e->exit_timer, 1, on_disconnected);
}

static void on_exit_task(struct task *t)
{
	struct engine *e = container_of(t, struct engine, exit);

	path_cache_release(e->paths, on_released_for_exit, e);
}

/*
 * exit() frees OpenSSL's global state while our threads still run, so they must
 * stop using it first.  They keep failing jobs, because a later exit handler
 * may wait for one.  The waits are bounded, in case exit() was called from a
 * signal handler that has interrupted the holder of a lock.
 */
static void before_openssl_cleanup(void)
{
	struct timespec until;
	struct engine *e;
	struct list *at;

	until = clock_deadline(CLOCK_REALTIME, EXIT_WAIT_S * 1000);
	atomic_store(&exiting, true);
	if (pthread_mutex_timedlock(&lock.os, &until))
		return;
	for (at = engines.next; at != &engines; at = at->next) {
		e = list_entry(at, struct engine, link);
		loop_post(e->loop, &e->exit, on_exit_task);
		while (sem_timedwait(&e->disconnected, &until) &&
		       errno == EINTR)
			;
	}
	mutex_unlock(&lock);
}

static void on_released(void *semaphore)
{
	sem_post(semaphore);
}

static void on_release(struct task *t)
{
	struct engine *e = container_of(t, struct engine, release);

	path_cache_release(e->paths, on_released, &e->released);
}

/* Call with engine_lock() held. */
static void engine_release_leases(struct engine *e)
{
	loop_post(e->loop, &e->release, on_release);
	engine_must_wait(&e->released);
}

void acached_release_leases(void)
{
	LIBRARY_DEFERS_CANCEL;

	engine_lock();
	for (struct list *at = engines.next; at != &engines; at = at->next)
		engine_release_leases(list_entry(at, struct engine, link));
	engine_unlock();
}

/* ---- the thread ---- */

static ssize_t run(struct task *t)
{
	loop_uv_run(container_of(t, struct engine, run)->loop);
	return 0;
}

static void on_ended(struct task *)
{
}

/* The thread blocks all signals, leaving them to the application. */
static int start_thread(struct engine *e)
{
	sigset_t all, before;
	int rv;

	sigfillset(&all);
	pthread_sigmask(SIG_SETMASK, &all, &before);
	rv = workpool_new(&e->thread, "acached", 1);
	pthread_sigmask(SIG_SETMASK, &before, NULL);
	if (!rv)
		workpool_submit(e->thread, e->loop, &e->run, run, on_ended);
	return rv;
}

unsigned engine_max_descriptors(void)
{
	struct rlimit files;

	if (getrlimit(RLIMIT_NOFILE, &files) || files.rlim_cur / 4 > MAX_GRANTS)
		return MAX_GRANTS;
	return (unsigned)(files.rlim_cur / 4);
}

/*
 * Grows the process's descriptor table ahead of time, to fit the grants.  Once
 * a process has a second thread, the kernel waits for an RCU grace period each
 * time it doubles the table, which would stall the first batches.
 */
static void grow_descriptor_table(void)
{
	const int any = open("/", O_PATH | O_CLOEXEC);
	int high;

	if (any < 0)
		return;
	high = fcntl(any, F_DUPFD_CLOEXEC, (int)engine_max_descriptors());
	if (high >= 0)
		close(high);
	close(any);
}

static void make_client(struct engine *e, const char *host, uint64_t wait_ms)
{
	char *addresses = mem_str(engine_is_local(e) ? e->login->masters
						     : e->masters),
	     *one, *save;
	const char *list[MAX_MASTERS + 1] = { NULL };
	const struct client_options options = {
		.masters = list,
		.identity = { .role = RPC_CLIENT,
			      .key = e->login ? e->login->key : NULL,
			      .credential =
				      e->login ? e->login->credential : NULL },
		.login = e->login,
		.wait_ms = wait_ms,
		.disk = e->disk,
		.max_grants = engine_max_descriptors(),
		.host = host,
	};
	unsigned n = 0;

	for (one = strtok_r(addresses, ",", &save); one && n < MAX_MASTERS;
	     one = strtok_r(NULL, ",", &save))
		list[n++] = one;
	e->client = client_new(e->loop, &options);
	e->paths = path_cache_new(e->loop, e->client);
	free(addresses);
}

static void on_in_use_timer(struct timer *t)
{
	struct engine *e = container_of(t, struct engine, in_use_timer);

	files_report_open(e);
	loop_timer_start(e->loop, t, client_in_use_ms(e->client),
			 on_in_use_timer);
}

void engine_update_report_timer(struct engine *e)
{
	const uint64_t ms = client_in_use_ms(e->client);

	if (e->in_use_timer.at_ms <= loop_now_ms(e->loop) + ms)
		return;
	loop_timer_stop(&e->in_use_timer);
	loop_timer_start(e->loop, &e->in_use_timer, ms, on_in_use_timer);
}

static void prepare_process(void)
{
	static bool prepared;

	if (prepared)
		return;
	prepared = true;
	log_set_level(LOG_LEVEL_NONE);
	lock_must(pthread_atfork(before_fork, after_fork_in_parent,
				 after_fork_in_child));
	OPENSSL_atexit(before_openssl_cleanup);
}

struct engine *engine_new(const char *masters, struct login *login,
			  const char *host, uint64_t wait_ms, struct err *err)
{
	struct engine *e = mem_alloc(sizeof(*e));

	prepare_process();
	e->loop = loop_uv_try_new();
	if (!e->loop) {
		err_set(err, -errno, "cannot start an event loop: %m");
		login_free(login);
		free(e);
		return NULL;
	}
	e->login = login;
	transport_real_init(e->loop);
	e->masters = mem_str(masters);
	list_init(&e->open);
	list_init(&e->idle);
	sem_init(&e->paused, 0, 0);
	sem_init(&e->resume, 0, 0);
	sem_init(&e->released, 0, 0);
	sem_init(&e->disconnected, 0, 0);
	list_init(&e->exit_timer.link);
	/* No disk threads: the calling threads read granted files. */
	lock_must(workpool_new(&e->disk, "disk", 0));
	make_client(e, host, wait_ms);
	grow_descriptor_table();
	loop_timer_start(e->loop, &e->in_use_timer, CLIENT_IN_USE_MS,
			 on_in_use_timer);
	if (start_thread(e)) {
		err_set(err, -EAGAIN, "cannot start a thread");
		engine_free(e);
		return NULL;
	}
	list_push_back(&engines, &e->link);
	return e;
}

static void on_stop(struct task *t)
{
	loop_uv_stop(container_of(t, struct engine, stop)->loop);
}

void engine_free(struct engine *e)
{
	struct list *link;

	if (e->thread) {
		list_remove(&e->link);
		engine_release_leases(e);
		loop_post(e->loop, &e->stop, on_stop);
		workpool_close(e->thread);
	}
	loop_timer_stop(&e->in_use_timer);
	loop_timer_stop(&e->exit_timer);
	client_close(e->client);
	transport_real_close(e->loop);
	loop_uv_free(e->loop);
	path_cache_free(e->paths);
	workpool_close(e->disk);
	while ((link = list_pop_front(&e->idle)))
		free(link);
	sem_destroy(&e->paused);
	sem_destroy(&e->resume);
	sem_destroy(&e->released);
	sem_destroy(&e->disconnected);
	if (!engine_is_exiting()) /* It would use OpenSSL. */
		login_free(e->login);
	free(e->masters);
	free(e->shown);
	free(e);
}

/* ---- jobs ---- */

bool engine_wait(sem_t *s)
{
	struct timespec until = { 0 };

	while (until.tv_sec ? sem_timedwait(s, &until) : sem_wait(s)) {
		if (errno == ETIMEDOUT)
			return false;
		if (!until.tv_sec)
			until = clock_deadline(CLOCK_REALTIME,
					       SIGNAL_GRACE_S * 1000);
	}
	return true;
}

static void on_begin(struct task *t)
{
	struct engine_job *job = container_of(t, struct engine_job, task);

	job->begin(job);
}

static void on_job_stop(struct task *t)
{
	struct engine_job *job = container_of(t, struct engine_job, stop);

	if (!job->done)
		job->cancel(job);
	sem_post(&job->woken);
}

void engine_job_run(struct engine *e, struct engine_job *job)
{
	job->engine = e;
	job->done = false;
	sem_init(&job->woken, 0, 0);
	loop_post(e->loop, &job->task, on_begin);
	if (!engine_wait(&job->woken)) {
		loop_post(e->loop, &job->stop, on_job_stop);
		engine_must_wait(&job->woken);
		engine_must_wait(&job->woken);
	}
	sem_destroy(&job->woken);
}

void engine_job_done(struct engine_job *job)
{
	job->done = true;
	sem_post(&job->woken);
}
