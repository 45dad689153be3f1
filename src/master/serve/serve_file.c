/* Serves the calls that identify files by id: `file` (where its bytes are),
 * `paths`, and `suspect` (whether it has changed in the storage). */

#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "core/namespace/links/links.h"
#include "master/leftovers/leftovers.h"
#include "master/serve/serve.h"
#include "wire/leftovers.h"

static struct namespace *tree(const struct term *t)
{
	return journal_namespace(t->o.journal);
}

/* file */

/* The file descriptions in one reply. */
struct file_infos {
	struct file_info at[1 + NEXT_MAX];
	struct file_strings strings[1 + NEXT_MAX];
	struct duplicate duplicates[1 + NEXT_MAX][FILE_DUPLICATES];
	size_t n;
};

static int add_file(struct term *t, struct file_infos *infos,
		    const struct inode_view *v)
{
	struct file_info *info = &infos->at[infos->n];
	int rv = S_ISDIR(v->mode) ? -EISDIR
				  : namespace_locate(tree(t), v, info,
						     &infos->strings[infos->n]);

	if (rv)
		return rv;
	info->rules = rules_of(t, v);
	duplicates_find(&t->duplicates, v, info, infos->duplicates[infos->n]);
	infos->n++;
	return 0;
}

/* Adds the files that follow it in its directory, which the caller will
 * probably need next. */
static void add_next(struct term *t, struct file_infos *infos,
		     const struct inode_view *file, uint32_t wanted)
{
	struct inode_view v = *file;
	size_t i;

	for (i = most_next(wanted); i; i--)
		if (namespace_next(tree(t), file->parent, v.id, &v) ||
		    (!S_ISDIR(v.mode) && v.id == v.file_id &&
		     add_file(t, infos, &v)))
			return;
}

/* The `others` of a reply.  Their strings are copied to `text`. */
struct other_files {
	struct file_info at[FILE_OTHERS_MAX];
	uint32_t holders[FILE_OTHERS_MAX * FILE_HOLDERS];
	size_t n, used;
	uint64_t text[REPLY_BYTES / sizeof(uint64_t)];
};

enum { OTHER_OVERHEAD = 100 }; /* most encoded bytes apart from the strings */

static const void *others_copy(struct other_files *o, const void *from,
			       size_t len)
{
	void *to = o->text + o->used;

	o->used += (len + sizeof(*o->text) - 1) / sizeof(*o->text);
	return len ? memcpy(to, from, len) : NULL;
}

/* Describes the file under one of its names. */
static void others_add_name(struct term *t, struct other_files *o,
			    const struct inode_view *v)
{
	uint32_t *holders = &o->holders[o->n * FILE_HOLDERS];
	struct file_info *f = &o->at[o->n];
	struct duplicate duplicates[FILE_DUPLICATES];
	struct file_strings strings;

	if (namespace_locate(tree(t), v, f, &strings))
		return;
	f->id = v->file_id;
	f->rules = rules_of(t, v);
	duplicates_find(&t->duplicates, v, f, duplicates);
	f->duplicates.at = others_copy(o, duplicates,
				       f->duplicates.n * sizeof(*duplicates));
	f->path.ptr = others_copy(o, f->path.ptr, f->path.len);
	f->next_path.ptr = others_copy(o, f->next_path.ptr, f->next_path.len);
	f->version.ptr = others_copy(o, f->version.ptr, f->version.len);
	f->staged.workers.at =
		others_copy(o, f->staged.workers.at,
			    f->staged.workers.n * sizeof(uint32_t));
	memset(holders, 0, FILE_HOLDERS * sizeof(*holders));
	workers_holders(&t->workers, f->id, holders, FILE_HOLDERS);
	o->n++;
}

static bool others_have_room(const struct other_files *o)
{
	return o->n < FILE_OTHERS_MAX &&
	       o->used * sizeof(*o->text) + o->n * OTHER_OVERHEAD +
			       2 * sizeof(struct file_strings) <=
		       sizeof(o->text);
}

/* A file whose links do not all fit is left out, unless it is the first.
 * Returns false if the reply is full. */
static bool others_add(struct term *t, struct other_files *o, uint64_t id,
		       bool with_links)
{
	const size_t before = o->n;
	struct inode_view v;

	if (namespace_get(tree(t), id, &v) || v.id != v.file_id ||
	    !S_ISREG(v.mode))
		return true;
	do {
		if (!others_have_room(o)) {
			o->n = before ? before : o->n;
			return false;
		}
		others_add_name(t, o, &v);
	} while (with_links && !namespace_next_link(tree(t), v.id, &v));
	return true;
}

static void reply_with_others(struct term *t, struct rpc_call *call,
			      struct file_reply *reply,
			      const struct file_request *req)
{
	const schema_u64_array ids = req->others;
	const bool for_saves = req->next == FILE_ONLY_CONFIRMED;
	struct other_files *o = mem_resize(NULL, 1, sizeof(*o));

	o->n = o->used = 0;
	for (size_t i = 0; i < ids.n && i < FILE_OTHERS_MAX; i++)
		if (!others_add(t, o, ids.at[i], for_saves))
			break;
	for (size_t i = 0; for_saves && i < o->n; i++)
		if (!t->o.leftovers ||
		    !leftovers_confirm(t->o.leftovers, &o->at[i]))
			o->at[i].version.len = 0;
	reply->others = (schema_file_info_array){ o->at, o->n };
	reply->other_holders =
		(schema_u32_array){ o->holders, o->n * FILE_HOLDERS };
	rpc_reply(call, reply);
	free(o);
}

