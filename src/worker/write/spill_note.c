/*
 * Records each spill (the upload of a file that is larger than the cache) in a
 * note on disk, and removes abandoned uploads from the storage.
 *
 * A note is the file DRAFT-TAG.begun in the spill directory, later renamed to
 * DRAFT-TAG.complete.  DRAFT is the draft's id, and TAG identifies the upload.
 * The note contains "MOUNT DIR PATH": the ids of the mount and the directory,
 * and the object's path in the storage.
 *
 * A clean-up asks the master whether a commit has created a persist operation
 * for the object, and waits until that has ended.  Then it aborts the
 * unfinished upload and deletes the object.  Usually neither exists, because
 * the upload was completed and the object was renamed after the commit.  An
 * unfinished upload stays behind when its directory is renamed to one that
 * already exists in the storage, so both the path last written and the
 * directory's current path are cleaned.
 *
 * Failures: a clean-up is retried with backoff, unless the mount is gone or the
 * storage fails permanently.  After a restart, the commit of a complete upload
 * may still be in flight, so its clean-up waits for DRAFT_SILENT_MS.
 */
#include "worker/write/spill_note.h"

#include <errno.h>
#include <fcntl.h>
#include <fts.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/mem.h"
#include "runtime/system/io.h"
#include "runtime/threads/workpool.h"
#include "ufs/ufs_temporary.h"
#include "wire/persist_errors.h"
#include "worker/write/draft.h"

#define LOG_MODULE "worker"
#include "runtime/report/log.h"

enum {
	PAUSE_MS = 1000,
	LONGEST_PAUSE_MS = 30000,
	NO_MOUNT_TRIES = 20,
	NOTE_BYTES = 8192,
	LOCATE_PAUSE_MS = 200,
	MISSES = 3, /* Each miss may be due to one more rename. */
};

static void clean_up_begin(struct spill_note *n);

struct spill_note *spill_note_new(struct drafts *drafts)
{
	struct spill_note *n = mem_alloc(sizeof(*n));

	n->drafts = drafts;
	list_init(&n->link);
	list_init(&n->pause.link);
	return n;
}

void spill_note_free(struct spill_note *n)
{
	list_remove(&n->link);
	loop_timer_stop(&n->pause);
	free(n->path);
	free(n->last_path);
	free(n->present_path);
	free(n);
}

/* ---- note files; the I/O runs on the thread pool ---- */

static char *note_file(const struct spill_note *n, bool complete)
{
	return mem_printf("%s/%016" PRIx64 "-%016" PRIx64 ".%s",
			  n->drafts->o.spill_dir, n->draft, n->tag,
			  complete ? "complete" : "begun");
}

static ssize_t save_work(struct task *t)
{
	const struct spill_note *n = container_of(t, struct spill_note, task);
	const char *dir = n->drafts->o.spill_dir;
	char *file = note_file(n, false);
	char *text = mem_printf("%" PRIu32 " %" PRIu64 " %s", n->mount, n->dir,
				n->path);
	int rv = mkdir(dir, 0700) < 0 && errno != EEXIST ? -errno : 0;

	if (!rv)
		rv = io_sync_directory_of(dir);
	if (!rv)
		rv = io_make_file(AT_FDCWD, file, text, strlen(text));
	if (!rv)
		rv = io_sync_directory_of(file);
	free(text);
	free(file);
	return rv;
}

static ssize_t complete_work(struct task *t)
{
	const struct spill_note *n = container_of(t, struct spill_note, task);
	char *from = note_file(n, false), *to = note_file(n, true);
	const int rv = io_rename(from, to, true);

	free(from);
	free(to);
	return rv;
}

static ssize_t remove_work(struct task *t)
{
	const struct spill_note *n = container_of(t, struct spill_note, task);
	char *begun = note_file(n, false), *complete = note_file(n, true);

	(void)unlink(begun);
	(void)unlink(complete);
	free(begun);
	free(complete);
	return 0;
}

static void on_saved(struct task *t)
{
	struct spill_note *n = container_of(t, struct spill_note, task);

	n->saved(n->owner, (int)t->status);
}

