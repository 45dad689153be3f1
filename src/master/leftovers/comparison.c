/* Implements comparison.h. */
#include "master/leftovers/comparison.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "base/time_ns.h"
#include "core/namespace/conditions/conflicts.h"
#include "core/namespace/persist/tags.h"
#include "master/leftovers/siblings.h"
#include "ufs/ufs_temporary.h"
#include "ufs/ufs_write.h"
#include "wire/format.h"

enum { REQUESTS_MAX = 64, PAGE_NAMES = 1000, SAMPLES_MAX = 1000 };

/* A pending operation, which may have taken effect unrecorded. */
struct pending_write {
	struct pending_write *next; /* with the same target */
	uint64_t tag, length, mtime_ns;
	uint32_t mode;
	char *source; /* of a move, or NULL */
	char *link_target;
};

enum check_kind {
	CHECK_FILE,
	CHECK_TREE,
	CHECK_MOVED,   /* A file must be at the path or at `other_path`. */
	CHECK_ARRIVED, /* the second half of that, with the paths exchanged */
	CHECK_TAG,
	CHECK_ABORT,
	CHECK_LISTING, /* The directory must have just the `siblings`. */
	CHECK_SIBLING, /* one of them, if the job has not listed them all */
	CHECK_HOLLOW,  /* An unknown directory must have no file below it. */
	CHECK_GONE,    /* whether the directory `id` still exists */
	CHECK_PARTIAL, /* the same for `partial` */
	CHECK_WITNESS, /* reads its date */
	CHECK_WITNESS_TAG, /* whether that is the date of the job's own upload
			    */
};

struct check {
	struct list link;
	struct comparison *c;
	struct inquiry *inquiry;
	struct storage *storage;
	uint32_t mount;
	enum check_kind kind;
	char *path, *other_path;
	uint64_t size, *tags; /* The last tag is tried first. */
	size_t n_tags;
	uint64_t id, date_ns;
	struct partial_dir *partial;
	struct siblings siblings;
	struct storage_req req;
};

static void comparison_continue(struct comparison *c);

static schema_bytes bytes_of(const char *text)
{
	return (schema_bytes){ text, strlen(text) };
}

static bool comparison_covers(const struct comparison *c, uint32_t mount)
{
	return mount && (!c->adopted || map_get(c->adopted, mount));
}

const char *comparison_foreign(const struct comparison *c, uint32_t mount)
{
	const struct known_object *root =
		known_find(&c->known, mount, "", &(bool){ false });

	return root && comparison_covers(c, mount) ? root->foreign : NULL;
}

/* ---- checks ---- */

/* Queues a check in the same storage as `like`. */
static struct check *check_new(const struct check *like, enum check_kind kind,
			       schema_bytes path)
{
	struct check *k = mem_alloc(sizeof(*k));

	k->c = like->c;
	k->inquiry = like->inquiry;
	k->inquiry->checks++;
	k->storage = like->storage;
	k->mount = like->mount;
	k->kind = kind;
	k->req.is_patient = k->c->of_backup && !k->c->is_live;
	k->path = mem_strn(path.ptr, path.len);
	storage_get(k->storage);
	list_push_back(&k->c->queue, &k->link);
	return k;
}

static bool check_is_first(const struct check *like, enum check_kind kind,
			   schema_bytes path)
{
	return !map_put(&like->c->queued, pending_key(like->mount, path) + kind,
			like->c);
}

static void check_once(const struct check *like, enum check_kind kind,
		       schema_bytes path)
{
	if (like->c->is_live || check_is_first(like, kind, path))
		check_new(like, kind, path);
}

/* Bounds the requests for single names in unlisted or removed directories. */
static bool check_may_sample(const struct check *like)
{
	return like->c->samples++ < SAMPLES_MAX;
}

static void check_add_tag(struct check *k, uint64_t tag)
{
	for (size_t i = 0; i < k->n_tags; i++)
		if (k->tags[i] == tag)
			return;
	k->tags = mem_resize(k->tags, k->n_tags + 1, sizeof(tag));
	k->tags[k->n_tags++] = tag;
}

static void check_free(struct check *k)
{
	list_remove(&k->link);
	k->inquiry->checks--;
	storage_put(k->storage);
	siblings_clear(&k->siblings);
	free(k->tags);
	free(k->path);
	free(k->other_path);
	free(k);
}

