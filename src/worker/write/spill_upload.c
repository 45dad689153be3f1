/*
 * Runs the upload of a file that is too large for the cache (spill.h).
 *
 * The master names the target directory, a recovery note is saved on the local
 * disk (spill_note.h), and an upload of unknown size begins under a hidden
 * name.  After the upload, the object is moved if its directory was renamed
 * meanwhile, and the note is marked complete.
 *
 * The callbacks appear in reverse order: the first step is at the end.
 */

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

#include "base/mem.h"
#include "base/time_ns.h"
#include "runtime/secrets/secret.h"
#include "ufs/ufs_temporary.h"
#include "worker/common/storage_access.h"
#include "worker/write/spill_state.h"

#define LOG_MODULE "worker"
#include "runtime/report/log.h"

static void spill_done_with_storage(struct spill *s)
{
	struct drafts *drafts = s->drafts;

	if (s->mount)
		mount_put(s->mount);
	s->mount = NULL;
	s->busy = false;
	drafts->spills.uploading--;
	drafts->budget->held -= UPLOAD_BYTES;
	spill_settle(s);
	env_release(drafts->env);
}

static void on_note_completed(void *owner, int code)
{
	struct spill *s = owner;

	if (code)
		spill_fail(s, -EIO,
			   "the worker cannot write to its state directory");
	if (s->state == SPILL_ENDING)
		s->state = SPILL_COMPLETE;
	spill_advance(s);
	spill_done_with_storage(s);
}

static void on_followed(void *owner, int code)
{
	struct spill *s = owner;

	if (code)
		spill_fail(s, -EIO,
			   code == -ETIMEDOUT
				   ? "timed out waiting for the rename of its "
				     "directory in the storage"
				   : "the uploaded object is missing from its "
				     "directory, which "
				     "may have been moved in the storage");
	if (s->state == SPILL_ENDING)
		spill_note_complete(s->note, on_note_completed, s);
	else
		spill_done_with_storage(s);
}

static void on_put(struct ufs_write *put, int code)
{
	struct spill *s = container_of(put, struct spill, put);

	s->putting = false;
	if (code)
		spill_fail(s, code, put->err.msg);
	if (s->state == SPILL_ENDING && s->note->dir)
		spill_note_follow(s->note, s->mount->ufs, &put->version,
				  on_followed, s);
	else
		on_followed(s, 0);
}

static void on_located(void *owner, int code)
{
	struct spill *s = owner;

	if (!code)
		s->put.path = s->note->last_path;
	s->located(&s->put);
}

static void on_locate(struct ufs_write *put,
		      void (*then)(struct ufs_write *put))
{
	struct spill *s = container_of(put, struct spill, put);

	s->located = then;
	spill_note_locate(s->note, on_located, s);
}

static void on_stalled(void *owner, const struct err *why)
{
	spill_fail_calls(owner, why);
}

static void on_pull(struct ufs_write *put, struct ufs_pull *pull)
{
	struct spill *s = container_of(put, struct spill, put);

	assert(s->n_pulls < ARRAY_SIZE(s->pulls));
	s->pulls[s->n_pulls++] = pull;
	spill_advance(s);
}

static void on_note_saved(void *owner, int code)
{
	struct spill *s = owner;

	if (code)
		spill_fail(s, code,
			   "the worker cannot write to its state directory");
	if (s->state == SPILL_FAILED) {
		spill_done_with_storage(s);
		return;
	}
	log_info("uploading a file that does not fit into the cache to its "
		 "storage",
		 "path=%s bytes=%" PRIu64, s->note->path, s->stored);
	s->state = SPILL_SENDING;
	draft_mark_closed(s->drafts, s->draft);
	if (!s->stored)
		spill_release_draft(s);
	s->put.path = s->note->path;
	s->put.tag = s->note->tag;
	s->put.pull = on_pull;
	s->put.locate = on_locate;
	s->put.stat.size = UFS_SIZE_OPEN;
	s->put.stat.mtime_ns = env_wall_ms(s->drafts->env) * TIME_NS_MS;
	s->putting = true;
	s->mount->ufs->ops->write->put(s->mount->ufs, &s->put, on_put);
}

static void on_mount(struct mount_wait *wait, struct open_mount *m, int code,
		     const struct err *err)
{
	struct spill *s = container_of(wait, struct spill, mount_wait);

	s->mount = m;
	if (!m || !m->ufs->ops->write)
		spill_fail(s, code,
			   m ? "the storage does not support writes"
			     : err->msg);
	if (!m || s->state == SPILL_FAILED) {
		spill_note_free(s->note);
		s->note = NULL;
		spill_done_with_storage(s);
		return;
	}
	if (!m->ufs->ops->write->rename)
		s->note->dir = 0;
	spill_note_save(s->note, on_note_saved, s);
}

static void on_place(struct cluster_call *call, int code, const void *reply)
{
	struct spill *s = container_of(call, struct spill, place);
	const struct spill_place_reply *r = reply;
	struct spill_note *n;
	char *dir;

	code = env_master_error(call, code);
	if (code)
		spill_fail(s, code, call->err.msg);
	if (s->state == SPILL_FAILED) {
		spill_done_with_storage(s);
		return;
	}
	n = s->note = spill_note_new(s->drafts);
	n->draft = s->draft;
	n->mount = r->mount;
	n->dir = r->dir;
	n->stalled = on_stalled;
	secret_random(&n->tag, sizeof(n->tag));
	dir = mem_strn(r->path.len ? r->path.ptr : "", r->path.len);
	n->path = ufs_spill_path(dir, n->tag);
	free(dir);
	s->put.stat = (struct ufs_stat){ .mode = r->mode,
					 .uid = r->uid,
					 .gid = r->gid };
	s->mount_wait.done = on_mount;
	mount_get_verified(s->drafts->mounts, &s->mount_wait, r->mount);
}

void spill_upload_start(struct spill *s, uint64_t ino)
{
	struct drafts *drafts = s->drafts;

	s->busy = true;
	drafts->spills.uploading++;
	drafts->budget->held += UPLOAD_BYTES;
	env_hold(drafts->env);
	cluster_send(drafts->cluster, &s->place,
		     &(struct cluster_call_options){ .target = CLUSTER_MASTER },
		     RPC_MASTER_METHOD(spill_place),
		     &(struct spill_place_request){ ino }, on_place);
}
