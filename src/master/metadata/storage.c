#include "master/metadata/storage.h"

#include <assert.h>
#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/acl_limits.h"
#include "base/amount.h"
#include "base/mem.h"
#include "base/snapshot_mount.h"
#include "master/metadata/page_order.h"
#include "master/metadata/storage_private.h"
#include "ufs/driver.h"
#include "ufs/ufs_attempts.h"
#include "ufs/ufs_links.h"
#include "ufs/ufs_temporary.h"
#include "ufs/ufs_threads.h"
#include "ufs/ufs_write.h"

/* A second or so, where a storage's driver would go on for longer. */
enum { CHECK_ATTEMPTS = 4 };

struct storage *storage_new(const struct storage_env *env, const char *uri,
			    const struct ufs_option *options, unsigned n,
			    const struct storage_look *look,
			    struct mount_modes modes)
{
	const struct ufs_ops *driver = ufs_driver_for(uri);
	struct storage *s = mem_alloc(sizeof(*s));
	unsigned i;

	s->has_keys = driver && driver->lists_recursively;
	s->has_acls = driver && driver->write && driver->write->read_acl;
	s->env = *env;
	s->look = *look;
	s->modes = modes;
	s->refs = 1;
	s->uri = mem_str(uri);
	s->options = mem_array(n ? n : 1, sizeof(*s->options));
	s->n_options = n;
	for (i = 0; i < n; i++) {
		s->options[i].key = mem_str(options[i].key);
		s->options[i].value = mem_str(options[i].value);
		if (strcmp(options[i].key, SNAPSHOT_ROOT_UMASK) == 0)
			s->look.umask &=
				~(uint32_t)strtoul(options[i].value, NULL, 8);
	}
	return s;
}

void storage_show_links(struct storage *s)
{
	s->has_link_objects = ufs_links_needed(s->uri);
}

bool storage_has_link_objects(const struct storage *s)
{
	return s->has_link_objects;
}

bool storage_has_keys(const struct storage *s)
{
	return s->has_keys;
}

void storage_set_writable(struct storage *s)
{
	s->is_writable = true;
}

bool storage_is_writable(const struct storage *s)
{
	return s->is_writable;
}

void storage_expect_root(struct storage *s, schema_str record, bool is_fixed)
{
	assert(!s->driver && !s->root_record);
	s->root_record = mem_strn(record.ptr, record.len);
	s->root_is_fixed = is_fixed;
}

/* A job's directories come and go between runs.  In a standing cluster, one
 * that has gone must not look empty after a restart. */
char *storage_root_record(const struct storage *s)
{
	char record[UFS_ROOT_RECORD_BYTES] = "";

	if (s->can_check_paths && s->driver->ops == &ufs_local)
		ufs_local_root_record(s->driver, !s->env.is_job, record);
	return mem_str(record);
}

void storage_get(struct storage *s)
{
	s->refs++;
}

struct storage_bulk *storage_bulk(struct storage *s)
{
	return &s->bulk;
}

struct billing *storage_billing(struct storage *s)
{
	return &s->billing;
}

uint64_t storage_throttling_ms(const struct storage *s)
{
	return ufs_throttling_ms(&s->throttling, loop_now_ms(s->env.loop));
}

uint64_t storage_silent_ms(const struct storage *s)
{
	return s->in_flight ? loop_now_ms(s->env.loop) - s->heard_ms : 0;
}

const struct ufs_expiry *storage_expiry(const struct storage *s)
{
	return &s->expiry;
}

/* Skips the options that only select a snapshot. */
static const struct ufs_option *storage_next_option(const struct storage *s,
						    unsigned *at)
{
	while (*at < s->n_options) {
		const struct ufs_option *o = &s->options[(*at)++];

		if (!option_is_of_snapshot(o->key, strlen(o->key)))
			return o;
	}
	return NULL;
}

/* The order counts, since it decides between two names of one option. */
bool storage_same_options(const struct storage *a, const struct storage *b)
{
	const struct ufs_option *x, *y;
	unsigned in_a = 0, in_b = 0;

	do {
		x = storage_next_option(a, &in_a);
		y = storage_next_option(b, &in_b);
	} while (x && y && strcmp(x->key, y->key) == 0 &&
		 strcmp(x->value, y->value) == 0);
	return !x && !y;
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

	if (s->driver)
		s->driver->ops->close(s->driver);
	for (i = 0; i < s->n_options; i++)
		free_option(&s->options[i]);
	free(s->options);
	free(s->root_record);
	free(s->uri);
	free(s);
}

