/* Resolves a job's paths, then walks them one after another (job_walk.h). */
#include "master/jobs/job_walk.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "master/jobs/job_owner.h"
#include "master/metadata/own_options.h"
#include "master/metadata/resolve.h"

#define LOG_MODULE "master"
#include "runtime/report/log.h"

#define RESOLVE_AHEAD 256 /* concurrent lookups, shared by all jobs */
/* All jobs together take this many steps before they yield to the loop.  A step
 * is one entry or skipped path, or STEP_BYTES of a path that is resolved. */
#define TURN_STEPS 1024
#define STEP_BYTES 256

/* A sync ends after this many listings have failed, because each may take long
 * if the storage is down. */
#define SYNC_FAILURES 16

/* Limits of a saved position. */
#define SAVED_RENAMED   4096
#define SAVED_REFRESHED 16384
#define COSTLY_PAGES    16 /* of one listing, or of one group of them */

#define ROOT_PENDING 0
#define ROOT_MISSING UINT64_MAX

/* A saved position.  `places` is empty if the walk has not entered the root. */
#define WALK_STATE(F)                    \
	F(u32, at_root)                  \
	F(tree_walk_place_array, places) \
	F(u64_array, refreshed)          \
	F(u64, began)                    \
	F(u64, read)                     \
	F(u64_array, renamed)            \
	F(u64, pages)                    \
	F(u64, added)                    \
	F(u64, changed)                  \
	F(u64, gone)

SCHEMA_STRUCT(walk_state, WALK_STATE)
SCHEMA_STRUCT_DEFINE(walk_state, WALK_STATE)
SCHEMA_MESSAGE(walk_state)
SCHEMA_MESSAGE_DEFINE(walk_state)

/* The lookup of one path. */
struct root_op {
	struct job_walk *walk;
	uint64_t *root;
	uint64_t id;
	char *path;
	struct resolve resolve;
	struct loader_wait listing;
};

static struct namespace *tree(const struct job_walk *w)
{
	return journal_namespace(w->job->jobs->o.journal);
}

static void on_tree(struct tree_walk *t)
{
	struct job_walk *w = container_of(t, struct job_walk, tree);
	const uint64_t pages = job_walk_found(w).pages;

	job_checkpoints_listed(w->job, pages >= w->pages + COSTLY_PAGES);
	w->pages = pages;
	job_schedule(w->job);
}

static bool may_enter(struct tree_walk *t, const struct inode_view *dir)
{
	const struct job_walk *w = container_of(t, struct job_walk, tree);

	return job_owner_may_read(w->owner, tree(w), dir);
}

/* A walk that refreshes metadata reads no file, and may not descend. */
static bool is_forbidden(const struct job_walk *w, const struct inode_view *v,
			 bool is_root)
{
	const bool reads = S_ISDIR(v->mode) ? is_root || w->tree.recursive
					    : S_ISREG(v->mode) && !w->refresh;

	return reads && !job_owner_may_read(w->owner, tree(w), v);
}

void job_walk_open(struct job_walk *w, struct running_job *job,
		   const struct job_info *info,
		   const struct job_walk_options *o)
{
	*w = (struct job_walk){
		.job = job,
		.refresh = o->refresh,
		.tree = { .loader = job->jobs->o.loader,
			  .refresh = o->refresh || o->sync,
			  .spares_snapshots = o->sync,
			  .uses_known = o->sync,
			  .recursive = o->recursive,
			  .job = job->id,
			  .go_on = on_tree,
			  .may_enter = may_enter },
	};
	job->walk = w;
	w->cursor = rename_log_now(tree(w));
	w->owner = job_owner_load(job->jobs, job->id);
	job_paths_open(&w->paths, job, info, o->only_path);
	w->roots = mem_array(w->paths.n, sizeof(*w->roots));
}

/* Paths. */

static void leave_out_path(struct job_walk *w, uint64_t *root,
			   schema_bytes path, int code, const char *cause)
{
	const bool named = w->paths.n > 1 && path.len;
	struct err why;

	*root = ROOT_MISSING;
	w->missing++;
	w->job->left_out++;
	if (w->job->err.code)
		return;
	err_set(&why, code, "%.*s%s%s", named ? (int)path.len : 0,
		(const char *)path.ptr, named ? ": " : "", cause);
	job_keep_error(w->job, code, why.msg);
}

static void root_op_end(struct root_op *op)
{
	op->walk->resolving--;
	job_checkpoints_listed(op->walk->job, false);
	job_schedule(op->walk->job);
	free(op->path);
	free(op);
}

