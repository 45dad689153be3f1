/*
 * Implements volume.h.
 *
 * The attributes and the mount options are first collected in a struct
 * settings.  The mountpoint's options are then written from that, so no text of
 * a tenant reaches them.
 */
#include "csi/common/volume.h"

#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/mem.h"
#include "base/path.h"
#include "base/utf8.h"
#include "csi/common/driver.h"
#include "runtime/config/textfile.h"
#include "security/token.h"
#include "wire/entries.h"

#define SCHEME          "acached:"
#define WRITE_TYPE_WORD "write_type="

enum {
	OPTION_DATASET = 1 << 0,
	OPTION_ROOT_SQUASH = 1 << 1,
	OPTION_ACL = 1 << 2,
	OPTION_XATTR = 1 << 3,
	OPTION_NOXATTR = 1 << 4,
	OPTION_NOEXEC = 1 << 5,
	OPTION_NOSYMFOLLOW = 1 << 6,
	OPTION_SYNC = 1 << 7,
	OPTION_DIRSYNC = 1 << 8,
	OPTION_ALIGNED_DIRECT = 1 << 9,
	OPTIONS_PASSED_ON = (1 << 10) - 1,
	OPTION_GENERAL = 1 << 10,
	OPTION_READ_ONLY = 1 << 11,
	OPTION_WRITABLE = 1 << 12,
	OPTION_ASYNC_CLOSE = 1 << 13,
};

static const struct volume_option {
	const char *name;
	unsigned sets, clears;
} mount_options[] = {
	{ "dataset", OPTION_DATASET, 0 },
	{ "root_squash", OPTION_ROOT_SQUASH, 0 },
	{ "acl", OPTION_ACL, 0 },
	{ "xattr", OPTION_XATTR, OPTION_NOXATTR },
	{ "noxattr", OPTION_NOXATTR, OPTION_XATTR },
	{ "noexec", OPTION_NOEXEC, 0 },
	{ "nosymfollow", OPTION_NOSYMFOLLOW, 0 },
	{ "sync", OPTION_SYNC, 0 },
	{ "dirsync", OPTION_DIRSYNC, 0 },
	{ "aligned_direct", OPTION_ALIGNED_DIRECT, 0 },
	{ "general", OPTION_GENERAL, 0 },
	{ "ro", OPTION_READ_ONLY, 0 },
	{ "writable", OPTION_WRITABLE, 0 },
	{ "async_close", OPTION_ASYNC_CLOSE, 0 },
	{ "exec", 0, OPTION_NOEXEC },
	{ "symfollow", 0, OPTION_NOSYMFOLLOW },
	{ "async", 0, OPTION_SYNC },
};

/* These hold anyway.  acached keeps no access times. */
static const char *const ignored_options[] = {
	"rw",      "defaults",   "nosuid",      "nodev",
	"noatime", "nodiratime", "relatime",    "_netdev",
	"nofail",  "lazytime",   "allow_other", "default_permissions",
};

struct settings {
	char *path;
	unsigned options;
	enum write_type write_type;
	bool preload;
	bool has_group;
	uint32_t group;
};

/* Compares without regard to case, "_" and "-". */
static bool volume_same_word(const char *a, const char *b)
{
	for (;; a++, b++) {
		a += strspn(a, "_-");
		b += strspn(b, "_-");
		if (tolower((unsigned char)*a) != tolower((unsigned char)*b))
			return false;
		if (!*a)
			return true;
	}
}

static bool volume_has_prefix(const char *s, const char *prefix)
{
	return strncmp(s, prefix, strlen(prefix)) == 0;
}

/* A token in the wrong field must not reach an event or a log. */
static int volume_refuse_token(const char *text, struct err *err)
{
	const char *at = strstr(text, JOIN_TOKEN_PREFIX);

	if (!at || strcspn(at, "/") < 64)
		return 0;
	return err_set(err, -EINVAL,
		       "the volume's attributes or mount options contain a "
		       "token: put it under the key \"token\" of a Secret, and "
		       "name that in nodePublishSecretRef");
}

/* ---- paths ---- */

static int volume_check_path(const char *path, struct err *err)
{
	for (const char *c = path; *c; c++)
		if (iscntrl((unsigned char)*c))
			return err_set(err, -EINVAL,
				       "the path contains a line break or "
				       "another control character: remove it");
	if (strlen(path) >= CSI_PATH_MAX)
		return err_set(err, -EINVAL,
			       "the path has %zu bytes: use one with fewer "
			       "than %d",
			       strlen(path), CSI_PATH_MAX);
	if (!*path)
		return err_set(err, -EINVAL,
			       "the path is empty: give a directory of the "
			       "namespace, such as /datasets");
	if (strstr(path, "://"))
		return err_set(err, -EINVAL,
			       "the path is a URI: mount the storage with "
			       "`acached fs mount`, and give its path in the "
			       "namespace, such as /datasets");
	return 0;
}

