/*
 * Directories: the master's listing, page by page, for readdir and readdirplus.
 *
 * An offset is the id of the entry before, so any process of the mountpoint can
 * go on where another stopped, and entries that come or go meanwhile move none
 * of the others.  A page of the master's answers many requests of the kernel;
 * it is kept with the handle, for hardly longer than attributes may be.
 *
 * The kernel keeps a listing for as long as its lease holds, but attributes for
 * a TTL only.  So a program that is seen to look at each entry gets a new
 * listing after that time, which brings them at a fraction of a lookup's cost.
 *
 * Known race: while the mountpoint is cut off from the master, a program that
 * rewinds an open directory can get old names.
 */

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "fuse/coherence/stale_node.h"
#include "fuse/metadata/metadata.h"
#include "fuse/view/moved_dirs.h"
#include "fuse/view/moved_files.h"
#include "fuse/view/name_cache.h"
#include "runtime/memory/buffer.h"
#include "runtime/secrets/secret.h"

enum {
	LISTED_BITS = 15,
	LISTED = 1 << LISTED_BITS, /* directories whose listing is remembered */
	ASKS = 3, /* how often an open asks for its page again */
	WALKERS = 64,
	LOOKS = 8, /* lookups of files that show a walker to want attributes */
	PAGE_MS = 200,
	KEPT_BYTES = 16 << 20, /* of all kept_pages */
	KEPT_OVERHEAD = 256,   /* counted for each, which bounds a search */
	/* Offsets of "." and "..": no child has the root's id. */
	AFTER_DOT = 1,
};
#define AFTER_DOTDOT ((uint64_t)INT64_MAX)

struct entry {
	uint64_t id; /* of this name, and the offset after it */
	char *name;
	struct attr attr; /* without the bytes of version and target */
	/* The leader may forget this directory.  Neither the kernel nor the
	 * name cache gets its id, so its first use is a lookup at the leader.
	 */
	bool transient;
};

/* A listing that the kernel keeps, or is putting together. */
struct listed {
	uint64_t id;
	struct lease_stamp stamp; /* of its oldest page */
	unsigned handles;         /* which are open and may add to it */
};

/* The names of a page that the kernel has cached.  A descriptor that reads from
 * that cache has no page, and needs a name to continue from if the cache is
 * dropped and the last entry that it has read was renamed. */
struct kept_page {
	struct list link;
	uint64_t dir;
	size_t n, bytes;
	uint64_t ids[]; /* the names follow, each with its NUL */
};

/* A thread of a program, and how many files it has looked up. */
struct walker {
	pid_t pid;
	unsigned looks;
};

/* An open directory. */
struct dir {
	struct open_dir open;
	uint64_t handle;
	uint64_t parent;
	uint64_t after; /* what the page comes after */
	uint64_t made_ms;
	struct lease_stamp stamp;
	struct listed
		*listed;  /* NULL: the kernel keeps nothing that it reads */
	struct entry *at; /* names follow in the same memory */
	size_t n, next;   /* where the last request stopped */
	enum listing_reader reader;
	bool more, loaded;
	bool unread; /* the page came with the open, and was not used yet */
};

static_assert(offsetof(struct dir, open) == 0,
	      "fs_view.dirs points to both structs");

void fs_metadata_init(struct fs_metadata *meta)
{
	/* Handles of another process of this mountpoint are none of ours. */
	secret_random(&meta->last_handle, sizeof(meta->last_handle));
	list_init(&meta->kept_pages);
	meta->listing_attrs.ttl_ms = meta->env->o.ttl_ms;
	meta->listed = mem_array(LISTED, sizeof(*meta->listed));
	meta->walkers = mem_array(WALKERS, sizeof(*meta->walkers));
}

static struct listed *listed_slot(const struct fs_metadata *meta, uint64_t id)
{
	return &meta->listed[id * UINT64_C(0x9e3779b97f4a7c15) >>
			     (64 - LISTED_BITS)];
}

static void dir_free(struct dir *d)
{
	if (d->listed)
		d->listed->handles--;
	free(d->at);
	free(d);
}

static struct dir *dir_new(struct fs_metadata *meta, uint64_t handle)
{
	struct dir *d = mem_alloc(sizeof(*d));

