/* Implements hub_token.h.  No message quotes a file or HF_PROFILE, in which a
 * user may have put a token by mistake. */

#include "cli/fs/hub_token.h"

#include <errno.h>
#include <fnmatch.h>
#include <pwd.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "runtime/config/textfile.h"

#define WITHOUT_TOKEN "mounting without a token: "

enum { MAX_TOKEN_FILE = 16 << 10, MAX_STORED_FILE = 1 << 20 };

/* Returns the file that `hf auth login` writes.  The caller frees the path. */
static char *hub_token_path(void)
{
	static const char *const places[][2] = {
		{ "XDG_CACHE_HOME", "/huggingface/token" },
		{ "HF_HOME", "/token" },
		{ "HF_TOKEN_PATH", "" },
	};
	const char *start = "~/.cache", *rest = places[0][1];
	const char *home = getenv("HOME");
	const struct passwd *user = home ? NULL : getpwuid(geteuid());

	for (size_t i = 0; i < ARRAY_SIZE(places); i++) {
		const char *value = getenv(places[i][0]);

		if (value && value[0]) {
			start = value;
			rest = places[i][1];
		}
	}
	if (user)
		home = user->pw_dir;
	if (home && start[0] == '~' && (!start[1] || start[1] == '/'))
		return mem_printf("%s%s%s", home, start + 1, rest);
	return mem_printf("%s%s", start, rest);
}

static bool hub_token_open(struct cli *cli, struct textfile *f,
			   const char *path, size_t max, bool is_required)
{
	struct err err;
	const int rv = textfile_open(f, path, max, &err);

	if (rv && (is_required || (rv != -ENOENT && rv != -ENOTDIR)))
		cli_warn(cli, WITHOUT_TOKEN "%s%s",
			 is_required ? "HF_PROFILE is set, but " : "", err.msg);
	return !rv;
}

/* Searches an INI file for hf_token in the section `header`.  The result points
 * into `f`.  It is NULL unless there is exactly one. */
static const char *hub_token_in_section(struct textfile *f, const char *header)
{
	const char *token = NULL;
	bool is_inside = false;
	unsigned found = 0;

	for (char *line; (line = textfile_line(f));) {
		char *value = textfile_trim(line);
		char *key = *value == '[' ? NULL : strsep(&value, "=:");

		if (!key) {
			is_inside = strcmp(value, header) == 0;
		} else if (is_inside && value &&
			   strcasecmp(textfile_trim(key), "hf_token") == 0) {
			token = textfile_trim(value);
			found++;
		}
	}
	return found == 1 && *token ? token : NULL;
}

/* A profile is a browser login, which `hf auth login` stores beside the token
 * file.  No other token stands in for it, since that may be another account's.
 */
static char *hub_token_of_profile(struct cli *cli, const char *profile)
{
	char *beside = hub_token_path();
	const char *slash = strrchr(beside, '/');
	char *path = mem_printf("%.*sstored_tokens",
				slash ? (int)(slash + 1 - beside) : 0, beside);
	char *header = mem_printf("[oauth-%s]", profile), *token = NULL;
	struct textfile f = { 0 };

	if (hub_token_open(cli, &f, path, MAX_STORED_FILE, true)) {
		const char *found = hub_token_in_section(&f, header);

		if (found)
			token = mem_str(found);
		else
			cli_warn(cli,
				 WITHOUT_TOKEN
				 "HF_PROFILE does not select a token in %s; "
				 "set it to NAME if `hf auth list` shows "
				 "oauth-NAME, or unset it",
				 path);
	}
	textfile_close(&f);
	free(header);
	free(path);
	free(beside);
	return token;
}

static char *hub_token_of_login(struct cli *cli)
{
	char *path = hub_token_path(), *token = NULL;
	struct textfile f = { 0 };

	if (hub_token_open(cli, &f, path, MAX_TOKEN_FILE, false))
		token = textfile_trimmed(f.text);
	textfile_close(&f);
	free(path);
	return token;
}

char *hub_token_find(struct cli *cli)
{
	static const char *const variables[] = { "HF_TOKEN",
						 "HUGGING_FACE_HUB_TOKEN" };
	const char *off = getenv("HF_HUB_DISABLE_IMPLICIT_TOKEN");
	const char *profile = getenv("HF_PROFILE");

	if (off &&
	    fnmatch("@(1|on|yes|true)", off, FNM_EXTMATCH | FNM_CASEFOLD) == 0)
		return NULL;
	if (profile && *profile)
		return hub_token_of_profile(cli, profile);
	for (size_t i = 0; i < ARRAY_SIZE(variables); i++) {
		const char *value = getenv(variables[i]);
		char *token = textfile_trimmed(value ? value : "");

		if (*token)
			return token;
		free(token);
	}
	return hub_token_of_login(cli);
}
