/* Implements live_mounts.h. */
#include "cli/run/mount/live_mounts.h"

#include <fcntl.h>
#include <jansson.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "base/path.h"
#include "cli/own_slots.h"
#include "cli/run/mount/folder.h"
#include "cli/run/slots/slot.h"
#include "launch/local_disk.h"
#include "launch/node.h"
#include "launch/run_hints.h"
#include "ufs/driver.h"

struct mount_search {
	const struct run_options *o;
	const struct run_settings *settings;
	struct run_words seen; /* the slots that have been examined */
	struct live_mount *found;
	size_t n;
};

/* What the slot of a mount records. */
struct mount_record {
	const char *slot, *uri, *folder;
	uint64_t identity;
};

/* ---- one slot ---- */

static bool live_mount_is_marked(const char *slot)
{
	char *path = mem_printf("%s/" SLOT_MARKER, slot);
	const bool is = access(path, F_OK) == 0;

	free(path);
	return is;
}

/* The roles outlive a killed holder.  They also run while a later job persists
 * the leftovers, but slots_await() deals with that. */
static bool live_mount_has_processes(const char *slot)
{
	struct run_hints hints = { 0 };
	struct local_node node;
	bool runs = false;

	if (run_has_task(slot))
		return true;
	run_hints_read(slot, &hints);
	if (hints.interrupted_ms)
		return false;
	if (node_read(&node, slot, NULL) == 0)
		for (size_t i = 0; i < node.n; i++)
			runs |= node.roles[i].runs;
	node_close(&node);
	return runs;
}

enum live_mount_state live_mount_state(const char *slot)
{
	const bool runs = live_mount_has_processes(slot);

	if (!live_mount_is_marked(slot))
		return LIVE_MOUNT_PERSISTED;
	return runs ? LIVE_MOUNT_RUNS : LIVE_MOUNT_ABANDONED;
}

/* Returns 0 if the record cannot be read. */
static uint64_t live_mount_identity(const char *dir)
{
	const struct meeting_options none = { .use = &(struct slot_use){ 0 } };
	struct slot slot = {
		.dir = mem_str(dir),
		.fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC),
	};

	slot_load(&slot, &none);
	slot_unlock(&slot);
	return slot.use.n ? slot.use.storages[0].identity : 0;
}

/* ---- overlaps ---- */

static const char *uri_after_scheme(const char *uri)
{
	const char *end = strstr(uri, "://");

	return end ? end + strlen("://") : uri;
}

/* Returns the directory of the mount that a storage of the job shows too,
 * without a leading slash, or NULL. */
static const char *live_mount_overlap(const struct mount_record *m,
				      const char *uri,
				      const struct run_words *options)
{
	const char *its = uri_after_scheme(m->uri);
	const char *ours = uri_after_scheme(uri);
	const char *below = path_inside(its, strlen(its), ours);

	if (!below && path_inside(ours, strlen(ours), its))
		below = "";
	if (!below || ufs_driver_for(uri) != ufs_driver_for(m->uri) ||
	    !settings_share_server(uri, options, m->uri, m->identity))
		return NULL;
	return below;
}

static void search_add(struct mount_search *s, const struct mount_record *m,
		       const char *below)
{
	char *path = mem_printf("/%s", below);

	for (const struct live_mount *l = s->found; l->slot; l++)
		if (strcmp(l->slot, m->slot) == 0 &&
		    path_inside(l->path, strlen(l->path), path)) {
			free(path);
			return;
		}
	s->found = mem_resize(s->found, s->n + 2, sizeof(*s->found));
	s->found[s->n++] = (struct live_mount){ mem_str(m->slot),
						mem_str(m->folder), path };
	s->found[s->n].slot = NULL;
}

/* With --s3, the job can reach each bucket of its server. */
static void search_add_overlaps(struct mount_search *s,
				const struct mount_record *m)
{
	char *s3 = mem_printf("s3://%s", uri_after_scheme(m->uri));

	if (s->o->s3 && live_mount_overlap(m, s3, &s->settings->s3_options))
		search_add(s, m, "");
	free(s3);
	for (unsigned i = 0; i < s->o->n_storages; i++) {
		const char *below = live_mount_overlap(
			m, s->o->storages[i].ufs, &s->settings->ufs_options[i]);

		if (below)
			search_add(s, m, below);
	}
}

/* ---- the search ---- */

/* Only a mount has no command. */
static void search_examine(struct mount_search *s, const char *slot)
{
	char *path = mem_printf("%s/" SLOT_DESCRIPTION, slot);
	json_t *job = json_load_file(path, 0, NULL);
	struct mount_record m = { .slot = slot, .folder = slot };

	if (job &&
	    !json_unpack(job, "{s:n, s:[s], s?s}", "command", "writable",
			 &m.uri, "folder", &m.folder) &&
	    live_mount_state(slot) == LIVE_MOUNT_RUNS) {
		m.identity = live_mount_identity(slot);
		search_add_overlaps(s, &m);
	}
	json_decref(job);
	free(path);
}

static void search_slot(void *search, const char *slot)
{
	struct mount_search *s = search;
	struct stat st;

	for (unsigned i = 0; i < s->seen.n; i++)
		if (strcmp(s->seen.at[i], slot) == 0)
			return;
	run_words_add(&s->seen, "%s", slot);
	if (lstat(slot, &st) == 0 && st.st_uid == geteuid() &&
	    live_mount_is_marked(slot))
		search_examine(s, slot);
}

static void search_root(struct mount_search *s, const char *root)
{
	struct slot_entry *all = slot_list(root);

	for (const struct slot_entry *e = all; e->dir; e++) {
		search_slot(s, e->dir);
		free(e->dir);
	}
	free(all);
}

static void search_mount_table(struct mount_search *s)
{
	struct mountpoints *table = mountpoints_read(NULL);
	const struct mountpoint *m;

	for (size_t at = 0; (m = mountpoints_next(table, &at));) {
		char *slot = folder_state_dir_of(m);

		if (slot)
			search_slot(s, slot);
		free(slot);
	}
	mountpoints_free(table);
}

/* No source is complete.  A mount may have any cache directory.  The mount
 * table lacks it during its unmount, and in another mount namespace.  /proc
 * lacks it with hidepid, and in another container. */
struct live_mount *live_mounts_find(const struct run_options *o,
				    const struct run_settings *settings,
				    const char *root)
{
	struct mount_search s = { .o = o,
				  .settings = settings,
				  .found = mem_alloc(sizeof(*s.found)) };
	char **defaults = local_disk_list_defaults();

	/* Otherwise its slots may be those of a machine with the same name. */
	if (disk_kind_of(root, NULL) != DISK_NETWORK)
		search_root(&s, root);
	for (char **other = defaults; *other; other++) {
		search_root(&s, *other);
		free(*other);
	}
	free(defaults);
	search_mount_table(&s);
	own_slots_each_in_proc(search_slot, &s);
	run_words_close(&s.seen);
	return s.found;
}

void live_mounts_free(struct live_mount *all)
{
	for (struct live_mount *m = all; m->slot; m++) {
		free(m->slot);
		free(m->folder);
		free(m->path);
	}
	free(all);
}