void storage_put(struct storage *s)
{
	if (--s->refs)
		return;
	loop_post(s->env.ufs_loop, &s->task, on_close);
}

/* Pages. */

static struct found found_of(const struct storage *s, const struct ufs_stat *st)
{
	const uint32_t type = st->mode & S_IFMT ? st->mode & S_IFMT : S_IFREG;
	uint32_t bits = st->mode & 07777, mode;
	/* With an owner, a file's permissions may really be 0. */
	const bool no_owner = !bits && st->uid == UINT32_MAX;

	if (no_owner)
		bits = type == S_IFDIR   ? s->modes.dir
		       : type == S_IFLNK ? 0777
					 : s->modes.file;
	mode = type | (bits & ~s->look.umask) | (st->mode & ACL_LIMITS);
	return (struct found){
		/* Without an owner, the limits narrow only the mount's modes,
		 * and not those that are set through acached. */
		.mode = no_owner ? acl_limited_mode(mode) : mode,
		.uid = st->uid == UINT32_MAX ? s->look.uid : st->uid,
		.gid = st->gid == UINT32_MAX ? s->look.gid : st->gid,
		.length = st->size,
		.mtime_ns = st->mtime_ns,
		.server_time = st->server_time,
		.no_owner = no_owner,
	};
}

struct found storage_prefix_entry(const struct storage *s, schema_bytes name)
{
	struct ufs_stat st;
	struct found f;

	ufs_stat_directory(&st);
	f = found_of(s, &st);
	f.name = name;
	f.version = f.target = (schema_bytes){ "", 0 };
	return f;
}

bool storage_hides(schema_bytes name)
{
	char text[NAME_MAX + 1];

	if (name.len > NAME_MAX)
		return false;
	memcpy(text, name.ptr, name.len);
	text[name.len] = '\0';
	return ufs_is_spill(text);
}

static schema_bytes keep(char **to, const void *from, size_t len)
{
	schema_bytes b = { *to, len };

	if (len)
		memcpy(*to, from, len);
	*to += len;
	return b;
}

static size_t target_len(const struct ufs_stat *st)
{
	return st->target ? strlen(st->target) : 0;
}

static void fill_page(struct storage_req *r, const struct ufs_entry *entries,
		      size_t n)
{
	const struct ufs_stat *st;
	size_t i, len = 1;
	struct found *f;
	char *to;

	for (i = 0; i < n; i++)
		len += strlen(entries[i].name) + entries[i].stat.version.len +
		       target_len(&entries[i].stat);
	to = mem_alloc(len);
	r->page = (struct storage_page){ .at = mem_array(n + 1, sizeof(*f)),
					 .bytes = to,
					 .marker_ns = r->ufs.marker_ns };
	for (i = 0; i < n; i++) {
		if (!r->stem && ufs_is_spill(entries[i].name))
			continue;
		st = &entries[i].stat;
		f = &r->page.at[r->page.n++];
		*f = found_of(r->storage, st);
		f->name = keep(&to, entries[i].name, strlen(entries[i].name));
		f->version = keep(&to, st->version.bytes, st->version.len);
		f->target = keep(&to, st->target, target_len(st));
		if (r->scans)
			f->mode = acl_limited_mode(f->mode);
		if (r->stem && !st->mode)
			f->mode = 0;
		if (r->scans)
			f->uid = st->uid;
		r->unsettled |= st->unsettled && S_ISREG(f->mode);
	}
	if (!r->stem && !r->scans)
		page_order_sort(&r->page);
}

void storage_page_free(struct storage_page *p)
{
	free(p->at);
	free(p->bytes);
	*p = (struct storage_page){ 0 };
}

/* Requests. */

static void on_answer(struct task *t)
{
	struct storage_req *r = container_of(t, struct storage_req, task);
	struct storage *s = r->storage;

	assert(s->in_flight);
	s->in_flight--;
	s->heard_ms = loop_now_ms(s->env.loop);
	s->can_check_paths |= r->writes;
	s->bulk.distant |= r->distant;
	s->bulk.recursive |= r->recursive;
	if (r->distant)
		s->has_keys = r->recursive;
	r->done(r);
	storage_put(s);
}

/* On the other loop, as all down to the next mark. */
void storage_answer(struct storage_req *r, int code)
{
	r->code = code;
	loop_post(r->storage->env.loop, &r->task, on_answer);
}

