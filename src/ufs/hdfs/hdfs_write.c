/*
 * Creates directories, sets attributes and deletes files in HDFS, and defines
 * the driver's table of write operations.  Uploads are in hdfs_put.c, and
 * renames in hdfs_rename.c.
 */
#include "ufs/hdfs/hdfs_write.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "ufs/hdfs/hdfs_step.h"
#include "ufs/ufs_temporary.h"

enum { STAGE_MIN_BYTES = 8 << 20 };

/* ---- the owner and permissions of a copy ---- */

static struct http_step *access_step(struct hdfs_write *x, enum hdfs_verb verb)
{
	return hdfs_step_new(x, verb,
			     x->is_put ? x->own_path : x->http.w->path);
}

static bool access_failed(struct http_step *s, int code)
{
	if (code)
		hdfs_write_of(s)->access_copied(s, code);
	return code != 0;
}

static void add_json_string(struct http_step *s, const char *prefix,
			    const json_t *string)
{
	text_add(&s->query, prefix);
	if (json_is_string(string))
		text_encode(&s->query, json_string_value(string),
			    json_string_length(string), false);
}

static void on_acl_set(struct http_step *s, int code)
{
	struct hdfs_write *x = hdfs_write_of(s);

	if (access_failed(s, code))
		return;
	s = access_step(x, HDFS_SETPERMISSION);
	text_addf(&s->query, "&permission=%" PRIo32, x->permission);
	http_step_start(s, x->access_copied);
}

/* HDFS omits the entries that the permissions show, which are set last. */
static void on_acl_read(struct http_step *s, int code)
{
	const json_t *entries = json_object_get(
		json_object_get(hdfs_step_of(s)->call.document, "AclStatus"),
		"entries");
	bool has_group = false;

	if (access_failed(s, code))
		return;
	s = access_step(hdfs_write_of(s), HDFS_SETACL);
	text_add(&s->query, "&aclspec=user::rwx,other::---");
	for (size_t i = 0; i < json_array_size(entries); i++) {
		const json_t *e = json_array_get(entries, i);

		add_json_string(s, ",", e);
		has_group |= json_is_string(e) &&
			     strncmp(json_string_value(e), "group::", 7) == 0;
	}
	text_add(&s->query, has_group ? ",mask::---" : ",group::---");
	http_step_start(s, on_acl_set);
}

static void on_acl_removed(struct http_step *s, int code)
{
	struct hdfs_write *x = hdfs_write_of(s);

	if (!code && hdfs_has_acl(x->original))
		hdfs_step_send(x, HDFS_ACL, x->http.w->original, on_acl_read);
	else
		on_acl_set(s, code);
}

static void on_group_set(struct http_step *s, int code)
{
	struct hdfs_write *x = hdfs_write_of(s);

	if (code && hdfs_step_of(s)->call.error == HDFS_DENIED) {
		x->permission = ufs_mode_without_group(x->permission);
		code = 0;
	}
	if (!code && x->inherited_acl)
		http_step_start(access_step(x, HDFS_REMOVEACL), on_acl_removed);
	else
		on_acl_removed(s, code);
}

static struct http_step *group_step(struct hdfs_write *x)
{
	struct http_step *s = access_step(x, HDFS_SETOWNER);

	add_json_string(s, "&group=", json_object_get(x->original, "group"));
	return s;
}

static void on_copy_seen(struct http_step *s, int code)
{
	struct hdfs_write *x = hdfs_write_of(s);

	x->inherited_acl = hdfs_has_acl(hdfs_step_status(s));
	if (access_failed(s, code))
		return;
	if (json_equal(json_object_get(hdfs_step_status(s), "group"),
		       json_object_get(x->original, "group")))
		on_group_set(s, 0);
	else
		http_step_start(group_step(x), on_group_set);
}

/* Only a superuser can give a file away. */
static void on_owner_set(struct http_step *s, int code)
{
	if (hdfs_step_of(s)->call.error == HDFS_DENIED ||
	    !access_failed(s, code))
		http_step_start(access_step(hdfs_write_of(s), HDFS_OWNER),
				on_copy_seen);
}

static void on_original_seen(struct http_step *s, int code)
{
	struct hdfs_write *x = hdfs_write_of(s);

	if (access_failed(s, code))
		return;
	x->original = json_incref(hdfs_step_status(s));
	x->permission = hdfs_step_of(s)->call.stat.hidden_mode |
			(x->is_put ? S_IRUSR | S_IWUSR : S_IRWXU);
	s = group_step(x);
	add_json_string(s, "&owner=", json_object_get(x->original, "owner"));
	http_step_start(s, on_owner_set);
}

void hdfs_copy_access(struct hdfs_write *x, http_step_fn then)
{
	x->access_copied = then;
	hdfs_step_send(x, HDFS_OWNER, x->http.w->original, on_original_seen);
}

/* ---- directories and attributes ---- */