	d->handle = handle;
	map_put(&meta->view->dirs, handle, &d->open);
	return d;
}

/* A program may rewind an open directory, and the kernel does not report it. */
static void drop_if_invalid(const struct fs_metadata *meta,
			    const struct listed *l)
{
	if (l && l->handles &&
	    !leases_is_valid(meta->view->leases, lease_listing(l->id),
			     l->stamp))
		session_drop_listing(meta->env->device,
				     view_node(meta->view, l->id));
}

void fs_dirs_changed(const struct fs_metadata *meta, uint64_t dir)
{
	const struct map_slot *slot;

	if (dir) {
		drop_if_invalid(meta, listed_slot(meta, dir));
		return;
	}
	for (size_t at = 0; (slot = map_next(&meta->view->dirs, &at));)
		drop_if_invalid(meta,
				((const struct dir *)slot->value)->listed);
}

void fs_releasedir(fuse_req_t req, fuse_ino_t, struct fuse_file_info *fi)
{
	struct dir *d = map_remove(&view_of(req)->dirs, fi->fh);

	if (d)
		dir_free(d);
	fuse_reply_err(req, 0);
}

/* Where the entry after offset `off` lies, if the page may be used for it. */
static bool dir_find(struct dir *d, uint64_t off, size_t *at)
{
	size_t i;

	if (!d->loaded)
		return false;
	if (off == d->after || (off == AFTER_DOTDOT && !d->after)) {
		*at = 0;
		return true;
	}
	if (d->next && d->at[d->next - 1].id == off) {
		*at = d->next;
		return true;
	}
	for (i = 0; i < d->n; i++)
		if (d->at[i].id == off) {
			*at = i + 1;
			return true;
		}
	return false;
}

/* With a TTL of nothing, a listing in progress is still one listing. */
static bool is_fresh(const struct fs_metadata *meta, const struct dir *d,
		     uint64_t from)
{
	uint64_t age_ms = loop_now_ms(meta->env->loop) - d->made_ms;

	if (d->unread)
		return leases_is_valid(meta->view->leases,
				       lease_listing(d->open.id), d->stamp);
	return from && (age_ms <= meta->env->o.ttl_ms || age_ms <= PAGE_MS);
}

/* One answer under construction. */
struct out {
	struct request *r;
	uint64_t dir;
	struct lease_stamp stamp; /* of what it says */
	char *buf;
	size_t len, room;
};

/* Whether it fitted. */
static bool put(struct out *o, const char *name, const struct attr *a,
		bool with_attr, uint64_t off)
{
	struct fuse_entry_param e = { 0 };
	size_t n;

	/* A name of an old page may have been renamed or removed here since.  A
	 * moved entry is left to its lookup. */
	if (with_attr && !moved_dirs_is_elsewhere(o->r->view, o->r->node, a) &&
	    !moved_files_needs_retry(o->r->view, o->dir, name, a) &&
	    (!o->r->env->o.writable ||
	     leases_is_valid(o->r->view->leases, a->id, o->stamp))) {
		coherence_entry(o->r->req, o->dir, name, a, o->stamp, &e);
	} else {
		e.attr.st_ino = attr_ino(a);
		e.attr.st_mode = a->mode;
	}
	if (o->r->plus)
		n = fuse_add_direntry_plus(o->r->req, o->buf + o->len,
					   o->room - o->len, name, &e,
					   (off_t)off);
	else
		n = fuse_add_direntry(o->r->req, o->buf + o->len,
				      o->room - o->len, name, &e.attr,
				      (off_t)off);
	if (n > o->room - o->len)
		return false;
	if (o->r->plus && e.ino)
		moved_dirs_note(o->r->view, o->r->node, name, a);
	o->len += n;
	return true;
}

/* "." and ".." without attributes: the kernel takes none for them. */
static bool put_dots(struct out *o, const struct dir *d)
{
	const struct attr self = { .id = d->open.id, .mode = S_IFDIR };
	const struct attr up = { .id = d->parent, .mode = S_IFDIR };

	if (o->r->offset == 0 && !put(o, ".", &self, false, AFTER_DOT))
		return false;
	return put(o, "..", &up, false, AFTER_DOTDOT);
}

/* The kernel adds the page to its listing.  One of several pages is kept for a
 * TTL only: to learn there that attributes are wanted would cost too much. */
