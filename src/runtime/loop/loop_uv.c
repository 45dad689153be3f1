#include "runtime/loop/loop_uv.h"

#include <errno.h>
#include <poll.h>
#include <sched.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <time.h>
#include <unistd.h>
#include <uv.h>

#include "runtime/system/clock.h"

#define LOG_MODULE "role"
#include "runtime/report/log.h"
#include "runtime/report/log_writer.h"

/* Turns that are shorter are no news. */
#define SHORT_NS UINT64_C(500000)

/* How long turns take; looks at the thread's clock, which is a system call,
 * only after as much was done as is news. */
struct measure {
	uv_prepare_t prepare; /* before each wait */
	loop_turn_fn turn;    /* NULL: not measured */
	void *owner;
	uint64_t at_ns; /* of the last wait; 0: the loop did not run yet */
	uint64_t idle_ns, cpu_ns;
	uint64_t unseen_ns; /* since the thread's clock was looked at */
};

struct real {
	struct measure measure;
	struct loop loop;
	uv_loop_t uv;
	uv_timer_t timer;
	uv_idle_t soon; /* runs: something is due already */
	bool runs_once; /* in loop_uv_run_once() */

	/* Other threads wake the loop with an eventfd.  With a uv_async_t, the
	 * loop would spin until the thread that it has preempted runs again. */
	int wake_fd;
	uv_poll_t wake;
	atomic_bool woken; /* `wake_fd` is readable, or about to be. */
	unsigned wakers;   /* threads in real_wake(); protected by loop.mutex */

	struct mutex inside; /* see loop_uv_serve() */
	bool shared, needs_turn;
	uint64_t sleeps_until_ms; /* its `wake_ms` after the last turn */
};

static struct real *to_real(const struct loop *l)
{
	return container_of(l, struct real, loop);
}

static uint64_t real_now_ms(const struct loop *l)
{
	return uv_now(&to_real(l)->uv);
}

static uint64_t real_clock_us(const struct loop *)
{
	return uv_hrtime() / 1000;
}

static void on_timer(uv_timer_t *timer)
{
	loop_turn(&container_of(timer, struct real, timer)->loop);
}

static void on_soon(uv_idle_t *soon)
{
	uv_idle_stop(soon);
	loop_turn(&container_of(soon, struct real, soon)->loop);
}

/* libuv would run a timer of 0 ms that always starts itself again for ever, and
 * look neither at its sockets nor at the clock meanwhile. */
static void real_wake_at(struct loop *l, uint64_t at_ms)
{
	struct real *r = to_real(l);
	uint64_t now = real_now_ms(l);

	if (at_ms > now)
		uv_timer_start(&r->timer, on_timer, at_ms - now, 0);
	else
		uv_idle_start(&r->soon, on_soon);
}

static void real_signal(struct real *r)
{
	if (!atomic_exchange(&r->woken, true))
		(void)eventfd_write(r->wake_fd, 1);
}

/*
 * The loop's own thread needs no system call.  The exception is a single turn,
 * which would run the task first and then wait for something else.
 *
 * Another thread releases loop.mutex meanwhile.  The woken thread often
 * preempts it, and needs that mutex at once.
 */
static void real_wake(struct loop *l)
{
	struct real *r = to_real(l);

	if (l->owner == loop_this_thread() && !r->runs_once) {
		uv_idle_start(&r->soon, on_soon);
		r->needs_turn = true;
	} else if (!r->woken) {
		r->wakers++;
		mutex_unlock(&l->mutex);
		real_signal(r);
		mutex_lock(&l->mutex);
		r->wakers--;
	}
}

/* A task may end the loop before the thread that has posted it is done. */
static void real_await_wakers(struct real *r)
{
	mutex_lock(&r->loop.mutex);
	while (r->wakers) {
		mutex_unlock(&r->loop.mutex);
		sched_yield();
		mutex_lock(&r->loop.mutex);
	}
	mutex_unlock(&r->loop.mutex);
}

