#include "ufs/ufs_parts.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

#define MIB    (UINT64_C(1) << 20)
#define MEMORY (64 * MIB)

uint64_t ufs_part_size(uint64_t size, uint64_t usual, unsigned max_parts)
{
	const uint64_t least = (size + max_parts - 1) / max_parts;

	return least <= usual ? usual : (least + MIB - 1) / MIB * MIB;
}

uint64_t ufs_parts_count(const struct ufs_parts *p)
{
	return p->size ? (p->size - 1) / p->part_size + 1 : 1;
}

static void on_filled(struct task *t)
{
	struct ufs_part *part = container_of(t, struct ufs_part, task);
	const uint64_t behind_hole =
		part->bytes.offset + part->bytes.len + part->bytes.hole;
	struct ufs_parts *p = part->parts;

	if (part->code && !p->code)
		err_set(&p->w->err, part->code,
			"get the %zu bytes at %" PRIu64 " to write them: %s",
			part->bytes.len, part->bytes.offset,
			err_text(part->code));
	/* All parts that are still to come lie behind this one. */
	if (p->sparse && !part->code && p->next < behind_hole / p->part_size)
		p->next = behind_hole / p->part_size;
	if (part->code || p->code)
		ufs_part_done(part, part->code);
	else
		p->send(part);
}

/* It may come inside pull(). */
static void on_pulled(struct ufs_pull *pull, int code)
{
	struct ufs_part *part = container_of(pull, struct ufs_part, bytes);

	part->code = code;
	loop_post(part->parts->loop, &part->task, on_filled);
}

static void fill_with_next(struct ufs_part *part)
{
	struct ufs_parts *p = part->parts;
	struct ufs_pull *pull = &part->bytes;
	const uint64_t left = p->size - p->next * p->part_size;

	part->index = p->next++;
	pull->offset = part->index * p->part_size;
	pull->len = (size_t)(left < p->part_size ? left : p->part_size);
	pull->hole = 0;
	pull->done = on_pulled;
	if (p->copy || p->code || !pull->len) {
		on_pulled(pull, 0);
		return;
	}
	/* No later part is longer than this one. */
	if (!pull->buf)
		pull->buf = malloc(pull->len);
	if (pull->buf)
		p->w->pull(p->w, pull);
	else
		on_pulled(pull, -ENOMEM);
}

void ufs_parts_start(struct ufs_parts *p)
{
	uint64_t width = p->width ? p->width : UFS_PARTS_WIDTH;

	if (!p->copy && width * p->part_size > MEMORY)
		width = MEMORY / p->part_size;
	if (width > ufs_parts_count(p))
		width = ufs_parts_count(p);
	p->next = 0;
	do {
		p->slots[p->busy] = (struct ufs_part){ .parts = p };
		fill_with_next(&p->slots[p->busy++]);
	} while (p->busy < width);
}

void ufs_part_done(struct ufs_part *part, int code)
{
	struct ufs_parts *p = part->parts;

	if (!p->code)
		p->code = code;
	if (!p->code && p->next < ufs_parts_count(p)) {
		fill_with_next(part);
		return;
	}
	free(part->bytes.buf);
	part->bytes.buf = NULL;
	if (--p->busy == 0)
		p->ended(p, p->code);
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
