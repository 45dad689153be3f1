/*
 * Runs a generated program while all uploads are slow.  After the program's
 * last call, a second writer stores objects directly in the storage, at names
 * whose changes are still pending.  The master may restart meanwhile, and
 * replies of the storage may be lost.
 *
 * When write-back has ended, a seed fails by one of the following checks.  None
 * of them misses a version that the second writer has replaced itself.
 *
 * `survives` fails if an object of the second writer is gone.  Only a rename,
 * or a link and a removal, may have taken it to another name.
 *
 * `saved` fails if a file that the program has left is neither at its name nor
 * at a conflict name.
 *
 * `whole` fails if removals have left no state whole, without the help of
 * conflict names.  Overwrites and renames proceed despite a conflict of another
 * file, so their earlier versions may be gone.
 */

#include "sim/second_writer.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "core/namespace/conditions/conflicts.h"
#include "lib/sim.h"
#include "sim/program.h"

#define LOG_MODULE "sim"
#include "runtime/report/log.h"

enum {
	/* For this long after a call, acached may look for the version that the
	 * call replaces.  A later object must not count as that version. */
	CHECK_MS = 2000,
	UPLOAD_MS = 10000,
	OBJECTS_MAX = 4,
	/* No file of a program has a size near this one. */
	FIRST_SIZE = 100000,
};

struct second_writer {
	struct site site;
	struct program program;

	/* Object `i` has the size FIRST_SIZE + i. */
	struct foreign_object {
		const char *path;
		uint64_t replaced; /* the size of that version, or 0 */
	} objects[OBJECTS_MAX];
	unsigned n_objects;
};

static uint64_t now_ms(const struct second_writer *w)
{
	return loop_now_ms(w->site.near);
}

/* ---- the storage ---- */

static uint64_t size_at(const struct second_writer *w, const char *path)
{
	uint64_t size = 0;

	return fake_ufs_content(w->site.storage, path, &size) ? size : 0;
}

/* Whether the storage has this version at a path that contains `part`. */
static bool has_version(const struct second_writer *w, uint64_t size,
			const char *part)
{
	const char *path;

	for (size_t i = 0; (path = fake_ufs_path(w->site.storage, i)); i++)
		if (strstr(path, part) && size_at(w, path) == size)
			return true;
	return false;
}

/* Whether the file is stored, or acached is not to blame if it is not. */
static bool is_accounted_for(const struct second_writer *w,
			     const struct state_file *f)
{
	if (f->is_link && !w->site.has_directories)
		return true; /* The storage cannot hold it. */
	for (unsigned i = 0; i < w->n_objects; i++)
		if (w->objects[i].replaced == f->size)
			return true;
	return size_at(w, f->path) == f->size;
}

static uint64_t upload_ms(void *, const char *, uint64_t)
{
	return UPLOAD_MS - random_below(UPLOAD_MS / 2);
}

/* Notes the state that the storage has reached. */
static void on_changed(void *owner, const char *path)
{
	struct second_writer *w = owner;
	struct states *s = &w->program.states;
	struct file_set has = { 0 };

	log_info("storage", "ms=%" PRIu64 " path=%s bytes=%" PRIu64, now_ms(w),
		 path, size_at(w, path));
	trace(now_ms(w));
	for (unsigned i = 0; i < s->n_files; i++)
		set_put(&has, i, is_accounted_for(w, &s->files[i]));
	states_advance(s, &has);
}

static void await_write_back(struct second_writer *w)
{
	const uint64_t began_ms = now_ms(w);
	const struct namespace *ns;

	do {
		if (now_ms(w) - began_ms > 2 * HANG_MS)
			fail("write-back never ends");
		sim_run(w->site.near, 1000);
		if (w->site.master.broken)
			fail("the master is broken: %s",
			     w->site.master.err.msg);
		ns = master_namespace(w->site.master.master);
	} while (!w->site.master.ready ||
		 backlog_below(ns, NAMESPACE_ROOT).entries ||
		 persist_ops_totals(ns).made != persist_ops_totals(ns).settled);
}

/* ---- the second writer ---- */

static bool is_pending(const struct second_writer *w, unsigned file)
{
	const struct state_file *f = &w->program.states.files[file];
	const uint64_t size = size_at(w, f->path);

	return (size < FIRST_SIZE || size >= FIRST_SIZE + OBJECTS_MAX) &&
	       set_has(&w->program.now.files, file) != (size == f->size);
}

static void write_object(struct second_writer *w)
{
	const struct states *s = &w->program.states;
	const char *path = NULL;
	unsigned n = 0;

	for (unsigned i = 0; i < s->n_files; i++)
		if (is_pending(w, i) && random_once_in(++n))
			path = s->files[i].path;
	if (!path)
		return;
	w->objects[w->n_objects] =
		(struct foreign_object){ path, size_at(w, path) };
	log_info("second writer", "ms=%" PRIu64 " path=%s bytes=%u", now_ms(w),
		 path, FIRST_SIZE + w->n_objects);
	fake_ufs_put(w->site.storage, path, FIRST_SIZE + w->n_objects++);
}

