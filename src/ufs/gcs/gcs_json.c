/*
 * Parses object metadata, listing pages and errors from the JSON API of Google
 * Cloud Storage, and chooses the advice that accompanies each error.
 */
#include "ufs/gcs/gcs_json.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/mem.h"
#include "runtime/system/iso_time.h"
#include "ufs/gcs/gcs_xml.h"
#include "ufs/http/http_call.h"

#define NO_OBJECT "No such object"
#define NO_BUCKET "bucket does not exist"

enum {
	MAX_KEY = 1024,    /* bytes in the name of an object */
	MAX_MESSAGE = 240, /* bytes of a server's error message to quote */
};

const char *gcs_json_text(const json_t *object, const char *name)
{
	const char *text = json_string_value(json_object_get(object, name));

	return text && text[0] ? text : NULL;
}

int64_t gcs_number(const char *text)
{
	long long n;

	if (!text || !text[0] || text[strspn(text, "0123456789")])
		return -1;
	errno = 0;
	n = strtoll(text, NULL, 10);
	return errno ? -1 : n;
}

/* ---- objects ---- */

/* On success, the caller owns the strings in `o`. */
static bool read_object(const json_t *item, struct keys_object *o)
{
	const int64_t size = gcs_number(gcs_json_text(item, "size"));
	const char *generation = gcs_json_text(item, "generation");
	const char *updated = gcs_json_text(item, "updated");
	const char *name = gcs_json_text(item, "name");

	if (!name || size < 0 || gcs_number(generation) < 0)
		return false;
	*o = (struct keys_object){
		.key = mem_str(name),
		.etag = mem_str(generation),
		.version_id = mem_str(generation),
		.noncurrent = gcs_json_text(item, "timeDeleted") != NULL,
		.size = (uint64_t)size,
		.sized = true
	};
	o->mtime_s = iso_time_parse(updated);
	return true;
}

bool gcs_json_object(const char *text, const char *key, struct ufs_stat *st)
{
	json_t *json = json_loads(text, 0, NULL);
	struct keys_object o = { 0 };
	bool good = read_object(json, &o) && strcmp(o.key, key) == 0;

	if (good) {
		ufs_stat_file(st, o.size, o.mtime_s);
		good = http_version(&st->version, o.etag) == 0;
	}
	keys_object_close(&o);
	json_decref(json);
	return good;
}

/* ---- pages ---- */

/* If the name contains a NUL, records it as skipped and returns true. */
static bool take_nul(const json_t *name, struct keys_listing *l)
{
	const char *text = json_string_value(name);
	struct text encoded = { 0 };

	if (!text || strlen(text) == json_string_length(name))
		return false;
	text_encode(&encoded, text, json_string_length(name), true);
	keys_listing_add_nul(l, encoded.at);
	text_close(&encoded);
	return true;
}

static bool take_item(const json_t *item, struct keys_listing *l)
{
	struct keys_object *o;

	if (take_nul(json_object_get(item, "name"), l))
		return true;
	o = keys_listing_add_object(l);
	return o && read_object(item, o);
}

static bool take_prefix(const json_t *prefix, struct keys_listing *l)
{
	return take_nul(prefix, l) ||
	       (json_is_string(prefix) &&
		keys_listing_add_prefix(l, json_string_value(prefix)));
}

static bool is_absent_or(const json_t *json, json_type type)
{
	return !json || json_is_null(json) || json_typeof(json) == type;
}

static bool take_each(const json_t *array, struct keys_listing *l,
		      bool (*take)(const json_t *json, struct keys_listing *l))
{
	size_t i;

	for (i = 0; i < json_array_size(array); i++)
		if (!take(json_array_get(array, i), l))
			return false;
	return is_absent_or(array, JSON_ARRAY);
}

bool gcs_json_page(const char *text, struct keys_listing *l)
{
	json_t *json = json_loads(text, JSON_ALLOW_NUL, NULL);
	const char *next = gcs_json_text(json, "nextPageToken");
	const char *kind = gcs_json_text(json, "kind");
	/* Only `kind` distinguishes an empty page from unrelated JSON. */
	const bool good =
		kind && strcmp(kind, "storage#objects") == 0 &&
		is_absent_or(json_object_get(json, "nextPageToken"),
			     JSON_STRING) &&
		take_each(json_object_get(json, "items"), l, take_item) &&
		take_each(json_object_get(json, "prefixes"), l, take_prefix);

	l->truncated = next != NULL;
	l->next = next ? mem_str(next) : NULL;
	json_decref(json);
	return good;
}

