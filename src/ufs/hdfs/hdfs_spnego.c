/*
 * Obtains Kerberos tickets for WebHDFS with GSSAPI, on the thread pool, and
 * queues the calls that wait for a ticket.
 */
#include "ufs/hdfs/hdfs_spnego.h"

#include <ctype.h>
#include <errno.h>
#include <gssapi/gssapi_ext.h>
#include <gssapi/gssapi_krb5.h>
#include <netdb.h>
#include <openssl/evp.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/mem.h"
#include "runtime/secrets/validity.h"

struct hdfs_spnego {
	struct loop *loop;
	struct workpool *pool;
	/* Copies, because the task may outlive the mount. */
	char *principal, *keytab, *cache;
	struct list waiting;
	bool busy, freed;

	/* These belong to the pool while the task runs. */
	struct task task;
	char *url, *field;
	bool ticket_expires;
	struct err err;
};

/* ---- on the thread pool ---- */

static int spnego_failed(struct hdfs_spnego *s, const char *what,
			 OM_uint32 major, OM_uint32 minor)
{
	const bool unreachable = minor == (OM_uint32)KRB5_KDC_UNREACH;
	gss_buffer_desc why = GSS_C_EMPTY_BUFFER;
	OM_uint32 ignored, more = 0;

	gss_display_status(&ignored, minor ? minor : major,
			   minor ? GSS_C_MECH_CODE : GSS_C_GSS_CODE,
			   GSS_C_NO_OID, &more, &why);
	err_set(&s->err, unreachable ? -EIO : -EACCES,
		"%s requires Kerberos: %.*s; %s", s->url, (int)why.length,
		why.value ? (char *)why.value : "",
		unreachable ? "check the KDC and krb5.conf" : what);
	gss_release_buffer(&ignored, &why);
	return s->err.code;
}

/* As in Hadoop, _HOST stands for the full name of this machine. */
static char *principal_here(const char *principal)
{
	const char *mark = strstr(principal, "/_HOST");
	struct addrinfo hints = { .ai_flags = AI_CANONNAME }, *found = NULL;
	char own[256] = "", *host = own, *at, *whole;

	if (!mark)
		return mem_str(principal);
	gethostname(own, sizeof(own) - 1);
	if (!getaddrinfo(own, NULL, &hints, &found) && found->ai_canonname)
		host = found->ai_canonname;
	for (at = host; *at; at++)
		*at = (char)tolower((unsigned char)*at);
	whole = mem_printf("%.*s/%s%s", (int)(mark - principal), principal,
			   host, mark + strlen("/_HOST"));
	if (found)
		freeaddrinfo(found);
	return whole;
}

/* Frees `text`. */
static OM_uint32 import_name(OM_uint32 *minor, char *text, gss_OID type,
			     gss_name_t *name)
{
	gss_buffer_desc buffer = { strlen(text), text };
	OM_uint32 major = gss_import_name(minor, &buffer, type, name);

	free(text);
	return major;
}

static bool has_default_keytab(void)
{
	const char *name = getenv("KRB5_CLIENT_KTNAME");

	if (name && strncmp(name, "FILE:", 5) == 0)
		name += 5;
	return name && access(name, R_OK) == 0;
}

/* With a keytab, GSSAPI replaces an expired ticket automatically. */
static int spnego_log_in(struct hdfs_spnego *s, gss_OID mechanism,
			 gss_cred_id_t *cred)
{
	gss_key_value_element_desc places[] = {
		{ "ccache", s->cache }, { "client_keytab", s->keytab }
	};
	gss_key_value_set_desc store = { s->keytab ? 2 : 1, places };
	gss_OID_set_desc mechanisms = { 1, mechanism };
	gss_name_t name = GSS_C_NO_NAME;
	OM_uint32 major = 0, minor = 0, left_s = 0;
	int rv = 0;

	if (s->principal)
		major = import_name(&minor, principal_here(s->principal),
				    (gss_OID)GSS_KRB5_NT_PRINCIPAL_NAME, &name);
	if (!major)
		major = gss_acquire_cred_from(&minor, name, GSS_C_INDEFINITE,
					      &mechanisms, GSS_C_INITIATE,
					      s->cache ? &store : NULL, cred,
					      NULL, &left_s);
	if (!major && !s->keytab && !has_default_keytab()) {
		s->ticket_expires = true;
		validity_set(s, time(NULL) + left_s, NOTICE_SESSION,
			     "the Kerberos ticket in %s",
			     s->cache ? s->cache : "the default cache");
	}
	if (major)
		rv = spnego_failed(
			s,
			s->keytab ? "check hdfs.principal and hdfs.keytab-file"
				  : "set hdfs.keytab-file or hdfs.token, or "
				    "run kinit for every master and worker",
			major, minor);
	gss_release_name(&minor, &name);
	return rv;
}