static void answer_lookup(struct storage_req *r, ssize_t result)
{
	if (result >= 0 || result == -ENOENT)
		ufs_expiry_note(&r->storage->expiry, false);
	storage_answer(r, result < 0 ? (int)result : 0);
}

static void on_stat(struct ufs_req *req, ssize_t result)
{
	struct storage_req *r = container_of(req, struct storage_req, ufs);
	struct ufs_entry e = { .name = "", .stat = req->stat };

	if (result < 0)
		r->err = req->err;
	else
		fill_page(r, &e, 1);
	answer_lookup(r, result);
}

static void on_list(struct ufs_req *req, ssize_t result)
{
	struct storage_req *r = container_of(req, struct storage_req, ufs);

	r->more = false;
	if (result < 0) {
		r->err = req->err;
		r->is_rejected = req->is_rejected;
	} else {
		fill_page(r, req->entries, req->n_entries);
		r->more = req->more;
		r->skipped = req->skipped;
	}
	answer_lookup(r, result);
}

bool storage_open_driver(struct storage_req *r)
{
	struct storage *s = r->storage;
	const struct ufs_env env = { .loop = s->env.ufs_loop,
				     .pool = s->env.pool,
				     .options = s->options,
				     .n_options = s->n_options,
				     .throttling = &s->throttling,
				     .expiry = &s->expiry,
				     .billing = &s->billing,
				     .root_record = s->root_record,
				     .root_is_fixed = s->root_is_fixed,
				     .own = s->env.own };
	int rv;

	rv = s->driver ? 0 : s->env.open(&s->driver, &env, s->uri, &r->err);
	if (rv) {
		s->driver = NULL;
		r->unopened = true;
		storage_answer(r, rv);
		return false;
	}
	if (!s->ufs && s->bulk.limit && s->driver->ops == &ufs_local)
		ufs_local_list_serially(s->driver);
	if (!s->ufs)
		s->ufs = s->has_link_objects
				 ? ufs_links_wrap(&s->links, s->driver)
				 : s->driver;
	r->writes = s->ufs->ops->write != NULL;
	r->distant = s->ufs->ops->distant;
	r->recursive = s->ufs->ops->lists_recursively;
	return true;
}

static void go_check(struct task *t)
{
	struct storage_req *r = container_of(t, struct storage_req, task);

	if (storage_open_driver(r))
		storage_answer(r, 0);
}

static void go_open(struct task *t)
{
	struct storage_req *r = container_of(t, struct storage_req, task);

	if (!storage_open_driver(r))
		return;
	r->distant = r->recursive = false; /* It has not answered yet. */
	storage_answer(r, 0);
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

	if (!storage_open_driver(r))
		return;
	rv = check_move(r->storage->ufs, r->path, r->to, &r->err);
	if (!rv && r->both_ways)
		rv = check_move(r->storage->ufs, r->to, r->path, &r->err);
	storage_answer(r, rv);
}

void storage_go_stat(struct task *t)
{
	struct storage_req *r = container_of(t, struct storage_req, task);

	if (storage_open_driver(r))
		r->storage->ufs->ops->stat(r->storage->ufs, &r->ufs, on_stat);
}

static void go_stat_real(struct task *t)
{
	struct storage_req *r = container_of(t, struct storage_req, task);

	if (storage_open_driver(r))
		r->storage->driver->ops->stat(r->storage->driver, &r->ufs,
					      on_stat);
}

static void go_stat_link(struct task *t)
{
	struct storage_req *r = container_of(t, struct storage_req, task);

	if (storage_open_driver(r))
		ufs_links_stat_link(r->storage->ufs, &r->ufs, on_stat);
}

void storage_go_list(struct task *t)
{
	struct storage_req *r = container_of(t, struct storage_req, task);
	struct ufs *u;

	if (!storage_open_driver(r))
		return;
	u = r->storage->ufs;
	u->ops->list(u, &r->ufs, on_list);
}

static void go_list_first(struct task *t)
{
	struct storage_req *r = container_of(t, struct storage_req, task);

	if (!storage_open_driver(r))
		return;
	if (r->recursive)
		storage_go_list(t);
	else
		storage_answer(r,
			       err_set(&r->err, -EOPNOTSUPP,
				       "the storage lists only directories"));
}

