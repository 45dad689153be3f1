/*
 * The WebHDFS operations on the file system as a whole: server defaults,
 * capacity, home and trash directories, and unsupported HDFS features.
 *
 * The client implements trash by renaming files into the directory that the
 * gateway names.  A rename cannot cross mounts.  Like an HDFS encryption zone,
 * each mount therefore has its own trash, MOUNT/.Trash/USER, except for the
 * mount that contains the home directories.
 */
#include <errno.h>
#include <string.h>
#include <sys/stat.h>

#include "api/request/users.h"
#include "api/webhdfs/operations.h"

#define HOMES "/user"

void webhdfs_getserverdefaults(struct api_request *req)
{
	enum { CRC32C = 2, HOT = 7 };

	webhdfs_json(req, "FsServerDefaults",
		     json_pack("{sI si si si si sb si ss si si}", "blockSize",
			       (json_int_t)webhdfs_of(req)->gateway->block_size,
			       "bytesPerChecksum", WEBHDFS_CHUNK,
			       "checksumType", CRC32C, "defaultStoragePolicyId",
			       HOT, "fileBufferSize", 4096,
			       "encryptDataTransfer", false, "replication", 1,
			       "keyProviderUri", "", "trashInterval", 0,
			       "writePacketSize", 65536));
}

static void on_workers(struct api_request *req, int code, const void *reply)
{
	const struct workers_reply *r = reply;
	json_int_t capacity = 0, used = 0;

	if (code) {
		webhdfs_fail(req, code);
		return;
	}
	for (size_t i = 0; i < r->workers.n; i++) {
		if (!r->workers.at[i].live)
			continue;
		capacity += (json_int_t)r->workers.at[i].capacity;
		used += (json_int_t)r->workers.at[i].used;
	}
	webhdfs_json(req, "FsStatus",
		     json_pack("{sI sI sI}", "capacity", capacity, "used", used,
			       "remaining",
			       used < capacity ? capacity - used : 0));
}

static void on_root_found(struct api_request *req, int code,
			  const struct files_found *)
{
	if (code)
		webhdfs_fail(req, code);
	else
		api_request_run(req, client_workers(), on_workers);
}

/* The lookup rejects users without the read right. */
void webhdfs_getstatus(struct api_request *req)
{
	files_find(req, &(struct files_query){ .path = "/" }, on_root_found);
}

void webhdfs_gethomedirectory(struct api_request *req)
{
	webhdfs_json(req, "Path",
		     webhdfs_string(api_request_printf(req, HOMES "/%s",
						       req->user->name)));
}

/* ---- trash ---- */

/* Returns the innermost mount that contains `path`, or NULL. */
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

static const char *trash_of_mount(struct api_request *req,
				  const struct mount_info *m)
{
	return api_request_printf(req, "%.*s/.Trash",
				  m && m->path.len > 1 ? (int)m->path.len : 0,
				  m ? m->path.ptr : "");
}

static void on_mounts_for_root(struct api_request *req, int code,
			       const void *reply)
{
	const char *name = req->user->name;
	const char *trash = api_request_printf(req, HOMES "/%s/.Trash", name);
	const struct mount_info *m;

	if (code) {
		webhdfs_fail(req, code);
		return;
	}
	m = mount_of(reply, req->path);
	if (m != mount_of(reply, trash))
		trash = api_request_printf(req, "%s/%s", trash_of_mount(req, m),
					   name);
	webhdfs_json(req, "Path", webhdfs_string(trash));
}

/* A directory that the user may not enter does not reveal the mounts in it. */
static void on_trashed_path(struct api_request *req, int code,
			    const struct files_found *)
{
	static const struct mounts_reply no_mounts;

	if (code == -EACCES)
		on_mounts_for_root(req, 0, &no_mounts);
	else
		api_request_run(req, client_mounts(), on_mounts_for_root);
}

void webhdfs_gettrashroot(struct api_request *req)
{
	files_find(req,
		   &(struct files_query){ .path = req->path, .link = true },
		   on_trashed_path);
}

/* A possible trash directory, or a directory with one subdirectory per user. */
struct trash_candidate {
	struct trash_candidate *next;
	const char *path;
	const char *below; /* for the latter, the suffix after the user name */
};

struct trash_roots {
	struct api_request *request;
	bool all_users;
	struct trash_candidate *candidates; /* not yet checked */
	const struct trash_candidate *candidate;
	const struct files_found *directory; /* being listed */
	json_t *found;                       /* NULL while empty */
	struct task next;
};

static struct trash_roots *roots_of(struct api_request *req)
{
	return webhdfs_state(req, sizeof(struct trash_roots));
}

