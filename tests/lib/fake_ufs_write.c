/*
 * The write operations of the in-memory fake storage (fake_ufs.h).
 *
 * An upload first pulls its bytes from the caller, a few pieces at a time.
 * Each operation then waits for a simulated latency, calls may_publish(), and
 * takes effect atomically.
 */

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "lib/fake_ufs_state.h"
#include "ufs/ufs_driver.h"

enum { PULLS = 3, PULL_BYTES = 1 << 20, STAGE_MIN_BYTES = 1 << 20 };
enum { OPEN_MAX_BYTES = 32 << 20 }; /* of a put of UFS_SIZE_OPEN */

struct write;

struct piece {
	struct ufs_pull pull;
	struct write *write;
	bool open;
};

struct write {
	struct list link;
	struct timer timer;
	struct fake_handle *h;
	struct ufs_write *w;
	int (*run)(struct fake_ufs *f, struct write *x);
	int code;   /* if nonzero, the operation fails with this code */
	bool waits; /* all bytes are pulled; the latency timer is running */
	bool overtaken;
	unsigned char *bytes;
	uint64_t size, asked;
	struct piece pieces[PULLS];
	unsigned n_open;
};

static bool has_directories(const struct fake_ufs *f)
{
	return f->ops.write->rename;
}

static bool is_directory(const struct fake_ufs *f, const char *path)
{
	struct ufs_stat st;

	return fake_ufs_stat(f, path, &st) == 0 && S_ISDIR(st.mode);
}

static bool is_empty(const struct fake_ufs *f, const char *prefix)
{
	return !fake_has_prefix(
		f, fake_lower_bound(f, prefix) + !!fake_find(f, prefix),
		prefix);
}

/* Creates the parents of `path`, if the storage has real directories. */
static int make_parents(struct fake_ufs *f, const char *path)
{
	char *copy = mem_str(path);
	size_t i;
	int rv = 0;

	for (i = 0; has_directories(f) && path[i] && !rv; i++) {
		if (path[i] != '/')
			continue;
		copy[i] = '\0';
		rv = fake_find(f, copy) ? -ENOTDIR : 0;
		copy[i] = '/';
		copy[i + 1] = '\0';
		if (!rv && !fake_find(f, copy))
			fake_ufs_put(f, copy, 0);
		copy[i + 1] = path[i + 1];
	}
	free(copy);
	return rv;
}

static struct fake_object *add(struct fake_ufs *f, const char *path,
			       uint64_t size)
{
	fake_ufs_put(f, path, size);
	return fake_find(f, path);
}

static void get_version(const struct fake_object *o, struct ufs_version *v)
{
	struct ufs_stat st;

	fake_object_stat(o, &st);
	*v = st.version;
}

static void apply_attrs(const struct fake_ufs *f, struct fake_object *o,
			struct ufs_write *w)
{
	if (!has_directories(f) || w->stat.uid == UINT32_MAX)
		return;
	o->permissions = w->stat.mode & 07777;
	o->uid = w->stat.uid;
	o->gid = w->stat.gid;
	o->mtime_ns = w->stat.mtime_ns;
	w->has_attrs = true;
}

static void drop_leftovers(struct fake_ufs *f, struct write *x)
{
	unsigned i = f->numbers.leftovers;

	while (i--)
		if (f->leftovers[i] == x->w->tag)
			f->leftovers[i] = f->leftovers[--f->numbers.leftovers];
}

/* Without a receipt, finds any staged upload of this put, or in a bucket any
 * upload to its path. */
static struct fake_staged *find_staged(const struct fake_ufs *f,
				       const struct ufs_write *w)
{
	for (unsigned i = 0; i < f->numbers.staged; i++) {
		struct fake_staged *s = &f->staged[i];

		if (!w->receipt && !has_directories(f) &&
		    strcmp(s->path, w->path) == 0)
			return s;
		if (s->tag == w->tag &&
		    (!w->receipt || strcmp(s->receipt, w->receipt) == 0) &&
		    (!has_directories(f) ||
		     (w->stage_dir && strcmp(s->dir, w->stage_dir) == 0)))
			return s;
	}
	return NULL;
}

static void drop_staged(struct fake_ufs *f, struct fake_staged *s)
{
	const struct fake_staged dropped = *s;

	*s = f->staged[--f->numbers.staged];
	free(dropped.receipt);
	free(dropped.dir);
	free(dropped.path);
	free(dropped.bytes);
}