/* After a failure, the walk lists the directory again and reports the error. */
static void on_root_listed(struct loader_wait *wait, int, const struct err *)
{
	struct root_op *op = container_of(wait, struct root_op, listing);

	*op->root = op->id;
	root_op_end(op);
}

/* The walk would list the directories of a list one after another. */
static bool lists_ahead(const struct job_walk *w, const struct inode_view *v)
{
	return w->paths.n > 1 && !w->tree.refresh && S_ISDIR(v->mode) &&
	       v->mount &&
	       (!v->complete_ms ||
		freshness_listing_is_unchecked(w->job->jobs->o.loader, v));
}

static void on_resolved(struct resolve *r, int code, const struct err *err)
{
	struct root_op *op = container_of(r, struct root_op, resolve);
	const schema_bytes path = { op->path, strlen(op->path) };
	struct job_walk *w = op->walk;
	int refusal = job_owner_check_path(w->owner, tree(w), path);

	if (!refusal && !code && is_forbidden(w, &r->at, true))
		refusal = -EACCES;
	if (refusal) {
		leave_out_path(w, op->root, path, refusal, err_text(refusal));
	} else if (code) {
		leave_out_path(w, op->root, path, code, err->msg);
	} else if (lists_ahead(w, &r->at)) {
		op->id = r->at.id;
		op->listing.job = w->job->id;
		loader_list(w->job->jobs->o.loader, op->id, false, &op->listing,
			    on_root_listed);
		return;
	} else {
		*op->root = r->at.id;
		if (!S_ISDIR(r->at.mode))
			loader_found_add(&w->found, &r->found);
	}
	root_op_end(op);
}

static bool may_resolve(const struct job_walk *w)
{
	const unsigned limit =
		w->storage_limit && w->storage_limit < RESOLVE_AHEAD
			? w->storage_limit
			: RESOLVE_AHEAD;

	return w->next_path < w->paths.n &&
	       w->resolving < job_share(w->job, limit);
}

/* An earlier leader has walked or entered the path, so it matters only for
 * renames, and the storage is not asked. */
static void pass_inherited(struct job_walk *w, uint64_t *root,
			   schema_bytes path)
{
	struct inode_view v;

	if (*root != ROOT_PENDING)
		return;
	*root = ROOT_MISSING;
	if (resolve_known(w->job->jobs->o.loader, path.ptr, path.len, &v) ||
	    !S_ISDIR(v.mode) || is_forbidden(w, &v, true) ||
	    job_owner_check_path(w->owner, tree(w), path))
		return;
	*root = v.id;
	entry_set_add(&w->entered, v.id);
}

/* Resolves the next path, or starts to.  Returns false if it has to wait. */
static bool resolve_next(struct job_walk *w)
{
	struct loader *loader = w->job->jobs->o.loader;
	struct inode_view v = { 0 };
	struct root_op *op;
	schema_bytes path;
	uint64_t *root;
	int rv;

	if (!may_resolve(w) || !job_paths_next(&w->paths, &path))
		return false;
	root = &w->roots[w->next_path++];
	w->steps += (unsigned)(path.len / STEP_BYTES);
	if (w->next_path <= w->inherited) {
		pass_inherited(w, root, path);
		return true;
	}
	rv = job_owner_check_path(w->owner, tree(w), path);
	if (rv) {
		leave_out_path(w, root, path, rv, err_text(rv));
		return true;
	}
	rv = resolve_known(loader, path.ptr, path.len, &v);
	if (!rv && !w->refresh && S_ISREG(v.mode) &&
	    !is_forbidden(w, &v, true) && loader_note_used(loader, &v)) {
		*root = v.id;
		return true;
	}
	w->storage_limit = own_options_of(tree(w), v.mount).background_requests;
	op = mem_alloc(sizeof(*op));
	op->walk = w;
	op->root = root;
	op->path = mem_strn(path.ptr, path.len);
	w->resolving++;
	/* A sync also finds a path that was absent from an old listing. */
	resolve_start(&op->resolve, loader, path.ptr, path.len,
		      w->refresh || (w->tree.refresh && rv == -ENOENT),
		      on_resolved);
	return true;
}

/* The walk. */

static void close_tree(struct job_walk *w)
{
	w->found = job_walk_found(w);
	if (w->tree_open)
		tree_walk_close(&w->tree);
	w->tree_open = false;
}

/* Gets the current root, or the newest version if it is a file that has changed
 * since it was resolved.  Returns false if there is none. */
