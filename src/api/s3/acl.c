/*
 * The S3 operations that get and set the ACL of an object or a bucket.  acl.h
 * describes how ACLs map to file permissions.
 */
#include "api/s3/acl.h"

#include <errno.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>

#include "api/files/change.h"
#include "api/request/users.h"
#include "api/s3/routes.h"
#include "api/s3/write.h"

#define POLICY "AccessControlPolicy"
#define GRANT  POLICY "/AccessControlList/Grant"

#define ALL_USERS "http://acs.amazonaws.com/groups/global/AuthenticatedUsers"

enum { DOCUMENT_MAX = 64 << 10, GRANTS_MAX = 5 };

struct acl_grant {
	const char *grantee; /* an ID, or ALL_USERS */
	const char *permission;
};

struct acl_grants {
	size_t n; /* may exceed GRANTS_MAX; the excess is not stored */
	struct acl_grant at[GRANTS_MAX];
};

struct acl_policy {
	struct s3_gateway_write w;
	struct acl_grants grants;
	struct acl_grant grant; /* the <Grant> being parsed */
	bool has_policy;
};

static int acl_refuse(struct s3_request *s)
{
	return s3_refuse(s, S3_AccessControlListNotSupported,
			 "S3 ACLs cannot grant access; change the file's "
			 "permissions with `acached fs chmod` instead");
}

static int acl_check_field(struct s3_request *s, const struct http_pair *field)
{
	static const char grant[] = "x-amz-grant-";

	if (strncasecmp(field->name, grant, strlen(grant)) == 0)
		return acl_refuse(s);
	if (strcasecmp(field->name, "x-amz-acl") == 0 && field->value[0] &&
	    strcmp(field->value, "private") != 0 &&
	    strcmp(field->value, "bucket-owner-read") != 0 &&
	    strcmp(field->value, "bucket-owner-full-control") != 0)
		return acl_refuse(s);
	return 0;
}

int s3_acl_check(struct s3_request *s)
{
	const struct http_pair *p;

	for (p = s->base.head.fields; p->name; p++)
		if (acl_check_field(s, p))
			return -EBADMSG;
	for (p = s->base.head.arguments; p->name; p++)
		if (acl_check_field(s, p))
			return -EBADMSG;
	return 0;
}

bool s3_acl_is_private(const struct s3_request *s)
{
	const char *acl = s3_header(s, "x-amz-acl");

	return acl && strcmp(acl, "private") == 0;
}

void s3_acl_make_private(struct s3_request *s, const struct files_found *f,
			 api_request_fn done)
{
	const struct client_set_attr closed = {
		.given = GIVEN_MODE,
		.mode = f->attr.mode & 07700,
	};

	if (f->attr.mode & (S_IRWXG | S_IRWXO))
		change_attr(&s->base, f->path, &closed, done);
	else
		done(&s->base, 0);
}

static void grants_add(struct acl_grants *g, struct acl_grant grant)
{
	if (g->n < GRANTS_MAX)
		g->at[g->n] = grant;
	g->n++;
}

/* Converts file permissions to grants.  The owner's grant comes first. */
static struct acl_grants grants_of(struct api_request *req,
				   const struct attr *a)
{
	const char *group = api_request_printf(req, "group-%u", a->gid);
	struct acl_grants g = { 0 };

	grants_add(&g,
		   (struct acl_grant){ api_request_printf(req, "%u", a->uid),
				       "FULL_CONTROL" });
	if (a->mode & S_IRGRP)
		grants_add(&g, (struct acl_grant){ group, "READ" });
	if (a->mode & S_IWGRP)
		grants_add(&g, (struct acl_grant){ group, "WRITE" });
	if (a->mode & S_IROTH)
		grants_add(&g, (struct acl_grant){ ALL_USERS, "READ" });
	if (a->mode & S_IWOTH)
		grants_add(&g, (struct acl_grant){ ALL_USERS, "WRITE" });
	return g;
}

/* ---- getting ---- */

