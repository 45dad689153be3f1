#include "runtime/config/config_value.h"

#include <ctype.h>
#include <errno.h>
#include <fnmatch.h>
#include <stdckdint.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "runtime/loop/timeout.h"
#include "runtime/memory/memory.h"
#include "runtime/network/address.h"

enum { MAX_DIRS = 1024, MAX_LISTEN = 15 };

static void clear_string(void *field)
{
	char **s = field;

	free(*s);
	*s = NULL;
}

static void set_string(void *field, const char *text)
{
	clear_string(field);
	*(char **)field = mem_str(text);
}

static int parse_path(const char *text, const char *, void *field,
		      const char **)
{
	if (text[0] != '\0' && text[0] != '/')
		return -EINVAL;
	set_string(field, text);
	return 0;
}

static int parse_text(const char *text, const char *, void *field,
		      const char **)
{
	set_string(field, text);
	return 0;
}

static int parse_proxy(const char *text, const char *, void *field,
		       const char **)
{
	if (strpbrk(text, "@ ") ||
	    (strstr(text, "://") && strncasecmp(text, "http", 4) != 0))
		return -EINVAL;
	set_string(field, text);
	return 0;
}

static int parse_domain(const char *text, const char *, void *field,
			const char **)
{
	if (text[0] == '.' ||
	    text[strspn(text, "abcdefghijklmnopqrstuvwxyz0123456789.-")])
		return -EINVAL;
	set_string(field, text);
	return 0;
}

/* The limit is that of DNS names, and of node names in Kubernetes. */
static int parse_name(const char *text, const char *, void *field,
		      const char **why)
{
	if (text[strspn(text, "abcdefghijklmnopqrstuvwxyz0123456789._-"
			      "ABCDEFGHIJKLMNOPQRSTUVWXYZ")])
		return -EINVAL;
	if (strlen(text) > 253) {
		*why = "is longer than 253 characters";
		return -EINVAL;
	}
	set_string(field, text);
	return 0;
}

/* Whether `word` is one of `list`, which is separated by ", ". */
static bool is_in(const char *word, const char *list)
{
	const size_t n = strlen(word);
	size_t len;

	for (;; list += len + 2) {
		len = strcspn(list, ",");
		if (len == n && memcmp(list, word, n) == 0)
			return true;
		if (list[len] == '\0')
			return false;
	}
}

static int parse_choice(const char *text, const char *accepts, void *field,
			const char **)
{
	if (!is_in(text, accepts))
		return -EINVAL;
	set_string(field, text);
	return 0;
}

/* A number and the letters behind it; false if there is no number or it does
 * not fit. */
static bool split_number(const char *text, uint64_t *n, const char **unit)
{
	char *end;

	if (!isdigit((unsigned char)text[0]))
		return false;
	errno = 0;
	*n = strtoull(text, &end, 10);
	*unit = end;
	return errno == 0;
}

static int parse_duration(const char *text, const char *, void *field,
			  const char **why)
{
	static const struct {
		const char *name;
		uint64_t ms;
	} units[] = { { "ms", 1 },
		      { "s", 1000 },
		      { "m", 60000 },
		      { "h", 3600000 },
		      { "d", 86400000 } };
	const char *unit;
	uint64_t n, ns;
	size_t i;

	if (!split_number(text, &n, &unit))
		return -EINVAL;
	if (n == 0 && *unit == '\0') {
		*(uint64_t *)field = 0;
		return 0;
	}
	if (*unit == '\0')
		*why = "has no unit";
	for (i = 0; i < ARRAY_SIZE(units); i++)
		if (strcmp(unit, units[i].name) == 0 &&
		    !ckd_mul(&ns, n, units[i].ms * 1000000)) {
			*(uint64_t *)field = n * units[i].ms;
			return 0;
		}
	return -EINVAL;
}

static int size_from(const char *text, struct config_size *size,
		     const char **why)
{
	static const char letters[] = "KMGT";
	const char *unit, *at;
	uint64_t n, fraction = 0, scale = 1;
	unsigned shift = 0;

	if (!split_number(text, &n, &unit))
		return -EINVAL;
	if (unit[0] == '.' && isdigit((unsigned char)unit[1])) {
		for (unit++; isdigit((unsigned char)*unit) && scale < 1000;
		     unit++, scale *= 10)
			fraction = fraction * 10 + (uint64_t)(*unit - '0');
		if (!isalpha((unsigned char)*unit))
			return -EINVAL;
	}
	if (n == 0 && fraction == 0) {
		*why = "must be greater than zero";
		return -EINVAL;
	}
	if (strcmp(unit, "%") == 0) {
		if (n > 100) {
			*why = "is more than the whole disk";
			return -EINVAL;
		}
		*size = (struct config_size){ .percent = (unsigned)n };
		return 0;
	}
	if (*unit != '\0') {
		at = strchr(letters, toupper((unsigned char)*unit));
		if (!at || fnmatch("?(i)?(b)", unit + 1,
				   FNM_EXTMATCH | FNM_CASEFOLD) != 0)
			return -EINVAL;
		shift = 10 * (unsigned)(at - letters + 1);
	}
	if (n > UINT64_MAX >> 1 >> shift) {
		*why = "is too large";
		return -EINVAL;
	}
	*size = (struct config_size){ .bytes = (n << shift) +
					       (fraction << shift) / scale };
	return 0;
}