static bool get_root(struct job_walk *w, struct inode_view *out)
{
	uint64_t *root = &w->roots[w->at_root];

	if (*root == ROOT_MISSING)
		return false;
	if (!namespace_get_ino(tree(w), *root, out) ||
	    (namespace_was_replaced(tree(w), *root) &&
	     !namespace_get_slot(tree(w), (uint32_t)*root, out) &&
	     !S_ISDIR(out->mode))) {
		*root = out->id;
		return true;
	}
	leave_out_path(w, root, (schema_bytes){ "", 0 }, -ENOENT,
		       "a path was removed or replaced while the job ran");
	return false;
}

/* Returns false if the entry has been met, or is not in a tree that was
 * entered. Otherwise gets it, or its highest ancestor that has not been met
 * either. */
static bool find_missed(const struct job_walk *w, uint64_t ino,
			struct inode_view *out)
{
	struct inode_view at;

	if (entry_set_has(&w->met, ino) || namespace_get_ino(tree(w), ino, &at))
		return false;
	*out = at;
	while (!entry_set_has(&w->entered, at.parent)) {
		if (!w->tree.recursive || at.parent == at.id ||
		    namespace_get(tree(w), at.parent, &at))
			return false;
		if (!entry_set_has(&w->met, at.id))
			*out = at;
	}
	return true;
}

static void on_renamed(void *walk, uint64_t ino)
{
	struct job_walk *w = walk;
	struct inode_view v;

	if (!find_missed(w, ino, &v))
		return;
	if (w->n_renamed == w->renamed_capacity) {
		w->renamed_capacity = 2 * w->renamed_capacity + 16;
		w->renamed = mem_resize(w->renamed, w->renamed_capacity,
					sizeof(*w->renamed));
	}
	w->renamed[w->n_renamed++] = ino;
}

void job_walk_read_renames(struct job_walk *w)
{
	/* An entry can also move from one of several paths to another. */
	const uint64_t top = w->paths.n == 1 ? w->roots[0] : NAMESPACE_ROOT;

	if (w->next_path < w->inherited) /* `entered` is incomplete */
		return;
	if (!rename_log_read(tree(w), &w->cursor, top, SIZE_MAX, on_renamed, w))
		return;
	w->cursor = rename_log_now(tree(w));
	w->job->left_out++;
	job_keep_error(w->job, -ESTALE,
		       "too many entries were renamed at once");
}

/* Returns false unless the next renamed entry was missed, and the owner reaches
 * it. */
static bool get_missed(struct job_walk *w, struct inode_view *out)
{
	char path[ACCESS_PATH_BYTES];
	ssize_t len;

	if (!find_missed(w, w->renamed[--w->n_renamed], out))
		return false;
	if (!w->owner)
		return true;
	len = namespace_path(tree(w), out->id, path, sizeof(path));
	if (len > 0 &&
	    !job_owner_check_path(w->owner, tree(w),
				  (schema_bytes){ path, (size_t)len }))
		return true;
	w->job->left_out++;
	job_keep_error(
		w->job, -EACCES,
		"an entry was moved into a directory that you may not read");
	return false;
}

static void open_tree(struct job_walk *w, uint64_t dir)
{
	tree_walk_start(&w->tree, dir);
	w->tree_open = true;
}

/* Like tree_walk_next(), but the root may also be a file.  Moves on to the next
 * root at the end of this one. */
static int next_of_root(struct job_walk *w, struct inode_view *out)
{
	int rv;

	if (!w->tree_open) {
		rv = get_root(w, out);
		if (!rv || !S_ISDIR(out->mode)) {
			w->missing_behind += !rv;
			w->at_root++;
			return rv;
		}
		entry_set_add(&w->entered, out->id);
		open_tree(w, out->id);
	}
	rv = tree_walk_next(&w->tree, out);
	if (rv == 0) {
		close_tree(w);
		w->at_root++;
	}
	return rv;
}

/* The same after the last root, for a missed entry and then its contents. */
static int next_missed(struct job_walk *w, struct inode_view *out)
{
	uint64_t renamed;
	int rv;

	if (w->tree_open) {
		rv = tree_walk_next(&w->tree, out);
		if (rv == 0)
			close_tree(w);
		return rv;
	}
	renamed = w->renamed[w->n_renamed - 1];
	if (!get_missed(w, out))
		return 0;
	/* An earlier leader has probably walked this ancestor, which may be
	 * huge.  So only the way to the renamed entry is returned. */
	if (w->is_restored && S_ISDIR(out->mode) && out->ino != renamed &&
	    out->id != renamed) {
		entry_set_add(&w->entered, out->id);
		w->n_renamed++;
		return 1;
	}
	if (S_ISDIR(out->mode) && w->tree.recursive && may_enter(&w->tree, out))
		open_tree(w, out->id);
	return 1;
}

