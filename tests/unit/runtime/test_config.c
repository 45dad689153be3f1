#include "lib/test.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/mem.h"
#include "lib/cpu_time.h"
#include "lib/tempdir.h"
#include "runtime/config/config.h"

/* A configuration from a file, the environment and --set. */
static struct fixture {
	char *dir;
	const char *file;
	struct config c;
	struct err err;
} f;

static int setup(void **)
{
	f = (struct fixture){ .dir = tempdir_make() };
	f.file = tempdir_file(f.dir, "acached.conf", "");
	return 0;
}

static int teardown(void **)
{
	unsetenv("ACACHED_WORKER_CAPACITY");
	unsetenv("ACACHED_WORKER_CAPACTY");
	unsetenv("ACACHED_MASTER");
	unsetenv("ACACHED_MASTER_PORT");
	config_close(&f.c);
	tempdir_remove(f.dir);
	return 0;
}

static void write_file(const char *text)
{
	f.file = tempdir_file(f.dir, "acached.conf", text);
}

/* Loads with up to two --set. */
static int load(const char *set, const char *more)
{
	const char *const sets[] = { set, more, NULL };

	config_close(&f.c);
	f.err = (struct err){ 0 };
	return config_load(&f.c, f.file, sets, &f.err);
}

static void loads(void)
{
	if (load(NULL, NULL) != 0)
		fail_msg("%s", f.err.msg);
}

static void says(const char *words)
{
	if (!strstr(f.err.msg, words))
		fail_msg("\"%s\" is not in \"%s\"", words, f.err.msg);
}

/* What is in the file is refused with these words. */
static void refuses(const char *text, const char *words)
{
	write_file(text);
	assert_int_equal(load(NULL, NULL), -EINVAL);
	says(words);
}

static void refuses_set(const char *set, const char *words)
{
	assert_int_equal(load(set, NULL), -EINVAL);
	says(words);
}

static void nothing_given_is_every_default(void **)
{
	loads();
	assert_string_equal(f.c.state_dir, "");
	assert_int_equal(f.c.worker_capacity.percent, 50);
	assert_int_equal(f.c.master_negative_ttl, 5000);
	assert_int_equal(f.c.fuse_attr_ttl, 1000);
	assert_int_equal(f.c.block_size.bytes, 256 << 20);
	assert_string_equal(f.c.worker_evictor, "retain");
	assert_string_equal(f.c.log_level, "info");
	assert_null(f.c.master_listen[0]);
	assert_int_equal(f.c.worker_dirs.n, 0);
	assert_string_equal(f.c.sources[CONFIG_AT_log_level].where, "default");
}

static void keys_may_be_nested_dotted_or_both(void **)
{
	write_file("worker:\n  capacity: 3G\n  evictor: lru\n"
		   "log.level: debug\nmaster:\n  negative-ttl: 2m\n");
	loads();
	assert_int_equal(f.c.worker_capacity.bytes, 3ULL << 30);
	assert_int_equal(f.c.worker_capacity.percent, 0);
	assert_string_equal(f.c.worker_evictor, "lru");
	assert_string_equal(f.c.log_level, "debug");
	assert_int_equal(f.c.master_negative_ttl, 120000);
}

static void an_empty_file_is_a_file(void **)
{
	write_file("# nothing\n\n");
	loads();
	write_file("---\n");
	loads();
}

static void the_later_source_wins(void **)
{
	write_file("worker.capacity: 1G\n");
	loads();
	assert_int_equal(f.c.worker_capacity.bytes, 1ULL << 30);
	setenv("ACACHED_WORKER_CAPACITY", "2G", 1);
	loads();
	assert_int_equal(f.c.worker_capacity.bytes, 2ULL << 30);
	assert_string_equal(f.c.sources[CONFIG_AT_worker_capacity].where,
			    "ACACHED_WORKER_CAPACITY");
	assert_int_equal(load("worker.capacity=3G", "worker.capacity=4G"), 0);
	assert_int_equal(f.c.worker_capacity.bytes, 4ULL << 30);
	assert_string_equal(f.c.sources[CONFIG_AT_worker_capacity].text, "4G");
}

