#include "runtime/config/config_yaml.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <yaml.h>

#include "base/mem.h"
#include "runtime/config/textfile.h"
#include "runtime/network/address.h"

enum {
	MAX_DEPTH = 8,
	MAX_FILE = 1 << 20,
	MAX_KEYS = 10000, /* of maps that aliases repeat, too */
};

struct walk {
	const struct config_yaml_reader *r;
	const char *file;
	yaml_document_t doc;
	unsigned keys; /* seen so far */
	struct err *err;
};

/*
 * IPv6 literals collide with YAML: "[::1]:7000" starts a list, and "::" is a
 * key.  So their brackets and colons are replaced by private-use characters
 * before the file is parsed, and restored in the parsed scalars.
 */
#define ESCAPE                                                         \
	"\xee\x80" /* U+E000, U+E001 and U+E002, without the last byte \
		    */
static const char escaped[] = "[]:";

/* Returns the length of the IPv6 literal at `at`, with its brackets or with a
 * port if it has none; or 0. */
static size_t ipv6_length(const char *at)
{
	const size_t bracket = at[0] == '[';
	const size_t len = strcspn(at + bracket, " \t\r\n,[]{}\"'");
	const char *colon = memrchr(at, ':', len);

	if (bracket)
		return at[1 + len] == ']' && address_is_ipv6(at + 1, len)
			       ? len + 2
			       : 0;
	if (address_is_ipv6(at, len) ||
	    (colon && colon < at + len - 1 &&
	     address_is_ipv6(at, (size_t)(colon - at))))
		return len;
	return 0;
}

/* The caller frees the result. */
static char *escape_ipv6(const char *text)
{
	char *out = mem_array(strlen(text) + 1, 3), *to = out;
	const char *special;
	size_t left = 0;

	for (const char *at = text; *at; at++) {
		if (!left && at > text && strchr(" \t\n,[", at[-1]))
			left = ipv6_length(at);
		special = left ? strchr(escaped, *at) : NULL;
		if (special) {
			to = stpcpy(to, ESCAPE);
			*to++ = (char)(0x80 + (special - escaped));
		} else {
			*to++ = *at;
		}
		left -= left > 0;
	}
	return out;
}

static void unescape_ipv6(yaml_document_t *doc)
{
	unsigned char *from, *to;

	for (yaml_node_t *n = doc->nodes.start; n < doc->nodes.top; n++) {
		if (n->type != YAML_SCALAR_NODE)
			continue;
		for (from = to = n->data.scalar.value; *from; from++) {
			if (strncmp((char *)from, ESCAPE, 2) == 0 &&
			    from[2] >= 0x80 && from[2] <= 0x82) {
				from += 2;
				*to++ = (unsigned char)escaped[*from - 0x80];
			} else {
				*to++ = *from;
			}
		}
		*to = '\0';
	}
}

static unsigned line_of(const yaml_node_t *n)
{
	return (unsigned)n->start_mark.line + 1;
}

static int refuse(struct walk *w, const yaml_node_t *n, const char *key,
		  const char *why)
{
	return err_set(w->err, -EINVAL, "%s:%u: %s%s%s", w->file, line_of(n),
		       key, *key ? ": " : "", why);
}

static const char *scalar(const yaml_node_t *n)
{
	return (const char *)n->data.scalar.value;
}

/* "path: /a", "capacity: 1G" and perhaps "tier: ssd" of a map as "/a=1G:ssd";
 * NULL if it is not that. */
