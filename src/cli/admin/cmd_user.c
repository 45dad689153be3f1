/* `admin user`: the users of the faces over HTTP.  A secret is made or read
 * here, sealed before it is sent, and printed once. */

#include <errno.h>
#include <grp.h>
#include <pwd.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/mem.h"
#include "cli/commands.h"
#include "cli/text.h"
#include "runtime/textfile.h"

enum {
	NEW_KEY_LEN = 20,
	NEW_SECRET_LEN = 40,
	SECRET_MIN = 8,
	KEYS_FILE_MAX = 4096,
};

/* By the bits of enum user_rights. */
static const char *const rights[] = { "read", "write", "admin" };

/* What is to be said of a user. */
struct wish {
	struct cli *cli;
	struct user_info user;
	uint32_t given;
	uint32_t groups[USER_GROUPS_MAX];
	char access_key[USER_KEY_MAX + 1], secret[USER_KEY_MAX + 1];
	uint8_t sealed[USER_KEY_MAX + SECRET_OVERHEAD];
	bool secret_is_new; /* it was made here, so nobody knows it yet */
};

/* ---- what is printed ---- */

static json_t *user_json(const struct user_info *u)
{
	json_t *groups = json_array(), *names = json_array();
	size_t i;

	for (i = 0; i < u->groups.n; i++)
		json_array_append_new(groups, json_integer(u->groups.at[i]));
	for (i = 0; i < ARRAY_SIZE(rights); i++)
		if (u->rights & 1U << i)
			json_array_append_new(names, json_string(rights[i]));
	return json_pack("{so sI sI so so so so}", "name", TEXT_JSON(u->name),
			 "uid", (json_int_t)u->uid, "gid", (json_int_t)u->gid,
			 "groups", groups, "rights", names, "access_key",
			 TEXT_JSON(u->access_key), "keyed_ms",
			 text_json_number(u->keyed_ms));
}

static void print_user(FILE *out, const struct user_info *u)
{
	size_t i, n = 0;

	fprintf(out, "%s: uid %u, gid %u", TEXT_SHOWN(u->name), u->uid, u->gid);
	for (i = 0; i < u->groups.n; i++)
		fprintf(out, "%s%u", i ? "," : ", groups ", u->groups.at[i]);
	fputs(", rights ", out);
	for (i = 0; i < ARRAY_SIZE(rights); i++)
		if (u->rights & 1U << i)
			fprintf(out, "%s%s", n++ ? "," : "", rights[i]);
	fputs(n ? "" : "none", out);
}

static int on_users(void *arg, const void *reply)
{
	const struct users_reply *r = reply;
	struct cli *cli = arg;

	for (const struct user_info *u = r->users.at;
	     r->users.n && u < r->users.at + r->users.n; u++) {
		if (cli->json) {
			cli_print_item(cli, user_json(u));
			continue;
		}
		print_user(cli->out, u);
		fprintf(cli->out, ", access key %s\n",
			TEXT_SHOWN(u->access_key));
	}
	return 0;
}

static int on_set(void *arg, const void *reply)
{
	const struct user_info *u =
		&((const struct set_user_reply *)reply)->user;
	const struct wish *w = arg;
	struct cli *cli = w->cli;
	json_t *o;

	if (cli->json) {
		o = user_json(u);
		if (w->secret_is_new)
			json_object_set_new(o, "secret_key",
					    json_string(w->secret));
		return cli_print_json(cli, o);
	}
	print_user(cli->out, u);
	fputc('\n', cli->out);
	if (w->given & USER_GIVEN_KEYS)
		fprintf(cli->out, "access_key=%s\n", w->access_key);
	if (w->secret_is_new)
		fprintf(cli->out,
			"secret_key=%s\nThe secret is not shown again.\n",
			w->secret);
	return 0;
}

static int on_removed(void *arg, const void *reply ATTR_UNUSED)
{
	const struct wish *w = arg;

	if (w->cli->json)
		return cli_print_json(w->cli, json_pack("{so sb}", "name",
							TEXT_JSON(w->user.name),
							"removed", true));
	fprintf(w->cli->out, "%s is removed; its files stay\n",
		TEXT_SHOWN(w->user.name));
	return 0;
}

/* ---- the options: each returns 0, or CLI_USAGE after misuse is told ---- */

static bool parse_number(const char *word, uint32_t *out)
{
	char *end;
	const unsigned long long n = strtoull(word, &end, 10);

	*out = (uint32_t)n;
	return word[0] >= '0' && word[0] <= '9' && !*end && n < UINT32_MAX;
}

