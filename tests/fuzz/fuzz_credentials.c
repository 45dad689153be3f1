/*
 * Fuzzes the readers of files that hold secrets: AWS profiles, option files,
 * tokens, stored credentials, and the keys of users and of the cluster.  Each
 * reader gets every input.
 */

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/option.h"
#include "cli/admin/user_keys.h"
#include "cli/fs/mount_options.h"
#include "cli/run/meeting/secret_text.h"
#include "fuzz/fuzz.h"
#include "fuzz/scratch.h"
#include "runtime/report/log.h"
#include "security/keyring.h"
#include "security/login.h"
#include "ufs/azure/azure_account.h"
#include "ufs/azure/azure_cli.h"
#include "ufs/http/login_command.h"
#include "ufs/s3/s3_process.h"
#include "ufs/s3/s3_profile.h"

static void try_profile(char *path)
{
	char name[] = "default";
	const struct s3_profile_place at = {
		path, path, name, true, true, true
	};
	struct s3_profile profile;
	struct err err;

	if (s3_profile_load(&profile, &at, &err))
		return;
	assert(!profile.secret_key || profile.secret_key[0]);
	s3_profile_close(&profile);
}

/* As the line of a credential_process, and as its output.  Nothing is run. */
static void try_process(const uint8_t *data, size_t size)
{
	char *text = mem_strn((const char *)data, size);
	struct s3_keys keys;
	struct err err;

	free(login_command_split(text));
	if (!s3_process_parse(&keys, text, &err))
		assert(keys.access_key[0] && keys.secret_key[0]);
	s3_keys_close(&keys);
	free(text);
}

/* As a connection string, and as the output of az. */
static void try_azure(const uint8_t *data, size_t size)
{
	char *text = mem_strn((const char *)data, size);
	struct azure_account account;
	struct text token = { 0 };
	struct err err;
	time_t expires;

	if (!azure_account_parse(&account, text, &err))
		assert(account.name || account.endpoint);
	if (!azure_cli_parse(text, &token, &expires, &err))
		assert(token.len);
	azure_account_close(&account);
	text_close(&token);
	free(text);
}

static void try_options(struct cli *cli, const char *path)
{
	struct mount_options o = { 0 };

	if (!mount_options_read(cli, &o, path))
		for (size_t i = 0; i < o.n; i++)
			assert(!option_is_secret(o.at[i].key.ptr,
						 o.at[i].key.len) ||
			       (o.at[i].sealed.len && !o.at[i].value.len));
	mount_options_free(&o);
	places_close(&cli->places);
}

static void try_user_keys(struct cli *cli, const char *path)
{
	struct user_keys keys = { 0 };

	if (!user_keys_read(cli, &keys, path))
		assert(keys.access_key[0] && keys.secret[0]);
}

static void try_key_ring(const char *path)
{
	struct keyring ring;
	struct err err;

	if (!keyring_load(&ring, path, &err))
		assert(ring.n >= 1 && ring.n <= SECRET_KEYS_MAX);
}

/* The input is the role's stored credential, and may be its token file too. */
static void try_login(const char *token_file)
{
	const struct login_options o = { .use = LOGIN_FOR_WORKER,
					 .given.token_file = token_file,
					 .dir = scratch_dir() };
	struct login *login;
	struct err err;

	if (login_open(&login, &o, NULL, &err))
		assert(err.msg[0]);
	else
		assert(login->credential && login->masters);
	login_free(login);
}

static void try_meeting_secret(const uint8_t *data, size_t size)
{
	char *text = mem_strn(size ? (const char *)data : "", size);
	struct secret_text s;
	struct err err;

	if (!secret_text_find(&s, text, true, &err))
		assert(s.line && strlen(s.value) <= size);
	free(text);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static const struct cli_command command = { .name = "mount" };
	static struct login login = { .key = login.key_bytes };
	static FILE *discard;
	char *path = mem_str(scratch_write("credential", data, size));
	struct cli cli = { .group = "fs",
			   .command = &command,
			   .login = &login,
			   .has_key = true };
	uint8_t key[SECRET_KEY_LEN];
	struct err err;

	if (!discard)
		discard = fopen("/dev/null", "we");
	cli.out = cli.errors = discard;
	log_set_level(LOG_LEVEL_NONE);
	try_profile(path);
	try_process(data, size);
	try_azure(data, size);
	try_meeting_secret(data, size);
	try_options(&cli, path);
	try_user_keys(&cli, path);
	try_key_ring(path);
	try_login(path);
	try_login("/nonexistent/token");
	if (secret_key_load(key, path, false, &err))
		assert(err.msg[0]);
	free(path);
	return 0;
}

void fuzz_seeds(fuzz_seed_fn give)
{
	GIVE_TEXT(give, "profile",
		  "[default]\naws_access_key_id = A ; c\n"
		  "aws_secret_access_key = 0123456789abcdef # c\nservices: s\n"
		  "[services \"s\"]\ns3 =\n  endpoint_url = 'http://h'\n");
	GIVE_TEXT(give, "options",
		  "\xef\xbb\xbf# c\r\naws.secretKey=abc  # c\r\numask = 022\r\n"
		  "\"x.file\"='a'\r\nendpoint=http://u:1/?a=b\r\n");
	GIVE_TEXT(give, "meeting",
		  "A='b' # c\n\"ACACHED_MEET_SECRET=d\"\nACACHED_MEET_SECRET = "
		  "'e'\n");
	GIVE_TEXT(give, "command", "[default]\ncredential_process=a\\ '\n b'");
	GIVE_TEXT(give, "output",
		  "{\"Version\":1,\"AccessKeyId\":\"a\",\"SecretAccessKey\":"
		  "\"b\"}");
	GIVE_TEXT(give, "connection", "BlobEndpoint=h/a;AccountKey=k=");
	GIVE_TEXT(give, "az",
		  "{\"accessToken\":\"t\",\"expiresOn\":\"1-1-1 1:1:1\"}");
	GIVE_TEXT(give, "stored", "acached-credential 1f a:1,b:2\n\x90");
	GIVE_TEXT(give, "cluster-key",
		  "0123456789abcdef0123456789ABCDEF"
		  "0123456789abcdef0123456789abcdef\n");
}