static void add_candidate(struct trash_roots *r, const char *path,
			  const char *below)
{
	struct trash_candidate *p =
		api_request_own(r->request, mem_alloc(sizeof(*p)));

	*p = (struct trash_candidate){ r->candidates, path, below };
	r->candidates = p;
}

static void add_users(struct trash_roots *r, const char *path,
		      const char *below)
{
	struct api_request *req = r->request;

	if (r->all_users)
		add_candidate(r, path, below);
	else
		add_candidate(r,
			      api_request_printf(req, "%s/%s%s", path,
						 req->user->name, below),
			      NULL);
}

static void check_next_candidate(struct task *t);

static void roots_continue(struct trash_roots *r, int code)
{
	if (!code || code == -ENOENT || code == -ENOTDIR || code == -EACCES) {
		loop_post(r->request->api->loop, &r->next,
			  check_next_candidate);
		return;
	}
	json_decref(r->found);
	webhdfs_fail(r->request, code);
}

static void on_users(struct api_request *req, int code,
		     const struct list_reply *page)
{
	struct trash_roots *r = roots_of(req);
	const char *name = "";

	for (size_t i = 0; !code && i < page->entries.n; i++) {
		name = api_request_own(req,
				       mem_strn(page->entries.at[i].name.ptr,
						page->entries.at[i].name.len));
		add_candidate(r,
			      api_request_printf(req, "%s/%s%s",
						 r->candidate->path, name,
						 r->candidate->below),
			      NULL);
	}
	if (!code && page->more)
		files_list(req, &r->directory->attr, name, 1000, on_users);
	else
		roots_continue(r, code);
}

static void on_candidate(struct api_request *req, int code,
			 const struct files_found *f)
{
	struct trash_roots *r = roots_of(req);
	struct users *users = req->api->users;

	if (code || !S_ISDIR(f->attr.mode)) {
		roots_continue(r, code);
		return;
	}
	if (r->candidate->below) {
		r->directory = f;
		files_list(req, &f->attr, "", 1000, on_users);
		return;
	}
	if (!r->found)
		r->found = json_array();
	json_array_append_new(
		r->found,
		json_pack(
			"{so sb si si si si sI ss so so}", "path",
			webhdfs_string(r->candidate->path), "isdir", true,
			"length", 0, "block_replication", 0, "blocksize", 0,
			"access_time", 0, "modification_time",
			(json_int_t)(f->attr.mtime_ns / 1000000), "permission",
			api_request_printf(req, "%o", f->attr.mode & 01777),
			"owner",
			webhdfs_string(users_owner_name(users, f->attr.uid)),
			"group",
			webhdfs_string(users_group_name(users, f->attr.gid))));
	roots_continue(r, 0);
}

static void check_next_candidate(struct task *t)
{
	struct trash_roots *r = container_of(t, struct trash_roots, next);

	r->candidate = r->candidates;
	if (!r->candidate) {
		webhdfs_json(r->request, "Paths",
			     r->found ? r->found : json_null());
		return;
	}
	r->candidates = r->candidate->next;
	files_find(r->request,
		   &(struct files_query){ .path = r->candidate->path,
					  .access = r->candidate->below ? R_OK
									: 0 },
		   on_candidate);
}

static void on_mounts_for_roots(struct api_request *req, int code,
				const void *reply)
{
	const struct mounts_reply *m = reply;
	struct trash_roots *r = roots_of(req);

	if (code) {
		webhdfs_fail(req, code);
		return;
	}
	for (size_t i = 0; i < m->mounts.n; i++)
		if (&m->mounts.at[i] != mount_of(m, HOMES))
			add_users(r, trash_of_mount(req, &m->mounts.at[i]), "");
	add_users(r, HOMES, "/.Trash");
	roots_continue(r, 0);
}

void webhdfs_gettrashroots(struct api_request *req)
{
	struct trash_roots *r = roots_of(req);

	r->request = req;
	if (webhdfs_flag(req, "allusers", &r->all_users))
		api_request_run(req, client_mounts(), on_mounts_for_roots);
}

/* ---- unsupported HDFS features ---- */

static void on_ec_policy_found(struct api_request *req, int code,
			       const struct files_found *)
{
	if (webhdfs_is_found(req, code))
		webhdfs_json(req, NULL, json_null());
}

void webhdfs_getecpolicy(struct api_request *req)
{
	files_find(req, &(struct files_query){ .path = req->path },
		   on_ec_policy_found);
}

void webhdfs_getsnapshottabledirectorylist(struct api_request *req)
{
	webhdfs_json(req, "SnapshottableDirectoryList", json_null());
}

void webhdfs_unsupported(struct api_request *req)
{
	webhdfs_throw(req, THROW_UNSUPPORTED,
		      "%s is not supported: acached does not implement HDFS "
		      "snapshots, erasure coding, storage policies or quotas",
		      req->operation);
}
