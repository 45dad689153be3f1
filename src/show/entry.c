/* Implements entry.h: converts the attributes and policies of files and
 * directories to JSON. */

#include "show/entry.h"

#include <string.h>
#include <sys/stat.h>

#include "base/time_ns.h"

const struct tier_name tier_names[] = {
	{ "memory", "MEM", IN_MEMORY },
	{ "ssd", "SSD", IN_SSD },
	{ "hdd", "HDD", IN_HDD },
};

void text_mode(char out[11], uint32_t mode)
{
	static const char letters[] = "rwxrwxrwx";
	int i;

	out[0] = S_ISDIR(mode) ? 'd' : S_ISLNK(mode) ? 'l' : '-';
	for (i = 0; i < 9; i++)
		out[1 + i] = mode & (0400u >> i) ? letters[i] : '-';
	out[10] = '\0';
}

static const char *const cached_words[] = {
	[CACHED_NOTHING] = "none",
	[CACHED_PART] = "part",
	[CACHED_ALL] = "all",
};

const char *cached_word(uint32_t cached)
{
	return cached < ARRAY_SIZE(cached_words) ? cached_words[cached] : "?";
}

bool rules_have_replicas(const struct rules *r)
{
	return r->min || r->max || r->never;
}

static json_t *pin_json(const struct rules *r)
{
	json_t *tiers = json_array(), *pin = json_object();
	size_t i;

	for (i = 0; i < ARRAY_SIZE(tier_names); i++)
		if (r->tiers & tier_names[i].bit)
			json_array_append_new(tiers,
					      json_string(tier_names[i].name));
	json_object_set_new(pin, "tiers", tiers);
	if (r->partial)
		json_object_set_new(pin, "partial", json_true());
	return pin;
}

void pin_result_json(json_t *o, const struct set_rule_reply *r)
{
	json_t *paths;

	if (r->rules.partial) {
		json_object_set_new(o, "needs", text_json_number(r->needs));
		json_object_set_new(o, "keeps", text_json_number(r->keeps));
		json_object_set_new(o, "sharing", text_json_number(r->sharing));
	}
	if (!r->n_exceptions)
		return;
	paths = json_array();
	for (size_t i = 0; i < r->exceptions.n; i++)
		json_array_append_new(paths,
				      text_json(r->exceptions.at[i].ptr,
						r->exceptions.at[i].len));
	json_object_set_new(o, "exceptions", paths);
	json_object_set_new(o, "exception_count",
			    text_json_number(r->n_exceptions));
}

static json_t *copies_json(const struct rules *r)
{
	json_t *copies = json_object();

	json_object_set_new(copies, "min", text_json_number(r->min));
	if (r->max || r->never)
		json_object_set_new(copies, "max", text_json_number(r->max));
	return copies;
}

json_t *rules_json(const struct rules *r, const schema_bytes_array *ruled_by)
{
	static const char *const names[] = {
		[RULE_PIN] = "pin",
		[RULE_REPLICAS] = "copies",
		[RULE_TTL] = "ttl",
		[RULE_QUOTA] = "quota",
		[RULE_WRITE_TYPE] = "write_type",
	};
	json_t *kinds[RULE_KINDS] = { 0 }, *all = json_object();
	size_t i;

	if (r->pinned || r->partial)
		kinds[RULE_PIN] = pin_json(r);
	if (rules_have_replicas(r))
		kinds[RULE_REPLICAS] = copies_json(r);
	if (r->ttl_end_ms)
		kinds[RULE_TTL] = json_pack(
			"{s:o, s:s}", "end_ms", text_json_number(r->ttl_end_ms),
			"action", r->ttl_delete ? "delete" : "free");
	if (r->quota)
		kinds[RULE_QUOTA] =
			json_pack("{s:o}", "bytes", text_json_number(r->quota));
	if (r->write_type)
		kinds[RULE_WRITE_TYPE] = json_pack(
			"{s:s}", "type", write_type_name(r->write_type));
	for (i = 0; i < RULE_KINDS; i++) {
		if (!kinds[i])
			continue;
		if (i < ruled_by->n)
			json_object_set_new(kinds[i], "by",
					    TEXT_JSON(ruled_by->at[i]));
		json_object_set_new(all, names[i], kinds[i]);
	}
	return all;
}

json_t *text_json_attr(const struct attr *a)
{
	json_t *o = json_object();

	json_object_set_new(o, "id", text_json_number(a->id));
	json_object_set_new(o, "type",
			    json_string(S_ISDIR(a->mode)   ? "directory"
					: S_ISLNK(a->mode) ? "symlink"
							   : "file"));
	json_object_set_new(o, "length", text_json_number(a->length));
	json_object_set_new(o, "mode", json_sprintf("%04o", a->mode & 07777));
	json_object_set_new(o, "uid", text_json_number(a->uid));
	json_object_set_new(o, "gid", text_json_number(a->gid));
	json_object_set_new(o, "mtime_ms",
			    json_integer(time_ns_in(a->mtime_ns, TIME_NS_MS)));
	json_object_set_new(o, "version", TEXT_JSON(a->version));
	json_object_set_new(o, "persistence",
			    json_string(persistence_name(a->persistence)));
	if (a->target.len)
		json_object_set_new(o, "target", TEXT_JSON(a->target));
	return o;
}

json_t *dirent_json(const struct dirent *e, const struct rules *rules,
		    const char *path)
{
	const schema_bytes_array no_origins = { NULL, 0 };
	json_t *o = text_json_attr(&e->attr);

	json_object_set_new(o, "rules", rules_json(rules, &no_origins));
	json_object_set_new(o, "path", text_json(path, strlen(path)));
	if (!S_ISDIR(e->attr.mode) && e->cached <= CACHED_ALL)
		json_object_set_new(o, "cached",
				    json_string(cached_word(e->cached)));
	return o;
}

static json_t *json_numbers(const schema_u32_array *a)
{
	json_t *all = json_array();
	size_t i;

	for (i = 0; i < a->n; i++)
		json_array_append_new(all, text_json_number(a->at[i]));
	return all;
}

static void put_pin_size(json_t *rules, const struct stat_reply *r)
{
	json_t *pin = json_object_get(rules, "pin");

	if (!pin || r->pin_count == PIN_UNCOUNTED)
		return;
	json_object_set_new(pin, "keeps", text_json_number(r->pin_keeps));
	json_object_set_new(pin, "sharing", text_json_number(r->pin_sharing));
	json_object_set_new(pin, "counting",
			    json_boolean(r->pin_count == PIN_COUNTING));
}

json_t *stat_json(const struct stat_reply *r)
{
	json_t *o = text_json_attr(&r->attr);

	json_object_set_new(o, "path", TEXT_JSON(r->path));
	json_object_set_new(o, "uri", TEXT_JSON(r->uri));
	json_object_set_new(o, "mount", TEXT_JSON(r->mount_path));
	json_object_set_new(o, "block_size", text_json_number(r->block_size));
	json_object_set_new(o, "holders", json_numbers(&r->holders));
	json_object_set_new(o, "unpersisted_files",
			    text_json_number(r->unpersisted_files));
	json_object_set_new(o, "unpersisted_bytes",
			    text_json_number(r->unpersisted_bytes));
	if (S_ISDIR(r->attr.mode))
		json_object_set_new(o, "complete_ms",
				    text_json_number(r->complete_ms));
	else
		json_object_set_new(o, "cached",
				    json_string(cached_word(r->cached)));
	json_object_set_new(o, "rules", rules_json(&r->rules, &r->ruled_by));
	put_pin_size(json_object_get(o, "rules"), r);
	return o;
}
