/* Implements headroom.h. */
#include "cli/run/space/headroom.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "base/mem.h"
#include "cli/run/slots/trash.h"
#include "cli/run/space/reclaim.h"
#include "launch/local_disk.h"
#include "launch/supervisor.h"
#include "runtime/system/clock.h"
#include "runtime/system/rlimits.h"

#define SLOT_BYTES    (UINT64_C(2) << 20)
#define SEGMENT_BYTES (LEDGER_JOURNAL_BYTES / 3)

enum {
	SLOT_FILES = 16,
	ROLE_FILES = 48,
	TRASH_NAMES = 16 * TRASH_STEP, /* between two probes */
	LOCK_WAIT_MS = 2000,
	LOCK_STEP_US = 5000,
	ASK_MS = 5000, /* without progress */
	ASK_STEP_US = 100000,
};

enum shortage { LACKS_NOTHING, LACKS_FILES, LACKS_BYTES };

bool headroom_is_full(int code)
{
	return code == -ENOSPC || code == -EDQUOT;
}

/* The files have no names, so a killed process leaves nothing.  A file system
 * that cannot answer, or a lack of descriptors, counts as no shortage. */
static enum shortage headroom_probe(const char *root, struct amount wanted)
{
	int *fds = mem_array(wanted.files, sizeof(*fds));
	enum shortage lacks = LACKS_NOTHING;
	size_t n = 0;

	while (n < wanted.files &&
	       (fds[n] = open(root, O_TMPFILE | O_WRONLY | O_CLOEXEC, 0600)) >=
		       0)
		n++;
	if (n < wanted.files && headroom_is_full(-errno))
		lacks = LACKS_FILES;
	for (size_t i = 0; i < n && wanted.bytes && !lacks; i++) {
		const uint64_t len = MIN(wanted.bytes, rlimits_file_size());

		if (fallocate(fds[i], 0, 0, (off_t)len) < 0 &&
		    headroom_is_full(-errno))
			lacks = LACKS_BYTES;
		wanted.bytes -= len;
	}
	while (n)
		close(fds[--n]);
	free(fds);
	return lacks;
}

/* Allocating is the last resort: for a moment it takes the space from running
 * jobs, and on a tmpfs it takes this job's memory. */
static enum shortage headroom_check(const char *root, struct amount wanted)
{
	struct statvfs st;

	if (statvfs(root, &st) == 0 && st.f_blocks &&
	    st.f_bavail * st.f_frsize < wanted.bytes)
		return LACKS_BYTES;
	if (disk_kind_of(root, NULL) == DISK_MEMORY)
		wanted.bytes =
			MIN(wanted.bytes, SLOT_BYTES + LEDGER_JOURNAL_BYTES);
	return headroom_probe(root, wanted);
}

struct headroom {
	struct survey survey;
	const char *own; /* the locked slot, or NULL */
	struct amount wanted;
	/* The shortage has an unknown size, so this doubles whenever it is
	 * freed. */
	struct amount step;
	int root;
	uint64_t lock_end_ms;
};

static bool headroom_is_own(const struct headroom *h,
			    const struct surveyed_slot *s)
{
	return h->own && strcmp(s->dir, h->own) == 0;
}

/* The last of several jobs that start together checks the space for all. */
static enum shortage headroom_check_all(struct headroom *h)
{
	struct amount all = h->wanted;
	struct survey *s = &h->survey;

	if (!h->own)
		return headroom_check(s->root, all);
	survey_take(s, 0);
	for (size_t i = 0; i < s->n_slots; i++) {
		if (!s->slots[i].is_starting ||
		    headroom_is_own(h, &s->slots[i]))
			continue;
		all.bytes += SLOT_BYTES + LEDGER_JOURNAL_BYTES;
		all.files += ROLE_FILES;
	}
	return headroom_check(s->root, all);
}

/* Returns false if nothing is idle. */
static bool headroom_reclaim(struct headroom *h, enum shortage lacks)
{
	struct amount need =
		lacks == LACKS_FILES
			? (struct amount){ .files = h->step.files }
			: (struct amount){ .bytes = h->step.bytes };
	struct survey *s = &h->survey;

	if (trash_empty(s->root, TRASH_NAMES))
		return true;
	survey_take(s, SURVEY_EFFORT);
	for (size_t i = 0; i < s->n_slots; i++)
		s->slots[i].is_held = headroom_is_own(h, &s->slots[i]);
	if (!reclaim_step(s, &need))
		return false;
	if (!amount_any(need))
		*(lacks == LACKS_FILES ? &h->step.files : &h->step.bytes) *= 2;
	return true;
}