static void on_attrs_seen(struct http_step *s, int code)
{
	const struct ufs_stat *st = &hdfs_step_of(s)->stat.stat;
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
static bool continue_after_attr_step(struct http_step *s, int code)
{
	if (!code || hdfs_step_of(s)->call.error == HDFS_DENIED)
		return true;
	http_write_end(s->write, code);
	return false;
}

static void on_time_set(struct http_step *s, int code)
{
	if (!continue_after_attr_step(s, code))
		return;
	if (S_ISDIR(s->write->w->stat.mode))
		http_write_end(s->write, 0);
	else
		hdfs_step_send(hdfs_write_of(s), HDFS_STATUS, s->path,
			       on_attrs_seen);
}

static void on_permission_set(struct http_step *s, int code)
{
	if (continue_after_attr_step(s, code))
		hdfs_step_set_time(hdfs_write_of(s), s->path, on_time_set);
}

static void apply_attrs(struct hdfs_write *x)
{
	struct http_step *s;

	if (x->http.w->stat.uid == UINT32_MAX) {
		hdfs_step_set_time(x, x->http.w->path, on_time_set);
		return;
	}
	s = hdfs_step_new(x, HDFS_SETPERMISSION, x->http.w->path);
	hdfs_step_add_permission(s);
	http_step_start(s, on_permission_set);
}

static void on_stat_before_attrs(struct http_step *s, int code)
{
	const struct ufs_stat *st = &hdfs_step_of(s)->stat.stat;
	struct ufs_write *w = s->write->w;

	if (!code && (st->mode ^ w->stat.mode) & S_IFMT)
		code = err_set(
			&w->err, -ENOENT,
			"the path now refers to a different type of file");
	w->was = st->version;
	if (code)
		http_write_end(s->write, code);
	else
		apply_attrs(hdfs_write_of(s));
}

static void hdfs_set_attrs(struct ufs *u, struct ufs_write *w,
			   ufs_written_fn done)
{
	struct hdfs_write *x = hdfs_write_new(u, w, done);

	if (S_ISLNK(w->stat.mode))
		http_write_end_soon(&x->http,
				    err_set(&w->err, -EOPNOTSUPP,
					    "HDFS cannot set the attributes of "
					    "a symbolic link"));
	else if (hdfs_check_path(w->path, &w->err))
		http_write_end_soon(&x->http, -ENOENT);
	else
		hdfs_step_send(x, HDFS_STATUS, w->path, on_stat_before_attrs);
}

static void on_directory_copied(struct http_step *s, int code)
{
	if (continue_after_attr_step(s, code))
		hdfs_step_set_time(hdfs_write_of(s), s->write->w->path,
				   on_time_set);
}

static void on_directory_created(struct http_step *s, int code)
{
	if (!code && s->write->w->original)
		hdfs_copy_access(hdfs_write_of(s), on_directory_copied);
	else if (code || s->write->w->stat.uid == UINT32_MAX)
		http_write_end(s->write, code);
	else
		apply_attrs(hdfs_write_of(s));
}

static void hdfs_make(struct ufs *u, struct ufs_write *w, ufs_written_fn done)
{
	struct hdfs_write *x = hdfs_write_new(u, w, done);
	const int rv =
		S_ISDIR(w->stat.mode)
			? hdfs_check_new_path(w->path, &w->err)
			: err_set(&w->err, -EOPNOTSUPP,
				  "HDFS can store only files and directories");
	struct http_step *s;

	if (rv) {
		http_write_end_soon(&x->http, rv);
		return;
	}
	s = hdfs_step_new(x, HDFS_MKDIRS, w->path);
	hdfs_step_add_permission(s);
	http_step_start(s, on_directory_created);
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

static void send_for_part(struct ufs_part *part, enum hdfs_verb verb,
			  http_step_fn then)
{
	struct hdfs_write *x =
		container_of(part->parts, struct hdfs_write, http.parts);
	struct http_step *s =
		hdfs_step_new(x, verb, x->http.w->paths[part->index]);

	s->part = part;
	http_step_start(s, then);
}

/* Checks the type first, because DELETE would also remove a file. */
static void on_directory_seen(struct http_step *s, int code)
{
	if (!code && S_ISDIR(hdfs_step_of(s)->stat.stat.mode))
		send_for_part(s->part, HDFS_DELETE, on_removed);
	else
		on_removed(s, code);
}

static void remove_one(struct ufs_part *part)
{
	const struct ufs_write *w = part->parts->w;
	const char *path = w->paths[part->index];

	if (!path[0] || hdfs_check_path(path, NULL))
		http_write_skip_part(part);
	else if (S_ISDIR(w->stat.mode))
		send_for_part(part, HDFS_STATUS, on_directory_seen);
	else
		send_for_part(part, HDFS_DELETE, on_removed);
}

static void hdfs_remove(struct ufs *u, struct ufs_write *w, ufs_written_fn done)
{
	http_write_each_path(&hdfs_write_new(u, w, done)->http, remove_one);
}

static void on_discarded(struct http_step *s, int code)
{
	http_write_end(s->write, code_of_removal(code));
}

static void on_temporary_discarded(struct http_step *s, int code)
{
	struct hdfs_write *x = hdfs_write_of(s);
	const struct ufs_write *w = x->http.w;

	if (!w->stage_dir || (code_of_removal(code) && code != -EACCES)) {
		on_discarded(s, code);
		return;
	}
	free(x->own_path);
	x->own_path = ufs_staged_path(w->stage_dir, w->tag);
	hdfs_step_send(x, HDFS_DELETE, x->own_path, on_discarded);
}

static void hdfs_discard(struct ufs *u, struct ufs_write *w,
			 ufs_written_fn done)
{
	struct hdfs_write *x = hdfs_write_new(u, w, done);

	x->own_path = ufs_temporary_path(w->path, w->tag);
	if (hdfs_check_path(x->own_path, NULL))
		http_write_end_soon(&x->http, 0);
	else
		hdfs_step_send(x, HDFS_DELETE, x->own_path,
			       on_temporary_discarded);
}

static int write_check_path(struct ufs *, const char *path, struct err *err)
{
	return hdfs_check_new_path(path, err);
}

const struct ufs_write_ops hdfs_writes = {
	.check_path = write_check_path,
	.put = hdfs_put,
	.stage = hdfs_stage,
	.stage_min_bytes = STAGE_MIN_BYTES,
	.publish = hdfs_publish,
	.discard = hdfs_discard,
	.make = hdfs_make,
	.set_attrs = hdfs_set_attrs,
	.rename = hdfs_rename,
	.remove = hdfs_remove,
	.cancel = http_write_cancel,
};