/* `out` has room for `path` and one more slash. */
static int volume_join_names(const char *path, char *out, struct err *err)
{
	char *end = out;
	const char *name;

	for (size_t at = 0, len;
	     (name = path_component(path, strlen(path), &at, &len));
	     at += len) {
		if (len == 1 && name[0] == '.')
			continue;
		if (!path_name_ok(name, len))
			return err_set(err, -EINVAL,
				       "path \"%s\": a name must not be \"..\" "
				       "or exceed %d bytes; give the "
				       "directory's full path in the namespace",
				       path, PATH_NAME_MAX);
		*end++ = '/';
		end = mempcpy(end, name, len);
	}
	if (end == out)
		*end++ = '/';
	*end = '\0';
	/* That separates the masters from the path in a mount's source. */
	if (strstr(out, ":/"))
		return err_set(err, -EINVAL,
			       "path \"%s\": only its last name can end in a "
			       "colon; give a directory above it, and use "
			       "subPath for the rest",
			       path);
	return 0;
}

int csi_volume_path(const char *text, char **out, struct err *err)
{
	char *copy = mem_str(text), *path = copy + strspn(copy, " \t\r\n");
	size_t len = strlen(path);
	int rv;

	/* A name may end in a space, but YAML's "|" adds only a newline. */
	while (len && strchr("\r\n", path[len - 1]))
		path[--len] = '\0';
	if (volume_has_prefix(path, SCHEME "/"))
		path += strlen(SCHEME);
	*out = mem_alloc(len + 2);
	rv = volume_check_path(path, err);
	if (!rv)
		rv = volume_join_names(path, *out, err);
	if (rv) {
		free(*out);
		*out = NULL;
	}
	free(copy);
	return rv;
}

/* ---- attributes ---- */

int csi_volume_bool(const char *name, const char *text, bool *out,
		    struct err *err)
{
	static const char *const words[] = { "false", "true", "no", "yes",
					     "off",   "on",   "0",  "1" };
	char *copy = mem_str(text);
	const char *word = textfile_unquote(copy);
	size_t i = 0;

	while (i < ARRAY_SIZE(words) && strcasecmp(word, words[i]) != 0)
		i++;
	free(copy);
	if (i == ARRAY_SIZE(words))
		return err_set(err, -EINVAL,
			       "%s \"%s\": expected \"true\" or \"false\"",
			       name, text);
	*out = i % 2;
	return 0;
}

static int volume_take_path(struct settings *s, char *text, struct err *err)
{
	free(s->path);
	return csi_volume_path(text, &s->path, err);
}

static int volume_take_read_only(struct settings *s, char *text,
				 struct err *err)
{
	bool read_only = false;
	const int rv = csi_volume_bool("readOnly", text, &read_only, err);

	if (read_only)
		s->options |= OPTION_READ_ONLY;
	return rv;
}

static int volume_take_profile(struct settings *s, char *text, struct err *err)
{
	const char *word = textfile_unquote(text);

	if (volume_same_word(word, "dataset"))
		s->options |= OPTION_DATASET;
	else if (volume_same_word(word, "general"))
		s->options |= OPTION_GENERAL;
	else
		return err_set(err, -EINVAL,
			       "profile \"%s\": expected general or dataset",
			       word);
	return 0;
}

static int volume_take_write_type(struct settings *s, char *text,
				  struct err *err)
{
	static const enum write_type types[] = { WRITE_ASYNC_THROUGH,
						 WRITE_CACHE_THROUGH,
						 WRITE_THROUGH,
						 WRITE_MUST_CACHE };
	const char *word = textfile_unquote(text);

	for (size_t i = 0; i < ARRAY_SIZE(types); i++) {
		if (!volume_same_word(word, write_type_name(types[i])))
			continue;
		if (s->write_type != WRITE_INHERITED &&
		    s->write_type != types[i])
			return err_set(err, -EINVAL,
				       "the volume has the write types %s and "
				       "%s: give only one",
				       write_type_name(s->write_type),
				       write_type_name(types[i]));
		s->write_type = types[i];
		return 0;
	}
	return err_set(err, -EINVAL,
		       "writeType \"%s\": expected async_through, "
		       "cache_through, through or must_cache",
		       word);
}

static int volume_take_preload(struct settings *s, char *text, struct err *err)
{
	return csi_volume_bool("preload", text, &s->preload, err);
}

