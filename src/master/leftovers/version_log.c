/* Implements version_log.h.  The file has one frame for each logged record. */
#include "master/leftovers/version_log.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/crc64nvme.h"
#include "base/mem.h"
#include "core/namespace/links/links.h"
#include "core/namespace/persist/recover.h"
#include "core/namespace/persist/refusals.h"
#include "core/namespace/persist/tags.h"
#include "core/namespace/tree/subtree.h"
#include "launch/run_hints.h"
#include "master/leftovers/pending.h"
#include "master/metadata/precheck.h"
#include "runtime/system/io.h"
#include "ufs/ufs_links.h"

enum {
	WALKED_MAX = 10000, /* entries of a moved directory that are logged */
	FRAME_MAX = 128 << 20,
	/* A larger log is emptied as soon as everything is persisted. */
	LARGE_BYTES = 16 << 20,
	COMPACT_BYTES = 2 << 20, /* the least growth between compactions */

	/* For a log in memory.  These bound the work of one loop iteration. */
	MEMORY_WALKED_MAX = 1000,
	MEMORY_OBJECTS_MAX = 16384,
	SWEEP_FROM = 2048, /* objects; a smaller log is not swept */
	SWEEP_MIN = 8,     /* objects that a record visits */
	SWEEP_MAX = 256,
	EXPORT_MAX = 1 << 20,
};

struct frame_head {
	uint64_t checksum, next, len; /* `len` counts the events that follow */
};

/* The path and the value follow. */
struct event_head {
	uint32_t event, mount, path_len, value_len;
};

static const schema_bytes nothing = { "", 0 };

/* ---- the file ---- */

static void frame_append(struct version_log *log, const void *bytes, size_t len)
{
	if (log->len + len > log->capacity) {
		log->capacity = 2 * (log->len + len);
		log->frame = mem_resize(log->frame, log->capacity, 1);
	}
	if (len)
		memcpy(log->frame + log->len, bytes, len);
	log->len += len;
}

static void frame_add(struct version_log *log, enum known_event event,
		      uint32_t mount, schema_bytes path, schema_bytes value)
{
	const struct event_head head = { event, mount, (uint32_t)path.len,
					 (uint32_t)value.len };

	log->is_settled = event == KNOWN_SETTLED;
	if (log->follower &&
	    (!log->in_memory || log->follower->objects.used < log->objects_max))
		known_apply(log->follower, event, mount, path, value);
	if (log->in_memory && !log->is_restored && event != KNOWN_FOREIGN)
		return;
	if (!log->len)
		frame_append(log, &(struct frame_head){ 0 },
			     sizeof(struct frame_head));
	frame_append(log, &head, sizeof(head));
	frame_append(log, path.ptr, path.len);
	frame_append(log, value.ptr, value.len);
}

/* After a failure, the events become part of the next frame. */
static int frame_write(struct version_log *log)
{
	struct frame_head head = { .next = log->next,
				   .len = log->len - sizeof(head) };
	ssize_t written;

	head.checksum =
		crc64nvme(head.next, log->frame + sizeof(head), head.len);
	memcpy(log->frame, &head, sizeof(head));
	written = pwrite(log->fd, log->frame, log->len, (off_t)log->size);
	if (written != (ssize_t)log->len)
		return written < 0 ? -errno : -ENOSPC;
	log->size += log->len;
	log->len = 0;
	return 0;
}

struct event {
	struct event_head head;
	schema_bytes path, value;
};

/* Takes the first event off `events`.  Returns false if it is incomplete. */
static bool event_take(schema_bytes *events, struct event *e)
{
	const char *at = events->ptr;
	uint64_t len;

	if (events->len < sizeof(e->head))
		return false;
	memcpy(&e->head, at, sizeof(e->head));
	len = sizeof(e->head) + (uint64_t)e->head.path_len + e->head.value_len;
	if (len > events->len)
		return false;
	*events = (schema_bytes){ at + len, events->len - len };
	at += sizeof(e->head);
	e->path = (schema_bytes){ at, e->head.path_len };
	e->value = (schema_bytes){ at + e->path.len, e->head.value_len };
	return true;
}