static int run_discard(struct fake_ufs *f, struct write *x)
{
	struct fake_staged *s;

	drop_leftovers(f, x);
	while ((s = find_staged(f, x->w)))
		drop_staged(f, s);
	return 0;
}

static int prepare_path(struct fake_ufs *f, const char *path)
{
	if (has_directories(f) && is_directory(f, path))
		return -EISDIR;
	return make_parents(f, path);
}

static int check_condition(struct fake_ufs *f, struct ufs_write *w,
			   const char *target)
{
	const struct fake_object *o = fake_find(f, target);
	struct ufs_version version;

	if (o)
		get_version(o, &version);
	return ufs_write_check(w, o ? &version : NULL);
}

/* Whether an earlier attempt of this write already created the target.  If so,
 * reports the target's version as the result. */
static bool was_done(struct fake_ufs *f, struct ufs_write *w,
		     const char *target)
{
	const struct fake_object *o = fake_find(f, target);

	if ((!w->condition.kind && !w->receipt) || !o || !o->tagged ||
	    o->tag != w->tag)
		return false;
	get_version(o, &w->version);
	return true;
}

static int run_recognize(struct fake_ufs *f, struct write *x)
{
	const struct fake_object *o = fake_find(f, x->w->path);

	if (o && o->tagged && o->tag == x->w->tag)
		get_version(o, &x->w->version);
	return 0;
}

static void set_tag(struct fake_object *o, const struct ufs_write *w)
{
	o->tagged = ufs_write_is_tagged(w) || w->receipt;
	o->tag = w->tag;
}

static int run_put(struct fake_ufs *f, struct write *x)
{
	struct fake_object *o;
	int rv = prepare_path(f, x->w->path);

	if (rv)
		return rv;
	drop_leftovers(f, x);
	if (was_done(f, x->w, x->w->path))
		return 0;
	rv = check_condition(f, x->w, x->w->path);
	if (rv)
		return rv;
	o = add(f, x->w->path, x->size);
	set_tag(o, x->w);
	o->bytes = x->bytes;
	x->bytes = NULL;
	apply_attrs(f, o, x->w);
	get_version(o, &x->w->version);
	f->numbers.bytes_put += x->size;
	return 0;
}

static int run_stage(struct fake_ufs *f, struct write *x)
{
	struct ufs_write *w = x->w;

	if (has_directories(f) && *w->stage_dir &&
	    !is_directory(f, w->stage_dir))
		return -EOPNOTSUPP;
	drop_leftovers(f, x);
	w->new_receipt = mem_printf("%" PRIu64, ++f->last_content);
	f->staged = mem_resize(f->staged, f->numbers.staged + 1,
			       sizeof(*f->staged));
	f->staged[f->numbers.staged++] = (struct fake_staged){
		.tag = w->tag,
		.receipt = mem_str(w->new_receipt),
		.dir = mem_str(w->stage_dir),
		.path = mem_str(w->path),
		.bytes = x->bytes,
		.overtaken = x->overtaken,
	};
	x->bytes = NULL;
	return 0;
}

void fake_writes_overtake(struct fake_ufs *f, const char *path)
{
	if (!f->ops.write || has_directories(f))
		return;
	for (unsigned i = 0; i < f->numbers.staged; i++)
		f->staged[i].overtaken |= strcmp(f->staged[i].path, path) == 0;
	for (struct list *l = f->writes.next; l != &f->writes; l = l->next) {
		struct write *x = list_entry(l, struct write, link);

		if (x->run == run_stage && strcmp(x->w->path, path) == 0)
			x->overtaken = true;
	}
}

static int publish_overtaken(struct fake_ufs *f, struct ufs_write *w,
			     struct fake_staged *s)
{
	f->numbers.overtaken++;
	if (w->condition.kind != UFS_ALWAYS)
		return check_condition(f, w, w->path) ? ERR_CONFLICT : -ESTALE;
	get_version(&(struct fake_object){ .content = ++f->last_content },
		    &w->version);
	drop_staged(f, s);
	return 0;
}