/* `name` may be NULL. */
static void xml_add_grant(struct text *t, const struct acl_grant *g,
			  const char *name)
{
	const bool of_all = strcmp(g->grantee, ALL_USERS) == 0;

	text_addf(t,
		  "<Grant><Grantee "
		  "xmlns:xsi=\"http://www.w3.org/2001/XMLSchema-instance\" "
		  "xsi:type=\"%s\">",
		  of_all ? "Group" : "CanonicalUser");
	s3_xml_add(t, of_all ? "URI" : "ID", g->grantee);
	if (name)
		s3_xml_add(t, "DisplayName", name);
	text_add(t, "</Grantee>");
	s3_xml_add(t, "Permission", g->permission);
	text_add(t, "</Grant>");
}

static void on_get_target(struct api_request *req, int code,
			  const struct files_found *f)
{
	struct s3_request *s = s3_of(req);
	struct text t = { 0 };
	struct acl_grants g;
	size_t i;

	if (code) {
		s3_fail_code(s, code);
		return;
	}
	g = grants_of(req, &f->attr);
	s3_xml_begin(&t, POLICY);
	s3_xml_owner(s, &t, "Owner", f->attr.uid);
	text_add(&t, "<AccessControlList>");
	xml_add_grant(&t, g.at, users_owner_name(req->api->users, f->attr.uid));
	for (i = 1; i < g.n; i++)
		xml_add_grant(&t, &g.at[i], NULL);
	text_add(&t, "</AccessControlList>");
	s3_respond_xml(s, &t, POLICY);
}

void s3_get_acl(struct s3_request *s)
{
	s3_find_target(s, R_OK, on_get_target);
}

/* ---- setting ---- */

/* Whether `given` equals the first `n` grants of `shown`. */
static bool grants_are(const struct acl_grants *given,
		       const struct acl_grants *shown, size_t n)
{
	const struct acl_grant *a = given->at, *b = shown->at;

	if (given->n != n)
		return false;
	for (; n--; a++, b++)
		if (!a->grantee || strcmp(a->grantee, b->grantee) != 0 ||
		    !a->permission || strcmp(a->permission, b->permission) != 0)
			return false;
	return true;
}

static void on_put_target(struct api_request *req, int code,
			  const struct files_found *f)
{
	struct s3_request *s = s3_of(req);
	const struct acl_policy *a = s->state;
	struct acl_grants shown;

	if (code) {
		s3_fail_code(s, code);
		return;
	}
	shown = grants_of(req, &f->attr);
	if (a->has_policy ? grants_are(&a->grants, &shown, 1)
			  : s3_acl_is_private(s))
		s3_acl_make_private(s, f, s3_write_end_ok);
	else if (a->has_policy && !grants_are(&a->grants, &shown, shown.n))
		s3_fail_code(s, acl_refuse(s));
	else
		s3_respond(s, 200);
}

static void on_acl_element(void *owner, const struct xml_element *e)
{
	struct acl_policy *a = owner;
	struct api_request *req = &a->w.request->base;

	a->has_policy = true;
	if (strcmp(e->path, GRANT) == 0) {
		grants_add(&a->grants, a->grant);
		a->grant = (struct acl_grant){ 0 };
	} else if (strcmp(e->path, GRANT "/Permission") == 0) {
		a->grant.permission = api_request_own(req, mem_str(e->text));
	} else if (strcmp(e->path, GRANT "/Grantee/ID") == 0 ||
		   strcmp(e->path, GRANT "/Grantee/URI") == 0) {
		a->grant.grantee = api_request_own(req, mem_str(e->text));
	}
}

static void on_acl_read(struct api_request *req, int code)
{
	if (code)
		s3_fail_code(s3_of(req), code);
	else
		s3_find_target(s3_of(req), W_OK, on_put_target);
}

void s3_put_acl(struct s3_request *s)
{
	struct s3_gateway_write *w =
		s3_write_begin(s, sizeof(struct acl_policy));

	if (s3_write_check(w))
		s3_fail_code(s, -EBADMSG);
	else
		s3_read_xml(w, DOCUMENT_MAX, false, on_acl_element,
			    on_acl_read);
}
