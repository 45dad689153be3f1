/*
 * Writes to HDFS.
 *
 * When all goes well: a put streams its file to a data node under a temporary
 * name, sets its time, asks for its version, and renames it, which changes
 * neither inode nor time.  Files belong to the mount's user, so they keep that
 * user's permissions whatever their mode is to be.
 *
 * What can fail: any step of a put; then the temporary file is deleted.  A
 * rename that is sent again may find its source gone: then the target's version
 * tells whether the first one has done it.
 *
 * A condition is checked just before the rename, which itself refuses a target
 * that must be absent.  A target with the length, time and checksum of our
 * temporary file is from an earlier attempt at the same put.
 */
#include "ufs/hdfs/hdfs_write.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/backoff.h"
#include "base/mem.h"
#include "base/time_ns.h"
#include "ufs/hdfs/hdfs_op.h"
#include "ufs/http/http_feed.h"
#include "ufs/ufs_driver.h"
#include "ufs/ufs_temporary.h"

enum { MAX_PATH = 8000, TIDY_MS = 50, MAX_TIDYINGS = 6 /* 3 s in all */ };
enum { APPEND_BYTES = 32 << 20 };

struct write {
	struct http_write http;
	struct hdfs_session *session;
	const char *from, *to; /* of the rename */
	char *own_path;        /* the temporary file, or the parent of `to` */
	struct ufs_stat found; /* attributes of `from` */

	/* Used by put. */
	bool puts;
	struct http_feed feed;
	struct step *creating; /* the CREATE step while it is in flight */
	int code;              /* result of sending the data */
	bool hung_up;          /* CREATE reached a data node, without a reply */
	struct timer tidy;
	unsigned tidyings;
	struct ufs_stat rival; /* the target that fails the condition */
	char *checksum;        /* of the temporary file */
	struct ufs_part *part; /* with UFS_SIZE_OPEN: the part in flight */
};

struct step {
	struct http_step http;
	enum hdfs_verb verb;
	struct hdfs_call call;
	struct ufs_req stat; /* used instead of `call` for HDFS_STATUS */
};

static struct write *write_of(const struct http_step *s)
{
	return container_of(s->write, struct write, http);
}

static struct step *step_of(struct http_step *s)
{
	return container_of(s, struct step, http);
}

/* ---- steps ---- */

static char *whole_path(const struct write *x, const char *path)
{
	const char *root = x->session->config.root;

	return root[0] && !path[0] ? mem_str(root)
				   : mem_printf("%s/%s", root, path);
}

static void on_call(struct hdfs_call *c, int rv)
{
	http_step_end(&container_of(c, struct step, call)->http, rv,
		      &c->http.err);
}

static void on_stat(struct ufs_req *req, ssize_t rv)
{
	http_step_end(&container_of(req, struct step, stat)->http, (int)rv,
		      &req->err);
}

static void step_start(struct http_step *http)
{
	struct write *x = write_of(http);
	struct step *s = step_of(http);
	char *path = whole_path(x, http->path);
	/* Do not retry this rename: the version check would be stale. */
	const bool once = s->verb == HDFS_RENAME &&
			  x->http.w->condition.kind == UFS_IF_VERSION;
	const struct hdfs_question q = {
		s->verb, path, .step = s->verb == HDFS_CHECKSUM ? NULL : http,
		.attempts = once
	};

	s->stat.path = http->path;
	if (s->verb == HDFS_STATUS)
		hdfs_stat_any(x->http.ufs, &s->stat, on_stat);
	else
		hdfs_call_start(&s->call, x->session, &q, on_call);
	free(path);
}

static void step_cancel(struct http_step *http)
{
	struct step *s = step_of(http);

	if (s->verb == HDFS_STATUS)
		hdfs_op_cancel(http->write->ufs, &s->stat);
	else
		hdfs_call_cancel(&s->call);
}

static void step_close(struct http_step *http)
{
	if (step_of(http)->verb != HDFS_STATUS)
		hdfs_call_close(&step_of(http)->call);
}

static void write_close(struct http_write *http)
{
	struct write *x = container_of(http, struct write, http);

	http_feed_close(&x->feed);
	free(x->own_path);
	free(x->checksum);
}

