#include "cli/rules.h"

#include <string.h>
#include <strings.h>

#include "base/time_ns.h"
#include "cli/text.h"

static const struct {
	const char *name, *old; /* as Alluxio has it */
	uint32_t bit;
} tier_names[] = {
	{ "memory", "MEM", IN_MEMORY },
	{ "ssd", "SSD", IN_SSD },
	{ "hdd", "HDD", IN_HDD },
};

uint32_t rules_tier(const char *name)
{
	size_t i;

	for (i = 0; i < ARRAY_SIZE(tier_names); i++)
		if (strcasecmp(name, tier_names[i].name) == 0 ||
		    strcasecmp(name, tier_names[i].old) == 0)
			return tier_names[i].bit;
	return 0;
}

static void print_tiers(struct cli *cli, uint32_t tiers)
{
	const char *before = "in ";
	size_t i;

	for (i = 0; i < ARRAY_SIZE(tier_names); i++) {
		if (!(tiers & tier_names[i].bit))
			continue;
		fprintf(cli->out, "%s%s", before, tier_names[i].name);
		before = " or ";
	}
}

static bool has_copies(const struct rules *r)
{
	return r->min || r->max || r->never;
}

static json_t *pin_json(const struct rules *r)
{
	json_t *tiers = json_array(), *pin = json_object();
	size_t i;

	for (i = 0; i < ARRAY_SIZE(tier_names); i++)
		if (r->tiers & tier_names[i].bit)
			json_array_append_new(tiers,
					      json_string(tier_names[i].name));
	json_object_set_new(pin, "tiers", tiers);
	return pin;
}

static json_t *copies_json(const struct rules *r)
{
	json_t *copies = json_object();

	json_object_set_new(copies, "min", text_json_number(r->min));
	if (r->max || r->never)
		json_object_set_new(copies, "max", text_json_number(r->max));
	return copies;
}

json_t *rules_json(const struct rules *r, const schema_bytes_array *ruled_by)
{
	static const char *const names[] = {
		[RULE_PIN] = "pin",
		[RULE_COPIES] = "copies",
		[RULE_TTL] = "ttl",
		[RULE_QUOTA] = "quota",
		[RULE_WRITE_TYPE] = "write_type",
	};
	json_t *kinds[RULE_KINDS] = { 0 }, *all = json_object();
	size_t i;

	if (r->pinned)
		kinds[RULE_PIN] = pin_json(r);
	if (has_copies(r))
		kinds[RULE_COPIES] = copies_json(r);
	if (r->ttl_end_ms)
		kinds[RULE_TTL] = json_pack(
			"{s:o, s:s}", "end_ms", text_json_number(r->ttl_end_ms),
			"action", r->ttl_delete ? "delete" : "free");
	if (r->quota)
		kinds[RULE_QUOTA] =
			json_pack("{s:o}", "bytes", text_json_number(r->quota));
	if (r->write_type)
		kinds[RULE_WRITE_TYPE] = json_pack(
			"{s:s}", "type", write_type_name(r->write_type));
	for (i = 0; i < RULE_KINDS; i++) {
		if (!kinds[i])
			continue;
		if (i < ruled_by->n)
			json_object_set_new(kinds[i], "by",
					    TEXT_JSON(ruled_by->at[i]));
		json_object_set_new(all, names[i], kinds[i]);
	}
	return all;
}

/* The end of a line about a rule. */
static void end_rule(struct cli *cli, const schema_bytes_array *ruled_by,
		     enum rule_kind kind, const schema_bytes *path)
{
	const schema_bytes *by = &ruled_by->at[kind];

	if ((size_t)kind < ruled_by->n &&
	    (by->len != path->len || memcmp(by->ptr, path->ptr, by->len) != 0))
		fprintf(cli->out, " (from %s)", TEXT_SHOWN(*by));
	fputc('\n', cli->out);
}

void rules_print(struct cli *cli, const struct rules *r,
		 const schema_bytes_array *ruled_by, const schema_bytes *path)
{
	char text[40];

	if (r->pinned) {
		fprintf(cli->out, "%-12s%s", "pinned:", r->tiers ? "" : "yes");
		print_tiers(cli, r->tiers);
		end_rule(cli, ruled_by, RULE_PIN, path);
	}
	if (has_copies(r)) {
		fprintf(cli->out, "%-12s", "copies:");
		if (r->never)
			fputs("none, it is never cached", cli->out);
		if (r->min)
			fprintf(cli->out, "at least %u%s", r->min,
				r->max ? ", " : "");
		if (r->max)
			fprintf(cli->out, "at most %u", r->max);
		end_rule(cli, ruled_by, RULE_COPIES, path);
	}
	if (r->ttl_end_ms) {
		text_time(text, sizeof(text), r->ttl_end_ms * TIME_NS_MS);
		fprintf(cli->out, "%-12s%s at %s",
			"ttl:", r->ttl_delete ? "deleted" : "freed", text);
		end_rule(cli, ruled_by, RULE_TTL, path);
	}
	if (r->quota) {
		text_size(text, sizeof(text), r->quota);
		fprintf(cli->out, "%-12s%s of the cache", "quota:", text);
		end_rule(cli, ruled_by, RULE_QUOTA, path);
	}
	if (r->write_type) {
		fprintf(cli->out, "%-12s%s",
			"write type:", write_type_name(r->write_type));
		end_rule(cli, ruled_by, RULE_WRITE_TYPE, path);
	}
}
