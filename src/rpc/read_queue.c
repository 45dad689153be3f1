/* Implements read_queue.h. */

#include "rpc/read_queue.h"

void read_queue_init(struct read_queue *q, struct loop *loop,
		     void (*read)(struct list *link))
{
	*q = (struct read_queue){ .loop = loop, .read = read };
	list_init(&q->waiting);
	list_init(&q->timer.link);
}

void read_queue_close(struct read_queue *q)
{
	loop_timer_stop(&q->timer);
}

static void read_queue_serve(struct read_queue *q, struct list *link)
{
	const uint64_t start_us = loop_clock_us(q->loop);

	q->read(link);
	q->spent_us += loop_clock_us(q->loop) - start_us;
}

static void on_read_timer(struct timer *t)
{
	struct read_queue *q = container_of(t, struct read_queue, timer);
	struct list *link;

	while (q->spent_us < READ_SLICE_US &&
	       (link = list_pop_front(&q->waiting)))
		read_queue_serve(q, link);
	if (!list_empty(&q->waiting))
		loop_timer_start(q->loop, t, 0, on_read_timer);
}

void read_queue_submit(struct read_queue *q, struct list *link)
{
	if (!list_empty(link))
		return;
	if (q->spent_us < READ_SLICE_US && list_empty(&q->waiting)) {
		read_queue_serve(q, link);
		return;
	}
	list_push_back(&q->waiting, link);
	if (list_empty(&q->timer.link))
		loop_timer_start(q->loop, &q->timer, 0, on_read_timer);
}

void read_queue_refill(struct read_queue *q)
{
	q->spent_us = 0;
}