static int run_publish(struct fake_ufs *f, struct write *x)
{
	struct fake_staged *s = find_staged(f, x->w);
	int rv;

	if (!s)
		return was_done(f, x->w, x->w->path) ? 0 : -ESTALE;
	if (s->overtaken && !was_done(f, x->w, x->w->path))
		return publish_overtaken(f, x->w, s);
	x->size = x->w->stat.size;
	x->bytes = mem_copy(s->bytes, x->size + 1);
	rv = run_put(f, x);
	if (!rv)
		drop_staged(f, s);
	return rv;
}

static bool is_upload(const struct write *x)
{
	return x->run == run_put || x->run == run_stage;
}

static int make_directory(struct fake_ufs *f, struct ufs_write *w)
{
	char *key = mem_printf("%s/", w->path);
	int rv = *w->path ? make_parents(f, key) : 0;

	if (!rv && *w->path)
		apply_attrs(f, fake_find(f, key), w);
	free(key);
	return rv;
}

static int run_make(struct fake_ufs *f, struct write *x)
{
	struct ufs_write *w = x->w;
	struct fake_object *o;
	int rv;

	if (has_directories(f) && S_ISDIR(w->stat.mode))
		return make_directory(f, w);
	if (!has_directories(f) || !S_ISLNK(w->stat.mode))
		return -EOPNOTSUPP;
	rv = prepare_path(f, w->path);
	if (!rv)
		rv = check_condition(f, w, w->path);
	if (rv)
		return rv;
	f->targets = mem_resize(f->targets, f->n_targets + 1, sizeof(char *));
	o = add(f, w->path, strlen(w->stat.target));
	o->target = f->targets[f->n_targets++] = mem_str(w->stat.target);
	apply_attrs(f, o, w);
	get_version(o, &w->version);
	return 0;
}

static int run_set_attrs(struct fake_ufs *f, struct write *x)
{
	struct fake_object *o = fake_find(f, x->w->path);

	if (!has_directories(f))
		return -EOPNOTSUPP;
	if (is_directory(f, x->w->path))
		return make_directory(f, x->w);
	if (!o)
		return -ENOENT;
	get_version(o, &x->w->was);
	o->content = ++f->last_content;
	apply_attrs(f, o, x->w);
	get_version(o, &x->w->version);
	return 0;
}

/* Returns the new object, which has the old one's version. */
static struct fake_object *duplicate(struct fake_ufs *f, const char *from,
				     const char *to)
{
	struct fake_object was = *fake_find(f, from), *o;

	if (was.bytes)
		was.bytes = mem_copy(was.bytes, was.size + 1);
	o = add(f, to, 0);
	was.path = o->path;
	*o = was;
	return o;
}

static int rename_directory(struct fake_ufs *f, const struct ufs_write *w)
{
	char *from = mem_printf("%s/", w->path), *to = mem_printf("%s/", w->to);
	char *key, *moved;
	int rv = !strncmp(to, from, strlen(from)) ? -EINVAL
		 : !is_empty(f, to)               ? -ENOTEMPTY
						  : make_parents(f, to);

	if (!rv)
		make_parents(f, from);
	while (!rv && fake_has_prefix(f, fake_lower_bound(f, from), from)) {
		key = mem_str(f->objects[fake_lower_bound(f, from)].path);
		moved = mem_printf("%s%s", to, key + strlen(from));
		duplicate(f, key, moved);
		fake_ufs_remove(f, key);
		free(key);
		free(moved);
	}
	free(from);
	free(to);
	return rv;
}

static int run_rename(struct fake_ufs *f, struct write *x)
{
	struct ufs_write *w = x->w;
	struct fake_object *o;
	int rv;

	if (is_directory(f, w->path))
		return rename_directory(f, w);
	if (!fake_find(f, w->path))
		return -ENOENT;
	rv = check_condition(f, w, w->to);
	if (!rv)
		rv = prepare_path(f, w->to);
	if (rv)
		return rv;
	make_parents(f, w->path);
	o = duplicate(f, w->path, w->to);
	get_version(o, &w->was);
	o->content = ++f->last_content;
	get_version(o, &w->version);
	fake_ufs_remove(f, w->path);
	return 0;
}

