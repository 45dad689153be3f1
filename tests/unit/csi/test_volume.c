/* The attributes, mount options and Secret of a CSI volume. */
#include "lib/test.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "csi/common/volume.h"
#include "security/token.h"

#define MAX_PAIRS 8

struct input {
	const char *attributes[2 * MAX_PAIRS + 1];
	const char *options, *group;
	int mode;
	bool block;
};

static char *writable(const char *s)
{
	return (char *)(uintptr_t)s;
}

static size_t make_pairs(const char *const *words, Csi__Pair *pairs,
			 Csi__Pair **list)
{
	size_t n;

	for (n = 0; words[2 * n]; n++) {
		pairs[n].key = writable(words[2 * n]);
		pairs[n].value = writable(words[2 * n + 1]);
		list[n] = &pairs[n];
	}
	return n;
}

/* Returns "PATH|OPTIONS|FLAGS", or the error message. */
static const char *parse(const struct input *in)
{
	static struct err err;
	char *options = writable(in->options);
	Csi__Pair pairs[MAX_PAIRS], *list[MAX_PAIRS];
	Csi__Empty block = { 0 };
	Csi__MountVolume mount = {
		.mount_flags = &options,
		.n_mount_flags = options != NULL,
		.volume_mount_group = writable(in->group ? in->group : ""),
	};
	Csi__AccessMode mode = { .mode = in->mode ? in->mode : 5 };
	const Csi__VolumeCapability capability = {
		.block = in->block ? &block : NULL,
		.mount = in->block ? NULL : &mount,
		.access_mode = &mode,
	};
	const size_t n = make_pairs(in->attributes, pairs, list);
	struct csi_volume v;

	if (csi_volume_parse(&v, list, n, &capability, &err)) {
		assert_int_equal(err.code, -EINVAL);
		return err.msg;
	}
	snprintf(err.msg, sizeof(err.msg), "%s|%s|%s%s", v.path, v.options,
		 v.read_only ? "ro" : "rw", v.preload ? " preload" : "");
	csi_volume_close(&v);
	return err.msg;
}

#define PARSE(...)      parse(&(struct input){ __VA_ARGS__ })
#define ATTRIBUTES(...) PARSE(.attributes = { __VA_ARGS__ })

static void assert_has(const char *message, const char *part)
{
	if (!strstr(message, part))
		fail_msg("\"%s\" lacks \"%s\"", message, part);
}

static void paths_are_normalized(void **)
{
	static const char *const cases[][2] = {
		{ "/", "/" },
		{ ".", "/" },
		{ "//a/./b//", "/a/b" },
		{ " /a\r\n", "/a" },
		{ "a/b", "/a/b" },
		{ "acached:///a", "/a" },
		{ "--set=x", "/--set=x" },
		{ "/a,suid", "/a,suid" },
		{ "/d\xc3\xa9j\xc3\xa0 vu ", "/d\xc3\xa9j\xc3\xa0 vu " },
		{ "/.../..a/b:", "/.../..a/b:" },
	};
	char *path;

	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		assert_int_equal(csi_volume_path(cases[i][0], &path, NULL), 0);
		assert_string_equal(path, cases[i][1]);
		free(path);
	}
}

static void bad_paths_are_explained(void **)
{
	char name[CSI_PATH_MAX + 1] = { 0 };

	assert_has(ATTRIBUTES("path", "/a/../b"), "must not be \"..\"");
	assert_has(ATTRIBUTES("path", ".."), "must not be \"..\"");
	assert_has(ATTRIBUTES("path", " \n"), "is empty");
	assert_has(ATTRIBUTES("path", "/a\nb"), "control character");
	assert_has(ATTRIBUTES("path", "s3://bucket/a"), "acached fs mount");
	assert_has(ATTRIBUTES("path", "/host:1:/b"), "colon");
	memset(name, 'x', 2000);
	assert_has(ATTRIBUTES("path", name), "exceed 1024 bytes");
	memset(name, 'x', CSI_PATH_MAX);
	assert_has(ATTRIBUTES("path", name), "fewer than 3000");
}

static void attributes_work_as_typed(void **)
{
	assert_string_equal(ATTRIBUTES("csi.storage.k8s.io/pod.name", "p",
				       "storage.kubernetes.io/x", "y"),
			    "/|writable|rw");
	assert_string_equal(
		ATTRIBUTES("readonly", "True", "Preload", " \"yes\"\n"),
		"/||ro preload");
	assert_string_equal(ATTRIBUTES("readOnly", "FALSE", "preload", "0",
				       "write_type", "CACHE-THROUGH"),
			    "/|writable,write_type=cache_through|rw");
	assert_string_equal(ATTRIBUTES("profile", "Dataset"), "/|dataset|ro");
	assert_string_equal(
		ATTRIBUTES("writeType", "through", "readOnly", "true"),
		"/||ro");
}