static struct write *write_new(struct ufs *u, struct ufs_write *w,
			       ufs_written_fn done)
{
	static const struct http_write_ops ops = {
		.write_size = sizeof(struct write),
		.step_size = sizeof(struct step),
		.start = step_start,
		.cancel = step_cancel,
		.close_step = step_close,
		.close = write_close,
	};
	struct hdfs_session *s = container_of(u, struct hdfs_session, ufs);
	struct write *x = http_write_new(&ops, u, w, done, s->storage.uri);

	x->session = s;
	return x;
}

static struct http_step *step_new(struct write *x, enum hdfs_verb verb,
				  const char *path)
{
	const char *method = verb == HDFS_DELETE   ? "DELETE"
			     : verb == HDFS_APPEND ? "POST"
						   : "PUT";
	/* Changes to a temporary file are invisible to other clients. */
	struct step *s = http_step_new(&x->http, method, path);

	s->verb = verb;
	if (verb == HDFS_RENAME || !ufs_is_temporary(path))
		http_step_publishes(&s->http);
	return &s->http;
}

static void ask(struct write *x, enum hdfs_verb verb, const char *path,
		http_step_fn then)
{
	http_step_start(step_new(x, verb, path), then);
}

static int check_path(const char *path, struct err *err)
{
	if (strchr(path, ':'))
		return err_set(
			err, -EILSEQ,
			"HDFS does not allow a colon in a name; rename it");
	return http_check_key(path, MAX_PATH, err);
}

static int check_new_path(const char *path, struct err *err)
{
	return ufs_refuse_temporary(path, err) ? -EINVAL
					       : check_path(path, err);
}

static void add_permission(struct http_step *s)
{
	const struct ufs_stat *st = &s->write->w->stat;
	const uint32_t ours = S_ISDIR(st->mode) ? S_IRWXU : S_IRUSR | S_IWUSR;

	if (st->uid != UINT32_MAX)
		text_addf(&s->query, "&permission=%" PRIo32,
			  (st->mode & 01777) | ours);
}

static void set_time(struct write *x, const char *path, http_step_fn then)
{
	struct http_step *s = step_new(x, HDFS_SETTIMES, path);
	const uint64_t ms = x->http.w->stat.mtime_ns / TIME_NS_MS;

	/* Without this parameter, SETTIMES changes nothing. */
	if (ms)
		text_addf(&s->query, "&modificationtime=%" PRIu64, ms);
	http_step_start(s, then);
}

static bool said_no(struct http_step *s)
{
	return json_is_false(
		json_object_get(step_of(s)->call.document, "boolean"));
}

static void on_tidied(struct http_step *s, int code);

static void on_tidy_due(struct timer *t)
{
	struct write *x = container_of(t, struct write, tidy);

	ask(x, HDFS_DELETE, x->own_path, on_tidied);
}

/* A data node may still create the file after we have closed the connection, so
 * repeat the DELETE with backoff if it found nothing. */
static void on_tidied(struct http_step *s, int code)
{
	struct write *x = write_of(s);

	if (!code && x->hung_up && x->tidyings < MAX_TIDYINGS && said_no(s))
		loop_timer_start(x->http.ufs->env.loop, &x->tidy,
				 backoff_ms(x->tidyings++, TIDY_MS, UINT64_MAX),
				 on_tidy_due);
	else
		http_write_end(&x->http, x->http.result);
}

static void finish(struct write *x, int code)
{
	if (!code || !x->puts) {
		http_write_end(&x->http, code);
		return;
	}
	/* -ENOENT is reserved for the source of a rename operation. */
	http_write_begin_cleanup(&x->http, code == -ENOENT ? -EIO : code);
	ask(x, HDFS_DELETE, x->own_path, on_tidied);
}

/* ---- rename ---- */

static void renamed(struct write *x)
{
	x->http.w->version = x->found.version;
	if (!x->puts)
		x->http.w->was = x->found.version;
	finish(x, 0);
}