static void note_page(struct fs_metadata *meta, const struct dir *d)
{
	struct listed *l = listed_slot(meta, d->open.id);

	if (d->listed && !d->listed->stamp.at_ms)
		d->listed->stamp = d->stamp;
	if (l->id == d->open.id && (d->more || !d->listed))
		l->stamp.lasting = false;
}

/* How many entries of the answer may get attributes. */
static size_t attrs_allowed(const struct request *r, struct dir *d)
{
	if (!r->plus)
		return 0;
	if (r->offset == 0)
		return SIZE_MAX;
	if (d->reader == READER_UNKNOWN)
		d->reader = listing_reader_of(fuse_req_ctx(r->req)->pid);
	return listing_attrs_allowed(&r->modules->meta->listing_attrs,
				     d->reader, loop_now_ms(r->env->loop));
}

/* Fills the answer from the page, from entry `at` on, and sends it. */
static void answer_from(struct request *r, struct dir *d, size_t at)
{
	struct out o = {
		.r = r, .dir = d->open.id, .stamp = d->stamp, .room = r->size
	};
	bool dots = r->offset == 0 || r->offset == AFTER_DOT;
	const size_t allowed = at < d->n ? attrs_allowed(r, d) : 0;
	size_t n = 0;

	note_page(r->modules->meta, d);
	d->unread = false;
	o.buf = buffer_get(r->size);
	if (!dots || put_dots(&o, d)) {
		for (; at < d->n; at++, n++)
			if (!put(&o, d->at[at].name, &d->at[at].attr,
				 n < allowed && !d->at[at].transient,
				 d->at[at].id))
				break;
		d->next = at;
	}
	listing_attrs_note_answer(&r->modules->meta->listing_attrs, d->open.id,
				  n, allowed, loop_now_ms(r->env->loop));
	fuse_reply_buf(r->req, o.buf, o.len);
	buffer_put(o.buf, r->size);
}

/* `names`: the size of all names of the page, which has at least one. */
static void keep_page(struct fs_metadata *meta, const struct dir *d,
		      size_t names)
{
	const size_t size = d->n * sizeof(uint64_t) + names;
	struct kept_page *k = mem_alloc(sizeof(*k) + size);
	size_t i;

	k->dir = d->open.id;
	k->n = d->n;
	k->bytes = size + KEPT_OVERHEAD;
	for (i = 0; i < d->n; i++)
		k->ids[i] = d->at[i].id;
	memcpy(k->ids + k->n, d->at[0].name, names);
	list_push_back(&meta->kept_pages, &k->link);
	meta->kept_bytes += k->bytes;
	while (meta->kept_bytes > KEPT_BYTES) {
		k = list_entry(list_pop_front(&meta->kept_pages),
			       struct kept_page, link);
		meta->kept_bytes -= k->bytes;
		free(k);
	}
}

/* The name under which the entry was last cached; or NULL. */
static const char *kept_name(const struct fs_metadata *meta, uint64_t dir,
			     uint64_t id)
{
	const struct kept_page *k;
	const char *name;
	struct list *l;
	size_t i;

	for (l = meta->kept_pages.prev; l != &meta->kept_pages; l = l->prev) {
		k = list_entry(l, struct kept_page, link);
		name = (const char *)(k->ids + k->n);
		for (i = 0; k->dir == dir && i < k->n; i++) {
			if (k->ids[i] == id)
				return name;
			name += strlen(name) + 1;
		}
	}
	return NULL;
}

