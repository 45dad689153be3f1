/*
 * Uploads a file to HDFS.
 *
 * The data is streamed to a data node under a temporary name.  If the final
 * size is unknown, because a client is still writing the file, it is uploaded
 * with repeated APPEND calls instead.  The driver then sets the modification
 * time, fetches the version, and renames the file (hdfs_rename.c), which
 * changes neither its inode nor its time.  If any stage fails, the temporary
 * file is deleted.
 *
 * HDFS cannot append to an erasure-coded file.  If the first part turns out to
 * be one, it is sent again as a replicated file.
 */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "ufs/hdfs/hdfs_step.h"
#include "ufs/hdfs/hdfs_write.h"
#include "ufs/ufs_temporary.h"

enum { APPEND_BYTES = 32 << 20 };

static void on_attrs_set(struct http_step *s, int code)
{
	if (code)
		hdfs_write_finish(hdfs_write_of(s), code);
	else
		hdfs_step_send(hdfs_write_of(s), HDFS_STATUS, s->path,
			       hdfs_rename_on_source_stat);
}

static void on_mtime_set(struct http_step *s, int code)
{
	if (!code && s->write->w->original)
		hdfs_copy_access(hdfs_write_of(s), on_attrs_set);
	else
		on_attrs_set(s, code);
}

/* Called when both the request and the last pull of data have finished. */
static void after_sending(struct hdfs_write *x)
{
	if (x->feed.code)
		hdfs_write_finish(x,
				  err_set(&x->http.w->err, x->feed.code,
					  "cannot read the data to upload: %s",
					  err_text(x->feed.code)));
	else if (x->code)
		hdfs_write_finish(x, x->code);
	else
		hdfs_step_set_time(x, x->own_path, on_mtime_set);
}

static void on_created(struct http_step *s, int code)
{
	const struct hdfs_call *call = &hdfs_step_of(s)->call;
	struct hdfs_write *x = hdfs_write_of(s);

	x->creating = NULL;
	x->code = code;
	x->create_unanswered = code && call->http.redirects &&
			       call->http.req.answer.status < 200;
	if (http_feed_is_idle(&x->feed))
		after_sending(x);
}

static void on_feed_changed(struct http_feed *f)
{
	struct hdfs_write *x = container_of(f, struct hdfs_write, feed);

	if (!x->creating && http_feed_is_idle(f))
		after_sending(x);
	else if (x->creating && f->code)
		hdfs_call_cancel(&x->creating->call);
	else if (x->creating)
		http_resume(&x->creating->call.http.req);
}

static size_t fill(struct http_upload *u, uint64_t offset, void *buf,
		   size_t len)
{
	struct hdfs_write *x =
		hdfs_write_of(container_of(u, struct http_step, upload));

	return http_feed_fill(&x->feed, offset, buf, len);
}

static void send_part(struct ufs_part *part);
static void on_part_seen(struct http_step *s, int code);

static struct hdfs_write *write_of_put(const struct ufs_write *w)
{
	return container_of((struct http_write *)w->state, struct hdfs_write,
			    http);
}

/* Adopts the current w->path.  Returns whether the temporary path changed. */
static bool adopt_path(struct hdfs_write *x)
{
	char *was = x->own_path;
	bool moved;

	x->to = x->http.w->path;
	x->from = x->own_path = ufs_temporary_path(x->to, x->http.w->tag);
	moved = strcmp(was, x->own_path) != 0;
	free(was);
	return moved;
}

/* The part may have arrived before the directory was renamed. */
static void on_moved_file_seen(struct http_step *s, int code)
{
	if (!code && hdfs_step_of(s)->stat.stat.size == s->part->bytes.offset)
		send_part(s->part);
	else
		on_part_seen(s, code);
}

static void stat_after_part(struct hdfs_write *x, http_step_fn then)
{
	struct http_step *status = hdfs_step_new(x, HDFS_STATUS, x->own_path);

	status->part = x->part;
	http_step_start(status, then);
}

static void on_located_again(struct ufs_write *w)
{
	struct hdfs_write *x = write_of_put(w);

	if (adopt_path(x) && !ufs_parts_failed(&x->http.parts))
		stat_after_part(x, on_moved_file_seen);
	else
		http_write_end_part(x->part, -ENOENT);
}

static void end_part(struct http_step *s, int code)
{
	struct ufs_write *w = s->write->w;

	if (code == -ENOENT && w->locate && !ufs_parts_failed(&s->write->parts))
		w->locate(w, on_located_again);
	else
		http_step_end_part(s, code);
}