static void sizes_are_binary(void **)
{
	static const struct {
		const char *set;
		uint64_t bytes;
		unsigned percent;
	} good[] = { { "worker.capacity=4096", 4096, 0 },
		     { "worker.capacity=1K", 1024, 0 },
		     { "worker.capacity=7m", 7 << 20, 0 },
		     { "worker.capacity=2T", 2ULL << 40, 0 },
		     { "worker.capacity=2GB", 2ULL << 30, 0 },
		     { "worker.capacity=2Gi", 2ULL << 30, 0 },
		     { "worker.capacity=1.5TiB", 3ULL << 39, 0 },
		     { "worker.capacity=0.25g", 1 << 28, 0 },
		     { "worker.capacity=80%", 0, 80 } };
	size_t i;

	for (i = 0; i < ARRAY_SIZE(good); i++) {
		assert_int_equal(load(good[i].set, NULL), 0);
		assert_int_equal(f.c.worker_capacity.bytes, good[i].bytes);
		assert_int_equal(f.c.worker_capacity.percent, good[i].percent);
	}
	refuses_set("worker.capacity=12X", "\"12X\" is not valid; expected a "
					   "size in K, M, G, T, or %");
	refuses_set("worker.capacity=", "expected a size");
	refuses_set("worker.capacity=-1G", "expected a size");
	refuses_set("worker.capacity=1GBs", "expected a size");
	refuses_set("worker.capacity=1.5", "expected a size");
	refuses_set("worker.capacity=1.5%", "expected a size");
	refuses_set("worker.capacity=0", "must be greater than zero");
	refuses_set("worker.capacity=101%", "more than the whole disk");
	refuses_set("worker.capacity=99999999T", "too large");
	refuses_set("worker.capacity=99999999999999999999", "expected a size");
}

static void times_have_a_unit(void **)
{
	assert_int_equal(load("fuse.attr-ttl=250ms", NULL), 0);
	assert_int_equal(f.c.fuse_attr_ttl, 250);
	assert_int_equal(load("fuse.attr-ttl=1h", NULL), 0);
	assert_int_equal(f.c.fuse_attr_ttl, 3600000);
	assert_int_equal(load("fuse.attr-ttl=0", NULL), 0);
	assert_int_equal(f.c.fuse_attr_ttl, 0);
	refuses_set("fuse.attr-ttl=5", "has no unit; expected a duration");
	refuses_set("fuse.attr-ttl=5 s", "expected a duration");
	refuses_set("fuse.attr-ttl=soon", "expected a duration");
	refuses_set("fuse.attr-ttl=99999999999999999d", "expected a duration");
}

static void blocks_are_powers_of_two(void **)
{
	assert_int_equal(load("block.size=4G", NULL), 0);
	assert_int_equal(f.c.block_size.bytes, 1ULL << 32);
	refuses_set("block.size=100M", "not a power of two; expected 1M to 4G");
	refuses_set("block.size=512K", "1M to 4G");
	refuses_set("block.size=8G", "1M to 4G");
	refuses_set("block.size=50%", "1M to 4G");
}

static void loops_are_a_number_or_auto(void **)
{
	assert_int_equal(load("worker.loops=64", NULL), 0);
	assert_int_equal(f.c.worker_loops, 64);
	refuses_set("worker.loops=0", "auto, or 1 to 1024");
	refuses_set("worker.loops=1025", "auto, or 1 to 1024");
	refuses_set("worker.loops=2x", "auto, or 1 to 1024");
}

static void lists_are_commas_or_yaml(void **)
{
	write_file("master.addresses: [10.0.0.1:7000, 'unix:/run/m']\n");
	loads();
	assert_string_equal(f.c.master_addresses[0], "10.0.0.1:7000");
	assert_string_equal(f.c.master_addresses[1], "unix:/run/m");
	assert_null(f.c.master_addresses[2]);
	assert_int_equal(load("master.addresses=a:1 , [::1]:2", NULL), 0);
	assert_string_equal(f.c.master_addresses[0], "a:1");
	assert_string_equal(f.c.master_addresses[1], "[::1]:2");
	assert_null(f.c.master_addresses[2]);
}

static void addresses_have_a_host_and_a_port(void **)
{
	static const char *const bad[] = { "7000",     ":7000",   "host:",
					   "h:70000",  "::1:5",   "[]:5",
					   "a:1,,b:2", "unix:/a", "h:1x" };
	char set[64];
	size_t i;

	for (i = 0; i < ARRAY_SIZE(bad); i++) {
		snprintf(set, sizeof(set), "master.listen=%s", bad[i]);
		refuses_set(set, "expected HOST:PORT");
	}
	refuses_set("master.addresses=unix:relative", "unix:/PATH");
}