static const struct attribute {
	const char *name;
	int (*take)(struct settings *s, char *text, struct err *err);
} known_attributes[] = {
	{ "path", volume_take_path },
	{ "readOnly", volume_take_read_only },
	{ "profile", volume_take_profile },
	{ "writeType", volume_take_write_type },
	{ "preload", volume_take_preload },
};

/* `seen` has a bit for each of the known attributes. */
static int volume_take_attribute(struct settings *s, const Csi__Pair *pair,
				 unsigned *seen, struct err *err)
{
	size_t i = 0;
	char *text;
	int rv;

	if (volume_has_prefix(pair->key, "csi.storage.k8s.io/") ||
	    volume_has_prefix(pair->key, "storage.kubernetes.io/"))
		return 0;
	if (volume_refuse_token(pair->key, err) ||
	    volume_refuse_token(pair->value, err))
		return -EINVAL;
	while (i < ARRAY_SIZE(known_attributes) &&
	       !volume_same_word(pair->key, known_attributes[i].name))
		i++;
	if (i == ARRAY_SIZE(known_attributes))
		return err_set(err, -EINVAL,
			       "unknown volume attribute \"%s\": expected "
			       "path, readOnly, profile, writeType or preload",
			       pair->key);
	if (*seen & 1U << i)
		return err_set(err, -EINVAL,
			       "the volume attribute %s is given twice: remove "
			       "one",
			       known_attributes[i].name);
	*seen |= 1U << i;
	text = mem_str(pair->value);
	rv = known_attributes[i].take(s, text, err);
	free(text);
	return rv;
}

/* ---- the capability ---- */

static int volume_take_option(struct settings *s, char *word, struct err *err)
{
	if (!*word)
		return 0;
	if (volume_has_prefix(word, WRITE_TYPE_WORD))
		return volume_take_write_type(s, word + strlen(WRITE_TYPE_WORD),
					      err);
	for (size_t i = 0; i < ARRAY_SIZE(ignored_options); i++)
		if (volume_same_word(word, ignored_options[i]))
			return 0;
	for (size_t i = 0; i < ARRAY_SIZE(mount_options); i++) {
		if (!volume_same_word(word, mount_options[i].name))
			continue;
		s->options &= ~mount_options[i].clears;
		s->options |= mount_options[i].sets;
		return 0;
	}
	/* The value of an unknown option may be a secret. */
	return err_set(err, -EINVAL,
		       "the mount option \"%.*s\" is not allowed: remove it "
		       "from mountOptions, which can have ro, noexec, "
		       "nosymfollow, sync, dirsync, async_close, root_squash, "
		       "aligned_direct, acl, xattr and noxattr",
		       (int)strcspn(word, "="), word);
}

static int volume_take_options(struct settings *s, const char *text,
			       struct err *err)
{
	char *copy = mem_str(text), *rest = copy, *word;
	int rv = volume_refuse_token(text, err);

	while (!rv && (word = strsep(&rest, ",")))
		rv = volume_take_option(s, textfile_trim(word), err);
	free(copy);
	return rv;
}

static int volume_take_group(struct settings *s, const char *text,
			     struct err *err)
{
	char *end;
	const unsigned long long group = strtoull(text, &end, 10);

	if (!*text)
		return 0;
	if (!isdigit((unsigned char)*text) || *end || group >= UINT32_MAX)
		return err_set(err, -EINVAL,
			       "fsGroup \"%s\": expected a numeric group ID",
			       text);
	s->has_group = true;
	s->group = (uint32_t)group;
	return 0;
}

static int volume_take_capability(struct settings *s,
				  const Csi__VolumeCapability *c,
				  struct err *err)
{
	const int mode = c->access_mode ? (int)c->access_mode->mode : 0;
	int rv;

	if (c->block)
		return err_set(err, -EINVAL,
			       "acached has no block volumes: set volumeMode "
			       "to Filesystem, and use volumeMounts");
	if (!c->mount)
		return err_set(err, -EINVAL,
			       "the volume capability has no access type: "
			       "expected mount");
	if (mode < CSI__ACCESS_MODE__MODE__SINGLE_NODE_WRITER ||
	    mode > CSI__ACCESS_MODE__MODE__SINGLE_NODE_MULTI_WRITER)
		return err_set(err, -EINVAL,
			       "the volume capability has no known access "
			       "mode: use ReadOnlyMany or ReadWriteMany");
	if (mode == CSI__ACCESS_MODE__MODE__SINGLE_NODE_READER_ONLY ||
	    mode == CSI__ACCESS_MODE__MODE__MULTI_NODE_READER_ONLY)
		s->options |= OPTION_READ_ONLY;
	rv = volume_take_group(s, c->mount->volume_mount_group, err);
	for (size_t i = 0; !rv && i < c->mount->n_mount_flags; i++)
		rv = volume_take_options(s, c->mount->mount_flags[i], err);
	return rv;
}

