/* Implements survey.h. */
#include "cli/run/space/survey.h"

#include <fcntl.h>
#include <fts.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/mem.h"
#include "cli/run/slots/slot_dirs.h"
#include "launch/run_hints.h"
#include "runtime/secrets/secret.h"
#include "store/pool/pool.h"

enum {
	/* A slot's links to the pool add nothing, so few are examined. */
	LINK_EFFORT = 64,
	LOOSE_MAX = 65536,
};

struct sample {
	double sum, squares;
};

/* The walk over the pool, or over the cache of one slot. */
struct walk {
	struct survey *s;
	const char *top; /* below the root */
	bool is_pool;
	size_t effort; /* that is left */
	uint64_t listed, examined;
	struct sample small, huge, files;
};

static void sample_add(struct sample *s, uint64_t value)
{
	s->sum += (double)value;
	s->squares += (double)value * (double)value;
}

/* Extrapolates to the part that was not seen, less two standard errors. */
static uint64_t sample_total(const struct sample *s, double seen)
{
	double error = s->sum;

	if (s->sum < 1)
		return 0;
	for (int i = 0; i < 32; i++) /* Newton's square root */
		error = (error + s->squares / error) / 2;
	return (uint64_t)(s->sum + MAX(s->sum - 2 * error, 0) * (1 / seen - 1));
}

bool survey_is_loose(int dir, const char *path, const struct stat *st)
{
	const char *suffix = strchr(path, '.');
	bool is_orphan;
	char *base;

	if (st->st_nlink != 1 || S_ISDIR(st->st_mode))
		return false;
	if (!suffix)
		return true;
	base = mem_strn(path, (size_t)(suffix - path));
	is_orphan = fstatat(dir, base, &(struct stat){ 0 }, 0) < 0;
	free(base);
	return is_orphan;
}

/* Takes over `path`. */
static void survey_add_loose(struct survey *s, char *path,
			     const struct stat *st)
{
	if (s->n_loose == LOOSE_MAX) {
		free(path);
		return;
	}
	if (powerof2(s->n_loose))
		s->loose = mem_resize(s->loose, 2 * s->n_loose + 1,
				      sizeof(*s->loose));
	s->loose[s->n_loose++] =
		(struct loose_file){ path, slot_mtime_ms(st), survey_bytes(st),
				     survey_goes_first(st) };
}

static void walk_file(struct walk *w, int dir, const char *subdir,
		      const char *name)
{
	struct survey *s = w->s;
	struct stat st;

	w->examined++;
	w->effort--;
	if (fstatat(dir, name, &st, AT_SYMLINK_NOFOLLOW) < 0)
		return;
	if (!w->is_pool && st.st_nlink > 1) {
		w->effort -= MIN(w->effort, LINK_EFFORT);
		return;
	}
	if (map_get(&s->huge, st.st_ino))
		return;
	sample_add(&w->files, 1);
	if (survey_goes_first(&st))
		s->first_bytes += survey_bytes(&st);
	if (s->huge_bytes && survey_bytes(&st) >= s->huge_bytes) {
		sample_add(&w->huge, survey_bytes(&st));
		s->huge_total += survey_bytes(&st);
		map_put(&s->huge, st.st_ino, mem_printf("%s/%s", subdir, name));
	} else {
		sample_add(&w->small, survey_bytes(&st));
	}
	if (w->is_pool && survey_is_loose(dir, name, &st))
		survey_add_loose(s, mem_printf("%s/%s", subdir, name), &st);
}

static void walk_subdir(struct walk *w, int root, unsigned number)
{
	char *path = mem_printf("%s/%02x", w->top, number);
	DIR *dir = slot_open_dir(root, path);
	const char *name;

	for (; (name = slot_next_name(dir)); w->listed++)
		if (w->effort)
			walk_file(w, dirfd(dir), path, name);
	if (dir)
		closedir(dir);
	free(path);
}

/* Adds to *sum, and returns the part of the files that it has seen. */
static double walk_tree(struct walk *w, int root, struct amount *sum)
{
	uint8_t subdirs[SLOT_SUBDIRS];
	const unsigned n = slot_list_subdirs(root, w->top, subdirs);
	unsigned visited = 0;
	double seen = 1;
	uint16_t first;

	secret_random(&first, sizeof(first));
	while (visited < n && w->effort)
		walk_subdir(w, root, subdirs[(first + visited++) % n]);
	if (n && w->listed)
		seen = (double)(visited * w->examined) /
		       (double)(n * w->listed);
	sum->bytes +=
		sample_total(&w->small, seen) + sample_total(&w->huge, seen);
	sum->files += sample_total(&w->files, seen);
	if (w->files.sum > 0)
		w->s->seen = MIN(w->s->seen, seen);
	return seen;
}

static const char *survey_name(const struct survey *s, const char *slot)
{
	return slot + strlen(s->root) + 1;
}

/* Returns the sum that a file belongs to. */
static struct amount *survey_sum_of(struct survey *s, const char *path)
{
	for (size_t i = 0; i < s->n_slots; i++) {
		const char *name = survey_name(s, s->slots[i].dir);

		if (strncmp(path, name, strlen(name)) == 0)
			return &s->slots[i].alone;
	}
	return &s->cached;
}