void serve_file(void *role, struct rpc_call *call, const void *request)
{
	const struct file_request *req = request;
	struct term *t = role;
	const struct file_info *replaced =
		replaced_get(&t->retention.replaced, req->id);
	struct file_reply reply = { 0 };
	uint32_t holders[FILE_HOLDERS];
	struct file_infos infos;
	struct inode_view v;
	int rv = namespace_get(tree(t), req->id, &v);

	infos.n = 0;
	if (!rv && v.id != v.file_id) /* the id of a name, not of a version */
		rv = -ESTALE;
	if (!rv)
		rv = add_file(t, &infos, &v);
	if (!rv) {
		last_use_note(&t->loader.use, v.parent);
		add_next(t, &infos, &v, req->next & ~FILE_ONLY_CONFIRMED);
	} else if (replaced) {
		infos.at[infos.n++] = *replaced;
	} else {
		rpc_fail_err(call, rv, NULL);
		return;
	}
	reply.live = !rv;
	reply.file = infos.at[0];
	reply.gone = persister_knows_loss(&t->persister, &reply.file.staged);
	reply.next.at = infos.at + 1;
	reply.next.n = infos.n - 1;
	reply.holders.at = holders;
	reply.holders.n =
		workers_holders(&t->workers, req->id, holders, FILE_HOLDERS);
	reply.epoch = t->workers.epoch;
	if (req->others.n)
		reply_with_others(t, call, &reply, req);
	else
		rpc_reply(call, &reply);
}

/* paths */

#define PATHS_MAX 1000

void serve_paths(void *role, struct rpc_call *call, const void *request)
{
	const struct paths_request *req = request;
	const size_t n = req->ids.n < PATHS_MAX ? req->ids.n : PATHS_MAX;
	schema_bytes *paths = mem_array(n + 1, sizeof(*paths));
	const struct paths_reply reply = { { paths, n } };
	struct term *t = role;
	struct inode_view v;
	char path[8192];
	ssize_t len;
	size_t i;

	for (i = 0; i < n; i++) {
		if (namespace_get(tree(t), req->ids.at[i], &v))
			continue;
		len = namespace_path(tree(t), v.id, path, sizeof(path));
		if (len > 0)
			paths[i] = (schema_bytes){ mem_copy(path, (size_t)len),
						   (size_t)len };
	}
	rpc_reply(call, &reply);
	for (i = 0; i < n; i++)
		free((void *)(uintptr_t)paths[i].ptr);
	free(paths);
}

/* suspect */

struct suspect_op {
	struct term *term;
	suspect_fn done;
	void *owner;
	uint64_t id;
	bool older; /* `wait` joined a request that was already in flight */
	struct loader_wait wait;
};

static void on_suspect(struct loader_wait *w, int code, const struct err *err);

/* Returns true if it joined a storage request that was already in flight. */
static bool stat_in_storage(struct suspect_op *op, const struct inode_view *v)
{
	struct loader *l = &op->term->loader;

	/* The storage's answer about a file that was just persisted would be
	 * ignored. */
	op->wait.done = on_suspect;
	if (hidden_await_settled(l, v->parent, v->name.ptr, v->name.len,
				 &op->wait))
		return false;
	return loader_stat(l, v->parent, v->name.ptr, v->name.len, false,
			   &op->wait, on_suspect);
}

/* A request that was already in flight may have missed the change, so repeat it
 * unless it found a new version.  A change to a file with many readers thus
 * costs one storage request. */
static void on_suspect(struct loader_wait *w, int code, const struct err *err)
{
	struct suspect_op *op = container_of(w, struct suspect_op, wait);
	struct inode_view v;
	const bool changed = namespace_get(tree(op->term), op->id, &v) != 0;

	if (op->older && !changed) {
		op->older = false;
		stat_in_storage(op, &v);
		return;
	}
	op->done(op->owner, changed, code, err);
	free(op);
}

void suspect_compare(struct term *t, const struct inode_view *v,
		     suspect_fn done, void *owner)
{
	struct suspect_op *op = mem_alloc(sizeof(*op));

	op->term = t;
	op->done = done;
	op->owner = owner;
	op->id = v->id;
	op->older = stat_in_storage(op, v);
}

static void reply_suspect(void *call, bool changed, int code,
			  const struct err *err)
{
	if (code && code != -ENOENT && !changed)
		rpc_fail_err(call, code, err);
	else
		rpc_reply(call, &(struct suspect_reply){ changed });
}

void serve_suspect(void *role, struct rpc_call *call, const void *request)
{
	const struct suspect_request *req = request;
	const struct suspect_reply changed = { true }, same = { false };
	struct term *t = role;
	struct inode_view v;

	if (namespace_get(tree(t), req->id, &v)) {
		rpc_reply(call, &changed);
		return;
	}
	if (!v.mount || v.is_mount_point) {
		rpc_reply(call, &same);
		return;
	}
	suspect_compare(t, &v, reply_suspect, call);
}