static void on_wake(uv_poll_t *wake, int, int)
{
	struct real *r = container_of(wake, struct real, wake);

	(void)eventfd_read(r->wake_fd, &(eventfd_t){ 0 });
	r->woken = false;
	loop_turn(&r->loop);
}

static const struct loop_ops real_ops = {
	.now_ms = real_now_ms,
	.clock_us = real_clock_us,
	.wake = real_wake,
	.wake_at = real_wake_at,
};

/* What was done before is no turn. */
static void first_wait(struct measure *m)
{
	m->at_ns = uv_hrtime();
	m->idle_ns = uv_metrics_idle_time(m->prepare.loop);
	m->cpu_ns = clock_read_ns(CLOCK_THREAD_CPUTIME_ID);
}

static void on_prepare(uv_prepare_t *prepare)
{
	struct measure *m = container_of(prepare, struct measure, prepare);
	uint64_t now = uv_hrtime(), idle, wall, cpu;

	if (!m->at_ns) {
		first_wait(m);
		return;
	}
	idle = uv_metrics_idle_time(prepare->loop);
	wall = now - m->at_ns - (idle - m->idle_ns);
	m->at_ns = now;
	m->idle_ns = idle;
	m->unseen_ns += wall;
	if (m->unseen_ns < SHORT_NS)
		return;
	cpu = clock_read_ns(CLOCK_THREAD_CPUTIME_ID);
	if (wall >= SHORT_NS)
		m->turn(m->owner, wall / 1000, (cpu - m->cpu_ns) / 1000);
	m->cpu_ns = cpu;
	m->unseen_ns = 0;
}

void loop_uv_measure(struct loop *l, loop_turn_fn turn, void *owner)
{
	struct real *r = to_real(l);
	struct measure *m = &r->measure;

	if (uv_loop_configure(&r->uv, UV_METRICS_IDLE_TIME) ||
	    uv_prepare_init(&r->uv, &m->prepare) ||
	    uv_prepare_start(&m->prepare, on_prepare))
		abort();
	uv_unref((uv_handle_t *)&m->prepare);
	m->turn = turn;
	m->owner = owner;
}

/* For the first loop of a process libuv makes a pipe too, and aborts if it
 * cannot.  0, or a negative errno. */
static int look_for_descriptors(void)
{
	int at[4], n = 0, rv = 0;

	while (!rv && n < 4) {
		at[n] = eventfd(0, EFD_CLOEXEC);
		if (at[n] < 0)
			rv = -errno;
		else
			n++;
	}
	while (n)
		close(at[--n]);
	return rv;
}

struct loop *loop_uv_try_new(void)
{
	struct real *r = calloc(1, sizeof(*r));
	int rv;

	if (!r)
		abort();
	r->wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
	rv = r->wake_fd < 0 ? -errno : look_for_descriptors();
	if (!rv)
		rv = uv_loop_init(&r->uv);
	if (rv) {
		if (r->wake_fd >= 0)
			close(r->wake_fd);
		free(r);
		errno = -rv;
		return NULL;
	}
	if (uv_timer_init(&r->uv, &r->timer) ||
	    uv_idle_init(&r->uv, &r->soon) ||
	    uv_poll_init(&r->uv, &r->wake, r->wake_fd) ||
	    uv_poll_start(&r->wake, UV_READABLE, on_wake))
		abort(); /* none needs a descriptor by now */
	/* It spins before it sleeps, since it is held for microseconds. */
	r->inside = (struct mutex){ PTHREAD_ADAPTIVE_MUTEX_INITIALIZER_NP };
	loop_init(&r->loop, &real_ops);
	return &r->loop;
}

struct loop *loop_uv_new(void)
{
	struct loop *l = loop_uv_try_new();