void job_walk_end_sync(struct job_walk *w)
{
	w->tree.refresh = w->refresh;
}

static void note_unsynced(struct job_walk *w, int code)
{
	const char *why = tree_walk_error(&w->tree);

	if (!w->n_unsynced++) {
		err_set(&w->unsynced, code, "%s", why);
		log_warn("cannot list a directory again, using its known "
			 "entries",
			 "job=%" PRIu64 " error=\"%s\"", w->job->id, why);
	}
	if (w->n_unsynced >= SYNC_FAILURES && loader_is_away(code))
		job_walk_end_sync(w);
}

static void leave_out_directory(struct job_walk *w, int code)
{
	const char *why = tree_walk_error(&w->tree);

	w->job->left_out++;
	job_keep_error(w->job, code, why);
	if (!w->again)
		log_warn("directory skipped", "job=%" PRIu64 " error=\"%s\"",
			 w->job->id, why);
}

static void leave_out_forbidden(struct job_walk *w, const struct inode_view *v)
{
	char path[ACCESS_PATH_BYTES];
	struct err why;

	w->job->left_out++;
	if (w->job->err.code)
		return;
	if (namespace_path(tree(w), v->id, path, sizeof(path)) < 0)
		strcpy(path, "an entry with a very long path");
	err_set(&why, -EACCES, "%s: %s", path, err_text(-EACCES));
	job_keep_error(w->job, -EACCES, why.msg);
}

/* Each call resolves more paths than it walks, so the lookups stay ahead. */
int job_walk_next(struct job_walk *w, struct inode_view *out)
{
	const unsigned most = job_share(w->job, TURN_STEPS);

	for (bool first = true; w->steps < most; first = false) {
		const bool has_resolved = resolve_next(w);
		int rv;

		w->steps++;
		if (first)
			resolve_next(w);
		if (w->next_path < w->inherited) {
			rv = has_resolved ? 0 : -EAGAIN;
		} else if (w->at_root == w->paths.n) {
			job_walk_read_renames(w);
			if (!w->tree_open && !w->n_renamed)
				return 0;
			rv = next_missed(w, out);
		} else if (w->roots[w->at_root] == ROOT_PENDING) {
			rv = has_resolved ? 0 : -EAGAIN;
		} else {
			rv = next_of_root(w, out);
		}
		if (rv == 1 &&
		    (w->tree_open || !w->is_restored || !S_ISDIR(out->mode)))
			entry_set_add(&w->met, out->id);
		if (rv == 1 && is_forbidden(w, out, false))
			leave_out_forbidden(w, out);
		else if (rv == 1 || rv == -EAGAIN)
			return rv;
		else if (rv && w->tree.uses_known &&
			 tree_walk_knows_all(&w->tree))
			note_unsynced(w, rv);
		else if (rv)
			leave_out_directory(w, rv);
	}
	w->steps = 0;
	job_schedule(w->job);
	return -EAGAIN;
}

struct loader_found job_walk_found(const struct job_walk *w)
{
	struct loader_found found = w->found;

	if (w->tree_open)
		loader_found_add(&found, &w->tree.found);
	return found;
}

/* Saving and restoring. */

bool job_walk_save(struct job_walk *w, schema_bytes *out)
{
	const size_t depth = w->tree_open ? w->tree.depth : 0;
	const size_t most = depth && w->tree.refresh ? SAVED_REFRESHED : 0;
	const struct loader_found found = job_walk_found(w);
	struct tree_walk_place *places;
	msgpack_sbuffer encoded;
	msgpack_packer packer;
	uint64_t *refreshed;

	job_walk_read_renames(w);
	if (w->next_path < w->inherited || w->n_renamed > SAVED_RENAMED ||
	    (w->tree_open && (!depth || w->at_root == w->paths.n)))
		return false;
	places = mem_array(depth + 1, sizeof(*places));
	for (size_t i = 0; i < depth; i++)
		places[i] = tree_walk_place(&w->tree, i);
	refreshed = mem_array(most + 1, sizeof(*refreshed));
	msgpack_sbuffer_init(&encoded);
	msgpack_packer_init(&packer, &encoded, msgpack_sbuffer_write);
	walk_state_encode(
		&(struct walk_state){
			.at_root = w->at_root,
			.places = { places, depth },
			.refreshed = { refreshed,
				       tree_walk_refreshed(&w->tree, refreshed,
							   most) },
			.began = w->cursor.began,
			.read = w->cursor.read,
			.renamed = { w->renamed, w->n_renamed },
			.pages = found.pages,
			.added = found.new,
			.changed = found.changed,
			.gone = found.gone,
		},
		&packer);
	*out = (schema_bytes){ mem_copy(encoded.data, encoded.size),
			       encoded.size };
	msgpack_sbuffer_destroy(&encoded);
	free(refreshed);
	free(places);
	return true;
}

