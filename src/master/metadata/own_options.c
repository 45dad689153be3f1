/* Parses and validates the "acached." options of a mount. */

#include "master/metadata/own_options.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/hub_options.h"
#include "base/mem.h"
#include "base/snapshot_mount.h"
#include "master/metadata/mount_origin.h"
#include "runtime/config/config.h"
#include "runtime/config/config_value.h"
#include "wire/mount_modes.h"

#define PREFIX           "acached."
#define INTERVAL         "acached.sync.interval"
#define DEFAULT_INTERVAL "acached.sync.default"
#define REQUESTS         "acached.background-requests"
#define PRELOAD          "acached.preload"
#define STEP_WAIT        "acached.step-wait"
#define RECOVER          "acached.recover"

/* Release 0.8.0 cannot update a mount that has an unknown option.
 * But it reads a duration only up to a NUL, and the last of two equal options
 * wins.  So a root's record follows the default of STEP_WAIT and a NUL. */
static const char root_prefix[ROOT_PREFIX_BYTES] = "2m";

#define REQUESTS_MAX     1000000
#define STEP_WAIT_MAX_MS 86400000
#define BANDWIDTH_MIN    (1 << 20)

static const struct own_options defaults = {
	.sync_interval_ms = SYNC_NEVER,
	.preload = true,
	.recover_ms = RECOVER_MANUAL,
	.step_wait_ms = 120000,
};

static bool str_equals(const schema_str *s, const char *text)
{
	return s->len == strlen(text) && memcmp(s->ptr, text, s->len) == 0;
}

bool own_option(const schema_str *key)
{
	return key->len >= strlen(PREFIX) &&
	       memcmp(key->ptr, PREFIX, strlen(PREFIX)) == 0;
}

static bool own_option_has_record(const struct mount_option *o)
{
	return str_equals(&o->key, STEP_WAIT) &&
	       o->value.len > sizeof(root_prefix) &&
	       memcmp(o->value.ptr, root_prefix, sizeof(root_prefix)) == 0;
}

bool own_option_is_root(const struct mount_option *o)
{
	return str_equals(&o->key, ROOT_OPTION) || own_option_has_record(o);
}

bool own_option_is_internal(const struct mount_option *o)
{
	return own_option_is_root(o) || str_equals(&o->key, DEFAULT_INTERVAL);
}

struct mount_option own_option_for_auto_sync(void)
{
	return (struct mount_option){
		.key = { DEFAULT_INTERVAL, strlen(DEFAULT_INTERVAL) },
		.value = { "auto", strlen("auto") },
	};
}

bool own_options_default_to_auto_sync(const struct namespace *ns,
				      uint32_t mount)
{
	struct mount_option o;
	struct mount_view v;

	if (namespace_mount(ns, mount, &v))
		return false;
	for (uint32_t i = 0; i < v.n_options; i++) {
		namespace_mount_option(ns, mount, i, &o);
		if (str_equals(&o.key, DEFAULT_INTERVAL))
			return true;
	}
	return false;
}

struct mount_option own_option_for_root(schema_str record, char *value)
{
	memcpy(value, root_prefix, sizeof(root_prefix));
	memcpy(value + sizeof(root_prefix), record.ptr, record.len);
	return (struct mount_option){
		.key = { STEP_WAIT, strlen(STEP_WAIT) },
		.value = { value, sizeof(root_prefix) + record.len },
	};
}

static int read_interval(const schema_str *value, uint64_t *out)
{
	const char *why = NULL;
	char *text;
	int rv;

	if (str_equals(value, "never")) {
		*out = SYNC_NEVER;
		return 0;
	}
	text = mem_strn(value->ptr, value->len);
	rv = config_kind_duration.parse(text, NULL, out, &why);
	free(text);
	return rv;
}

static bool read_requests(const schema_str *value, unsigned *out)
{
	*out = 0;
	if (str_equals(value, "unlimited"))
		return true;
	for (size_t i = 0; i < value->len && *out <= REQUESTS_MAX; i++) {
		if (value->ptr[i] < '0' || value->ptr[i] > '9')
			return false;
		*out = 10 * *out + (unsigned)(value->ptr[i] - '0');
	}
	return *out >= 1 && *out <= REQUESTS_MAX;
}

static bool read_bandwidth(const schema_str *value, uint64_t *out)
{
	struct config_size size = { 0 };
	const char *why = NULL;
	char *text;
	int rv;

	*out = 0;
	if (str_equals(value, "unlimited"))
		return true;
	text = mem_strn(value->ptr, value->len);
	rv = config_kind_size.parse(text, NULL, &size, &why);
	*out = size.bytes;
	free(text);
	return !rv && *out >= BANDWIDTH_MIN;
}

/* Returns NULL, or what the value should have been. */
static const char *read_bool(const schema_str *value, bool *out)
{
	*out = str_equals(value, "true");
	return *out || str_equals(value, "false") ? NULL : "true or false";
}

static const char *read_sync_interval(const schema_str *value,
				      struct own_options *out)
{
	out->sync_is_auto = str_equals(value, "auto");
	out->sync_interval_ms = SYNC_NEVER;
	return out->sync_is_auto ||
			       !read_interval(value, &out->sync_interval_ms)
		       ? NULL
		       : "auto, never, 0 or a duration such as 5m";
}

static int read_option(const struct mount_option *o, struct own_options *out,
		       struct err *err)
{
	const char *expected = NULL;