static void check_report(const struct check *k, const char *path)
{
	known_apply(&k->c->known, KNOWN_FOREIGN, k->mount, bytes_of(""),
		    bytes_of(path));
}

static void check_found_foreign(const struct check *k)
{
	check_report(k, k->other_path ? k->other_path : k->path);
}

/* ---- whose object it is ---- */

static bool version_matches(const struct check *k,
			    const struct known_version *known,
			    const struct found *f)
{
	const struct ufs_write_ops *ops = storage_write_ops(k->storage);
	const schema_bytes has = S_ISLNK(f->mode) ? f->target : f->version;
	struct ufs_version a = { .len = (uint8_t)known->len },
			   b = { .len = (uint8_t)has.len };

	if (!known->len)
		return false;
	if (known->len == has.len && !memcmp(known->bytes, has.ptr, has.len))
		return true;
	if (!ops->same_content || S_ISLNK(f->mode) ||
	    known->len > sizeof(a.bytes))
		return false;
	memcpy(a.bytes, known->bytes, a.len);
	memcpy(b.bytes, has.ptr, b.len);
	return ops->same_content(&a, &b);
}

/* Cuts a time to the precision of the object's. */
static uint64_t time_as_stored(uint64_t ns, const struct found *f)
{
	if (f->mtime_ns % TIME_NS_MS)
		return ns;
	return ns - ns % (f->mtime_ns % TIME_NS_S ? TIME_NS_MS : TIME_NS_S);
}

/* Whether `f` is the object that the cluster has last known at `path`. */
static bool is_known_at(const struct check *k, const char *path,
			const struct found *f)
{
	bool is_unsure;
	const struct known_object *o =
		known_find(&k->c->known, k->mount, path, &is_unsure);

	if (o && (version_matches(k, &o->seen, f) ||
		  version_matches(k, &o->written, f) ||
		  version_matches(k, &o->previous, f)))
		return true;
	if (is_unsure && !k->c->interrupted_ms)
		return true;
	return (is_unsure || k->c->lacks_versions) &&
	       (int64_t)f->mtime_ns <
		       (int64_t)time_as_stored(
			       k->c->interrupted_ms * TIME_NS_MS, f);
}

/* `below` is the rest of k->path after the write's target.  Where only a tag
 * can tell, adds that to `k`. */
static bool is_result_of(struct check *k, const struct pending_write *w,
			 const char *below, const struct found *f)
{
	const bool has_tags =
		S_ISREG(f->mode) && storage_write_ops(k->storage)->recognize;
	char *source = w->source ? mem_printf("%s%s", w->source, below) : NULL;
	/* Only `acached run` tags the copies of a directory's move. */
	const bool lacks_tag = !has_tags || k->c->lacks_versions ||
			       (k->c->of_backup && k->c->is_live);
	bool is = source && lacks_tag && is_known_at(k, source, f);

	if (has_tags && source)
		check_add_tag(k, tag_of_copy(w->tag, source));
	if (has_tags && !*below)
		check_add_tag(k, w->tag);
	if (S_ISLNK(f->mode))
		is |= strlen(w->link_target) == f->target.len &&
		      !memcmp(w->link_target, f->target.ptr, f->target.len);
	else if (!has_tags && S_ISREG(w->mode))
		is |= f->length == w->length &&
		      f->mtime_ns == time_as_stored(w->mtime_ns, f);
	free(source);
	return is;
}

static bool is_result_of_any(struct check *k, const struct found *f)
{
	const char *below = k->path;

	while (*below) {
		const struct pending_write *w;

		below = strchrnul(below + 1, '/');
		w = map_get(&k->c->writes,
			    pending_key(k->mount,
					(schema_bytes){
						k->path,
						(size_t)(below - k->path) }));
		for (; w; w = w->next)
			if (S_ISDIR(w->mode) == (*below != '\0') &&
			    is_result_of(k, w, below, f))
				return true;
	}
	return false;
}

static void check_object(const struct check *by, const char *path,
			 const struct found *f)
{
	struct check *k;

	if (S_ISDIR(f->mode) || is_known_at(by, path, f))
		return;
	k = check_new(by, CHECK_TAG, bytes_of(path));
	k->size = f->length;
	if (is_result_of_any(k, f))
		check_free(k);
}

