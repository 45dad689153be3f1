/* Implements user_keys.h. */

#include "cli/admin/user_keys.h"

#include <errno.h>
#include <string.h>

#include "runtime/config/textfile.h"

enum { SECRET_MIN = 8 };

int user_keys_read(struct cli *cli, struct user_keys *keys, const char *file)
{
	struct err *err = &cli->err;
	int rv = login_read_user_keys(keys, file, err);

	if (keys->comment_line)
		cli_warn(cli, "%s:%u: " TEXTFILE_COMMENT_OR_QUOTE, file,
			 keys->comment_line);
	if (!rv && (!keys->access_key[0] || strlen(keys->secret) < SECRET_MIN))
		rv = err_set(err, -EINVAL,
			     "%s: expected a line access_key=... and a line "
			     "secret_key=... with a secret of at least %d "
			     "characters",
			     file, SECRET_MIN);
	return rv;
}
