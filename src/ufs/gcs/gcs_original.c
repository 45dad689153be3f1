/*
 * Implements gcs_original.h.
 */
#include "ufs/gcs/gcs_original.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "ufs/gcs/gcs_json.h"
#include "ufs/http/http_original.h"

static const struct {
	const char *member, *header;
} headers[] = {
	{ "cacheControl", "Cache-Control" },
	{ "contentDisposition", "Content-Disposition" },
	{ "contentEncoding", "Content-Encoding" },
	{ "contentLanguage", "Content-Language" },
	{ "contentType", "Content-Type" },
	{ "storageClass", "x-goog-storage-class" },
};

/* The key, our tag and a few more need headers too. */
enum { MAX_METADATA = HTTP_STEP_MAX_FIELDS - ARRAY_SIZE(headers) - 6 };

/* An object names a version of its key, but a request must name the key. */
static char *original_key(const json_t *object)
{
	const char *name = gcs_json_text(object, "kmsKeyName");
	const char *version = name ? strstr(name, "/cryptoKeyVersions/") : NULL;

	if (version)
		return mem_strn(name, (size_t)(version - name));
	return name ? mem_str(name) : NULL;
}

/* Some servers ignore `fields`.  Their response also has the size and the
 * checksums of the old content, which no upload may repeat. */
static void original_drop_other_members(json_t *object)
{
	const char *name;
	json_t *value;
	void *next;

	json_object_foreach_safe(object, next, name, value)
	{
		char *word = mem_printf(",%s,", name);

		if (!strstr("," GCS_KEPT_MEMBERS ",", word))
			json_object_del(object, name);
		free(word);
	}
}

int gcs_original_take(struct gcs_write *x, const char *answer)
{
	json_t *object = json_loads(answer, 0, NULL), *metadata, *value;
	const char *name;
	void *next;

	if (!json_is_object(object)) {
		json_decref(object);
		return err_set(&x->http.w->err, -EIO,
			       "the response has no valid object metadata");
	}
	original_drop_other_members(object);
	x->original = object;
	x->kms_key = original_key(object);
	json_object_del(object, "kmsKeyName");
	if (x->http.w->edits)
		json_object_del(object, "customTime");
	metadata = json_object_get(object, "metadata");
	json_object_foreach_safe(metadata, next, name, value)
	{
		if (strcmp(name, GCS_TAG_KEY) == 0 ||
		    http_original_drops(x->http.w, name))
			json_object_del(metadata, name);
	}
	return 0;
}

void gcs_original_add_key(struct http_step *s, const char *name)
{
	const char *key = gcs_write_of(s)->kms_key;

	if (!key)
		return;
	text_addf(&s->query, "&%s=", name);
	text_encode(&s->query, key, strlen(key), false);
}

static bool is_header_value(const char *text)
{
	if (!text || !text[0] || text[0] == ' ')
		return false;
	while (*text >= ' ' && *text <= '~')
		text++;
	return !*text && text[-1] != ' ';
}

/* The server would convert capitals. */
static bool is_header_name(const char *text)
{
	return !text[strspn(text, "abcdefghijklmnopqrstuvwxyz0123456789-_.")];
}

bool gcs_original_fits_headers(const struct gcs_write *x)
{
	json_t *metadata = json_object_get(x->original, "metadata"), *value;
	bool fits = json_object_size(metadata) <= MAX_METADATA &&
		    (!x->kms_key || is_header_value(x->kms_key));
	const char *name;

	for (size_t i = 0; i < ARRAY_SIZE(headers); i++) {
		const char *text =
			gcs_json_text(x->original, headers[i].member);

		fits &= !text || is_header_value(text);
	}
	json_object_foreach(metadata, name, value)
	{
		fits &= is_header_name(name) &&
			is_header_value(json_string_value(value));
	}
	return fits;
}

void gcs_original_add_headers(struct http_step *s)
{
	const struct gcs_write *x = gcs_write_of(s);
	json_t *metadata = json_object_get(x->original, "metadata"), *value;
	const char *name;

	if (x->kms_key)
		http_step_add(s, "x-goog-encryption-kms-key-name", "%s",
			      x->kms_key);
	for (size_t i = 0; i < ARRAY_SIZE(headers); i++) {
		const char *text =
			gcs_json_text(x->original, headers[i].member);

		if (text)
			http_step_add(s, headers[i].header, "%s", text);
	}
	json_object_foreach(metadata, name, value)
	{
		char *header = mem_printf("x-goog-meta-%s", name);

		http_step_add(s, header, "%s", json_string_value(value));
		free(header);
	}
}