static void check_absence(const struct check *k)
{
	bool is_unsure;
	const struct known_object *o =
		known_find(&k->c->known, k->mount, k->path, &is_unsure);

	if (k->c->is_live)
		return;
	if (k->kind == CHECK_GONE)
		map_put(&k->c->gone, k->id, k->c);
	else if (k->kind == CHECK_PARTIAL)
		k->partial->is_gone = true;
	else if (k->kind == CHECK_MOVED)
		check_new(k, CHECK_ARRIVED, bytes_of(k->other_path))
			->other_path = mem_str(k->path);
	else if (k->kind == CHECK_ARRIVED ||
		 (k->kind == CHECK_FILE && o && o->is_present && !is_unsure &&
		  !k->c->lacks_versions))
		check_found_foreign(k);
}

/* The target of a move may still be the object that it was to replace. */
static void check_arrival(const struct check *k, const struct found *f)
{
	bool is_unsure;

	if (known_find(&k->c->known, k->mount, k->path, &is_unsure) &&
	    !is_unsure && is_known_at(k, k->path, f) &&
	    !is_known_at(k, k->other_path, f))
		check_found_foreign(k);
}

/* ---- witnesses ---- */

/* Returns NULL if the mount has none. */
static struct witnesses *check_witnesses(const struct check *k)
{
	struct known_mount *m = map_get(&k->c->known.mounts, k->mount);

	return m && m->witnesses.n ? &m->witnesses : NULL;
}

/* Takes a new or changed sibling.  Returns false if no date can excuse it. */
static bool check_suspect(const struct check *by, const char *path,
			  const struct found *f)
{
	struct witnesses *w = check_witnesses(by);

	if (!w || by->kind == CHECK_HOLLOW || !S_ISREG(f->mode) ||
	    !f->mtime_ns || !storage_dates_uploads(by->storage))
		return false;
	if (!witnesses_suspect(w, path, f->mtime_ns))
		return true;
	for (unsigned i = 0; i < w->n; i++) {
		struct check *k =
			check_new(by, CHECK_WITNESS, bytes_of(w->at[i].path));

		check_add_tag(k, w->at[i].tags.of_op);
		check_add_tag(k, w->at[i].tags.of_copy);
	}
	return true;
}

static void check_witness_found(const struct check *by, const struct found *f)
{
	struct check *k = check_new(by, CHECK_WITNESS_TAG, bytes_of(by->path));

	k->size = f->length;
	k->date_ns = f->mtime_ns;
	for (size_t i = 0; i < by->n_tags; i++)
		check_add_tag(k, by->tags[i]);
}

static void check_witness_verified(const struct check *k)
{
	struct witnesses *w = check_witnesses(k);

	w->proven_ns = MAX(w->proven_ns, k->date_ns);
}

void comparison_conclude(struct comparison *c)
{
	const struct map_slot *slot;

	assert(!c->all.checks);
	for (size_t at = 0; (slot = map_next(&c->known.mounts, &at));) {
		const struct known_mount *m = slot->value;
		const char *path = witnesses_verdict(&m->witnesses);

		if (path)
			known_apply(&c->known, KNOWN_FOREIGN,
				    (uint32_t)slot->key, bytes_of(""),
				    bytes_of(path));
	}
}

/* ---- directories ---- */

/* A file is hidden by a directory of the same name. */
static void check_sibling(const struct check *k, const char *path,
			  const struct found *f)
{
	struct sibling *s = map_get(&k->siblings.by_path,
				    pending_key(k->mount, bytes_of(path)));

	if (pending_touches(&k->c->pending, k->mount, bytes_of(path)) ||
	    (s && s->kind == SIBLING_IGNORED))
		return;
	if (s && s->kind == SIBLING_DIRECTORY)
		s->is_found |= S_ISDIR(f->mode) || k->kind == CHECK_SIBLING;
	else if (S_ISDIR(f->mode))
		check_once(k, CHECK_HOLLOW, bytes_of(path));
	else if (s && (!s->version.len || version_matches(k, &s->version, f)))
		s->is_found = true;
	else if (!check_suspect(k, path, f))
		check_report(k, path);
	else if (s)
		s->is_found = true;
}

static void check_missing_siblings(const struct check *k)
{
	const struct map_slot *slot;

	for (size_t at = 0; (slot = map_next(&k->siblings.by_path, &at));) {
		const struct sibling *s = slot->value;

		if (s->kind != SIBLING_IGNORED && !s->is_found)
			check_report(k, s->path);
	}
}