static int parse_size(const char *text, const char *, void *field,
		      const char **why)
{
	return size_from(text, field, why);
}

static int parse_size_or_zero(const char *text, const char *, void *field,
			      const char **why)
{
	if (strcmp(text, "0") != 0 && strcmp(text, "0%") != 0)
		return size_from(text, field, why);
	*(struct config_size *)field = (struct config_size){ 0 };
	return 0;
}

static int parse_count(const char *text, const char *, void *field,
		       const char **)
{
	const unsigned long n = strtoul(text, NULL, 10);

	if (strcmp(text, "auto") != 0 &&
	    (text[strspn(text, "0123456789")] || n < 1 || n > 1024))
		return -EINVAL;
	*(unsigned *)field = (unsigned)n;
	return 0;
}

static int parse_scale(const char *text, const char *, void *field,
		       const char **)
{
	const char *unit;
	uint64_t n;

	if (!split_number(text, &n, &unit) || *unit || n < 1 ||
	    n > TIMEOUT_SCALE_MAX)
		return -EINVAL;
	*(unsigned *)field = (unsigned)n;
	return 0;
}

static int parse_block(const char *text, const char *, void *field,
		       const char **why)
{
	struct config_size size;
	int rv = size_from(text, &size, why);

	if (rv)
		return rv;
	if (size.percent || size.bytes < 1u << 20 || size.bytes > 1ULL << 32)
		return -EINVAL;
	if (size.bytes & (size.bytes - 1)) {
		*why = "is not a power of two";
		return -EINVAL;
	}
	*(struct config_size *)field = size;
	return 0;
}

/* Bytes, or the word `none` for 0. */
static int bytes_from(const char *text, const char *none, void *field,
		      const char **why)
{
	struct config_size size = { 0 };
	int rv = strcmp(text, none) ? size_from(text, &size, why) : 0;

	if (rv)
		return rv;
	if (size.percent)
		return -EINVAL;
	*(uint64_t *)field = size.bytes;
	return 0;
}

static int parse_rate(const char *text, const char *, void *field,
		      const char **why)
{
	return bytes_from(text, "unlimited", field, why);
}

/* Digits, with a point among them or without. */
static int parse_price(const char *text, const char *, void *field,
		       const char **)
{
	char *end;
	const double price = strtod(text, &end);

	if (text[strspn(text, "0123456789.")] || end == text || *end ||
	    price > 1e6)
		return -EINVAL;
	*(double *)field = price;
	return 0;
}

static int parse_least(const char *text, const char *, void *field,
		       const char **why)
{
	return bytes_from(text, "off", field, why);
}

static int parse_auto_size(const char *text, uint64_t least, void *field,
			   const char **why, const char *too_small)
{
	struct config_size size = { 0 };
	int rv = strcmp(text, "auto") ? size_from(text, &size, why) : 0;

	if (rv)
		return rv;
	if (size.percent)
		return -EINVAL;
	if (size.bytes && size.bytes < least) {
		*why = too_small;
		return -EINVAL;
	}
	*(uint64_t *)field = size.bytes;
	return 0;
}

static int parse_memory(const char *text, const char *, void *field,
			const char **why)
{
	return parse_auto_size(text, MEMORY_LEAST, field, why,
			       "is too small for the fetch and read buffers");
}

static int parse_namespace_memory(const char *text, const char *, void *field,
				  const char **why)
{
	return parse_auto_size(text, MEMORY_NAMESPACE_LEAST, field, why,
			       "is too small for the namespace's tables");
}

static int parse_endpoint(const char *text, const char *, void *field,
			  const char **why)
{
	struct address a;

	if (text[0] == '\0') {
		set_string(field, text);
		return 0;
	}
	if (address_parse(&a, text, why))
		return -EINVAL;
	if (a.port == ADDRESS_NO_PORT) {
		*why = strchr(a.host, ':')
			       ? "has no port: write [ADDRESS]:PORT for IPv6"
			       : "has no port";
		return -EINVAL;
	}
	clear_string(field);
	*(char **)field = address_format(&a);
	return 0;
}

