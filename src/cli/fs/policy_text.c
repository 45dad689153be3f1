/* Implements policy_text.h: prints the policies of a path, and parses tier
 * names. */

#include "cli/fs/policy_text.h"

#include <string.h>
#include <strings.h>

#include "base/time_ns.h"
#include "cli/text.h"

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

/* Ends the line of a policy.  If the policy is inherited, names the path on
 * which it was set. */
static void end_rule(struct cli *cli, const schema_bytes_array *ruled_by,
		     enum rule_kind kind, const schema_bytes *path)
{
	const schema_bytes *by = &ruled_by->at[kind];

	if ((size_t)kind < ruled_by->n &&
	    (by->len != path->len || memcmp(by->ptr, path->ptr, by->len) != 0))
		fprintf(cli->out, " (from %s)", TEXT_SHOWN(*by));
	fputc('\n', cli->out);
}

static void print_kept(struct cli *cli, const struct stat_reply *stat)
{
	char keeps[32];

	text_size(keeps, sizeof(keeps), stat->pin_keeps);
	fprintf(cli->out, "%-12sup to %s of the cache", "kept:", keeps);
	if (stat->pin_sharing)
		fprintf(cli->out, ", shared with %u other %s",
			stat->pin_sharing,
			stat->pin_sharing == 1 ? "pin" : "pins");
	fputs(stat->pin_count == PIN_COUNTING ? " (still counting)\n" : "\n",
	      cli->out);
}

void rules_print(struct cli *cli, const struct stat_reply *stat)
{
	const struct rules *r = &stat->rules;
	const schema_bytes_array *ruled_by = &stat->ruled_by;
	const schema_bytes *path = &stat->path;
	char text[40];

	if (r->pinned || r->partial) {
		fprintf(cli->out, "%-12s", "pinned:");
		if (r->partial)
			fputs(r->tiers ? "in part, " : "in part", cli->out);
		else if (!r->tiers)
			fputs("yes", cli->out);
		print_tiers(cli, r->tiers);
		end_rule(cli, ruled_by, RULE_PIN, path);
	}
	if (stat->pin_count != PIN_UNCOUNTED)
		print_kept(cli, stat);
	if (rules_have_replicas(r)) {
		fprintf(cli->out, "%-12s", "copies:");
		if (r->never)
			fputs("none, it is never cached", cli->out);
		if (r->min)
			fprintf(cli->out, "at least %u%s", r->min,
				r->max ? ", " : "");
		if (r->max)
			fprintf(cli->out, "at most %u", r->max);
		end_rule(cli, ruled_by, RULE_REPLICAS, path);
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
