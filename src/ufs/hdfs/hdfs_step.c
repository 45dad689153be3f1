/*
 * Sends the individual WebHDFS calls of a write operation, and deletes the
 * temporary file after a failed upload.
 */
#include "ufs/hdfs/hdfs_step.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/backoff.h"
#include "base/mem.h"
#include "base/time_ns.h"
#include "ufs/hdfs/hdfs_op.h"
#include "ufs/hdfs/hdfs_write.h"
#include "ufs/ufs_attempts.h"
#include "ufs/ufs_driver.h"
#include "ufs/ufs_temporary.h"

enum {
	MAX_PATH = 8000,
	CLEANUP_BACKOFF_MS = 50,
	MAX_CLEANUP_RETRIES = 6 /* 3 s in all */
};

char *hdfs_absolute_path(const struct hdfs_write *x, const char *path)
{
	const char *root = x->session->config.root;

	return root[0] && !path[0] ? mem_str(root)
				   : mem_printf("%s/%s", root, path);
}

static void on_call(struct hdfs_call *c, int rv)
{
	http_step_end(&container_of(c, struct hdfs_step, call)->http, rv,
		      &c->http.err);
}

static void on_stat(struct ufs_req *req, ssize_t rv)
{
	http_step_end(&container_of(req, struct hdfs_step, stat)->http, (int)rv,
		      &req->err);
}

static void step_start(struct http_step *http)
{
	struct hdfs_write *x = hdfs_write_of(http);
	struct hdfs_step *s = hdfs_step_of(http);
	char *path = hdfs_absolute_path(x, http->path);
	/* Do not retry this rename: the version check would be stale. */
	const bool once = s->verb == HDFS_RENAME &&
			  x->http.w->condition.kind == UFS_IF_VERSION;
	const struct hdfs_request q = {
		s->verb, path, .step = s->verb < HDFS_CREATE ? NULL : http,
		.attempts = once ? 1 : UFS_ATTEMPTS_USUAL
	};

	s->stat.path = http->path;
	s->stat.attempts = UFS_ATTEMPTS_USUAL;
	if (s->verb == HDFS_STATUS)
		hdfs_stat_any(x->http.ufs, &s->stat, on_stat);
	else
		hdfs_call_start(&s->call, x->session, &q, on_call);
	free(path);
}

static void step_cancel(struct http_step *http)
{
	struct hdfs_step *s = hdfs_step_of(http);

	if (s->verb == HDFS_STATUS)
		hdfs_op_cancel(http->write->ufs, &s->stat);
	else
		hdfs_call_cancel(&s->call);
}

static void step_close(struct http_step *http)
{
	if (hdfs_step_of(http)->verb != HDFS_STATUS)
		hdfs_call_close(&hdfs_step_of(http)->call);
}

static void write_close(struct http_write *http)
{
	struct hdfs_write *x = container_of(http, struct hdfs_write, http);

	http_feed_close(&x->feed);
	free(x->own_path);
	free(x->checksum);
	free(x->target_dir);
	json_decref(x->stage_status);
	json_decref(x->original);
}

struct hdfs_write *hdfs_write_new(struct ufs *u, struct ufs_write *w,
				  ufs_written_fn done)
{
	static const struct http_write_ops ops = {
		.write_size = sizeof(struct hdfs_write),
		.step_size = sizeof(struct hdfs_step),
		.start = step_start,
		.cancel = step_cancel,
		.close_step = step_close,
		.close = write_close,
	};
	struct hdfs_session *s = container_of(u, struct hdfs_session, ufs);
	struct hdfs_write *x = http_write_new(&ops, u, w, done, s->storage.uri);

	x->session = s;
	return x;
}

