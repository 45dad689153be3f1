/* Implements memory_ledger.h. */
#include "runtime/memory/memory_ledger.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/amount.h"
#include "base/mem.h"
#include "runtime/loop/loop.h"
#include "runtime/memory/job_memory.h"
#include "runtime/memory/memory.h"
#include "runtime/report/metrics.h"

enum {
	SLOTS = 64,
	UPDATE_MS = 250,
	UNIT = 1 << 20, /* Smaller changes are not written. */
};

static struct {
	struct loop *loop; /* NULL unless it is started */
	struct timer timer;
	struct memory_taker taker;
	int fd;
	off_t slot;
	uint64_t overruns;
	struct memory_use written;
} ledger;

static int ledger_open(const char *state_dir, int flags)
{
	char *path = mem_printf("%s/memory", state_dir);
	const int fd = open(path, flags | O_CLOEXEC, 0600);

	free(path);
	return fd;
}

static struct flock slot_lock(off_t slot)
{
	return (struct flock){ .l_type = F_WRLCK, .l_start = slot, .l_len = 1 };
}

static struct memory_use ledger_sum_others(int fd)
{
	struct memory_use slots[SLOTS], sum = { 0 };
	const ssize_t n = pread(fd, slots, sizeof(slots), 0);

	for (off_t i = 0; i < n / (ssize_t)sizeof(*slots); i++) {
		struct flock lock = slot_lock(i);

		if (fcntl(fd, F_GETLK, &lock) || lock.l_type == F_UNLCK)
			continue;
		sum.buffers += slots[i].buffers;
		sum.names += slots[i].names;
		sum.overruns += slots[i].overruns;
	}
	return sum;
}

/* A mountpoint's shared memory has the buffers of its writers. */
static struct memory_use ledger_measure(void)
{
	const struct memory_taker *t = &ledger.taker;
	const struct memory_resident r = memory_resident();
	const uint64_t held = most(metric_value(METRIC_buffers_used),
				   t->held ? t->held(t->owner) : 0);
	const uint64_t buffers = held + metric_value(METRIC_buffers_spare);

	return (struct memory_use){
		.buffers = (buffers + r.shared) / UNIT * UNIT,
		.names = excess(r.anonymous, buffers) / UNIT * UNIT,
		.overruns = ledger.overruns,
	};
}

static void ledger_update(struct timer *t)
{
	const struct memory_use own = ledger_measure();

	if (memcmp(&own, &ledger.written, sizeof(own)) != 0 &&
	    pwrite(ledger.fd, &own, sizeof(own),
		   ledger.slot * (off_t)sizeof(own)) > 0)
		ledger.written = own;
	if (ledger.taker.resize) {
		const struct memory_use others = ledger_sum_others(ledger.fd);
		const uint64_t used = own.names + others.names + others.buffers;

		ledger.taker.resize(ledger.taker.owner,
				    excess(job_memory_budget(), used));
	}
	loop_timer_start(ledger.loop, t, UPDATE_MS, ledger_update);
}

static bool ledger_take_slot(void)
{
	for (ledger.slot = 0; ledger.slot < SLOTS; ledger.slot++) {
		struct flock lock = slot_lock(ledger.slot);

		if (fcntl(ledger.fd, F_SETLK, &lock) == 0)
			return true;
	}
	return false;
}

void memory_ledger_start(struct loop *loop, const char *state_dir,
			 const struct memory_taker *taker)
{
	if (!job_memory_budget())
		return;
	ledger.fd = ledger_open(state_dir, O_RDWR | O_CREAT);
	if (ledger.fd < 0)
		return;
	if (!ledger_take_slot()) {
		close(ledger.fd);
		return;
	}
	ledger.loop = loop;
	if (taker)
		ledger.taker = *taker;
	ledger.written.names = UINT64_MAX; /* The slot has old figures. */
	list_init(&ledger.timer.link);
	ledger_update(&ledger.timer);
}

void memory_ledger_stop(void)
{
	if (!ledger.loop)
		return;
	loop_timer_stop(&ledger.timer);
	close(ledger.fd);
	ledger.loop = NULL;
}

void memory_ledger_note_overrun(void)
{
	ledger.overruns++;
	if (!ledger.loop)
		return;
	loop_timer_stop(&ledger.timer);
	ledger_update(&ledger.timer);
}

struct memory_use memory_ledger_read(const char *state_dir)
{
	const int fd = ledger_open(state_dir, O_RDONLY);
	struct memory_use sum = { 0 };

	if (fd >= 0) {
		sum = ledger_sum_others(fd);
		close(fd);
	}
	return sum;
}
