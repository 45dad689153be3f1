/* Implements run_s3.h. */
#include "cli/run/run_s3.h"

#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <inttypes.h>
#include <netinet/in.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "base/size.h"
#include "cli/run/run_s3_options.h"
#include "cli/text.h"
#include "codec/text.h"
#include "runtime/memory/job_page.h"

#define ANY_BUCKET "s3://bucket"
#define BUCKETS    JOB_S3_ROOT "/"

enum {
	FILLS_MS = 10000,
	FILLS_STEP_MS = 5,
	/* The summary names --s3-immutable from this many rechecked reads on,
	 * if they are also a tenth of all. */
	HINT_READS = 10,
};

/* ---- settings ---- */

int run_s3_check(const struct run_settings *s, struct err *err)
{
	if (settings_has_option(&s->sets, "@(api.s3|http.cert-file)"))
		return err_set(err, -EINVAL,
			       "--s3 starts its own gateway; do not set api.s3 "
			       "or http.cert-file");
	return 0;
}

/* The socket never listens, and stays open until the keeper exits.  Only this
 * account can share its port.  SO_REUSEPORT is set last, so that the kernel
 * cannot choose the port of another job. */
int run_s3_reserve_port(struct keeper *k)
{
	const int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0), on = 1;
	struct sockaddr_in a = { .sin_family = AF_INET,
				 .sin_addr.s_addr = htonl(INADDR_LOOPBACK) };
	socklen_t len = sizeof(a);

	if (fd < 0 || bind(fd, (struct sockaddr *)&a, len) ||
	    getsockname(fd, (struct sockaddr *)&a, &len) ||
	    setsockopt(fd, SOL_SOCKET, SO_REUSEPORT, &on, sizeof(on)))
		return err_set(
			&k->cli.err, -errno,
			"cannot reserve a port on 127.0.0.1 for --s3: %m");
	run_words_add(&k->settings.sets, "api.s3=127.0.0.1:%u",
		      (unsigned)ntohs(a.sin_port));
	return 0;
}

static uint64_t run_s3_hash_variable(const char *name)
{
	const char *value = getenv(name);

	return settings_hash(value ? value : "");
}

static uint64_t run_s3_hash_options(const struct run_storage *s)
{
	uint64_t sum = 0;

	for (unsigned i = 0; i < s->ufs_options.n; i++)
		sum += settings_hash(s->ufs_options.at[i]);
	for (unsigned i = 0; i < s->option_files.n; i++)
		sum += settings_hash(s->option_files.at[i]);
	return sum;
}

uint64_t run_s3_environment(const struct run_options *o)
{
	static const char *const names[] = {
		"AWS_PROFILE", "AWS_DEFAULT_PROFILE", "AWS_CONFIG_FILE",
		"AWS_SHARED_CREDENTIALS_FILE", "AWS_ROLE_ARN"
	};
	const char *token = getenv("AWS_SESSION_TOKEN");
	const struct run_words none = { 0 };
	uint64_t sum = settings_identity(ANY_BUCKET, &none);

	for (size_t i = 0; i < ARRAY_SIZE(names); i++)
		sum = sum * 31 + run_s3_hash_variable(names[i]);
	if (!token || !*token)
		token = getenv("AWS_SECURITY_TOKEN");
	/* Each task may have other temporary keys for the same identity. */
	if (!token || !*token)
		sum = sum * 31 + run_s3_hash_variable("AWS_ACCESS_KEY_ID");
	if (!o->n_storages)
		sum += run_s3_hash_options(&o->storages[0]);
	return sum + run_s3_hash_options(&o->s3_storage);
}

static void run_s3_add_view(struct text *t, const struct run_storage *s,
			    bool has_options)
{
	const char *bucket = strstr(s->ufs, "://") + strlen("://");
	const char *prefix = strchrnul(bucket, '/');

	text_addf(t, " %s%s ", s->writable ? "rw" : "ro",
		  has_options ? "+" : "");
	text_encode(t, bucket, (size_t)(prefix - bucket), true);
	text_add(t, " ");
	text_encode(t, prefix, strlen(prefix), true);
	text_add(t, t->at[t->len - 1] == '/' ? " " : "/ ");
	text_encode(t, s->path, strlen(s->path), true);
}