/* Checks the size, because a retried append may have been applied twice. */
static void on_part_seen(struct http_step *s, int code)
{
	const uint64_t size = hdfs_step_of(s)->stat.stat.size;
	const uint64_t end = s->part->bytes.offset + s->part->bytes.len;
	struct hdfs_write *x = hdfs_write_of(s);

	if (!code && size != end)
		code = err_set(&s->write->w->err, -EIO,
			       "the file has %" PRIu64 " bytes, but %" PRIu64
			       " were sent",
			       size, end);
	if (!code && !s->part->index &&
	    hdfs_step_of(s)->stat.stat.erasure_coded &&
	    end != x->http.parts.size && !x->replicates) {
		x->replicates = true;
		send_part(s->part);
		return;
	}
	end_part(s, code);
}

static void on_part_sent(struct http_step *s, int code)
{
	const struct hdfs_call *call = &hdfs_step_of(s)->call;
	struct hdfs_write *x = hdfs_write_of(s);

	if (code) {
		x->create_unanswered = !s->part->index &&
				       call->http.redirects &&
				       call->http.req.answer.status < 200;
		end_part(s, code);
		return;
	}
	stat_after_part(x, on_part_seen);
}

static void send_part(struct ufs_part *part)
{
	struct hdfs_write *x =
		container_of(part->parts, struct hdfs_write, http.parts);
	struct http_step *s = hdfs_step_new(
		x, part->index ? HDFS_APPEND : HDFS_CREATE, x->own_path);

	if (!part->index) {
		text_add(&s->query, "&overwrite=true");
		if (x->replicates)
			text_add(&s->query, "&createflag=create,overwrite,"
					    "should_replicate");
		hdfs_step_add_permission(s);
	}
	s->part = part;
	s->upload.body = part->bytes.buf;
	s->upload.len = part->bytes.len;
	http_step_start(s, on_part_sent);
}

static void on_located_first(struct ufs_write *w)
{
	struct hdfs_write *x = write_of_put(w);

	(void)adopt_path(x);
	if (ufs_parts_failed(&x->http.parts))
		http_write_end_part(x->part, -ECANCELED);
	else
		send_part(x->part);
}

/* Refreshes the path first: CREATE would recreate a renamed directory. */
static void begin_part(struct ufs_part *part)
{
	struct hdfs_write *x =
		container_of(part->parts, struct hdfs_write, http.parts);

	x->part = part;
	if (!part->index && x->http.w->locate)
		x->http.w->locate(x->http.w, on_located_first);
	else
		send_part(part);
}

static void on_parts_ended(struct ufs_parts *parts, int code)
{
	struct hdfs_write *x =
		container_of(parts, struct hdfs_write, http.parts);

	x->code = code;
	after_sending(x);
}

/* Uploads a file that is still being written.  It is appended in parts, because
 * a single request would have to stay open while the writer pauses. */
static void put_by_appends(struct hdfs_write *x)
{
	struct ufs_parts *parts = &x->http.parts;

	parts->size = UFS_SIZE_OPEN;
	parts->part_size = APPEND_BYTES;
	parts->width = 1;
	parts->send = begin_part;
	parts->ended = on_parts_ended;
	ufs_parts_start(parts);
}

void hdfs_put(struct ufs *u, struct ufs_write *w, ufs_written_fn done)
{
	struct hdfs_write *x = hdfs_write_new(u, w, done);
	const int rv = hdfs_check_new_path(w->path, &w->err);

	if (rv) {
		http_write_end_soon(&x->http, rv);
		return;
	}
	x->is_put = true;
	x->from = x->own_path = ufs_temporary_path(w->path, w->tag);
	x->to = w->path;
	if (w->stat.size == UFS_SIZE_OPEN)
		put_by_appends(x);
	else
		hdfs_put_stream(x);
}

void hdfs_put_stream(struct hdfs_write *x)
{
	struct ufs_write *w = x->http.w;
	struct http_step *s;

	x->feed = (struct http_feed){ w, x->http.ufs->env.loop,
				      .changed = on_feed_changed };
	s = hdfs_step_new(x, HDFS_CREATE, x->own_path);
	text_add(&s->query, "&overwrite=true");
	hdfs_step_add_permission(s);
	s->upload.len = w->stat.size;
	s->upload.fill = fill;
	x->creating = hdfs_step_of(s);
	http_step_start(s, on_created);
}