static void each_directory_has_its_room(void **)
{
	write_file("worker:\n  dirs:\n    - path: /ssd0/\n"
		   "      capacity: 500G\n    - /ssd 1=50%\n");
	loads();
	assert_int_equal(f.c.worker_dirs.n, 2);
	assert_string_equal(f.c.worker_dirs.at[0].path, "/ssd0");
	assert_int_equal(f.c.worker_dirs.at[0].capacity.bytes, 500ULL << 30);
	assert_string_equal(f.c.worker_dirs.at[1].path, "/ssd 1");
	assert_int_equal(f.c.worker_dirs.at[1].capacity.percent, 50);
	assert_int_equal(load("worker.dirs=/a=1G,/b=2G", NULL), 0);
	assert_int_equal(f.c.worker_dirs.n, 2);
	assert_string_equal(f.c.worker_dirs.at[1].path, "/b");
	assert_null(f.c.worker_dirs.at[0].tier);
	refuses_set("worker.dirs=/a", "has no size");
	refuses_set("worker.dirs=a=1G", "expected /PATH=SIZE");
	refuses_set("worker.dirs=/a=1G,/a/b=1G", "one inside another");
	refuses_set("worker.dirs=/a=1G,/a/=1G", "a directory twice");
	refuses("worker.dirs:\n  - path: /a\n    size: 1G\n",
		"acached.conf:2: worker.dirs: list items must be");
	refuses("worker.dirs:\n  - '/a,b=1G'\n", "without commas");
}

static void a_directory_may_say_its_tier(void **)
{
	write_file("worker:\n  dirs:\n    - path: /ssd0\n"
		   "      tier: hdd\n      capacity: 50%\n    - /a:b=1G\n");
	loads();
	assert_string_equal(f.c.worker_dirs.at[0].path, "/ssd0");
	assert_string_equal(f.c.worker_dirs.at[0].tier, "hdd");
	assert_int_equal(f.c.worker_dirs.at[0].capacity.percent, 50);
	assert_string_equal(f.c.worker_dirs.at[1].path, "/a:b");
	assert_null(f.c.worker_dirs.at[1].tier);
	assert_int_equal(load("worker.dirs=/m=1G:memory,/s=2G:ssd", NULL), 0);
	assert_int_equal(f.c.worker_dirs.at[0].capacity.bytes, 1ULL << 30);
	assert_string_equal(f.c.worker_dirs.at[0].tier, "memory");
	assert_string_equal(f.c.worker_dirs.at[1].tier, "ssd");
	refuses_set("worker.dirs=/a=1G:tape", "not memory, ssd or hdd");
	refuses_set("worker.dirs=/a=1G:", "not memory, ssd or hdd");
	refuses_set("worker.dirs=/a=:ssd", "expected /PATH=SIZE");
}

static void a_rate_is_in_bytes(void **)
{
	assert_int_equal(load("worker.move-rate=3M", NULL), 0);
	assert_int_equal(f.c.worker_move_rate, 3ULL << 20);
	refuses_set("worker.idle-time=0", "1s or more");
	refuses_set("worker.move-rate=50%", "bytes per second");
	refuses_set("worker.move-rate=0", "greater than zero");
}

static void an_unknown_key_is_refused_with_its_line(void **)
{
	refuses("\nworker:\n  capacty: 1G\n",
		"acached.conf:3: unknown key worker.capacty; did you mean "
		"worker.capacity?");
	refuses("turbo: on\n", "acached.conf:1: unknown key turbo; acached "
			       "admin config --explain");
	refuses("worker:\n  many:\n    - 1\n", "unknown key worker.many");
	write_file("");
	refuses_set("log.levle=info",
		    "--set: unknown key log.levle; did you mean log.level?");
	refuses_set("log.level", "expected KEY=VALUE");
	setenv("ACACHED_WORKER_CAPACTY", "1G", 1);
	assert_int_equal(load(NULL, NULL), -EINVAL);
	says("environment variable ACACHED_WORKER_CAPACTY matches no");
}

static void other_variables_are_left_alone(void **)
{
	setenv("ACACHED_MASTER", "unix:/run/m", 1);
	loads();
}

static void the_variables_of_kubernetes_services_are_ignored(void **)
{
	setenv("ACACHED_MASTER_SERVICE_HOST", "10.0.0.1", 1);
	setenv("ACACHED_MASTER_SERVICE_PORT", "7000", 1);
	setenv("ACACHED_API_SERVICE_PORT_S3", "9000", 1);
	setenv("ACACHED_MASTER_PORT", "tcp://10.0.0.1:7000", 1);
	setenv("ACACHED_WORKER_0_PORT_7001_UDP", "udp://10.0.0.1:7001", 1);
	setenv("ACACHED_CSI_PORT_80_TCP_ADDR", "10.0.0.1", 1);
	loads();
	setenv("ACACHED_MASTER_PORT", "7000", 1);
	assert_int_equal(load(NULL, NULL), -EINVAL);
	says("environment variable ACACHED_MASTER_PORT matches no");
}