/* Like settings_identity(), but equal for both styles of addressing. */
static uint64_t run_s3_server(const char *uri, const struct run_words *options)
{
	struct run_words lines = { 0 };
	uint64_t identity;

	run_words_add(&lines, "s3.path-style=true"); /* The first one counts. */
	for (unsigned i = 0; i < options->n; i++)
		run_words_add(&lines, "%s", options->at[i]);
	identity = settings_identity(uri, &lines);
	run_words_close(&lines);
	return identity;
}

void run_s3_identify(struct run_settings *s, const struct run_options *o)
{
	struct slot_use *use = &s->use;
	struct text t = { 0 };

	if (o->s3_immutable)
		text_add(&t, JOB_S3_VARIABLE "=immutable");
	else
		text_addf(&t, JOB_S3_VARIABLE "=%" PRIu64, o->s3_max_age_ms);
	text_add(&t, o->s3_any_key ? " any" : " own");
	run_s3_options_encode(&s->s3_options, &t);
	for (unsigned i = 0; i < o->n_storages; i++) {
		const char *uri = o->storages[i].ufs;

		if (fnmatch("s3?([an])://*", uri, FNM_EXTMATCH) != 0 ||
		    run_s3_server(uri, &s->ufs_options[i]) !=
			    run_s3_server(uri, &s->s3_options))
			continue;
		run_s3_add_view(&t, &o->storages[i], s->ufs_options[i].n > 0);
		if (!settings_has_option(&s->ufs_options[i],
					 JOB_S3_INTERVAL_OPTION))
			run_words_add(&s->ufs_options[i],
				      JOB_S3_INTERVAL_OPTION "=%" PRIu64 "ms",
				      o->s3_max_age_ms);
	}
	s->s3_variable = t.at;
	use->storages[use->n++] = (struct slot_storage){
		.identity = settings_identity(ANY_BUCKET, &s->s3_options) +
			    settings_hash(JOB_S3_ROOT),
		.uri = settings_hash(JOB_S3_ROOT),
		.path = settings_hash(JOB_S3_ROOT),
	};
}

/* ---- the buckets of earlier jobs ---- */

bool run_s3_keeps_mount(const struct keeper *k, const char *path,
			const char *uri)
{
	const struct slot_use *was = &k->plan->previous, *is = &k->settings.use;

	return k->o->s3 && was->n &&
	       was->storages[was->n - 1].identity ==
		       is->storages[is->n - 1].identity &&
	       fnmatch(BUCKETS "*", path, FNM_PATHNAME) == 0 &&
	       fnmatch("s3://*", uri, 0) == 0 &&
	       strcmp(path + strlen(BUCKETS), uri + strlen("s3://")) == 0;
}

static int run_s3_on_mounts(void *paths, const void *reply)
{
	const struct mounts_reply *r = reply;

	for (size_t i = 0; i < r->mounts.n; i++) {
		const schema_str *path = &r->mounts.at[i].path;

		if (path->len > strlen(BUCKETS) &&
		    memcmp(path->ptr, BUCKETS, strlen(BUCKETS)) == 0)
			run_words_add(paths, "%.*s", (int)path->len, path->ptr);
	}
	return 0;
}

/* The mount still has the options of the last job. */
static int run_s3_revalidate_bucket(struct keeper *k, const char *path)
{
	const int rv =
		run_s3_options_apply(&k->settings.s3_options, &k->cli, path);

	if (!rv || rv == -ECANCELED)
		return rv;
	return cli_call(&k->cli, client_unmount_by_force(path), NULL, NULL);
}

int run_s3_revalidate(struct keeper *k)
{
	struct run_words paths = { 0 };
	int rv = cli_call(&k->cli, client_mounts(), run_s3_on_mounts, &paths);

	for (unsigned i = 0; !rv && i < paths.n; i++)
		rv = run_s3_revalidate_bucket(k, paths.at[i]);
	run_words_close(&paths);
	return rv;
}

/* ---- the summary ---- */