static void frame_import(schema_bytes events, struct known *into)
{
	struct event e;

	while (event_take(&events, &e))
		known_apply(into, e.head.event, e.head.mount, e.path, e.value);
}

/* Stops at the first damaged frame.  `into` may be NULL. */
void version_log_load(struct version_log *log, struct known *into)
{
	struct frame_head head;
	char *events = NULL;

	log->size = 0;
	while (io_read_at(log->fd, &head, sizeof(head), log->size) ==
		       sizeof(head) &&
	       head.len && head.len <= FRAME_MAX) {
		events = mem_resize(events, head.len, 1);
		if (io_read_at(log->fd, events, head.len,
			       log->size + sizeof(head)) != (ssize_t)head.len ||
		    crc64nvme(head.next, events, head.len) != head.checksum)
			break;
		if (into)
			frame_import((schema_bytes){ events, head.len }, into);
		log->size += sizeof(head) + head.len;
		log->next = head.next;
	}
	free(events);
}

static void version_log_truncate(struct version_log *log, uint64_t size)
{
	if (ftruncate(log->fd, (off_t)size) == 0)
		log->size = size;
}

void version_log_open(struct version_log *log, const char *state_dir)
{
	char *path = mem_printf("%s/versions", state_dir);

	*log = (struct version_log){
		.fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600),
		.path = path,
		.state_dir = state_dir,
	};
	version_log_load(log, NULL);
	version_log_truncate(log, log->size);
}

void version_log_close(struct version_log *log)
{
	if (log->fd >= 0)
		close(log->fd);
	free(log->frame);
	free(log->path);
}

int version_log_foreign(struct version_log *log, uint32_t mount,
			const char *path)
{
	int rv;

	if (log->in_memory && log->fd < 0)
		return 0;
	frame_add(log, KNOWN_FOREIGN, mount, nothing,
		  (schema_bytes){ path, strlen(path) });
	rv = frame_write(log);
	return !rv && fsync(log->fd) < 0 ? -errno : rv;
}

void version_log_removing(struct version_log *log, uint32_t mount,
			  schema_bytes path)
{
	if (log->fd < 0 || log->in_memory)
		return;
	frame_add(log, KNOWN_REMOVING, mount, path, nothing);
	(void)frame_write(log);
}

/* ---- compaction ---- */

struct compaction {
	const struct namespace *ns;
	struct version_log log;
	int error;
};

static bool compaction_needs(void *owner, uint32_t mount, schema_bytes path)
{
	const struct compaction *c = owner;

	return recover_needs_history(c->ns, mount, path);
}

static void compaction_add(void *owner, enum known_event event, uint32_t mount,
			   schema_bytes path, schema_bytes value)
{
	struct compaction *c = owner;

	if (c->log.len > COMPACT_BYTES && !c->error)
		c->error = frame_write(&c->log);
	frame_add(&c->log, event, mount, path, value);
}

/* The new file is synced, on the loop, because no replay could restore it.
 * After a failure, the old one stays in use. */