static int run_copy(struct fake_ufs *f, struct write *x)
{
	struct ufs_write *w = x->w;
	struct fake_object *o = fake_find(f, w->path);
	struct ufs_version version;

	if (!o)
		return -ENOENT;
	get_version(o, &version);
	if (!ufs_version_equal(&version, &w->stat.version))
		return ERR_CHANGED;
	drop_leftovers(f, x);
	if (was_done(f, w, w->to))
		return 0;
	if (check_condition(f, w, w->to))
		return ERR_CONFLICT;
	o = duplicate(f, w->path, w->to);
	set_tag(o, w);
	o->content = ++f->last_content;
	get_version(o, &w->version);
	return 0;
}

static void report_change(const struct fake_ufs *f, const char *path)
{
	if (f->observer.changed)
		f->observer.changed(f->observer.owner, path);
}

static int run_remove(struct fake_ufs *f, struct write *x)
{
	const struct ufs_write *w = x->w;
	const bool directories = S_ISDIR(w->stat.mode);
	const bool backwards = !directories && !has_directories(f);
	char *key;
	size_t i;

	assert(w->n_paths <= 1000);
	for (i = 0; i < w->n_paths; i++) {
		key = mem_printf("%s%s",
				 w->paths[backwards ? w->n_paths - 1 - i : i],
				 directories ? "/" : "");
		fake_writes_overtake(f, key);
		if (fake_find(f, key) && (!directories || is_empty(f, key))) {
			make_parents(f, key);
			fake_ufs_remove(f, key);
			report_change(f, key);
		}
		free(key);
	}
	return 0;
}

static void write_free(struct write *x)
{
	loop_timer_stop(&x->timer);
	list_remove(&x->link);
	x->h->f->numbers.writing--;
	x->h->n_calls--;
	free(x->bytes);
	free(x);
}

static bool loses_answer(struct fake_ufs *f)
{
	if (!f->lose_n)
		return f->faults.lose_per_million &&
		       fake_draw(f, 1000000) < f->faults.lose_per_million;
	f->lose_n--;
	return true;
}

static int fake_check_path(struct ufs *u, const char *path, struct err *err)
{
	const char *bad =
		container_of(u, struct fake_handle, ufs)->f->faults.impossible;

	if (bad && strncmp(path, bad, strlen(bad)) == 0)
		return err_set(err, -EILSEQ, "no such name can be stored");
	return 0;
}

static bool is_refused(const struct write *x)
{
	const struct fake_ufs_faults *faults = &x->h->f->faults;
	const struct ufs_write *w = x->w;

	for (size_t i = 0; faults->locked && i < w->n_paths; i++)
		if (strstr(w->paths[i], faults->locked))
			return true;
	if ((x->run == run_copy || x->run == run_rename) && faults->locked &&
	    strstr(w->to, faults->locked))
		return true;
	if (x->run == run_put || x->run == run_publish)
		return faults->locked && strstr(w->path, faults->locked);
	return (x->run == run_copy || x->run == run_rename) &&
	       faults->archived && strstr(w->path, faults->archived);
}

static void finish(struct write *x)
{
	struct fake_ufs *f = x->h->f;
	struct ufs_write *w = x->w;
	int rv = x->code;

	if (!rv && x->run != run_discard && w->may_publish &&
	    !w->may_publish(w))
		rv = -ECANCELED;
	if (!rv && is_upload(x))
		rv = fake_check_path(&x->h->ufs, w->path, NULL);
	if (!rv && w->to)
		rv = fake_check_path(&x->h->ufs, w->to, NULL);
	if (!rv && is_refused(x))
		rv = f->faults.code ? f->faults.code : ERR_REFUSED;
	for (size_t i = 0; !rv && f->faults.undeletable && i < w->n_paths; i++)
		rv = strstr(w->paths[i], f->faults.undeletable) ? -EACCES : 0;
	if (!rv)
		rv = x->run(f, x);
	if (!rv && x->run != run_remove && x->run != run_discard &&
	    x->run != run_stage)
		report_change(f, w->to && *w->to ? w->to : w->path);
	if (!rv && loses_answer(f)) {
		f->numbers.failed++;
		w->unsure = x->run != run_stage;
		free(w->new_receipt);
		w->new_receipt = NULL;
		w->version.len = w->was.len = 0;
		rv = -ETIMEDOUT;
	}
	if (rv)
		err_set(&w->err, rv, "%s: %s", w->path ? w->path : "remove",
			err_text(rv));
	write_free(x);
	w->state = NULL;
	w->done(w, rv);
}

static void on_timer(struct timer *t);