static void a_bad_value_is_refused_with_its_line(void **)
{
	refuses("log:\n  level: loud\n",
		"acached.conf:2: log.level: \"loud\" is not valid; expected "
		"error, warn, info, debug");
	refuses("state.dir: here\n", "expected an absolute path");
	refuses("log.level:\n  a: b\n", "log.level: expected a single value");
	refuses("log.level: info\nlog:\n  level: info\n",
		"acached.conf:3: log.level is set twice (also at ");
}

static void what_is_not_yaml_is_refused_with_its_line(void **)
{
	refuses("a: 1\n]\n", "acached.conf:2: ");
	refuses("- a\n", "acached.conf:1: expected a map of keys");
	refuses("a: &x\n  b: *x\n", "nested too deeply");
	f.file = "/no/such/file";
	assert_int_equal(load(NULL, NULL), -ENOENT);
	says("/no/such/file: No such file");
}

/* The configuration of a small worker, as editors save it. */
static void a_file_may_be_saved_in_any_form(void **)
{
	static const char *const same[] = {
		"# \xc3\xbc\nworker:\n  capacity: 5G\nlog.level: warn\n",
		"\xef\xbb\xbfworker:\n  capacity: 5G\nlog.level: warn",
		"worker:\r\n  capacity: 5G\r\nlog.level: warn\r\n",
		"worker:\r  capacity: 5G\rlog.level: warn\r",
		("---\nworker:  \n  capacity: \"5G\"  # most\n \n"
		 "log.level: 'warn'\n\n\n"),
	};
	static const char wide[] = "\xff\xfel\0o\0g\0.\0l\0e\0v\0e\0l\0:\0 "
				   "\0w\0a\0r\0n\0\r\0\n";
	size_t i;
	FILE *file;

	for (i = 0; i < ARRAY_SIZE(same); i++) {
		write_file(same[i]);
		loads();
		assert_int_equal(f.c.worker_capacity.bytes, 5ULL << 30);
		assert_string_equal(f.c.log_level, "warn");
	}
	file = fopen(f.file, "we");
	assert_non_null(file);
	fwrite(wide, 1, sizeof(wide), file);
	fclose(file);
	loads();
	assert_string_equal(f.c.log_level, "warn");
	refuses("log.level: info\n# \xfc\n",
		"acached.conf:2: invalid leading UTF-8 octet; save it as");
	refuses("worker:\n\tcapacity: 5G\n",
		"acached.conf:2: found character that cannot start any token: "
		"indent with spaces");
	refuses("log.level:\xc2\xa0info\nstate.dir: /a\n",
		"acached.conf:1: this line contains a no-break space");
}

/* `n` times `text` between `head` and `tail`, in less than a second. */
static void refuses_at_once(const char *head, const char *text, size_t n,
			    const char *tail, const char *words)
{
	const size_t len = strlen(text);
	char *all = mem_alloc(strlen(head) + n * len + strlen(tail) + 1);
	char *to = stpcpy(all, head);
	const clock_t start = clock();

	for (; n; n--)
		to = stpcpy(to, text);
	strcpy(to, tail);
	refuses(all, words);
	assert_true(clock() - start < CPU_TIME_FACTOR * CLOCKS_PER_SEC);
	free(all);
}

static void what_is_too_much_is_refused_at_once(void **)
{
	refuses_at_once("log: ", "[", 500000, "", "nested too deeply");
	refuses_at_once("log: ", "{a: ", 200000, "", "nested too deeply");
	refuses_at_once("a: &a {", "k: {}, ", 100,
			"}\nb: &b {x: *a, y: *a}\n"
			"c: &c {x: *b, y: *b, z: *b, u: *b}\n"
			"d: &d {x: *c, y: *c, z: *c, u: *c}\n"
			"e: {x: *d, y: *d, z: *d, u: *d}\n",
			"too many keys");
	refuses_at_once("worker.dirs: [", "/a=1G, ", 100000, "]\n",
			"names more than 1024 directories");
}