static int take_group(struct wish *w, const char *word, uint32_t *gid)
{
	const struct group *g;

	if (parse_number(word, gid))
		return 0;
	g = getgrnam(word);
	if (!g)
		return cli_misuse(w->cli, "this host has no group \"%s\"",
				  TEXT_PATH(word));
	*gid = g->gr_gid;
	return 0;
}

static int take_further_group(struct wish *w, const char *word)
{
	if (w->user.groups.n == USER_GROUPS_MAX)
		return cli_misuse(w->cli,
				  "a user has %d further groups at most",
				  USER_GROUPS_MAX);
	w->user.groups.at = w->groups;
	return take_group(w, word, &w->groups[w->user.groups.n++]);
}

static int take_right(struct wish *w, const char *word)
{
	for (size_t i = 0; i < ARRAY_SIZE(rights); i++)
		if (strcmp(word, rights[i]) == 0) {
			w->user.rights |= 1U << i;
			return 0;
		}
	if (strcmp(word, "none") == 0)
		return 0;
	return cli_misuse(w->cli,
			  "the rights are read, write and admin, not \"%s\"",
			  TEXT_PATH(word));
}

static int take_each(struct wish *w, const char *list,
		     int (*take)(struct wish *w, const char *word))
{
	char *copy = mem_str(list), *rest = copy, *word;
	int status = 0;

	while (!status && (word = strtok_r(rest, ", ", &rest)))
		status = take(w, word);
	free(copy);
	return status;
}

static int take_options(struct wish *w)
{
	const char *uid = cli_flag_value(w->cli, 'u');
	const char *gid = cli_flag_value(w->cli, 'g');
	const char *groups = cli_flag_value(w->cli, 'G');
	const char *names = cli_flag_value(w->cli, 'r');

	w->given = (uid ? USER_GIVEN_UID : 0) | (gid ? USER_GIVEN_GID : 0) |
		   (groups ? USER_GIVEN_GROUPS : 0) |
		   (names ? USER_GIVEN_RIGHTS : 0);
	if (uid && !parse_number(uid, &w->user.uid))
		return cli_misuse(w->cli, "--uid is a number, not \"%s\"",
				  TEXT_PATH(uid));
	if ((gid && take_group(w, gid, &w->user.gid)) ||
	    (groups && take_each(w, groups, take_further_group)) ||
	    (names && take_each(w, names, take_right)))
		return CLI_USAGE;
	return 0;
}

/* So the user owns the same files here and on a mountpoint. */
static void follow_account(struct wish *w, const char *name)
{
	const struct passwd *p = getpwnam(name);

	if (!p || ((w->given & USER_GIVEN_UID) && w->user.uid != p->pw_uid))
		return;
	if (!(w->given & USER_GIVEN_GID))
		w->user.gid = p->pw_gid;
	w->user.uid = p->pw_uid;
	w->given |= USER_GIVEN_UID | USER_GIVEN_GID;
}

/* ---- the keys ---- */

/* Five bits a character, none of which a URL or a shell takes for its own. */
static void random_word(char *out, size_t len)
{
	secret_random(out, len);
	for (size_t i = 0; i < len; i++)
		out[i] = "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567"[out[i] & 31];
	out[len] = '\0';
}

/* Where the value of that key goes; Amazon's names count too. */
static char *place_of_key(struct wish *w, const char *key)
{
	if (!strcasecmp(key, "access_key") ||
	    !strcasecmp(key, "aws_access_key_id"))
		return w->access_key;
	if (!strcasecmp(key, "secret_key") ||
	    !strcasecmp(key, "aws_secret_access_key"))
		return w->secret;
	return NULL;
}

/* Other lines are passed over, so a profile of Amazon's tools will do.  No line
 * is quoted in an error. */
