/*
 * The WebHDFS operations on extended attributes.
 *
 * As in HDFS, all users can use "user.*", and the superuser can also use
 * "trusted.*".  acached's internal attributes can be neither read nor changed,
 * so that distcp does not copy them.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "api/files/change.h"
#include "api/request/users.h"
#include "api/webhdfs/operations.h"
#include "api/webhdfs/xattr_value.h"

#define NAME_PARAMETER "xattr.name"

struct xattr_query {
	bool values; /* false: list only the names */
	enum xattr_encoding encoding;
};

static bool has_prefix(const char *name, const char *prefix)
{
	return strncmp(name, prefix, strlen(prefix)) == 0 &&
	       name[strlen(prefix)];
}

static bool is_visible(const struct api_request *req, const char *name)
{
	return has_prefix(name, "user.") ||
	       (has_prefix(name, "trusted.") && req->user->uid == 0 &&
		!has_prefix(name, "trusted.acached."));
}

/* Returns true if the user may access the attribute.  Otherwise sends the error
 * response. */
static bool is_allowed(struct api_request *req, const char *name)
{
	static const char *const others[] = { "trusted.", "system.",
					      "security.", "raw." };

	if (is_visible(req, name))
		return true;
	for (size_t i = 0; i < ARRAY_SIZE(others); i++) {
		if (!has_prefix(name, others[i]))
			continue;
		webhdfs_throw(req, THROW_ACCESS,
			      "User doesn't have permission for xattr: %s",
			      name);
		return false;
	}
	webhdfs_throw(req, THROW_HADOOP_ARGUMENT,
		      "An XAttr name must be prefixed with "
		      "user/trusted/security/system/raw, followed by a '.'");
	return false;
}

/* ---- getting and listing ---- */

static json_t *describe(const struct xattr_query *s, const char *name,
			const struct xattr *x)
{
	struct text value = { 0 };
	json_t *described;

	if (!s->values)
		return webhdfs_string(name);
	xattr_value_write(&value, s->encoding, x->value.ptr, x->value.len);
	described = json_pack("{so ss%}", "name", webhdfs_string(name), "value",
			      value.at, value.len);
	text_close(&value);
	return described;
}

/* Adds the attributes that the request names.  On error, sends the response and
 * returns false. */
static bool add_named(struct api_request *req, const struct xattr_query *s,
		      const schema_xattr_array *xattrs, json_t *list)
{
	const struct xattr *x;

	for (const struct http_pair *p = req->head.arguments; p->name; p++) {
		if (strcasecmp(p->name, NAME_PARAMETER) != 0 || !p->value[0])
			continue;
		if (!is_allowed(req, p->value))
			return false;
		x = files_xattr(xattrs, p->value);
		if (!x) {
			webhdfs_throw(req, THROW_NO_XATTR,
				      "At least one of the attributes provided "
				      "was not found.");
			return false;
		}
		json_array_append_new(list, describe(s, p->value, x));
	}
	return true;
}

static void on_xattrs(struct api_request *req, int code,
		      const schema_xattr_array *xattrs, void *query)
{
	const struct xattr_query *s = query;
	json_t *list;
	bool all;
	char *text;

	if (code) {
		webhdfs_fail(req, code);
		return;
	}
	list = json_array();
	if (s->values && !add_named(req, s, xattrs, list)) {
		json_decref(list);
		return;
	}
	all = json_array_size(list) == 0;
	for (size_t i = 0; all && i < xattrs->n; i++) {
		text = mem_strn(xattrs->at[i].name.ptr, xattrs->at[i].name.len);
		if (is_visible(req, text))
			json_array_append_new(
				list, describe(s, text, &xattrs->at[i]));
		free(text);
	}
	if (s->values) {
		webhdfs_json(req, "XAttrs", list);
		return;
	}
	text = json_dumps(list, JSON_COMPACT); /* JSON inside a JSON string */
	webhdfs_json(req, "XAttrNames", json_string(text));
	json_decref(list);
	free(text);
}

static void on_found(struct api_request *req, int code,
		     const struct files_found *found)
{
	if (webhdfs_is_found(req, code))
		files_xattrs(req, &found->attr, on_xattrs,
			     webhdfs_state(req, sizeof(struct xattr_query)));
}

void webhdfs_listxattrs(struct api_request *req)
{
	files_find(req,
		   &(struct files_query){ .path = req->path, .access = R_OK },
		   on_found);
}

/* The HttpFS client specifies no encoding, and accepts any. */
void webhdfs_getxattrs(struct api_request *req)
{
	static const char *const encodings[] = { "TEXT", "HEX", "BASE64",
						 NULL };
	struct xattr_query *s = webhdfs_state(req, sizeof(*s));
	unsigned given = 0;

	if (!webhdfs_words(req, "encoding", encodings, &given))
		return;
	s->values = true;
	s->encoding = given ? __builtin_ctz(given) : ENCODING_BASE64;
	webhdfs_listxattrs(req);
}

/* ---- setting and removing ---- */

static void on_set(struct api_request *req, int code)
{
	const char *name = strchr(webhdfs_text(req, NAME_PARAMETER), '.') + 1;

	if (code == -EEXIST)
		webhdfs_throw(req, THROW_IO,
			      "XAttr: %s already exists. The REPLACE flag must "
			      "be specified.",
			      name);
	else if (code == -ENODATA)
		webhdfs_throw(req, THROW_IO,
			      "XAttr: %s does not exist. The CREATE flag must "
			      "be specified.",
			      name);
	else
		webhdfs_done(req, code);
}

void webhdfs_setxattr(struct api_request *req)
{
	static const char *const flags[] = { "CREATE", "REPLACE", NULL };
	static const enum xattr_how hows[] = { XATTR_ALWAYS, XATTR_IF_NEW,
					       XATTR_IF_EXISTS, XATTR_ALWAYS };
	const char *name = webhdfs_required(req, NAME_PARAMETER);
	const char *text = webhdfs_text(req, "xattr.value");
	struct text value = { 0 };
	unsigned given = 0;
	bool valid;

	if (!name || !is_allowed(req, name) ||
	    !webhdfs_words(req, "flag", flags, &given))
		return;
	text_add(&value, "");
	valid = xattr_value_read(&value, text ? text : "");
	api_request_own(req, value.at);
	if (valid)
		change_xattr(req, req->path,
			     (struct xattr){ { name, strlen(name) },
					     { value.at, value.len } },
			     hows[given], on_set);
	else
		webhdfs_throw(req, THROW_ILLEGAL_ARGUMENT,
			      "xattr.value is not valid hexadecimal (after 0x) "
			      "or base64 (after 0s)");
}

static void on_removed(struct api_request *req, int code)
{
	if (code == -ENODATA)
		webhdfs_throw(req, THROW_IO,
			      "No matching attributes found for remove "
			      "operation");
	else
		webhdfs_done(req, code);
}

void webhdfs_removexattr(struct api_request *req)
{
	const char *name = webhdfs_required(req, NAME_PARAMETER);

	if (name && is_allowed(req, name))
		change_xattr(req, req->path,
			     (struct xattr){ .name = { name, strlen(name) } },
			     XATTR_REMOVE, on_removed);
}