static char *dir_text(struct walk *w, yaml_node_t *n)
{
	const char *path = NULL, *capacity = NULL, *tier = NULL;
	yaml_node_t *key, *value;
	yaml_node_pair_t *p;

	for (p = n->data.mapping.pairs.start; p < n->data.mapping.pairs.top;
	     p++) {
		key = yaml_document_get_node(&w->doc, p->key);
		value = yaml_document_get_node(&w->doc, p->value);
		if (key->type != YAML_SCALAR_NODE ||
		    value->type != YAML_SCALAR_NODE)
			return NULL;
		if (strcmp(scalar(key), "path") == 0)
			path = scalar(value);
		else if (strcmp(scalar(key), "capacity") == 0)
			capacity = scalar(value);
		else if (strcmp(scalar(key), "tier") == 0)
			tier = scalar(value);
		else
			return NULL;
	}
	if (!path || !capacity)
		return NULL;
	return mem_printf("%s=%s%s%s", path, capacity, tier ? ":" : "",
			  tier ? tier : "");
}

/* One item of a list, or NULL. */
static char *item_text(struct walk *w, yaml_node_t *n)
{
	if (n->type == YAML_SCALAR_NODE)
		return mem_str(scalar(n));
	return n->type == YAML_MAPPING_NODE ? dir_text(w, n) : NULL;
}

static int set_list(struct walk *w, const char *key, yaml_node_t *n)
{
	char *text = NULL, *item;
	yaml_node_item_t *i;
	yaml_node_t *node;
	size_t len;
	FILE *all = open_memstream(&text, &len);
	int rv = 0;

	if (!all)
		return err_set(w->err, -errno, "%s: %m", w->file);
	for (i = n->data.sequence.items.start;
	     i < n->data.sequence.items.top && rv == 0; i++) {
		node = yaml_document_get_node(&w->doc, *i);
		item = item_text(w, node);
		if (!item || strchr(item, ','))
			rv = refuse(
				w, node, key,
				"list items must be plain values without "
				"commas, or maps of path, capacity and tier");
		else
			fprintf(all, "%s%s",
				i > n->data.sequence.items.start ? ", " : "",
				item);
		free(item);
	}
	fclose(all);
	if (rv == 0)
		rv = w->r->set(w->r->owner, key, text, line_of(n), w->err);
	free(text);
	return rv;
}

static int walk_map(struct walk *w, const char *prefix, yaml_node_t *map,
		    unsigned depth);

static int walk_pair(struct walk *w, const char *key, yaml_node_t *key_node,
		     yaml_node_t *value, unsigned depth)
{
	if (value->type == YAML_MAPPING_NODE && !w->r->is_key(key))
		return walk_map(w, key, value, depth + 1);
	if (value->type == YAML_SEQUENCE_NODE && w->r->is_key(key))
		return set_list(w, key, value);
	if (value->type == YAML_MAPPING_NODE)
		return refuse(w, value, key,
			      "expected a single value, not a map");
	/* A list under an unknown name is refused for the name. */
	return w->r->set(w->r->owner, key,
			 value->type == YAML_SCALAR_NODE ? scalar(value) : "",
			 line_of(key_node), w->err);
}

static int walk_map(struct walk *w, const char *prefix, yaml_node_t *map,
		    unsigned depth)
{
	yaml_node_t *key_node, *value;
	yaml_node_pair_t *p;
	char *key;
	int rv = 0;

	if (map->type != YAML_MAPPING_NODE)
		return refuse(w, map, prefix, "expected a map of keys");
	if (depth > MAX_DEPTH)
		return refuse(w, map, "", "maps are nested too deeply");
	for (p = map->data.mapping.pairs.start;
	     p < map->data.mapping.pairs.top && rv == 0; p++) {
		key_node = yaml_document_get_node(&w->doc, p->key);
		value = yaml_document_get_node(&w->doc, p->value);
		if (key_node->type != YAML_SCALAR_NODE)
			return refuse(w, key_node, prefix,
				      "a key must be a plain string");
		if (++w->keys > MAX_KEYS)
			return refuse(w, key_node, prefix, "too many keys");
		key = mem_printf("%s%s%s", prefix, *prefix ? "." : "",
				 scalar(key_node));
		rv = walk_pair(w, key, key_node, value, depth);
		free(key);
	}
	return rv;
}

/* The line in which a byte is. */
static unsigned line_at(const struct textfile *f, size_t offset)
{
	unsigned line = 1;
	size_t i;

	for (i = 0; i < offset && i < f->len; i++)
		line += f->text[i] == '\n';
	return line;
}

