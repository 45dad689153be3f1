/*
 * Implements login.h.
 *
 * A stored credential is one line of text, "acached-credential FINGERPRINT
 * MASTERS", followed by the bytes of credential_export().  The fingerprint ties
 * it to a token or a user's keys, so that another secret replaces it.
 */
#include "security/login.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/mem.h"
#include "runtime/config/once.h"
#include "runtime/config/textfile.h"
#include "runtime/network/this_host.h"
#include "runtime/secrets/core_dump.h"
#include "runtime/system/io.h"
#include "security/token.h"
#include "wire/tokens.h"

#define LOG_MODULE "client"
#include "runtime/report/log.h"

#define POINT_SHOWN_MIN 16 /* bytes of a mountpoint's path in its name */

#define STORED_NAME   "credential"
#define STORED_MAGIC  "acached-credential "
#define STORED_MAX    (64 << 20)
#define TEXT_FILE_MAX 65536

/* ---- choosing the secret ---- */

enum login_place { PLACE_NONE, PLACE_CONFIG, PLACE_ENVIRONMENT, PLACE_GIVEN };

struct login_choice {
	enum login_kind kind;
	enum login_place place;
	const char *file;          /* holds the secret; or NULL, and then: */
	const char *text, *secret; /* the token, or the user's two keys */
};

static const char *nonempty(const char *s)
{
	return s && s[0] ? s : NULL;
}

/* Of two choices from one place, the earlier one stays. */
static void login_consider(struct login_choice *best, struct login_choice c)
{
	if ((c.file || c.text || c.secret) && c.place > best->place)
		*best = c;
}

static void login_consider_key(struct login_choice *best, enum login_kind kind,
			       const struct config_source *key)
{
	const bool is_set = strcmp(key->where, "--set") == 0;
	const bool is_variable = strncmp(key->where, "ACACHED_", 8) == 0;

	login_consider(best, (struct login_choice){
				     .kind = kind,
				     .place = is_set        ? PLACE_GIVEN
					      : is_variable ? PLACE_ENVIRONMENT
							    : PLACE_CONFIG,
				     .file = nonempty(key->text),
			     });
}

static void login_consider_text(struct login_choice *best, enum login_kind kind,
				enum login_place place, const char *text,
				const char *secret)
{
	login_consider(best,
		       (struct login_choice){ kind, place, NULL, nonempty(text),
					      nonempty(secret) });
}

static struct login_choice login_choose(const struct login_options *o)
{
	const struct config_source *keys =
		o->config ? o->config->sources : NULL;
	const struct login_choice cluster_key = { .kind = LOGIN_CLUSTER_KEY };
	struct login_choice best = cluster_key;

	if (o->use == LOGIN_FOR_ADMIN)
		return best;
	login_consider_text(&best, LOGIN_TOKEN, PLACE_GIVEN, o->given.token,
			    NULL);
	login_consider(&best, (struct login_choice){
				      .kind = LOGIN_TOKEN,
				      .place = PLACE_GIVEN,
				      .file = nonempty(o->given.token_file) });
	login_consider_text(&best, LOGIN_TOKEN, PLACE_ENVIRONMENT,
			    getenv(LOGIN_TOKEN_ENV), NULL);
	if (keys)
		login_consider_key(&best, LOGIN_TOKEN,
				   &keys[CONFIG_AT_cluster_token_file]);
	if (o->use != LOGIN_FOR_WORKER) {
		login_consider_text(&best, LOGIN_USER, PLACE_GIVEN,
				    o->given.access_key, o->given.secret_key);
		login_consider_text(&best, LOGIN_USER, PLACE_ENVIRONMENT,
				    getenv(LOGIN_ACCESS_KEY_ENV),
				    getenv(LOGIN_SECRET_KEY_ENV));
	}
	if (keys && o->use != LOGIN_FOR_WORKER)
		login_consider_key(&best, LOGIN_USER,
				   &keys[CONFIG_AT_cluster_user_key_file]);
	if (keys)
		login_consider_key(&best, LOGIN_CLUSTER_KEY,
				   &keys[CONFIG_AT_cluster_key_file]);
	if (o->use == LOGIN_FOR_PROGRAM && best.place == PLACE_CONFIG &&
	    o->key_file && access(o->key_file, R_OK) == 0)
		return cluster_key;
	return best;
}

/* ---- the stored credential ---- */

struct stored {
	char *bytes; /* the whole file, or NULL */
	size_t len;
	uint64_t fingerprint;
	const char *masters, *body;
};