struct http_step *hdfs_step_new(struct hdfs_write *x, enum hdfs_verb verb,
				const char *path)
{
	const char *method = verb == HDFS_DELETE   ? "DELETE"
			     : verb == HDFS_APPEND ? "POST"
						   : "PUT";
	/* Changes to a temporary file are invisible to other clients. */
	struct hdfs_step *s = http_step_new(&x->http, method, path);

	s->verb = verb;
	if (verb == HDFS_RENAME || !ufs_is_temporary(path))
		http_step_publishes(&s->http);
	return &s->http;
}

void hdfs_step_send(struct hdfs_write *x, enum hdfs_verb verb, const char *path,
		    http_step_fn then)
{
	http_step_start(hdfs_step_new(x, verb, path), then);
}

int hdfs_check_path(const char *path, struct err *err)
{
	if (strchr(path, ':'))
		return err_set(
			err, -EILSEQ,
			"HDFS does not allow a colon in a name; rename it");
	return http_check_key(path, MAX_PATH, err);
}

int hdfs_check_new_path(const char *path, struct err *err)
{
	return ufs_refuse_temporary(path, err) ? -EINVAL
					       : hdfs_check_path(path, err);
}

void hdfs_step_add_permission(struct http_step *s)
{
	const struct ufs_stat *st = &s->write->w->stat;
	const uint32_t ours = S_ISDIR(st->mode) ? S_IRWXU : S_IRUSR | S_IWUSR;

	/* Private until hdfs_copy_access() or hdfs_rename_end(). */
	if (s->write->w->original ||
	    (s->write->stages && hdfs_write_of(s)->staged_elsewhere &&
	     st->uid != UINT32_MAX))
		text_addf(&s->query, "&permission=%" PRIo32, ours);
	else if (st->uid != UINT32_MAX)
		text_addf(&s->query, "&permission=%" PRIo32,
			  (st->mode & 01777) | ours);
}

void hdfs_step_set_time(struct hdfs_write *x, const char *path,
			http_step_fn then)
{
	struct http_step *s = hdfs_step_new(x, HDFS_SETTIMES, path);
	const uint64_t ms = x->http.w->stat.mtime_ns / TIME_NS_MS;

	/* Without this parameter, SETTIMES changes nothing. */
	if (ms)
		text_addf(&s->query, "&modificationtime=%" PRIu64, ms);
	http_step_start(s, then);
}

bool hdfs_step_returned_false(struct http_step *s)
{
	return json_is_false(
		json_object_get(hdfs_step_of(s)->call.document, "boolean"));
}

static void on_cleanup_timer(struct timer *t)
{
	struct hdfs_write *x =
		container_of(t, struct hdfs_write, cleanup_timer);

	hdfs_write_delete_temporary(x);
}

/* A data node may still create the file after we have closed the connection, so
 * repeat the DELETE with backoff if it found nothing. */
static void on_temporary_deleted(struct http_step *s, int code)
{
	struct hdfs_write *x = hdfs_write_of(s);

	if (!code && x->create_unanswered &&
	    x->cleanup_retries < MAX_CLEANUP_RETRIES &&
	    hdfs_step_returned_false(s))
		loop_timer_start(x->http.ufs->env.loop, &x->cleanup_timer,
				 backoff_ms(x->cleanup_retries++,
					    CLEANUP_BACKOFF_MS, UINT64_MAX),
				 on_cleanup_timer);
	else
		http_write_end(&x->http, x->http.result);
}

void hdfs_write_delete_temporary(struct hdfs_write *x)
{
	hdfs_step_send(x, HDFS_DELETE, x->own_path, on_temporary_deleted);
}

void hdfs_write_finish(struct hdfs_write *x, int code)
{
	if (x->http.w->receipt && code == -EXDEV)
		code = ufs_write_stale(x->http.w);
	if (!code || !x->is_put || x->http.w->receipt) {
		http_write_end(&x->http, code);
		return;
	}
	/* -ENOENT is reserved for the source of a rename operation. */
	http_write_begin_cleanup(&x->http, code == -ENOENT ? -EIO : code);
	hdfs_write_delete_temporary(x);
}
