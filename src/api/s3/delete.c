/*
 * DeleteObject and DeleteObjects, one key after the other.
 *
 * A key that is not there is success.  "a" never removes a directory, and "a/"
 * nothing else; a directory that is not empty only loses its metadata.
 *
 * In S3 a prefix ends with its last key.  So the directories above a key are
 * removed as far as they have become empty, unless somebody has said something
 * of them that another key would not bring back: see directory_is_implied().
 * Whatever fails in that is no matter to the client.
 */
#include <errno.h>
#include <string.h>
#include <sys/stat.h>

#include "api/files/change.h"
#include "api/files/owner.h"
#include "api/s3/routes.h"
#include "api/s3/write.h"
#include "api/visit/users.h"

enum { KEYS_MAX = 1000, DOCUMENT_MAX = 4 << 20 };

struct doomed_key {
	const char *key;
	enum s3_error refusal; /* known from the document */
};

struct deleting {
	struct s3_write w;
	struct s3_place place; /* of the key whose turn it is */
	visit_fn removed, pruned;
	/* The directory that may be removed next; NULL: none. */
	char *above;
	const struct found *found; /* of `above` */

	/* Of DeleteObjects. */
	struct doomed_key *keys;
	size_t n_keys, at;
	bool quiet;
	struct text result;
};

static struct deleting *deleting_of(struct visit *v)
{
	return s3_of(v)->state;
}

/* ---- directories that have become empty ---- */

static void prune_next(struct visit *v, int code);

static void prune_end(struct visit *v)
{
	struct deleting *d = deleting_of(v);

	d->above = NULL;
	v->err.code = 0;
	d->pruned(v, 0);
}

/* Whether it is as a key or its storage would make it again. */
static bool directory_is_implied(const struct visit *v, const struct found *f)
{
	const struct attr *dir = &f->attr;

	return S_ISDIR(dir->mode) && !(dir->flags & ATTR_HAS_XATTRS) &&
	       (dir->uid == v->user->uid || dir->uid == f->parent.uid) &&
	       (dir->gid == v->user->gid || dir->gid == f->parent.gid) &&
	       (dir->mode == (S_IFDIR | S3_DIRECTORY_MODE) ||
		dir->mode == f->parent.mode);
}

/* A pin, a quota or a write type would end with the directory. */
static void on_above_rules(struct visit *v, int code, const void *reply)
{
	const struct stat_reply *r = reply;
	bool stays = code != 0;
	size_t i;

	for (i = 0; !stays && i < r->ruled_by.n; i++)
		stays = r->ruled_by.at[i].len == r->path.len;
	if (stays)
		prune_end(v);
	else
		change_remove(v, deleting_of(v)->above, REMOVE_DIRECTORY, 0,
			      prune_next);
}

/* Most directories are known not to be empty, which costs no journal record. */
static void on_above_listed(struct visit *v, int code, const void *reply)
{
	const struct list_reply *r = reply;

	if (code || r->entries.n > 0)
		prune_end(v);
	else
		visit_run(v, client_stat(deleting_of(v)->found->path, false),
			  on_above_rules);
}

static void on_above_found(struct visit *v, int code, const struct found *f)
{
	if (code || !directory_is_implied(v, f)) {
		prune_end(v);
		return;
	}
	deleting_of(v)->found = f;
	visit_run(v,
		  client_list(&(struct client_list){
			  .id = f->attr.id,
			  .limit = 1,
			  .entries = CLIENT_ENTRIES_KNOWN,
		  }),
		  on_above_listed);
}

/* `above` has gone, unless `code` says otherwise: its directory is next. */
static void prune_next(struct visit *v, int code)
{
	struct deleting *d = deleting_of(v);
	const size_t len =
		d->above ? (size_t)(strrchr(d->above, '/') - d->above) : 0;

	if (code || len <= strlen(s3_of(v)->at.top)) {
		prune_end(v);
		return;
	}
	d->above = visit_own(v, mem_strn(d->above, len));
	files_find(v, &(struct search){ .path = d->above, .link = true },
		   on_above_found);
}

static void prune(struct deleting *d, visit_fn done)
{
	d->pruned = done;
	prune_next(&d->w.visit->v, 0);
}

/* ---- one key ---- */

static void on_key_removed(struct visit *v, int code)
{
	struct deleting *d = deleting_of(v);

	if (!code)
		d->above = visit_own(v, mem_str(d->place.path));
	if (code == -ENOENT || code == -ESTALE || code == -ENOTDIR ||
	    code == -EISDIR || code == -ENOTEMPTY)
		code = 0;
	d->removed(v, code);
}

static void on_unmarked(struct visit *v, int code,
			const void *reply ATTR_UNUSED)
{
	if (code && code != -ENODATA)
		on_key_removed(v, code);
	else
		change_remove(v, deleting_of(v)->place.path, REMOVE_DIRECTORY,
			      0, on_key_removed);
}

/* The metadata goes first, so that who removes the last key below it meanwhile
 * removes the directory too. */
static void on_directory_found(struct visit *v, int code, const struct found *f)
{
	const struct xattr meta = {
		.name = { S3_META_XATTR, strlen(S3_META_XATTR) },
	};

	if (!code && !S_ISDIR(f->attr.mode))
		code = -ENOTDIR;
	if (!code)
		code = owner_check_sticky(v, &f->parent, &f->attr, f->path);
	if (code || !(f->attr.flags & ATTR_HAS_XATTRS))
		on_unmarked(v, code, NULL);
	else
		visit_run(v,
			  client_set_xattr((struct client_at){ f->attr.id, "" },
					   meta, XATTR_TAKE_AWAY),
			  on_unmarked);
}

