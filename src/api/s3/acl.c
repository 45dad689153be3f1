#include "api/s3/acl.h"

#include <errno.h>
#include <string.h>
#include <strings.h>

#include "api/s3/routes.h"
#include "api/s3/write.h"

#define POLICY "AccessControlPolicy"
#define GRANT  POLICY "/AccessControlList/Grant"

enum { DOCUMENT_MAX = 64 << 10 };

struct acl_policy {
	struct s3_write w;
	const char *grantee; /* the ID in the first grant */
	unsigned grants;
	bool has_policy, grants_all;
};

static int acl_refuse(struct s3_visit *s)
{
	return s3_refuse(s, S3_AccessControlListNotSupported,
			 "ACLs grant nothing here: change the permissions of "
			 "the file, by acached fs chmod");
}

int s3_acl_check_field(struct s3_visit *s, const struct http_pair *field)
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

static void on_to_be_shown(struct visit *v, int code, const struct found *f)
{
	struct s3_visit *s = s3_of(v);
	struct text t = { 0 }, owner = { 0 };

	if (code) {
		s3_fail_code(s, code);
		return;
	}
	s3_xml_owner(s, &owner, "Grantee", f->attr.uid);
	s3_xml_begin(&t, POLICY);
	s3_xml_owner(s, &t, "Owner", f->attr.uid);
	text_addf(&t,
		  "<AccessControlList><Grant><Grantee "
		  "xmlns:xsi=\"http://www.w3.org/2001/XMLSchema-instance\" "
		  "xsi:type=\"CanonicalUser\"%s"
		  "<Permission>FULL_CONTROL</Permission></Grant>"
		  "</AccessControlList>",
		  strchr(owner.at, '>'));
	text_close(&owner);
	s3_answer_xml(s, &t, POLICY);
}

void s3_get_acl(struct s3_visit *s)
{
	s3_find_target(s, R_OK, on_to_be_shown);
}

/* Whether the policy is the one that is shown. */
static bool acl_is_of_owner(const struct acl_policy *a, uint32_t uid)
{
	struct text owner = { 0 }, id = { 0 };
	bool same;

	if (a->grants != 1 || !a->grants_all || !a->grantee)
		return false;
	s3_xml_owner(a->w.visit, &owner, "Owner", uid);
	s3_xml_add(&id, "ID", a->grantee);
	same = strstr(owner.at, id.at) != NULL;
	text_close(&owner);
	text_close(&id);
	return same;
}

static void on_to_be_set(struct visit *v, int code, const struct found *f)
{
	const struct acl_policy *a = s3_of(v)->state;

	if (!code && a->has_policy && !acl_is_of_owner(a, f->attr.uid))
		code = acl_refuse(s3_of(v));
	s3_write_end_ok(v, code);
}

static void on_acl_element(void *owner, const struct xml_element *e)
{
	struct acl_policy *a = owner;

	a->has_policy = true;
	if (strcmp(e->path, GRANT) == 0)
		a->grants++;
	else if (strcmp(e->path, GRANT "/Permission") == 0)
		a->grants_all = strcmp(e->text, "FULL_CONTROL") == 0;
	else if (strcmp(e->path, GRANT "/Grantee/ID") == 0 && !a->grantee)
		a->grantee = visit_own(&a->w.visit->v, mem_str(e->text));
}

static void on_acl_read(struct visit *v, int code)
{
	if (code)
		s3_fail_code(s3_of(v), code);
	else
		s3_find_target(s3_of(v), W_OK, on_to_be_set);
}

void s3_put_acl(struct s3_visit *s)
{
	struct s3_write *w = s3_write_begin(s, sizeof(struct acl_policy));

	if (s3_write_check(w))
		s3_fail_code(s, -EBADMSG);
	else
		s3_read_xml(w, DOCUMENT_MAX, false, on_acl_element,
			    on_acl_read);
}
