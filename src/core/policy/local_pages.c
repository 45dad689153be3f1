/* Implements local_pages.h. */
#include "core/policy/local_pages.h"

#include <string.h>
#include <sys/param.h>

#include "base/defs.h"

enum {
	/* A shorter direct read costs more than the mountpoint's pages do. */
	LONG_READ = 32 << 10,
	/* The kernel's first READ for such a read through the page cache. */
	LONG_WINDOW = 2 * LONG_READ,

	/* Programs open a file several times to find out its format. */
	COST_OF_START = 16 << 10,
	COST_OF_SHORT_READ = 128 << 10,
	COST_OF_JUMP = 1 << 20,
	/* A shorter direct read at random may just fill a program's buffer. */
	COST_OF_DIRECT_JUMP = 384 << 10,
	CREDIT_MAX = 4 << 20,
	/* So much in order makes a stream, and so does half of a file. */
	STREAM_BYTES = 8 << 20,
	/* A loader may count the records of a file, and then index them. */
	STREAMS_OF_ONE_FILE = 3,

	DIRECT_PASSES_MAX = 4, /* of a remote file, for each loss */
};

static bool is_random_access_format(const char *name)
{
	static const char *const suffixes[] = {
		".h5", ".hdf5",   ".h5ad",    ".nc",  ".mdb", ".lmdb",
		".db", ".sqlite", ".parquet", ".orc", ".zip", ".rec",
	};
	const char *suffix = strrchr(name, '.');

	for (size_t i = 0; suffix && i < ARRAY_SIZE(suffixes); i++)
		if (strcmp(suffix, suffixes[i]) == 0)
			return true;
	return false;
}

void local_pages_assign(struct local_pages *p, const char *name)
{
	*p = (struct local_pages){
		.credit = p->credit,
		.never_direct = is_random_access_format(name),
	};
}

bool local_pages_open(struct local_pages *p, const struct local_reader *reader)
{
	p->credit = MIN(p->credit, 0);
	p->sampled = false;
	p->in_order = 0;
	return !p->never_direct && p->credit > -COST_OF_SHORT_READ &&
	       reader->files[0].streamed &&
	       (reader->files[1].streamed ||
		reader->files[0].streams >= STREAMS_OF_ONE_FILE);
}

bool local_pages_are_unread(const struct local_pages *p)
{
	return !p->in_order;
}

uint64_t local_pages_sample(const struct local_pages *p, uint64_t length)
{
	return p->sample ? p->sample : length / 4;
}

bool local_pages_were_filled(const struct local_pages *p, uint64_t length)
{
	return p->direct_left || p->paged >= length / 2;
}

void local_pages_note_loss(struct local_pages *p, uint64_t length)
{
	p->pass = LOCAL_PASS_DIRECT;
	p->paged = 0;
	if (p->direct_left)
		return;
	p->losses += p->losses < DIRECT_PASSES_MAX;
	p->direct_left = p->losses * length - length / 2;
}

void local_pages_forbid_direct(struct local_pages *p)
{
	p->never_direct = true;
}

/* Programs read headers and footers by themselves, and eviction begins at the
 * start of a stream.  So the sample is the streamed byte that is nearest to the
 * end of the first quarter. */
static void local_pages_move_sample(struct local_pages *p,
				    const struct local_read *r)
{
	const uint64_t best = r->length / 4;
	const uint64_t at = MIN(MAX(best, r->offset), r->offset + r->len - 1);

	if (!p->sampled || MAX(at, best) - MIN(at, best) <
				   MAX(p->sample, best) - MIN(p->sample, best))
		p->sample = at;
	p->sampled = true;
}

static int64_t local_pages_gain(const struct local_pages *p,
				const struct local_read *r)
{
	/* A stream that refills reclaimed pages would look like random reads.
	 */
	if (!r->direct && p->paged >= r->length &&
	    p->credit > -COST_OF_SHORT_READ)
		return 0;
	if (!r->offset)
		return -COST_OF_START;
	if (!r->in_order)
		return r->direct ? (int64_t)r->len - COST_OF_DIRECT_JUMP
				 : -COST_OF_JUMP;
	if (!r->direct && p->short_reads)
		return -COST_OF_SHORT_READ;
	if (r->len >= LONG_READ || r->offset + r->len == r->length)
		return (int64_t)MAX(r->len, LONG_READ);
	return -COST_OF_SHORT_READ;
}

/* Pages that were in memory for another reason stay, since the worker may be
 * sending them to other hosts. */
static enum local_drop local_pages_fill(struct local_pages *p,
					const struct local_read *r)
{
	const uint64_t end = r->offset + r->len;

	if ((!r->offset && r->from_disk) || p->pass == LOCAL_PASS_DIRECT) {
		p->pass = LOCAL_PASS_MOVING;
		p->paged = 0;
	} else if (!r->offset && p->paged >= r->length) {
		p->pass = LOCAL_PASS_COPYING;
	}
	p->paged += r->len;
	if (p->pass != LOCAL_PASS_MOVING || p->paged < end / 2)
		return LOCAL_DROP_NONE;
	if (end == r->length || p->paged == r->length)
		return LOCAL_DROP_ALL;
	return r->in_order ? LOCAL_DROP_BEHIND : LOCAL_DROP_NONE;
}

/* A look at a file's header says nothing about the reader. */
static void local_pages_judge_reader(const struct local_pages *p,
				     const struct local_read *r)
{
	struct local_verdict *files = r->reader->files;
	const bool streamed = p->credit > -COST_OF_SHORT_READ;
	const uint64_t enough = MIN(r->length / 2, STREAM_BYTES);

	if (streamed && (!r->in_order || p->in_order < enough))
		return;
	if (files[0].id != r->id) {
		files[1] = files[0];
		files[0] = (struct local_verdict){ .id = r->id };
	}
	files[0].streamed = streamed;
	if (streamed && p->in_order - r->len < enough)
		files[0].streams++;
}

enum local_drop local_pages_note_read(struct local_pages *p,
				      const struct local_read *r)
{
	const int64_t gain = local_pages_gain(p, r);

	p->credit = MAX(MIN(p->credit + gain, CREDIT_MAX), -CREDIT_MAX);
	if (r->in_order)
		p->in_order += r->len;
	local_pages_judge_reader(p, r);
	if (gain > 0)
		local_pages_move_sample(p, r);
	if (!r->offset)
		p->short_reads = r->len < (r->direct ? LONG_READ : LONG_WINDOW);
	if (!r->direct)
		return local_pages_fill(p, r);
	p->direct_left -= MIN(p->direct_left, r->len);
	/* A later open may have overtaken this reader. */
	return p->pass == LOCAL_PASS_MOVING && p->paged >= r->length &&
			       r->offset + r->len == r->length
		       ? LOCAL_DROP_ALL
		       : LOCAL_DROP_NONE;
}