/* No storage makes a check and a batch of removals atomic, so the second writer
 * waits for a moment without quick requests. */
static void await_gap(struct second_writer *w)
{
	const struct fake_ufs_numbers *n = fake_ufs_numbers(w->site.storage);
	uint64_t before;

	do {
		before =
			n->stats + n->lists + n->reads + n->copies + n->removes;
		sim_run(w->site.near, 200);
	} while (before !=
		 n->stats + n->lists + n->reads + n->copies + n->removes);
}

static void interfere(struct second_writer *w)
{
	sim_run(w->site.near, CHECK_MS);
	for (uint64_t n = 1 + random_below(OBJECTS_MAX); n; n--) {
		await_gap(w);
		write_object(w);
		sim_run(w->site.near, random_below(UPLOAD_MS / 2));
		if (random_once_in(6))
			site_restart_master(&w->site);
		else if (random_once_in(6))
			fake_ufs_lose(w->site.storage, 1);
	}
}

/* ---- checks ---- */

/* The removal of a file's first name moves its object to a hard link. */
static bool has_renames(const struct program *p)
{
	for (unsigned i = 0; i < p->n_statements; i++)
		if (p->statements[i].verb == VERB_RENAME ||
		    p->statements[i].verb == VERB_LINK)
			return true;
	return false;
}

static void check_survives(const struct second_writer *w)
{
	for (unsigned i = 0; i < w->n_objects; i++)
		if (size_at(w, w->objects[i].path) != FIRST_SIZE + i &&
		    !(has_renames(&w->program) &&
		      has_version(w, FIRST_SIZE + i, "")))
			fail("survives: the second writer's %s is gone",
			     w->objects[i].path);
}

static void check_saved(const struct second_writer *w)
{
	const struct states *s = &w->program.states;

	for (unsigned i = 0; i < s->n_files; i++)
		if (set_has(&w->program.now.files, i) &&
		    !is_accounted_for(w, &s->files[i]) &&
		    !has_version(w, s->files[i].size, CONFLICT_INFIX))
			fail("saved: %s is not stored", s->files[i].path);
}

/* Whether two paths are at or below one of the program's names. */
static bool share_name(const struct program *p, const char *a, const char *b)
{
	const size_t root = strlen(p->root.s);
	const size_t len = root + strcspn(a + root, "/");

	return strncmp(a, b, len) == 0 && (!b[len] || b[len] == '/');
}

/* Whether the program has renamed the file, or has used its name again after
 * the file had left it. */
static bool is_superseded(const struct program *p, unsigned file)
{
	const struct states *s = &p->states;
	const struct state_file *f = &s->files[file];
	size_t left = s->n;

	while (left && !set_has(&s->at[left - 1].files, file))
		left--;
	assert(left);
	for (size_t at = left; at < s->n; at++)
		for (unsigned i = 0; i < s->n_files; i++)
			if (set_has(&s->at[at].files, i) &&
			    !set_has(&s->at[left - 1].files, i) &&
			    (s->files[i].size == f->size ||
			     share_name(p, f->path, s->files[i].path)))
				return true;
	return false;
}

static void check_whole(struct second_writer *w)
{
	struct states *s = &w->program.states;
	struct file_set has = { 0 };

	for (unsigned i = 0; i < s->n_files; i++)
		set_put(&has, i,
			is_accounted_for(w, &s->files[i]) ||
				is_superseded(&w->program, i));
	if (!states_advance(s, &has))
		fail("whole: removals have left no state whole");
}

/* ---- a seed ---- */

static void on_pause(void *owner, uint64_t ms)
{
	const struct second_writer *w = owner;

	sim_run(w->site.near, ms);
}

void second_writer_run(uint64_t seed)
{
	struct second_writer *w = mem_alloc(sizeof(*w));
	struct states *s = &w->program.states;

	random_seed(seed);
	log_info("scenario", "name=second-writer");
	w->site = (struct site){
		.n_hosts = 1 + (unsigned)random_below(2),
		.replicas = 1,
		.one_writer = seed % 2,
		.observer = { w, upload_ms, on_changed },
	};
	w->program.site = &w->site;
	w->program.pause = on_pause;
	w->program.owner = w;
	program_generate(&w->program);
	site_start(&w->site, seed);
	for (uint64_t n = 1 + random_below(3); n; n--)
		program_run_round(&w->program);
	await_write_back(w);
	s->reached = s->n - 1;
	for (uint64_t n = 1 + random_below(3); n; n--)
		program_run_round(&w->program);
	program_end(&w->program);
	interfere(w);
	await_write_back(w);
	check_survives(w);
	check_saved(w);
	check_whole(w);
	site_stop(&w->site);
	states_close(s);
	free(w);
}