static void on_target_seen(struct http_step *s, int code)
{
	const struct ufs_stat *st = &step_of(s)->stat.stat;
	struct write *x = write_of(s);

	if (!code && st->mode == x->found.mode &&
	    ufs_version_equal(&st->version, &x->found.version))
		renamed(x);
	else if (code && code != -ENOENT)
		finish(x, code);
	else
		finish(x, err_set(&x->http.w->err, -EIO,
				  "another client moved or removed the file"));
}

static void on_renamed(struct http_step *s, int code)
{
	struct write *x = write_of(s);

	/* HttpFS ignores renameoptions, and returns a boolean. */
	if (!code && said_no(s))
		code = err_set(
			&x->http.w->err, -EIO,
			"the server rejected the rename: an HttpFS gateway "
			"cannot replace files; mount the name node directly");
	if (code == -ENOENT && s->upload.unsure)
		ask(x, HDFS_STATUS, x->to, on_target_seen);
	else if (code == -EEXIST && x->http.w->condition.kind == UFS_IF_ABSENT)
		finish(x, ufs_write_check(x->http.w, &x->rival.version));
	else if (code == -EISDIR && S_ISDIR(x->found.mode))
		finish(x, -ENOTDIR);
	else if (code) /* -ENOENT may refer to the target's directory. */
		finish(x, code == -ENOENT ? -EIO : code);
	else
		renamed(x);
}

static void send_rename(struct write *x)
{
	struct http_step *s = step_new(x, HDFS_RENAME, x->from);
	char *to = whole_path(x, x->to);

	text_addf(&s->query, "&renameoptions=%s&destination=",
		  x->http.w->condition.kind == UFS_IF_ABSENT ? "NONE"
							     : "OVERWRITE");
	text_encode(&s->query, to, strlen(to), false);
	free(to);
	http_step_start(s, on_renamed);
}

static void on_rival_summed(struct http_step *s, int code)
{
	struct write *x = write_of(s);
	struct ufs_write *w = x->http.w;

	if (code) {
		finish(x, code);
	} else if (strcmp(step_of(s)->call.checksum, x->checksum) != 0) {
		finish(x, ufs_write_check(w, &x->rival.version));
	} else {
		w->version = x->rival.version;
		http_write_begin_cleanup(&x->http, 0);
		ask(x, HDFS_DELETE, x->own_path, on_tidied);
	}
}

static void on_own_summed(struct http_step *s, int code)
{
	struct write *x = write_of(s);

	if (code) {
		finish(x, code);
		return;
	}
	x->checksum = mem_str(step_of(s)->call.checksum);
	ask(x, HDFS_CHECKSUM, x->to, on_rival_summed);
}

static void on_target_checked(struct http_step *s, int code)
{
	struct write *x = write_of(s);
	const struct ufs_stat *st = &x->rival;

	x->rival = step_of(s)->stat.stat;
	if (code && code != -ENOENT)
		finish(x, code);
	else if (!ufs_write_check(x->http.w, code ? NULL : &st->version))
		send_rename(x);
	else if (!code && x->puts && S_ISREG(st->mode) &&
		 st->size == x->found.size && st->mtime_ns == x->found.mtime_ns)
		ask(x, HDFS_CHECKSUM, x->own_path, on_own_summed);
	else
		finish(x, ERR_CONFLICT);
}

static void check_and_rename(struct write *x)
{
	if (x->http.w->condition.kind == UFS_ALWAYS)
		send_rename(x);
	else
		ask(x, HDFS_STATUS, x->to, on_target_checked);
}

static void on_parent_made(struct http_step *s, int code)
{
	if (code)
		finish(write_of(s), code);
	else
		check_and_rename(write_of(s));
}

static void on_source_seen(struct http_step *s, int code)
{
	struct write *x = write_of(s);
	const char *slash = strrchr(x->to, '/');
	const size_t parent = slash ? (size_t)(slash - x->to) : 0;

	x->found = step_of(s)->stat.stat;
	if (!code && x->puts && x->found.size != x->http.w->stat.size)
		code = err_set(&x->http.w->err, -EIO,
			       "HDFS has stored %" PRIu64
			       " of the file's %" PRIu64 " bytes",
			       x->found.size, x->http.w->stat.size);
	if (code) {
		finish(x, code);
	} else if (!slash || strncmp(x->from, x->to, parent + 1) == 0) {
		check_and_rename(x);
	} else {
		x->own_path = mem_strn(x->to, parent);
		ask(x, HDFS_MKDIRS, x->own_path, on_parent_made);
	}
}

