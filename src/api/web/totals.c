/*
 * Converts the summed counters of the cluster into totals, rates and storage
 * costs for the web UI.  No I/O; thread-safe.
 */
#include "api/web/totals.h"

#include <string.h>

#include "show/entry.h"

#define GB (1 << 30) /* the unit that S3 bills by */

enum price { PRICE_NONE, PRICE_READ, PRICE_WRITE };

static const struct request_kind {
	const char *name;
	enum sample_number count;
	enum price price;
} kinds[] = {
	{ "get", UFS_GET, PRICE_READ },    { "head", UFS_HEAD, PRICE_READ },
	{ "list", UFS_LIST, PRICE_WRITE }, { "put", UFS_PUT, PRICE_WRITE },
	{ "post", UFS_POST, PRICE_WRITE }, { "delete", UFS_DELETE, PRICE_NONE },
};

static double price_of(const struct request_kind *k,
		       const struct config *config)
{
	return k->price == PRICE_READ    ? config->api_price_read
	       : k->price == PRICE_WRITE ? config->api_price_write
					 : 0;
}

static double kind_cost(const struct request_kind *k,
			const struct sample_numbers *n,
			const struct config *config)
{
	return (double)n->at[k->count] * price_of(k, config) / 1000;
}

static double transfer_cost(const struct sample_numbers *n,
			    const struct config *config)
{
	return (double)n->at[UFS_BYTES] * config->api_price_transfer / GB;
}

static double total_cost(const struct sample_numbers *n,
			 const struct config *config)
{
	double cost = transfer_cost(n, config);
	size_t i;

	for (i = 0; i < ARRAY_SIZE(kinds); i++)
		cost += kind_cost(&kinds[i], n, config);
	return cost;
}

static json_t *hit_ratio(const struct sample_numbers *n)
{
	return counts_opens(n) ? json_real(1 - (double)n->at[OPENS_MISS] /
						       (double)counts_opens(n))
			       : json_null();
}

static json_t *storages_json(const struct sample_numbers *n,
			     const struct config *config)
{
	json_t *o = json_object(), *all = json_array();
	const struct request_kind *k;

	for (k = kinds; k < kinds + ARRAY_SIZE(kinds); k++)
		json_array_append_new(
			all,
			json_pack("{s:s, s:o, s:f, s:f}", "kind", k->name,
				  "requests", text_json_number(n->at[k->count]),
				  "price", price_of(k, config), "cost",
				  kind_cost(k, n, config)));
	json_object_set_new(o, "requests",
			    text_json_number(counts_ufs_requests(n)));
	json_object_set_new(o, "failed", text_json_number(n->at[UFS_FAILED]));
	json_object_set_new(o, "retries", text_json_number(n->at[UFS_RETRIES]));
	json_object_set_new(o, "bytes", text_json_number(n->at[UFS_BYTES]));
	json_object_set_new(o, "written_bytes",
			    text_json_number(n->at[UFS_WRITTEN]));
	json_object_set_new(o, "kinds", all);
	json_object_set_new(o, "transfer_cost",
			    json_real(transfer_cost(n, config)));
	json_object_set_new(o, "cost", json_real(total_cost(n, config)));
	return o;
}

json_t *totals_counts(const struct sample_numbers *n,
		      const struct config *config)
{
	json_t *o = counts_bytes_json(n);

	json_object_set_new(o, "opens", text_json_number(counts_opens(n)));
	json_object_set_new(o, "misses", text_json_number(n->at[OPENS_MISS]));
	json_object_set_new(o, "hit_ratio", hit_ratio(n));
	json_object_set_new(o, "local",
			    counts_source_json(n, READS_LOCAL, BYTES_LOCAL));
	json_object_set_new(o, "peer",
			    counts_source_json(n, READS_PEER, BYTES_PEER));
	json_object_set_new(o, "ufs",
			    counts_source_json(n, READS_UFS, BYTES_UFS));
	json_object_set_new(o, "s3", storages_json(n, config));
	return o;
}

json_t *totals_rates(const struct sample_numbers *n, uint64_t interval_ms,
		     const struct config *config)
{
	const double seconds = (double)(interval_ms ? interval_ms : 1) / 1000;

	return json_pack(
		"{s:o, s:o, s:f, s:f, s:f, s:f, s:f, s:f, s:f}", "interval_ms",
		text_json_number(interval_ms), "hit_ratio", hit_ratio(n),
		"opens_per_s", (double)counts_opens(n) / seconds,
		"requests_per_s", (double)counts_ufs_requests(n) / seconds,
		"bytes_per_s", (double)n->at[UFS_BYTES] / seconds,
		"cost_per_hour", total_cost(n, config) * 3600 / seconds,
		"read_bytes_per_s", (double)counts_served(n) / seconds,
		"fetched_bytes_per_s", (double)n->at[FETCHED_BYTES] / seconds,
		"written_bytes_per_s", (double)n->at[UPLOADED_BYTES] / seconds);
}

static void add_members(json_t *sum, const json_t *part)
{
	static const char *const names[] = { "capacity", "used", "files" };
	size_t i;

	for (i = 0; i < ARRAY_SIZE(names); i++)
		json_object_set_new(
			sum, names[i],
			json_integer(json_integer_value(
					     json_object_get(sum, names[i])) +
				     json_integer_value(
					     json_object_get(part, names[i]))));
}

/* Sums one tier over the live workers.  NULL if none of them has the tier. */
static json_t *tier_sum(const json_t *workers, const char *name)
{
	json_t *sum = NULL, *worker, *tier;
	size_t i, j;

	json_array_foreach (workers, i, worker) {
		if (!json_is_true(json_object_get(worker, "live")))
			continue;
		json_array_foreach (json_object_get(worker, "tiers"), j, tier) {
			if (strcmp(json_string_value(
					   json_object_get(tier, "tier")),
				   name) != 0)
				continue;
			if (!sum)
				sum = json_pack("{s:s}", "tier", name);
			add_members(sum, tier);
		}
	}
	return sum;
}

json_t *totals_cache(const json_t *workers, const struct sample_numbers *n)
{
	json_t *o = json_object(), *tiers = json_array(), *one;
	size_t i;

	add_members(o, NULL);
	for (i = 0; i < ARRAY_SIZE(tier_names); i++) {
		one = tier_sum(workers, tier_names[i].name);
		if (!one)
			continue;
		add_members(o, one);
		json_array_append_new(tiers, one);
	}
	json_object_set_new(o, "pinned", text_json_number(n->at[CACHE_PINNED]));
	json_object_set_new(o, "evictions", text_json_number(n->at[EVICTIONS]));
	json_object_set_new(o, "tiers", tiers);
	return o;
}

json_t *totals_prices(const struct config *config)
{
	return json_pack("{s:f, s:f, s:f}", "read", config->api_price_read,
			 "write", config->api_price_write, "transfer",
			 config->api_price_transfer);
}
