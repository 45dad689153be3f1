/* Implements meeting_point.h. */
#include "cli/run/meeting/meeting_point.h"

#include <errno.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "cli/run/meeting/launcher.h"
#include "cli/run/meeting/meeting_link.h"
#include "cli/run/meeting/secret_text.h"
#include "runtime/config/textfile.h"
#include "runtime/secrets/crypto.h"

#define SECRET_ADVICE                                                     \
	"make one with `openssl rand -hex 32`, and give the same to all " \
	"nodes, in " POINT_SECRET_VARIABLE " or with --meet-secret-file"
#define CUT_WARNING                                                          \
	"the text from # or ; on is a comment, and not part of the secret; " \
	"put the secret in quotes to show where it ends"

enum { SECRET_FILE_MAX = 64 << 10, HEX_128_BITS = 32, BASE64_128_BITS = 22 };

#define BLANKS " \t\r\n"
#define UPPER  "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
#define LOWER  "abcdefghijklmnopqrstuvwxyz"
#define HEX    "0123456789abcdefABCDEF"
#define BASE64 UPPER LOWER HEX "+/-_="

static bool point_has_128_bits(const char *s)
{
	const bool is_base64 = strpbrk(s, UPPER) && strpbrk(s, LOWER) &&
			       s[strspn(s, HEX)] && !s[strspn(s, BASE64)];

	return strlen(s) >= (is_base64 ? BASE64_128_BITS : HEX_128_BITS);
}

/* Tools wrap long secrets into lines. */
static const char *point_bare_secret(char *value)
{
	char *text = textfile_unquote(value);
	size_t len = 0;

	for (const char *at = text; *at; at++)
		if (!strchr(BLANKS, *at))
			text[len++] = *at;
	text[len] = '\0';
	return text;
}

static int point_take_secret(struct meeting_point *p, char *value,
			     struct err *err)
{
	static const uint8_t salt[SECRET_KEY_LEN];
	const char *secret = point_bare_secret(value);

	if (!point_has_128_bits(secret))
		return err_set(
			err, -EINVAL,
			"the secret has fewer than 128 bits; " SECRET_ADVICE);
	secret_mac(salt, secret, strlen(secret), p->secret);
	return 0;
}

/* Unless the secret is quoted, or is hex or base64, a comment on its line may
 * be the rest of a passphrase. */
static int point_take_file(struct meeting_point *p, char *text,
			   const struct launcher_options *o, struct err *err)
{
	struct secret_text s;
	struct err why;
	int rv = secret_text_find(&s, text, true, err);

	if (rv)
		return err_wrap(err, rv, "%s", o->secret_file);
	if (s.has_cut && o->warn && !strchr("\"'", *s.value) &&
	    (s.value[strspn(s.value, BASE64 "\r\n")] ||
	     !point_has_128_bits(s.value))) {
		err_set(&why, -EINVAL, "%s: line %u: " CUT_WARNING,
			o->secret_file, s.line);
		o->warn(o->owner, why.msg);
	}
	rv = point_take_secret(p, s.value, err);
	return rv ? err_wrap(err, rv, "%s: line %u", o->secret_file, s.line)
		  : 0;
}

/* --meet-secret is an abbreviation, and invites the secret as its value. */
static bool point_name_seems_secret(const char *name)
{
	return point_has_128_bits(name) &&
	       (!strpbrk(name, "/.") || name[strlen(name) - 1] == '=');
}

/* A public file causes only a warning, since Kubernetes mounts Secrets so. */
static int point_read_secret(struct meeting_point *p,
			     const struct launcher_options *o, struct err *err)
{
	struct textfile f = { 0 };
	struct err why;
	struct stat st;
	int rv = textfile_open(&f, o->secret_file, SECRET_FILE_MAX, &why);

	if (rv == -ENOENT && point_name_seems_secret(o->secret_file))
		rv = err_set(err, -EINVAL,
			     "--meet-secret-file: there is no such file; give "
			     "the name of a file, not the secret itself");
	else if (rv)
		rv = err_set(err, -EINVAL,
			     "cannot read the secret: %s; " SECRET_ADVICE,
			     why.msg);
	else
		rv = point_take_file(p, f.text, o, err);
	textfile_close(&f);
	if (!rv && o->warn && stat(o->secret_file, &st) == 0 &&
	    S_ISREG(st.st_mode) && (st.st_mode & S_IROTH)) {
		err_set(&why, -EACCES,
			"%s: other users may read this secret; run chmod 600 "
			"on it",
			o->secret_file);
		o->warn(o->owner, why.msg);
	}
	return rv;
}

static int point_load_secret(struct meeting_point *p,
			     const struct launcher_options *o, struct err *err)
{
	const char *value = getenv(POINT_SECRET_VARIABLE);
	struct secret_text s;
	char *copy;
	int rv;

	if (o->secret_file)
		return point_read_secret(p, o, err);
	if (!value || !*value)
		return err_set(err, -EINVAL,
			       "--meet needs a secret; " SECRET_ADVICE);
	copy = mem_str(value);
	rv = secret_text_find(&s, copy, false, err);
	if (!rv)
		rv = point_take_secret(p, s.value, err);
	secret_wipe(copy, strlen(value));
	free(copy);
	return rv ? err_wrap(err, rv, POINT_SECRET_VARIABLE) : 0;
}

int point_load(struct meeting_point *p, const struct launcher_options *o,
	       const char *first_host, struct err *err)
{
	const char *why = "is not HOST or HOST:PORT";
	struct address a;
	int rv;

	if (address_parse(&a, o->meet, &why) || !a.port)
		return err_set(err, -EINVAL, "--meet: \"%s\" %s", o->meet, why);
	p->port = a.port == ADDRESS_NO_PORT ? POINT_DEFAULT_PORT : a.port;
	snprintf(p->hosts, sizeof(p->hosts), "%s",
		 strcmp(a.host, "auto") ? a.host : first_host);
	if (!*p->hosts)
		return err_set(
			err, -EINVAL,
			"--meet auto: the launcher does not give the "
			"address of rank 0; name that host with --meet HOST");
	rv = crypto_check(CRYPTO_SECRETS, err);
	return rv ? rv : point_load_secret(p, o, err);
}

int point_reserve(int port, char text[POINT_TEXT_SIZE], struct err *err)
{
	struct address bound;
	char ips[512];
	const int fd = link_bind(port, &bound, err);

	if (fd < 0)
		return fd;
	link_own_addresses(ips, sizeof(ips));
	snprintf(text, POINT_TEXT_SIZE, "%d %s", bound.port, ips);
	return fd;
}

bool point_move(struct meeting_point *p, const char *text, const char *known_ip)
{
	char ips[512];

	if (sscanf(text, "%d %511s", &p->port, ips) != 2)
		return false;
	p->has_moved = true;
	snprintf(p->hosts, sizeof(p->hosts), "%s%s%s", known_ip ? known_ip : "",
		 known_ip ? "," : "", ips);
	return true;
}

const char *point_resolve(const struct meeting_point *p, char *ips, size_t size)
{
	struct resolver_answer found = { 0 };
	const char *hosts = p->hosts;
	char *host;

	ips[0] = '\0';
	while ((host = address_list_next(&hosts))) {
		resolver_query(host, &found);
		for (unsigned i = 0; i < found.n; i++)
			link_list_address(ips, size, &found.at[i]);
		free(host);
	}
	return *ips ? NULL : gai_strerror(found.failure);
}