static int read_keys(struct wish *w, const char *file)
{
	struct err *err = &w->cli->err;
	char *line, *value, *to;
	struct textfile f;
	int rv = textfile_open(&f, file, KEYS_FILE_MAX, err);

	if (rv)
		return rv;
	while (!rv && (line = textfile_line(&f))) {
		value = strchr(line, '=');
		if (!value)
			continue;
		*value = '\0';
		to = place_of_key(w, textfile_trim(line));
		value = textfile_unquote(value + 1);
		if (to && to[0])
			rv = err_set(err, -EINVAL,
				     "%s:%u: one pair of keys is taken, and "
				     "here is a second",
				     file, f.line);
		else if (to && strlen(value) > USER_KEY_MAX)
			rv = err_set(err, -EINVAL,
				     "%s:%u: a key has %d characters at most",
				     file, f.line, USER_KEY_MAX);
		else if (to)
			memcpy(to, value, strlen(value) + 1);
	}
	textfile_close(&f);
	if (!rv && (!w->access_key[0] || strlen(w->secret) < SECRET_MIN))
		rv = err_set(err, -EINVAL,
			     "%s: it needs a line access_key=..., and a line "
			     "secret_key=... with %d characters or more",
			     file, SECRET_MIN);
	return rv;
}

static int give_keys(struct wish *w, const char *name)
{
	const char *file = cli_flag_value(w->cli, 'k');
	uint8_t purpose[SECRET_KEY_LEN];
	size_t len;

	if (file && read_keys(w, file))
		return -EINVAL;
	if (!file) {
		random_word(w->access_key, NEW_KEY_LEN);
		random_word(w->secret, NEW_SECRET_LEN);
		w->secret_is_new = true;
	}
	len = strlen(w->secret);
	secret_derive(w->cli->key, USER_SEAL_PURPOSE, purpose);
	secret_seal(purpose, name, w->secret, len, w->sealed);
	secret_wipe(purpose, sizeof(purpose));
	w->user.access_key = text_str(w->access_key);
	w->user.sealed = (schema_bytes){ w->sealed, len + SECRET_OVERHEAD };
	w->given |= USER_GIVEN_KEYS;
	return 0;
}

/* ---- the command ---- */

static const struct verb {
	const char *word;
	enum user_deed deed;
	bool options, keys; /* it takes the four options; it gives keys */
} verbs[] = {
	{ "add", USER_ADD, true, true },
	{ "set", USER_CHANGE, true, false },
	{ "rotate", USER_CHANGE, false, true },
	{ "remove", USER_REMOVE, false, false },
};

static int set_user(struct wish *w, const struct verb *verb, const char *name)
{
	struct cli *cli = w->cli;
	const char *fault;

	w->user.name = text_str(name);
	if (take_options(w))
		return CLI_USAGE;
	if (w->given && !verb->options)
		return cli_misuse(cli, "--uid, --gid, --groups and --rights "
				       "are for add and set");
	if (cli_flag(cli, 'k') && !verb->keys)
		return cli_misuse(cli, "--keys is for add and rotate");
	if (!w->given && verb->options && !verb->keys)
		return cli_misuse(cli, "set needs --uid, --gid, --groups or "
				       "--rights");
	fault = user_fault(&w->user, w->given);
	if (fault)
		return cli_misuse(cli, "%s", fault);
	if (verb->deed == USER_ADD)
		follow_account(w, name);
	if (cli_connect(cli) || cli_need_key(cli) ||
	    (verb->keys && give_keys(w, name)) ||
	    cli_call(cli, client_set_user(verb->deed, w->given, &w->user),
		     verb->deed == USER_REMOVE ? on_removed : on_set, w))
		return cli_failed(cli);
	return CLI_DONE;
}

int cmd_user(struct cli *cli, int argc, char **argv)
{
	struct wish w = { .cli = cli };
	int status;

	if (argc == 0 || strcmp(argv[0], "list") == 0) {
		if (argc > 1 || cli_flag(cli, 'u') || cli_flag(cli, 'g') ||
		    cli_flag(cli, 'G') || cli_flag(cli, 'r') ||
		    cli_flag(cli, 'k'))
			return cli_misuse(cli, "list shows all users, and "
					       "changes none");
		if (cli_connect(cli) || cli_need_key(cli) ||
		    cli_call(cli, client_users(0), on_users, cli))
			return cli_failed(cli);
		return cli_end_items(cli, CLI_DONE);
	}
	for (size_t i = 0; i < ARRAY_SIZE(verbs); i++) {
		if (strcmp(argv[0], verbs[i].word) != 0)
			continue;
		if (argc < 2)
			return cli_misuse(cli, "%s needs a NAME", argv[0]);
		status = set_user(&w, &verbs[i], argv[1]);
		secret_wipe(&w, sizeof(w));
		return status;
	}
	return cli_misuse(cli, "list, add, set, rotate or remove, not \"%s\"",
			  TEXT_PATH(argv[0]));
}