void spill_note_save(struct spill_note *n, spill_note_fn done, void *owner)
{
	n->saved = done;
	n->owner = owner;
	workpool_submit(n->drafts->o.pool, n->drafts->loop, &n->task, save_work,
			on_saved);
}

void spill_note_complete(struct spill_note *n, spill_note_fn done, void *owner)
{
	n->saved = done;
	n->owner = owner;
	workpool_submit(n->drafts->o.pool, n->drafts->loop, &n->task,
			complete_work, on_saved);
}

/* ---- following renames of the directory ---- */

static const char *written_path(const struct spill_note *n)
{
	return n->last_path ? n->last_path : n->path;
}

static void ask_state(struct spill_note *n, cluster_done_fn done)
{
	const struct spill_state_request req = {
		.object = { .path = { n->path, strlen(n->path) },
			    .dir = n->dir },
	};

	cluster_send(n->drafts->cluster, &n->call,
		     &(struct cluster_call_options){ .target = CLUSTER_MASTER },
		     RPC_MASTER_METHOD(spill_state), &req, done);
}

static void on_locate_due(struct timer *t);

static void on_locate_state(struct cluster_call *call, int code,
			    const void *reply)
{
	struct spill_note *n = container_of(call, struct spill_note, call);
	const struct spill_state_reply *r = reply;
	const uint64_t now_ms = loop_now_ms(n->drafts->loop);

	/* No directory moves without a master, so that time does not count. */
	if (env_master_error(call, code) == -ESHUTDOWN) {
		n->until_ms = now_ms + DRAFT_SILENT_MS;
		if (now_ms > n->stalled_ms)
			n->stalled(n->owner, &call->err);
	}
	if (!code && !r->moving && r->path.len) {
		free(n->present_path);
		n->present_path = mem_strn(r->path.ptr, r->path.len);
		n->located(n, 0);
	} else if (n->given_up || now_ms > n->until_ms) {
		n->located(n, -ETIMEDOUT);
	} else {
		loop_timer_start(n->drafts->loop, &n->pause, LOCATE_PAUSE_MS,
				 on_locate_due);
	}
}

static void on_locate_due(struct timer *t)
{
	ask_state(container_of(t, struct spill_note, pause), on_locate_state);
}

/* Sets `present_path`, once no persist operation is moving the directory. */
static void locate(struct spill_note *n,
		   void (*then)(struct spill_note *n, int code))
{
	n->located = then;
	n->until_ms = loop_now_ms(n->drafts->loop) + DRAFT_SILENT_MS;
	n->stalled_ms = n->until_ms;
	ask_state(n, on_locate_state);
}

static void take_present_path(struct spill_note *n)
{
	free(n->last_path);
	n->last_path = mem_str(n->present_path);
}

static void on_located(struct spill_note *n, int code)
{
	if (!code)
		take_present_path(n);
	n->saved(n->owner, code);
}

void spill_note_locate(struct spill_note *n, spill_note_fn done, void *owner)
{
	n->saved = done;
	n->owner = owner;
	locate(n, on_located);
}

static void on_follow_located(struct spill_note *n, int code);

static void on_followed(struct ufs_write *write, int code)
{
	struct spill_note *n = container_of(write, struct spill_note, write);

	if (!code)
		take_present_path(n);
	if (code && !mount_path_is_missing(code))
		n->saved(n->owner, code);
	else
		locate(n, on_follow_located);
}

static void on_stat(struct ufs_req *stat_req, ssize_t result)
{
	struct spill_note *n =
		container_of(stat_req, struct spill_note, stat_req);
	const int code = result < 0 ? (int)result : 0;

	if (!code)
		*n->version = stat_req->stat.version;
	ufs_req_close(stat_req);
	if (!mount_path_is_missing(code) || n->given_up ||
	    n->misses++ == MISSES) {
		n->saved(n->owner, code);
	} else if (strcmp(written_path(n), n->present_path) == 0) {
		locate(n, on_follow_located);
	} else {
		n->write = (struct ufs_write){ .path = written_path(n),
					       .to = n->present_path,
					       .stat.mode = S_IFREG };
		n->ufs->ops->write->rename(n->ufs, &n->write, on_followed);
	}
}