/* ---- the result ---- */

static int volume_check_conflicts(const struct settings *s, struct err *err)
{
	const unsigned not_with_dataset = OPTION_GENERAL | OPTION_WRITABLE |
					  OPTION_ASYNC_CLOSE |
					  OPTION_ROOT_SQUASH | OPTION_ACL;

	if ((s->options & OPTION_ACL) && (s->options & OPTION_NOXATTR))
		return err_set(err, -EINVAL,
			       "the mount options acl and noxattr exclude each "
			       "other: remove one");
	if (!(s->options & OPTION_DATASET))
		return 0;
	if (s->write_type != WRITE_INHERITED)
		return err_set(err, -EINVAL,
			       "the profile dataset is read-only: remove "
			       "writeType, or use the profile general");
	for (size_t i = 0; i < ARRAY_SIZE(mount_options); i++)
		if (s->options & not_with_dataset & mount_options[i].sets)
			return err_set(err, -EINVAL,
				       "the profile dataset excludes %s: "
				       "remove one of them",
				       mount_options[i].name);
	return 0;
}

static void volume_add_option(char **options, const char *word,
			      const char *value)
{
	char *more = mem_printf("%s%s%s%s", *options, **options ? "," : "",
				word, value);

	free(*options);
	*options = more;
}

static char *volume_format_options(const struct settings *s, bool read_only)
{
	char *options = mem_str(read_only ? "" : "writable"), group[16];

	if (!read_only && s->write_type != WRITE_INHERITED)
		volume_add_option(&options, WRITE_TYPE_WORD,
				  write_type_name(s->write_type));
	if (!read_only && (s->options & OPTION_ASYNC_CLOSE))
		volume_add_option(&options, "async_close", "");
	for (size_t i = 0; i < ARRAY_SIZE(mount_options); i++)
		if (s->options & OPTIONS_PASSED_ON & mount_options[i].sets)
			volume_add_option(&options, mount_options[i].name, "");
	snprintf(group, sizeof(group), "%" PRIu32, s->group);
	if (s->has_group)
		volume_add_option(&options, "mount_group=", group);
	return options;
}

int csi_volume_parse(struct csi_volume *out, Csi__Pair *const *attributes,
		     size_t n, const Csi__VolumeCapability *capability,
		     struct err *err)
{
	struct settings s = { .path = mem_str("/") };
	unsigned seen = 0;
	int rv = capability ? volume_take_capability(&s, capability, err) : 0;

	*out = (struct csi_volume){ 0 };
	for (size_t i = 0; !rv && i < n; i++)
		rv = volume_take_attribute(&s, attributes[i], &seen, err);
	if (!rv)
		rv = volume_check_conflicts(&s, err);
	if (rv) {
		free(s.path);
		return rv;
	}
	out->path = s.path;
	out->read_only = s.options & (OPTION_READ_ONLY | OPTION_DATASET);
	out->options = volume_format_options(&s, out->read_only);
	out->preload = s.preload;
	return 0;
}

void csi_volume_close(struct csi_volume *v)
{
	free(v->path);
	free(v->options);
	*v = (struct csi_volume){ 0 };
}

/* ---- the Secret ---- */

int csi_volume_token(Csi__Pair *const *secrets, size_t n, char **out,
		     struct err *err)
{
	const char *text = csi_pair_find(secrets, n, "token");
	/* The chart's setup stores the reason why it has no token yet. */
	const char *reason = csi_pair_find(secrets, n, "error");
	struct join_token token;
	char *printable;

	*out = NULL;
	if (!text && reason) {
		printable = utf8_for_terminal(reason, strnlen(reason, 400));
		err_set(err, -EINVAL,
			"the volume's Secret has no token yet: %s", printable);
		free(printable);
		return -EINVAL;
	}
	if (!text && n)
		return err_set(err, -EINVAL,
			       "the volume's Secret has no key \"token\": "
			       "create it with `kubectl create secret generic "
			       "NAME --from-file=token=FILE`");
	if (!text)
		return err_set(err, -EINVAL,
			       "the volume has no token: put one from `acached "
			       "admin token create --role client --path PATH` "
			       "under the key \"token\" of a Secret, and name "
			       "that in nodePublishSecretRef or in the "
			       "StorageClass");
	if (join_token_parse(&token, text, strlen(text), err))
		return err_wrap(err, -EINVAL, "the volume's Secret");
	memset(token.masters, 0, sizeof(token.masters));
	*out = join_token_format(&token);
	secret_wipe(&token, sizeof(token));
	return 0;
}

void csi_volume_token_free(char *token)
{
	if (token)
		secret_wipe(token, strlen(token));
	free(token);
}
