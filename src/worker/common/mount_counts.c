/* Implements mount_counts.h. */

#include "worker/common/mount_counts.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"

struct counted_mount {
	uint32_t id;
	bool is_queued;
	struct counted_mount *next;
	uint64_t counts[MOUNT_COUNTERS], cached_bytes;
};

static struct counted_mount *mount_counts_get(struct mount_counts *c,
					      uint32_t id)
{
	struct counted_mount *m = map_get(&c->by_id, id);

	if (!m) {
		m = mem_alloc(sizeof(*m));
		m->id = id;
		map_put(&c->by_id, id, m);
	}
	return m;
}

static void mount_counts_queue(struct mount_counts *c, struct counted_mount *m)
{
	if (m->is_queued || !m->id)
		return;
	m->is_queued = true;
	m->next = NULL;
	if (c->first_changed)
		c->last_changed->next = m;
	else
		c->first_changed = m;
	c->last_changed = m;
}

void mount_counts_add(struct mount_counts *c, uint32_t mount,
		      enum mount_counter counter, uint64_t n)
{
	struct counted_mount *m = mount_counts_get(c, mount);

	m->counts[counter] += n;
	mount_counts_queue(c, m);
}

void mount_counts_add_read(struct mount_counts *c, uint32_t mount, bool is_miss,
			   uint64_t bytes)
{
	struct counted_mount *m = mount_counts_get(c, mount);

	m->counts[is_miss ? MOUNT_MISSES : MOUNT_HITS]++;
	m->counts[is_miss ? MOUNT_MISS_BYTES : MOUNT_HIT_BYTES] += bytes;
	mount_counts_queue(c, m);
}

void mount_counts_set_cached(struct mount_counts *c, uint32_t mount,
			     uint64_t bytes)
{
	struct counted_mount *m = mount_counts_get(c, mount);

	if (m->cached_bytes != bytes)
		mount_counts_queue(c, m);
	m->cached_bytes = bytes;
}

schema_mount_sample_array mount_counts_take(struct mount_counts *c,
					    struct mount_samples *out)
{
	size_t n;

	for (n = 0; n < MOUNT_SAMPLES_MAX && c->first_changed; n++) {
		struct counted_mount *m = c->first_changed;

		c->first_changed = m->next;
		m->is_queued = false;
		memcpy(out->counts[n], m->counts, sizeof(m->counts));
		memset(m->counts, 0, sizeof(m->counts));
		out->at[n] = (struct mount_sample){
			.mount = m->id,
			.counts = { out->counts[n], MOUNT_COUNTERS },
			.cached_bytes = m->cached_bytes,
		};
	}
	return (schema_mount_sample_array){ out->at, n };
}

void mount_counts_resend(struct mount_counts *c)
{
	const struct map_slot *slot;
	size_t at = 0;

	while ((slot = map_next(&c->by_id, &at)))
		mount_counts_queue(c, slot->value);
}

void mount_counts_close(struct mount_counts *c)
{
	const struct map_slot *slot;
	size_t at = 0;

	while ((slot = map_next(&c->by_id, &at)))
		free(slot->value);
	map_close(&c->by_id);
	*c = (struct mount_counts){ 0 };
}