static void hdfs_rename(struct ufs *u, struct ufs_write *w, ufs_written_fn done)
{
	struct write *x = write_new(u, w, done);
	int rv = check_new_path(w->to, &w->err);

	x->from = w->path;
	x->to = w->to;
	if (!rv && check_path(w->path, &w->err))
		rv = -ENOENT;
	if (rv)
		http_write_end_soon(&x->http, rv);
	else
		ask(x, HDFS_STATUS, x->from, on_source_seen);
}

/* ---- put ---- */

static void on_dated(struct http_step *s, int code)
{
	if (code)
		finish(write_of(s), code);
	else
		ask(write_of(s), HDFS_STATUS, s->path, on_source_seen);
}

/* Called when both the request and the last pull of data have finished. */
static void after_sending(struct write *x)
{
	if (x->feed.code)
		finish(x, err_set(&x->http.w->err, x->feed.code,
				  "cannot read the data to upload: %s",
				  err_text(x->feed.code)));
	else if (x->code)
		finish(x, x->code);
	else
		set_time(x, x->own_path, on_dated);
}

static void on_created(struct http_step *s, int code)
{
	const struct hdfs_call *call = &step_of(s)->call;
	struct write *x = write_of(s);

	x->creating = NULL;
	x->code = code;
	x->hung_up = code && call->http.redirects &&
		     call->http.req.answer.status < 200;
	if (http_feed_is_idle(&x->feed))
		after_sending(x);
}

static void on_fed(struct http_feed *f)
{
	struct write *x = container_of(f, struct write, feed);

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
	struct write *x = write_of(container_of(u, struct http_step, upload));

	return http_feed_fill(&x->feed, offset, buf, len);
}

static void send_part(struct ufs_part *part);
static void on_part_seen(struct http_step *s, int code);

static struct write *write_of_put(const struct ufs_write *w)
{
	return container_of((struct http_write *)w->state, struct write, http);
}

/* Adopts the current w->path.  Returns whether the temporary path changed. */
static bool take_path(struct write *x)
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
	if (!code && step_of(s)->stat.stat.size == s->part->bytes.offset)
		send_part(s->part);
	else
		on_part_seen(s, code);
}

static void look_at_part(struct write *x, http_step_fn then)
{
	struct http_step *status = step_new(x, HDFS_STATUS, x->own_path);

	status->part = x->part;
	http_step_start(status, then);
}

static void on_located_again(struct ufs_write *w)
{
	struct write *x = write_of_put(w);

	if (take_path(x) && !ufs_parts_failed(&x->http.parts))
		look_at_part(x, on_moved_file_seen);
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
	const uint64_t size = step_of(s)->stat.stat.size;
	const uint64_t end = s->part->bytes.offset + s->part->bytes.len;

	if (!code && size != end)
		code = err_set(&s->write->w->err, -EIO,
			       "the file has %" PRIu64 " bytes, but %" PRIu64
			       " were sent",
			       size, end);
	end_part(s, code);
}

static void on_part_sent(struct http_step *s, int code)
{
	const struct hdfs_call *call = &step_of(s)->call;
	struct write *x = write_of(s);

	if (code) {
		x->hung_up = !s->part->index && call->http.redirects &&
			     call->http.req.answer.status < 200;
		end_part(s, code);
		return;
	}
	look_at_part(x, on_part_seen);
}

static void send_part(struct ufs_part *part)
{
	struct write *x = container_of(part->parts, struct write, http.parts);
	struct http_step *s = step_new(
		x, part->index ? HDFS_APPEND : HDFS_CREATE, x->own_path);

	if (!part->index) {
		text_add(&s->query, "&overwrite=true");
		add_permission(s);
	}
	s->part = part;
	s->upload.body = part->bytes.buf;
	s->upload.len = part->bytes.len;
	http_step_start(s, on_part_sent);
}

