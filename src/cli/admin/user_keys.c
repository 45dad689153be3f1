/* Implements user_keys.h. */

#include "cli/admin/user_keys.h"

#include <errno.h>
#include <string.h>
#include <strings.h>

#include "runtime/textfile.h"

enum { SECRET_MIN = 8, KEYS_FILE_MAX = 4096 };

/* Returns the buffer for the value of `key`, or NULL.  The names in an AWS
 * credentials file are accepted too. */
static char *buffer_for_key(struct user_keys *keys, const char *key)
{
	if (!strcasecmp(key, "access_key") ||
	    !strcasecmp(key, "aws_access_key_id"))
		return keys->access_key;
	if (!strcasecmp(key, "secret_key") ||
	    !strcasecmp(key, "aws_secret_access_key"))
		return keys->secret;
	return NULL;
}

int user_keys_read(struct cli *cli, struct user_keys *keys, const char *file)
{
	struct err *err = &cli->err;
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
		to = buffer_for_key(keys, textfile_trim(line));
		if (to && textfile_has_comment(value + 1))
			cli_warn(cli, "%s:%u: " TEXTFILE_COMMENT_OR_QUOTE, file,
				 f.line);
		value = textfile_unquote(value + 1);
		if (to && to[0])
			rv = err_set(err, -EINVAL,
				     "%s:%u: found a second key; the file must "
				     "contain only one pair of keys",
				     file, f.line);
		else if (to && strlen(value) > USER_KEY_MAX)
			rv = err_set(
				err, -EINVAL,
				"%s:%u: a key can have at most %d characters",
				file, f.line, USER_KEY_MAX);
		else if (to)
			memcpy(to, value, strlen(value) + 1);
	}
	textfile_close(&f);
	if (!rv && (!keys->access_key[0] || strlen(keys->secret) < SECRET_MIN))
		rv = err_set(err, -EINVAL,
			     "%s: expected a line access_key=... and a line "
			     "secret_key=... with a secret of at least %d "
			     "characters",
			     file, SECRET_MIN);
	return rv;
}