static void on_follow_located(struct spill_note *n, int code)
{
	if (code) {
		n->saved(n->owner, code);
		return;
	}
	n->stat_req = (struct ufs_req){ .path = n->present_path };
	n->ufs->ops->stat(n->ufs, &n->stat_req, on_stat);
}

void spill_note_follow(struct spill_note *n, struct ufs *ufs,
		       struct ufs_version *version, spill_note_fn done,
		       void *owner)
{
	n->ufs = ufs;
	n->version = version;
	n->saved = done;
	n->owner = owner;
	locate(n, on_follow_located);
}

/* ---- the clean-up; its steps appear in reverse order ---- */

static void on_pause_over(struct timer *t)
{
	clean_up_begin(container_of(t, struct spill_note, pause));
}

static void clean_up_later(struct spill_note *n, uint64_t ms)
{
	if (!n->drafts->spills.stopped)
		loop_timer_start(n->drafts->loop, &n->pause, ms, on_pause_over);
}

static void on_note_removed(struct task *t)
{
	struct spill_note *n = container_of(t, struct spill_note, task);
	struct drafts *drafts = n->drafts;

	spill_note_free(n);
	env_release(drafts->env);
}

/* With `again`, the clean-up is retried later. */
static void clean_up_end(struct spill_note *n, bool again,
			 const struct err *err)
{
	const uint64_t pause_ms = (uint64_t)PAUSE_MS * ++n->failures;
	struct drafts *drafts = n->drafts;

	if (n->storage)
		mount_put(n->storage);
	n->storage = NULL;
	if (again || (err && drafts->spills.stopped)) {
		clean_up_later(n, pause_ms < LONGEST_PAUSE_MS
					  ? pause_ms
					  : LONGEST_PAUSE_MS);
		env_release(drafts->env);
		return;
	}
	if (err)
		log_warn("an unfinished upload may be left in the storage",
			 "mount=%" PRIu32 " path=%s error=\"%s\"", n->mount,
			 n->path, err->msg);
	workpool_submit(drafts->o.pool, drafts->loop, &n->task, remove_work,
			on_note_removed);
}

static bool is_transient(int code)
{
	return code && persist_error_is_transient((uint32_t)err_errno(code));
}

static void discard(struct spill_note *n);

static void on_object_removed(struct ufs_write *write, int code)
{
	struct spill_note *n = container_of(write, struct spill_note, write);

	if (mount_path_is_missing(code))
		code = 0;
	if (code || strcmp(n->present_path, written_path(n)) == 0) {
		clean_up_end(n, is_transient(code), code ? &write->err : NULL);
		return;
	}
	free(n->present_path);
	n->present_path = mem_str(written_path(n));
	discard(n);
}

static void on_discarded(struct ufs_write *write, int code)
{
	struct spill_note *n = container_of(write, struct spill_note, write);
	struct ufs *ufs = n->storage->ufs;

	if (is_transient(code) || n->drafts->spills.stopped) {
		clean_up_end(n, true, NULL);
		return;
	}
	*write = (struct ufs_write){
		.path = n->present_path,
		.paths = (const char *const *)&n->present_path,
		.n_paths = 1,
		.stat.mode = S_IFREG,
	};
	ufs->ops->write->remove(ufs, write, on_object_removed);
}

static void discard(struct spill_note *n)
{
	struct ufs *ufs = n->storage->ufs;

	n->write = (struct ufs_write){ .path = n->present_path, .tag = n->tag };
	ufs->ops->write->discard(ufs, &n->write, on_discarded);
}

static void on_clean_up_mount(struct mount_wait *wait, struct open_mount *m,
			      int code, const struct err *err)
{
	struct spill_note *n =
		container_of(wait, struct spill_note, mount_wait);

	n->storage = m;
	if (!m) {
		clean_up_end(n, code != -ENODEV || n->failures < NO_MOUNT_TRIES,
			     err);
	} else if (n->drafts->spills.stopped || !m->ufs->ops->write) {
		clean_up_end(n, n->drafts->spills.stopped, NULL);
	} else {
		discard(n);
	}
}

