/*
 * A training job of the checkpoint simulation (rotation.h).  Each rank writes a
 * shard.  Rank 0 then writes the marker and the pointer, and removes old steps.
 */

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "sim/rotation.h"

#define LOG_MODULE "sim"
#include "runtime/report/log.h"

#define SHARD_HEAD 16 /* bytes that identify a shard */

static struct text trainer_describe(const struct trainer *t)
{
	static const char *const layouts[] = { "renamed", "in-place", "nested",
					       "flat", "table" };
	static const char *const pointers[] = { "none", "overwritten",
						"renamed" };

	return text_of("root=%s layout=%s pointer=%s marker=%d each_file=%d "
		       "keep=%u",
		       t->root, layouts[t->layout], pointers[t->pointer],
		       t->has_marker, t->removes_each_file, t->keep);
}

static bool has_step_directories(const struct trainer *t)
{
	return t->layout != LAYOUT_FLAT && t->layout != LAYOUT_TABLE;
}

void trainer_init(struct trainer *t, enum layout layout)
{
	static const size_t sizes[] = { SHARD_HEAD, 3000, 70000, 1100000 };
	const uint64_t n_sizes = 1 + random_below(4);

	t->layout = layout;
	t->pointer = layout == LAYOUT_TABLE
			     ? POINTER_NONE
			     : (enum pointer)random_below(N_POINTERS);
	t->has_marker = layout == LAYOUT_TABLE || random_once_in(2);
	t->removes_each_file = !has_step_directories(t) || !random_once_in(3);
	t->keep = 1 + (unsigned)random_below(3);
	if (layout == LAYOUT_TABLE && random_once_in(2))
		t->keep = 1000;
	for (unsigned rank = 0; rank < N_WORKERS; rank++)
		t->shard_bytes[rank] =
			sizes[rank == 1 ? n_sizes - 1 : random_below(n_sizes)];
	log_info("trainer", "%s shards=%zu,%zu,%zu", trainer_describe(t).s,
		 t->shard_bytes[0], t->shard_bytes[1], t->shard_bytes[2]);
}

/* ---- names; step 0 stands for the temporary directory ---- */

static struct text step_path(const struct trainer *t, unsigned step)
{
	return step ? text_of("%s/step%u", t->root, step)
		    : text_of("%s/tmp", t->root);
}

static struct text rank_path(const struct trainer *t, unsigned step,
			     unsigned rank)
{
	return text_of("%s/rank%u", step_path(t, step).s, rank);
}

static struct text shard_path(const struct trainer *t, unsigned step,
			      unsigned rank)
{
	if (t->layout == LAYOUT_NESTED)
		return text_of("%s/shard", rank_path(t, step, rank).s);
	return text_of("%s%sshard%u", step_path(t, step).s,
		       has_step_directories(t) ? "/" : ".", rank);
}

static struct text marker_path(const struct trainer *t, unsigned step)
{
	if (t->layout == LAYOUT_TABLE)
		return text_of("%s/_log/%u", t->root, step);
	return text_of("%s%sdone", step_path(t, step).s,
		       has_step_directories(t) ? "/" : ".");
}

static struct text pointer_path(const struct trainer *t)
{
	return text_of("%s/latest", t->root);
}

static uint64_t shard_content(unsigned step, unsigned rank)
{
	return (uint64_t)step * N_WORKERS + rank;
}

/* ---- saving ---- */

static void trainer_remove(struct trainer *t, unsigned step)
{
	if (!t->removes_each_file) {
		host_remove(t->hosts, step_path(t, step).s, REMOVE_ALL);
		return;
	}
	if (t->layout != LAYOUT_TABLE)
		host_remove(t->hosts, marker_path(t, step).s, REMOVE_FILE);
	for (unsigned rank = 0; rank < N_WORKERS; rank++) {
		host_remove(t->hosts, shard_path(t, step, rank).s, REMOVE_FILE);
		if (t->layout == LAYOUT_NESTED)
			host_remove(t->hosts, rank_path(t, step, rank).s,
				    REMOVE_DIRECTORY);
	}
	if (has_step_directories(t))
		host_remove(t->hosts, step_path(t, step).s, REMOVE_DIRECTORY);
}

static void trainer_save_shard(struct trainer *t, unsigned under, unsigned rank)
{
	const size_t len = t->shard_bytes[rank];
	void *bytes = mem_alloc(len);

	fake_ufs_bytes(shard_content(t->step, rank), 0, bytes, len);
	host_save(&t->hosts[rank], shard_path(t, under, rank).s, bytes, len);
	free(bytes);
}

static void trainer_save_pointer(struct trainer *t)
{
	const bool renames = t->pointer == POINTER_RENAMED &&
			     !(t->varies && random_once_in(2));
	const struct text path =
		text_of("%s%s", pointer_path(t).s, renames ? ".tmp" : "");

	host_save(t->hosts, path.s, &t->step, sizeof(t->step));
	if (renames)
		host_rename(t->hosts, path.s, pointer_path(t).s);
}