/* Removes what is at d->place, and then sets d->above to it. */
static void remove_key(struct deleting *d, visit_fn done)
{
	struct visit *v = &d->w.visit->v;
	const struct search directory = { .path = d->place.path,
					  .parent_access = W_OK,
					  .link = true };

	d->removed = done;
	v->changes = true;
	if (d->place.directory)
		files_find(v, &directory, on_directory_found);
	else
		change_remove(v, d->place.path, REMOVE_FILE, 0, on_key_removed);
}

static void on_object_removed(struct visit *v, int code)
{
	if (code)
		s3_write_end_no_content(v, code);
	else
		prune(deleting_of(v), s3_write_end_no_content);
}

void s3_delete_object(struct s3_visit *s)
{
	struct deleting *d = s3_write_begin(s, sizeof(*d));

	d->place = s->at;
	if (s3_write_check(&d->w))
		s3_fail_code(s, -EBADMSG);
	else
		remove_key(d, on_object_removed);
}

/* ---- many ---- */

static void batch_next(struct visit *v, int code);

static void on_batch_pruned(struct visit *v, int code ATTR_UNUSED)
{
	s3_write_later(s3_write_of(v), batch_next);
}

static bool keys_share_directory(const char *a, const char *b)
{
	const char *slash = strrchr(a, '/');
	const size_t len = slash ? (size_t)(slash - a) + 1 : 0;

	return strncmp(a, b, len) == 0 && a[len] && b[len] &&
	       !strchr(b + len, '/');
}

static void on_batch_key_removed(struct visit *v, int code)
{
	struct deleting *d = deleting_of(v);
	const char *key = d->keys[d->at++].key;
	struct text *t = &d->result;

	if (code || !d->quiet) {
		text_add(t, code ? "<Error>" : "<Deleted>");
		s3_xml_add(t, "Key", key);
		if (code) {
			s3_xml_add(t, "Code",
				   s3_error_name(s3_error_for(s3_of(v), code)));
			s3_xml_add(t, "Message", v->err.msg);
		}
		text_add(t, code ? "</Error>" : "</Deleted>");
	}
	if (d->at < d->n_keys && keys_share_directory(key, d->keys[d->at].key))
		on_batch_pruned(v, 0);
	else
		prune(d, on_batch_pruned);
}

static void batch_next(struct visit *v, int code)
{
	struct s3_visit *s = s3_of(v);
	struct deleting *d = deleting_of(v);
	const struct doomed_key *k = &d->keys[d->at];

	if (d->at == d->n_keys || visit_is_abandoned(v)) {
		s3_write_answer(&d->w, &d->result, "DeleteResult");
		return;
	}
	if (k->refusal == S3_NoSuchVersion)
		code = s3_refuse(s, k->refusal, "the only version is null");
	else if (k->refusal)
		code = s3_refuse(s, k->refusal, "a removal takes no condition");
	else
		code = s3_locate_key(s, k->key, &d->place);
	if (code)
		on_batch_key_removed(v, code);
	else
		remove_key(d, on_batch_key_removed);
}

/* All keys beyond KEYS_MAX share one more place, and are only counted. */
static void on_delete_element(void *owner, const struct xml_element *e)
{
	static const char inside[] = "Delete/Object/";
	struct deleting *d = owner;
	struct doomed_key *k =
		&d->keys[d->n_keys < KEYS_MAX ? d->n_keys : KEYS_MAX];
	const char *name;

	if (strcmp(e->path, "Delete/Quiet") == 0)
		d->quiet = strcmp(e->text, "true") == 0;
	else if (strcmp(e->path, "Delete/Object") == 0)
		d->n_keys++;
	if (strncmp(e->path, inside, strlen(inside)) != 0)
		return;
	name = e->path + strlen(inside);
	if (strcmp(name, "Key") == 0)
		k->key = visit_own(&d->w.visit->v, mem_str(e->text));
	else if (strcmp(name, "VersionId") != 0)
		k->refusal = S3_NotImplemented;
	else if (e->len && strcmp(e->text, "null") != 0)
		k->refusal = S3_NoSuchVersion;
}

static void on_keys_read(struct visit *v, int code)
{
	struct deleting *d = deleting_of(v);
	bool well_formed = d->n_keys > 0 && d->n_keys <= KEYS_MAX;
	size_t i;

	for (i = 0; well_formed && i < d->n_keys; i++)
		well_formed = d->keys[i].key && d->keys[i].key[0];
	if (!code && !well_formed)
		code = s3_refuse(
			s3_of(v), S3_MalformedXML,
			"<Delete> has 1 to %d objects, each with a key",
			KEYS_MAX);
	if (code) {
		s3_write_fail(&d->w, code);
		return;
	}
	s3_xml_begin(&d->result, "DeleteResult");
	s3_write_keep_waiting(&d->w);
	batch_next(v, 0);
}

void s3_delete_objects(struct s3_visit *s)
{
	struct deleting *d = s3_write_begin(s, sizeof(*d));

	d->keys = visit_own(&s->v, mem_array(KEYS_MAX + 1, sizeof(*d->keys)));
	s3_read_xml(&d->w, DOCUMENT_MAX, false, on_delete_element,
		    on_keys_read);
}