uint64_t job_walk_missing_ahead(const struct job_walk *w)
{
	assert(w->missing_behind <= w->missing);
	return w->missing - w->missing_behind;
}

static void ignore_rename(void *, uint64_t)
{
}

static bool walk_state_is_usable(const struct job_walk *w,
				 const struct walk_state *s)
{
	struct rename_cursor cursor = { s->began, s->read };
	struct inode_view root;

	if (s->at_root > w->paths.n - (s->places.n > 0) ||
	    (s->places.n && namespace_get(tree(w), s->places.at[0].dir, &root)))
		return false;
	return rename_log_read(tree(w), &cursor, NAMESPACE_ROOT, 0,
			       ignore_rename, NULL) >= 0;
}

static void walk_state_restore(struct job_walk *w, const struct walk_state *s)
{
	w->is_restored = true;
	w->at_root = w->inherited = s->at_root;
	w->cursor = (struct rename_cursor){ s->began, s->read };
	w->n_renamed = s->renamed.n;
	w->renamed_capacity = s->renamed.n + 1;
	w->renamed = mem_array(w->renamed_capacity, sizeof(*w->renamed));
	for (size_t i = 0; i < s->renamed.n; i++)
		w->renamed[i] = s->renamed.at[i];
	w->found = (struct loader_found){ s->pages, s->added, s->changed,
					  s->gone };
	w->pages = s->pages;
	if (!s->places.n)
		return;
	w->roots[w->inherited++] = s->places.at[0].dir;
	entry_set_add(&w->entered, s->places.at[0].dir);
	for (size_t i = 1; i < s->places.n; i++)
		entry_set_add(&w->met, s->places.at[i].dir);
	tree_walk_resume(&w->tree, s->places.at, s->places.n, s->refreshed);
	w->tree_open = true;
}

bool job_walk_restore(struct job_walk *w, schema_bytes saved)
{
	struct walk_state s;
	msgpack_zone zone;
	struct err err;
	bool usable;

	assert(!w->next_path && !w->tree_open && !w->renamed);
	if (!msgpack_zone_init(&zone, MSGPACK_ZONE_CHUNK_SIZE))
		return false;
	usable = !walk_state_decode(&s, saved.ptr, saved.len, &zone, &err) &&
		 walk_state_is_usable(w, &s);
	if (usable)
		walk_state_restore(w, &s);
	msgpack_zone_destroy(&zone);
	return usable;
}

/* The paths that an earlier leader has walked are needed again. */
static void resolve_anew(struct job_walk *w)
{
	assert(!w->resolving);
	memset(w->roots, 0, w->paths.n * sizeof(*w->roots));
	w->next_path = w->inherited = 0;
	w->missing = 0;
	job_paths_rewind(&w->paths);
}

void job_walk_restart(struct job_walk *w)
{
	if (w->inherited > 1 || (w->inherited && w->roots[0] == ROOT_MISSING))
		resolve_anew(w);
	w->again = true;
	w->is_restored = false;
	w->missing_behind = 0;
	w->job->left_out = w->missing;
	close_tree(w);
	job_walk_end_sync(w);
	w->at_root = 0;
	w->cursor = rename_log_now(tree(w));
	w->n_renamed = 0;
	entry_set_clear(&w->met);
}

bool job_walk_close(struct job_walk *w)
{
	if (w->resolving || (w->tree_open && tree_walk_busy(&w->tree)))
		return false;
	if (w->tree_open)
		tree_walk_close(&w->tree);
	job_owner_free(w->owner);
	w->job->walk = NULL;
	entry_set_clear(&w->met);
	entry_set_clear(&w->entered);
	free(w->renamed);
	free(w->roots);
	job_paths_close(&w->paths);
	return true;
}
