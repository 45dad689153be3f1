/* Fills HTML templates with escaped, formatted JSON values.  Thread-safe. */
#include "api/web/html.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/size.h"
#include "base/utf8.h"

static const json_t *get(const json_t *value, const char *path, size_t len)
{
	const char *end = path + len, *dot;

	for (; value && path < end && *path != '.'; path = dot + 1) {
		dot = memchr(path, '.', (size_t)(end - path));
		if (!dot)
			dot = end;
		value = json_object_getn(value, path, (size_t)(dot - path));
	}
	return value;
}

const json_t *html_get(const json_t *object, const char *path)
{
	return get(object, path, strlen(path));
}

const char *html_string(const json_t *object, const char *path)
{
	const char *word = json_string_value(html_get(object, path));

	return word ? word : "";
}

json_int_t html_count(const json_t *object, const char *path)
{
	return json_integer_value(html_get(object, path));
}

bool html_is(const json_t *object, const char *path, const char *word)
{
	return strcmp(html_string(object, path), word) == 0;
}

bool html_has(const json_t *object, const char *path)
{
	const json_t *value = html_get(object, path);

	return json_is_true(value) || json_is_object(value) ||
	       json_array_size(value) || json_string_length(value) ||
	       json_number_value(value) > 0;
}

/* ---- value formats ---- */

static void show_string(struct text *out, const json_t *value)
{
	size_t len;
	char *bytes = utf8_from_json(json_string_value(value), &len);
	char *text = utf8_for_terminal(bytes, len);
	const char *at = text;

	while (*at) {
		len = strcspn(at, "&<>\"'");
		text_addn(out, at, len);
		at += len;
		if (*at)
			text_addf(out, "&#%d;", *at++);
	}
	free(text);
	free(bytes);
}

static void show_count(struct text *out, unsigned long long n)
{
	char digits[24];
	const int len = snprintf(digits, sizeof(digits), "%llu", n);
	int i;

	for (i = 0; i < len; i++)
		text_addf(out, "%s%c", i && (len - i) % 3 == 0 ? "," : "",
			  digits[i]);
}

static void show_any(struct text *out, const json_t *value)
{
	const double n = json_number_value(value);

	if (json_is_string(value))
		show_string(out, value);
	else if (json_is_integer(value))
		show_count(out, (unsigned long long)json_integer_value(value));
	else if (n > 0 && n < 10)
		text_addf(out, "%.1f", n);
	else
		show_count(out, (unsigned long long)(n + 0.5));
}

static void show_name(struct text *out, const json_t *value)
{
	text_add(out, "<bdi>");
	show_any(out, value);
	text_add(out, "</bdi>");
}

static void show_url(struct text *out, const json_t *value)
{
	size_t len;
	char *bytes = utf8_from_json(html_string(value, "."), &len);

	text_encode(out, bytes, len, true);
	free(bytes);
}

static void show_plain(struct text *out, const json_t *value)
{
	if (json_is_integer(value))
		text_addf(out, "%lld", (long long)json_integer_value(value));
	else
		show_any(out, value);
}

static void show_files(struct text *out, const json_t *value)
{
	show_any(out, value);
	text_add(out, json_integer_value(value) == 1 ? " file" : " files");
}

static void show_size(struct text *out, const json_t *value)
{
	char size[32];
	size_t digits;

	text_size(size, sizeof(size), (uint64_t)json_number_value(value));
	digits = strspn(size, "0123456789.");
	text_addf(out, "%.*s&nbsp;%s", (int)digits, size, size + digits);
}

static void show_percent(struct text *out, const json_t *value)
{
	text_addf(out, "%.1f%%", 100 * json_number_value(value));
}

/* Small amounts get more decimals, so that they do not appear as zero. */
static void show_money(struct text *out, const json_t *value)
{
	const double dollars = json_number_value(value);

	if (dollars > 0 && dollars < 0.00005)
		text_add(out, "&lt;$0.0001");
	else
		text_addf(out, "$%.*f", dollars > 0 && dollars < 1 ? 4 : 2,
			  dollars);
}

static void show_time(struct text *out, const json_t *value)
{
	const time_t seconds = (time_t)(json_integer_value(value) / 1000);
	char text[64] = "";
	struct tm tm;

	if (gmtime_r(&seconds, &tm))
		strftime(text, sizeof(text), "%Y-%m-%d&nbsp;%H:%M:%S", &tm);
	text_add(out, text);
}

static void show_span(struct text *out, const json_t *value)
{
	const long long ms = json_integer_value(value), s = ms / 1000;

	if (s < 10)
		text_addf(out, "%.1f&nbsp;s", (double)ms / 1000);
	else if (s < 120)
		text_addf(out, "%lld&nbsp;s", s);
	else if (s < 3600)
		text_addf(out, "%lld&nbsp;min", s / 60);
	else if (s < 86400)
		text_addf(out, "%lld&nbsp;h %lld&nbsp;min", s / 3600,
			  s / 60 % 60);
	else
		text_addf(out, "%lld&nbsp;d %lld&nbsp;h", s / 86400,
			  s / 3600 % 24);
}

static const struct value_format {
	const char *name; /* the end of the placeholder, with its brace */
	void (*show)(struct text *out, const json_t *value);
} formats[] = {
	{ "}", show_any },         { ":name}", show_name },
	{ ":url}", show_url },     { ":plain}", show_plain },
	{ ":size}", show_size },   { ":percent}", show_percent },
	{ ":money}", show_money }, { ":time}", show_time },
	{ ":span}", show_span },   { ":files}", show_files },
};

static const struct value_format *format_at(const char *at)
{
	const struct value_format *f = formats;

	while (strncmp(at, f->name, strlen(f->name)) != 0) {
		f++;
		assert(f < formats + ARRAY_SIZE(formats));
	}
	return f;
}

void html(struct text *out, const json_t *object, const char *template)
{
	const char *at = template, *brace;
	const struct value_format *form;
	const json_t *value;
	size_t len;

	while ((brace = strchr(at, '{'))) {
		text_addn(out, at, (size_t)(brace - at));
		len = strcspn(++brace, ":}");
		value = get(object, brace, len);
		form = format_at(brace + len);
		if (value && !json_is_null(value))
			form->show(out, value);
		else
			text_add(out, "&ndash;");
		at = brace + len + strlen(form->name);
	}
	text_add(out, at);
}