static void version_log_compact(struct version_log *log,
				const struct namespace *ns)
{
	char *path = mem_printf("%s.part", log->path);
	struct compaction c = { .ns = ns, .log.next = log->next };
	struct known known = { 0 };

	c.log.fd = open(path, O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
	version_log_load(log, &known);
	known_export(&known, &(struct known_export){ compaction_needs,
						     compaction_add, &c });
	known_clear(&known);
	if (!c.error && !frame_write(&c.log) && !fdatasync(c.log.fd) &&
	    !rename(path, log->path)) {
		(void)io_sync_directory_of(log->path);
		close(log->fd);
		log->fd = c.log.fd;
		log->size = c.log.size;
	} else if (c.log.fd >= 0) {
		close(c.log.fd);
		unlink(path);
	}
	log->compacted_size = log->size;
	free(c.log.frame);
	free(path);
}

/* ---- a log in memory ---- */

static void version_log_open_restored(struct version_log *log, const char *dir,
				      int flags)
{
	char *path = mem_printf("%s/restored-versions", dir);

	*log = (struct version_log){
		.fd = open(path, O_RDWR | O_CLOEXEC | flags, 0600),
		.path = path,
	};
}

/* A restored move adds an object at its target for each one at its source. */
void version_log_open_in_memory(struct version_log *log, const char *dir,
				struct known *follower)
{
	version_log_open_restored(log, dir, 0);
	version_log_load(log, follower);
	log->follower = follower;
	log->in_memory = true;
	log->objects_max = 2 * follower->objects.used + MEMORY_OBJECTS_MAX;
}

/* A finding concerns only the changes of an earlier backup. */
static void export_add(void *owner, enum known_event event, uint32_t mount,
		       schema_bytes path, schema_bytes value)
{
	struct compaction *c = owner;

	if (c->log.len < EXPORT_MAX && event != KNOWN_FOREIGN)
		frame_add(&c->log, event, mount, path, value);
}

char *version_log_export(const struct version_log *log,
			 const struct namespace *ns, size_t *len)
{
	struct compaction c = { .ns = ns };

	*len = 0;
	if (pending_is_none(ns))
		return NULL;
	known_export(log->follower, &(struct known_export){ compaction_needs,
							    export_add, &c });
	*len = c.log.len - sizeof(struct frame_head);
	return memmove(c.log.frame, c.log.frame + sizeof(struct frame_head),
		       *len);
}

/* Visits twice as many objects as the last record has added. */
static void version_log_sweep(struct version_log *log,
			      const struct namespace *ns)
{
	struct known *k = log->follower;
	const size_t added = k->objects.used - log->objects;
	struct compaction c = { .ns = ns };

	if ((k->objects.used || log->fd >= 0) && pending_is_none(ns)) {
		known_clear(k);
		if (log->fd >= 0) {
			unlink(log->path);
			close(log->fd);
			log->fd = -1;
			log->len = 0;
		}
	} else if (k->objects.used > SWEEP_FROM) {
		known_sweep(
			k, MIN(SWEEP_MIN + 2 * added, SWEEP_MAX),
			&(struct known_export){ compaction_needs, NULL, &c });
	}
	log->objects = k->objects.used;
}

/* ---- changes of the namespace ---- */

/* Logs the event at the path that the entry has in the storage by now. */
static void note_located(struct version_log *log, const struct namespace *ns,
			 const struct inode_view *v, enum known_event event)
{
	struct file_strings strings;
	struct file_info f;

	if (v->mount && !namespace_locate(ns, v, &f, &strings))
		frame_add(log, event, v->mount, f.path,
			  S_ISLNK(v->mode) ? v->target : f.version);
}

static void note_entry(struct version_log *log, const struct namespace *ns,
		       const struct inode_view *v)
{
	struct backlog_view b;

	if ((backlog_get(ns, v->ino, &b) && b.needs_put && !S_ISDIR(v->mode)) ||
	    !persist_ops_may_be_stored(ns, v->id))
		return;
	if (!S_ISDIR(v->mode))
		note_located(log, ns, v, KNOWN_SEEN);
	else if (!v->complete_ms)
		note_located(log, ns, v, KNOWN_UNSURE);
}

/* A change of a file reaches the objects of all its names. */
static void note_file(struct version_log *log, const struct namespace *ns,
		      struct inode_view v)
{
	if (namespace_get(ns, v.file_id, &v))
		return;
	do
		note_entry(log, ns, &v);
	while (v.other_names && !namespace_next_link(ns, v.id, &v));
}

static void note_tree(struct version_log *log, const struct namespace *ns,
		      const struct inode_view *top, unsigned max)
{
	struct subtree walk = { 0 };
	struct inode_view v;
	unsigned n = 0;

	subtree_start(&walk, top->id);
	while (subtree_next(&walk, ns, &v) && n++ < max)
		note_entry(log, ns, &v);
	subtree_end(&walk);
	if (n > max)
		note_located(log, ns, top, KNOWN_UNSURE);
}

static void note_name(struct version_log *log, const struct namespace *ns,
		      const struct path_at *at, bool is_recursive)
{
	struct inode_view top;

	if (precheck_follow(ns, at, &top, NULL))
		return;
	if (!S_ISDIR(top.mode))
		note_file(log, ns, top);
	else if (is_recursive)
		note_tree(log, ns, &top,
			  log->in_memory ? MEMORY_WALKED_MAX : WALKED_MAX);
}

int version_log_restore(struct version_log *log, const char *dir,
			const struct namespace *ns, schema_bytes events)
{
	struct persist_op_view op = { 0 };
	struct inode_view v;
	struct event e;
	int rv;

	version_log_open_restored(log, dir, O_CREAT | O_TRUNC);
	if (log->fd < 0)
		return -errno;
	/* An export has no move.  One into itself, or a very deep path, would
	 * overflow the stack. */
	while (event_take(&events, &e))
		if (e.head.event != KNOWN_MOVED && e.path.len <= PATH_MAX)
			frame_add(log, e.head.event, e.head.mount, e.path,
				  e.value);
	while (persist_ops_next(ns, op.number, &op))
		if (op.kind == PERSIST_OP_MOVE && S_ISDIR(op.mode) &&
		    !namespace_get_ino(ns, op.ino, &v))
			note_tree(log, ns, &v, UINT_MAX);
	/* An empty frame would end the file. */
	frame_add(log, KNOWN_SETTLED, 0, nothing, nothing);
	rv = frame_write(log);
	if (!rv && fsync(log->fd) < 0)
		rv = -errno;
	return rv ? rv : io_sync_directory_of(log->path);
}

/* ---- changes of the storage ---- */

/* The caller frees the result.  `name` may be empty. */
static char *path_below(schema_bytes dir, schema_bytes name)
{
	return mem_printf("%.*s%s%.*s", (int)dir.len, (const char *)dir.ptr,
			  name.len ? "/" : "", (int)name.len,
			  (const char *)name.ptr);
}

/* Logs the first few uploads of a record as witnesses.  `name` is the file's
 * path within a moved directory.  A replay after the job's end logs none. */
static void note_upload(struct version_log *log, const struct namespace *ns,
			const struct persist_op_view *op, schema_bytes name)
{
	const bool moves = op->kind == PERSIST_OP_MOVE;
	struct witness_tags tags;
	char *source, *target;

	if (!log->uploads++ && !log->in_memory)
		log->job_goes_on = run_job_goes_on(log->state_dir);
	if (!log->job_goes_on || log->uploads > WITNESSES_MAX)
		return;
	source = path_below(op->path, name);
	target = path_below(moves ? op->to : op->path, name);
	tags.of_op = pending_op_tag(ns, op);
	tags.of_copy = moves ? tag_of_copy(tags.of_op, source) : tags.of_op;
	frame_add(log, KNOWN_WITNESS, op->mount,
		  (schema_bytes){ target, strlen(target) },
		  (schema_bytes){ (const void *)&tags, sizeof(tags) });
	free(source);
	free(target);
}

static void note_end(struct version_log *log, const struct namespace *ns,
		     const struct persist_op_view *op,
		     const struct persist_op_end *end)
{
	const bool moves = op->kind == PERSIST_OP_MOVE;
	const bool is_done = end->result == PERSIST_OP_DONE;
	const schema_bytes target = moves ? op->to : op->path;

	if (end->result == PERSIST_OP_CONFLICT)
		return;
	if (moves && is_done)
		frame_add(log, KNOWN_MOVED, op->mount, op->path, op->to);
	else if ((op->kind != PERSIST_OP_PUT && op->kind != PERSIST_OP_ATTRS) ||
		 (end->result == PERSIST_OP_NOT_STORABLE && !S_ISDIR(op->mode)))
		frame_add(log, KNOWN_REMOVED, op->mount, op->path, nothing);
	if (S_ISLNK(op->mode) && op->kind == PERSIST_OP_PUT && is_done)
		frame_add(log, KNOWN_WRITTEN, op->mount, target, op->target);
	else if (S_ISREG(op->mode) && end->version.len)
		frame_add(log, KNOWN_WRITTEN, op->mount, target, end->version);
	else if ((S_ISREG(op->mode) &&
		  (is_done ? moves : op->kind == PERSIST_OP_ATTRS)) ||
		 (S_ISLNK(op->mode) && op->kind == PERSIST_OP_PUT))
		frame_add(log, KNOWN_UNSURE, op->mount, target, nothing);
	if (S_ISREG(op->mode) && is_done &&
	    (moves || op->kind == PERSIST_OP_PUT))
		note_upload(log, ns, op, nothing);
}

static void note_below(struct version_log *log, enum known_event event,
		       uint32_t mount, schema_bytes dir, schema_bytes name,
		       schema_bytes version)
{
	char *path = path_below(dir, name);

	frame_add(log, event, mount, (schema_bytes){ path, strlen(path) },
		  version);
	free(path);
}

static void note_copies(struct version_log *log, const struct namespace *ns,
			const struct persist_op_view *op,
			const struct moved_record *r)
{
	for (size_t i = 0; i < r->paths.n && i < r->were.n && i < r->versions.n;
	     i++) {
		const schema_bytes name = r->paths.at[i];

		/* A link keeps its target, so the end of the move covers it. */
		if (ufs_link_path_len(name.ptr, name.len))
			continue;
		note_below(log, KNOWN_WRITTEN, op->mount, op->path, name,
			   r->were.at[i]);
		note_below(log, KNOWN_REMOVED, op->mount, op->path, name,
			   nothing);
		note_below(log, KNOWN_WRITTEN, op->mount, op->to, name,
			   r->versions.at[i]);
		note_upload(log, ns, op, name);
	}
}

/* Gets the operation whose result is to be logged.  The file has the results of
 * restored operations, so a replay must not log those again. */
static bool note_op(struct version_log *log, const struct namespace *ns,
		    uint64_t number, struct persist_op_view *op)
{
	struct namespace_totals totals;

	if (!persist_ops_get(ns, number, op))
		return false;
	log->is_restored = log->in_memory && log->fd >= 0 &&
			   refusals_op_is_restored(ns, op);
	if (!log->is_restored)
		return true;
	namespace_totals(ns, &totals);
	return totals.applied >= log->next;
}

static void note_record(struct version_log *log, const struct namespace *ns,
			const struct journal_record *r)
{
	struct namespace_totals totals;
	struct persist_op_view op;
	struct inode_view v;

	log->uploads = 0;
	switch (r->type) {
	case JOURNAL_commit:
		if (!namespace_get_ino(ns, r->commit.ino, &v))
			note_file(log, ns, v);
		break;
	case JOURNAL_remove:
		note_name(log, ns, &r->remove.at, r->remove.what == REMOVE_ALL);
		break;
	case JOURNAL_rename:
		note_name(log, ns, &r->rename.from,
			  !log->in_memory || r->rename.into);
		note_name(log, ns, &r->rename.to,
			  (!log->in_memory && r->rename.exchange) ||
				  r->rename.into);
		break;
	case JOURNAL_persist:
		for (size_t i = 0; i < r->persist.ends.n; i++)
			if (note_op(log, ns, r->persist.ends.at[i].step, &op))
				note_end(log, ns, &op, &r->persist.ends.at[i]);
		break;
	case JOURNAL_moved:
		if (note_op(log, ns, r->moved.step, &op))
			note_copies(log, ns, &op, &r->moved);
		break;
	default:
		break;
	}
	log->is_restored = false;
	if (!log->len)
		return;
	namespace_totals(ns, &totals);
	log->next = MAX(log->next, totals.applied + 1);
	(void)frame_write(log);
}

void version_log_applying(struct version_log *log, const struct namespace *ns,
			  const struct journal_record *r)
{
	struct namespace_totals totals;

	if (log->in_memory) {
		version_log_sweep(log, ns);
		note_record(log, ns, r);
		return;
	}
	namespace_totals(ns, &totals);
	if (log->fd < 0 || r->type == JOURNAL_compare ||
	    totals.applied < log->next)
		return;
	if ((r->type == JOURNAL_reset || log->size > LARGE_BYTES) &&
	    pending_is_none(ns)) {
		version_log_truncate(log, 0);
		log->compacted_size = 0;
		/* A replay must not drop a later KNOWN_FOREIGN. */
		log->next = totals.applied + 1;
	}
	if (!log->len && log->size > 2 * log->compacted_size + COMPACT_BYTES)
		version_log_compact(log, ns);
	if (log->size && !log->is_settled && pending_is_none(ns))
		frame_add(log, KNOWN_SETTLED, 0, nothing, nothing);
	note_record(log, ns, r);
}
