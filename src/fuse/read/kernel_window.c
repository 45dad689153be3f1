/* Implements kernel_window.h. */
#include "fuse/read/kernel_window.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "base/mem.h"
#include "core/policy/access_pattern.h"
#include "runtime/system/mountpoint.h"

enum {
	SMALL_KIB = 128,
	LARGE_KIB = 1024,
	WEIGHTS_MIN = 16 << 20, /* Samples may have the same suffixes. */
	LARGE_MS = 1000,        /* for the open to end */
};

struct kernel_window {
	const struct fs_view *view;
	unsigned kib; /* the last choice; 0 until `fd` is set */
	int fd;       /* of read_ahead_kb, or -1 */
	struct timer shrink;
	struct paged_file {
		uint64_t id, last_len;
		bool unaligned;
	} files[1021]; /* by id */
};

struct kernel_window *kernel_window_new(const struct fs_view *view)
{
	struct kernel_window *w = mem_alloc(sizeof(*w));

	w->view = view;
	list_init(&w->shrink.link);
	return w;
}

static int kernel_window_open(const char *point)
{
	struct mountpoint m;
	char path[64];

	if (!point || mountpoint_of(point, NULL, &m))
		return -1;
	snprintf(path, sizeof(path), "/sys/class/bdi/%u:%u/read_ahead_kb",
		 major(m.device), minor(m.device));
	mountpoint_close(&m);
	return open(path, O_RDWR | O_CLOEXEC);
}

static void kernel_window_set(struct kernel_window *w, unsigned kib)
{
	char text[16] = "";
	unsigned long now;

	if (kib == w->kib)
		return;
	if (!w->kib)
		w->fd = kernel_window_open(w->view->env->o.mountpoint);
	w->kib = kib;
	if (w->fd < 0 || pread(w->fd, text, sizeof(text) - 1, 0) < 0)
		return;
	now = strtoul(text, NULL, 10);
	if (now == SMALL_KIB || now == LARGE_KIB)
		dprintf(w->fd, "%u\n", kib);
}

static void kernel_window_on_shrink(struct timer *t)
{
	kernel_window_set(container_of(t, struct kernel_window, shrink),
			  SMALL_KIB);
}

static bool is_weights(const struct fs_view *view, const struct attr *file)
{
	uint64_t dir;
	char *name = file->length >= WEIGHTS_MIN
			     ? names_copy_name(&view->names, file->id, &dir)
			     : NULL;
	const bool found = name && access_is_named_like_weights(name);

	free(name);
	return found;
}

bool kernel_window_choose(struct kernel_window *w, const struct attr *file)
{
	if (is_weights(w->view, file)) {
		kernel_window_set(w, LARGE_KIB);
		loop_timer_stop(&w->shrink);
		loop_timer_start(w->view->env->loop, &w->shrink, LARGE_MS,
				 kernel_window_on_shrink);
		return true;
	}
	if (file->length > LARGE_KIB << 10)
		kernel_window_set(w, SMALL_KIB);
	return false;
}

bool kernel_window_will_be_large(struct kernel_window *w,
				 const struct attr *file)
{
	if (!is_weights(w->view, file))
		return false;
	if (!w->kib) /* This sets `fd`. */
		kernel_window_set(w, SMALL_KIB);
	return w->fd >= 0;
}

uint64_t kernel_window_excess(struct kernel_window *w, uint64_t id,
			      uint64_t offset, size_t len)
{
	struct paged_file *f = &w->files[id % ARRAY_SIZE(w->files)];
	const uint64_t page = (uint64_t)getpagesize();

	/* The kernel makes a read at the start up to four times as long. */
	if (!offset)
		return len - len / 4;
	if (f->id != id)
		*f = (struct paged_file){ .id = id, .last_len = len };
	/* Unaligned records take now n pages and now n + 1, and on average one
	 * page more than their size. */
	f->unaligned |= f->last_len == len + page || len == f->last_len + page;
	f->last_len = len;
	return f->unaligned ? page - 1 : 0;
}
