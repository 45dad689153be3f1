/*
 * Splits a file into parts, and keeps a bounded number of them in flight to the
 * storage driver.
 */
#include "ufs/ufs_parts.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/mem.h"
#include "runtime/memory/buffer.h"
#include "runtime/memory/job_memory.h"
#include "ufs/ufs_driver.h"

#define MIB    (UINT64_C(1) << 20)
#define MEMORY job_memory_cap(JOB_UPLOAD, 64 * MIB)

uint64_t ufs_part_size(uint64_t size, uint64_t usual, unsigned max_parts)
{
	const uint64_t least = (size + max_parts - 1) / max_parts;

	if (size == UFS_SIZE_OPEN)
		return usual;
	return least <= usual ? usual : (least + MIB - 1) / MIB * MIB;
}

/* Part sizes for a file of unknown size: `parts` parts of `times` * `part_size`
 * bytes each.  With a `part_size` of 8 MiB they cover 4 TiB, and the first 40
 * GiB stay within the usual memory limit. */
static const struct {
	unsigned parts, times;
} growth[] = { { 1000, 1 }, { 1000, 4 }, { 2000, 16 }, { 6000, 82 } };

static bool is_growing(const struct ufs_parts *p)
{
	return p->grows && (p->was_open || p->size == UFS_SIZE_OPEN);
}

static uint64_t part_offset(const struct ufs_parts *p, uint64_t index)
{
	uint64_t units = 0, n;

	if (!is_growing(p))
		return index * p->part_size;
	for (size_t i = 0; i < ARRAY_SIZE(growth); i++, index -= n) {
		n = index < growth[i].parts ? index : growth[i].parts;
		units += n * growth[i].times;
	}
	return units * p->part_size;
}

uint64_t ufs_parts_count(const struct ufs_parts *p)
{
	uint64_t left = p->size, count = 0, len;

	if (!p->size)
		return 1;
	if (!is_growing(p))
		return (p->size - 1) / p->part_size + 1;
	for (size_t i = 0; i < ARRAY_SIZE(growth); i++) {
		len = growth[i].times * p->part_size;
		if (left <= growth[i].parts * len)
			return count + (left - 1) / len + 1;
		left -= growth[i].parts * len;
		count += growth[i].parts;
	}
	return count;
}

static void part_end(struct ufs_part *part, int code);

static void on_filled(struct task *t)
{
	struct ufs_part *part = container_of(t, struct ufs_part, task);
	const uint64_t hole_end =
		part->bytes.offset + part->bytes.len + part->bytes.hole;
	struct ufs_parts *p = part->parts;

	if (p->size == UFS_SIZE_OPEN)
		p->size = p->w->stat.size;
	if (part->code && !p->code)
		err_set(&p->w->err, part->code,
			"read %zu bytes at offset %" PRIu64 " for upload: %s",
			part->bytes.len, part->bytes.offset,
			err_text(part->code));
	/* Skip the hole.  All parts that have not started lie after this
	 * one. */
	if (p->sparse && !part->code && p->next < hole_end / p->part_size)
		p->next = hole_end / p->part_size;
	/* The part may lie past the end, if it was pulled before the size was
	 * known. */
	if (part->code || p->code || part->index >= ufs_parts_count(p))
		part_end(part, part->code);
	else
		p->send(part);
}

/* May be called from inside pull(). */
static void on_pulled(struct ufs_pull *pull, int code)
{
	struct ufs_part *part = container_of(pull, struct ufs_part, bytes);

	part->code = code;
	loop_post(part->parts->loop, &part->task, on_filled);
}

static bool is_gated(const struct ufs_parts *p)
{
	return p->w->gate && !p->width && !p->copy && ufs_parts_count(p) > 1;
}

static bool has_next(const struct ufs_parts *p)
{
	return !p->code && p->next < ufs_parts_count(p);
}

/* Returns the gate's ticket for the next part, or NULL. */
static void *gate_begin(const struct ufs_parts *p, bool extra)
{
	const uint64_t end = part_offset(p, p->next + 1);
	const uint64_t offset = part_offset(p, p->next);

	if (!is_gated(p))
		return NULL;
	return p->w->gate->begin(
		p->w, (size_t)((end < p->size ? end : p->size) - offset),
		extra);
}