/* An endpoint whose host is the loopback address unless it is given. */
static int parse_door(const char *text, const char *accepts, void *field,
		      const char **why)
{
	const char *port = text + (text[0] == ':');
	char *endpoint = port[0] && !port[strspn(port, "0123456789")]
				 ? mem_printf("127.0.0.1:%s", port)
				 : mem_str(text);
	const int rv = parse_endpoint(endpoint, accepts, field, why);

	free(endpoint);
	return rv;
}

/* The words of a list separated by commas, without the blanks around them. */
static config_list split_list(const char *text)
{
	size_t n = 0, len, skip, room = 2;
	config_list list;
	const char *at;

	for (at = text; *at; at++)
		room += *at == ',';
	list = mem_array(room, sizeof(*list)); /* ends with a NULL */
	while (text[strspn(text, " \t")] != '\0') {
		text += strspn(text, " \t");
		skip = len = strcspn(text, ",");
		while (len && isspace((unsigned char)text[len - 1]))
			len--;
		list[n++] = mem_strn(text, len);
		text += skip + (text[skip] == ',');
	}
	return list;
}

void config_list_free(config_list list)
{
	size_t i;

	for (i = 0; list && list[i]; i++)
		free(list[i]);
	free(list);
}

static void clear_list(void *field)
{
	config_list *list = field;

	config_list_free(*list);
	*list = NULL;
}

static int parse_choices(const char *text, const char *accepts, void *field,
			 const char **)
{
	config_list list = split_list(text);

	for (size_t i = 0; list[i]; i++) {
		if (!is_in(list[i], accepts)) {
			config_list_free(list);
			return -EINVAL;
		}
	}
	clear_list(field);
	*(config_list *)field = list;
	return 0;
}

/* What the addresses in a list are for. */
enum address_use { FOR_LISTENING, FOR_CONNECTING, FOR_ADVERTISING };

/* Replaces *word by its canonical form. */
static int parse_list_item(char **word, enum address_use use, int default_port,
			   const char **why)
{
	struct address a;

	if (address_is_unix(*word))
		return use == FOR_CONNECTING && (*word)[5] == '/' ? 0 : -EINVAL;
	if (address_parse(&a, *word, why))
		return -EINVAL;
	if (use == FOR_ADVERTISING && (address_is_wildcard(*word) || !a.port)) {
		*why = "is not an address that another host can connect to";
		return -EINVAL;
	}
	if (a.port == ADDRESS_NO_PORT)
		a.port = default_port;
	free(*word);
	*word = address_format(&a);
	return 0;
}

/* A socket on [::] accepts IPv4 too, so one on 0.0.0.0 would collide with it.
 */
static void drop_covered_wildcards(config_list list)
{
	char **from, **to = list, **other;

	for (from = list; *from; from++) {
		if (strncmp(*from, "0.0.0.0:", 8) != 0)
			continue;
		for (other = list; *other; other++)
			if (strncmp(*other, "[::]:", 5) == 0 &&
			    strcmp(*other + 5, *from + 8) == 0)
				(*from)[0] = '\0';
	}
	for (from = list; *from; from++)
		if ((*from)[0])
			*to++ = *from;
		else
			free(*from);
	*to = NULL;
}

static int parse_list(const char *text, enum address_use use, int default_port,
		      void *field, const char **why)
{
	config_list list = split_list(text);
	size_t n;
	int rv = 0;

	for (n = 0; list[n] && !rv; n++)
		rv = parse_list_item(&list[n], use, default_port, why);
	if (!rv && use != FOR_CONNECTING && n > MAX_LISTEN) {
		*why = "has more than 15 addresses";
		rv = -EINVAL;
	}
	if (rv) {
		config_list_free(list);
		return rv;
	}
	if (use == FOR_LISTENING)
		drop_covered_wildcards(list);
	clear_list(field);
	*(config_list *)field = list;
	return 0;
}

static int parse_endpoints(const char *text, const char *, void *field,
			   const char **why)
{
	return parse_list(text, FOR_LISTENING, ADDRESS_MASTER_PORT, field, why);
}

static int parse_worker_endpoints(const char *text, const char *, void *field,
				  const char **why)
{
	return parse_list(text, FOR_LISTENING, ADDRESS_WORKER_PORT, field, why);
}

static int parse_advertised(const char *text, const char *, void *field,
			    const char **why)
{
	return parse_list(text, FOR_ADVERTISING, ADDRESS_NO_PORT, field, why);
}

static int parse_addresses(const char *text, const char *, void *field,
			   const char **why)
{
	return parse_list(text, FOR_CONNECTING, ADDRESS_MASTER_PORT, field,
			  why);
}

static void clear_dirs(void *field)
{
	struct config_dirs *dirs = field;
	unsigned i;

	for (i = 0; i < dirs->n; i++) {
		free(dirs->at[i].path);
		free(dirs->at[i].tier);
	}
	free(dirs->at);
	*dirs = (struct config_dirs){ 0 };
}

