/* Tracks which threads read each file that they open, one file at a time. */
#include "fuse/read/fetching_open.h"

enum { PAUSE_MS = 1000 };

static struct opening_thread *thread_slot(struct fetching_opens *f, int tid)
{
	return &f->threads[(unsigned)tid % FETCHING_OPEN_SLOTS];
}

static void note_activity(struct fetching_opens *f, uint64_t now_ms)
{
	if (now_ms - f->active_ms > PAUSE_MS)
		f->reads = 0;
	f->active_ms = now_ms;
}

/* The kernel releases a file only after its READs have ended, so a thread that
 * reads ahead asynchronously also has its previous file open. */
void fetching_open_note_open(struct fetching_opens *f,
			     const struct open_files *open, int tid,
			     uint64_t node)
{
	struct opening_thread *t = thread_slot(f, tid);

	if (t->tid != tid || open_files_count(open, t->node).all)
		t->credit = 0;
	t->tid = tid;
	t->node = node;
}

void fetching_open_note_read(struct fetching_opens *f, int tid, uint64_t node,
			     uint64_t now_ms)
{
	struct opening_thread *t = thread_slot(f, tid);

	if (!tid || t->tid != tid || t->node != node)
		return;
	t->credit = FETCHING_OPEN_CREDIT;
	note_activity(f, now_ms);
	f->reads += f->reads < FETCHING_OPEN_AFTER;
}

bool fetching_open_wanted(struct fetching_opens *f, int tid, uint64_t now_ms)
{
	const struct opening_thread *t = thread_slot(f, tid);

	return t->tid == tid && t->credit && f->reads == FETCHING_OPEN_AFTER &&
	       now_ms - f->active_ms <= PAUSE_MS;
}

void fetching_open_note_miss(struct fetching_opens *f, int tid, uint64_t now_ms)
{
	struct opening_thread *t = thread_slot(f, tid);

	if (t->tid == tid && t->credit)
		t->credit--;
	note_activity(f, now_ms);
}