/* Makes the first token of `mechanism` for the service. */
static int spnego_initiate(struct hdfs_spnego *s, gss_OID mechanism,
			   gss_buffer_t token)
{
	const char *host = strstr(s->url, "://") + 3;
	gss_ctx_id_t context = GSS_C_NO_CONTEXT;
	gss_name_t service = GSS_C_NO_NAME;
	gss_cred_id_t cred = GSS_C_NO_CREDENTIAL;
	OM_uint32 major, minor;
	int rv = spnego_log_in(s, mechanism, &cred);

	if (rv)
		return rv;
	major = import_name(
		&minor, mem_printf("HTTP@%.*s", (int)strcspn(host, ":/"), host),
		GSS_C_NT_HOSTBASED_SERVICE, &service);
	if (!major)
		major = gss_init_sec_context(
			&minor, cred, &context, service, mechanism,
			GSS_C_MUTUAL_FLAG, 0, GSS_C_NO_CHANNEL_BINDINGS,
			GSS_C_NO_BUFFER, NULL, token, NULL, NULL);
	if (GSS_ERROR(major))
		rv = spnego_failed(
			s,
			"check that the ticket is valid, and that the name "
			"node's host name matches its principal HTTP/HOST",
			major, minor);
	gss_delete_sec_context(&minor, &context, GSS_C_NO_BUFFER);
	gss_release_name(&minor, &service);
	gss_release_cred(&minor, &cred);
	return rv;
}

static ssize_t spnego_work(struct task *t)
{
	struct hdfs_spnego *s = container_of(t, struct hdfs_spnego, task);
	gss_OID_desc spnego = { 6, (void *)"\x2b\x06\x01\x05\x05\x02" };
	gss_buffer_desc token = GSS_C_EMPTY_BUFFER;
	OM_uint32 minor;
	uint8_t *text;
	int rv;

	/* SPNEGO hides the cause of a failure, so try plain Kerberos first. */
	rv = spnego_initiate(s, (gss_OID)gss_mech_krb5, &token);
	gss_release_buffer(&minor, &token);
	if (!rv)
		rv = spnego_initiate(s, &spnego, &token);
	if (!rv) {
		text = mem_alloc(token.length / 3 * 4 + 5);
		EVP_EncodeBlock(text, token.value, (int)token.length);
		s->field = mem_printf("Negotiate %s", text);
		free(text);
	}
	gss_release_buffer(&minor, &token);
	return rv;
}

static ssize_t spnego_check_work(struct task *t)
{
	struct hdfs_spnego *s = container_of(t, struct hdfs_spnego, task);
	gss_cred_id_t cred = GSS_C_NO_CREDENTIAL;
	const int rv = spnego_log_in(s, (gss_OID)gss_mech_krb5, &cred);

	gss_release_cred(&(OM_uint32){ 0 }, &cred);
	return rv;
}

/* ---- on the loop ---- */

static void spnego_on_worked(struct task *t);

static void spnego_serve_next(struct hdfs_spnego *s)
{
	if (s->busy || list_empty(&s->waiting))
		return;
	s->busy = true;
	s->url = mem_str(
		list_entry(s->waiting.next, struct hdfs_spnego_wait, link)
			->url);
	err_set(&s->err, -ECANCELED, "cancelled"); /* if the pool closes */
	workpool_submit(s->pool, s->loop, &s->task, spnego_work,
			spnego_on_worked);
}

static void spnego_on_worked(struct task *t)
{
	struct hdfs_spnego *s = container_of(t, struct hdfs_spnego, task);
	struct list answered, *link, *next;
	struct hdfs_spnego_wait *w;

	list_init(&answered);
	for (link = s->waiting.next; link != &s->waiting; link = next) {
		next = link->next;
		w = list_entry(link, struct hdfs_spnego_wait, link);
		if (strcmp(w->url, s->url) != 0)
			continue;
		list_remove(link);
		list_push_back(&answered, link);
		if (s->field)
			break;
	}
	while ((link = list_pop_front(&answered))) {
		w = list_entry(link, struct hdfs_spnego_wait, link);
		w->done(w, s->field, &s->err);
	}
	free(s->url);
	free(s->field);
	s->field = NULL;
	s->busy = false;
	if (s->freed)
		hdfs_spnego_free(s);
	else
		spnego_serve_next(s);
}

void hdfs_spnego_request(struct hdfs_spnego *s, struct hdfs_spnego_wait *w)
{
	list_push_back(&s->waiting, &w->link);
	spnego_serve_next(s);
}

void hdfs_spnego_check_ticket(struct hdfs_spnego *s)
{
	if (s->busy || !s->ticket_expires)
		return;
	s->busy = true;
	s->url = mem_str(""); /* which no waiter has */
	workpool_submit(s->pool, s->loop, &s->task, spnego_check_work,
			spnego_on_worked);
}

struct hdfs_spnego *hdfs_spnego_new(const struct ufs_env *env,
				    const struct hdfs_config *c)
{
	struct hdfs_spnego *s = mem_alloc(sizeof(*s));

	s->loop = env->loop;
	s->pool = env->pool;
	list_init(&s->waiting);
	if (c->principal)
		s->principal = mem_str(c->principal);
	if (c->keytab_file) {
		s->keytab = mem_str(c->keytab_file);
		/* One ticket cache per keytab and principal. */
		s->cache = mem_printf("MEMORY:%s %s", s->keytab,
				      c->principal ? c->principal : "");
	} else if (c->ticket_cache) {
		s->cache = mem_str(c->ticket_cache);
	}
	return s;
}

void hdfs_spnego_free(struct hdfs_spnego *s)
{
	s->freed = true;
	if (s->busy)
		return;
	validity_clear(s);
	free(s->principal);
	free(s->keytab);
	free(s->cache);
	free(s);
}