/* Copies the master's page: the kernel takes it in small bites. */
static void load(struct fs_metadata *meta, struct dir *d,
		 const struct list_reply *p, uint64_t after)
{
	size_t i, names = 0;
	bool renamable = false, all_cached = !after && !p->more;
	char *name;

	d->stamp = leases_stamp(meta->view->leases, p->id, p->leased,
				p->change != 0);
	meta->lists_at_open = d->stamp.lasting;
	for (i = 0; i < p->entries.n; i++)
		names += p->entries.at[i].name.len + 1;
	free(d->at);
	d->at = mem_alloc(p->entries.n * sizeof(*d->at) + names + 1);
	name = (char *)(d->at + p->entries.n);
	for (i = 0; i < p->entries.n; i++) {
		const struct dirent *e = &p->entries.at[i];

		d->at[i] = (struct entry){ e->cursor ? e->cursor : e->attr.id,
					   name, e->attr,
					   p->transient_dirs &&
						   S_ISDIR(e->attr.mode) };
		renamable |= (e->attr.flags & ATTR_WRITABLE) != 0;
		d->at[i].attr.version.ptr = NULL;
		d->at[i].attr.target.ptr = NULL;
		if (d->at[i].transient)
			all_cached = false;
		else
			names_put(&meta->view->names, p->id, e->name.ptr,
				  e->name.len, &e->attr, d->stamp);
		memcpy(name, e->name.ptr, e->name.len);
		name += e->name.len;
		*name++ = '\0';
	}
	if (meta->env->o.writable && all_cached)
		name_cache_note_listing(meta->view, p->id, d->stamp);
	d->n = p->entries.n;
	d->next = 0;
	d->open.id = p->id;
	d->parent = p->id == meta->view->root ? p->id : p->parent;
	d->after = after;
	d->more = p->more;
	d->made_ms = loop_now_ms(meta->env->loop);
	d->loaded = true;
	if (d->listed && renamable)
		keep_page(meta, d, names);
}

/* The offset as the master takes it. */
static uint64_t after_of(const struct request *r)
{
	return r->offset == AFTER_DOT || r->offset == AFTER_DOTDOT ? 0
								   : r->offset;
}

/* The name there, if its page is at hand.  The id marks another place, or none,
 * once the entry is renamed. */
static const char *name_before(const struct request *r)
{
	const struct dir *d = map_get(&r->view->dirs, r->fi.fh);
	size_t i = d ? d->n : 0;

	while (i--)
		if (d->at[i].id == after_of(r))
			return d->at[i].name;
	if (!d || !d->listed || !after_of(r))
		return NULL;
	return kept_name(r->modules->meta, request_id(r), after_of(r));
}

static void readdir_ask(struct request *r)
{
	request_call(r, client_list(&(struct client_list){
				.id = request_id(r),
				.after = after_of(r),
				.after_name = name_before(r),
				.session = r->env->lease_session,
				.writer = r->env->o.writable,
				.transient_dirs = true,
			}));
}

/* The handle may be closed by now, or be one of another process. */
static void readdir_answer(struct request *r, const void *reply)
{
	struct dir *d = map_get(&r->view->dirs, r->fi.fh);

	if (!d)
		d = dir_new(r->modules->meta, r->fi.fh);
	load(r->modules->meta, d, reply, after_of(r));
	answer_from(r, d, 0);
}

/* ENOENT is what a removed directory gives on a local disk.  Without a name to
 * go on from, ESTALE may also mean that the place in the listing is lost. */
static void readdir_fail(struct request *r, int code)
{
	if (stale_is_reported(r, code) && (!after_of(r) || name_before(r)))
		code = -ENOENT;
	fs_reply_error(r->req, r->node, "readdir", code, &r->call.err);
}

static void serve(fuse_req_t req, fuse_ino_t ino, size_t size, off_t off,
		  struct fuse_file_info *fi, bool plus)
{
	static const struct request_ops ops = {
		"readdir",
		readdir_ask,
		readdir_answer,
		readdir_fail,
	};
	struct dir *d = map_get(&view_of(req)->dirs, fi->fh);
	uint64_t from = (uint64_t)off;
	struct request *r;
	size_t at;

	if (control_readdir(req, ino))
		return;
	r = request_new(req, &ops, ino, NULL);
	r->size = size;
	r->offset = from;
	r->fi = *fi;
	r->plus = plus;
	if (from == AFTER_DOT)
		from = 0;
	if (d && is_fresh(r->modules->meta, d, from) &&
	    dir_find(d, from, &at) && (at < d->n || !d->more)) {
		answer_from(r, d, at);
		request_free(r);
		return;
	}
	request_start(r);
}

void fs_readdir(fuse_req_t req, fuse_ino_t ino, size_t size, off_t off,
		struct fuse_file_info *fi)
{
	serve(req, ino, size, off, fi, false);
}

void fs_readdirplus(fuse_req_t req, fuse_ino_t ino, size_t size, off_t off,
		    struct fuse_file_info *fi)
{
	serve(req, ino, size, off, fi, true);
}