	if (str_equals(&o->key, INTERVAL)) {
		expected = read_sync_interval(&o->value, out);
	} else if (str_equals(&o->key, REQUESTS)) {
		if (!read_requests(&o->value, &out->background_requests))
			expected = "unlimited or a number from 1 to 1000000";
	} else if (str_equals(&o->key, READ_BANDWIDTH_OPTION)) {
		if (!read_bandwidth(&o->value, &out->read_bytes_per_s))
			expected = "unlimited, or at least 1M bytes per second";
	} else if (str_equals(&o->key, READ_RATE_OPTION)) {
		if (!read_requests(&o->value, &out->reads_per_s))
			expected = "unlimited or a number from 1 to 1000000";
	} else if (mount_modes_has_key(&o->key)) {
		expected = mount_modes_read(&MOUNT_MODES_DEFAULT, o);
	} else if (str_equals(&o->key, PRELOAD)) {
		expected = read_bool(&o->value, &out->preload);
	} else if (str_equals(&o->key, RECOVER)) {
		if (str_equals(&o->value, "manual"))
			out->recover_ms = RECOVER_MANUAL;
		else if (str_equals(&o->value, "auto"))
			out->recover_ms = 0;
		else if (read_interval(&o->value, &out->recover_ms))
			expected = "manual, auto or a duration such as 5m";
	} else if (own_option_is_root(o)) {
		if (!str_equals(&o->value, "current"))
			expected = "current";
	} else if (str_equals(&o->key, STEP_WAIT)) {
		if (read_interval(&o->value, &out->step_wait_ms) ||
		    out->step_wait_ms > STEP_WAIT_MAX_MS)
			expected = "a duration of up to 24h, such as 10m";
	} else if (str_equals(&o->key, WRITERS_OPTION)) {
		out->one_writer = str_equals(&o->value, "one");
		if (!out->one_writer && !str_equals(&o->value, "many"))
			expected = "one or many";
	} else if (str_equals(&o->key, WRITABLE_OPTION)) {
		expected = read_bool(&o->value, &out->writable);
	} else if (str_equals(&o->key, SCRATCH_OPTION)) {
		expected = read_bool(&o->value, &out->has_scratch);
	} else if (str_equals(&o->key, LINKS_OPTION)) {
		expected = read_bool(&o->value, &out->stores_links);
	} else if (str_equals(&o->key, LAST_WINS_OPTION)) {
		expected = read_bool(&o->value, &out->last_upload_wins);
	} else if (str_equals(&o->key, WRITE_TYPE_OPTION)) {
		out->write_type = write_type_named(o->value.ptr, o->value.len);
		if (!out->write_type)
			expected = "async_through, cache_through, through or "
				   "must_cache";
	} else {
		return err_set(
			err, -EINVAL,
			"unknown option %.*s: the valid options are " INTERVAL
			", " REQUESTS ", " DIR_MODE_OPTION ", " FILE_MODE_OPTION
			", " LAST_WINS_OPTION ", " LINKS_OPTION ", " PRELOAD
			", " READ_BANDWIDTH_OPTION ", " READ_RATE_OPTION
			", " RECOVER ", " ROOT_OPTION ", " STEP_WAIT
			", " WRITERS_OPTION ", " WRITABLE_OPTION
			" and " WRITE_TYPE_OPTION,
			(int)o->key.len, o->key.ptr);
	}
	if (!expected)
		return 0;
	return err_set(err, -EINVAL, "%.*s=%.*s: expected %s", (int)o->key.len,
		       o->key.ptr, (int)o->value.len, o->value.ptr, expected);
}

int own_options_read(const struct mount_option *options, size_t n,
		     struct own_options *out, struct err *err)
{
	int rv = 0;

	*out = defaults;
	for (size_t i = 0; i < n && !rv; i++)
		if (own_option(&options[i].key))
			rv = read_option(&options[i], out, err);
	return rv;
}

struct own_options own_options_of(const struct namespace *ns, uint32_t mount)
{
	struct own_options own = defaults, next;
	struct mount_option o;
	struct mount_view v;
	uint32_t i;

	if (namespace_mount(ns, mount, &v))
		return own;
	own.sync_is_auto = own_options_default_to_auto_sync(ns, mount);
	for (i = 0; i < v.n_options; i++) {
		namespace_mount_option(ns, mount, i, &o);
		next = own;
		if (own_option(&o.key) && !read_option(&o, &next, NULL))
			own = next;
	}
	if (hub_has_uri(v.uri.ptr, v.uri.len) ||
	    uri_is_snapshot(v.uri.ptr, v.uri.len))
		own.sync_is_auto = false;
	return own;
}

schema_str own_options_root(const struct namespace *ns, uint32_t mount)
{
	struct mount_option o;
	struct mount_view v;

	if (namespace_mount(ns, mount, &v))
		v.n_options = 0;
	for (uint32_t i = 0; i < v.n_options; i++) {
		namespace_mount_option(ns, mount, i, &o);
		if (own_option_has_record(&o))
			return (schema_str){ o.value.ptr + sizeof(root_prefix),
					     o.value.len -
						     sizeof(root_prefix) };
	}
	return (schema_str){ "", 0 };
}

schema_read_limit_array own_options_read_limits(const struct namespace *ns)
{
	struct read_limit *all = NULL;
	struct mount_view v = { 0 };
	size_t n = 0;

	while (namespace_next_mount(ns, v.id, &v) == 0) {
		struct own_options o = own_options_of(ns, v.id);
		uint32_t budget = v.id;

		if (!o.read_bytes_per_s && !o.reads_per_s &&
		    (budget = snapshot_source(ns, &v).id))
			o = own_options_of(ns, budget);
		if (!o.read_bytes_per_s && !o.reads_per_s)
			continue;
		all = mem_resize(all, n + 1, sizeof(*all));
		all[n++] =
			(struct read_limit){ v.id, budget, o.read_bytes_per_s,
					     o.reads_per_s };
	}
	return (schema_read_limit_array){ all, n };
}