static void fill_with_next(struct ufs_part *part)
{
	struct ufs_parts *p = part->parts;
	struct ufs_pull *pull = &part->bytes;
	const uint64_t end = part_offset(p, p->next + 1);

	part->index = p->next++;
	pull->offset = part_offset(p, part->index);
	pull->len = (size_t)((end < p->size ? end : p->size) - pull->offset);
	pull->hole = 0;
	pull->done = on_pulled;
	if (p->copy || p->code || !pull->len) {
		on_pulled(pull, 0);
		return;
	}
	if (pull->len > part->capacity) {
		buffer_put(pull->buf, part->capacity);
		/* A shorter buffer would not be aligned for O_DIRECT. */
		part->capacity = MAX(pull->len, BUFFER_PAGED);
		pull->buf = buffer_get(part->capacity);
	}
	p->w->pull(p->w, pull);
}

/* Copies need no memory, so their width may exceed the slots.  The driver may
 * also change it whenever a part ends. */
static void start_extra_parts(struct ufs_parts *p)
{
	struct ufs_part *part;
	void *ticket = NULL;

	while (has_next(p) && ((p->copy && p->busy < p->width) ||
			       (ticket = gate_begin(p, true)))) {
		part = mem_alloc(sizeof(*part));
		*part = (struct ufs_part){ .parts = p,
					   .ticket = ticket,
					   .is_extra = true };
		p->busy++;
		fill_with_next(part);
	}
}

void ufs_parts_start(struct ufs_parts *p)
{
	uint64_t width = p->width ? p->width : UFS_PARTS_WIDTH;

	if (width > UFS_PARTS_WIDTH)
		width = UFS_PARTS_WIDTH;
	if (!p->copy && width * p->part_size > MEMORY)
		width = MEMORY / p->part_size;
	if (width > ufs_parts_count(p))
		width = ufs_parts_count(p);
	if (!p->copy && p->w->progress) /* A driver may start over. */
		p->w->progress->accepted = 0;
	p->next = 0;
	p->was_open = p->size == UFS_SIZE_OPEN;
	do {
		p->slots[p->busy] =
			(struct ufs_part){ .parts = p,
					   .ticket = gate_begin(p, false) };
		fill_with_next(&p->slots[p->busy++]);
	} while (p->busy < width);
	start_extra_parts(p);
}

/* As parts grow, fewer fit in memory.  Two are always allowed, so that one can
 * be filled while the other is sent. */
static bool is_too_wide(const struct ufs_parts *p)
{
	const uint64_t len =
		part_offset(p, p->next + 1) - part_offset(p, p->next);

	if (p->copy)
		return p->width && p->busy > p->width;
	return is_growing(p) && p->busy > 2 && p->busy * len > MEMORY;
}

static void part_end(struct ufs_part *part, int code)
{
	struct ufs_parts *p = part->parts;

	p->w->advanced |= !code;
	if (!p->code)
		p->code = code;
	if (part->ticket)
		p->w->gate->end(p->w, part->ticket, !p->code);
	if (has_next(p) && !is_too_wide(p)) {
		part->ticket = gate_begin(p, part->is_extra);
		if (part->ticket || !part->is_extra || p->copy) {
			fill_with_next(part);
			start_extra_parts(p);
			return;
		}
	}
	buffer_put(part->bytes.buf, part->capacity);
	part->bytes.buf = NULL;
	if (part->is_extra)
		free(part);
	if (--p->busy == 0)
		p->ended(p, p->code);
}

/* The driver may have changed the part's length. */
void ufs_part_done(struct ufs_part *part, int code)
{
	const struct ufs_parts *p = part->parts;

	if (!code && !p->copy)
		ufs_write_count(p->w,
				MIN(part_offset(p, part->index + 1), p->size) -
					part_offset(p, part->index));
	part_end(part, code);
}

void ufs_parts_cancel(struct ufs_parts *p)
{
	if (!p->code)
		p->code = -ECANCELED;
}

bool ufs_parts_failed(const struct ufs_parts *p)
{
	return p->code != 0;
}
