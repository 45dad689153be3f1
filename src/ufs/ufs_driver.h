/* What each driver does with a struct ufs_write. */
#pragma once

#include "ufs/ufs_write.h"

/* Also clears the answer that `w` has of an earlier use. */
static inline void ufs_write_begin(struct ufs_write *w, ufs_written_fn done,
				   void *state)
{
	w->done = done;
	w->state = state;
	w->version.len = w->was.len = 0;
	w->has_attrs = w->unsure = false;
	w->err.code = 0;
	w->err.msg[0] = '\0';
}

static inline bool ufs_write_may_publish(struct ufs_write *w)
{
	return !w->may_publish || w->may_publish(w);
}

static inline void ufs_write_end(struct ufs_write *w, int code)
{
	w->state = NULL;
	w->err.code = code;
	if (!code)
		w->err.msg[0] = '\0';
	w->done(w, code);
}
