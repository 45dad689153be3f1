/* Implements mount_sums.h. */

#include "master/workers/mount_sums.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"

struct summed_worker {
	uint64_t life;
	bool live;
	struct map cached; /* bytes, in place of a pointer, by mount */
};

static int mount_sum_compare(const void *id, const void *sum)
{
	const uint32_t a = *(const uint32_t *)id,
		       b = ((const struct mount_sum *)sum)->id;

	return (a > b) - (a < b);
}

static struct mount_sum *mount_sums_find(const struct mount_sums *s,
					 uint32_t id)
{
	return s->n ? bsearch(&id, s->at, s->n, sizeof(*s->at),
			      mount_sum_compare)
		    : NULL;
}

void mount_sums_add_mount(struct mount_sums *s, uint32_t id, uint64_t root)
{
	assert(!s->n || s->at[s->n - 1].id < id);
	s->at = mem_resize(s->at, s->n + 1, sizeof(*s->at));
	s->at[s->n++] = (struct mount_sum){ .id = id, .root = root };
}

void mount_sums_remove_mount(struct mount_sums *s, uint32_t id)
{
	struct mount_sum *m = mount_sums_find(s, id);
	const struct map_slot *slot;
	size_t at = 0;

	assert(m);
	s->n--;
	memmove(m, m + 1, (size_t)(s->at + s->n - m) * sizeof(*m));
	while ((slot = map_next(&s->workers, &at)))
		map_remove(&((struct summed_worker *)slot->value)->cached, id);
}

static void mount_sum_expire(struct mount_sum *m, uint64_t step)
{
	uint64_t *counts = m->steps[step % MOUNT_STEPS];

	for (int c = 0; c < MOUNT_COUNTERS; c++) {
		m->recent[c] -= counts[c];
		counts[c] = 0;
	}
}

void mount_sums_advance(struct mount_sums *s, uint64_t now_ms)
{
	const uint64_t now = now_ms / MOUNT_STEP_MS;

	for (uint64_t k = s->step + 1; k <= now && k <= s->step + MOUNT_STEPS;
	     k++)
		for (size_t i = 0; i < s->n; i++)
			mount_sum_expire(&s->at[i], k);
	s->step = now;
}

void mount_sums_set_live(struct mount_sums *s, uint32_t worker, bool live)
{
	struct summed_worker *w = map_get(&s->workers, worker);
	const struct map_slot *slot;
	size_t at = 0;

	if (!w || w->live == live)
		return;
	w->live = live;
	while ((slot = map_next(&w->cached, &at))) {
		struct mount_sum *m = mount_sums_find(s, (uint32_t)slot->key);
		const uint64_t bytes = (uintptr_t)slot->value;

		assert(m);
		m->cached_bytes += live ? bytes : -bytes;
	}
}

static void mount_sums_count(const struct mount_sums *s, struct mount_sum *m,
			     size_t counter, uint64_t n)
{
	m->total[counter] += n;
	m->recent[counter] += n;
	m->steps[s->step % MOUNT_STEPS][counter] += n;
}

void mount_sums_add_requests(struct mount_sums *s, struct mount_sum *m,
			     struct billing *b)
{
	for (size_t kind = 0; kind < BILLED_KINDS; kind++)
		mount_sums_count(s, m, MOUNT_REQUESTS + kind,
				 billing_take(b, kind));
}

static void mount_sums_add_sample(struct mount_sums *s, struct summed_worker *w,
				  const struct mount_sample *sample)
{
	struct mount_sum *m = mount_sums_find(s, sample->mount);
	void *bytes = (void *)(uintptr_t)sample->cached_bytes, *before;

	if (!m)
		return;
	for (size_t c = 0; c < MOUNT_COUNTERS && c < sample->counts.n; c++)
		mount_sums_count(s, m, c, sample->counts.at[c]);
	before = bytes ? map_put(&w->cached, m->id, bytes)
		       : map_remove(&w->cached, m->id);
	m->cached_bytes += sample->cached_bytes - (uintptr_t)before;
}

void mount_sums_add(struct mount_sums *s, const struct heartbeat_request *req)
{
	struct summed_worker *w = map_get(&s->workers, req->worker);

	if (!w) {
		w = mem_alloc(sizeof(*w));
		map_put(&s->workers, req->worker, w);
	}
	/* A restarted worker may have lost its cache, and then reports nothing.
	 */
	if (w->life != req->life) {
		mount_sums_set_live(s, req->worker, false);
		map_close(&w->cached);
		*w = (struct summed_worker){ .life = req->life };
	}
	mount_sums_set_live(s, req->worker, true);
	for (size_t i = 0; i < req->mount_samples.n; i++)
		mount_sums_add_sample(s, w, &req->mount_samples.at[i]);
}

void mount_sums_close(struct mount_sums *s)
{
	const struct map_slot *slot;
	size_t at = 0;

	while ((slot = map_next(&s->workers, &at))) {
		map_close(&((struct summed_worker *)slot->value)->cached);
		free(slot->value);
	}
	map_close(&s->workers);
	free(s->at);
}
