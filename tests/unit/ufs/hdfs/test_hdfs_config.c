/* Tests how an HDFS mount finds its name nodes in the URI and site files. */
#include "lib/test.h"

#include <stdlib.h>
#include <string.h>

#include "codec/text.h"
#include "lib/tempdir.h"
#include "ufs/hdfs/hdfs_config.h"

#define SITE(all)                                                        \
	"<configuration xmlns:xi='http://www.w3.org/2001/XInclude'>" all \
	"</configuration>"
#define P(name, value) \
	"<property><name>" name "</name><value>" value "</value></property>"

static char *dir;
static struct text result;

static int setup(void **)
{
	unsetenv("HADOOP_CONF_DIR");
	dir = tempdir_make();
	return 0;
}

static int teardown(void **)
{
	text_close(&result);
	tempdir_remove(dir);
	return 0;
}

static void site(const char *name, const char *text)
{
	setenv("HADOOP_CONF_DIR", dir, 1);
	tempdir_file(dir, name, text);
}

/* Returns the name nodes and the root, or the error message. */
static const char *with(const char *scheme, const char *rest, const char *key,
			const char *value)
{
	const struct ufs_option option = { key, value };
	const struct ufs_options o = { &option, !!key, hdfs_aliases, NULL };
	struct hdfs_config c;
	struct err err = { 0 };
	int rv = hdfs_config_read(&c, &o, scheme, rest, &err);
	unsigned i;

	text_clear(&result);
	for (i = 0; !rv && i < c.n_name_nodes; i++)
		text_addf(&result, "%s ", c.name_nodes[i]);
	text_add(&result, rv ? err.msg : c.root);
	hdfs_config_close(&c);
	return result.at;
}

#define assert_found(scheme, rest, wanted) \
	assert_string_equal(with(scheme, rest, NULL, NULL), wanted)
#define assert_refused(rest, key, value, words) \
	assert_non_null(strstr(with("hdfs", rest, key, value), words))

static void the_uri_alone_is_enough(void **)
{
	assert_found("hdfs", "nn:8020//a//b/", "http://nn:9870 /a/b");
	assert_found("hdfs", "[::1]:8020", "http://[::1]:9870 ");
	assert_found("webhdfs", "nn:50070/", "http://nn:50070 ");
	assert_found("swebhdfs", "nn/a", "https://nn:9871 /a");
	assert_string_equal(
		with("hdfs", "nn:1", "dfs.http.policy", "HTTPS_ONLY"),
		"https://nn:9871 ");
	assert_string_equal(with("hdfs", "x", "hdfs.endpoint",
				 "a, http://b:1/,https://c/gw/webhdfs/v1/"),
			    "http://a:9870 http://b:1 https://c/gw ");
}

static void site_files_of_another_cluster_set_only_the_port(void **)
{
	site("core-site.xml", SITE(P("fs.defaultFS", "hdfs://nn:8020")));
	site("hdfs-site.xml", SITE(P("dfs.namenode.http-address", "web:5")));
	assert_found("hdfs", "nn:8020/a", "http://web:5 /a");
	assert_found("webhdfs", "/a", "http://web:5 /a");
	assert_found("hdfs", "other:8020/a", "http://other:5 /a");
	assert_string_equal(
		with("hdfs", "nn", "dfs.namenode.http-address", "0.0.0.0:6"),
		"http://nn:6 ");
}

static void a_name_service_has_several_name_nodes(void **)
{
	/* clang-format off */
	site("hdfs-site.xml", SITE(
		P("dfs.ha.namenodes.lake", "a,\n b, c")
		P("dfs.namenode.http-address.lake.a", "one:1")
		P("dfs.namenode.rpc-address.lake.b", "two:8020")
		P("dfs.namenode.http-address.lake.b", "0.0.0.0:2")
		P("dfs.namenode.rpc-address.lake.c", "three:8020")
		P("dfs.namenode.http-address.pond", "four:4")));
	/* clang-format on */
	assert_found("hdfs", "lake",
		     "http://one:1 http://two:2 http://three:9870 ");
	assert_found("hdfs", "two:8020", "http://two:2 ");
	assert_found("webhdfs", "pond", "http://four:4 ");
	assert_found(
		"swebhdfs", "lake",
		"dfs.namenode.https-address.lake.a does not specify a host");
}

static void files_are_read_as_hadoop_does(void **)
{
	/* clang-format off */
	site("core-site.xml", "\xef\xbb\xbf<?xml version='1.0'?>\r\n"
		"<?xml-stylesheet href='configuration.xsl'?><!-- ours -->" SITE(
		"<property name='host.1' value='nn' final='true'/>"
		"<property><name>without.value</name></property>"
		"<xi:include href='none.xml'><xi:fallback/></xi:include>"
		"<xi:include href='more.xml'/>"));
	site("more.xml", SITE(P(" number ", "<![CDATA[1]]>")));
	site("hdfs-site.xml", SITE(
		P("host.1", "ignored")
		P("dfs.namenode.http-address",
		  "\n ${host.${number}}:${env.TEST_PORT:-7}\n")));
	/* clang-format on */
	assert_found("hdfs", "x", "http://nn:7 ");
	setenv("TEST_PORT", "8", 1);
	assert_found("hdfs", "x", "http://nn:8 ");
}

static void errors_name_the_mistake(void **)
{
	assert_refused("/a", NULL, NULL, "fs.defaultFS");
	assert_refused("me@nn/a", NULL, NULL, "hdfs.user");
	assert_refused("nn:99999", NULL, NULL, "PORT");
	assert_refused("nn/a/../b", NULL, NULL, "..");
	assert_refused("nn", "hdfs.endpoint", ",", "no name node");
	assert_refused("nn", "hdfs.endpoint", "ftp://x",
		       "not a valid HTTP address");
	assert_refused("nn", "hdfs.endpoint", "http://a:b@x",
		       "must not contain a user");
	assert_refused("nn", "hdfs.keytab-file", "/none/k", "every master");
	assert_refused("nn", "hdfs.conf-dir", dir, "neither");
	assert_refused("nn", "dfs.namenode.http-address",
		       "${dfs.namenode.http-address}",
		       "not a valid HTTP address");
	site("hdfs-site.xml", "<configuration><property><name>a</name>");
	assert_refused("nn", NULL, NULL, "hdfs-site.xml");
	site("hdfs-site.xml", SITE("<xi:include href='hdfs-site.xml'/>"));
	assert_refused("nn", NULL, NULL, "includes itself");
}

TEST_MAIN(TEST_WITH(the_uri_alone_is_enough),
	  TEST_WITH(site_files_of_another_cluster_set_only_the_port),
	  TEST_WITH(a_name_service_has_several_name_nodes),
	  TEST_WITH(files_are_read_as_hadoop_does),
	  TEST_WITH(errors_name_the_mistake))
