/* Implements `admin tls`, which is kept for scripts. */

#include <errno.h>
#include <string.h>

#include "cli/admin/subjects.h"

static int tls_on_reply(void *arg, const void *)
{
	struct cli *cli = arg;

	if (cli->json)
		cli_print_json(cli, json_pack("{sb s[] s[]}", "required", true,
					      "old", "recent"));
	else
		fputs("TLS is required\n", cli->out);
	return 0;
}

int cmd_tls(struct cli *cli, int argc, char **argv)
{
	const char *word = argc ? argv[0] : "status";
	enum tls_action action = TLS_STATUS;

	if (strcmp(word, "require") == 0)
		action = TLS_REQUIRE;
	else if (strcmp(word, "allow-old") == 0)
		action = TLS_ALLOW_OLD;
	else if (strcmp(word, "status") != 0)
		return cli_misuse(cli, "expected status or require, not \"%s\"",
				  word);
	if (cli_flag(cli, 'f') && action != TLS_REQUIRE)
		return cli_misuse(cli, "--force can only be used with require");
	if (action == TLS_ALLOW_OLD) {
		err_set(&cli->err, -EPERM, TLS_ALLOW_OLD_REFUSAL);
		return cli_failed(cli);
	}
	if (cli_call(cli, client_tls_policy(action), tls_on_reply, cli))
		return cli_failed(cli);
	return CLI_DONE;
}
