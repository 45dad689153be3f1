/* Implements azure_login.h. */
#include "ufs/azure/azure_login.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "runtime/secrets/validity.h"
#include "runtime/threads/lock.h"
#include "ufs/azure/azure_call.h"
#include "ufs/azure/azure_cli.h"
#include "ufs/azure/azure_identity.h"
#include "ufs/azure/azure_sign.h"

#define LOG_MODULE "azure"
#include "runtime/report/log.h"
#include "runtime/system/iso_time.h"

enum { SLOW_PROBE_MS = 1000, REMEMBER_PROBE_MS = 60000 };

/* The last token service that was slow to give no token.  A process opens a
 * storage several times, and should wait only once. */
static struct {
	struct mutex mutex;
	char url[512];
	uint64_t until_ms;
} slow_probe = { .mutex = { PTHREAD_MUTEX_INITIALIZER } };

static void login_note_failed_probe(const struct azure_login *l)
{
	const uint64_t now = loop_now_ms(l->azure->ufs.env.loop);

	if (l != l->azure->logins || now - l->opened_ms < SLOW_PROBE_MS)
		return;
	mutex_lock(&slow_probe.mutex);
	snprintf(slow_probe.url, sizeof(slow_probe.url), "%s",
		 l->credential->token_url);
	slow_probe.until_ms = now + REMEMBER_PROBE_MS;
	mutex_unlock(&slow_probe.mutex);
}

static bool login_has_just_failed(const struct azure_login *l)
{
	const char *url = l->credential->token_url;
	bool failed;

	mutex_lock(&slow_probe.mutex);
	failed = url && l->opened_ms < slow_probe.until_ms &&
		 strcmp(url, slow_probe.url) == 0;
	mutex_unlock(&slow_probe.mutex);
	return failed;
}

/* A SAS ends at its `se` parameter, unless a stored access policy has the time.
 */
static void login_register_sas(struct azure_login *l)
{
	const char *at = l->credential->secret;
	char end[64] = "";

	while (at && sscanf(at, "se=%63[^&]", end) != 1)
		if ((at = strchr(at, '&')))
			at++;
	end[text_decode(end, strlen(end), false)] = '\0';
	l->sas_end_s = iso_time_parse(end);
	validity_set(l->azure, l->sas_end_s, NOTICE_TOKEN, "the SAS of %s",
		     l->azure->config.uri);
}

static void login_make_current(struct azure_login *l)
{
	l->azure->login = l;
	if (l->credential->auth == AZURE_SAS)
		login_register_sas(l);
}

static bool login_is_last(const struct azure_login *l)
{
	return l + 1 == l->azure->logins + l->azure->config.n_credentials;
}

static void login_give_way(struct azure_login *l, const struct err *why)
{
	if (l->azure->login != l)
		return;
	log_info("trying the next credentials",
		 "mount=%s source=\"%s\" error=\"%s\"", l->azure->config.uri,
		 l[1].credential->origin, why->msg);
	login_make_current(l + 1);
}

void azure_login_explain(const struct azure *a, struct err *err)
{
	if (a->config.unused.code)
		err_set(err, err->code, "%s; %s", a->config.unused.msg,
			err->msg);
}

bool azure_login_denied(struct azure_login *l, struct err *err)
{
	const char *origin = l->credential->origin;

	if (!login_is_last(l) && l->credential->auth == AZURE_ANONYMOUS) {
		login_give_way(l, err);
		return true;
	}
	if (!login_is_last(l)) {
		const struct azure_credential *next = l[1].credential;
		const bool by_id = next->auth == AZURE_MANAGED_IDENTITY;

		err_set(err, err->code, "%s; to use %s instead of %s, set %s%s",
			err->msg, next->origin, origin,
			by_id ? "azure.client-id" : "azure.auth=",
			by_id ? "" : azure_auth_word(next->auth));
	} else if (origin && !strstr(err->msg, origin)) {
		err_set(err, err->code, "%s; %s was used", err->msg, origin);
	}
	azure_login_explain(l->azure, err);
	return false;
}