static void beyond_loopback_a_key_is_needed(void **)
{
	static const char *const near[] = { "127.0.0.1:0", "localhost:7000",
					    "[::1]:7000", "127.9.9.9:1" };
	static const char *const far[] = { "0.0.0.0:0", "127.evil.org:1",
					   "[::]:1", "worker7:1" };
	char set[64];
	size_t i;

	for (i = 0; i < ARRAY_SIZE(near); i++) {
		snprintf(set, sizeof(set), "worker.listen=%s", near[i]);
		assert_int_equal(load(set, NULL), 0);
	}
	for (i = 0; i < ARRAY_SIZE(far); i++) {
		snprintf(set, sizeof(set), "worker.listen=%s", far[i]);
		refuses_set(set, "--set: worker.listen: a non-loopback address "
				 "requires cluster.key-file");
		assert_int_equal(load(set, "cluster.key-file=/etc/k"), 0);
	}
	refuses_set("master.http=0.0.0.0:9000", "non-loopback address");
	refuses_set("master.listen=127.0.0.1:1,0.0.0.0:1",
		    "non-loopback address");
}

static void impossible_combinations_are_refused(void **)
{
	assert_int_equal(load("worker.dirs=/a=1G", "worker.capacity=1G"),
			 -EINVAL);
	says("--set: worker.capacity: cannot be combined with worker.dirs");
	assert_int_equal(
		load("master.http=127.0.0.1:90", "worker.http=127.0.0.1:90"),
		-EINVAL);
	says("worker.http: another key already uses this address");
	assert_int_equal(
		load("master.http=127.0.0.1:0", "worker.http=127.0.0.1:0"), 0);
}

static void a_port_alone_is_one_of_the_loopback_address(void **)
{
	loads();
	assert_string_equal(f.c.api_s3, "");
	assert_int_equal(load("api.s3=9000", "api.web=:9001"), 0);
	assert_string_equal(f.c.api_s3, "127.0.0.1:9000");
	assert_string_equal(f.c.api_web, "127.0.0.1:9001");
	assert_int_equal(load("api.s3=0.0.0.0:9000", "api.webhdfs=[::]:9870"),
			 0);
	assert_string_equal(f.c.api_s3, "0.0.0.0:9000");
	assert_string_equal(f.c.api_webhdfs, "[::]:9870");
	refuses_set("api.s3=65536", "PORT, or HOST:PORT");
	refuses_set("api.s3=myhost", "PORT, or HOST:PORT");
	refuses_set("api.s3=:", "PORT, or HOST:PORT");
}

static void a_port_has_one_use_however_it_is_written(void **)
{
	assert_int_equal(load("api.s3=9000", "api.web=9000"), -EINVAL);
	says("api.web: another key already uses this address");
	assert_int_equal(load("master.http=127.0.0.1:9000", "api.s3=:9000"),
			 -EINVAL);
	says("api.s3: another key already uses this address");
	assert_int_equal(load("api.s3=0", "api.web=0"), 0);
}

TEST_MAIN(TEST_WITH(the_variables_of_kubernetes_services_are_ignored),
	  TEST_WITH(a_port_alone_is_one_of_the_loopback_address),
	  TEST_WITH(a_port_has_one_use_however_it_is_written),
	  TEST_WITH(nothing_given_is_every_default),
	  TEST_WITH(keys_may_be_nested_dotted_or_both),
	  TEST_WITH(an_empty_file_is_a_file), TEST_WITH(the_later_source_wins),
	  TEST_WITH(sizes_are_binary), TEST_WITH(times_have_a_unit),
	  TEST_WITH(blocks_are_powers_of_two),
	  TEST_WITH(loops_are_a_number_or_auto),
	  TEST_WITH(lists_are_commas_or_yaml),
	  TEST_WITH(addresses_have_a_host_and_a_port),
	  TEST_WITH(each_directory_has_its_room),
	  TEST_WITH(a_directory_may_say_its_tier),
	  TEST_WITH(a_rate_is_in_bytes),
	  TEST_WITH(an_unknown_key_is_refused_with_its_line),
	  TEST_WITH(other_variables_are_left_alone),
	  TEST_WITH(a_bad_value_is_refused_with_its_line),
	  TEST_WITH(what_is_not_yaml_is_refused_with_its_line),
	  TEST_WITH(a_file_may_be_saved_in_any_form),
	  TEST_WITH(what_is_too_much_is_refused_at_once),
	  TEST_WITH(beyond_loopback_a_key_is_needed),
	  TEST_WITH(impossible_combinations_are_refused))
