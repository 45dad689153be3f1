#include "runtime/report/metrics.h"

#include <assert.h>
#include <inttypes.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/defs.h"
#include "base/mem.h"
#include "base/utf8.h"
#include "runtime/threads/lock.h"

enum kind {
	COUNTER,
	GAUGE,
	HISTOGRAM,
	FAMILY,
	BY_MOUNT_COUNTER,
	MICROS,
	BY_MOUNT_GAUGE
};

static const char *const kind_names[] = { "counter", "gauge",   "histogram",
					  "counter", "counter", "counter",
					  "gauge" };

static const struct row {
	enum kind kind;
	const char *name, *labels, *help;
} rows[METRIC_COUNT] = {
#define METRIC_ROW(kind, field, name, labels, help) \
	{ kind, name, labels, help },
	METRICS(METRIC_ROW)
#undef METRIC_ROW
};

/* Upper bounds of the buckets, and as Prometheus writes them, in seconds. */
static const struct bound {
	uint64_t us;
	const char *le;
} bounds[] = {
	{ 50, "5e-05" },   { 100, "0.0001" },  { 250, "0.00025" },
	{ 500, "0.0005" }, { 1000, "0.001" },  { 2500, "0.0025" },
	{ 5000, "0.005" }, { 10000, "0.01" },  { 25000, "0.025" },
	{ 50000, "0.05" }, { 100000, "0.1" },  { 250000, "0.25" },
	{ 500000, "0.5" }, { 1000000, "1" },   { 2500000, "2.5" },
	{ 5000000, "5" },  { 10000000, "10" }, { 30000000, "30" },
};

/* A counter or gauge uses `value` alone; a histogram counts there too. */
static struct {
	_Atomic uint64_t value;
	_Atomic uint64_t sum_us;
	_Atomic uint64_t bucket[ARRAY_SIZE(bounds)]; /* not cumulative */
} cells[METRIC_COUNT];

/* The counters of all families: a hash table from which nothing is removed. */
enum { SERIES_MAX = 2048 };

static struct series {
	_Atomic uint64_t key; /* see series_key(); 0: free */
	const char *_Atomic label;
	_Atomic uint64_t value;
} series[SERIES_MAX];

static struct {
	struct mutex mutex;
	struct metric_mount *at; /* Each `path` is escaped as a label. */
	size_t n;
	atomic_bool reveals_paths;
} by_mount = { .mutex = { PTHREAD_MUTEX_INITIALIZER } };

static void add(_Atomic uint64_t *to, uint64_t n)
{
	atomic_fetch_add_explicit(to, n, memory_order_relaxed);
}

static uint64_t get(const _Atomic uint64_t *from)
{
	return atomic_load_explicit(from, memory_order_relaxed);
}

void metric_add(enum metric m, uint64_t n)
{
	add(&cells[m].value, n);
}

void metric_set(enum metric m, uint64_t value)
{
	assert(rows[m].kind == GAUGE);
	atomic_store_explicit(&cells[m].value, value, memory_order_relaxed);
}

void metric_observe_us(enum metric m, uint64_t us)
{
	size_t i = 0;

	assert(rows[m].kind == HISTOGRAM);
	while (i < ARRAY_SIZE(bounds) && us > bounds[i].us)
		i++;
	if (i < ARRAY_SIZE(bounds))
		add(&cells[m].bucket[i], 1);
	add(&cells[m].sum_us, us);
	add(&cells[m].value, 1);
}

uint64_t metric_value(enum metric m)
{
	return get(&cells[m].value);
}

/* An address leaves the upper 16 bits free. */
static uint64_t series_key(enum metric m, const char *label)
{
	return (uint64_t)m << 48 ^ (uintptr_t)label;
}

/* Finds or adds a counter.  Returns NULL if the table is full. */
static struct series *series_get(enum metric m, const char *label)
{
	const uint64_t key = series_key(m, label);
	const uint64_t hash = key * UINT64_C(0x9e3779b97f4a7c15) >> 48;

	assert(rows[m].kind == FAMILY);
	for (unsigned i = 0; i < SERIES_MAX; i++) {
		struct series *s = &series[(hash + i) % SERIES_MAX];
		uint64_t found = get(&s->key);

		if (!found &&
		    atomic_compare_exchange_strong(&s->key, &found, key)) {
			atomic_store(&s->label, label);
			return s;
		}
		if (found == key)
			return s;
	}
	return NULL;
}

void metric_add_for(enum metric m, const char *value, uint64_t n)
{
	struct series *s = series_get(m, value);

	if (s)
		add(&s->value, n);
}

uint64_t metric_value_for(enum metric m, const char *value)
{
	const struct series *s = series_get(m, value);

	return s ? get(&s->value) : 0;
}

static void put_series(FILE *out, const char *name, const char *suffix,
		       const char *labels, const char *more)
{
	bool any = *labels || *more;

	fprintf(out, "%s%s%s%s%s%s%s ", name, suffix, any ? "{" : "", labels,
		*labels && *more ? "," : "", more, any ? "}" : "");
}