static void check_page(const struct check *k)
{
	for (size_t i = 0; i < k->req.page.n; i++) {
		const struct found *f = &k->req.page.at[i];
		char *path = sibling_path(k->path, f->name);

		if (k->kind == CHECK_TREE && S_ISDIR(f->mode))
			check_once(k, CHECK_TREE, bytes_of(path));
		else if (k->kind == CHECK_TREE)
			check_object(k, path, f);
		else if (!sibling_is_internal(f->name))
			check_sibling(k, path, f);
		free(path);
	}
}

/* ---- requests ---- */

static bool check_lists(const struct check *k)
{
	return k->kind == CHECK_TREE || k->kind == CHECK_LISTING ||
	       k->kind == CHECK_HOLLOW;
}

static bool check_reads_tag(const struct check *k)
{
	return k->kind == CHECK_TAG || k->kind == CHECK_WITNESS_TAG;
}

/* These run after a foreign object was found. */
static bool check_seeks_directory(const struct check *k)
{
	return k->kind == CHECK_GONE || k->kind == CHECK_PARTIAL;
}

static void check_found(const struct check *k)
{
	const struct found *f = k->req.page.at;

	if (check_lists(k))
		check_page(k);
	else if (k->kind == CHECK_FILE)
		check_object(k, k->path, f);
	else if (k->kind == CHECK_ARRIVED)
		check_arrival(k, f);
	else if (k->kind == CHECK_SIBLING)
		check_sibling(k, k->path, f);
	else if (k->kind == CHECK_WITNESS && is_known_at(k, k->path, f))
		check_witness_found(k, f);
	else if (k->kind == CHECK_WITNESS_TAG)
		check_witness_verified(k);
	else if (check_seeks_directory(k) && !S_ISDIR(f->mode))
		check_absence(k);
}

static void check_note_target(const struct check *k)
{
	const struct found *f = k->req.page.at;
	struct inquiry *q = k->inquiry;

	if (k->kind != CHECK_FILE ||
	    q->target != pending_key(k->mount, bytes_of(k->path)))
		return;
	if (k->req.code == -ENOENT) {
		q->kind = REQUIRES_ABSENT;
	} else if (!k->req.code && S_ISREG(f->mode) && f->version.len &&
		   f->version.len <= sizeof(q->version.bytes)) {
		q->kind = REQUIRES_VERSION;
		q->version.len = (uint8_t)f->version.len;
		memcpy(q->version.bytes, f->version.ptr, f->version.len);
	}
}

static void check_on_answer(struct storage_req *r)
{
	struct check *k = container_of(r, struct check, req);
	struct comparison *c = k->c;
	const int code = r->code;
	const bool has_other_tag = check_reads_tag(k) && code == ERR_CONFLICT;

	check_note_target(k);
	if (!code) {
		check_found(k);
	} else if (code == -ENOENT || code == -ENOTDIR || code == -ELOOP) {
		check_absence(k);
	} else if (!has_other_tag && k->kind != CHECK_ABORT) {
		err_set(&k->inquiry->failure, code == -ESTALE ? -EIO : code,
			"cannot examine %s: %s", *k->path ? k->path : "/",
			r->err.code ? r->err.msg : err_text(code));
	}
	if (!code && r->more && !comparison_foreign(c, k->mount)) {
		storage_list_more(r);
	} else {
		if (!k->inquiry->failure.code)
			check_missing_siblings(k);
		storage_req_close(r);
		c->requests--;
		if (has_other_tag)
			list_push_front(&c->queue, &k->link);
		else
			check_free(k);
	}
	comparison_continue(c);
}

/* Returns false if it needs no request. */
static bool check_send(struct check *k)
{
	if (k->kind == CHECK_TAG && !k->n_tags)
		check_found_foreign(k);
	if (k->kind == CHECK_ABORT)
		storage_discard(k->storage, &k->req, k->path, k->tags[0],
				check_on_answer);
	else if (k->inquiry->failure.code ||
		 (comparison_foreign(k->c, k->mount) &&
		  !check_seeks_directory(k)) ||
		 (check_reads_tag(k) && !k->n_tags) || ufs_is_spill(k->path))
		return false;
	else if (!check_lists(k) && !check_reads_tag(k))
		storage_stat_target(k->storage, &k->req, k->path,
				    check_on_answer);
	else if (!*k->path)
		storage_list(k->storage, &k->req, "", PAGE_NAMES,
			     check_on_answer);
	else if (check_lists(k))
		storage_list_target(k->storage, &k->req, k->path,
				    check_on_answer);
	else
		storage_recognize(k->storage, &k->req, k->path,
				  k->tags[--k->n_tags], k->size,
				  check_on_answer);
	return true;
}

