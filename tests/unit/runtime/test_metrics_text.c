#include "lib/test.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/committed.h"
#include "runtime/report/metrics.h"

/*
 * acached-metrics(7) says what the table says, and no document names a metric
 * that is not in it.  After a change of the table, `make doc` writes it anew.
 */

/* Not in the table, because only the CSI driver's HTTP listener adds it. */
#define VOLUME_UP "acached_csi_volume_up"

enum kind {
	COUNTER,
	GAUGE,
	HISTOGRAM,
	FAMILY,
	BY_MOUNT_COUNTER,
	MICROS,
	BY_MOUNT_GAUGE
};

static const char *const kinds[] = { "counter", "gauge",   "histogram",
				     "counter", "counter", "counter",
				     "gauge" };

static const struct row {
	enum kind kind;
	const char *name, *label, *help;
} rows[] = {
#define METRIC_ROW(kind, field, name, label, help) { kind, name, label, help },
	METRICS(METRIC_ROW)
#undef METRIC_ROW
};

/* Label `n` of a row, from its name on; NULL: it has fewer. */
static const char *label_of(const struct row *r, unsigned n)
{
	const char *at = *r->label ? r->label : NULL;

	for (; at && n > 0; n--)
		at = strchr(at, ',') ? strchr(at, ',') + 1 : NULL;
	return at;
}

/* `name="value"` of all rows of one metric: name: value, value. */
static void print_label(FILE *out, const struct row *first, unsigned n)
{
	const struct row *r, *before;
	const char *label, *value;

	label = label_of(first, n);
	fprintf(out, ".br\nLabel \\fB%.*s\\fR: ", (int)strcspn(label, "="),
		label);
	for (r = first;
	     r < rows + ARRAY_SIZE(rows) && strcmp(r->name, first->name) == 0;
	     r++) {
		label = label_of(r, n);
		before = first;
		while (strncmp(label_of(before, n), label,
			       strcspn(label, ",")) != 0)
			before++;
		value = strchr(label, '"') + 1;
		if (before == r)
			fprintf(out, "%s%.*s", r == first ? "" : ", ",
				(int)strcspn(value, "\""), value);
	}
	fputc('\n', out);
}

static void print_labels(FILE *out, const struct row *r)
{
	unsigned n;

	for (n = 0; label_of(r, n); n++)
		print_label(out, r, n);
}

static void the_document_is_the_table(void **)
{
	const struct row *r;
	char *text;
	size_t size;
	FILE *f = open_memstream(&text, &size);

	for (r = rows; r < rows + ARRAY_SIZE(rows); r++) {
		if (r > rows && strcmp(r->name, r[-1].name) == 0)
			continue;
		fprintf(f, ".TP\n.BR %s \" (%s)\"\n", r->name, kinds[r->kind]);
		committed_print_roff(f, r->help);
		print_labels(f, r);
	}
	fclose(f);
	committed_compare_part("doc/man/acached-metrics.7", text);
	free(text);
}

static void each_fault_is_documented(void **)
{
	char *page = committed_read("doc/man/acached-json.7"), tag[80];
	const struct row *r;
	const char *fault;
	size_t found = 0;

	for (r = rows; r < rows + ARRAY_SIZE(rows); r++) {
		if (strcmp(r->name, "acached_cluster_faults") != 0)
			continue;
		fault = strchr(r->label, '"') + 1;
		snprintf(tag, sizeof(tag), ".TP\n.B %.*s\n",
			 (int)strcspn(fault, "\""), fault);
		if (!strstr(page, tag))
			fail_msg("acached-json(7) lacks %s", r->label);
		found++;
	}
	assert_true(found > 0);
	free(page);
}

/* A histogram has names that end otherwise. */
static bool is_metric(const char *name, size_t len)
{
	const struct row *r;
	size_t n;

	for (r = rows; r < rows + ARRAY_SIZE(rows); r++) {
		n = strlen(r->name);
		if (len >= n && memcmp(name, r->name, n) == 0 &&
		    (len == n || (r->kind == HISTOGRAM && name[n] == '_')))
			return true;
	}
	return len == strlen(VOLUME_UP) && memcmp(name, VOLUME_UP, len) == 0;
}

static void no_document_names_another(void **)
{
	static const char *const docs[] = { "README.md",
					    "doc/development/architecture.md",
					    "doc/reference/prefetching.md",
					    "doc/reference/write-path.md",
					    "doc/man/acached-metrics.7",
					    "doc/reference/audit-log.md",
					    "doc/man/acached-json.7",
					    "doc/runbooks/cache.md",
					    "doc/runbooks/lost-files.md",
					    "doc/runbooks/nodes.md",
					    "doc/runbooks/pods.md",
					    "doc/runbooks/workers.md",
					    "doc/reference/performance.md",
					    "doc/storage/README.md",
					    "doc/storage/azure.md",
					    "doc/storage/file.md",
					    "doc/storage/gcs.md",
					    "doc/storage/hdfs.md",
					    "doc/storage/http.md",
					    "doc/storage/s3-compatible.md",
					    "doc/storage/s3.md",
					    "doc/reference/troubleshooting.md",
					    "doc/operators/monitoring.md" };
	static const char prefix[] = "acached_";
	size_t i, len, found = 0;
	const char *at;
	char *text;

	for (i = 0; i < ARRAY_SIZE(docs); i++) {
		text = committed_read(docs[i]);
		for (at = text; (at = strstr(at, prefix)); at += len, found++) {
			len = strlen(prefix);
			while (islower((unsigned char)at[len]) ||
			       isdigit((unsigned char)at[len]) ||
			       at[len] == '_')
				len++;
			/* The end of an HTTP header's name is no metric. */
			if (at > text && at[-1] == '-')
				continue;
			if (!is_metric(at, len))
				fail_msg("%s: there is no metric %.*s", docs[i],
					 (int)len, at);
		}
		free(text);
	}
	assert_true(found > 5);
}

TEST_MAIN(TEST(the_document_is_the_table), TEST(each_fault_is_documented),
	  TEST(no_document_names_another))
