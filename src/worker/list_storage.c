/*
 * Serves the `list_storage` call: lists one page of a directory in a mount's
 * storage on behalf of the leader, and returns the parsed entries.
 *
 * An error in opening or listing the storage becomes the reply.  The caller may
 * cancel at any time.
 */

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "ufs/ufs_temporary.h"
#include "wire/frame.h"
#include "worker/state.h"

enum {
	ATTEMPTS = 2,     /* few, since the leader retries by itself */
	ENTRY_BYTES = 48, /* an encoded entry without its strings, at most */
	REPLY_BYTES = FRAME_HEADER_MAX - 4096,
};

struct storage_listing {
	struct worker_env *env;
	struct rpc_call *call;
	struct mount_wait wait;
	struct open_mount *mount; /* NULL until the listing has begun */
	char *path;
	struct ufs_req list;
};

static void storage_listing_free(struct storage_listing *l)
{
	ufs_req_close(&l->list);
	free(l->path);
	free(l);
}

static void on_listing_cancel(void *owner)
{
	struct storage_listing *l = owner;

	if (l->mount)
		l->mount->ufs->ops->cancel(l->mount->ufs, &l->list);
}

static schema_bytes bytes_of(const char *s)
{
	return (schema_bytes){ s, s ? strlen(s) : 0 };
}

static struct storage_entry storage_entry_of(const struct ufs_entry *e)
{
	return (struct storage_entry){
		.name = bytes_of(e->name),
		.mode = e->stat.mode,
		.uid = e->stat.uid,
		.gid = e->stat.gid,
		.length = e->stat.size,
		.mtime_ns = e->stat.mtime_ns,
		.version = { e->stat.version.bytes, e->stat.version.len },
		.target = bytes_of(e->stat.target),
	};
}

static void reply_with_page(struct storage_listing *l, uint64_t options)
{
	const struct ufs_req *list = &l->list;
	struct storage_entry *all =
		mem_array(list->n_entries + 1, sizeof(*all));
	struct list_storage_reply reply = {
		.entries.at = all,
		.more = list->more,
		.token = bytes_of(list->token),
		.skipped = list->skipped,
		.options = options,
	};
	size_t bytes = reply.token.len;
	struct storage_entry *e;

	for (size_t i = 0; i < list->n_entries; i++) {
		if (ufs_is_spill(list->entries[i].name))
			continue;
		e = &all[reply.entries.n++];
		*e = storage_entry_of(&list->entries[i]);
		bytes += ENTRY_BYTES + e->name.len + e->version.len +
			 e->target.len;
	}
	if (bytes > REPLY_BYTES)
		rpc_fail(l->call, -EMSGSIZE,
			 "a page of the directory is too large for a reply");
	else
		rpc_reply(l->call, &reply);
	free(all);
}

static void on_page_listed(struct ufs_req *list, ssize_t rv)
{
	struct storage_listing *l =
		container_of(list, struct storage_listing, list);
	struct open_mount *m = l->mount;
	struct worker_env *env = l->env;

	if (rv < 0)
		rpc_fail_err(l->call, (int)rv, &list->err);
	else
		reply_with_page(l, m->digest);
	storage_listing_free(l);
	mount_put(m);
	env_release(env);
}

static void on_listing_mount(struct mount_wait *wait, struct open_mount *m,
			     int code, const struct err *err)
{
	struct storage_listing *l =
		container_of(wait, struct storage_listing, wait);
	struct err refusal;

	if (m && !ufs_listing_can_be_shared(m->ufs->ops)) {
		code = err_set(&refusal, -EINVAL,
			       "only the leader lists %s:// storage",
			       m->ufs->ops->scheme);
		err = &refusal;
		mount_put(m);
	}
	if (code) {
		rpc_fail_err(l->call, code, err);
		storage_listing_free(l);
		return;
	}
	l->mount = m;
	env_hold(l->env);
	m->ufs->ops->list(m->ufs, &l->list, on_page_listed);
}

static char *string_of(schema_bytes b)
{
	return mem_strn(b.len ? b.ptr : "", b.len);
}

void serve_list_storage(void *role, struct rpc_call *call, const void *request)
{
	const struct list_storage_request *req = request;
	struct storage_listing *l = mem_alloc(sizeof(*l));
	struct worker *w = role;

	l->env = &w->env;
	l->call = call;
	l->path = string_of(req->path);
	l->list = (struct ufs_req){
		.path = l->path,
		.attempts = ATTEMPTS,
		.token = req->token.len ? string_of(req->token) : NULL,
		.limit = req->limit,
	};
	l->wait.done = on_listing_mount;
	rpc_call_on_cancel(call, on_listing_cancel, l);
	if (req->current)
		mount_get_current(&w->mounts, &l->wait, req->mount);
	else
		mount_get(&w->mounts, &l->wait, req->mount);
}