static void wake(struct write *x, uint64_t ms)
{
	loop_timer_stop(&x->timer);
	loop_timer_start(x->h->ufs.env.loop, &x->timer, ms, on_timer);
}

static void on_pulled(struct ufs_pull *pull, int code)
{
	struct piece *p = container_of(pull, struct piece, pull);

	p->open = false;
	p->write->n_open--;
	if (p->write->w->stat.size < p->write->size) /* It was open. */
		p->write->size = p->write->asked = p->write->w->stat.size;
	if (!p->write->code)
		p->write->code = code;
	wake(p->write, 0);
}

static void pull_more(struct write *x)
{
	struct piece *p;

	for (p = x->pieces; p < x->pieces + PULLS; p++) {
		if (p->open || x->code || x->asked == x->size)
			continue;
		*p = (struct piece){ .write = x, .open = true };
		p->pull.offset = x->asked;
		p->pull.buf = x->bytes + x->asked;
		p->pull.len = x->size - x->asked < PULL_BYTES
				      ? (size_t)(x->size - x->asked)
				      : PULL_BYTES;
		p->pull.done = on_pulled;
		x->asked += p->pull.len;
		x->n_open++;
		x->w->pull(x->w, &p->pull);
	}
}

static void on_timer(struct timer *t)
{
	struct write *x = container_of(t, struct write, timer);
	struct fake_ufs *f = x->h->f;
	const unsigned spread = f->faults.max_ms - f->faults.min_ms + 1;

	if (!x->code && x->asked < x->size) {
		pull_more(x);
	} else if (x->n_open || (f->held && x->code != -ECANCELED)) {
		return;
	} else if (!x->waits && x->code != -ECANCELED) {
		uint64_t ms = f->faults.min_ms + fake_draw(f, spread);

		if (is_upload(x) && !x->code && f->observer.upload_ms)
			ms += f->observer.upload_ms(f->observer.owner,
						    x->w->path, x->size);
		x->waits = true;
		wake(x, ms);
	} else {
		finish(x);
	}
}

static struct write *submit(struct ufs *u, struct ufs_write *w,
			    ufs_written_fn done,
			    int (*run)(struct fake_ufs *f, struct write *x))
{
	struct write *x = mem_alloc(sizeof(*x));
	struct fake_ufs_numbers *n;

	x->h = container_of(u, struct fake_handle, ufs);
	x->w = w;
	x->run = run;
	list_init(&x->timer.link);
	x->code = fake_fault(x->h->f);
	w->done = done;
	w->state = x;
	w->version.len = w->was.len = 0;
	w->has_attrs = w->unsure = w->target_missing = false;
	x->h->n_calls++;
	n = &x->h->f->numbers;
	if (++n->writing > n->most_writing)
		n->most_writing = n->writing;
	list_push_back(&x->h->f->writes, &x->link);
	wake(x, 0);
	return x;
}

static void begin_upload(struct write *x)
{
	x->h->f->numbers.stages += x->run == run_stage;
	x->h->f->numbers.puts++;
	x->size = x->w->stat.size == UFS_SIZE_OPEN ? OPEN_MAX_BYTES
						   : x->w->stat.size;
	x->bytes = mem_alloc(x->size + 1);
}

static void fake_put(struct ufs *u, struct ufs_write *w, ufs_written_fn done)
{
	begin_upload(submit(u, w, done, run_put));
}

static void fake_stage(struct ufs *u, struct ufs_write *w, ufs_written_fn done)
{
	begin_upload(submit(u, w, done, run_stage));
}

static void fake_publish(struct ufs *u, struct ufs_write *w,
			 ufs_written_fn done)
{
	submit(u, w, done, run_publish)->h->f->numbers.publishes++;
}

static void fake_discard(struct ufs *u, struct ufs_write *w,
			 ufs_written_fn done)
{
	submit(u, w, done, run_discard)->h->f->numbers.discards++;
}

static void fake_recognize(struct ufs *u, struct ufs_write *w,
			   ufs_written_fn done)
{
	submit(u, w, done, run_recognize);
}

static void fake_make(struct ufs *u, struct ufs_write *w, ufs_written_fn done)
{
	submit(u, w, done, run_make)->h->f->numbers.makes++;
}