static void on_located_first(struct ufs_write *w)
{
	struct write *x = write_of_put(w);

	(void)take_path(x);
	if (ufs_parts_failed(&x->http.parts))
		http_write_end_part(x->part, -ECANCELED);
	else
		send_part(x->part);
}

/* Refreshes the path before CREATE, which would recreate a renamed directory.
 */
static void begin_part(struct ufs_part *part)
{
	struct write *x = container_of(part->parts, struct write, http.parts);

	x->part = part;
	if (!part->index && x->http.w->locate)
		x->http.w->locate(x->http.w, on_located_first);
	else
		send_part(part);
}

static void on_parts_ended(struct ufs_parts *parts, int code)
{
	struct write *x = container_of(parts, struct write, http.parts);

	x->code = code;
	after_sending(x);
}

/* Uploads a file that is still being written.  It is appended in parts, because
 * a single request would have to stay open while the writer pauses. */
static void put_by_appends(struct write *x)
{
	struct ufs_parts *parts = &x->http.parts;

	parts->size = UFS_SIZE_OPEN;
	parts->part_size = APPEND_BYTES;
	parts->width = 1;
	parts->send = begin_part;
	parts->ended = on_parts_ended;
	ufs_parts_start(parts);
}

static void hdfs_put(struct ufs *u, struct ufs_write *w, ufs_written_fn done)
{
	struct write *x = write_new(u, w, done);
	const int rv = check_new_path(w->path, &w->err);
	struct http_step *s;

	if (rv) {
		http_write_end_soon(&x->http, rv);
		return;
	}
	x->puts = true;
	x->from = x->own_path = ufs_temporary_path(w->path, w->tag);
	x->to = w->path;
	if (w->stat.size == UFS_SIZE_OPEN) {
		put_by_appends(x);
		return;
	}
	x->feed = (struct http_feed){ w, u->env.loop, .changed = on_fed };
	s = step_new(x, HDFS_CREATE, x->own_path);
	text_add(&s->query, "&overwrite=true");
	add_permission(s);
	s->upload.len = w->stat.size;
	s->upload.fill = fill;
	x->creating = step_of(s);
	http_step_start(s, on_created);
}

/* ---- directories and attributes ---- */

static void on_attrs_seen(struct http_step *s, int code)
{
	const struct ufs_stat *st = &step_of(s)->stat.stat;
	struct ufs_write *w = s->write->w;
	struct hdfs_version was, is;

	/* If the file was replaced meanwhile, return the old version, so that
	 * the replacement is detected later. */
	w->version = w->was;
	if (!code && hdfs_version_parse(&w->was, &was) &&
	    hdfs_version_parse(&st->version, &is) && was.inode == is.inode &&
	    was.length == is.length)
		w->version = st->version;
	http_write_end(s->write, code);
}

/* Ends the write on an error and returns false.  Permission errors are ignored:
 * a file that another user owns keeps its attributes. */
static bool went_well(struct http_step *s, int code)
{
	if (!code || step_of(s)->call.refusal == HDFS_DENIED)
		return true;
	http_write_end(s->write, code);
	return false;
}

static void on_time_set(struct http_step *s, int code)
{
	if (!went_well(s, code))
		return;
	if (S_ISDIR(s->write->w->stat.mode))
		http_write_end(s->write, 0);
	else
		ask(write_of(s), HDFS_STATUS, s->path, on_attrs_seen);
}

static void on_permission_set(struct http_step *s, int code)
{
	if (went_well(s, code))
		set_time(write_of(s), s->path, on_time_set);
}

static void give_attrs(struct write *x)
{
	struct http_step *s;

	if (x->http.w->stat.uid == UINT32_MAX) {
		set_time(x, x->http.w->path, on_time_set);
		return;
	}
	s = step_new(x, HDFS_SETPERMISSION, x->http.w->path);
	add_permission(s);
	http_step_start(s, on_permission_set);
}

static void on_seen_before(struct http_step *s, int code)
{
	const struct ufs_stat *st = &step_of(s)->stat.stat;
	struct ufs_write *w = s->write->w;

	if (!code && (st->mode ^ w->stat.mode) & S_IFMT)
		code = err_set(
			&w->err, -ENOENT,
			"the path now refers to a different type of file");
	w->was = st->version;
	if (code)
		http_write_end(s->write, code);
	else
		give_attrs(write_of(s));
}

