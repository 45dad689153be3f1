/* Implements direct_io.h. */
#include "fuse/read/direct_io.h"

#include <fcntl.h>

#include "base/mem.h"
#include "client/granted.h"
#include "core/policy/page_bypass.h"
#include "fuse/common/squash_rules.h"
#include "fuse/read/streams.h"
#include "runtime/cgroup.h"
#include "runtime/memory.h"
#include "runtime/page_cache.h"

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
		uint64_t used_at; /* `large_bytes` at its last open or read */
		struct local_pages pages;
		bool from_disk; /* Its last pass through the pages was. */
	} large[65521];         /* by id */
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

static struct large_file *direct_io_large_file(struct direct_io *d, uint64_t id)
{
	struct large_file *f = &d->large[id % ARRAY_SIZE(d->large)];

	if (f->id != id)
		*f = (struct large_file){ .id = id };
	return f;
}

/* Programs read headers and footers by themselves, and eviction begins at the
 * start of a stream. */
static bool grant_is_in_memory(const struct client_grant *g, uint64_t length)
{
	return page_cache_seems_to_have(g->fd, length / 4, 1);
}

static bool direct_io_choose_granted(struct direct_io *d,
				     const struct client_grant *g,
				     const struct bypass_open *o, bool is_open)
{
	struct large_file *f = direct_io_large_file(d, o->id);
	struct local_pages *p = &f->pages;
	const bool displaced =
		o->memory && d->large_bytes - f->used_at > o->memory;

	f->used_at = d->large_bytes;
	/* Concurrent readers share the pages that are in use. */
	if (is_open && !p->direct && !p->opened_direct)
		return false;
	return local_pages_were_evicted(p, o->length, displaced) &&
	       local_pages_open(p, grant_is_in_memory(g, o->length));
}

bool direct_io_choose(struct direct_io *d, fuse_req_t req, fuse_ino_t node,
		      uint64_t length, int flags)
{
	struct bypass_open o = { .length = length };
	const bool is_small = length <= SMALL_FILE_MAX;
	const struct direct_reader *r;
	struct client_grant *g;

	if (length < DIRECT_MIN || (flags & (O_DIRECT | OPEN_TO_EXECUTE)) ||
	    !session_direct_is_safe(req))
		return false;
	o.id = view_id(d->view, node);
	/* A deferred open has no grant yet. */
	if (is_small && (!client_is_far(d->view->env->client, o.id) ||
			 client_reads_locally(d->view->env->client, o.id)))
		return false;
	g = client_grant_get(d->view->env->client, o.id);
	r = g && is_small ? NULL : direct_io_reader(d, fuse_req_ctx(req)->pid);
	o.memory = r ? r->memory : 0;
	if (g) {
		const bool direct =
			!is_small &&
			direct_io_choose_granted(
				d, g, &o,
				open_files_count(&d->view->open, node).all);

		client_grant_put(g);
		return direct;
	}
	if (!r)
		return false;
	o.job = r->job;
	o.now_ms = loop_now_ms(d->view->env->loop);
	/* Concurrent readers share pages, and the kernel would drop those when
	 * a direct descriptor is mapped. */
	return (is_small ? page_bypass_open_small(&d->policy, &o)
			 : page_bypass_open(&d->policy, &o)) &&
	       !open_files_count(&d->view->open, node).all;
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

/* Pages that were in memory for another reason stay, since the worker may be
 * sending them to other hosts. */
bool direct_io_note_large_read(struct direct_io *d, uint64_t id,
			       const struct client_grant *g,
			       const struct local_read *r)
{
	struct large_file *f = direct_io_large_file(d, id);

	d->large_bytes += r->len;
	f->used_at = d->large_bytes;
	local_pages_note_read(&f->pages, r);
	if (!g || r->direct)
		return false;
	if (!r->offset)
		f->from_disk =
			f->pages.returned || !grant_is_in_memory(g, r->length);
	return f->from_disk;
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
