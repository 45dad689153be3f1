/* Implements cluster.h: converts the master's replies about the cluster to
 * JSON. */

#include "show/cluster.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/option.h"
#include "show/health.h"

static json_t *json_tiers(const schema_tier_info_array *a)
{
	json_t *all = json_array();
	const struct tier_info *t;

	for (t = a->at; t < a->at + a->n; t++)
		json_array_append_new(all,
				      json_pack("{s:o, s:I, s:I, s:I}", "tier",
						TEXT_JSON(t->name), "capacity",
						(json_int_t)t->capacity, "used",
						(json_int_t)t->used, "files",
						(json_int_t)t->files));
	return all;
}

static json_t *json_worker(const struct worker_info *w)
{
	return json_pack("{s:i, s:o, s:o, s:I, s:I, s:b, s:I, s:o, s:b, s:o}",
			 "id", (int)w->id, "host", TEXT_JSON(w->host),
			 "addresses", text_json_strings(&w->addresses),
			 "capacity", (json_int_t)w->capacity, "used",
			 (json_int_t)w->used, "live", w->live,
			 "last_heartbeat_ms", (json_int_t)w->last_heartbeat_ms,
			 "tiers", json_tiers(&w->tiers), "decommissioned",
			 w->decommissioned, "zone", TEXT_JSON(w->zone));
}

static json_t *json_numbers(const schema_named_number_array *a)
{
	json_t *o = json_object();
	char *name;
	size_t i;

	for (i = 0; i < a->n; i++) {
		name = mem_strn(a->at[i].name.ptr, a->at[i].name.len);
		json_object_set_new(o, name, text_json_number(a->at[i].value));
		free(name);
	}
	return o;
}

json_t *report_json(const struct report_reply *r)
{
	json_t *o = json_object(), *workers = json_array();
	size_t i;

	for (i = 0; i < r->workers.n; i++)
		json_array_append_new(workers, json_worker(&r->workers.at[i]));
	json_object_set_new(o, "health", health_json(r));
	json_object_set_new(o, "cluster", TEXT_JSON(r->cluster));
	json_object_set_new(o, "version", TEXT_JSON(r->version));
	json_object_set_new(o, "uptime_ms", text_json_number(r->uptime_ms));
	json_object_set_new(o, "role", TEXT_JSON(r->role));
	json_object_set_new(o, "addresses", text_json_strings(&r->addresses));
	json_object_set_new(o, "block_size", text_json_number(r->block_size));
	json_object_set_new(o, "epoch", text_json_number(r->epoch));
	json_object_set_new(o, "workers", workers);
	json_object_set_new(o, "numbers", json_numbers(&r->numbers));
	json_object_set_new(o, "warnings", text_json_strings(&r->warnings));
	return o;
}

void worker_json_add(json_t *worker, const struct worker_report_reply *r)
{
	json_object_set_new(worker, "numbers", json_numbers(&r->numbers));
	json_object_set_new(worker, "warnings",
			    text_json_strings(&r->warnings));
	json_object_set_new(worker, "copies", text_json_strings(&r->copies));
}

/* `index` is the journal index of the master that sent the reply. */
static json_t *json_member(const struct quorum_reply *q,
			   const struct member_info *m, uint64_t index)
{
	json_t *o = json_pack("{s:o, s:o, s:s}", "id",
			      json_sprintf("%016" PRIx64, m->id), "address",
			      TEXT_JSON(m->address), "role",
			      m->id == q->leader ? "leader"
			      : m->votes         ? "follower"
						 : "joins");

	/* Only the leader knows the state of other masters. */
	if (q->self != q->leader && m->id != q->self)
		return o;
	json_object_set_new(
		o, "behind",
		text_json_number(index > m->index ? index - m->index : 0));
	if (m->heard_ms != UINT64_MAX)
		json_object_set_new(o, "heard_ms",
				    text_json_number(m->heard_ms));
	return o;
}

json_t *masters_json(const struct quorum_reply *q)
{
	json_t *all = json_array();
	uint64_t index = 0;
	size_t i;

	for (i = 0; i < q->members.n; i++)
		if (q->members.at[i].id == q->self)
			index = q->members.at[i].index;
	for (i = 0; i < q->members.n; i++)
		json_array_append_new(all,
				      json_member(q, &q->members.at[i], index));
	return all;
}

const struct mount_option *mount_options_find(schema_mount_option_array options,
					      const char *key)
{
	const schema_str name = { key, strlen(key) };
	size_t i;

	for (i = 0; i < options.n; i++)
		if (schema_str_same(&options.at[i].key, &name))
			return &options.at[i];
	return NULL;
}

bool mount_options_writable(schema_mount_option_array options)
{
	const struct mount_option *o =
		mount_options_find(options, WRITABLE_OPTION);
	const schema_str yes = { "true", 4 };

	return o && schema_str_same(&o->value, &yes);
}

json_t *mount_json(const struct mount_info *m)
{
	json_t *options = json_object(), *o = json_object();
	char *key;
	size_t i;

	for (i = 0; i < m->options.n; i++) {
		const struct mount_option *p = &m->options.at[i];

		key = mem_strn(p->key.ptr, p->key.len);
		json_object_set_new(options, key,
				    option_is_secret(key, p->key.len)
					    ? json_string("******")
					    : TEXT_JSON(p->value));
		free(key);
	}
	json_object_set_new(o, "path", TEXT_JSON(m->path));
	json_object_set_new(o, "uri", TEXT_JSON(m->uri));
	json_object_set_new(o, "uid", text_json_number(m->uid));
	json_object_set_new(o, "gid", text_json_number(m->gid));
	json_object_set_new(o, "umask", json_sprintf("%03o", m->umask));
	json_object_set_new(o, "writable",
			    json_boolean(mount_options_writable(m->options)));
	json_object_set_new(o, "options", options);
	return o;
}

char *replicas_text(schema_str copies)
{
	static const char *const words[][2] = {
		{ " copies, on workers", " replicas, on workers" },
		{ " copy, on worker", " replica, on worker" },
		{ "(coming)", "(being copied)" },
		{ "it is used here only", "the home worker is enough" },
		{ "a rule says so",
		  "limited by --max or the number of workers" },
		{ "readers waited for those that there were",
		  "reads were queuing at the existing replicas" },
		{ "a copy, as many read it", "a replica of a hot block" },
		{ "many read it", "many clients read the block" },
		{ "fewer read it than before", "demand has dropped" },
		{ "a copy, loaded", "a replica, loaded" },
		{ "a spare copy: the first to go when room is needed",
		  "a spare replica, which is evicted first" },
	};
	char *text = mem_strn(copies.ptr, copies.len), *at, *next;

	for (size_t i = 0; i < ARRAY_SIZE(words); i++) {
		while ((at = strstr(text, words[i][0]))) {
			next = mem_printf("%.*s%s%s", (int)(at - text), text,
					  words[i][1],
					  at + strlen(words[i][0]));
			free(text);
			text = next;
		}
	}
	return text;
}