/* ---- the callbacks of bearer.h ---- */

static int login_make(void *login, struct bearer_request *q, struct err *err)
{
	const struct azure_login *l = login;
	const int rv = azure_identity_build_request(l->credential, q, err);

	if (l->credential->auth == AZURE_MANAGED_IDENTITY &&
	    l->azure->config.unused.code)
		q->advice = l->azure->config.unused.msg;
	return rv;
}

static int login_poll(void *login, struct text *token, long long *life_s,
		      struct err *err)
{
	struct azure_login *l = login;
	char *output = NULL;
	time_t expires = 0;
	int rv = login_process_poll(l->cli, &l->cli_seen, &output, err);

	if (!rv)
		rv = azure_cli_parse(output, token, &expires, err);
	*life_s = expires ? expires - time(NULL) : 0;
	azure_secret_free(output);
	return rv;
}

static bool login_on_unavailable(void *login, struct err *err)
{
	struct azure_login *l = login, *first = l->azure->logins;

	l->was_absent = err->code == -ENOTCONN;
	if (!login_is_last(l)) {
		login_note_failed_probe(l);
		login_give_way(l, err);
		return true;
	}
	if (l != first)
		err_set(err, first->was_absent ? -EAGAIN : err->code,
			"%s; %s gave no token either", err->msg,
			first->credential->origin);
	login_make_current(first);
	return false;
}

static enum bearer_retries login_retries(const struct azure_login *l)
{
	if (l->credential->auth != AZURE_MANAGED_IDENTITY)
		return BEARER_RETRY_ENTRA;
	if (login_is_last(l))
		return BEARER_RETRY_METADATA;
	return l->credential->lacks_client_id ? BEARER_RETRY_ONCE
					      : BEARER_RETRY_PROBE;
}

/* Every virtual machine of Azure has this tag.  A container there may still be
 * cut off from the metadata service. */
static bool login_is_on_azure(void)
{
	FILE *file = fopen("/sys/class/dmi/id/chassis_asset_tag", "re");
	char tag[64];
	bool is_azure;

	if (!file)
		return false;
	is_azure = fgets(tag, sizeof(tag), file) &&
		   strcmp(tag, "7783-7084-3265-9085-8269-3286-77\n") == 0;
	fclose(file);
	return is_azure;
}

void azure_logins_open(struct azure *a, const char *ca_file)
{
	for (unsigned i = 0; i < a->config.n_credentials; i++) {
		const struct azure_credential *c = &a->config.credentials[i];
		struct azure_login *l = &a->logins[i];

		*l = (struct azure_login){ .azure = a,
					   .credential = c,
					   .opened_ms = loop_now_ms(
						   a->ufs.env.loop) };
		if (c->auth == AZURE_KEY)
			l->signer =
				azure_signer_new(a->config.account, c->secret);
		if (c->auth == AZURE_CLI)
			l->cli = azure_cli_open(c->tenant);
		if (c->auth >= AZURE_CLIENT_SECRET)
			l->bearer = bearer_new(&(struct bearer_config){
				.loop = a->ufs.env.loop,
				.ca_file = ca_file,
				.proxies = a->http.proxies,
				.make = login_make,
				.poll = l->cli ? login_poll : NULL,
				.unavailable = login_on_unavailable,
				.owner = l,
				.retries = login_retries(l),
				.is_expected = login_is_on_azure(),
				.expiry = a->ufs.env.expiry,
				.origin = c->origin,
			});
	}
	/* If the others fail too, the first is tried after all. */
	a->logins->was_absent =
		!login_is_last(a->logins) && login_has_just_failed(a->logins);
	login_make_current(&a->logins[a->logins->was_absent ? 1 : 0]);
}

void azure_logins_close(struct azure *a)
{
	validity_clear(a);
	for (unsigned i = 0; i < a->config.n_credentials; i++) {
		bearer_free(a->logins[i].bearer);
		azure_signer_free(a->logins[i].signer);
		if (a->logins[i].cli)
			login_process_close(a->logins[i].cli);
	}
}
