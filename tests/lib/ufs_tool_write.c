/*
 * The write commands of ufs_tool, the program that tests use to call a storage
 * driver directly.  A command has an operation, a path and KEY=VALUE fields.
 * The values are percent-encoded, and the keys are:
 *
 * - `to`, `version`, `size`, `mode` (octal), `uid`, `gid`, `mtime_ns`,
 *   `target`, `tag`, `stage_dir`, `receipt`: as in struct ufs_write.
 * - `if`: the version that the target must have, or "absent".
 * - `and`: an additional path to remove.
 * - `file`: the local file with the bytes to upload.
 * - `fail_at`, `cancel_at`, `die_at`: when the driver requests the data at this
 *   offset, fail that request, cancel the upload, or exit the process.
 * - `forbidden`: makes may_publish() return false.
 */

#include "lib/ufs_tool_write.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/mem.h"
#include "codec/text.h"
#include "runtime/system/io.h"

static bool has(const struct ufs_pull *p, uint64_t offset)
{
	return offset >= p->offset && offset - p->offset < p->len;
}

static void pull(struct ufs_write *w, struct ufs_pull *p)
{
	struct tool_write *t = container_of(w, struct tool_write, w);

	if (has(p, t->die_at))
		_exit(9);
	if (has(p, t->cancel_at))
		t->ufs->ops->write->cancel(t->ufs, w);
	if (io_read_at(t->fd, p->buf, p->len, (off_t)p->offset) !=
	    (ssize_t)p->len)
		abort();
	p->done(p, has(p, t->fail_at) ? -EHOSTDOWN : 0);
}

static bool may_publish(struct ufs_write *w)
{
	return !container_of(w, struct tool_write, w)->forbidden;
}

static void take_number(struct tool_write *t, const char *key, const char *text)
{
	const uint64_t n = strtoull(text, NULL, strcmp(key, "mode") ? 10 : 8);
	struct ufs_stat *st = &t->w.stat;

	if (!strcmp(key, "size"))
		st->size = n;
	else if (!strcmp(key, "mode"))
		st->mode = (uint32_t)n;
	else if (!strcmp(key, "uid"))
		st->uid = (uint32_t)n;
	else if (!strcmp(key, "gid"))
		st->gid = (uint32_t)n;
	else if (!strcmp(key, "mtime_ns"))
		st->mtime_ns = n;
	else if (!strcmp(key, "tag"))
		t->w.tag = n;
	else if (!strcmp(key, "tagged"))
		t->w.tagged = n != 0;
	else if (!strcmp(key, "fail_at"))
		t->fail_at = n;
	else if (!strcmp(key, "cancel_at"))
		t->cancel_at = n;
	else if (!strcmp(key, "die_at"))
		t->die_at = n;
	else if (!strcmp(key, "forbidden"))
		t->forbidden = n;
	else
		abort();
}

static void take(struct tool_write *t, char *value)
{
	const char *key = strsep(&value, "=");
	struct ufs_condition *c = &t->w.condition;
	struct ufs_stat *st = &t->w.stat;

	if (!value) {
		abort();
	} else if (!strcmp(key, "to")) {
		t->w.to = value;
	} else if (!strcmp(key, "edits")) {
		t->w.original = value;
		t->w.edits = true;
	} else if (!strcmp(key, "stage_dir")) {
		t->w.stage_dir = value;
	} else if (!strcmp(key, "receipt")) {
		t->w.receipt = value;
	} else if (!strcmp(key, "and")) {
		t->paths[t->w.n_paths++] = value;
	} else if (!strcmp(key, "target")) {
		st->target = value;
	} else if (!strcmp(key, "version")) {
		st->version.len = (uint8_t)strlen(value);
		memcpy(st->version.bytes, value, st->version.len);
	} else if (!strcmp(key, "if")) {
		c->kind = strcmp(value, "absent") ? UFS_IF_VERSION
						  : UFS_IF_ABSENT;
		c->version.len = (uint8_t)strlen(value);
		memcpy(c->version.bytes, value, c->version.len);
	} else if (!strcmp(key, "file")) {
		t->fd = open(value, O_RDONLY | O_CLOEXEC);
		if (t->fd < 0)
			abort();
		st->size = (uint64_t)lseek(t->fd, 0, SEEK_END);
	} else {
		take_number(t, key, value);
	}
}

static ufs_write_fn operation(const struct ufs_write_ops *ops, const char *name)
{
	return !strcmp(name, "put")         ? ops->put
	       : !strcmp(name, "stage")     ? ops->stage
	       : !strcmp(name, "publish")   ? ops->publish
	       : !strcmp(name, "discard")   ? ops->discard
	       : !strcmp(name, "recognize") ? ops->recognize
	       : !strcmp(name, "make")      ? ops->make
	       : !strcmp(name, "set_attrs") ? ops->set_attrs
	       : !strcmp(name, "rename")    ? ops->rename
	       : !strcmp(name, "copy")      ? ops->copy
	       : !strcmp(name, "remove")    ? ops->remove
					    : NULL;
}

void tool_write_start(struct tool_write *t, struct ufs *u, char *field[], int n,
		      ufs_written_fn done)
{
	const ufs_write_fn op =
		u->ops->write ? operation(u->ops->write, field[0]) : NULL;
	int i;

	if (!op)
		abort();
	*t = (struct tool_write){
		.w = { .stat = { .mode = S_IFREG | 0644,
				 .uid = UINT32_MAX,
				 .gid = UINT32_MAX },
		       .pull = pull,
		       .may_publish = may_publish },
		.ufs = u,
		.fields = mem_array((size_t)n + 1, sizeof(char *)),
		.paths = mem_array((size_t)n, sizeof(char *)),
		.fd = -1,
	};
	t->fail_at = t->cancel_at = t->die_at = UINT64_MAX;
	for (i = 0; i < n; i++)
		t->fields[i] = mem_strn(
			field[i],
			text_decode(field[i], strlen(field[i]), false));
	t->w.paths = t->paths;
	t->w.path = t->paths[t->w.n_paths++] = t->fields[1];
	for (i = 2; i < n; i++)
		take(t, t->fields[i]);
	op(u, &t->w, done);
}

void tool_write_close(struct tool_write *t)
{
	char **field;

	if (!t->ufs)
		return;
	for (field = t->fields; *field; field++)
		free(*field);
	free(t->fields);
	free(t->paths);
	free(t->w.new_receipt);
	if (t->fd >= 0)
		close(t->fd);
}
