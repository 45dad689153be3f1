/* Implements direct_io.h. */
#include "fuse/read/direct_io.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "client/read/granted.h"
#include "core/policy/page_bypass.h"
#include "fuse/common/squash_rules.h"
#include "fuse/read/streams.h"
#include "runtime/memory/memory.h"
#include "runtime/system/cgroup.h"
#include "runtime/system/page_cache.h"
#include "runtime/system/proc.h"

enum { READER_MS = 60000 }; /* until a limit is read again */
enum { LOOKUPS_PER_SECOND = 64 };
/* A smaller file saves less than the additional READ at its end costs. */
enum { DIRECT_MIN = 64 << 10 };

struct direct_io {
	const struct fs_view *view;
	struct direct_reader {
		pid_t thread;
		uint32_t cgroups, job;
		uint64_t memory, until_ms;
	} readers[4096];
	struct direct_reader by_cgroups[1024]; /* without `thread` */
	uint64_t second, lookups;              /* of limits, in that second */
	struct page_bypass policy;
	uint64_t large_bytes; /* read from all large files */
	struct large_file {
		uint64_t id;
		uint64_t read_at; /* `large_bytes` when it was last streamed */
		struct local_pages pages;
	} large[65521]; /* by id */
	struct direct_thread {
		pid_t id, process;
		uint64_t until_ms;
	} threads[4093]; /* by id */
	struct direct_process {
		pid_t id;
		fuse_ino_t opened; /* its latest large file */
		struct local_reader reader;
	} processes[4093]; /* by id */
};

struct direct_io *direct_io_new(const struct fs_view *view)
{
	struct direct_io *d = mem_alloc(sizeof(*d));

	d->view = view;
	return d;
}

/* Finding a limit reads a dozen files, including the mount table.  So all
 * threads in the same cgroups share the result. */
static struct direct_reader direct_io_look_up(struct direct_io *d, pid_t thread)
{
	const uint32_t cgroups = cgroup_membership(thread);
	struct direct_reader *r =
		&d->by_cgroups[cgroups % ARRAY_SIZE(d->by_cgroups)];
	const uint64_t now_ms = loop_now_ms(d->view->env->loop);

	if (r->cgroups != cgroups || now_ms >= r->until_ms) {
		r->cgroups = cgroups;
		r->memory = memory_for_pages("", thread, &r->job);
		r->until_ms = now_ms + READER_MS;
	}
	return *r;
}

/* Returns NULL if there are too many lookups, as with a new process for each
 * file. */
static const struct direct_reader *direct_io_reader(struct direct_io *d,
						    pid_t thread)
{
	struct direct_reader *r =
		&d->readers[(size_t)thread % ARRAY_SIZE(d->readers)];
	const uint64_t now_ms = loop_now_ms(d->view->env->loop);

	if (r->thread == thread && now_ms < r->until_ms)
		return r;
	if (d->second != now_ms / 1000) {
		d->second = now_ms / 1000;
		d->lookups = 0;
	}
	if (++d->lookups > LOOKUPS_PER_SECOND)
		return NULL;
	*r = direct_io_look_up(d, thread);
	r->thread = thread;
	r->until_ms = now_ms + READER_MS;
	return r;
}

bool direct_io_has_memory_of(struct direct_io *d, fuse_req_t req)
{
	const struct direct_reader *r = direct_io_reader(d, getpid());
	const uint64_t ours = r ? r->memory : 0;

	r = direct_io_reader(d, fuse_req_ctx(req)->pid);
	return r && ours >= r->memory;
}

/* A thread that /proc hides counts as a process. */
static pid_t process_of_thread(pid_t thread)
{
	struct proc_status s;

	return proc_status(thread, &s) ? thread : s.process;
}

/* All threads outside our PID namespace have the id 0, and count as one. */
static struct direct_process *direct_io_process(struct direct_io *d,
						fuse_req_t req)
{
	const pid_t id = fuse_req_ctx(req)->pid;
	struct direct_thread *t =
		&d->threads[(size_t)id % ARRAY_SIZE(d->threads)];
	const uint64_t now_ms = loop_now_ms(d->view->env->loop);
	struct direct_process *p;

	if (t->id != id || now_ms >= t->until_ms)
		*t = (struct direct_thread){ id, process_of_thread(id),
					     now_ms + READER_MS };
	p = &d->processes[(size_t)t->process % ARRAY_SIZE(d->processes)];
	if (p->id != t->process)
		*p = (struct direct_process){ .id = t->process };
	return p;
}

static struct large_file *direct_io_large_file(struct direct_io *d, uint64_t id)
{
	struct large_file *f = &d->large[id % ARRAY_SIZE(d->large)];

	if (!f->id || f->id != id) {
		uint64_t dir = id;
		char *name = names_copy_name(&d->view->names, id, &dir);

		f->id = id;
		f->read_at = d->large_bytes;
		local_pages_assign(&f->pages, name ? name : "");
		free(name);
	}
	return f;
}

static bool grant_is_in_memory(const struct client_grant *g,
			       const struct large_file *f, uint64_t length)
{
	return page_cache_seems_to_have(
		g->fd, local_pages_sample(&f->pages, length), 1);
}

/* Concurrent readers share pages, and the kernel would drop those when a direct
 * descriptor is mapped. */
static bool direct_io_is_shared(const struct direct_io *d, fuse_ino_t node)
{
	return open_files_count(&d->view->open, node).all;
}