static void go_list_root(struct task *t)
{
	struct storage_req *r = container_of(t, struct storage_req, task);

	if (!storage_open_driver(r))
		return;
	r->ufs.limit = r->distant ? PAGE_NAMES : 1;
	storage_go_list(t);
}

static void go_scan(struct task *t)
{
	struct storage_req *r = container_of(t, struct storage_req, task);

	if (!storage_open_driver(r))
		return;
	if (r->recursive || r->storage->ufs->ops->lists_versions)
		r->ufs.stem = r->stem = mem_str("");
	storage_go_list(t);
}

static void on_read(struct ufs_req *req, ssize_t result)
{
	struct storage_req *r = container_of(req, struct storage_req, ufs);
	const int code = result < 0 ? (int)result : 0;

	if (code)
		err_set(&r->err, code, "%s",
			req->err.msg[0] ? req->err.msg : err_text(code));
	storage_answer(r, code);
}

static void go_read(struct task *t)
{
	struct storage_req *r = container_of(t, struct storage_req, task);
	struct ufs *u;

	if (!storage_open_driver(r))
		return;
	u = r->storage->driver;
	u->ops->read(u, &r->ufs, on_read);
}

/* On the master's loop again. */

static void storage_count_request(struct storage *s)
{
	if (!s->in_flight++)
		s->heard_ms = loop_now_ms(s->env.loop);
	storage_get(s);
}

void storage_begin(struct storage *s, struct storage_req *r, const char *path,
		   void (*done)(struct storage_req *r))
{
	*r = (struct storage_req){ .is_patient = r->is_patient };
	r->storage = s;
	r->done = done;
	r->path = mem_str(path);
	r->ufs.path = r->path;
	r->ufs.acl_limits = s->has_acls;
	if (s->has_acls && s->env.is_job)
		r->ufs.own_rights = R_OK | X_OK | (s->is_writable ? W_OK : 0);
	if (s->is_writable && !r->is_patient)
		r->ufs.attempts = UFS_ATTEMPTS_USUAL;
	storage_count_request(s);
}

void storage_open(struct storage *s, struct storage_req *r,
		  void (*done)(struct storage_req *r))
{
	storage_begin(s, r, "", done);
	loop_post(s->env.ufs_loop, &r->task, go_open);
}

void storage_check(struct storage *s, struct storage_req *r,
		   void (*done)(struct storage_req *r))
{
	storage_begin(s, r, "", done);
	loop_post(s->env.ufs_loop, &r->task, go_check);
}

bool storage_can_check_paths(const struct storage *s)
{
	return s->can_check_paths;
}

int storage_check_path(const struct storage *s, const char *path,
		       struct err *err)
{
	assert(s->can_check_paths);
	return s->driver->ops->write->check_path(s->driver, path, err);
}

void storage_check_move(struct storage *s, struct storage_req *r,
			const char *from, const char *to, bool both_ways,
			void (*done)(struct storage_req *r))
{
	storage_begin(s, r, from, done);
	r->to = mem_str(to);
	r->both_ways = both_ways;
	loop_post(s->env.ufs_loop, &r->task, go_check_move);
}

void storage_stat(struct storage *s, struct storage_req *r, const char *path,
		  void (*done)(struct storage_req *r))
{
	storage_stat_object(s, r, path, NULL, done);
}

void storage_stat_object(struct storage *s, struct storage_req *r,
			 const char *path, struct ufs_object *object,
			 void (*done)(struct storage_req *r))
{
	storage_begin(s, r, path, done);
	r->ufs.object = object;
	if (object) /* The clients of `acached run --s3` retry. */
		r->ufs.attempts = UFS_ATTEMPTS_USUAL;
	loop_post(s->env.ufs_loop, &r->task, storage_go_stat);
}

void storage_stat_key(struct storage *s, struct storage_req *r,
		      const char *path, void (*done)(struct storage_req *r))
{
	storage_begin(s, r, path, done);
	r->ufs.key_only = true;
	loop_post(s->env.ufs_loop, &r->task, go_stat_real);
}

void storage_stat_real(struct storage *s, struct storage_req *r,
		       const char *path, void (*done)(struct storage_req *r))
{
	storage_begin(s, r, path, done);
	loop_post(s->env.ufs_loop, &r->task, go_stat_real);
}

void storage_stat_link(struct storage *s, struct storage_req *r,
		       const char *path, void (*done)(struct storage_req *r))
{
	storage_begin(s, r, path, done);
	loop_post(s->env.ufs_loop, &r->task, go_stat_link);
}

