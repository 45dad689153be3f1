/*
 * Implements readahead.h: turns the classifier's advice into fetches.
 *
 * A file of up to FETCH_UNIT is fetched whole, and needs no pattern.  It still
 * gets a stream, which holds its bytes if the store refuses them.
 */

#include "base/amount.h"
#include "worker/readahead/state.h"

static struct access_advice advise_small(struct file *f,
					 const struct readahead_read *read)
{
	const bool in_order = !read->offset || read->offset == f->read_end;

	if (in_order)
		f->read_end = read->end;
	return (struct access_advice){
		.kind = in_order ? ACCESS_SEQUENTIAL : ACCESS_RANDOM,
		.run = 1,
		.span = read->end,
		.edge = read->end,
		.ahead = in_order ? f->length - read->end : 0,
		.continues = in_order && read->offset,
		.ends = in_order,
	};
}

/* An id names another file once the worker has joined another cluster. */
static bool is_classified(const struct file *f,
			  const struct readahead_read *read)
{
	return read->advice.run && read->file_length == f->length;
}

void readahead_classify(struct file *f, struct readahead_read *read,
			uint64_t offset, size_t len, struct read_intent intent)
{
	struct access_pattern *pattern;

	if (!f || !f->has_info || is_classified(f, read))
		return;
	*read = (struct readahead_read){ .file_length = f->length };
	if (f->dropped || !len || offset >= f->length)
		return;
	read->offset = offset;
	read->end = least(offset + len, f->length);
	if (f->length <= FETCH_UNIT) {
		read->advice = advise_small(f, read);
		return;
	}
	pattern = readahead_pattern(f);
	if (len >= STORE_PAGE && sweep_note_read(f))
		access_pattern_note_pause(pattern);
	read->advice = access_pattern_note_read(pattern, offset,
						read->end - offset, intent);
}

void readahead_fetch(struct file *f, const struct readahead_read *read,
		     uint64_t at, struct fetch_options o)
{
	const struct access_advice *a = &read->advice;
	const uint64_t share = streams_share(f, a->run);
	uint64_t end = readahead_part_end(f, read->end - 1);

	/* All of a small file would not stay in memory until it is read. */
	o.exact = f->fetcher->ahead.refusing && a->kind == ACCESS_SEQUENTIAL &&
		  (a->continues || share < a->ahead);
	if (a->edge != read->end) /* backward, or late */
		end = read->end;
	else if (!a->whole || !f->sweep.running)
		end = least(end, a->edge + least(a->ahead, share));
	while ((at = readahead_first_missing(f, at, read->end)) < read->end)
		at = fetch_start(f, at, end, &o)->end;
}

void readahead_continue(struct file *f, struct readahead_read *read,
			bool served)
{
	const struct access_advice *a = &read->advice;

	if (!f || !f->has_info || f->dropped || !is_classified(f, read) ||
	    f->fetcher->env->stopping)
		return;
	file_get(f->fetcher, f->id);
	if (a->whole && !read->followed &&
	    sweep_follow(f, read->offset, a->kind == ACCESS_BACKWARD))
		read->advice.ahead = 0;
	streams_follow(f, read, served);
	read->followed = true;
	file_put(f);
}

void readahead_expect(struct file *f, uint64_t offset, uint64_t window)
{
	struct access_advice advice;

	if (f->fetcher->env->stopping || f->dropped || offset >= f->length ||
	    !env_is_home(f->fetcher->env, readahead_block(f, offset), 0) ||
	    streams_are_near(f, offset))
		return;
	/* Only a run that is about to end announces less than a full window. */
	advice = access_pattern_expect(
		readahead_pattern(f), offset,
		window < STREAM_FIRST_WINDOW ? window : UINT64_MAX);
	streams_expect(f, &advice, window);
}
