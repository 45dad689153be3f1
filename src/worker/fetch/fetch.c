/* Implements fetch.h. */

#include "worker/fetch/fetch.h"

#include "worker/fetch/fetcher.h"

void fetch_get(struct fetch *fetch)
{
	fetch->refs++;
}

struct block_id fetch_block(const struct fetch *fetch)
{
	uint64_t size = fetch->file->fetcher->env->block_size;

	return (struct block_id){
		.file = fetch->file->id,
		.index = size ? (uint32_t)(fetch->offset / size) : 0,
	};
}

bool fetch_is_read(const struct fetch *fetch)
{
	const struct list *l;

	for (l = fetch->waiting.next; l != &fetch->waiting; l = l->next)
		if (!list_entry(l, struct fetch_wait, link)->ahead)
			return true;
	return false;
}

bool fetch_is_guess(const struct fetch *fetch)
{
	return fetch->preload && !fetch->background && !fetch->load &&
	       !fetch->use.read_ms;
}

bool fetch_is_ahead(const struct fetch *fetch)
{
	return (fetch->preload || fetch->listed) && !fetch->load &&
	       !fetch->use.read_ms;
}

bool fetch_is_background(const struct fetch *fetch)
{
	const struct fetch_wait *wait;
	const struct list *l;

	for (l = fetch->waiting.next; l != &fetch->waiting; l = l->next) {
		wait = list_entry(l, struct fetch_wait, link);
		if (!wait->ahead && !wait->background)
			return false;
	}
	return fetch->background;
}

bool fetch_is_overdue(const struct fetch *fetch)
{
	return fetch->kept_until_ms &&
	       loop_now_ms(fetch->file->fetcher->loop) >= fetch->kept_until_ms;
}

bool fetch_is_expired(const struct fetch *fetch)
{
	return fetch->unsettled && fetch_is_overdue(fetch);
}

struct fetch *fetch_find_held(const struct fetcher *fetcher, uint64_t file,
			      uint64_t at)
{
	const struct file *f =
		fetcher->ahead.held_bytes ? file_find(fetcher, file) : NULL;
	struct fetch *fetch;

	if (!f)
		return NULL;
	for (struct list *l = f->held.next; l != &f->held; l = l->next) {
		fetch = list_entry(l, struct fetch, held);
		if (fetch->complete && at >= fetch->offset && at < fetch->end &&
		    !fetch_is_expired(fetch))
			return fetch;
	}
	return NULL;
}

const struct err *fetch_error_for(const struct rpc_call *call, int code,
				  const struct err *err, struct err *room)
{
	if (!err || !err->msg[0] || code == ERR_WRONG_EPOCH ||
	    !principal_is_restricted(rpc_call_principal(call)))
		return err;
	err_set(room, code,
		"the worker cannot get the file: %s; an administrator finds "
		"the cause in the worker's log",
		err_text(code));
	return room;
}
