/*
 * Verifies Kerberos tickets for WebHDFS through GSSAPI.
 *
 * The keytab is read for each negotiation, so new keys need no restart.  The
 * KDC is never contacted.  The library's replay cache rejects replayed
 * requests.
 */
#include "api/webhdfs/auth_spnego.h"

#include <errno.h>
#include <gssapi/gssapi_ext.h>
#include <gssapi/gssapi_krb5.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "codec/base64.h"

static int spnego_failed(struct err *err, OM_uint32 major, OM_uint32 minor)
{
	gss_buffer_desc what = GSS_C_EMPTY_BUFFER, why = GSS_C_EMPTY_BUFFER;
	OM_uint32 ignored;
	const gss_buffer_desc *message = &why;

	if (minor)
		gss_display_status(&ignored, minor, GSS_C_MECH_CODE,
				   GSS_C_NO_OID, &(OM_uint32){ 0 }, &why);
	if (!why.length || GSS_ROUTINE_ERROR(major) == GSS_S_DEFECTIVE_TOKEN ||
	    GSS_ROUTINE_ERROR(major) == GSS_S_BAD_MECH) {
		gss_display_status(&ignored, major, GSS_C_GSS_CODE,
				   GSS_C_NO_OID, &(OM_uint32){ 0 }, &what);
		message = &what;
	}
	err_set(err, -EKEYREJECTED, "Kerberos: %.*s", (int)message->length,
		message->value ? (char *)message->value : "");
	gss_release_buffer(&ignored, &what);
	gss_release_buffer(&ignored, &why);
	return -EKEYREJECTED;
}

/* Acquires credentials for the HTTP service of any host.  Java sends plain
 * Kerberos tokens, and other clients wrap them in SPNEGO.  `wrapped` enables
 * SPNEGO, which hides the cause of a failure. */
static int spnego_log_in(const char *keytab, bool wrapped, gss_cred_id_t *cred,
			 struct err *err)
{
	gss_OID_desc oids[] = { *gss_mech_krb5,
				{ 6, (void *)"\x2b\x06\x01\x05\x05\x02" } };
	gss_OID_set_desc mechanisms = { wrapped ? 2 : 1, oids };
	gss_key_value_element_desc place = { "keytab", keytab };
	gss_key_value_set_desc store = { 1, &place };
	gss_buffer_desc service = { 4, (void *)"HTTP" };
	gss_name_t name = GSS_C_NO_NAME;
	OM_uint32 major, minor, ignored;

	major = gss_import_name(&minor, &service, GSS_C_NT_HOSTBASED_SERVICE,
				&name);
	if (!major)
		major = gss_acquire_cred_from(&minor, name, GSS_C_INDEFINITE,
					      &mechanisms, GSS_C_ACCEPT, &store,
					      cred, NULL, NULL);
	gss_release_name(&ignored, &name);
	return major ? spnego_failed(err, major, minor) : 0;
}

int spnego_check_keytab(const char *keytab, struct err *err)
{
	gss_cred_id_t cred = GSS_C_NO_CREDENTIAL;
	const int rv = spnego_log_in(keytab, false, &cred, err);

	gss_release_cred(&(OM_uint32){ 0 }, &cred);
	return rv;
}

/* Follows Hadoop's DEFAULT auth_to_local rule.  Backslashes are rejected,
 * because they could escape an @ or a / inside a name. */
char *spnego_name_of(const char *principal, const char *service)
{
	const char *realm = strchr(principal, '@'),
		   *ours = strrchr(service, '@');

	if (!realm || !ours || strchr(principal, '\\') ||
	    strcmp(realm, ours) != 0)
		return NULL;
	return mem_strn(principal, strcspn(principal, "/@"));
}

/* Also releases `name`. */
static char *text_of_name(gss_name_t *name)
{
	gss_buffer_desc shown = GSS_C_EMPTY_BUFFER;
	OM_uint32 minor;
	char *text;

	gss_display_name(&minor, *name, &shown, NULL);
	text = mem_strn(shown.value, shown.length);
	gss_release_buffer(&minor, &shown);
	gss_release_name(&minor, name);
	return text;
}

static int spnego_identify(gss_ctx_id_t context, struct spnego_client *out,
			   struct err *err)
{
	gss_name_t client = GSS_C_NO_NAME, server = GSS_C_NO_NAME;
	OM_uint32 major, minor;
	char *service;

	major = gss_inquire_context(&minor, context, &client, &server, NULL,
				    NULL, NULL, NULL, NULL);
	if (major)
		return spnego_failed(err, major, minor);
	out->principal = text_of_name(&client);
	service = text_of_name(&server);
	out->name = spnego_name_of(out->principal, service);
	if (!out->name)
		err_set(err, -EKEYREJECTED,
			"Kerberos: %s is not in the realm of %s",
			out->principal, service);
	free(service);
	return out->name ? 0 : -EKEYREJECTED;
}

static int spnego_step(gss_cred_id_t cred, gss_buffer_desc token,
		       struct spnego_client *out, struct err *err)
{
	gss_buffer_desc reply = GSS_C_EMPTY_BUFFER;
	gss_ctx_id_t context = GSS_C_NO_CONTEXT;
	struct text encoded = { 0 };
	OM_uint32 major, minor;
	int rv;

	major = gss_accept_sec_context(&minor, &context, cred, &token,
				       GSS_C_NO_CHANNEL_BINDINGS, NULL, NULL,
				       &reply, NULL, NULL, NULL);
	if (major == GSS_S_COMPLETE)
		rv = spnego_identify(context, out, err);
	else if (GSS_ERROR(major))
		rv = spnego_failed(err, major, minor);
	else
		rv = err_set(err, -EKEYREJECTED,
			     "Kerberos: the request has no ticket for this "
			     "service; run kinit, and use the host name from "
			     "the service principal HTTP/HOST");
	if (!rv && reply.length)
		base64_add(&encoded, reply.value, reply.length, false);
	out->reply = encoded.at;
	gss_release_buffer(&minor, &reply);
	gss_delete_sec_context(&minor, &context, GSS_C_NO_BUFFER);
	return rv;
}

int spnego_accept(const char *keytab, const char *encoded,
		  struct spnego_client *out, struct err *err)
{
	gss_cred_id_t cred = GSS_C_NO_CREDENTIAL;
	struct text token = { 0 };
	int rv;

	if (!base64_decode(&token, encoded, strlen(encoded)) || !token.len)
		rv = err_set(err, -EKEYREJECTED,
			     "Negotiate must be followed by a base64 token");
	else
		rv = spnego_log_in(keytab, true, &cred, err);
	if (!rv)
		rv = spnego_step(cred, (gss_buffer_desc){ token.len, token.at },
				 out, err);
	gss_release_cred(&(OM_uint32){ 0 }, &cred);
	text_close(&token);
	return rv;
}
