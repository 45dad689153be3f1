#include "cli/text.h"

#include <ctype.h>
#include <errno.h>
#include <grp.h>
#include <pwd.h>
#include <stdckdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>

#include "base/map.h"
#include "base/mem.h"
#include "base/time_ns.h"
#include "base/utf8.h"

int text_parse_size(const char *s, uint64_t *out)
{
	static const char units[] = "KMGTP";
	const char *unit;
	unsigned shift = 0;
	uint64_t n;
	char *end;

	if (s[0] < '0' || s[0] > '9')
		return -EINVAL;
	errno = 0;
	n = strtoull(s, &end, 10);
	unit = *end ? strchr(units, toupper((unsigned char)*end)) : NULL;
	if (unit) {
		shift = 10 * (unsigned)(unit - units + 1);
		end++;
	}
	if (*end == 'B' || *end == 'b')
		end++;
	if (errno || *end || ckd_mul(&n, n, UINT64_C(1) << shift))
		return -EINVAL;
	*out = n;
	return 0;
}

#define TIME_MAX_MS (UINT64_C(100) * 365 * 86400 * 1000)

int text_parse_time(const char *s, uint64_t *ms)
{
	static const struct {
		const char *name;
		uint64_t ms;
	} units[] = {
		{ "", 1 },         { "ms", 1 },         { "s", 1000 },
		{ "m", 60000 },    { "min", 60000 },    { "h", 3600000 },
		{ "d", 86400000 }, { "day", 86400000 }, { "millisecond", 1 },
		{ "sec", 1000 },   { "second", 1000 },  { "minute", 60000 },
		{ "hr", 3600000 }, { "hour", 3600000 }
	};
	unsigned long long n;
	char *unit;
	size_t i;

	if (!isdigit((unsigned char)s[0]))
		return -EINVAL;
	errno = 0;
	n = strtoull(s, &unit, 10);
	for (i = 0; i < ARRAY_SIZE(units); i++)
		if (strcasecmp(unit, units[i].name) == 0)
			break;
	if (i == ARRAY_SIZE(units) || (!n && !errno))
		return -EINVAL;
	if (errno || n > TIME_MAX_MS / units[i].ms)
		return -ERANGE;
	*ms = n * units[i].ms;
	return 0;
}

void text_files(char *out, size_t size, uint64_t files, uint64_t bytes)
{
	char text[32];

	text_size(text, sizeof(text), bytes);
	snprintf(out, size, "%llu file%s of %s", (unsigned long long)files,
		 files == 1 ? "" : "s", text);
}

void text_time(char *out, size_t size, uint64_t time_ns)
{
	time_t seconds = (time_t)time_ns_in(time_ns, TIME_NS_S);
	char day[40];
	struct tm tm;

	localtime_r(&seconds, &tm);
	strftime(day, sizeof(day), "%m-%d-%Y %H:%M:%S", &tm);
	snprintf(out, size, "%s:%03u", day,
		 (unsigned)(time_ns_rest(time_ns, TIME_NS_S) / TIME_NS_MS));
}

/* The name that `ids` has for `id`, which `find` is asked for once. */
static const char *name_of(struct map *ids, uint32_t id,
			   const char *(*find)(uint32_t id))
{
	char *name = map_get(ids, id);
	const char *found;

	if (name)
		return name;
	found = find(id);
	name = found ? mem_str(found) : mem_printf("%u", id);
	map_put(ids, id, name);
	return name;
}

static const char *find_user(uint32_t uid)
{
	const struct passwd *p = getpwuid(uid);

	return p ? p->pw_name : NULL;
}

static const char *find_group(uint32_t gid)
{
	const struct group *g = getgrgid(gid);

	return g ? g->gr_name : NULL;
}

const char *text_user(uint32_t uid)
{
	static struct map users;

	return name_of(&users, uid, find_user);
}

const char *text_group(uint32_t gid)
{
	static struct map groups;

	return name_of(&groups, gid, find_group);
}

void text_name(FILE *out, const void *name, size_t len)
{
	char *text = utf8_for_terminal(name, len);

	fputs(text, out);
	free(text);
}

const char *text_shown(const void *name, size_t len)
{
	static char *last[8];
	static unsigned at;
	char **text = &last[at++ % ARRAY_SIZE(last)];

	free(*text);
	*text = utf8_for_terminal(name, len);
	return *text;
}

schema_bytes text_bytes(const char *s)
{
	return (schema_bytes){ s, strlen(s) };
}

schema_str text_str(const char *s)
{
	return (schema_str){ s, strlen(s) };
}

/* Whether a terminal would do more with it than show it. */
static bool is_harmful(const char *text)
{
	size_t n, left = strlen(text);

	for (; left; text += n, left -= n) {
		n = utf8_length(text, left); /* it is valid */
		if (n > 1 && utf8_unsafe_code_point(text, n))
			return true;
	}
	return false;
}

void text_print_json(FILE *out, const json_t *value, size_t flags,
		     const char *margin)
{
	char *text = json_dumps(value, flags), *at;
	size_t len;

	if (text && is_harmful(text)) {
		free(text);
		text = json_dumps(value, flags | JSON_ENSURE_ASCII);
	}
	for (at = text; at && *at; at += len) {
		len = strcspn(at, "\n");
		fwrite(at, 1, len, out);
		if (at[len] == '\n') {
			len++;
			fprintf(out, "\n%s", margin);
		}
	}
	free(text);
}