void trainer_save(struct trainer *t)
{
	const unsigned step = ++t->step;
	const unsigned under =
		t->layout == LAYOUT_RENAMED && !(t->varies && random_once_in(2))
			? 0
			: step;
	const unsigned first = (unsigned)random_below(N_WORKERS);

	hosts_select_job(t->hosts, N_WORKERS, t->number);
	if (t->layout == LAYOUT_RENAMED)
		trainer_remove(t, 0); /* A killed save may have left it. */
	for (unsigned i = 0; i < N_WORKERS; i++) {
		trainer_save_shard(t, under, (first + i) % N_WORKERS);
		if (!t->proceed(t->owner))
			return;
	}
	/* Every other marker is empty, and so needs no worker's disk. */
	if (t->has_marker)
		host_save(t->hosts, marker_path(t, under).s, &t->step,
			  step % 2 ? sizeof(t->step) : 0);
	if (!t->proceed(t->owner))
		return;
	if (under != step)
		host_rename(t->hosts, step_path(t, 0).s, step_path(t, step).s);
	if (t->pointer != POINTER_NONE)
		trainer_save_pointer(t);
	while (t->cleaned + t->keep < step && t->proceed(t->owner)) {
		if (++t->cleaned > t->removed)
			t->removed = t->cleaned;
		trainer_remove(t, t->cleaned);
	}
}

/* ---- resuming ---- */

static bool trainer_load(const struct trainer *t, unsigned step)
{
	bool same = true;

	for (unsigned rank = 0; same && rank < N_WORKERS; rank++) {
		const size_t len = t->shard_bytes[rank];
		void *bytes = mem_alloc(len);

		same = host_load(&t->hosts[rank], shard_path(t, step, rank).s,
				 bytes, len) == (ssize_t)len &&
		       fake_ufs_compare(shard_content(step, rank), 0, bytes,
					len) == len;
		free(bytes);
	}
	return same;
}

/* A table keeps the markers of steps whose data was removed before its upload
 * (write-path.md, "Markers"). */
static bool marker_may_be_alone(const struct trainer *t, unsigned step)
{
	return t->layout == LAYOUT_TABLE && step <= t->removed;
}

static bool looks_complete(const struct trainer *t, unsigned step)
{
	if (!t->has_marker || marker_may_be_alone(t, step))
		return trainer_load(t, step);
	return host_load(t->hosts, marker_path(t, step).s, &step,
			 sizeof(step)) >= 0;
}

void trainer_resume(struct trainer *t)
{
	const unsigned stored = t->stored;
	unsigned step = 0;

	if (t->pointer != POINTER_NONE)
		host_load(t->hosts, pointer_path(t).s, &step, sizeof(step));
	else
		for (step = t->step; step && !looks_complete(t, step);)
			step--;
	if (step < stored || !trainer_load(t, step))
		fail("cannot resume from step %u; the storage has step %u (%s)",
		     step, stored, trainer_describe(t).s);
	t->cleaned = 0; /* Removed steps may have reappeared. */
}

/* ---- checks ---- */

static bool is_stored(const struct trainer *t, struct text path)
{
	struct ufs_stat st;

	return fake_ufs_stat(t->storage, path.s, &st) == 0;
}

/* Compares the size of each shard, and up to `limit` bytes. */
static bool has_shards(const struct trainer *t, unsigned step, size_t limit)
{
	bool same = true;

	for (unsigned rank = 0; same && rank < N_WORKERS; rank++) {
		const struct text path = shard_path(t, step, rank);
		const size_t size = t->shard_bytes[rank];
		const size_t len = size < limit ? size : limit;
		void *bytes = mem_alloc(len);
		struct ufs_stat st;

		same = fake_ufs_stat(t->storage, path.s, &st) == 0 &&
		       st.size == size &&
		       fake_ufs_read(t->storage, path.s, 0, bytes, len) > 0 &&
		       fake_ufs_compare(shard_content(step, rank), 0, bytes,
					len) == len;
		free(bytes);
	}
	return same;
}

static bool is_complete(const struct trainer *t, unsigned step)
{
	return has_shards(t, step, SHARD_HEAD) &&
	       (!t->has_marker || is_stored(t, marker_path(t, step)));
}

[[noreturn]] static void trainer_fail(const struct trainer *t,
				      const char *changed, const char *problem,
				      unsigned step)
{
	const char *path;

	for (size_t i = 0; (path = fake_ufs_path(t->storage, i)); i++)
		if (strncmp(path, t->root, strlen(t->root)) == 0)
			log_info("in the storage", "path=%s", path);
	fail("after a change of %s: %s step %u (%s)", changed, problem, step,
	     trainer_describe(t).s);
}

void trainer_check(struct trainer *t, const char *path)
{
	unsigned resumed = 0;

	for (unsigned step = t->step; step; step--) {
		/* Nobody reads a removed step once a newer one is complete. */
		if (resumed && step <= t->removed)
			break;
		if (is_stored(t, marker_path(t, step)) &&
		    !is_complete(t, step) && !marker_may_be_alone(t, step))
			trainer_fail(t, path, "a marker lacks the data of",
				     step);
		if (!resumed && is_complete(t, step))
			resumed = step;
	}
	if (t->pointer != POINTER_NONE) {
		resumed = 0;
		if (fake_ufs_read(t->storage, pointer_path(t).s, 0, &resumed,
				  sizeof(resumed)) >= 0 &&
		    (!resumed || !is_complete(t, resumed)))
			trainer_fail(t, path, "`latest` names the incomplete",
				     resumed);
	}
	if (resumed < t->stored)
		trainer_fail(t, path, "nothing has replaced", t->stored);
	t->stored = resumed;
}

void trainer_check_bytes(const struct trainer *t)
{
	if (!has_shards(t, t->stored, SIZE_MAX))
		fail("%s: step %u has wrong bytes", t->root, t->stored);
}

bool trainer_has_garbage(const struct trainer *t)
{
	for (unsigned step = 0; step <= t->removed; step++)
		for (unsigned rank = 0; rank < N_WORKERS; rank++)
			if (is_stored(t, shard_path(t, step, rank)))
				return true;
	return false;
}