static bool run_s3_load_port(const struct keeper *k, uint64_t *out)
{
	char *path = mem_printf("%s/api/" JOB_S3_PORT_FILE, k->plan->state_dir);
	const int fd = open(path, O_RDONLY | O_CLOEXEC);
	const bool ok = fd >= 0 && read(fd, out, sizeof(*out)) == sizeof(*out);

	if (fd >= 0)
		close(fd);
	free(path);
	return ok;
}

void run_s3_await_fills(struct keeper *k)
{
	const struct job_s3_report *report = job_page_at(JOB_PAGE_S3);

	for (unsigned ms = 0;
	     ms < FILLS_MS && !keeper_hurries(k) && report->filling;
	     ms += FILLS_STEP_MS)
		cli_wait(&k->cli, FILLS_STEP_MS);
}

int run_s3_read_report(struct keeper *k)
{
	const struct job_s3_report *report = job_page_at(JOB_PAGE_S3);
	uint64_t port;

	if (!run_s3_load_port(k, &port) || !port)
		return err_set(&k->cli.err, -EIO,
			       "the S3 gateway has not started; see the logs "
			       "in %s/log",
			       k->plan->state_dir);
	k->s3_port = (unsigned)port;
	for (size_t i = 0; i < JOB_S3_COUNTERS; i++)
		k->summary.s3[i] = report->counts[i];
	return 0;
}

void run_s3_summarize(struct keeper *k)
{
	const uint64_t *n = k->summary.s3;
	char bytes[32];

	text_size(bytes, sizeof(bytes), n[JOB_S3_READ_BYTES]);
	if (!k->o->quiet)
		fprintf(k->cli.errors,
			"acached: S3 requests: %" PRIu64 " through the cache "
			"(%s), %" PRIu64 " forwarded to the storage\n",
			n[JOB_S3_READS], bytes, n[JOB_S3_FORWARDED]);
	if (!k->o->quiet && n[JOB_S3_RECHECKED] >= HINT_READS &&
	    n[JOB_S3_RECHECKED] >= n[JOB_S3_READS] / 10)
		fprintf(k->cli.errors,
			"acached: %" PRIu64 " S3 reads waited for the storage "
			"to confirm an object again; if no other writer "
			"changes the objects, add --s3-immutable\n",
			n[JOB_S3_RECHECKED]);
	if (!n[JOB_S3_READS])
		cli_warn(
			&k->cli,
			"no S3 read went through the cache: %s; see "
			"doc/guides/s3-programs.md",
			n[JOB_S3_FORWARDED]
				? "all requests had to be forwarded"
				: "the command may ignore AWS_ENDPOINT_URL_S3");
	if (n[JOB_S3_OTHER_KEYS])
		cli_warn(&k->cli,
			 "%" PRIu64 " of the S3 requests named another access "
			 "key than `acached run` has found, and were refused; "
			 "give that client its own endpoint, or add "
			 "--s3-any-key",
			 n[JOB_S3_OTHER_KEYS]);
}

/* ---- the command's environment ---- */

/* Programs differ in which spelling they prefer, so both get the old list. */
static char *run_s3_no_proxy(const char *name, const char *other)
{
	const char *old = getenv(name);

	if (!old || !*old)
		old = getenv(other);
	if (!old || !*old)
		return mem_str("127.0.0.1");
	return mem_printf("%s%s", old,
			  strcmp(old, "*") != 0 ? ",127.0.0.1" : "");
}

/* AWS_ENDPOINT_URL would also redirect the job's calls to other services. */
void run_s3_export(unsigned port)
{
	char *url = mem_printf("http://127.0.0.1:%u", port);
	char *lower = run_s3_no_proxy("no_proxy", "NO_PROXY");
	char *upper = run_s3_no_proxy("NO_PROXY", "no_proxy");

	setenv("AWS_ENDPOINT_URL_S3", url, 1);
	setenv("AWS_ALLOW_HTTP", "true", 1); /* for Rust's object_store */
	setenv("no_proxy", lower, 1);
	setenv("NO_PROXY", upper, 1);
	free(upper);
	free(lower);
	free(url);
}