void storage_list(struct storage *s, struct storage_req *r, const char *path,
		  unsigned limit, void (*done)(struct storage_req *r))
{
	storage_list_from(s, r, path, limit, NULL, done);
}

void storage_list_from(struct storage *s, struct storage_req *r,
		       const char *path, unsigned limit, char *token,
		       void (*done)(struct storage_req *r))
{
	storage_begin(s, r, path, done);
	r->ufs.token = token;
	r->ufs.limit = limit;
	if (limit == 1) /* a mount's check: somebody waits for it */
		r->ufs.attempts = CHECK_ATTEMPTS;
	loop_post(s->env.ufs_loop, &r->task, storage_go_list);
}

void storage_list_root(struct storage *s, struct storage_req *r,
		       void (*done)(struct storage_req *r))
{
	storage_begin(s, r, "", done);
	r->ufs.attempts = CHECK_ATTEMPTS;
	loop_post(s->env.ufs_loop, &r->task, go_list_root);
}

void storage_list_recursive(struct storage *s, struct storage_req *r,
			    const char *path, const char *stem,
			    void (*done)(struct storage_req *r))
{
	storage_begin(s, r, path, done);
	r->ufs.stem = r->stem = mem_str(stem);
	r->ufs.limit = PAGE_NAMES;
	r->ufs.attempts = CHECK_ATTEMPTS; /* The caller has another way. */
	loop_post(s->env.ufs_loop, &r->task, storage_go_list);
}

void storage_list_first(struct storage *s, struct storage_req *r,
			const char *path, unsigned n,
			void (*done)(struct storage_req *r))
{
	storage_begin(s, r, path, done);
	r->ufs.stem = r->stem = mem_str("");
	r->ufs.limit = n;
	if (n > 1) /* The caller can still ask for one. */
		r->ufs.attempts = CHECK_ATTEMPTS;
	loop_post(s->env.ufs_loop, &r->task, go_list_first);
}

void storage_scan(struct storage *s, struct storage_req *r,
		  const struct storage_scan *scan,
		  void (*done)(struct storage_req *r))
{
	char *path = mem_strn(scan->path.ptr, scan->path.len);

	storage_begin(s, r, path, done);
	free(path);
	r->scans = true;
	r->ufs.own_rights = 0; /* A manifest is for other accounts too. */
	storage_list_ahead(r);
	r->ufs.limit = scan->limit;
	r->ufs.listing = scan->listing;
	if (scan->token.len)
		r->ufs.token = mem_strn(scan->token.ptr, scan->token.len);
	loop_post(s->env.ufs_loop, &r->task, go_scan);
}

void storage_try_read(struct storage *s, struct storage_req *r,
		      schema_bytes path, schema_bytes version,
		      void (*done)(struct storage_req *r))
{
	char *text = mem_strn(path.ptr, path.len);
	struct {
		struct ufs_version version;
		char byte;
	} *read = mem_alloc(sizeof(*read));

	storage_begin(s, r, text, done);
	free(text);
	if (version.len && version.len <= sizeof(read->version.bytes)) {
		read->version.len = (uint8_t)version.len;
		memcpy(read->version.bytes, version.ptr, version.len);
	}
	r->page.bytes = (char *)read; /* It is freed with the request. */
	r->ufs.version = &read->version;
	r->ufs.buf = &read->byte;
	r->ufs.len = 1;
	loop_post(s->env.ufs_loop, &r->task, go_read);
}

struct storage_scanned storage_scanned(const struct storage_req *r)
{
	return (struct storage_scanned){
		.token = r->more ? r->ufs.token : "",
		.recursive = r->stem,
		.versioning = r->ufs.versioning,
		.note = r->ufs.versioning_note,
	};
}

void storage_list_ahead(struct storage_req *r)
{
	r->ufs.ahead = !r->storage->bulk.limit;
}

void storage_list_set_limit(struct storage_req *r, unsigned limit)
{
	r->ufs.limit = limit;
}

void storage_list_more(struct storage_req *r)
{
	storage_page_free(&r->page);
	storage_count_request(r->storage);
	loop_post(r->storage->env.ufs_loop, &r->task, storage_go_list);
}

void storage_req_close(struct storage_req *r)
{
	storage_page_free(&r->page);
	ufs_req_close(&r->ufs);
	free(r->path);
	free(r->to);
	free(r->stem);
	r->path = r->to = r->stem = NULL;
}