	if (!l) {
		log_error("cannot start an event loop: raise the limit of open "
			  "files (ulimit -n)",
			  "error=\"%m\"");
		log_drain();
		_exit(EXIT_FAILURE);
	}
	return l;
}

void loop_uv_abandon(struct loop *l)
{
	close(uv_backend_fd(&to_real(l)->uv));
	close(to_real(l)->wake_fd);
}

/* Makes the calling thread the owner, and returns the previous one. */
static const void *real_take(struct loop *l)
{
	assert(loop_is_owned(l));
	return atomic_exchange(&l->owner, loop_this_thread());
}

void loop_uv_run(struct loop *l)
{
	const void *previous = real_take(l);

	uv_run(loop_uv(l), UV_RUN_DEFAULT);
	do
		loop_turn(l);
	while (loop_has_posted(l));
	l->owner = previous;
}

void loop_uv_run_once(struct loop *l)
{
	const void *previous = real_take(l);

	to_real(l)->runs_once = true;
	uv_run(loop_uv(l), UV_RUN_ONCE);
	to_real(l)->runs_once = false;
	l->owner = previous;
}

static void real_lock(struct real *r)
{
	mutex_lock(&r->inside);
	r->loop.owner = loop_this_thread();
}

/* Until the next real_lock(), the owner is a value that no thread has. */
static void real_unlock(struct real *r)
{
	r->loop.owner = r;
	mutex_unlock(&r->inside);
}

/* Waits outside libuv, so that other threads may call it meanwhile. */
static void real_shared_turn(struct real *r)
{
	struct pollfd events = { .fd = uv_backend_fd(&r->uv),
				 .events = POLLIN };
	int timeout_ms;

	r->needs_turn = false;
	uv_run(&r->uv, UV_RUN_NOWAIT);
	timeout_ms =
		r->needs_turn || !r->shared ? 0 : uv_backend_timeout(&r->uv);
	r->needs_turn = false;
	r->sleeps_until_ms = r->loop.wake_ms;
	real_unlock(r);
	(void)poll(&events, 1, timeout_ms);
	real_lock(r);
}

void loop_uv_serve(struct loop *l)
{
	struct real *r = to_real(l);

	real_lock(r);
	for (;;)
		if (r->shared)
			real_shared_turn(r);
		else
			uv_run(&r->uv, UV_RUN_DEFAULT);
}

void loop_uv_share(struct loop *l, bool shared)
{
	to_real(l)->shared = shared;
	uv_stop(loop_uv(l));
}

void loop_uv_enter(struct loop *l)
{
	real_lock(to_real(l));
	uv_update_time(loop_uv(l));
}

void loop_uv_leave(struct loop *l)
{
	struct real *r = to_real(l);
	const bool wakes = r->needs_turn || l->wake_ms < r->sleeps_until_ms;

	real_unlock(r);
	if (wakes)
		real_signal(r);
}

void loop_uv_need_turn(struct loop *l)
{
	assert(loop_is_owned(l));
	to_real(l)->needs_turn = true;
}

void loop_uv_update_clock(struct loop *l)
{
	uv_update_time(loop_uv(l));
}

void loop_uv_stop(struct loop *l)
{
	uv_stop(loop_uv(l));
}

void loop_uv_free(struct loop *l)
{
	struct real *r = to_real(l);

	real_await_wakers(r);
	uv_close((uv_handle_t *)&r->wake, NULL);
	uv_close((uv_handle_t *)&r->timer, NULL);
	uv_close((uv_handle_t *)&r->soon, NULL);
	if (r->measure.turn)
		uv_close((uv_handle_t *)&r->measure.prepare, NULL);
	uv_run(&r->uv, UV_RUN_DEFAULT);
	if (uv_loop_close(&r->uv))
		abort(); /* somebody left a handle open */
	close(r->wake_fd);
	loop_close(l);
	free(r);
}

struct uv_loop_s *loop_uv(struct loop *l)
{
	assert(loop_is_owned(l));
	return &to_real(l)->uv;
}
