/* Implements room_watch.h. */
#include "cli/run/meeting/room_watch.h"

#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "base/mem.h"
#include "launch/run_hints.h"
#include "runtime/loop/timeout.h"

#define TICK_MS   500
#define SILENT_MS timeout_scaled(8000)

struct room_watch {
	pthread_t thread;
	int stop_fd, tasks_fd;
	struct meeting_link **links;
	/* Counted in ticks, so it stands still while this node is suspended. */
	unsigned *silent_ms;
	unsigned n;
	bool is_armed;
	atomic_bool has_lost_peer, knows_loss;
};

static void room_watch_check(struct room_watch *w, unsigned i)
{
	const enum link_beat beat = link_take_beat(w->links[i]);

	w->is_armed |= beat != LINK_SILENT;
	if (!w->is_armed || w->silent_ms[i] >= SILENT_MS)
		return;
	w->silent_ms[i] = beat == LINK_SILENT ? w->silent_ms[i] + TICK_MS : 0;
	if (beat == LINK_BEAT_LOSS)
		w->knows_loss = true;
	if (w->silent_ms[i] < SILENT_MS) {
		link_send_beat(w->links[i],
			       w->has_lost_peer ? LINK_BEAT_LOSS : LINK_BEAT);
		return;
	}
	w->knows_loss = w->has_lost_peer = true;
	link_break(w->links[i]);
}

static void *room_watch_main(void *arg)
{
	struct room_watch *w = arg;

	while (poll(&(struct pollfd){ w->stop_fd, POLLIN, 0 }, 1, TICK_MS) <
	       1) {
		w->is_armed |= run_is_terminated(w->tasks_fd);
		for (unsigned i = 0; i < w->n; i++)
			room_watch_check(w, i);
	}
	return NULL;
}

static void room_watch_free(struct room_watch *w)
{
	if (w->stop_fd >= 0)
		close(w->stop_fd);
	if (w->tasks_fd >= 0)
		close(w->tasks_fd);
	free(w->silent_ms);
	free(w->links);
	free(w);
}

int room_watch_start(struct room_watch **out, struct meeting_link **links,
		     unsigned n, const char *state_dir, struct err *err)
{
	struct room_watch *w = mem_alloc(sizeof(*w));
	int rv;

	w->links = links;
	w->n = n;
	w->silent_ms = mem_array(n, sizeof(*w->silent_ms));
	for (unsigned i = 0; i < n; i++)
		links[i]->has_beats = true;
	w->tasks_fd = run_tasks_open(state_dir);
	w->stop_fd = eventfd(0, EFD_CLOEXEC);
	rv = w->stop_fd < 0
		     ? -errno
		     : -pthread_create(&w->thread, NULL, room_watch_main, w);
	*out = rv ? NULL : w;
	if (!rv)
		return 0;
	room_watch_free(w);
	return err_set(err, rv,
		       "cannot start a thread: %s; raise `ulimit -u` or "
		       "`ulimit -n`",
		       err_text(rv));
}

bool room_watch_has_lost_peer(const struct room_watch *w)
{
	return w && w->has_lost_peer;
}

bool room_watch_knows_loss(const struct room_watch *w)
{
	return w && w->knows_loss;
}

void room_watch_stop(struct room_watch *w)
{
	if (!w)
		return;
	eventfd_write(w->stop_fd, 1);
	pthread_join(w->thread, NULL);
	room_watch_free(w);
}
