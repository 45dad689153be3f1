#include "master/metadata/storage.h"

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "base/path.h"
#include "runtime/metrics.h"
#include "ufs/ufs_temporary.h"
#include "ufs/ufs_write.h"

/* A second or so, where a storage's driver would go on for longer. */
enum { CHECK_ATTEMPTS = 4 };

enum { ROOT_NAMES = 1000 };

struct storage {
	struct storage_env env;
	struct storage_look look;
	unsigned refs; /* master's loop */
	struct storage_bulk bulk;
	char *uri;
	struct ufs_option *options;
	unsigned n_options;

	/* the other loop's */
	struct ufs *ufs; /* NULL until the first request */
	struct task task;
};

struct storage *storage_new(const struct storage_env *env, const char *uri,
			    const struct ufs_option *options, unsigned n,
			    const struct storage_look *look)
{
	struct storage *s = mem_alloc(sizeof(*s));
	unsigned i;

	s->env = *env;
	s->look = *look;
	s->refs = 1;
	s->uri = mem_str(uri);
	s->options = mem_array(n ? n : 1, sizeof(*s->options));
	s->n_options = n;
	for (i = 0; i < n; i++) {
		s->options[i].key = mem_str(options[i].key);
		s->options[i].value = mem_str(options[i].value);
	}
	return s;
}

void storage_get(struct storage *s)
{
	s->refs++;
}

struct storage_bulk *storage_bulk(struct storage *s)
{
	return &s->bulk;
}

/* Values may be keys: not left in freed memory. */
static void free_option(struct ufs_option *o)
{
	char *value = (char *)(uintptr_t)o->value;

	explicit_bzero(value, strlen(value));
	free(value);
	free((char *)(uintptr_t)o->key);
}

static void on_close(struct task *t)
{
	struct storage *s = container_of(t, struct storage, task);
	unsigned i;

	if (s->ufs)
		s->ufs->ops->close(s->ufs);
	for (i = 0; i < s->n_options; i++)
		free_option(&s->options[i]);
	free(s->options);
	free(s->uri);
	free(s);
}

void storage_put(struct storage *s)
{
	if (--s->refs)
		return;
	if (s->bulk.attachment)
		s->bulk.attachment->release(s->bulk.attachment);
	loop_post(s->env.ufs_loop, &s->task, on_close);
}

/* Pages. */

static uint32_t mode_of(const struct storage *s, const struct storage_entry *e)
{
	uint32_t type = e->mode & S_IFMT, bits = e->mode & 07777;

	if (!type)
		type = S_IFREG;
	/* A storage without owners has no permissions.  Otherwise a file's
	 * permissions may really be 0. */
	if (!bits && e->uid == UINT32_MAX)
		bits = type == S_IFDIR ? 0755 : type == S_IFLNK ? 0777 : 0644;
	return type | (bits & ~s->look.umask);
}

static schema_bytes keep(char **to, schema_bytes from)
{
	schema_bytes b = { *to, from.len };

	if (from.len)
		memcpy(*to, from.ptr, from.len);
	*to += from.len;
	return b;
}

static struct storage_page page_new(const struct storage *s,
				    const struct storage_entry *entries,
				    size_t n)
{
	struct storage_page page = { mem_array(n + 1, sizeof(*page.at)), n,
				     NULL };
	const struct storage_entry *e;
	size_t i, len = 1;
	struct found *f;
	char *to;

	for (i = 0; i < n; i++)
		len += entries[i].name.len + entries[i].version.len +
		       entries[i].target.len;
	page.bytes = to = mem_alloc(len);
	for (i = 0; i < n; i++) {
		e = &entries[i];
		f = &page.at[i];
		f->name = keep(&to, e->name);
		f->version = keep(&to, e->version);
		f->target = keep(&to, e->target);
		f->mode = mode_of(s, e);
		f->uid = e->uid == UINT32_MAX ? s->look.uid : e->uid;
		f->gid = e->gid == UINT32_MAX ? s->look.gid : e->gid;
		f->length = e->length;
		f->mtime_ns = e->mtime_ns;
	}
	return page;
}

static void fill_page(struct storage_req *r, const struct ufs_entry *entries,
		      size_t n)
{
	struct storage_entry *shown = mem_array(n + 1, sizeof(*shown));
	const struct ufs_stat *st;
	size_t n_shown = 0;

	for (size_t i = 0; i < n; i++) {
		if (ufs_is_spill(entries[i].name))
			continue;
		st = &entries[i].stat;
		shown[n_shown++] = (struct storage_entry){
			.name = { entries[i].name, strlen(entries[i].name) },
			.mode = st->mode,
			.uid = st->uid,
			.gid = st->gid,
			.length = st->size,
			.mtime_ns = st->mtime_ns,
			.version = { st->version.bytes, st->version.len },
			.target = { st->target,
				    st->target ? strlen(st->target) : 0 },
		};
	}
	r->page = page_new(r->storage, shown, n_shown);
	free(shown);
}