static void put_value(FILE *out, enum kind kind, uint64_t value)
{
	if (kind == MICROS)
		fprintf(out, "%" PRIu64 ".%06u\n", value / 1000000,
			(unsigned)(value % 1000000));
	else
		fprintf(out, "%" PRIu64 "\n", value);
}

/* Observations may come between two lines: +Inf must not be less than what the
 * buckets already said. */
static void put_histogram(FILE *out, const struct row *r, enum metric m)
{
	uint64_t below = 0, n, sum_us;
	char le[32];
	size_t i;

	for (i = 0; i < ARRAY_SIZE(bounds); i++) {
		below += get(&cells[m].bucket[i]);
		snprintf(le, sizeof(le), "le=\"%s\"", bounds[i].le);
		put_series(out, r->name, "_bucket", r->labels, le);
		fprintf(out, "%" PRIu64 "\n", below);
	}
	n = get(&cells[m].value);
	n = n < below ? below : n;
	sum_us = get(&cells[m].sum_us);
	put_series(out, r->name, "_bucket", r->labels, "le=\"+Inf\"");
	fprintf(out, "%" PRIu64 "\n", n);
	put_series(out, r->name, "_sum", r->labels, "");
	put_value(out, MICROS, sum_us);
	put_series(out, r->name, "_count", r->labels, "");
	fprintf(out, "%" PRIu64 "\n", n);
}

static void put_family(FILE *out, const struct row *r, enum metric m)
{
	for (const struct series *s = series; s < series + SERIES_MAX; s++) {
		const char *label = atomic_load(&s->label);

		if (label && get(&s->key) == series_key(m, label))
			fprintf(out, "%s{%.*s=\"%s\"} %" PRIu64 "\n", r->name,
				(int)strcspn(r->labels, "="), r->labels, label,
				get(&s->value));
	}
}

/* Different paths give different labels, which are valid UTF-8, safe on a
 * terminal, and one word for scripts that split lines.  Spaces, backslashes and
 * unsafe bytes become \ooo. */
static char *label_escape(const char *path)
{
	size_t left = strlen(path), n;
	char *label = mem_array(left + 1, sizeof("\\\\ooo")), *to = label;

	for (; left; path += n, left -= n) {
		n = utf8_length(path, left);
		if (!n || *path == ' ' || *path == '\\' ||
		    utf8_unsafe_code_point(path, n)) {
			to += sprintf(to, "\\\\%03o", (unsigned char)*path);
			n = 1;
			continue;
		}
		if (*path == '"')
			*to++ = '\\';
		to = mempcpy(to, path, n);
	}
	*to = '\0';
	return label;
}

void metrics_set_mounts(struct metric_mount *mounts, size_t n)
{
	for (size_t i = 0; i < n; i++) {
		char *path = mounts[i].path;

		mounts[i].path = label_escape(path);
		free(path);
	}
	mutex_lock(&by_mount.mutex);
	for (size_t i = 0; i < by_mount.n; i++)
		free(by_mount.at[i].path);
	free(by_mount.at);
	by_mount.at = mounts;
	by_mount.n = n;
	mutex_unlock(&by_mount.mutex);
}

void metrics_reveal_mount_paths(void)
{
	by_mount.reveals_paths = true;
}

static void put_mounts(FILE *out, enum metric m, bool with_paths)
{
	const struct row *r = &rows[m];

	mutex_lock(&by_mount.mutex);
	for (size_t i = 0; i < by_mount.n; i++) {
		const struct metric_mount *mount = &by_mount.at[i];
		const uint64_t value = mount->values[m - METRIC_mount_hits];

		if (with_paths)
			fprintf(out, "%s{mount=\"%s", r->name, mount->path);
		else
			fprintf(out, "%s{mount=\"#%" PRIu32, r->name,
				mount->id);
		fprintf(out, "\"%s} ", strchrnul(r->labels, ','));
		put_value(out, r->kind, value);
	}
	mutex_unlock(&by_mount.mutex);
}

static char *metrics_format(bool with_paths)
{
	const struct row *r, *before = NULL;
	char *text = NULL;
	size_t len, m;
	FILE *out = open_memstream(&text, &len);

	if (!out)
		abort();
	for (m = 0; m < METRIC_COUNT; before = r, m++) {
		r = &rows[m];
		if (!before || strcmp(before->name, r->name) != 0)
			fprintf(out, "# HELP %s %s\n# TYPE %s %s\n", r->name,
				r->help, r->name, kind_names[r->kind]);
		if (r->kind == HISTOGRAM) {
			put_histogram(out, r, (enum metric)m);
		} else if (r->kind == FAMILY) {
			put_family(out, r, (enum metric)m);
		} else if (m >= METRIC_mount_hits && m <= METRIC_mount_cached) {
			put_mounts(out, (enum metric)m, with_paths);
		} else {
			put_series(out, r->name, "", r->labels, "");
			put_value(out, r->kind, get(&cells[m].value));
		}
	}
	if (fclose(out))
		abort();
	return text;
}

char *metrics_text(void)
{
	return metrics_format(true);
}

char *metrics_public_text(void)
{
	return metrics_format(by_mount.reveals_paths);
}
