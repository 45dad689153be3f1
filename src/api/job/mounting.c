/*
 * Mounts a bucket at its first cached read, with the options of --s3.
 *
 * The first read that accepts the charges of a Requester Pays bucket adds that
 * option to the mount, for the leader's checks and the workers' fetches.
 *
 * Failures: the read goes on, and is forwarded if the cache cannot answer it.
 */
#include <unistd.h>

#include "api/job/job.h"
#include "base/option.h"
#include "security/keyring.h"
#include "security/login.h"
#include "ufs/s3/s3_options.h"

#define PAYS_OPTION "s3.requester-pays"

static schema_str mounting_str(const char *text)
{
	return (schema_str){ text, strlen(text) };
}

/* The user's own option wins, whatever its value. */
static enum job_mount mounting_wanted(const struct job_request *j)
{
	const struct ufs_options given = { j->shared->options,
					   j->shared->n_options,
					   s3_option_aliases, j->bucket->name };

	return job_accepts_charges(j) && !ufs_option_find(&given, PAYS_OPTION)
		       ? JOB_MOUNT_PAYS
		       : JOB_MOUNTED;
}

static struct mount_option mounting_option(struct api_request *req,
					   const char *key, const char *value)
{
	const struct login *login = req->api->env->login;
	const size_t len = strlen(value);
	struct mount_option o = { .key = mounting_str(key),
				  .value = mounting_str(value) };
	struct keyring ring;
	uint8_t *sealed;

	if (!option_is_secret(key, strlen(key)))
		return o;
	sealed = api_request_own(req, mem_alloc(len + SECRET_OVERHEAD));
	keyring_current(&ring, login->credential, login->key);
	keyring_seal(&ring, OPTION_SEAL_PURPOSE, key, value, len, sealed);
	keyring_wipe(&ring);
	o.value = mounting_str("");
	o.sealed = (schema_bytes){ sealed, len + SECRET_OVERHEAD };
	return o;
}

static schema_mount_option_array mounting_options(struct job_request *j)
{
	const struct job_shared *s = j->shared;
	struct api_request *req = &j->s3.base;
	struct mount_option *at =
		api_request_own(req, mem_array(s->n_options + 1, sizeof(*at)));
	size_t n;

	for (n = 0; n < s->n_options; n++)
		at[n] = mounting_option(req, s->options[n].key,
					s->options[n].value);
	if (mounting_wanted(j) == JOB_MOUNT_PAYS)
		at[n++] = mounting_option(req, PAYS_OPTION, "true");
	return (schema_mount_option_array){ at, n };
}

static enum job_mount mounting_found(const struct mounts_reply *r,
				     schema_str path)
{
	const schema_str pays = mounting_str(PAYS_OPTION);

	for (size_t i = 0; i < r->mounts.n; i++) {
		const struct mount_info *m = &r->mounts.at[i];

		if (!schema_str_same(&m->path, &path))
			continue;
		for (size_t k = 0; k < m->options.n; k++)
			if (schema_str_same(&m->options.at[k].key, &pays))
				return JOB_MOUNT_PAYS;
		return JOB_MOUNTED;
	}
	return JOB_UNMOUNTED;
}

/* A waiting request may want more than the first one did. */
static void mounting_on_mounted(struct api_request *req, int code, const void *)
{
	struct job_bucket *b = job_of(req)->bucket;
	struct list waiting, *link;

	if (!code)
		b->mount = mounting_wanted(job_of(req));
	list_take(&waiting, &b->mounting);
	while ((link = list_pop_front(&waiting))) {
		struct job_request *j =
			list_entry(link, struct job_request, read.link);

		if (code)
			job_cached_find(j);
		else
			job_mount_and_find(j);
	}
}

/* A test listing would fail for credentials that may read only a prefix. */
static void mounting_on_mounts(struct api_request *req, int code,
			       const void *reply)
{
	struct job_request *j = job_of(req);
	const struct client_mount mount = {
		.path = api_request_printf(req, JOB_S3_ROOT "/%s",
					   j->bucket->name),
		.uri = api_request_printf(req, "s3://%s", j->bucket->name),
		.options = mounting_options(j),
		.uid = geteuid(),
		.gid = getegid(),
		.umask = 077,
		.unchecked = true,
	};

	if (!code && mounting_found(reply, mounting_str(mount.path)) <
			     mounting_wanted(j))
		api_request_run(req, client_mount(&mount), mounting_on_mounted);
	else
		mounting_on_mounted(req, code, reply);
}

void job_mount_and_find(struct job_request *j)
{
	struct job_bucket *b = j->bucket;

	if (b->mount >= mounting_wanted(j)) {
		job_cached_find(j);
		return;
	}
	list_push_back(&b->mounting, &j->read.link);
	if (b->mounting.next == &j->read.link)
		api_request_run(&j->s3.base, client_mounts(),
				mounting_on_mounts);
}
