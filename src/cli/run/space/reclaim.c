/* Implements reclaim.h. */
#include "cli/run/space/reclaim.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "cli/run/slots/slot_dirs.h"
#include "store/pool/pool.h"
#include "store/pool/unshared.h"

enum {
	/* Older files may be outside a sample, so only its oldest ones go. */
	SAMPLE_MOST = SURVEY_EFFORT / 8,
	TRIM_FILES = 16384, /* in one step */
};

static int reclaim_open_pool(const char *root)
{
	char *path = mem_printf("%s/" POOL_NAME, root);
	const int pool =
		open(path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);

	free(path);
	return pool;
}

/* `path` is "XX/NAME".  Returns whether the file is gone. */
static bool reclaim_file(int pool, const char *path, uint64_t before_ms)
{
	struct pool_key key;
	const char *suffix = pool_key_parse((unsigned)strtoul(path, NULL, 16),
					    strchr(path, '/') + 1, &key);
	struct stat st;

	if (fstatat(pool, path, &st, AT_SYMLINK_NOFOLLOW) < 0)
		return errno == ENOENT;
	if (slot_mtime_ms(&st) >= before_ms ||
	    !survey_is_loose(pool, path, &st))
		return false;
	if (suffix && !*suffix)
		pool_remove(pool, key);
	return unlinkat(pool, path, 0) == 0 || errno == ENOENT;
}

void reclaim_older(const char *root, unsigned subdir, uint64_t before_ms)
{
	const int pool = reclaim_open_pool(root);
	char path[PATH_MAX];
	const char *name;
	DIR *dir;

	if (pool < 0)
		return;
	snprintf(path, sizeof(path), "%02x", subdir);
	dir = slot_open_dir(pool, path);
	while ((name = slot_next_name(dir))) {
		snprintf(path, sizeof(path), "%02x/%s", subdir, name);
		reclaim_file(pool, path, before_ms);
	}
	if (dir)
		closedir(dir);
	close(pool);
}

enum choice { ANY_FILES, MARKED_SAVES };

/* Returns whether it has removed a file that was last used by that time. */
static bool reclaim_loose(const struct survey *s, enum choice choice,
			  uint64_t by_ms, struct amount *need)
{
	const int pool = reclaim_open_pool(s->root);
	const size_t most = s->pool_seen < 1 ? SAMPLE_MOST : s->n_loose;
	size_t removed = 0;

	if (pool < 0)
		return false;
	for (size_t i = 0; i < s->n_loose && removed < most; i++) {
		const struct loose_file *f = &s->loose[i];
		const char *path = f->path + strlen(POOL_NAME "/");
		int64_t cut = 0;

		if (f->used_ms > by_ms || !amount_any(*need))
			break;
		if (choice == MARKED_SAVES && !f->goes_first)
			continue;
		if (!need->files && need->bytes < f->bytes)
			cut = unshared_cut(pool, path, need->bytes);
		if (cut > 0)
			amount_take(need, (struct amount){ (uint64_t)cut, 0 });
		else if (!cut && reclaim_file(pool, path, f->used_ms + 1))
			amount_take(need, (struct amount){ f->bytes, 1 });
		else
			continue;
		removed++;
	}
	close(pool);
	return removed > 0;
}

/* What a slot is to give up. */
struct trim {
	enum choice choice;
	uint8_t subdirs[SLOT_SUBDIRS];
	unsigned n;
	size_t files;
	struct amount freed;
	struct amount lacking; /* once the files that become loose are gone */
};

static void trim_add_subdir(struct trim *t, const char *cache)
{
	char *path = mem_printf("%s/%02x", cache, t->subdirs[t->n++]);
	DIR *dir = slot_open_dir(AT_FDCWD, path);
	const char *name;
	struct stat st;

	for (; (name = slot_next_name(dir)); t->files++) {
		if (fstatat(dirfd(dir), name, &st, AT_SYMLINK_NOFOLLOW) < 0 ||
		    st.st_nlink > 2 ||
		    (t->choice == MARKED_SAVES && !survey_goes_first(&st)))
			continue;
		amount_take(&t->lacking,
			    (struct amount){ survey_bytes(&st), 1 });
		if (st.st_nlink == 1) {
			t->freed.bytes += survey_bytes(&st);
			t->freed.files++;
		}
	}
	if (dir)
		closedir(dir);
	free(path);
}

static struct trim trim_plan(const char *slot, enum choice choice,
			     struct amount need)
{
	char *cache = mem_printf("%s/" SLOT_CACHE, slot);
	struct trim t = { .choice = choice, .lacking = need };
	const unsigned n = slot_list_subdirs(AT_FDCWD, cache, t.subdirs);

	while (t.n < n && amount_any(t.lacking) && t.files < TRIM_FILES)
		trim_add_subdir(&t, cache);
	free(cache);
	return t;
}

static bool reclaim_lock(struct slot *slot, const struct surveyed_slot *idle)
{
	if (!idle->is_held)
		return slot_lock(slot, idle->dir);
	*slot = (struct slot){
		.dir = mem_str(idle->dir),
		.fd = open(idle->dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC),
	};
	return true;
}

/* All that takes time comes before the lock, because a job may be waiting for
 * the slot's leftovers. */
static bool reclaim_slot(const struct surveyed_slot *idle, enum choice choice,
			 struct amount *need)
{
	struct trim t = trim_plan(idle->dir, choice, *need);
	bool has_shrunk = false;
	struct slot slot;

	if (choice == MARKED_SAVES && t.lacking.bytes == need->bytes &&
	    t.files < TRIM_FILES)
		return false;
	if (!idle->has_files)
		t.freed = survey_state(idle->dir);
	if (!reclaim_lock(&slot, idle))
		return false;
	if (idle->has_files) {
		has_shrunk = slot_trim(&slot, t.subdirs, t.n);
	} else if (!t.files && !slot_has(&slot, SLOT_MARKER)) {
		slot_remove(&slot);
		has_shrunk = access(idle->dir, F_OK) < 0;
	}
	slot_unlock(&slot);
	if (has_shrunk)
		amount_take(need, t.freed);
	return has_shrunk;
}

bool reclaim_step(const struct survey *s, struct amount *need)
{
	for (size_t i = s->n_slots; i-- > 0;) {
		const struct surveyed_slot *slot = &s->slots[i];
		bool has_removed;

		if (slot->runs && !slot->is_held)
			continue;
		if ((slot->is_marked || slot->is_held) && !slot->has_files)
			continue;
		has_removed = reclaim_loose(s, ANY_FILES, slot->used_ms, need);
		/* Samples find few loose files among many linked ones. */
		if (has_removed && (s->pool_seen >= 1 || !amount_any(*need) ||
				    s->n_loose >= SAMPLE_MOST))
			return true;
		if (reclaim_slot(slot, ANY_FILES, need) || has_removed)
			return true;
	}
	return reclaim_loose(s, ANY_FILES, UINT64_MAX, need);
}

/* A slot gives up whole subdirectories.  Their other files become loose, and
 * keep their place in the order. */
bool reclaim_marked_saves(const struct survey *s, struct amount *need)
{
	if (reclaim_loose(s, MARKED_SAVES, UINT64_MAX, need))
		return true;
	for (size_t i = s->n_slots; s->first_bytes && i-- > 0;) {
		const struct surveyed_slot *slot = &s->slots[i];

		if (!slot->runs && slot->has_files &&
		    survey_has_smaller_saves(&slot->ledger) &&
		    reclaim_slot(slot, MARKED_SAVES, need))
			return true;
	}
	return false;
}
