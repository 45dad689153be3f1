/* Implements `admin tls`.  Only a leader of 0.9.0 can answer that TLS is not
 * required, and list processes without it. */

#include <errno.h>
#include <string.h>

#include "cli/admin/subjects.h"
#include "cli/text.h"

struct tls_command {
	struct cli *cli;
	enum tls_action action;
};

static void tls_print(FILE *out, const struct tls_policy_reply *r)
{
	fputs(r->required
		      ? "TLS is required\n"
		      : "TLS is not required until the leader is upgraded\n",
	      out);
	for (size_t i = 0; i < r->old.n; i++)
		fprintf(out, "old release%s: %s\n",
			i < r->n_old ? "" : ", within the last 10 minutes",
			TEXT_SHOWN(r->old.at[i]));
	if (r->n_old > r->old.n)
		fprintf(out, "old release: %zu more\n", r->n_old - r->old.n);
}

static json_t *tls_json(const struct tls_policy_reply *r)
{
	json_t *old = json_array(), *recent = json_array();

	for (size_t i = 0; i < r->old.n; i++)
		json_array_append_new(i < r->n_old ? old : recent,
				      TEXT_JSON(r->old.at[i]));
	return json_pack("{sb so so}", "required", r->required, "old", old,
			 "recent", recent);
}

static int tls_on_reply(void *arg, const void *reply)
{
	const struct tls_policy_reply *r = reply;
	const struct tls_command *c = arg;

	if (c->action == TLS_REQUIRE && !r->required && r->old.n)
		return err_set(
			&c->cli->err, -EBUSY,
			"processes of an old release would be cut off, such as "
			"%s (`acached admin tls` lists all %u): upgrade or "
			"stop "
			"them, or use --force",
			TEXT_SHOWN(r->old.at[0]), r->n_old);
	if (c->cli->json)
		cli_print_json(c->cli, tls_json(r));
	else
		tls_print(c->cli->out, r);
	return 0;
}

int cmd_tls(struct cli *cli, int argc, char **argv)
{
	const char *word = argc ? argv[0] : "status";
	struct tls_command c = { .cli = cli, .action = TLS_STATUS };

	if (strcmp(word, "require") == 0)
		c.action = TLS_REQUIRE;
	else if (strcmp(word, "allow-old") == 0)
		c.action = TLS_ALLOW_OLD;
	else if (strcmp(word, "status") != 0)
		return cli_misuse(cli, "expected status or require, not \"%s\"",
				  word);
	if (cli_flag(cli, 'f') && c.action != TLS_REQUIRE)
		return cli_misuse(cli, "--force can only be used with require");
	if (c.action == TLS_ALLOW_OLD) {
		err_set(&cli->err, -EPERM, TLS_ALLOW_OLD_REFUSAL);
		return cli_failed(cli);
	}
	if (cli_call(cli, client_tls_policy(c.action, cli_flag(cli, 'f')),
		     tls_on_reply, &c))
		return cli_failed(cli);
	return CLI_DONE;
}