static void comparison_continue(struct comparison *c)
{
	struct list *link;

	while (c->requests < REQUESTS_MAX &&
	       (link = list_pop_front(&c->queue))) {
		struct check *k = list_entry(link, struct check, link);

		if (check_send(k))
			c->requests++;
		else
			check_free(k);
	}
}

/* ---- the start ---- */

static void comparison_add_write(struct comparison *c,
				 const struct persist_op_view *op, uint64_t tag)
{
	const bool moves = op->kind == PERSIST_OP_MOVE;
	struct pending_write *w = mem_alloc(sizeof(*w));

	w->tag = tag;
	w->length = op->length;
	w->mtime_ns = op->mtime_ns;
	w->mode = op->mode;
	w->source = moves ? mem_strn(op->path.ptr, op->path.len) : NULL;
	w->link_target = mem_strn(op->target.ptr, op->target.len);
	w->next = map_put(&c->writes,
			  pending_key(op->mount, moves ? op->to : op->path), w);
}

/* A move of what another writer has partly removed would give an incomplete
 * save its final name.  Frees both paths. */
static void comparison_add_moved(const struct check *in, char *from, char *to)
{
	bool is_unsure;
	const struct known_object *o =
		known_find(&in->c->known, in->mount, from, &is_unsure);

	if (o && o->is_present && !is_unsure)
		check_new(in, CHECK_MOVED, bytes_of(from))->other_path =
			mem_str(to);
	for (o = o ? o->children : NULL; o; o = o->sibling)
		comparison_add_moved(in, mem_printf("%s/%s", from, o->name),
				     mem_printf("%s/%s", to, o->name));
	free(from);
	free(to);
}

/* Checks the known objects below a directory, or only the recent ones. */
static void comparison_add_below(const struct check *in, const char *dir_path,
				 bool only_recent)
{
	const struct known_object *dir = known_find(&in->c->known, in->mount,
						    dir_path, &(bool){ false });

	for (const struct known_object *o = dir ? dir->children : NULL; o;
	     o = o->sibling) {
		char *path = sibling_path(dir_path, bytes_of(o->name));

		if ((only_recent ? known_is_recent(o)
				 : o->is_present && check_may_sample(in)) &&
		    !map_get(&in->c->writes,
			     pending_key(in->mount, bytes_of(path))))
			check_once(in, CHECK_FILE, bytes_of(path));
		comparison_add_below(in, path, only_recent);
		free(path);
	}
}

/* The objects at the operation's path may be gone, unless it has not started.
 */
static void comparison_add_removed(const struct check *in,
				   const struct namespace *ns,
				   const struct persist_op_view *op)
{
	char *path = mem_strn(op->path.ptr, op->path.len);
	const struct known_object *o =
		known_find(&in->c->known, in->mount, path, &(bool){ false });

	if (!o || o->is_removing ||
	    !pending_holds_removal(&in->c->pending, ns, op, in->c->format))
		known_apply(&in->c->known, KNOWN_REMOVED, op->mount, op->path,
			    bytes_of(""));
	else if (op->kind == PERSIST_OP_DELETE_TREE)
		comparison_add_below(in, path, false);
	free(path);
}

static void comparison_add_op(const struct check *in,
			      const struct namespace *ns,
			      const struct persist_op_view *op)
{
	const enum check_kind kind =
		S_ISDIR(op->mode) ? CHECK_TREE : CHECK_FILE;
	const bool moves = op->kind == PERSIST_OP_MOVE;
	const bool writes =
		op->kind == PERSIST_OP_PUT || op->kind == PERSIST_OP_ATTRS;

	/* Another job may have completed the save that this one removes. */
	if (kind == CHECK_TREE && op->kind == PERSIST_OP_DELETE)
		check_once(in, kind, op->path);
	if (op->journal_only || (kind == CHECK_TREE && !moves &&
				 op->kind != PERSIST_OP_DELETE_TREE))
		return;
	if (writes || moves)
		comparison_add_write(in->c, op, pending_op_tag(ns, op));
	if (moves && !in->c->lacks_versions && !in->c->is_live)
		comparison_add_moved(in, mem_strn(op->path.ptr, op->path.len),
				     mem_strn(op->to.ptr, op->to.len));
	/* The put of anything but a file may remove the object first. */
	if (!in->c->is_live && (!writes || !S_ISREG(op->mode)))
		comparison_add_removed(in, ns, op);
	if (op->kind != PERSIST_OP_ATTRS)
		check_once(in, kind, op->path);
	if (moves)
		check_once(in, kind, op->to);
}