/* ---- opening ---- */

static struct walker *walker_of(fuse_req_t req)
{
	const pid_t pid = fuse_req_ctx(req)->pid;
	struct walker *w = &meta_of(req)->walkers[(unsigned)pid % WALKERS];

	if (w->pid != pid)
		*w = (struct walker){ .pid = pid };
	return w;
}

void fs_dirs_note_lookup(fuse_req_t req)
{
	struct walker *w = walker_of(req);

	w->looks += w->looks < LOOKS;
}

/* Whether the kernel's listing is true, and of use to who opens it. */
static bool may_keep(fuse_req_t req, uint64_t id)
{
	const struct listed *l = listed_slot(meta_of(req), id);
	struct lease_stamp stamp = l->stamp;

	if (walker_of(req)->looks >= LOOKS)
		stamp.lasting = false;
	return l->id == id &&
	       leases_is_valid(view_of(req)->leases, lease_listing(id), stamp);
}

/* The kernel begins another listing when no handle is left that could add old
 * entries to it.  `first` is the first page, or NULL. */
static void reply_opendir(fuse_req_t req, uint64_t id,
			  struct fuse_file_info *fi,
			  const struct list_reply *first)
{
	struct fs_metadata *meta = meta_of(req);
	struct listed *l = listed_slot(meta, id);
	struct dir *d = dir_new(meta, ++meta->last_handle);

	d->open.id = id;
	fi->keep_cache = may_keep(req, id);
	fi->cache_readdir = fi->keep_cache || !l->handles;
	if (fi->cache_readdir) {
		if (!fi->keep_cache)
			*l = (struct listed){ .id = id };
		l->handles++;
		d->listed = l;
	}
	if (first)
		load(meta, d, first, 0);
	d->unread = first != NULL;
	fi->fh = d->handle;
	if (fuse_reply_open(req, fi) == -ENOENT) { /* was interrupted */
		map_remove(&meta->view->dirs, d->handle);
		dir_free(d);
	}
}

/* The page may have overtaken the news of the directory's new time, which comes
 * within another round trip.  To expire the attributes here would not do: the
 * kernel ignores an answer to GETATTR that crosses the news. */
static void opendir_answer(struct request *r, const void *reply)
{
	const struct list_reply *p = reply;
	struct known_name room;
	const struct known_name *k =
		names_get_id(&r->view->names, p->id, &room);

	if (k && p->change && p->mtime_ns && k->attr.mtime_ns != p->mtime_ns &&
	    leases_is_valid(r->view->leases, p->id, k->stamp) &&
	    r->asked++ < ASKS)
		readdir_ask(r);
	else
		reply_opendir(r->req, p->id, &r->fi, p);
}

/* A directory that may not be listed can be opened all the same. */
static void opendir_fail(struct request *r, int code)
{
	if (code == -EACCES || code == -EPERM ||
	    (stale_is_reported(r, code) && stale_must_serve(r->req, r->node)))
		reply_opendir(r->req, request_id(r), &r->fi, NULL);
	else
		fs_reply_error(r->req, r->node, "opendir", code, &r->call.err);
}

/*
 * The kernel drops a listing if the directory's time is another than when that
 * began, and a directory of S3 gets another time when it is listed first.  So
 * the first page is asked for now, and the fstat() in opendir(3) has the new
 * time.  O_NONBLOCK tells that function from who only wants a descriptor.
 */
void fs_opendir(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi)
{
	static const struct request_ops ops = {
		"opendir",
		readdir_ask,
		opendir_answer,
		opendir_fail,
	};
	const struct fs_metadata *meta = meta_of(req);
	const uint64_t id = view_id(meta->view, ino);
	struct request *r;

	if (client_is_revoked(meta->env->client)) {
		fuse_reply_err(req, EACCES);
		return;
	}
	if (!meta->lists_at_open || !(fi->flags & O_NONBLOCK) ||
	    listed_slot(meta, id)->id == id ||
	    !names_has_id(&meta->view->names, id)) {
		reply_opendir(req, id, fi, NULL);
		return;
	}
	r = request_new(req, &ops, ino, NULL);
	r->fi = *fi;
	request_start(r);
}