static void stored_close(struct stored *s)
{
	if (s->bytes)
		secret_wipe(s->bytes, s->len);
	free(s->bytes);
	*s = (struct stored){ 0 };
}

static bool stored_parse(struct stored *s)
{
	char *end = strchr(s->bytes, '\n'), *at;

	if (!end || strncmp(s->bytes, STORED_MAGIC, strlen(STORED_MAGIC)) != 0)
		return false;
	*end = '\0';
	s->fingerprint = strtoull(s->bytes + strlen(STORED_MAGIC), &at, 16);
	s->masters = at + 1;
	s->body = end + 1;
	return *at == ' ';
}

/* A file that cannot be read counts as missing. */
static void stored_read(struct stored *s, const char *file)
{
	const int fd = file ? open(file, O_RDONLY | O_CLOEXEC) : -1;
	struct stat st;

	*s = (struct stored){ 0 };
	if (fd < 0)
		return;
	if (fstat(fd, &st) == 0 && st.st_size < STORED_MAX) {
		s->len = (size_t)st.st_size;
		s->bytes = mem_alloc(s->len + 1);
		if (io_read_at(fd, s->bytes, s->len, 0) != (ssize_t)s->len ||
		    !stored_parse(s))
			stored_close(s);
	}
	close(fd);
}

static int stored_import(const struct stored *s, const struct login *l,
			 struct err *err)
{
	const size_t len = s->len - (size_t)(s->body - s->bytes);
	const int rv = credential_import(l->credential, s->body, len, err);

	return rv ? err_wrap(err, rv, "%s", l->file) : 0;
}

int login_store(const struct login *l, struct err *err)
{
	char *head = mem_printf(STORED_MAGIC "%016" PRIx64 " %s\n",
				l->fingerprint, l->masters ? l->masters : "");
	char *fresh = mem_printf("%s.new", l->file);
	const size_t head_len = strlen(head);
	size_t len;
	void *body = credential_export(l->credential, &len);
	char *all = mem_alloc(head_len + len);
	int rv;

	memcpy(mempcpy(all, head, head_len), body, len);
	rv = io_make_file(AT_FDCWD, fresh, all, head_len + len);
	if (!rv)
		rv = io_rename(fresh, l->file, true);
	secret_wipe(all, head_len + len);
	secret_wipe(body, len);
	free(all);
	free(body);
	free(fresh);
	free(head);
	return rv ? err_set(err, rv, "%s: %s", l->file, err_text(rv)) : 0;
}

/* ---- the kinds of secrets ---- */

static int login_by_cluster_key(struct login *l, const struct login_options *o,
				struct err *err)
{
	const struct config *c = o->config;
	const char *file = once_path(o->key_file);
	struct keyring ring;
	int rv = 0;

	if (!file)
		return err_set(
			err, -ENOKEY,
			"the cluster key is required: set cluster.key-file, or "
			"select the cluster's state directory (--state)%s",
			o->use == LOGIN_FOR_ADMIN
				? ""
				: "; or set " LOGIN_TOKEN_ENV
				  ", or " LOGIN_ACCESS_KEY_ENV
				  " and " LOGIN_SECRET_KEY_ENV);
	/* An existing file is read only once, since it may be a pipe. */
	if (o->create_key && access(file, F_OK) < 0)
		rv = secret_key_load(l->key_bytes, file, true, err);
	if (!rv)
		rv = credential_from_key_file(
			&l->credential, file,
			c ? c->cluster_ca_cert_file : NULL,
			c ? c->cluster_ca_key_file : NULL, err);
	if (rv)
		return rv;
	credential_keys(l->credential, &ring);
	memcpy(l->key_bytes, keyring_oldest(&ring), sizeof(l->key_bytes));
	keyring_wipe(&ring);
	l->key = l->key_bytes;
	l->source = mem_printf("the cluster key in %s", o->key_file);
	return 0;
}

/* Wipes `psk`. */
static void login_use_psk(struct login *l, const char *name,
			  uint8_t psk[SECRET_KEY_LEN])
{
	uint8_t derived[SECRET_KEY_LEN];

	l->psk = credential_from_psk(name, psk);
	l->credential = credential_new();
	secret_derive(psk, "stored credential", derived);
	memcpy(&l->fingerprint, derived, sizeof(l->fingerprint));
	secret_wipe(psk, SECRET_KEY_LEN);
}

static int login_read_token(struct join_token *t, const char *file,
			    struct err *err)
{
	const char *slash = strrchr(file, '/');
	const char *name = slash ? slash + 1 : file;
	struct textfile f = { 0 };
	int rv = textfile_open(&f, once_path(file), TEXT_FILE_MAX, err);