static int refuse_text(struct walk *w, const struct textfile *f,
		       const yaml_parser_t *p)
{
	const char *no_break = strstr(f->text, "\xc2\xa0");
	const size_t at = p->problem_mark.index;
	int rv;

	if (p->error == YAML_READER_ERROR)
		return err_set(w->err, -EINVAL, "%s:%u: %s; save it as UTF-8",
			       w->file, line_at(f, p->problem_offset),
			       p->problem);
	rv = err_set(w->err, -EINVAL, "%s:%zu: %s%s", w->file,
		     p->problem_mark.line + 1,
		     p->problem ? p->problem : "invalid YAML",
		     at < f->len && f->text[at] == '\t'
			     ? ": indent with spaces, not with a tab"
			     : "");
	if (no_break)
		rv = err_set(
			w->err, rv,
			"%s:%u: this line contains a no-break space (U+00A0); "
			"replace it with an ordinary space",
			w->file, line_at(f, (size_t)(no_break - f->text)));
	return rv;
}

/*
 * Refuses what is nested too deeply before all of it is read: libyaml needs
 * time by the square of the depth.
 */
static int check_depth(struct walk *w, const struct textfile *f,
		       yaml_parser_t *parser)
{
	unsigned depth = 0;
	yaml_event_t e;
	bool end;

	do {
		if (!yaml_parser_parse(parser, &e))
			return refuse_text(w, f, parser);
		if (e.type == YAML_MAPPING_START_EVENT ||
		    e.type == YAML_SEQUENCE_START_EVENT)
			depth++;
		else if (e.type == YAML_MAPPING_END_EVENT ||
			 e.type == YAML_SEQUENCE_END_EVENT)
			depth--;
		if (depth > MAX_DEPTH + 1) {
			err_set(w->err, -EINVAL,
				"%s:%zu: maps are nested too deeply", w->file,
				e.start_mark.line + 1);
			yaml_event_delete(&e);
			return -EINVAL;
		}
		end = e.type == YAML_STREAM_END_EVENT;
		yaml_event_delete(&e);
	} while (!end);
	return 0;
}

static int load_document(struct walk *w, const struct textfile *f,
			 yaml_parser_t *parser)
{
	yaml_node_t *root;
	int rv = 0;

	if (!yaml_parser_load(parser, &w->doc))
		return refuse_text(w, f, parser);
	unescape_ipv6(&w->doc);
	root = yaml_document_get_root_node(&w->doc);
	if (root && !(root->type == YAML_SCALAR_NODE && !*scalar(root)))
		rv = walk_map(w, "", root, 0);
	yaml_document_delete(&w->doc);
	return rv;
}

static int parse(struct walk *w, const struct textfile *f,
		 int (*step)(struct walk *w, const struct textfile *f,
			     yaml_parser_t *parser))
{
	yaml_parser_t parser;
	int rv;

	if (!yaml_parser_initialize(&parser))
		return err_set(w->err, -ENOMEM, "%s: out of memory", w->file);
	yaml_parser_set_encoding(&parser, YAML_UTF8_ENCODING);
	yaml_parser_set_input_string(&parser, (const unsigned char *)f->text,
				     f->len);
	rv = step(w, f, &parser);
	yaml_parser_delete(&parser);
	return rv;
}

int config_yaml_read(const struct config_yaml_reader *r, const char *file,
		     struct err *err)
{
	struct walk w = { .r = r, .file = file, .err = err };
	struct textfile f, text = { 0 };
	int rv = textfile_open(&f, file, MAX_FILE, err);

	if (rv)
		return rv;
	text.text = escape_ipv6(f.text);
	text.len = strlen(text.text);
	textfile_close(&f);
	rv = parse(&w, &text, check_depth);
	if (!rv)
		rv = parse(&w, &text, load_document);
	free(text.text);
	return rv;
}