/* ---- buckets ---- */

enum ufs_versioning gcs_json_versioning(const char *text)
{
	json_t *json = json_loads(text, 0, NULL);
	const json_t *config = json_object_get(json, "versioning");
	const char *kind = gcs_json_text(json, "kind");
	enum ufs_versioning state = UFS_VERSIONING_OFF;

	if (!kind || strcmp(kind, "storage#bucket") != 0)
		state = UFS_VERSIONING_UNKNOWN;
	else if (json_is_true(json_object_get(config, "enabled")))
		state = UFS_VERSIONING_ON;
	json_decref(json);
	return state;
}

/* ---- errors ---- */

/* Copies the first line of a message, replacing characters unsafe in a log. */
static void quote(char to[MAX_MESSAGE], const char *message)
{
	const size_t len = strcspn(message, "\r\n");

	snprintf(to, MAX_MESSAGE, "%s%.*s", len ? " " : "", (int)len, message);
	for (; *to; to++)
		if (*to < ' ' || *to > '~' || *to == '"')
			*to = '?';
}

bool gcs_demands_project(int status, const char *body)
{
	return status == 400 && (strcasestr(body, "requester pays") ||
				 strcasestr(body, "UserProjectMissing"));
}

static const char *advice_for(int status, const char *message, bool anonymous)
{
	if (status == 404)
		return "; check the bucket's name and gs.endpoint";
	if (gcs_demands_project(status, message))
		return "; set gs.user-project";
	if (status == 400 && strcasestr(message, "customer-supplied"))
		return "; objects with a customer-supplied key cannot be read";
	if (status < 400)
		return "; redirects are not followed, check gs.endpoint";
	if (status != 401 && status != 403)
		return "";
	if (anonymous)
		return "; no credentials were sent, set gs.credentials-file";
	if (status == 401)
		return "; a new token was also rejected, check the credentials";
	if (strstr(message, "serviceusage.services.use"))
		return "; set gs.user-project to a project that you may bill";
	if (strcasestr(message, "scope"))
		return "; give the machine the access scope "
		       "devstorage.read_only";
	return "; check that this identity has roles/storage.objectViewer";
}

/* Whether this is an invalid object name, which the server rejects. */
static bool is_invalid_name(const char *key)
{
	json_t *utf8 = json_string(key);
	const bool impossible =
		!utf8 || strlen(key) > MAX_KEY || strpbrk(key, "\r\n");

	json_decref(utf8);
	return impossible;
}

bool gcs_json_is_ambiguous(int status, const char *body)
{
	json_t *json = status == 404 ? json_loads(body, 0, NULL) : NULL;
	const json_t *error = json_object_get(json, "error");
	const char *message = gcs_json_text(error, "message");
	const bool ambiguous =
		json_integer_value(json_object_get(error, "code")) == 404 &&
		message && !strstr(message, NO_OBJECT) &&
		!strstr(message, NO_BUCKET);

	json_decref(json);
	return ambiguous;
}

bool gcs_json_error(int status, const char *body,
		    const struct gcs_request_info *asked, struct err *err)
{
	const bool ambiguous = gcs_json_is_ambiguous(status, body);
	json_t *json = json_loads(body, 0, NULL);
	const char *message =
		gcs_json_text(json_object_get(json, "error"), "message");
	bool transient = http_status_is_transient(status), missing;
	char *xml = body[0] == '<' ? gcs_xml_text(body, "Error/Message") : NULL;
	char quoted[MAX_MESSAGE];

	if (!message) /* Download errors are plain text. */
		message = json || body[0] == '<' ? "" : body;
	missing = status == 404 &&
		  (ambiguous ||
		   strncmp(message, NO_OBJECT, strlen(NO_OBJECT)) == 0);
	if (asked->key &&
	    (missing || (status == 400 && is_invalid_name(asked->key)))) {
		err_set(err, -ENOENT, "%s", err_text(-ENOENT));
	} else {
		/* Any other 404 is assumed to come from a misrouting proxy. */
		transient |= status == 404 && !ambiguous &&
			     !strstr(message, NO_BUCKET);
		if (xml)
			message = xml;
		quote(quoted, message);
		err_set(err, status == 404 ? -EIO : http_status_code(status),
			"%d%s%s", status, quoted,
			advice_for(status, message, asked->anonymous));
	}
	free(xml);
	json_decref(json);
	return transient;
}
