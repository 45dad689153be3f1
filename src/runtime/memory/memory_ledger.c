/* Implements memory_ledger.h. */
#include "runtime/memory/memory_ledger.h"

#include <signal.h>
#include <stdatomic.h>
#include <unistd.h>

#include "base/amount.h"
#include "runtime/loop/loop.h"
#include "runtime/memory/job_memory.h"
#include "runtime/memory/job_page.h"
#include "runtime/memory/memory.h"
#include "runtime/report/metrics.h"

struct ledger_slot {
	_Atomic pid_t pid; /* 0 if the slot is free */
	_Atomic uint64_t buffers, names, overruns;
};

enum {
	SLOTS = JOB_PAGE_PART_BYTES / sizeof(struct ledger_slot),
	UPDATE_MS = 250,
	UNIT = 1 << 20, /* Smaller changes resize no buffers. */
};

static struct {
	struct loop *loop; /* NULL unless it is started */
	struct timer timer;
	struct memory_taker taker;
	struct ledger_slot *slot;
	uint64_t overruns;
} ledger;

/* Frees the slot of a process that has ended, before its id is used again. */
static bool ledger_slot_is_taken(struct ledger_slot *slot)
{
	pid_t pid = slot->pid;

	if (pid && kill(pid, 0) < 0)
		atomic_compare_exchange_strong(&slot->pid, &pid, 0);
	return slot->pid != 0;
}

struct memory_use memory_ledger_read(void)
{
	struct ledger_slot *slots = job_page_at(JOB_PAGE_LEDGER);
	struct memory_use sum = { 0 };

	for (size_t i = 0; i < SLOTS; i++) {
		if (&slots[i] == ledger.slot ||
		    !ledger_slot_is_taken(&slots[i]))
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

	ledger.slot->buffers = own.buffers;
	ledger.slot->names = own.names;
	ledger.slot->overruns = own.overruns;
	if (ledger.taker.resize) {
		const struct memory_use others = memory_ledger_read();
		const uint64_t used = own.names + others.names + others.buffers;

		ledger.taker.resize(ledger.taker.owner,
				    excess(job_memory_budget(), used));
	}
	loop_timer_start(ledger.loop, t, UPDATE_MS, ledger_update);
}

static struct ledger_slot *ledger_take_slot(void)
{
	struct ledger_slot *slots = job_page_at(JOB_PAGE_LEDGER);

	for (size_t i = 0; i < SLOTS; i++) {
		pid_t none = 0;

		if (!ledger_slot_is_taken(&slots[i]) &&
		    atomic_compare_exchange_strong(&slots[i].pid, &none,
						   getpid()))
			return &slots[i];
	}
	return NULL;
}

void memory_ledger_start(struct loop *loop, const struct memory_taker *taker)
{
	ledger.slot = job_memory_budget() ? ledger_take_slot() : NULL;
	if (!ledger.slot)
		return;
	ledger.loop = loop;
	if (taker)
		ledger.taker = *taker;
	list_init(&ledger.timer.link);
	ledger_update(&ledger.timer);
}

void memory_ledger_stop(void)
{
	if (!ledger.loop)
		return;
	loop_timer_stop(&ledger.timer);
	ledger.slot->pid = 0;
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
