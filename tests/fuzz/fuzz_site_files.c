/*
 * Fuzzes the readers of other systems' files: Hadoop's site files, and
 * Alluxio's site properties and mount tables, which are also translated, and
 * proxy settings.  Each reader gets every input.
 */

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "cli/alluxio/mount_table.h"
#include "cli/cli.h"
#include "fuzz/fuzz.h"
#include "fuzz/scratch.h"
#include "ufs/hdfs/hdfs_site.h"
#include "ufs/http/http_proxy.h"
#include "ufs/http/no_proxy.h"

enum { MAX_FILE = 1 << 20 };

static void try_hadoop(const char *path)
{
	struct hdfs_site site;
	const char *value;
	struct err err;

	hdfs_site_init(&site);
	if (!hdfs_site_read(&site, path, &err)) {
		hdfs_site_find(&site, "", "expands every value");
		value = hdfs_site_get(&site, "a");
		assert(!value || value[0]);
	}
	hdfs_site_close(&site);
}

static void try_alluxio(const char *path)
{
	struct properties p = { 0 };
	struct mount_table table = { 0 };
	struct textfile file;
	struct err err;

	if (textfile_open(&file, path, MAX_FILE, &err))
		return;
	assert(strlen(file.text) == file.len);
	if (!properties_read(&p, &file, "/opt/alluxio", &err))
		for (size_t i = 0; i < p.n; i++)
			assert(p.at[i].key && p.at[i].raw);
	properties_close(&p);
	textfile_close(&file);

	if (textfile_open(&file, path, MAX_FILE, &err))
		return;
	mount_table_recognize(file.text);
	if (!mount_table_read(&table, &file, &err))
		for (size_t i = 0; i < table.n; i++)
			assert(table.at[i].uri && table.at[i].path);
	mount_table_close(&table);
	textfile_close(&file);
}

/* Runs `admin import-alluxio`, and returns its exit status. */
static int try_import(const char *path)
{
	static FILE *discard;
	char command[] = "import-alluxio";
	char *argv[] = { command, mem_str(path), NULL }, *file = argv[1];
	struct cli cli = { .group = "admin" };
	int status;

	if (!discard)
		discard = fopen("/dev/null", "we");
	cli.out = cli.errors = discard;
	status = cli_main(&cli, 2, argv);
	free(file);
	return status;
}

static void try_proxy(const uint8_t *data, size_t size)
{
	char *text = mem_strn(size ? (const char *)data : "", size);
	const struct ufs_option option = { "s3.proxy", text };
	const struct ufs_options o = { .at = &option, .n = 1 };
	struct http_proxies *p;
	struct err err;

	no_proxy_matches(text, "http://[::1]/");
	no_proxy_matches("a.test,::/8", text);
	if (!http_proxies_new(&p, &o, "s3", &err))
		http_proxies_unref(p);
	free(text);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	const char *path = scratch_write("site", data, size);

	try_hadoop(path);
	try_alluxio(path);
	try_import(path);
	try_proxy(data, size);
	return 0;
}

void fuzz_seeds(fuzz_seed_fn give)
{
	static const char site[] =
		"alluxio.master.mount.table.root.ufs=s3://b/p\n"
		"s3a.secretKey=s\nalluxio.worker.ramdisk.size=1.5GB\n"
		"alluxio.master.rpc.addresses=a:1,b:2\n"
		"alluxio.user.file.metadata.sync.interval=5min\n";

	assert(try_import(scratch_write("site", site, strlen(site))) == 0);
	GIVE_TEXT(give, "alluxio-site", site);
	GIVE_TEXT(give, "hadoop",
		  "<configuration><property><name>a</name><value>${b}/"
		  "${env.NONE:-c}</value><final>true</final></property>"
		  "<property name=\"b\" value=\"${a}\"/><xi:include "
		  "href=\"none\"><xi:fallback/></xi:include></configuration>");
	GIVE_TEXT(give, "hadoop-loop", "<c><include href=\"site\"/></c>");
	GIVE_TEXT(give, "alluxio",
		  "# c\na=${b}/${alluxio.home}\nb : \\u00e9\\ud83d\\ude00\\\n"
		  "  \\t\"x\"\r\n! d\nc ${c}\n");
	GIVE_TEXT(give, "mounts",
		  "s3://b/p  on  /a b  (s3, capacity=-1B, used=-1B, not "
		  "read-only, shared, properties={k=******, l=m, n})\n");
	GIVE_TEXT(give, "proxy", "http://u:%40@[::2]:1/");
	GIVE_TEXT(give, "no-proxy", "*.a.:80, 1::/99");
	GIVE_TEXT(give, "utf-16",
		  "\xff\xfe"
		  "a\0=\0\x3d\xd8\x00\xde\r\0");
}