static void hdfs_set_attrs(struct ufs *u, struct ufs_write *w,
			   ufs_written_fn done)
{
	struct write *x = write_new(u, w, done);

	if (S_ISLNK(w->stat.mode))
		http_write_end_soon(&x->http,
				    err_set(&w->err, -EOPNOTSUPP,
					    "HDFS cannot set the attributes of "
					    "a symbolic link"));
	else if (check_path(w->path, &w->err))
		http_write_end_soon(&x->http, -ENOENT);
	else
		ask(x, HDFS_STATUS, w->path, on_seen_before);
}

static void on_made(struct http_step *s, int code)
{
	if (code || s->write->w->stat.uid == UINT32_MAX)
		http_write_end(s->write, code);
	else
		give_attrs(write_of(s));
}

static void hdfs_make(struct ufs *u, struct ufs_write *w, ufs_written_fn done)
{
	struct write *x = write_new(u, w, done);
	const int rv =
		S_ISDIR(w->stat.mode)
			? check_new_path(w->path, &w->err)
			: err_set(&w->err, -EOPNOTSUPP,
				  "HDFS can store only files and directories");
	struct http_step *s;

	if (rv) {
		http_write_end_soon(&x->http, rv);
		return;
	}
	s = step_new(x, HDFS_MKDIRS, w->path);
	add_permission(s);
	http_step_start(s, on_made);
}

/* ---- remove ---- */

static int code_of_removal(int code)
{
	return code == -ENOENT || code == -ENOTDIR || code == -ENOTEMPTY ? 0
									 : code;
}

static void on_removed(struct http_step *s, int code)
{
	http_step_end_part(s, code_of_removal(code));
}

static void ask_for_part(struct ufs_part *part, enum hdfs_verb verb,
			 http_step_fn then)
{
	struct write *x = container_of(part->parts, struct write, http.parts);
	struct http_step *s = step_new(x, verb, x->http.w->paths[part->index]);

	s->part = part;
	http_step_start(s, then);
}

/* Checks the type first, because DELETE would also remove a file. */
static void on_directory_seen(struct http_step *s, int code)
{
	if (!code && S_ISDIR(step_of(s)->stat.stat.mode))
		ask_for_part(s->part, HDFS_DELETE, on_removed);
	else
		on_removed(s, code);
}

static void remove_one(struct ufs_part *part)
{
	const struct ufs_write *w = part->parts->w;
	const char *path = w->paths[part->index];

	if (!path[0] || check_path(path, NULL))
		http_write_skip_part(part);
	else if (S_ISDIR(w->stat.mode))
		ask_for_part(part, HDFS_STATUS, on_directory_seen);
	else
		ask_for_part(part, HDFS_DELETE, on_removed);
}

static void hdfs_remove(struct ufs *u, struct ufs_write *w, ufs_written_fn done)
{
	http_write_each_path(&write_new(u, w, done)->http, remove_one);
}

static void on_discarded(struct http_step *s, int code)
{
	http_write_end(s->write, code_of_removal(code));
}

static void hdfs_discard(struct ufs *u, struct ufs_write *w,
			 ufs_written_fn done)
{
	struct write *x = write_new(u, w, done);

	x->own_path = ufs_temporary_path(w->path, w->tag);
	if (check_path(x->own_path, NULL))
		http_write_end_soon(&x->http, 0);
	else
		ask(x, HDFS_DELETE, x->own_path, on_discarded);
}

static int hdfs_check_path(struct ufs *u ATTR_UNUSED, const char *path,
			   struct err *err)
{
	return check_new_path(path, err);
}

const struct ufs_write_ops hdfs_writes = {
	.check_path = hdfs_check_path,
	.put = hdfs_put,
	.discard = hdfs_discard,
	.make = hdfs_make,
	.set_attrs = hdfs_set_attrs,
	.rename = hdfs_rename,
	.remove = hdfs_remove,
	.cancel = http_write_cancel,
};