static void bad_attributes_are_explained(void **)
{
	assert_has(ATTRIBUTES("pth", "/a"), "unknown volume attribute \"pth\"");
	assert_has(ATTRIBUTES("readOnly", ""), "expected \"true\" or");
	assert_has(ATTRIBUTES("profile", "fast"), "general or dataset");
	assert_has(ATTRIBUTES("writeType", "through,suid"), "must_cache");
	assert_has(ATTRIBUTES("path", "/a", "Path", "/b"), "given twice");
	assert_has(ATTRIBUTES("profile", "dataset", "writeType", "through"),
		   "remove writeType");
}

static void capabilities_decide_the_options(void **)
{
	assert_string_equal(PARSE(.mode = 2), "/||ro");
	assert_string_equal(PARSE(.mode = 3, .group = "0"),
			    "/|mount_group=0|ro");
	assert_string_equal(PARSE(.options = "noexec, acl,,allow_other"),
			    "/|writable,acl,noexec|rw");
	assert_string_equal(PARSE(.options = "noexec,ro,exec,rw"), "/||ro");
	assert_string_equal(PARSE(.options = "async_close"),
			    "/|writable,async_close|rw");
	assert_string_equal(PARSE(.options = "async_close,ro"), "/||ro");
	assert_string_equal(PARSE(.options = "aligned_direct,ro"),
			    "/|aligned_direct|ro");
	assert_has(PARSE(.options = "dataset,async_close"),
		   "excludes async_close");
	assert_has(PARSE(.block = true), "no block volumes");
	assert_has(PARSE(.mode = 8), "access mode");
	assert_has(PARSE(.group = "-1"), "numeric group");
	assert_has(PARSE(.group = "1,suid"), "numeric group");
	assert_has(PARSE(.group = "4294967295"), "numeric group");
	assert_has(PARSE(.options = "suid"), "\"suid\" is not allowed");
	assert_has(PARSE(.options = "token-file=/k"), "\"token-file\" is not");
	assert_has(PARSE(.options = "mount_group=0"), "is not allowed");
	assert_has(PARSE(.options = "acl,noxattr"), "exclude each other");
	assert_has(PARSE(.options = "dataset,acl"), "excludes acl");
	assert_has(PARSE(.options = "write_type=through",
			 .attributes = { "writeType", "must_cache" }),
		   "give only one");
}

static int read_token(const char *key, const char *value, char **out,
		      struct err *err)
{
	const char *const words[] = { key, value, NULL };
	Csi__Pair pair, *list;
	const size_t n = make_pairs(words, &pair, &list);

	return csi_volume_token(&list, n, out, err);
}

static void tokens_lose_their_addresses(void **)
{
	struct join_token t = { .id = 7, .masters = "127.0.0.1:1" };
	char *text = join_token_format(&t), *token;
	char *line = mem_printf("\"%s\"\r\n", text);
	struct err err;

	assert_int_equal(read_token("token", line, &token, &err), 0);
	assert_int_equal(join_token_parse(&t, token, strlen(token), NULL), 0);
	assert_int_equal(t.id, 7);
	assert_string_equal(t.masters, "");
	csi_volume_token_free(token);

	assert_null(strstr(ATTRIBUTES("profile", line), JOIN_TOKEN_PREFIX));
	assert_has(ATTRIBUTES("token", line), "nodePublishSecretRef");
	assert_has(PARSE(.options = line), "nodePublishSecretRef");
	free(line);
	free(text);
}

static void missing_tokens_are_explained(void **)
{
	static const char *const cases[][3] = {
		{ NULL, NULL, "nodePublishSecretRef" },
		{ "team.token", "x", "no key \"token\"" },
		{ "token", "", "the token is empty" },
		{ "token", "acached1_AAAAAA", "truncated" },
		{ "error", "no bucket\033", "no token yet: no bucket\\033" },
	};
	struct err err;
	char *token;

	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		assert_int_equal(
			read_token(cases[i][0], cases[i][1], &token, &err),
			-EINVAL);
		assert_has(err.msg, cases[i][2]);
	}
}

TEST_MAIN(TEST(paths_are_normalized), TEST(bad_paths_are_explained),
	  TEST(attributes_work_as_typed), TEST(bad_attributes_are_explained),
	  TEST(capabilities_decide_the_options),
	  TEST(tokens_lose_their_addresses), TEST(missing_tokens_are_explained))