bool storage_page_of(const struct storage *s,
		     const schema_storage_entry_array *entries,
		     struct storage_page *out)
{
	const struct storage_entry *e;

	for (size_t i = 0; i < entries->n; i++) {
		e = &entries->at[i];
		if (!path_name_ok(e->name.ptr, e->name.len) ||
		    e->version.len >= sizeof(struct ufs_version))
			return false;
	}
	*out = page_new(s, entries->at, entries->n);
	return true;
}

void storage_page_free(struct storage_page *p)
{
	free(p->at);
	free(p->bytes);
	*p = (struct storage_page){ 0 };
}

/* Requests. */

static void count_bulk_page(struct storage_req *r)
{
	struct storage_bulk *b = &r->storage->bulk;

	metric_add(r->worker ? METRIC_pages_by_workers : METRIC_pages_by_leader,
		   1);
	b->page_names = (15 * b->page_names + (unsigned)r->page.n) / 16;
	if (!r->worker && r->sharer && r->can_be_shared)
		r->sharer->listed(r->sharer, r);
}

static void on_answer(struct task *t)
{
	struct storage_req *r = container_of(t, struct storage_req, task);
	struct storage *s = r->storage;

	if (r->mount && !r->code)
		count_bulk_page(r);
	r->done(r);
	storage_put(s);
}

/* On the other loop, as all down to the next mark. */
static void answer(struct storage_req *r, int code)
{
	r->code = code;
	loop_post(r->storage->env.loop, &r->task, on_answer);
}

static void on_stat(struct ufs_req *req, ssize_t result)
{
	struct storage_req *r = container_of(req, struct storage_req, ufs);
	struct ufs_entry e = { .name = "", .stat = req->stat };

	if (result < 0)
		r->err = req->err;
	else
		fill_page(r, &e, 1);
	answer(r, result < 0 ? (int)result : 0);
}

static void on_list(struct ufs_req *req, ssize_t result)
{
	struct storage_req *r = container_of(req, struct storage_req, ufs);

	r->more = false;
	if (result < 0) {
		r->err = req->err;
	} else {
		fill_page(r, req->entries, req->n_entries);
		r->more = req->more;
		r->skipped = req->skipped;
	}
	answer(r, result < 0 ? (int)result : 0);
}

static bool open_storage(struct storage_req *r)
{
	struct storage *s = r->storage;
	const struct ufs_env env = { .loop = s->env.ufs_loop,
				     .pool = s->env.pool,
				     .options = s->options,
				     .n_options = s->n_options,
				     .own = s->env.own };
	int rv;

	rv = s->ufs ? 0 : s->env.open(&s->ufs, &env, s->uri, &r->err);
	if (rv) {
		s->ufs = NULL;
		answer(r, rv);
		return false;
	}
	r->writes = s->ufs->ops->write != NULL;
	r->can_be_shared = ufs_listing_can_be_shared(s->ufs->ops);
	return true;
}

static void go_check(struct task *t)
{
	struct storage_req *r = container_of(t, struct storage_req, task);

	if (open_storage(r))
		answer(r, 0);
}

static int check_move(struct ufs *u, const char *from, const char *to,
		      struct err *err)
{
	const struct ufs_write_ops *ops = u->ops->write;

	return !ops || ops->check_path(u, from, NULL)
		       ? 0
		       : ops->check_path(u, to, err);
}

static void go_check_move(struct task *t)
{
	struct storage_req *r = container_of(t, struct storage_req, task);
	int rv;

	if (!open_storage(r))
		return;
	rv = check_move(r->storage->ufs, r->path, r->to, &r->err);
	if (!rv && r->both_ways)
		rv = check_move(r->storage->ufs, r->to, r->path, &r->err);
	answer(r, rv);
}

static void go_stat(struct task *t)
{
	struct storage_req *r = container_of(t, struct storage_req, task);
	struct ufs *u;

	if (!open_storage(r))
		return;
	u = r->storage->ufs;
	u->ops->stat(u, &r->ufs, on_stat);
}

