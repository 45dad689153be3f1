/* Implements check_hint.h. */
#include "worker/read/check_hint.h"

#include "worker/read/reads.h"

/* Later uses get the same hint for so long.  One open may take two calls, and
 * other programs may open the file before the first has checked it. */
constexpr uint64_t FIRST_USE_MS = 1000;

enum check_hint check_hint_from_pool(const struct reads *reads, uint64_t file)
{
	const struct file *f = file_find(reads->fetcher, file);

	return f && f->is_pooled ? HINT_SKIP : HINT_NONE;
}

static bool check_hint_is_ahead_in_memory(const struct file *f)
{
	FOR_EACH (struct fetch, fetch, &f->fetches, link)
		if (fetch_is_ahead(fetch))
			return true;
	return false;
}

enum check_hint check_hint_note_use(struct reads *reads, uint64_t file,
				    bool unawaited)
{
	struct check_hints *all = &reads->check_hints;
	struct first_use *use = &all->recent[file % ARRAY_SIZE(all->recent)];
	const uint64_t now_ms = loop_now_ms(reads->loop);
	const struct file *f = file_find(reads->fetcher, file);
	struct store_file_state st = { 0 };
	const bool is_stored = !store_file_state(reads->store, file, &st);

	if (is_stored ? st.ahead
		      : unawaited || (f && check_hint_is_ahead_in_memory(f)))
		*use = (struct first_use){ file, now_ms + FIRST_USE_MS };
	else if (use->file != file || now_ms >= use->until_ms)
		return check_hint_from_pool(reads, file);
	if (mount_may_be_directory(reads->fetcher->mounts,
				   f && f->has_info ? f->mount : st.mount))
		return HINT_COMPARE;
	if (f && f->from_storage_ms &&
	    now_ms - f->from_storage_ms < VERSION_CHECK_MS)
		return HINT_SKIP;
	return check_hint_from_pool(reads, file);
}
