/* Implements distinct.h. */
#include "core/policy/distinct.h"

#include "base/amount.h"

static uint64_t distinct_mix(uint64_t x)
{
	for (unsigned i = 0; i < 2; i++)
		x = (x ^ x >> 32) * UINT64_C(0x9e3779b97f4a7c15);
	return x ^ x >> 32;
}

static bool distinct_samples(const struct distinct *d, uint64_t hash)
{
	return hash <= UINT64_MAX >> d->halvings;
}

static void distinct_halve(struct distinct *d)
{
	unsigned kept = 0;

	d->halvings++;
	for (unsigned i = 0; i < d->n; i++)
		if (distinct_samples(d, d->sample[i].hash))
			d->sample[kept++] = d->sample[i];
		else
			d->bytes -= d->sample[i].len;
	d->n = kept;
}

/* A length of 0 removes the page. */
static void distinct_set_page(struct distinct *d, struct distinct_page page)
{
	unsigned i = 0;

	while (i < d->n && d->sample[i].hash != page.hash)
		i++;
	if (i < d->n) {
		d->bytes -= d->sample[i].len;
		d->sample[i] = d->sample[--d->n];
	}
	if (page.len)
		d->sample[d->n++] = page;
	d->bytes += page.len;
	while (d->n == DISTINCT_PAGES)
		distinct_halve(d);
}

void distinct_set(struct distinct *d, uint64_t file, uint64_t offset,
		  uint64_t len, bool is_member)
{
	for (uint64_t at = 0; at < len; at += DISTINCT_PAGE) {
		const struct distinct_page page = {
			distinct_mix(distinct_mix(file) + offset + at),
			is_member ? least(len - at, DISTINCT_PAGE) : 0,
		};

		if (distinct_samples(d, page.hash))
			distinct_set_page(d, page);
	}
}

uint64_t distinct_bytes(const struct distinct *d)
{
	return d->bytes << d->halvings;
}