/* A loader may open all of its files before it reads the first record. */
static bool direct_io_is_held_unread(struct direct_io *d, fuse_ino_t node)
{
	return node && direct_io_is_shared(d, node) &&
	       local_pages_are_unread(
		       &direct_io_large_file(d, view_id(d->view, node))->pages);
}

static enum direct_choice direct_io_choose_large(struct direct_io *d,
						 uint64_t id,
						 struct direct_open *o)
{
	struct direct_process *p = direct_io_process(d, o->req);
	const bool holds_unread = direct_io_is_held_unread(d, p->opened);
	struct large_file *f = direct_io_large_file(d, id);

	p->opened = o->node;
	o->sample = local_pages_sample(&f->pages, o->length);
	return local_pages_open(&f->pages, &p->reader) && !holds_unread &&
			       !direct_io_is_shared(d, o->node)
		       ? DIRECT_UNLESS_PAGED
		       : DIRECT_NO;
}

static bool direct_io_exceeds_memory(struct direct_io *d, uint64_t id,
				     const struct direct_open *o)
{
	const struct direct_reader *r =
		direct_io_reader(d, fuse_req_ctx(o->req)->pid);
	struct bypass_open b = { .id = id, .length = o->length };

	if (!r)
		return false;
	b.memory = r->memory;
	b.job = r->job;
	b.now_ms = loop_now_ms(d->view->env->loop);
	return (o->length <= SMALL_FILE_MAX
			? page_bypass_open_small(&d->policy, &b)
			: page_bypass_open(&d->policy, &b)) &&
	       !direct_io_is_shared(d, o->node);
}

static bool direct_io_rereads_remote(struct direct_io *d, uint64_t id,
				     uint64_t length)
{
	return local_pages_were_filled(&direct_io_large_file(d, id)->pages,
				       length) &&
	       client_is_far(d->view->env->client, id);
}

enum direct_choice direct_io_choose(struct direct_io *d, struct direct_open *o)
{
	const bool is_small = o->length <= SMALL_FILE_MAX;
	struct client *client = d->view->env->client;
	struct client_grant *g;
	uint64_t id;

	if (o->length < DIRECT_MIN ||
	    (o->flags & (O_DIRECT | OPEN_TO_EXECUTE)) ||
	    !session_direct_is_safe(o->req))
		return DIRECT_NO;
	id = view_id(d->view, o->node);
	/* A deferred open has no grant yet. */
	if (is_small &&
	    (!client_is_far(client, id) || client_reads_locally(client, id)))
		return DIRECT_NO;
	g = client_grant_get(client, id);
	if (g) {
		client_grant_put(g);
		if (is_small || o->passes)
			return DIRECT_NO;
	} else if (direct_io_exceeds_memory(d, id, o)) {
		return DIRECT_YES;
	} else if (is_small || !direct_io_rereads_remote(d, id, o->length)) {
		return DIRECT_NO;
	}
	return direct_io_choose_large(d, id, o);
}

/* The kernel may spare some pages although more than the job's memory has been
 * read since.  They are not worth moving, as they would hardly stay again. */
static bool direct_io_is_displaced(struct direct_io *d,
				   const struct large_file *f, fuse_req_t req)
{
	const struct direct_reader *r =
		direct_io_reader(d, fuse_req_ctx(req)->pid);

	return r && r->memory && d->large_bytes - f->read_at > r->memory;
}

bool direct_io_confirm(struct direct_io *d, fuse_req_t req, fuse_ino_t node)
{
	const uint64_t id = view_id(d->view, node);
	struct large_file *f = direct_io_large_file(d, id);
	struct client_grant *g;
	struct attr a;
	bool direct;

	if (direct_io_is_shared(d, node) || !view_known_node(d->view, node, &a))
		return false;
	g = client_grant_get(d->view->env->client, id);
	if (g) {
		direct = !grant_is_in_memory(g, f, a.length) ||
			 direct_io_is_displaced(d, f, req);
		client_grant_put(g);
	} else {
		direct = direct_io_rereads_remote(d, id, a.length);
	}
	if (direct)
		local_pages_note_loss(&f->pages, a.length);
	return direct;
}

void direct_io_forbid(struct direct_io *d, uint64_t id)
{
	local_pages_forbid_direct(&direct_io_large_file(d, id)->pages);
}

void direct_io_note_read(struct direct_io *d, const struct stream_read *r,
			 const struct fuse_file_info *fi)
{
	const struct bypass_read read = {
		.id = r->id,
		.len = r->len,
		.in_order = r->in_order,
		.direct = fi->lock_owner != 0, /* Only direct I/O names one. */
		.now_ms = loop_now_ms(d->view->env->loop),
	};

	page_bypass_note_read(&d->policy, &read);
}

enum local_drop direct_io_note_large_read(struct direct_io *d, fuse_req_t req,
					  const struct client_grant *g,
					  struct local_read r)
{
	struct large_file *f = direct_io_large_file(d, r.id);

	r.reader = &direct_io_process(d, req)->reader;
	d->large_bytes += r.len;
	if (r.offset)
		f->read_at = d->large_bytes;
	r.from_disk = g && !r.direct && !r.offset &&
		      !grant_is_in_memory(g, f, r.length);
	return local_pages_note_read(&f->pages, &r);
}

void direct_io_note_small_read(struct direct_io *d, struct client_file file,
			       size_t len, const struct fuse_file_info *fi)
{
	const struct bypass_read read = {
		.id = file.id,
		.len = len,
		.in_order = len == file.length,
		.direct = fi->lock_owner != 0,
		.now_ms = loop_now_ms(d->view->env->loop),
	};

	page_bypass_note_small_read(&d->policy, &read);
}