	if (rv &&
	    strncmp(name, JOIN_TOKEN_PREFIX, strlen(JOIN_TOKEN_PREFIX)) == 0)
		return err_set(err, -EINVAL,
			       "a token was given in place of a token file; "
			       "write it to a file, or set " LOGIN_TOKEN_ENV);
	if (rv)
		return err_wrap(err, rv, "cannot read the token file");
	rv = join_token_parse(t, f.text, f.len, err);
	textfile_close(&f);
	return rv ? err_wrap(err, rv, "%s", file) : 0;
}

static const char *login_place_name(const struct login_choice *c,
				    const char *variable)
{
	if (c->file)
		return c->file;
	return c->place == PLACE_GIVEN ? "the options" : variable;
}

static int login_by_token(struct login *l, const struct login_choice *c,
			  struct err *err)
{
	const char *place = login_place_name(c, LOGIN_TOKEN_ENV);
	char name[CREDENTIAL_PSK_NAME_MAX];
	uint8_t psk[SECRET_KEY_LEN];
	struct join_token t;
	int rv = c->file ? login_read_token(&t, c->file, err)
			 : join_token_parse(&t, c->text, strlen(c->text), err);

	if (rv)
		return c->file ? rv : err_wrap(err, rv, "%s", place);
	join_token_psk(&t, name, psk);
	login_use_psk(l, name, psk);
	l->masters = mem_str(t.masters);
	memcpy(l->cluster, t.cluster, sizeof(l->cluster));
	l->source = mem_printf("the token in %s", place);
	l->token_file = c->file ? mem_str(c->file) : NULL;
	secret_wipe(&t, sizeof(t));
	return 0;
}

static char *user_keys_field(struct user_keys *keys, const char *name)
{
	if (strncmp(name, "export ", strlen("export ")) == 0)
		name += strlen("export ");
	if (!strcasecmp(name, "access_key") ||
	    !strcasecmp(name, "aws_access_key_id"))
		return keys->access_key;
	if (!strcasecmp(name, "secret_key") ||
	    !strcasecmp(name, "aws_secret_access_key"))
		return keys->secret;
	return NULL;
}

/* Errors never quote a line, since it may hold a secret. */
int login_read_user_keys(struct user_keys *out, const char *file,
			 struct err *err)
{
	char *line, *value, *to;
	struct textfile f = { 0 };
	int rv = textfile_open(&f, once_path(file), TEXT_FILE_MAX, err);

	*out = (struct user_keys){ 0 };
	while (!rv && (line = textfile_line(&f))) {
		value = strchr(line, '=');
		if (!value)
			continue;
		*value = '\0';
		to = user_keys_field(out, textfile_trim(line));
		if (to && textfile_has_comment(value + 1))
			out->comment_line = f.line;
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
	return rv;
}

static int login_get_user_keys(struct user_keys *keys,
			       const struct login_choice *c, struct err *err)
{
	int rv;

	if (c->file) {
		rv = login_read_user_keys(keys, c->file, err);
		if (!rv && keys->comment_line)
			return err_set(err, -EINVAL,
				       "%s:%u: " TEXTFILE_COMMENT_OR_QUOTE,
				       c->file, keys->comment_line);
		if (rv || (keys->access_key[0] && keys->secret[0]))
			return rv;
		return err_set(err, -EINVAL,
			       "%s: expected a line access_key=... and a line "
			       "secret_key=...",
			       c->file);
	}
	if (!c->text || !c->secret)
		return err_set(err, -EINVAL, "a user needs both %s",
			       c->place == PLACE_GIVEN
				       ? "an access key and a secret key"
				       : LOGIN_ACCESS_KEY_ENV
				       " and " LOGIN_SECRET_KEY_ENV);
	if (strlen(c->text) > USER_KEY_MAX || strlen(c->secret) > USER_KEY_MAX)
		return err_set(err, -EINVAL,
			       "a user's key can have at most %d characters",
			       USER_KEY_MAX);
	strcpy(keys->access_key, c->text);
	strcpy(keys->secret, c->secret);
	return 0;
}

static int login_by_user(struct login *l, const struct login_choice *c,
			 struct err *err)
{
	char name[CREDENTIAL_PSK_NAME_MAX];
	uint8_t psk[SECRET_KEY_LEN];
	struct user_keys keys;
	const int rv = login_get_user_keys(&keys, c, err);

