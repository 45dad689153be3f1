/* Implements `admin token`.  `create` prints only the token on standard output,
 * so that it can be redirected to a file. */

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/path.h"
#include "cli/admin/subjects.h"
#include "cli/text.h"
#include "runtime/network/address.h"
#include "security/token.h"

/* The choices of --role, in the order of its help. */
enum token_role {
	TOKEN_WORKER,
	TOKEN_GATEWAY,
	TOKEN_CLIENT,
	TOKEN_PROVISIONER
};

struct token_command {
	struct cli *cli;
	struct subject_info token;
	uint64_t ttl_ms;
	char *paths[TOKEN_PATHS_MAX];
	schema_bytes path_views[TOKEN_PATHS_MAX];
	char masters[JOIN_TOKEN_MASTERS_MAX];
};

/* ---- options: these return 0, or print an error and return CLI_USAGE ---- */

static int token_take_path(struct token_command *c, const struct cli_value *v)
{
	const bool writable = v->flag->letter == 'p' && cli_flag(c->cli, 'P') &&
			      !cli_flag(c->cli, 'R');
	const size_t n = c->token.paths.n;
	const char *word = v->value;
	size_t len;

	if (!*word)
		return cli_misuse(c->cli, "--%s must not be empty",
				  v->flag->name);
	if (n == TOKEN_PATHS_MAX)
		return cli_misuse(c->cli, "a token can have at most %d paths",
				  TOKEN_PATHS_MAX);
	if (cli_path(c->cli, word, &c->paths[n]))
		return CLI_USAGE;
	len = path_trimmed(c->paths[n], strlen(c->paths[n]));
	c->path_views[n] = (schema_bytes){ c->paths[n], len ? len : 1 };
	c->token.paths = (schema_bytes_array){ c->path_views, n + 1 };
	c->token.writable |= (uint32_t)writable << n;
	c->paths[n][c->path_views[n].len] = '\0';
	for (size_t i = 0; i < n; i++)
		if ((c->token.writable >> i & 1) != writable &&
		    strcmp(c->paths[i], c->paths[n]) == 0)
			return cli_misuse(c->cli,
					  "%s is given with both --path and "
					  "--read-only-path",
					  word);
	return 0;
}

/* A number without a unit would mean milliseconds, which nobody intends. */
static int token_take_ttl(struct token_command *c, const char *word)
{
	if (!word[strspn(word, "0123456789")] ||
	    text_parse_time(word, &c->ttl_ms) || !c->ttl_ms)
		return cli_misuse(c->cli,
				  "--ttl must be a time with a unit, such as "
				  "30m, 12h or 7d, not \"%s\"",
				  word);
	return 0;
}

static int token_take_address(struct token_command *c, const char *word)
{
	const char *why = "is not of the form HOST or HOST:PORT";
	struct address a;
	char *text;
	bool fits;

	if (address_parse(&a, word, &why))
		return cli_misuse(c->cli, "--address %s %s", word, why);
	if (a.port == ADDRESS_NO_PORT)
		a.port = ADDRESS_MASTER_PORT;
	text = address_format(&a);
	fits = strlen(c->masters) + strlen(text) + 2 < sizeof(c->masters);
	address_list_add(c->masters, sizeof(c->masters), text);
	free(text);
	return fits ? 0 : cli_misuse(c->cli, "--address: too many addresses");
}

static int token_take_addresses(struct token_command *c, const char *list)
{
	int status = 0;
	char *word;

	while (!status && (word = address_list_next(&list))) {
		status = token_take_address(c, word);
		free(word);
	}
	if (!status && !c->masters[0])
		return cli_misuse(c->cli, "--address must not be empty");
	return status;
}

static int token_take_options(struct token_command *c)
{
	struct cli *cli = c->cli;
	const int role = cli_choice(cli, 'r');
	const char *fault;
	int status = 0;

	if (role == CLI_NO_SUCH_CHOICE)
		return CLI_USAGE;
	if (role == CLI_NO_CHOICE)
		return cli_misuse(cli, "create needs --role worker, gateway, "
				       "client or provisioner");
	c->token.gateway = role == TOKEN_GATEWAY;
	c->token.role = role == TOKEN_WORKER || c->token.gateway
				? PRINCIPAL_WORKER
				: PRINCIPAL_CLIENT;
	c->token.provisioner = role == TOKEN_PROVISIONER;
	c->token.read_only = cli_flag(cli, 'R') || cli_flag(cli, 'P');
	for (unsigned i = 0; !status && i < cli->n_values; i++) {
		const struct cli_value *v = &cli->values[i];

		if (v->flag->letter == 'n')
			c->token.name = text_str(v->value);
		else if (v->flag->letter == 'p' || v->flag->letter == 'P')
			status = token_take_path(c, v);
		else if (v->flag->letter == 't')
			status = token_take_ttl(c, v->value);
		else if (v->flag->letter == 'a')
			status = token_take_addresses(c, v->value);
	}
	fault = status ? NULL : subject_validate_token(&c->token);
	return fault ? cli_misuse(cli, "%s", fault) : status;
}

/* ---- the command ---- */

static void token_print(const struct token_command *c,
			const struct create_token_reply *r)
{
	char *masters = mem_strn(r->masters.ptr, r->masters.len);
	const char *list = masters;
	char *first = address_list_next(&list);
	json_t *o;

	if (c->cli->json) {
		o = subject_json(&r->subject);
		json_object_set_new(o, "masters", TEXT_JSON(r->masters));
		json_object_set_new(o, "token", TEXT_JSON(r->text));
		cli_print_json(c->cli, o);
	} else {
		fprintf(c->cli->out, "%.*s\n", (int)r->text.len, r->text.ptr);
	}
	if (!c->masters[0] && (!first || address_is_loopback(first)))
		cli_warn(c->cli,
			 "the token works only on the master's host, because "
			 "the master listens on loopback (%s): set "
			 "master.listen, and create another token",
			 masters);
	free(first);
	free(masters);
}

static int token_on_created(void *arg, const void *reply)
{
	const struct create_token_reply *r = reply;
	const struct token_command *c = arg;

	if (r->subject.writable != c->token.writable ||
	    r->subject.gateway != c->token.gateway)
		return err_set(&c->cli->err, -EPROTO,
			       "the leader's release does not know this kind "
			       "of token: upgrade the masters, and revoke the "
			       "unused token %016" PRIx64,
			       r->subject.id);
	token_print(c, r);
	return 0;
}

static int token_create(struct cli *cli)
{
	struct token_command c = { .cli = cli };
	int status = token_take_options(&c);

	if (!status &&
	    cli_call(cli, client_create_token(&c.token, c.ttl_ms, c.masters),
		     token_on_created, &c))
		status = cli_failed(cli);
	for (size_t i = 0; i < c.token.paths.n; i++)
		free(c.paths[i]);
	return status;
}

int cmd_token(struct cli *cli, int argc, char **argv)
{
	if (argc && strcmp(argv[0], "create") == 0)
		return argc > 1 ? cli_misuse(cli, "create takes only options; "
						  "give a name with --name")
				: token_create(cli);
	if (cli->n_values)
		return cli_misuse(cli, "--%s can only be used with create",
				  cli->values[0].flag->name);
	return subjects_run(cli, false, argc, argv);
}
