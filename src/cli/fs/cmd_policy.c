/*
 * Implements the commands that set or remove a policy on a path: `fs pin`,
 * `unpin`, `setTtl`, `unsetTtl`, `setReplication`, `setQuota`, `setWriteType`
 * and `unsetWriteType`.  A policy applies to everything below its path.  The
 * code calls a policy a rule.
 */

#include <ctype.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "cli/commands.h"
#include "cli/fs/policy_text.h"
#include "cli/text.h"

#define REPLICAS_MAX 1000

struct policy_command {
	struct cli *cli;
	const char *path;
	struct client_rule rule;
	void (*done)(const struct policy_command *s);
};

/* Says how much a pin that does not fit keeps. */
static void print_partial(const struct policy_command *s,
			  const struct set_rule_reply *r)
{
	char keeps[32], needs[32];

	text_size(keeps, sizeof(keeps), r->keeps);
	text_size(needs, sizeof(needs), r->needs);
	fprintf(s->cli->out,
		"%s does not fit into the available cache space, so the pin "
		"keeps up to %s of its %s, counted as space in the cache.\n",
		TEXT_PATH(s->path), keeps, needs);
	if (r->needs && !r->keeps)
		cli_warn(s->cli, "other pins take the whole cache: remove one "
				 "with `acached fs unpin`, or add cache space");
	if (r->sharing)
		cli_warn(s->cli,
			 "it shares that space with %u other %s not fit, and "
			 "the files that are read first stay: divide the space "
			 "with `acached fs setQuota`",
			 r->sharing,
			 r->sharing == 1 ? "pin that does" : "pins that do");
}

/* Lists the paths below a pin or an unpin to which it does not apply. */
static void warn_of_exceptions(const struct policy_command *s,
			       const struct set_rule_reply *r)
{
	const bool pins = s->rule.rules.pinned;
	const char *state = pins ? "excluded" : "pinned";

	for (size_t i = 0; i < r->exceptions.n; i++)
		cli_warn(s->cli, "%s stays %s: %s",
			 TEXT_SHOWN(r->exceptions.at[i]), state,
			 pins ? "pin it to include it"
			      : "it has its own pin, so unpin it too");
	if (r->n_exceptions > r->exceptions.n)
		cli_warn(s->cli,
			 "%zu more paths stay %s: `acached fs ls -R -p` lists "
			 "all that is pinned",
			 r->n_exceptions - r->exceptions.n, state);
}

/* Confirms the change.  With --json, prints the path and the policies that now
 * apply to it. */
static int on_policy_set(void *arg, const void *reply)
{
	const struct set_rule_reply *r = reply;
	const schema_bytes_array no_origins = { NULL, 0 };
	const struct policy_command *s = arg;
	json_t *o;

	if (!s->cli->json) {
		s->done(s);
		if (r->rules.partial && s->rule.rules.pinned)
			print_partial(s, r);
		warn_of_exceptions(s, r);
		return 0;
	}
	o = json_pack("{s:o, s:o}", "path", text_json(s->path, strlen(s->path)),
		      "rules", rules_json(&r->rules, &no_origins));
	if (s->rule.given & GIVEN_PIN)
		pin_result_json(o, r);
	return cli_print_json(s->cli, o);
}

/* Sets `rule` on the path `arg`.  Without --json, `done` prints the
 * confirmation.  Returns the exit status. */
static int set_policy(struct cli *cli, const char *arg,
		      const struct client_rule *rule,
		      void (*done)(const struct policy_command *s))
{
	struct policy_command s = { .cli = cli, .rule = *rule, .done = done };
	char *path;
	int rv = cli_path(cli, arg, &path);

	if (rv)
		return rv;
	s.path = s.rule.path = path;
	rv = cli_call(cli, client_set_rule(&s.rule), on_policy_set, &s);
	if (rv)
		rv = cli_failed_at(cli, arg);
	free(path);
	return rv;
}

static void print_pinned(const struct policy_command *s)
{
	fprintf(s->cli->out, "File '%s' was successfully %s.\n",
		TEXT_PATH(s->path),
		s->rule.rules.pinned ? "pinned" : "unpinned");
}

int cmd_pin(struct cli *cli, int argc, char **argv)
{
	struct client_rule rule = { .given = GIVEN_PIN, .rules.pinned = true };
	uint32_t tier;
	int i;

	for (i = 1; i < argc; i++) {
		tier = rules_tier(argv[i]);
		if (!tier)
			return cli_misuse(
				cli,
				"%s is not a tier: expected memory, ssd or hdd",
				argv[i]);
		rule.rules.tiers |= tier;
	}
	return set_policy(cli, argv[0], &rule, print_pinned);
}

int cmd_unpin(struct cli *cli, int, char **argv)
{
	const struct client_rule rule = { .given = GIVEN_PIN };

	return set_policy(cli, argv[0], &rule, print_pinned);
}

static void print_ttl(const struct policy_command *s)
{
	fprintf(s->cli->out,
		"TTL of path '%s' was successfully set to %llu milliseconds, "
		"with expiry action set to %s\n",
		TEXT_PATH(s->path), (unsigned long long)s->rule.ttl_ms,
		s->rule.rules.ttl_delete ? "DELETE" : "FREE");
}