/* Takes a path at which the leftovers replace, move or remove any object.  A
 * directory that is itself moved or removed gets a CHECK_TREE instead. */
static void comparison_add_siblings(const struct check *in,
				    const struct namespace *ns,
				    schema_bytes path)
{
	char *dir = mem_strn(path.ptr, path.len), *slash = strrchr(dir, '/');
	const bool is_stored = known_has_objects(
		known_find(&in->c->known, in->mount, dir, &(bool){ false }));
	struct siblings all = { 0 };
	const struct map_slot *slot;

	*(slash ? slash : dir) = '\0';
	if (is_stored && in->c->format >= FORMAT_0_7 &&
	    !pending_covers(&in->c->pending, in->mount, bytes_of(dir)) &&
	    check_is_first(in, CHECK_LISTING, bytes_of(dir)))
		siblings_load(&all, ns, &in->c->pending, in->mount, dir);
	if (all.is_complete) {
		check_new(in, CHECK_LISTING, bytes_of(dir))->siblings = all;
	} else {
		for (size_t at = 0; (slot = map_next(&all.by_path, &at));) {
			struct sibling *s = slot->value;
			struct check *k =
				check_new(in, CHECK_SIBLING, bytes_of(s->path));

			map_put(&k->siblings.by_path, slot->key, s);
			if (s->kind == SIBLING_IGNORED || !check_may_sample(in))
				check_free(k);
		}
		map_close(&all.by_path);
	}
	free(dir);
}

static bool check_choose_mount(struct check *in, struct mounts *mounts,
			       const struct namespace *ns, uint32_t mount)
{
	in->mount = mount;
	return comparison_covers(in->c, mount) &&
	       !mounts_storage(mounts, ns, mount, &in->storage,
			       &in->inquiry->failure);
}

static void comparison_add_siblings_of_op(const struct check *in,
					  const struct namespace *ns,
					  const struct persist_op_view *op)
{
	if (op->kind == PERSIST_OP_MOVE)
		comparison_add_siblings(in, ns, op->to);
	if (op->kind == PERSIST_OP_MOVE || pending_is_removal(op) ||
	    (op->kind == PERSIST_OP_PUT && !S_ISDIR(op->mode)))
		comparison_add_siblings(in, ns, op->path);
}

void comparison_start(struct comparison *c, struct mounts *mounts,
		      const struct namespace *ns)
{
	struct persist_op_view op = { 0 };
	struct backlog_view b = { 0 };
	struct check in = { .c = c, .inquiry = &c->all };
	char path[CONFLICT_PATH];
	struct map changed = { 0 }; /* the mounts that have leftovers */
	const struct map_slot *slot;
	struct inode_view v;

	list_init(&c->queue);
	assert(c->format);
	c->lacks_versions = c->format < FORMAT_0_6;
	pending_load(&c->pending, ns);
	while (pending_next_entry(ns, &b, &v)) {
		if (namespace_ufs_path(ns, v.id, path, sizeof(path)) <= 0 ||
		    !check_choose_mount(&in, mounts, ns, v.mount))
			continue;
		map_put(&changed, v.mount, c);
		if (S_ISDIR(v.mode) || !comparison_takes(c, &b))
			continue;
		check_once(&in, CHECK_FILE, bytes_of(path));
		comparison_add_siblings(&in, ns, bytes_of(path));
	}
	/* This loop needs the objects that the next one takes as removed. */
	while (persist_ops_next(ns, op.number, &op))
		if (check_choose_mount(&in, mounts, ns, op.mount))
			comparison_add_siblings_of_op(&in, ns, &op);
	for (op.number = 0; persist_ops_next(ns, op.number, &op);)
		if (check_choose_mount(&in, mounts, ns, op.mount)) {
			map_put(&changed, op.mount, c);
			comparison_add_op(&in, ns, &op);
		}
	/* Another job may have removed the stored part of an unfinished save.
	 * Its marker must not follow then, and the save before it must stay. */
	for (size_t at = 0; (slot = map_next(&changed, &at));)
		if (!c->lacks_versions &&
		    check_choose_mount(&in, mounts, ns, (uint32_t)slot->key))
			comparison_add_below(&in, "", true);
	map_close(&changed);
	comparison_continue(c);
}