static void fake_set_attrs(struct ufs *u, struct ufs_write *w,
			   ufs_written_fn done)
{
	submit(u, w, done, run_set_attrs)->h->f->numbers.set_attrs++;
}

static void fake_rename(struct ufs *u, struct ufs_write *w, ufs_written_fn done)
{
	submit(u, w, done, run_rename)->h->f->numbers.renames++;
}

static void fake_copy(struct ufs *u, struct ufs_write *w, ufs_written_fn done)
{
	submit(u, w, done, run_copy)->h->f->numbers.copies++;
}

static void fake_remove(struct ufs *u, struct ufs_write *w, ufs_written_fn done)
{
	submit(u, w, done, run_remove)->h->f->numbers.removes++;
}

static void fake_cancel(struct ufs *, struct ufs_write *w)
{
	struct write *x = w->state;

	if (!x)
		return;
	x->code = -ECANCELED;
	wake(x, 0);
}

const struct ufs_write_ops fake_flat_writes = {
	.check_path = fake_check_path,
	.put = fake_put,
	.stage = fake_stage,
	.stage_min_bytes = STAGE_MIN_BYTES,
	.publish = fake_publish,
	.discard = fake_discard,
	.recognize = fake_recognize,
	.make = fake_make,
	.set_attrs = fake_set_attrs,
	.copy = fake_copy,
	.remove = fake_remove,
	.cancel = fake_cancel,
};

static const struct ufs_write_ops tree_writes = {
	.check_path = fake_check_path,
	.put = fake_put,
	.stage = fake_stage,
	.stage_min_bytes = STAGE_MIN_BYTES,
	.publish = fake_publish,
	.discard = fake_discard,
	.make = fake_make,
	.set_attrs = fake_set_attrs,
	.rename = fake_rename,
	.remove = fake_remove,
	.cancel = fake_cancel,
};

void fake_writes_release(struct fake_ufs *f)
{
	struct list *link;

	for (link = f->writes.next; link != &f->writes; link = link->next)
		wake(list_entry(link, struct write, link), 0);
}

void fake_ufs_advance(struct fake_ufs *f)
{
	for (struct list *l = f->writes.next; l != &f->writes; l = l->next)
		list_entry(l, struct write, link)->w->advanced = true;
}

void fake_writes_drop(struct fake_handle *h)
{
	struct fake_ufs *f = h->f;
	struct list *link, *next;
	struct write *x;

	for (link = f->writes.next; link != &f->writes; link = next) {
		next = link->next;
		x = list_entry(link, struct write, link);
		if (x->h != h)
			continue;
		if (is_upload(x) || x->run == run_copy) {
			f->leftovers = mem_resize(f->leftovers,
						  f->numbers.leftovers + 1,
						  sizeof(*f->leftovers));
			f->leftovers[f->numbers.leftovers++] = x->w->tag;
		}
		write_free(x);
	}
}

void fake_ufs_expire_staged(struct fake_ufs *f)
{
	for (unsigned i = f->numbers.staged; i--;)
		drop_staged(f, &f->staged[i]);
}

void fake_writes_close(struct fake_ufs *f)
{
	assert(list_empty(&f->writes));
	while (f->n_targets)
		free(f->targets[--f->n_targets]);
	free(f->targets);
	free(f->leftovers);
	fake_ufs_expire_staged(f);
	free(f->staged);
}

ssize_t fake_ufs_read(const struct fake_ufs *f, const char *path,
		      uint64_t offset, void *buf, size_t len)
{
	const struct fake_object *o = fake_find(f, path);

	if (!o)
		return -ENOENT;
	if (offset >= o->size)
		return 0;
	if (len > o->size - offset)
		len = (size_t)(o->size - offset);
	fake_object_read(o, offset, buf, len);
	return (ssize_t)len;
}

const char *fake_ufs_path(const struct fake_ufs *f, size_t i)
{
	return i < f->n ? f->objects[i].path : NULL;
}

void fake_ufs_set_directories(struct fake_ufs *f)
{
	f->ops.write = &tree_writes;
}

void fake_ufs_set_read_only(struct fake_ufs *f)
{
	f->ops.write = NULL;
}

void fake_ufs_observe(struct fake_ufs *f, struct fake_ufs_observer observer)
{
	f->observer = observer;
}

void fake_ufs_lose(struct fake_ufs *f, unsigned n)
{
	f->lose_n = n;
}