int cmd_set_ttl(struct cli *cli, int, char **argv)
{
	struct client_rule rule = { .given = GIVEN_TTL };
	const int action = cli_choice(cli, 'a');
	int rv = text_parse_time(argv[1], &rule.ttl_ms);

	if (action == CLI_NO_SUCH_CHOICE)
		return CLI_USAGE;
	if (rv == -ERANGE)
		return cli_misuse(cli, "%s is more than 100 years", argv[1]);
	if (rv)
		return cli_misuse(cli,
				  "%s is not a duration such as 90s, 30m, 12h "
				  "or 7d, or a number of milliseconds",
				  argv[1]);
	rule.rules.ttl_delete = action == 1;
	return set_policy(cli, argv[0], &rule, print_ttl);
}

static void print_no_ttl(const struct policy_command *s)
{
	fprintf(s->cli->out, "TTL of file '%s' was successfully removed.\n",
		TEXT_PATH(s->path));
}

int cmd_unset_ttl(struct cli *cli, int, char **argv)
{
	const struct client_rule rule = { .given = GIVEN_TTL };

	return set_policy(cli, argv[0], &rule, print_no_ttl);
}

/* Parses the value of --min or --max.  Returns 0 or CLI_USAGE. */
static int parse_replicas(struct cli *cli, const char *s, uint32_t *out)
{
	char *end;
	unsigned long n;

	errno = 0;
	n = strtoul(s, &end, 10);
	if (!isdigit((unsigned char)s[0]) || *end || errno || n > REPLICAS_MAX)
		return cli_misuse(cli,
				  "%s is not a number of replicas from 0 to %d",
				  s, REPLICAS_MAX);
	*out = (uint32_t)n;
	return 0;
}

static void print_replication(const struct policy_command *s)
{
	const struct rules *r = &s->rule.rules;

	fprintf(s->cli->out, "Changed the replication level of %s\n",
		TEXT_PATH(s->path));
	if (s->rule.given & GIVEN_MAX)
		fprintf(s->cli->out, "replicationMax was set to %d\n",
			r->max || r->never ? (int)r->max : -1);
	if (s->rule.given & GIVEN_MIN)
		fprintf(s->cli->out, "replicationMin was set to %u\n", r->min);
}

int cmd_set_replication(struct cli *cli, int, char **argv)
{
	const char *min = cli_flag_value(cli, OPT_MIN);
	const char *max = cli_flag_value(cli, OPT_MAX);
	struct client_rule rule = { .given = (min ? GIVEN_MIN : 0) |
					     (max ? GIVEN_MAX : 0) };
	int rv = 0;

	if (!rule.given)
		return cli_misuse(cli, "expected --min, --max or both");
	if (min)
		rv = parse_replicas(cli, min, &rule.rules.min);
	if (!rv && max && strcmp(max, "-1") != 0) {
		rv = parse_replicas(cli, max, &rule.rules.max);
		rule.rules.never = !rule.rules.max;
	}
	if (rv)
		return rv;
	if (min && max && strcmp(max, "-1") != 0 &&
	    rule.rules.min > rule.rules.max)
		return cli_misuse(cli,
				  "the minimum, %u, is above the maximum, %u",
				  rule.rules.min, rule.rules.max);
	return set_policy(cli, argv[0], &rule, print_replication);
}

static void print_quota(const struct policy_command *s)
{
	char size[32];

	text_size(size, sizeof(size), s->rule.rules.quota);
	if (s->rule.rules.quota)
		fprintf(s->cli->out, "%s may use %s of the cache\n",
			TEXT_PATH(s->path), size);
	else
		fprintf(s->cli->out, "%s has no quota\n", TEXT_PATH(s->path));
}

int cmd_set_quota(struct cli *cli, int, char **argv)
{
	struct client_rule rule = { .given = GIVEN_QUOTA };

	if (strcasecmp(argv[1], "none") != 0 &&
	    text_parse_size(argv[1], &rule.rules.quota))
		return cli_misuse(
			cli,
			"%s is not a size such as 500G or 2T, or the word none",
			argv[1]);
	return set_policy(cli, argv[0], &rule, print_quota);
}

static void print_write_type(const struct policy_command *s)
{
	const enum write_type type = s->rule.rules.write_type;

	if (type)
		fprintf(s->cli->out, "%s now has the write type %s\n",
			TEXT_PATH(s->path), write_type_name(type));
	else
		fprintf(s->cli->out, "%s now inherits its write type\n",
			TEXT_PATH(s->path));
}

int cmd_set_write_type(struct cli *cli, int, char **argv)
{
	struct client_rule rule = { .given = GIVEN_WRITE_TYPE };
	enum write_type type;

	if (cli_write_type_named(cli, argv[1], &type))
		return CLI_USAGE;
	rule.rules.write_type = type;
	return set_policy(cli, argv[0], &rule, print_write_type);
}

int cmd_unset_write_type(struct cli *cli, int, char **argv)
{
	const struct client_rule rule = { .given = GIVEN_WRITE_TYPE };

	return set_policy(cli, argv[0], &rule, print_write_type);
}