/* Without the lock, two starts would fail each other's probes, and lock each
 * other out of the idle slots.  Its holder may be frozen.  Returns whether
 * there is room now. */
static bool headroom_take_idle(struct headroom *h)
{
	enum shortage lacks;

	while (flock(h->root, LOCK_EX | LOCK_NB) < 0 && errno == EWOULDBLOCK &&
	       clock_now_ms() < h->lock_end_ms)
		usleep(LOCK_STEP_US);
	h->step = (struct amount){ h->wanted.bytes / 16, 1 };
	while ((lacks = headroom_check_all(h)) && headroom_reclaim(h, lacks))
		;
	flock(h->root, LOCK_UN);
	return !lacks;
}

/* Nothing idle is left, so such a slot is locked.  Its job may not have a
 * collector yet. */
static bool headroom_others_have_files(const struct headroom *h)
{
	for (size_t i = 0; i < h->survey.n_slots; i++) {
		const struct surveyed_slot *s = &h->survey.slots[i];

		if (s->has_files && !headroom_is_own(h, s))
			return true;
	}
	return false;
}

/* The lower bytes of the account's directory are for claims (state_slots.c). */
static struct flock headroom_ask_byte(short type)
{
	return (struct flock){
		.l_type = type,
		.l_start = (off_t)1 << 62,
		.l_len = 1,
	};
}

static bool headroom_await(struct headroom *h)
{
	const struct flock ask = headroom_ask_byte(F_RDLCK);
	uint64_t least = UINT64_MAX, end_ms = 0;

	h->lock_end_ms = clock_now_ms() + LOCK_WAIT_MS;
	while (!headroom_take_idle(h)) {
		if (!headroom_others_have_files(h))
			return false;
		if (h->survey.cached.bytes + SLOT_BYTES < least) {
			least = h->survey.cached.bytes;
			end_ms = clock_now_ms() + ASK_MS;
			h->lock_end_ms = clock_now_ms() + LOCK_WAIT_MS;
		}
		if (clock_now_ms() >= end_ms)
			return false;
		fcntl(h->root, F_OFD_SETLK, &ask);
		usleep(ASK_STEP_US);
	}
	return true;
}

bool headroom_is_asked(int root)
{
	struct flock lock = headroom_ask_byte(F_WRLCK);

	return !fcntl(root, F_OFD_GETLK, &lock) && lock.l_type != F_UNLCK;
}

static bool headroom_make(const char *root, const char *own,
			  struct amount wanted)
{
	struct headroom h = {
		.survey.root = root,
		.own = own,
		.wanted = wanted,
		.root = open(root, O_RDONLY | O_DIRECTORY | O_CLOEXEC),
	};
	bool has_room;

	if (h.root < 0)
		return false;
	has_room = !headroom_check_all(&h) || headroom_await(&h);
	survey_close(&h.survey);
	close(h.root);
	return has_room;
}

void headroom_for_slot(const char *cache_dir)
{
	struct err ignored;
	char *root = NULL;

	if (!(cache_dir ? local_disk_use(&root, cache_dir, &ignored)
			: local_disk_choose(&root, &ignored)))
		headroom_make(root, NULL,
			      (struct amount){ SLOT_BYTES, SLOT_FILES });
	free(root);
}

bool headroom_regain(const char *root, const char *slot)
{
	return headroom_make(root, slot,
			     (struct amount){ SLOT_BYTES, SLOT_FILES });
}

/* A killed master leaves its open segments.  The next one frees all but the one
 * with data before it allocates its own. */
static uint64_t headroom_journal_bytes(const char *slot)
{
	char *path = mem_printf("%s/master/raft", slot);
	DIR *d = opendir(path);
	const struct dirent *e;
	uint64_t held = 0;
	struct stat st;

	while (d && (e = readdir(d)))
		if (strncmp(e->d_name, "open-", strlen("open-")) == 0 &&
		    fstatat(dirfd(d), e->d_name, &st, 0) == 0)
			held += (uint64_t)st.st_blocks * S_BLKSIZE;
	if (d)
		closedir(d);
	free(path);
	return LEDGER_JOURNAL_BYTES -
	       amount_less(MIN(held, LEDGER_JOURNAL_BYTES), SEGMENT_BYTES);
}

void headroom_for_roles(const char *slot, bool has_journal)
{
	char *root = mem_strn(slot, (size_t)(strrchr(slot, '/') - slot));
	const uint64_t journal = has_journal ? headroom_journal_bytes(slot) : 0;

	headroom_make(root, slot,
		      (struct amount){ SLOT_BYTES + journal, ROLE_FILES });
	free(root);
}