static void go_list(struct task *t)
{
	struct storage_req *r = container_of(t, struct storage_req, task);
	struct ufs *u;

	if (!open_storage(r))
		return;
	u = r->storage->ufs;
	u->ops->list(u, &r->ufs, on_list);
}

static void go_list_root(struct task *t)
{
	struct storage_req *r = container_of(t, struct storage_req, task);

	if (!open_storage(r))
		return;
	r->distant = r->storage->ufs->ops->distant;
	r->ufs.limit = r->distant ? ROOT_NAMES : 1;
	go_list(t);
}

/* On the master's loop again. */

static void begin(struct storage *s, struct storage_req *r, const char *path,
		  void (*done)(struct storage_req *r))
{
	*r = (struct storage_req){ 0 };
	r->storage = s;
	r->done = done;
	r->first = true;
	r->path = mem_str(path);
	r->ufs.path = r->path;
	storage_get(s);
}

void storage_check(struct storage *s, struct storage_req *r,
		   void (*done)(struct storage_req *r))
{
	begin(s, r, "", done);
	loop_post(s->env.ufs_loop, &r->task, go_check);
}

void storage_check_move(struct storage *s, struct storage_req *r,
			const char *from, const char *to, bool both_ways,
			void (*done)(struct storage_req *r))
{
	begin(s, r, from, done);
	r->to = mem_str(to);
	r->both_ways = both_ways;
	loop_post(s->env.ufs_loop, &r->task, go_check_move);
}

void storage_stat(struct storage *s, struct storage_req *r, const char *path,
		  void (*done)(struct storage_req *r))
{
	begin(s, r, path, done);
	loop_post(s->env.ufs_loop, &r->task, go_stat);
}

void storage_list(struct storage *s, struct storage_req *r, const char *path,
		  unsigned limit, void (*done)(struct storage_req *r))
{
	begin(s, r, path, done);
	r->ufs.limit = limit;
	if (limit == 1) /* a mount's check: somebody waits for it */
		r->ufs.attempts = CHECK_ATTEMPTS;
	loop_post(s->env.ufs_loop, &r->task, go_list);
}

void storage_list_root(struct storage *s, struct storage_req *r,
		       void (*done)(struct storage_req *r))
{
	begin(s, r, "", done);
	r->ufs.attempts = CHECK_ATTEMPTS;
	loop_post(s->env.ufs_loop, &r->task, go_list_root);
}

static void start_over(struct storage_req *r)
{
	ufs_req_close(&r->ufs);
	r->first = true;
	r->worker = 0;
	r->starts_over = false;
}

/* A worker's token may be invalid on the leader. */
static void list_on_leader(struct storage_req *r)
{
	if (r->worker)
		start_over(r);
	loop_post(r->storage->env.ufs_loop, &r->task, go_list);
}

void storage_list_bulk(struct storage *s, struct storage_req *r,
		       struct storage_sharer *sharer, uint32_t mount,
		       const char *path, unsigned limit,
		       void (*done)(struct storage_req *r))
{
	begin(s, r, path, done);
	r->ufs.limit = limit;
	r->sharer = sharer;
	r->mount = mount;
	if (!sharer || !s->bulk.workers || !sharer->list(sharer, r))
		list_on_leader(r);
}

void storage_list_more(struct storage_req *r)
{
	storage_page_free(&r->page);
	storage_get(r->storage);
	r->first = false;
	if (r->starts_over)
		start_over(r);
	if (!r->worker || !r->sharer->list(r->sharer, r))
		list_on_leader(r);
}

void storage_list_rewind(struct storage_req *r)
{
	r->starts_over = true;
}

void storage_list_hurry(struct storage_req *r)
{
	if (r->hurried)
		return;
	r->hurried = true;
	if (r->call)
		r->sharer->hurry(r);
}

void storage_shared_page(struct storage_req *r, const struct storage_page *page,
			 const struct list_storage_reply *reply)
{
	ufs_req_close(&r->ufs);
	if (reply->token.len)
		r->ufs.token = mem_strn(reply->token.ptr, reply->token.len);
	r->page = *page;
	r->more = reply->more;
	r->skipped = reply->skipped;
	answer(r, 0);
}

void storage_shared_failed(struct storage_req *r)
{
	list_on_leader(r);
}

void storage_shared_abort(struct storage_req *r, int code)
{
	r->more = false;
	answer(r, err_set(&r->err, code, "%s", err_text(code)));
}

void storage_req_close(struct storage_req *r)
{
	storage_page_free(&r->page);
	ufs_req_close(&r->ufs);
	free(r->path);
	free(r->to);
	r->path = r->to = NULL;
}