/* Cuts ":TIER" off. */
static int cut_tier(char *size, struct config_dir *dir, const char **why)
{
	static const char *const tiers[] = { "memory", "ssd", "hdd" };
	char *colon = strchr(size, ':');
	size_t i;

	if (!colon)
		return 0;
	for (i = 0; i < ARRAY_SIZE(tiers); i++)
		if (strcmp(colon + 1, tiers[i]) == 0) {
			dir->tier = mem_str(colon + 1);
			*colon = '\0';
			return 0;
		}
	*why = "has a tier that is not memory, ssd or hdd";
	return -EINVAL;
}

/* Appends "PATH=SIZE" or "PATH=SIZE:TIER". */
static int add_dir(struct config_dirs *dirs, const char *word, const char **why)
{
	const char *equals = strrchr(word, '=');
	struct config_dir *dir;
	size_t len;
	char *size;
	int rv;

	if (word[0] != '/')
		return -EINVAL;
	if (!equals) {
		*why = "has no size";
		return -EINVAL;
	}
	dirs->at = mem_resize(dirs->at, dirs->n + 1, sizeof(*dirs->at));
	dir = &dirs->at[dirs->n];
	for (len = (size_t)(equals - word); len > 1 && word[len - 1] == '/';)
		len--;
	*dir = (struct config_dir){ .path = mem_strn(word, len) };
	dirs->n++;
	size = mem_str(equals + 1);
	rv = cut_tier(size, dir, why);
	if (!rv)
		rv = size_from(size, &dir->capacity, why);
	free(size);
	return rv;
}

/* Whether `inner` is `outer` or below it. */
static bool is_below(const char *inner, const char *outer)
{
	const size_t len = strlen(outer);

	return strncmp(inner, outer, len) == 0 &&
	       (inner[len] == '\0' || inner[len] == '/');
}

static bool overlap(const struct config_dirs *dirs)
{
	unsigned i, j;

	for (i = 0; i < dirs->n; i++)
		for (j = 0; j < dirs->n; j++)
			if (i != j &&
			    is_below(dirs->at[i].path, dirs->at[j].path))
				return true;
	return false;
}

static int parse_dirs(const char *text, const char *, void *field,
		      const char **why)
{
	config_list list = split_list(text);
	struct config_dirs dirs = { 0 };
	int rv = 0;
	size_t i;

	for (i = 0; list[i] && rv == 0; i++) {
		if (i == MAX_DIRS) {
			*why = "names more than 1024 directories";
			rv = -EINVAL;
			break;
		}
		rv = add_dir(&dirs, list[i], why);
	}
	config_list_free(list);
	if (rv == 0 && overlap(&dirs)) {
		*why = "names a directory twice, or one inside another";
		rv = -EINVAL;
	}
	if (rv) {
		clear_dirs(&dirs);
		return rv;
	}
	clear_dirs(field);
	*(struct config_dirs *)field = dirs;
	return 0;
}

const struct config_kind config_kind_path = { parse_path, clear_string };
const struct config_kind config_kind_text = { parse_text, clear_string };
const struct config_kind config_kind_proxy = { parse_proxy, clear_string };
const struct config_kind config_kind_choice = { parse_choice, clear_string };
const struct config_kind config_kind_endpoint = { parse_endpoint,
						  clear_string };
const struct config_kind config_kind_door = { parse_door, clear_string };
const struct config_kind config_kind_domain = { parse_domain, clear_string };
const struct config_kind config_kind_name = { parse_name, clear_string };
const struct config_kind config_kind_endpoints = { parse_endpoints,
						   clear_list };
const struct config_kind config_kind_worker_endpoints = {
	parse_worker_endpoints, clear_list
};
const struct config_kind config_kind_advertised = { parse_advertised,
						    clear_list };
const struct config_kind config_kind_addresses = { parse_addresses,
						   clear_list };
const struct config_kind config_kind_choices = { parse_choices, clear_list };
const struct config_kind config_kind_duration = { parse_duration, NULL };
const struct config_kind config_kind_count = { parse_count, NULL };
const struct config_kind config_kind_scale = { parse_scale, NULL };
const struct config_kind config_kind_price = { parse_price, NULL };
const struct config_kind config_kind_size = { parse_size, NULL };
const struct config_kind config_kind_block = { parse_block, NULL };
const struct config_kind config_kind_rate = { parse_rate, NULL };
const struct config_kind config_kind_least = { parse_least, NULL };
const struct config_kind config_kind_memory = { parse_memory, NULL };
const struct config_kind config_kind_size_or_zero = { parse_size_or_zero,
						      NULL };
const struct config_kind config_kind_namespace_memory = {
	parse_namespace_memory, NULL
};
const struct config_kind config_kind_dirs = { parse_dirs, clear_dirs };
