/*
 * Implements storage_access.h.
 *
 * Hosts that share a directory must agree on its inode numbers, because the
 * version of a file begins with one.  So the root's number identifies the file
 * system.  The leader is asked for it once, and again if ours differs.
 */

#include "worker/common/storage_access.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "worker/common/storage_watch.h"

#define VERIFIED_MS 1000 /* for how long a comparison is trusted */

struct root_check {
	struct open_mounts *mounts;
	struct mount_wait wait, *caller; /* NULL: it has its answer */
	struct open_mount *mount;
	struct storage_use use;
	struct ufs_req stat;
	uint64_t inode; /* 0: the root is missing */
	struct cluster_call call;
};

static uint64_t inode_of(const void *version, size_t len)
{
	char *text = mem_strn(len ? version : "", len);
	const uint64_t inode = strtoull(text, NULL, 10);

	free(text);
	return inode;
}

static void root_check_end(struct root_check *c, int code,
			   const struct err *err)
{
	if (c->mount && (code || !c->caller))
		mount_put(c->mount);
	if (c->caller)
		c->caller->done(c->caller, code ? NULL : c->mount, code, err);
	env_release(c->mounts->env);
	free(c);
}

/* A leader that fails the call has no root either. */
static void on_leaders_root(struct cluster_call *call, int code,
			    const void *reply)
{
	struct root_check *c = container_of(call, struct root_check, call);
	const struct storage_root_reply *r = reply;

	if (code) {
		root_check_end(c,
			       call->heard ? 0 : env_master_error(call, code),
			       &call->err);
		return;
	}
	c->mount->root_inode = inode_of(r->version.ptr, r->version.len);
	if (c->mount->root_inode != c->inode)
		code = err_set(&call->err, -ENODEV,
			       "the storage's directory is missing on this "
			       "host, or is not the one that the leader has: "
			       "mount the same file system on both");
	root_check_end(c, code, &call->err);
}

static void on_own_root(struct ufs_req *stat, ssize_t rv)
{
	struct root_check *c = container_of(stat, struct root_check, stat);
	const struct storage_root_request req = { c->mount->id };

	storage_use_end(&c->use, -ECANCELED);
	if (!rv)
		c->inode = inode_of(stat->stat.version.bytes,
				    stat->stat.version.len);
	if (c->inode && c->inode == c->mount->root_inode) {
		c->mount->verified_until_ms =
			loop_now_ms(c->mounts->loop) + VERIFIED_MS;
		root_check_end(c, 0, NULL);
	} else if (rv && !mount_path_is_missing((int)rv)) {
		root_check_end(c, (int)rv, &stat->err);
	} else {
		cluster_send(c->mounts->cluster, &c->call,
			     &(struct cluster_call_options){ 0 },
			     RPC_MASTER_METHOD(storage_root), &req,
			     on_leaders_root);
	}
}

/* A system call that hangs cannot be cancelled. */
static void on_root_rerouted(struct storage_use *use)
{
	struct root_check *c = container_of(use, struct root_check, use);
	struct mount_wait *caller = c->caller;
	struct err err;

	c->caller = NULL;
	err_set(&err, -ETIMEDOUT, "the storage does not answer");
	caller->done(caller, NULL, err.code, &err);
}

static void on_mount_to_verify(struct mount_wait *wait, struct open_mount *m,
			       int code, const struct err *err)
{
	struct root_check *c = container_of(wait, struct root_check, wait);

	c->mount = m;
	if (!m || m->ufs->ops != &ufs_local ||
	    loop_now_ms(c->mounts->loop) < m->verified_until_ms) {
		root_check_end(c, code, err);
		return;
	}
	c->use.rerouted = on_root_rerouted;
	storage_use_begin(c->mounts, &c->use, m->id);
	c->stat.path = "";
	m->ufs->ops->stat(m->ufs, &c->stat, on_own_root);
}

void mount_get_verified(struct open_mounts *mounts, struct mount_wait *wait,
			uint32_t id)
{
	struct root_check *c = mem_alloc(sizeof(*c));

	c->mounts = mounts;
	c->caller = wait;
	c->wait.done = on_mount_to_verify;
	env_hold(mounts->env);
	mount_get(mounts, &c->wait, id);
}

/* ---- requests ---- */

static void on_accessed(struct ufs_req *req, ssize_t result)
{
	struct storage_access *a =
		container_of(req, struct storage_access, req);
	struct worker_env *env = a->env;

	if (a->mount)
		mount_put(a->mount);
	a->mount = NULL;
	ufs_req_close(req);
	free(a->path);
	a->done(a, result);
	env_release(env);
}

static void on_mount_to_access(struct mount_wait *wait, struct open_mount *m,
			       int code, const struct err *err)
{
	struct storage_access *a =
		container_of(wait, struct storage_access, wait);

	a->mount = m;
	if (!m)
		on_accessed(&a->req,
			    err_set(&a->req.err, code, "%s", err->msg));
	else if (a->cancelled)
		on_accessed(&a->req,
			    err_set(&a->req.err, -ECANCELED, "cancelled"));
	else if (a->path[0])
		ufs_spread_read(m->spread, &a->req, on_accessed);
	else
		m->ufs->ops->list(m->ufs, &a->req, on_accessed);
}

void storage_access_start(struct open_mounts *mounts, struct storage_access *a,
			  const struct storage_read_request *what, void *buf)
{
	assert(what->version.len <= sizeof(a->version.bytes));
	a->env = mounts->env;
	a->cancelled = false;
	a->path =
		mem_strn(what->path.len ? what->path.ptr : "", what->path.len);
	a->version.len = (uint8_t)what->version.len;
	if (a->version.len)
		memcpy(a->version.bytes, what->version.ptr, a->version.len);
	a->req = (struct ufs_req){
		.path = a->path,
		.attempts = what->probe ? 1 : 0,
		.offset = what->offset,
		.buf = buf,
		.len = what->len,
		.version = &a->version,
		.whole = what->whole,
		.background = what->background,
		.limit = 1,
	};
	a->wait.done = on_mount_to_access;
	env_hold(a->env);
	mount_get_verified(mounts, &a->wait, what->mount);
}

void storage_access_cancel(struct storage_access *a)
{
	if (a->mount && !a->cancelled && a->path[0])
		ufs_spread_cancel(a->mount->spread, &a->req);
	else if (a->mount && !a->cancelled)
		a->mount->ufs->ops->cancel(a->mount->ufs, &a->req);
	a->cancelled = true;
}
