/* Implements mount_reads.h. */

#include "show/mount_reads.h"

struct mount_numbers mount_numbers_of(schema_u64_array counts)
{
	struct mount_numbers n = { { 0 } };

	for (size_t i = 0; i < MOUNT_COUNTERS && i < counts.n; i++)
		n.at[i] = counts.at[i];
	return n;
}

uint64_t mount_numbers_read_bytes(const struct mount_numbers *n)
{
	return n->at[MOUNT_HIT_BYTES] + n->at[MOUNT_MISS_BYTES];
}

double mount_numbers_hit_ratio(const struct mount_numbers *n)
{
	return (double)n->at[MOUNT_HIT_BYTES] /
	       (double)mount_numbers_read_bytes(n);
}

json_t *billed_requests_json(const uint64_t requests[BILLED_KINDS])
{
	json_t *o = json_object();

	for (int kind = 0; kind < BILLED_KINDS; kind++)
		json_object_set_new(o, billed_kind_name(kind),
				    json_integer((json_int_t)requests[kind]));
	return o;
}

json_t *mount_numbers_json(const struct mount_numbers *n)
{
	static const char *const names[] = {
		[MOUNT_HITS] = "hits",
		[MOUNT_MISSES] = "misses",
		[MOUNT_HIT_BYTES] = "hit_bytes",
		[MOUNT_MISS_BYTES] = "miss_bytes",
		[MOUNT_FETCHED_BYTES] = "fetched_bytes",
	};
	json_t *o = json_object();

	for (size_t i = 0; i < ARRAY_SIZE(names); i++)
		json_object_set_new(o, names[i],
				    json_integer((json_int_t)n->at[i]));
	json_object_set_new(
		o, "storage_wait_ms",
		json_integer(
			(json_int_t)((n->at[MOUNT_WAIT_US] + 999) / 1000)));
	json_object_set_new(o, "byte_hit_ratio",
			    mount_numbers_read_bytes(n)
				    ? json_real(mount_numbers_hit_ratio(n))
				    : json_null());
	json_object_set_new(o, "requests",
			    billed_requests_json(n->at + MOUNT_REQUESTS));
	return o;
}

json_t *mount_reads_json(const struct mount_reads *m)
{
	const struct mount_numbers total = mount_numbers_of(m->total);
	const struct mount_numbers recent = mount_numbers_of(m->recent);

	return json_pack("{s:I, s:I, s:o, s:o}", "id", (json_int_t)m->id,
			 "cached_bytes", (json_int_t)m->cached_bytes, "total",
			 mount_numbers_json(&total), "recent",
			 mount_numbers_json(&recent));
}
