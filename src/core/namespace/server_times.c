/* Implements server_times.h. */

#include "core/namespace/server_times.h"

#include "base/mem.h"
#include "base/snapshot_mount.h"
#include "base/time_ns.h"
#include "core/namespace/persist/written.h"
#include "core/namespace/tree/uncompared.h"

static_assert(sizeof(void *) == sizeof(uint64_t), "a map's value is a time");

void server_times_close(struct server_times *t)
{
	map_close(&t->by_id);
	map_close(&t->unused);
	*t = (struct server_times){ 0 };
}

void server_times_attach(struct namespace *ns, struct server_times *t)
{
	server_times_close(t);
	ns->times = t;
}

static bool times_apply_to(const struct namespace *ns, uint32_t slot)
{
	const struct mount *m = mount_of(ns, slot);

	return ns->times && m && mode_is_file(mode_of(ns, slot)) &&
	       inode_at(ns, slot)->length &&
	       !uri_is_snapshot(at_ref(ns, m->uri), m->uri_len);
}

static bool times_are_used(const struct namespace *ns, uint32_t slot)
{
	return times_apply_to(ns, slot) &&
	       !map_get(&ns->times->unused, mount_of(ns, slot)->id);
}

/* The time of a file that is not in the table.  Drivers report whole seconds,
 * so an mtime with a fraction was set through acached. */
static uint64_t times_implied(const struct namespace *ns, uint32_t slot)
{
	const uint64_t mtime_ns = inode_at(ns, slot)->mtime_ns;

	if (own_has(ns, slot, OWN_TIME) || mtime_ns % TIME_NS_S ||
	    mount_stores_metadata(ns, mount_of(ns, slot)))
		return SERVER_TIME_UNKNOWN;
	return server_time_of((int64_t)(mtime_ns / TIME_NS_S));
}

uint64_t server_times_at(const struct namespace *ns, uint32_t slot)
{
	uint64_t time;

	if (!times_apply_to(ns, slot))
		return SERVER_TIME_UNUSED;
	time = (uintptr_t)map_get(&ns->times->by_id, inode_id(ns, slot));
	return time ? time : times_implied(ns, slot);
}

uint64_t server_times_get(const struct namespace *ns, uint64_t id)
{
	return times_are_used(ns, (uint32_t)id)
		       ? server_times_at(ns, (uint32_t)id)
		       : SERVER_TIME_UNUSED;
}

/* ---- following records ---- */

void server_times_drop(struct namespace *ns, uint32_t slot)
{
	if (ns->times)
		map_remove(&ns->times->by_id, inode_id(ns, slot));
}

void server_times_set(struct namespace *ns, uint32_t slot, uint64_t time)
{
	if (time && times_apply_to(ns, slot) && time != times_implied(ns, slot))
		map_put(&ns->times->by_id, inode_id(ns, slot),
			(void *)(uintptr_t)time);
	else
		server_times_drop(ns, slot);
}

void server_times_keep(struct namespace *ns, uint32_t slot)
{
	const uint64_t id = inode_id(ns, slot), time = server_times_get(ns, id);

	if (server_time_is_known(time))
		map_put(&ns->times->by_id, id, (void *)(uintptr_t)time);
}

void server_times_found(struct namespace *ns, uint32_t slot,
			const struct learn_record *r, const struct found *f)
{
	const bool is_marked =
		f > r->found.at && f[-1].server_time & SERVER_TIME_REWRITTEN;
	uint64_t time = f->server_time;

	if (!times_apply_to(ns, slot))
		return;
	if (time)
		map_remove(&ns->times->unused, mount_of(ns, slot)->id);
	else
		map_put(&ns->times->unused, mount_of(ns, slot)->id, ns->times);
	/* The time may be that of a source whose copy is already journalled. */
	if (time && r->moving)
		time = SERVER_TIME_UNKNOWN;
	server_times_set(ns, slot,
			 is_marked ? time | SERVER_TIME_REWRITTEN : time);
}

/* After a copy of other bytes, the old time stays and reveals the change. */
void server_times_copied(struct namespace *ns, uint32_t slot, uint64_t source)
{
	if (!server_time_differs(server_times_at(ns, slot), source))
		server_times_set(ns, slot, SERVER_TIME_UNKNOWN);
}

/* ---- for the leader ---- */

/* Returns the slot of the file with the name and version of `f`, or 0. */
static uint32_t times_find(const struct namespace *ns, uint64_t dir_id,
			   const struct found *f)
{
	struct stored_version version;
	schema_bytes target;
	uint32_t dir, slot;

	if (!server_time_is_known(f->server_time) ||
	    inode_lookup(ns, dir_id, &dir) || !is_dir(ns, dir))
		return 0;
	slot = tree_child(ns, dir, f->name.ptr, f->name.len);
	if (!slot)
		slot = uncompared_child(ns, dir, f->name);
	if (!slot || !times_apply_to(ns, slot) || dirty_of(ns, slot))
		return 0;
	inode_strings(ns, slot, &version, &target);
	return version_is(version, f->version) ? slot : 0;
}

bool server_times_lack(const struct namespace *ns, uint64_t dir,
		       const struct found *f)
{
	const uint32_t slot = times_find(ns, dir, f);

	return slot &&
	       !server_time_is_known(server_times_get(ns, inode_id(ns, slot)));
}

static bool times_show_rewrite(const struct namespace *ns, uint64_t dir,
			       const struct found *f)
{
	const uint32_t slot = times_find(ns, dir, f);

	return slot &&
	       server_time_differs(server_times_at(ns, slot), f->server_time) &&
	       namespace_is_news(ns, dir, f);
}

struct found *server_times_mark_rewritten(const struct namespace *ns,
					  struct learn_record *r)
{
	struct found *all;
	size_t n = 0;

	for (size_t i = 0; !r->moving && i < r->found.n; i++)
		n += times_show_rewrite(ns, r->dir, &r->found.at[i]);
	if (!n)
		return NULL;
	all = mem_array(r->found.n + n, sizeof(*all));
	n = 0;
	for (size_t i = 0; i < r->found.n; i++) {
		if (times_show_rewrite(ns, r->dir, &r->found.at[i])) {
			all[n] = r->found.at[i];
			all[n].version.len = 0;
			all[n++].server_time |= SERVER_TIME_REWRITTEN;
		}
		all[n++] = r->found.at[i];
	}
	r->found = (schema_found_array){ all, n };
	return all;
}
