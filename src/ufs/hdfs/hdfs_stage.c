/*
 * Stages and publishes uploads to HDFS.
 *
 * The staged file is a put's temporary file (hdfs_put.c) in `stage_dir`.  Its
 * version is the receipt, and survives the rename that publishes it.
 *
 * A file inherits its group, ACL and policies when it is created.  Both staging
 * and publishing therefore check that the target's directory would give it the
 * same.  That directory may also admit fewer users, so the file is private
 * until it has arrived there.
 */
#include <errno.h>
#include <string.h>

#include "base/mem.h"
#include "ufs/hdfs/hdfs_step.h"
#include "ufs/hdfs/hdfs_write.h"
#include "ufs/ufs_driver.h"
#include "ufs/ufs_temporary.h"

static void cut_last_name(char *path)
{
	char *slash = strrchr(path, '/');

	*(slash ? slash : path) = '\0';
}

static bool inherit_alike(const json_t *a, const json_t *b)
{
	static const char *const inherited[] = { "group", "encBit", "ecPolicy",
						 "storagePolicy" };

	for (size_t i = 0; i < ARRAY_SIZE(inherited); i++) {
		const json_t *of_a = json_object_get(a, inherited[i]);
		const json_t *of_b = json_object_get(b, inherited[i]);

		if ((of_a || of_b) && !json_equal(of_a, of_b))
			return false;
	}
	return !hdfs_has_acl(a) && !hdfs_has_acl(b);
}

static void stage_continue(struct hdfs_write *x, int code)
{
	if (code && x->http.w->receipt)
		hdfs_write_finish(x, code);
	else if (code)
		http_write_end(&x->http, code == -EXDEV ? -EOPNOTSUPP : code);
	else if (x->http.w->receipt)
		hdfs_check_and_rename(x);
	else
		hdfs_put_stream(x);
}

/* A missing directory will inherit from its nearest ancestor. */
static void on_target_dir_seen(struct http_step *s, int code)
{
	struct hdfs_write *x = hdfs_write_of(s);

	if (code == -ENOENT && x->target_dir[0]) {
		cut_last_name(x->target_dir);
		hdfs_step_send(x, HDFS_OWNER, x->target_dir,
			       on_target_dir_seen);
		return;
	}
	if (!code && !inherit_alike(x->stage_status, hdfs_step_status(s)))
		code = err_set(
			&x->http.w->err, -EXDEV,
			"a staged file would get another group, ACL or policy");
	stage_continue(x, code);
}

static void on_stage_dir_seen(struct http_step *s, int code)
{
	struct hdfs_write *x = hdfs_write_of(s);

	if (code) {
		stage_continue(x, code);
		return;
	}
	x->stage_status = json_incref(hdfs_step_status(s));
	hdfs_step_send(x, HDFS_OWNER, x->target_dir, on_target_dir_seen);
}

static void compare_directories(struct hdfs_write *x)
{
	hdfs_step_send(x, HDFS_OWNER, x->http.w->stage_dir, on_stage_dir_seen);
}

/* Returns NULL if the write has failed. */
static struct hdfs_write *stage_write_new(struct ufs *u, struct ufs_write *w,
					  ufs_written_fn done)
{
	struct hdfs_write *x = hdfs_write_new(u, w, done);
	const int rv = hdfs_check_new_path(w->path, &w->err);

	if (rv) {
		http_write_end_soon(&x->http, rv);
		return NULL;
	}
	x->is_put = true;
	x->from = x->own_path = ufs_staged_path(w->stage_dir, w->tag);
	x->to = w->path;
	x->target_dir = mem_str(w->path);
	cut_last_name(x->target_dir);
	x->staged_elsewhere = strcmp(x->target_dir, w->stage_dir) != 0;
	return x;
}

void hdfs_stage(struct ufs *u, struct ufs_write *w, ufs_written_fn done)
{
	struct hdfs_write *x = stage_write_new(u, w, done);

	if (!x)
		return;
	x->http.stages = true;
	if (x->staged_elsewhere)
		compare_directories(x);
	else
		hdfs_put_stream(x);
}

/* ---- publishing ---- */

static void on_published(struct http_step *s, int code)
{
	hdfs_write_finish(hdfs_write_of(s), code);
}

void hdfs_rename_end(struct hdfs_write *x)
{
	struct http_step *s;

	if (!x->staged_elsewhere || x->http.w->stat.uid == UINT32_MAX) {
		hdfs_write_finish(x, 0);
		return;
	}
	s = hdfs_step_new(x, HDFS_SETPERMISSION, x->to);
	hdfs_step_add_permission(s);
	http_step_start(s, on_published);
}

static void on_target_dir_made(struct http_step *s, int code)
{
	if (code)
		hdfs_write_finish(hdfs_write_of(s), code);
	else
		compare_directories(hdfs_write_of(s));
}

/* Looks for the file under its temporary name, and then at the target. */
static void on_staged_sought(struct http_step *s, int code)
{
	struct hdfs_write *x = hdfs_write_of(s);
	const struct ufs_version *v = &x->source_stat.version;
	struct ufs_write *w = x->http.w;

	x->source_stat = hdfs_step_of(s)->stat.stat;
	if (code == -ENOENT && s->path == x->from) {
		hdfs_step_send(x, HDFS_STATUS, x->to, on_staged_sought);
	} else if (code && code != -ENOENT) {
		hdfs_write_finish(x, code);
	} else if (code || v->len != strlen(w->receipt) ||
		   memcmp(v->bytes, w->receipt, v->len) != 0) {
		hdfs_write_finish(x, ufs_write_stale(w));
	} else if (s->path == x->to) {
		w->version = *v;
		hdfs_rename_end(x);
	} else if (x->staged_elsewhere) {
		hdfs_step_send(x, HDFS_MKDIRS, x->target_dir,
			       on_target_dir_made);
	} else {
		hdfs_check_and_rename(x);
	}
}

void hdfs_publish(struct ufs *u, struct ufs_write *w, ufs_written_fn done)
{
	struct hdfs_write *x = stage_write_new(u, w, done);

	if (x)
		hdfs_step_send(x, HDFS_STATUS, x->from, on_staged_sought);
}