void comparison_start_live(struct comparison *c, const struct namespace *ns)
{
	struct persist_op_view op = { 0 };

	list_init(&c->queue);
	assert(c->format);
	c->lacks_versions = c->format < FORMAT_0_6;
	c->is_live = c->known.keeps_previous = true;
	while (persist_ops_next(ns, op.number, &op))
		if (op.kind == PERSIST_OP_MOVE ||
		    (op.kind == PERSIST_OP_PUT && !S_ISDIR(op.mode)))
			comparison_add_write(c, &op, pending_op_tag(ns, &op));
}

void comparison_check_op(struct comparison *c, struct inquiry *inquiry,
			 struct mounts *mounts, const struct namespace *ns,
			 const struct persist_op_view *op)
{
	struct check in = { .c = c, .inquiry = inquiry };

	if (!check_choose_mount(&in, mounts, ns, op->mount))
		return;
	if (S_ISREG(op->mode) && !pending_is_removal(op))
		inquiry->target = pending_key(
			op->mount,
			op->kind == PERSIST_OP_MOVE ? op->to : op->path);
	if (!comparison_foreign(c, op->mount))
		comparison_add_op(&in, ns, op);
	else if (op->kind == PERSIST_OP_PUT && S_ISREG(op->mode))
		check_add_tag(check_new(&in, CHECK_ABORT, op->path),
			      pending_op_tag(ns, op));
	comparison_continue(c);
}

void comparison_abort_uploads(struct comparison *c, struct mounts *mounts,
			      const struct namespace *ns)
{
	struct persist_op_view op = { 0 };

	while (persist_ops_next(ns, op.number, &op))
		if (comparison_foreign(c, op.mount))
			comparison_check_op(c, &c->all, mounts, ns, &op);
}

void comparison_find_gone(struct comparison *c, struct mounts *mounts,
			  const struct namespace *ns)
{
	struct check in = { .c = c, .inquiry = &c->all };
	struct backlog_view b = { 0 };
	char path[CONFLICT_PATH];
	struct inode_view v;

	while (pending_next_entry(ns, &b, &v)) {
		if (!comparison_foreign(c, v.mount) ||
		    !check_choose_mount(&in, mounts, ns, v.mount))
			continue;
		do {
			if (S_ISDIR(v.mode) &&
			    !persist_ops_dir_is_new(ns, v.id) &&
			    namespace_ufs_path(ns, v.id, path, sizeof(path)) >
				    0 &&
			    check_is_first(&in, CHECK_GONE, bytes_of(path)))
				check_new(&in, CHECK_GONE, bytes_of(path))->id =
					v.id;
		} while (!v.is_mount_point && !namespace_get(ns, v.parent, &v));
	}
	comparison_continue(c);
}

void comparison_check_partial(struct comparison *c, struct mounts *mounts,
			      const struct namespace *ns,
			      struct partial_dirs *dirs)
{
	struct check in = { .c = c, .inquiry = &c->all };
	const struct map_slot *slot;

	for (size_t at = 0; (slot = map_next(&dirs->by_path, &at));) {
		struct partial_dir *d = slot->value;

		if (*d->path && check_choose_mount(&in, mounts, ns, d->mount))
			check_new(&in, CHECK_PARTIAL, bytes_of(d->path))
				->partial = d;
	}
	comparison_continue(c);
}

void comparison_clear(struct comparison *c)
{
	const struct map_slot *slot;
	struct pending_write *next;

	assert(!c->requests);
	for (size_t at = 0; (slot = map_next(&c->writes, &at));)
		for (struct pending_write *w = slot->value; w; w = next) {
			next = w->next;
			free(w->source);
			free(w->link_target);
			free(w);
		}
	map_close(&c->writes);
	map_close(&c->queued);
	map_close(&c->gone);
	pending_clear(&c->pending);
	known_clear(&c->known);
	*c = (struct comparison){ 0 };
}
