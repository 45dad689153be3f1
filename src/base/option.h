/*
 * Mount options: which of them are secrets.
 *
 * A secret is sealed where it is given (runtime/secrets/secret.h), and from
 * then on no log, listing, error or journal shows it.
 */

#pragma once

#include <stddef.h>

/* Judged by the name, so that a key nobody has thought of is sealed too:
 * anything that speaks of a key, secret, token, password or credential, except
 * what names a file. */
bool option_is_secret(const char *key, size_t len);

/* Whether `text` is a URI with a password, or with a signature or token in its
 * query.  URIs and options that are no secrets are shown and journalled, so
 * such a one is refused, by a sentence that ends like this and does not repeat
 * it. */
bool option_uri_has_secret(const char *text, size_t len);
#define OPTION_URI_HAS_SECRET                                                 \
	"contains a password or token, which other users could see; pass it " \
	"as a separate option (see STORAGES in acached(1))"

/* Whether the option names a proxy, and its value includes a user or a
 * password. It is refused in the same way. */
bool option_proxy_has_login(const char *key, size_t key_len, const char *value,
			    size_t len);
#define OPTION_PROXY_HAS_LOGIN                                             \
	"contains credentials, which other users could see; pass them in " \
	"options such as s3.proxy-user and s3.proxy-password, or use the " \
	"value environment"

/* Whether the option names a file or a directory, judged by its name, that is
 * the same for all.  Those of "aws." are not: each role finds a relative one
 * from its own working directory. */
bool option_is_path(const char *key, size_t len);

/* For an unknown flag, with or without "=VALUE".  If the AWS CLI or rclone has
 * it, returns "; " and how to say the same to acached.  Otherwise returns "".
 */
const char *option_hint_for_flag(const char *word);
