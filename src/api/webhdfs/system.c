/*
 * What is asked of the file system as a whole: its defaults and room, homes and
 * trash, and the parts of HDFS that acached has not.
 *
 * Trash is the client's business, which renames into the directory that we
 * name. No rename leaves a mount, so each mount but that of the homes has trash
 * of its own, as an encryption zone of HDFS has: MOUNT/.Trash/USER.
 */
#include <errno.h>
#include <string.h>
#include <sys/stat.h>

#include "api/visit/users.h"
#include "api/webhdfs/operations.h"

#define HOMES "/user"

void webhdfs_getserverdefaults(struct visit *v)
{
	enum { CRC32C = 2, HOT = 7 };

	webhdfs_json(v, "FsServerDefaults",
		     json_pack("{sI si si si si sb si ss si si}", "blockSize",
			       (json_int_t)webhdfs_of(v)->face->block_size,
			       "bytesPerChecksum", WEBHDFS_CHUNK,
			       "checksumType", CRC32C, "defaultStoragePolicyId",
			       HOT, "fileBufferSize", 4096,
			       "encryptDataTransfer", false, "replication", 1,
			       "keyProviderUri", "", "trashInterval", 0,
			       "writePacketSize", 65536));
}

static void on_workers(struct visit *v, int code, const void *reply)
{
	const struct workers_reply *r = reply;
	json_int_t capacity = 0, used = 0;

	if (code) {
		webhdfs_fail(v, code);
		return;
	}
	for (size_t i = 0; i < r->workers.n; i++) {
		if (!r->workers.at[i].live)
			continue;
		capacity += (json_int_t)r->workers.at[i].capacity;
		used += (json_int_t)r->workers.at[i].used;
	}
	webhdfs_json(v, "FsStatus",
		     json_pack("{sI sI sI}", "capacity", capacity, "used", used,
			       "remaining",
			       used < capacity ? capacity - used : 0));
}

static void on_root_found(struct visit *v, int code,
			  const struct files_found *found ATTR_UNUSED)
{
	if (code)
		webhdfs_fail(v, code);
	else
		visit_run(v, client_workers(), on_workers);
}

/* The search refuses who lacks the right to read. */
void webhdfs_getstatus(struct visit *v)
{
	files_find(v, &(struct search){ .path = "/" }, on_root_found);
}

void webhdfs_gethomedirectory(struct visit *v)
{
	webhdfs_json(
		v, "Path",
		webhdfs_string(visit_printf(v, HOMES "/%s", v->user->name)));
}

/* ---- trash ---- */

/* The innermost; NULL: it lies in none. */
static const struct mount_info *mount_of(const struct mounts_reply *r,
					 const char *path)
{
	const struct mount_info *best = NULL;

	for (size_t i = 0; i < r->mounts.n; i++) {
		const schema_str at = r->mounts.at[i].path;

		if (strncmp(path, at.ptr, at.len) == 0 &&
		    (at.len == 1 || !path[at.len] || path[at.len] == '/') &&
		    (!best || at.len > best->path.len))
			best = &r->mounts.at[i];
	}
	return best;
}

static const char *trash_of_mount(struct visit *v, const struct mount_info *m)
{
	return visit_printf(v, "%.*s/.Trash",
			    m && m->path.len > 1 ? (int)m->path.len : 0,
			    m ? m->path.ptr : "");
}

static void on_mounts_for_root(struct visit *v, int code, const void *reply)
{
	const char *name = v->user->name;
	const char *trash = visit_printf(v, HOMES "/%s/.Trash", name);
	const struct mount_info *m;

	if (code) {
		webhdfs_fail(v, code);
		return;
	}
	m = mount_of(reply, v->path);
	if (m != mount_of(reply, trash))
		trash = visit_printf(v, "%s/%s", trash_of_mount(v, m), name);
	webhdfs_json(v, "Path", webhdfs_string(trash));
}

void webhdfs_gettrashroot(struct visit *v)
{
	visit_run(v, client_mounts(), on_mounts_for_root);
}

/* A path that may be somebody's trash, or a directory of names of users. */
struct place {
	struct place *next;
	const char *path;
	const char *below; /* of a directory: what follows the user's name */
};

struct roots {
	struct visit *visit;
	bool all_users;
	struct place *places; /* that are still to be looked at */
	const struct place *place;
	const struct files_found *directory; /* is being listed */
	json_t *found;                       /* NULL: none so far */
	struct task next;
};

static struct roots *roots_of(struct visit *v)
{
	return webhdfs_state(v, sizeof(struct roots));
}