	if (!rv) {
		user_key_psk(textfile_trim(keys.access_key),
			     textfile_trim(keys.secret), name, psk);
		login_use_psk(l, name, psk);
		l->source = mem_printf(
			"the user's keys in %s",
			login_place_name(c, LOGIN_ACCESS_KEY_ENV
					 " and " LOGIN_SECRET_KEY_ENV));
	}
	secret_wipe(&keys, sizeof(keys));
	return rv;
}

/* Whether the role has joined with a token, and now has no secret at all. */
static bool login_has_only_stored(const struct login_options *o,
				  const struct login_choice *c,
				  const struct stored *s)
{
	const char *file = c->place == PLACE_NONE   ? o->key_file
			   : c->kind == LOGIN_TOKEN ? c->file
						    : NULL;

	return o->use != LOGIN_FOR_ADMIN && s->bytes && s->masters[0] && file &&
	       access(once_path(file), F_OK) < 0 && errno == ENOENT;
}

static int login_by_stored(struct login *l, const struct stored *s,
			   struct err *err)
{
	l->kind = LOGIN_TOKEN;
	l->credential = credential_new();
	l->fingerprint = s->fingerprint;
	l->masters = mem_str(s->masters);
	l->source = mem_printf("the identity in %s", l->file);
	return stored_import(s, l, err);
}

/* ---- the interface ---- */

/* The masters truncate a long name, which would cut off the host. */
static char *login_mountpoint_name(const char *point, const char *host)
{
	const size_t rest = strlen("mountpoint ... on ") + strlen(host);
	const size_t len = strlen(point);
	const size_t room = rest + POINT_SHOWN_MIN < SUBJECT_NAME_MAX
				    ? SUBJECT_NAME_MAX - rest
				    : POINT_SHOWN_MIN;

	if (len <= room + strlen("..."))
		return mem_printf("mountpoint %s on %s", point, host);
	return mem_printf("mountpoint ...%s on %s", point + len - room, host);
}

static char *login_process_name(const struct login_options *o)
{
	char host[THIS_HOST_SIZE];

	this_host_name(o->config, host);
	if (o->mountpoint)
		return login_mountpoint_name(o->mountpoint, host);
	if (o->dir)
		return mem_printf("%s on %s", strrchr(o->dir, '/') + 1, host);
	return mem_printf("program %d on %s", (int)getpid(), host);
}

static int login_load(struct login *l, const struct login_options *o,
		      const struct stored *s, struct err *err)
{
	const struct login_choice c = login_choose(o);
	struct err ignored;
	int rv;

	l->kind = c.kind;
	if (login_has_only_stored(o, &c, s))
		return login_by_stored(l, s, err);
	rv = c.kind == LOGIN_TOKEN  ? login_by_token(l, &c, err)
	     : c.kind == LOGIN_USER ? login_by_user(l, &c, err)
				    : login_by_cluster_key(l, o, err);
	if (!rv && s->bytes && s->fingerprint == l->fingerprint &&
	    stored_import(s, l, &ignored))
		log_warn("ignoring a damaged credential", "error=\"%s\"",
			 ignored.msg);
	return rv;
}

int login_open(struct login **out, const struct login_options *o,
	       enum login_kind *kind, struct err *err)
{
	struct login *l = core_dump_secret_new(sizeof(*l));
	struct stored stored;
	int rv;

	l->use = o->use;
	l->name = login_process_name(o);
	l->file = o->dir ? mem_printf("%s/" STORED_NAME, o->dir) : NULL;
	stored_read(&stored, l->file);
	rv = login_load(l, o, &stored, err);
	stored_close(&stored);
	if (kind)
		*kind = l->kind;
	if (rv)
		login_free(l);
	*out = rv ? NULL : l;
	return rv;
}

struct login *login_borrow(const char *dir)
{
	struct login *l = core_dump_secret_new(sizeof(*l));
	struct stored stored;
	struct err ignored;
	bool found;

	l->name = login_process_name(&(struct login_options){ 0 });
	l->file = mem_printf("%s/" STORED_NAME, dir);
	stored_read(&stored, l->file);
	found = stored.fingerprint && !login_by_stored(l, &stored, &ignored) &&
		credential_role(l->credential);
	stored_close(&stored);
	free(l->file);
	l->file = NULL;
	if (!found)
		login_free(l);
	return found ? l : NULL;
}

void login_free(struct login *l)
{
	if (!l)
		return;
	if (l->credential)
		credential_free(l->credential);
	if (l->psk)
		credential_free(l->psk);
	free(l->masters);
	free(l->source);
	free(l->token_file);
	free(l->name);
	free(l->host);
	free(l->file);
	free(l->point);
	core_dump_secret_free(l, sizeof(*l));
}