static void on_spill_state(struct cluster_call *call, int code,
			   const void *reply)
{
	struct spill_note *n = container_of(call, struct spill_note, call);
	const struct spill_state_reply *r = reply;

	if (code || r->moving || !r->path.len) {
		clean_up_end(n, true, NULL);
		return;
	}
	free(n->present_path);
	n->present_path = mem_strn(r->path.ptr, r->path.len);
	n->mount_wait.done = on_clean_up_mount;
	mount_get(n->drafts->mounts, &n->mount_wait, n->mount);
}

static void clean_up_begin(struct spill_note *n)
{
	/* Until it has registered, this worker may be a clone. */
	if (!n->drafts->env->id) {
		clean_up_later(n, PAUSE_MS);
		return;
	}
	n->complete = false;
	env_hold(n->drafts->env);
	if (n->foreign)
		clean_up_end(n, false, NULL);
	else
		ask_state(n, on_spill_state);
}

void spill_note_clean_up(struct spill_note *n)
{
	list_push_back(&n->drafts->spills.notes, &n->link);
	clean_up_later(n, 0);
}

/* ---- notes of the previous process ---- */

/* A truncated note was still being saved, so its upload has not begun. */
static void note_load(struct drafts *drafts, const char *file, const char *name)
{
	struct spill_note *n = spill_note_new(drafts);
	const int fd = open(file, O_RDONLY | O_CLOEXEC);
	char text[NOTE_BYTES];
	const ssize_t len =
		fd < 0 ? -1 : io_read_at(fd, text, sizeof(text) - 1, 0);
	int at = 0;

	if (fd >= 0)
		close(fd);
	text[len > 0 ? len : 0] = '\0';
	if (sscanf(name, "%16" SCNx64 "-%16" SCNx64, &n->draft, &n->tag) != 2 ||
	    sscanf(text, "%" SCNu32 " %" SCNu64 "%n", &n->mount, &n->dir,
		   &at) != 2 ||
	    !text[at] || !ufs_is_spill(text + at + 1)) {
		if (len >= 0)
			(void)unlink(file);
		spill_note_free(n);
		return;
	}
	n->path = mem_str(text + at + 1);
	n->complete = strstr(name, ".complete") != NULL;
	list_push_back(&drafts->spills.notes, &n->link);
	clean_up_later(n, n->complete ? DRAFT_SILENT_MS : 0);
}

void spill_notes_load(struct drafts *drafts)
{
	char *const top[] = { (char *)(uintptr_t)drafts->o.spill_dir, NULL };
	FTS *walk =
		top[0] ? fts_open(top, FTS_PHYSICAL | FTS_NOCHDIR, NULL) : NULL;
	const FTSENT *e;

	if (!walk)
		return;
	while ((e = fts_read(walk)))
		if (e->fts_info == FTS_F)
			note_load(drafts, e->fts_path, e->fts_name);
	fts_close(walk);
}

void spill_notes_closed(struct drafts *drafts, uint64_t draft)
{
	struct spill_note *n;
	struct list *l;

	for (l = drafts->spills.notes.next; l != &drafts->spills.notes;
	     l = l->next) {
		n = list_entry(l, struct spill_note, link);
		if (n->draft != draft || !n->complete)
			continue;
		loop_timer_stop(&n->pause);
		clean_up_later(n, 0);
	}
}

void spill_notes_disown(struct drafts *drafts)
{
	for (struct list *l = drafts->spills.notes.next;
	     l != &drafts->spills.notes; l = l->next)
		list_entry(l, struct spill_note, link)->foreign = true;
}

void spill_notes_stop(struct drafts *drafts)
{
	struct list *l;

	for (l = drafts->spills.notes.next; l != &drafts->spills.notes;
	     l = l->next)
		loop_timer_stop(&list_entry(l, struct spill_note, link)->pause);
}

void spill_notes_close(struct drafts *drafts)
{
	while (!list_empty(&drafts->spills.notes))
		spill_note_free(list_entry(drafts->spills.notes.next,
					   struct spill_note, link));
}
