/* Implements open_writes.h. */
#include "fuse/write/open_writes.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/mem.h"
#include "fuse/write/lock.h"
#include "fuse/write/write_handle.h"
#include "fuse/write/writeback.h"
#include "wire/open_writes.h"

/* Neither a removed file nor a scratch file awaits the storage. */
static bool open_writes_has(const struct node *n)
{
	return n && n->write_handle && !node_is_removed(n) &&
	       !writer_is_scratch(write_handle_writer(n->write_handle));
}

static struct open_write open_writes_describe(struct fs_writes *writes,
					      const struct node *n)
{
	const struct writer_progress p =
		writer_progress(write_handle_writer(n->write_handle));
	struct open_write out = {
		.node = n->s.id,
		.ino = n->s.ino,
		.version = n->s.version,
		.last_edit = p.last_edit,
		.committed_edit = p.committed_edit,
		.is_committing = write_handle_is_committing(n->write_handle),
		.is_mappable = open_files_count(&writes->view->open, n->s.id)
				       .page_writers != 0,
	};

	if (p.is_log && !lock_session(writes, n->s.ino))
		out.state = OPEN_WRITE_LOG;
	else if (p.is_held || write_handle_has_edits(n->write_handle))
		out.state = OPEN_WRITE_HELD;
	return out;
}

static int open_writes_compare(const void *a, const void *b)
{
	const uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;

	return (x > y) - (x < y);
}

void open_writes_reply_list(fuse_req_t req, const void *in, size_t size)
{
	struct fs_writes *writes = writes_of(req);
	const struct nodes *nodes = &view_of(req)->nodes;
	struct open_writes *out;
	size_t count, n = 0;
	uint64_t *ids;

	if (size != sizeof(*out)) {
		fuse_reply_err(req, EINVAL);
		return;
	}
	out = mem_alloc(sizeof(*out));
	memcpy(&out->after, in, sizeof(out->after));
	ids = nodes_ids(nodes, &count);
	for (size_t i = 0; i < count; i++)
		if (ids[i] > out->after &&
		    open_writes_has(nodes_get(nodes, ids[i])))
			ids[n++] = ids[i];
	qsort(ids, n, sizeof(*ids), open_writes_compare);
	for (; out->n < MIN(n, OPEN_WRITES_MAX); out->n++)
		out->files[out->n] = open_writes_describe(
			writes, nodes_get(nodes, ids[out->n]));
	fuse_reply_ioctl(req, 0, out, sizeof(*out));
	free(ids);
	free(out);
}

void open_writes_reply_commit(fuse_req_t req, const void *in, size_t size)
{
	struct open_write file = { 0 };
	const struct node *n;

	if (size == sizeof(file))
		memcpy(&file, in, size);
	n = file.node ? nodes_get(&view_of(req)->nodes, file.node) : NULL;
	if (!open_writes_has(n)) {
		fuse_reply_err(req, ENOENT);
		return;
	}
	file = open_writes_describe(writes_of(req), n);
	if (file.state == OPEN_WRITE_LOG && !file.is_committing)
		writeback_begin(write_handle_writeback(n->write_handle));
	fuse_reply_ioctl(req, 0, &file, sizeof(file));
}
