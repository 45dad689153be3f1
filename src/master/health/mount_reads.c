/* Implements mount_reads.h. */

#include "master/health/mount_reads.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "runtime/report/metrics.h"

enum { PATH_SHOWN = 4096 };

static_assert(METRICS_BY_MOUNT == MOUNT_COUNTERS + 1,
	      "one metric per counter, in the same order, and cached bytes");

/* The ids of mounts grow, and are not reused. */
static void mount_reads_update(struct term *t)
{
	const struct namespace *ns = journal_namespace(t->o.journal);
	struct mount_sums *s = &t->mount_sums;
	struct mount_view v;

	mount_sums_advance(s, loop_now_ms(t->o.loop));
	if (!s->since_ms)
		s->since_ms = t->o.wall_ms(t->o.owner);
	else if (s->mount_changes == t->mount_changes)
		return;
	s->mount_changes = t->mount_changes;
	for (size_t i = s->n; i-- > 0;)
		if (namespace_mount(ns, s->at[i].id, &v))
			mount_sums_remove_mount(s, s->at[i].id);
	while (!namespace_next_mount(ns, s->n ? s->at[s->n - 1].id : 0, &v))
		mount_sums_add_mount(s, v.id, v.root);
}

uint32_t *mount_reads_heartbeat(struct term *t,
				const struct heartbeat_request *req,
				struct heartbeat_reply *reply)
{
	const struct namespace *ns = journal_namespace(t->o.journal);
	const schema_u64_array files = req->unknown_mounts;
	struct inode_view v;
	uint32_t *mounts;

	if (reply->register_again)
		return NULL;
	mount_reads_update(t);
	mount_sums_add(&t->mount_sums, req);
	mounts = mem_array(files.n + 1, sizeof(*mounts));
	for (size_t i = 0; i < files.n; i++)
		mounts[i] = namespace_get(ns, files.at[i], &v) ? 0 : v.mount;
	reply->file_mounts = (schema_u32_array){ mounts, files.n };
	return mounts;
}

schema_mount_reads_array mount_reads_list(struct term *t)
{
	const struct namespace *ns = journal_namespace(t->o.journal);
	struct mount_sums *s = &t->mount_sums;
	struct mount_reads *all;
	char path[PATH_SHOWN];
	size_t n = 0;

	mount_reads_update(t);
	for (size_t i = 0; i < t->workers.n; i++)
		mount_sums_set_live(s, t->workers.at[i]->id,
				    t->workers.at[i]->live);
	all = mem_array(s->n + 1, sizeof(*all));
	for (size_t i = 0; i < s->n; i++) {
		struct mount_sum *m = &s->at[i];
		struct storage *own = map_get(&t->mounts.by_id, m->id);

		if (own)
			mount_sums_add_requests(s, m, storage_billing(own));
		if (namespace_path(ns, m->root, path, sizeof(path)) < 0)
			continue;
		all[n++] = (struct mount_reads){
			.id = m->id,
			.path = { mem_str(path), strlen(path) },
			.total = { m->total, MOUNT_COUNTERS },
			.recent = { m->recent, MOUNT_COUNTERS },
			.cached_bytes = m->cached_bytes,
		};
	}
	return (schema_mount_reads_array){ all, n };
}

void mount_reads_free(schema_mount_reads_array mounts)
{
	for (size_t i = 0; i < mounts.n; i++)
		free((char *)(uintptr_t)mounts.at[i].path.ptr);
	free((void *)(uintptr_t)mounts.at);
}

void mount_reads_publish(struct term *t)
{
	schema_mount_reads_array mounts;
	struct metric_mount *series;

	if (!t) {
		metrics_set_mounts(NULL, 0);
		return;
	}
	mounts = mount_reads_list(t);
	series = mem_array(mounts.n + 1, sizeof(*series));
	for (size_t i = 0; i < mounts.n; i++) {
		const struct mount_reads *m = &mounts.at[i];

		series[i].id = m->id;
		series[i].path = mem_strn(m->path.ptr, m->path.len);
		memcpy(series[i].values, m->total.at,
		       MOUNT_COUNTERS * sizeof(uint64_t));
		series[i].values[MOUNT_COUNTERS] = m->cached_bytes;
	}
	metrics_set_mounts(series, mounts.n);
	mount_reads_free(mounts);
}
