/* Implements change_clock.h. */
#include "fuse/session/change_clock.h"

#include "runtime/report/metrics.h"
#include "runtime/system/clock.h"

/* The kernel numbers its requests in steps of 2. */
static _Atomic uint64_t *change_clock_slot(struct change_clock *c,
					   uint64_t unique)
{
	return &c->uniques[unique / 2 % CHANGE_CLOCK_SLOTS];
}

void change_clock_init(struct change_clock *c)
{
	mutex_init(&c->mutex);
}

void change_clock_begin(struct change_clock *c,
			const struct fuse_in_header *head)
{
	_Atomic uint64_t *slot = change_clock_slot(c, head->unique);

	metric_add(METRIC_fuse_changes, 1);
	if (head->opcode == FUSE_WRITE)
		metric_add(METRIC_fuse_written,
			   head->len - sizeof(*head) -
				   sizeof(struct fuse_write_in));
	mutex_lock(&c->mutex);
	if (!*slot) {
		*slot = head->unique;
		busy_clock_begin(&c->busy, clock_now_us());
	}
	mutex_unlock(&c->mutex);
}

void change_clock_end(struct change_clock *c, uint64_t unique)
{
	_Atomic uint64_t *slot = change_clock_slot(c, unique);

	if (*slot != unique)
		return;
	mutex_lock(&c->mutex);
	*slot = 0;
	metric_add(METRIC_fuse_changes_us,
		   busy_clock_end(&c->busy, clock_now_us()));
	mutex_unlock(&c->mutex);
}