static void add_place(struct roots *r, const char *path, const char *below)
{
	struct place *p = visit_own(r->visit, mem_alloc(sizeof(*p)));

	*p = (struct place){ r->places, path, below };
	r->places = p;
}

static void add_users(struct roots *r, const char *path, const char *below)
{
	struct visit *v = r->visit;

	if (r->all_users)
		add_place(r, path, below);
	else
		add_place(
			r,
			visit_printf(v, "%s/%s%s", path, v->user->name, below),
			NULL);
}

static void look_at_next(struct task *t);

static void roots_on(struct roots *r, int code)
{
	if (!code || code == -ENOENT || code == -ENOTDIR || code == -EACCES) {
		loop_post(r->visit->api->loop, &r->next, look_at_next);
		return;
	}
	json_decref(r->found);
	webhdfs_fail(r->visit, code);
}

static void on_users(struct visit *v, int code, const struct list_reply *page)
{
	struct roots *r = roots_of(v);
	const char *name = "";

	for (size_t i = 0; !code && i < page->entries.n; i++) {
		name = visit_own(v, mem_strn(page->entries.at[i].name.ptr,
					     page->entries.at[i].name.len));
		add_place(r,
			  visit_printf(v, "%s/%s%s", r->place->path, name,
				       r->place->below),
			  NULL);
	}
	if (!code && page->more)
		files_list(v, &r->directory->attr, name, 1000, on_users);
	else
		roots_on(r, code);
}

static void on_place(struct visit *v, int code, const struct files_found *f)
{
	struct roots *r = roots_of(v);
	struct users *users = v->api->users;

	if (code || !S_ISDIR(f->attr.mode)) {
		roots_on(r, code);
		return;
	}
	if (r->place->below) {
		r->directory = f;
		files_list(v, &f->attr, "", 1000, on_users);
		return;
	}
	if (!r->found)
		r->found = json_array();
	json_array_append_new(
		r->found,
		json_pack(
			"{so sb si si si si sI ss so so}", "path",
			webhdfs_string(r->place->path), "isdir", true, "length",
			0, "block_replication", 0, "blocksize", 0,
			"access_time", 0, "modification_time",
			(json_int_t)(f->attr.mtime_ns / 1000000), "permission",
			visit_printf(v, "%o", f->attr.mode & 01777), "owner",
			webhdfs_string(users_owner_name(users, f->attr.uid)),
			"group",
			webhdfs_string(users_group_name(users, f->attr.gid))));
	roots_on(r, 0);
}

static void look_at_next(struct task *t)
{
	struct roots *r = container_of(t, struct roots, next);

	r->place = r->places;
	if (!r->place) {
		webhdfs_json(r->visit, "Paths",
			     r->found ? r->found : json_null());
		return;
	}
	r->places = r->place->next;
	files_find(r->visit,
		   &(struct search){ .path = r->place->path,
				     .access = r->place->below ? R_OK : 0 },
		   on_place);
}

static void on_mounts_for_roots(struct visit *v, int code, const void *reply)
{
	const struct mounts_reply *m = reply;
	struct roots *r = roots_of(v);

	if (code) {
		webhdfs_fail(v, code);
		return;
	}
	for (size_t i = 0; i < m->mounts.n; i++)
		if (&m->mounts.at[i] != mount_of(m, HOMES))
			add_users(r, trash_of_mount(v, &m->mounts.at[i]), "");
	add_users(r, HOMES, "/.Trash");
	roots_on(r, 0);
}

void webhdfs_gettrashroots(struct visit *v)
{
	struct roots *r = roots_of(v);

	r->visit = v;
	if (webhdfs_flag(v, "allusers", &r->all_users))
		visit_run(v, client_mounts(), on_mounts_for_roots);
}

/* ---- what acached has not ---- */

static void on_uncoded(struct visit *v, int code,
		       const struct files_found *found ATTR_UNUSED)
{
	if (webhdfs_is_found(v, code))
		webhdfs_json(v, NULL, json_null());
}

void webhdfs_getecpolicy(struct visit *v)
{
	files_find(v, &(struct search){ .path = v->path }, on_uncoded);
}

void webhdfs_getsnapshottabledirectorylist(struct visit *v)
{
	webhdfs_json(v, "SnapshottableDirectoryList", json_null());
}

void webhdfs_unsupported(struct visit *v)
{
	webhdfs_throw(v, THROW_UNSUPPORTED,
		      "%s is not supported: acached has no snapshots, erasure "
		      "codes, storage policies or quotas of HDFS",
		      v->operation);
}