static void survey_count_huge(struct survey *s, int root)
{
	struct map known = s->huge;
	const struct map_slot *e;
	struct stat st;

	map_init(&s->huge);
	for (size_t at = 0; (e = map_next(&known, &at));) {
		char *path = e->value;
		const bool in_pool =
			strncmp(path, POOL_NAME, strlen(POOL_NAME)) == 0;
		struct amount *sum = survey_sum_of(s, path);

		if (fstatat(root, path, &st, AT_SYMLINK_NOFOLLOW) < 0 ||
		    st.st_ino != e->key || (!in_pool && st.st_nlink > 1)) {
			free(path);
			continue;
		}
		map_put(&s->huge, e->key, path);
		sum->bytes += survey_bytes(&st);
		sum->files++;
		if (survey_goes_first(&st))
			s->first_bytes += survey_bytes(&st);
		s->huge_total += survey_bytes(&st);
		if (in_pool && survey_is_loose(root, path, &st))
			survey_add_loose(s, mem_str(path), &st);
	}
	map_close(&known);
}

/* A collector locks its ledger.  Older releases have only the tasks' locks. */
static struct surveyed_slot survey_slot(const struct slot_entry *e)
{
	const int dir = open(e->dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	const int fd = openat(dir, LEDGER_NAME, O_RDONLY | O_CLOEXEC);
	const struct meeting_options none = { .use = &(struct slot_use){ 0 } };
	struct slot record = { .dir = e->dir, .fd = dir };
	struct flock lock = { .l_type = F_WRLCK };
	struct surveyed_slot slot = {
		.dir = e->dir,
		.used_ms = e->used_ms,
		.reported_s = e->used_ms / 1000,
		.ledger = ledger_read(fd),
	};
	struct stat st;

	slot_load(&record, &none);
	slot.use = record.use;
	slot.is_marked = record.offer.unpersisted;
	if (fd >= 0) {
		slot.runs = !fcntl(fd, F_OFD_GETLK, &lock) &&
			    lock.l_type != F_UNLCK;
		slot.is_starting = slot.runs && !slot.ledger.report.capacity &&
				   !slot_has(&record, "worker/sock");
		if (fstat(fd, &st) == 0)
			slot.reported_s = (uint64_t)st.st_mtime;
		close(fd);
	} else {
		slot.runs = run_has_task(e->dir);
	}
	if (dir >= 0)
		close(dir);
	return slot;
}

static void survey_list_slots(struct survey *s)
{
	struct slot_entry *all = slot_list(s->root);

	for (const struct slot_entry *e = all; e->dir; e++) {
		s->slots =
			mem_resize(s->slots, s->n_slots + 1, sizeof(*s->slots));
		s->slots[s->n_slots++] = survey_slot(e);
	}
	free(all);
}

static int survey_compare(const void *a, const void *b)
{
	const struct loose_file *x = a, *y = b;

	if (x->used_ms == y->used_ms)
		return strcmp(x->path, y->path);
	return x->used_ms < y->used_ms ? -1 : 1;
}

static void survey_clear(struct survey *s)
{
	while (s->n_loose)
		free(s->loose[--s->n_loose].path);
	while (s->n_slots)
		free(s->slots[--s->n_slots].dir);
	s->cached = (struct amount){ 0 };
	s->huge_total = s->first_bytes = 0;
	s->seen = s->pool_seen = 1;
}

void survey_take(struct survey *s, size_t effort)
{
	const int root = open(s->root, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	struct walk w = { s, POOL_NAME, true, .effort = effort };

	survey_clear(s);
	if (root < 0)
		return;
	survey_list_slots(s);
	survey_count_huge(s, root);
	s->pool_seen = walk_tree(&w, root, &s->cached);
	for (size_t i = 0; i < s->n_slots; i++) {
		struct surveyed_slot *slot = &s->slots[i];
		char *top =
			mem_printf("%s/" SLOT_CACHE, survey_name(s, slot->dir));

		w = (struct walk){ s, top, .effort = effort };
		walk_tree(&w, root, &slot->alone);
		slot->has_files = w.listed > 0;
		s->cached.bytes += slot->alone.bytes;
		s->cached.files += slot->alone.files;
		free(top);
	}
	close(root);
	if (s->n_loose)
		qsort(s->loose, s->n_loose, sizeof(*s->loose), survey_compare);
}

void survey_close(struct survey *s)
{
	const struct map_slot *e;

	survey_clear(s);
	for (size_t at = 0; (e = map_next(&s->huge, &at));)
		free(e->value);
	map_close(&s->huge);
	free(s->loose);
	free(s->slots);
}

struct amount survey_state(const char *slot)
{
	FTS *tree = slot_walk(slot, "");
	struct amount sum = { 0 };
	FTSENT *e;

	while ((e = fts_read(tree))) {
		if (e->fts_info != FTS_F && e->fts_info != FTS_D)
			continue;
		if (strcmp(e->fts_parent->fts_name, "cache") == 0)
			fts_set(tree, e, FTS_SKIP);
		sum.bytes += survey_bytes(e->fts_statp);
		sum.files++;
	}
	fts_close(tree);
	return sum;
}
