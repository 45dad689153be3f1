/* Implements summary_file.h. */
#include "cli/run/keeper/summary_file.h"

#include <errno.h>
#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/mem.h"
#include "cli/run/run.h"
#include "cli/run/storages.h"
#include "cli/text.h"
#include "launch/process.h"
#include "show/json.h"
#include "show/mount_reads.h"

/* The keeper writes the file, and has none of the job's descriptors. */
#define DESCRIPTORS "@(-|/dev/@(std*|fd/*)|/proc/*)"

#define FLAG "--summary-json"

enum { SUMMARY_BYTES_MAX = 1 << 20 };

static bool summary_file_is_summary(const char *path)
{
	struct stat st;
	json_t *json = stat(path, &st) == 0 && S_ISREG(st.st_mode) &&
				       st.st_size < SUMMARY_BYTES_MAX
			       ? json_load_file(path, 0, NULL)
			       : NULL;
	const bool is_summary = json_object_get(json, "finish_wait_ms");

	json_decref(json);
	return is_summary;
}

/* A symbolic link stays.  A file in a read-only directory is emptied. */
void summary_file_remove(const char *path)
{
	char *real = path ? realpath(path, NULL) : NULL;

	if (real && summary_file_is_summary(real) && unlink(real) &&
	    errno != ENOENT && truncate(real, 0))
		fprintf(stderr,
			"acached: warning: cannot remove %s, which is the "
			"summary of an earlier run: %m\n",
			TEXT_PATH(real));
	free(real);
}

void summary_file_remove_named(int argc, char **argv)
{
	for (int i = 1; i < argc && strcmp(argv[i], "--") != 0; i++)
		if (strcmp(argv[i - 1], FLAG) == 0)
			summary_file_remove(argv[i]);
		else if (strncmp(argv[i], FLAG "=", strlen(FLAG "=")) == 0)
			summary_file_remove(argv[i] + strlen(FLAG "="));
}

/* Returns 0 or -errno.  The command may still create the directories. */
static int summary_file_check_access(const char *path)
{
	char *known = mem_str(path);
	struct stat st;
	int rv;

	while ((rv = stat(*known ? known : "/", &st)) && errno == ENOENT)
		*strrchr(known, '/') = '\0';
	if (rv || access(*known ? known : "/", W_OK))
		rv = -errno;
	else if (strcmp(known, path) == 0 && S_ISDIR(st.st_mode))
		rv = -EISDIR;
	free(known);
	return rv;
}

int summary_file_resolve(struct run_options *o, struct err *err)
{
	const char *given = o->summary_file;
	char *cwd;
	int rv;

	if (!given)
		return 0;
	if (!*given || given[strlen(given) - 1] == '/' ||
	    fnmatch(DESCRIPTORS, given, FNM_EXTMATCH) == 0)
		return err_set(err, -EINVAL,
			       "--summary-json \"%s\": give the name of a "
			       "regular file, such as summary.json",
			       given);
	if (*given != '/') {
		cwd = getcwd(NULL, 0);
		if (!cwd)
			return err_set(err, -errno, "--summary-json %s: %m",
				       given);
		o->summary_file = mem_printf("%s/%s", cwd, given);
		free(cwd);
	}
	if (storages_may_cover(o, o->summary_file))
		return err_set(err, -EINVAL,
			       "--summary-json %s: it is written after the "
			       "storages are unmounted; choose a file outside "
			       "the mountpoints",
			       given);
	rv = summary_file_check_access(o->summary_file);
	return rv ? err_set(err, rv,
			    "--summary-json %s: %s; choose a file that you can "
			    "write",
			    given, strerror(-rv))
		  : 0;
}

static json_t *summary_file_storages(const struct run_options *o)
{
	json_t *all = json_array();

	for (unsigned i = 0; i < o->n_storages; i++) {
		const struct run_storage *s = &o->storages[i];

		json_array_append_new(
			all, json_pack("{s:o, s:o, s:b}", "uri",
				       TEXT_JSON(text_str(s->shown_ufs)),
				       "mountpoint",
				       TEXT_JSON(text_str(s->mountpoint)),
				       "writable", s->writable));
	}
	return all;
}

static json_t *summary_file_json(const struct run_options *o,
				 const struct summary *s, unsigned nodes,
				 uint64_t start_ms, uint64_t end_ms)
{
	const struct {
		const char *name;
		uint64_t value;
	} numbers[] = {
		{ "nodes", nodes },
		{ "read_bytes", s->read_bytes + s->s3[JOB_S3_READ_BYTES] },
		{ "fetched_bytes", s->fetched_bytes },
		{ "fetched_ahead_bytes", s->counts[SUMMARY_AHEAD_BYTES] },
		{ "shared_bytes", s->shared_bytes },
		{ "written_bytes", s->counts[SUMMARY_WRITTEN_BYTES] },
		{ "deleted_objects", s->counts[SUMMARY_DELETED] },
		{ "replaced_objects", s->counts[SUMMARY_REPLACED] },
		{ "duration_ms", s->counts[SUMMARY_DURATION_MS] },
		{ "start_wait_ms", start_ms },
		{ "file_wait_ms", summary_wait_ms(s, nodes) },
		{ "finish_wait_ms", end_ms },
		{ "throttled_ms", s->throttled_ms },
		{ "s3_cached", s->s3[JOB_S3_READS] },
		{ "s3_forwarded", s->s3[JOB_S3_FORWARDED] },
		{ "scratch_files", s->scratch.files },
		{ "scratch_bytes", s->scratch.bytes },
	};
	struct text advice = { 0 };
	const char *cause = summary_explain(s, nodes, end_ms, &advice);
	json_t *all = json_pack(
		"{s:b, s:o, s:o}", "complete", summary_is_complete(s, nodes),
		"storages", summary_file_storages(o), "requests",
		billed_requests_json(s->counts + SUMMARY_REQUESTS));

	json_object_set_new(all, "wait_cause",
			    cause ? json_string(cause) : json_null());
	json_object_set_new(all, "advice",
			    cause ? text_json(advice.at, advice.len)
				  : json_null());
	text_close(&advice);
	for (size_t i = 0; i < ARRAY_SIZE(numbers); i++)
		json_object_set_new(all, numbers[i].name,
				    text_json_number(numbers[i].value));
	return all;
}

/* Any failure of acached may have cost a write, such as an unclosed file. */
static void summary_file_add_outcome(json_t *all, const struct run_options *o,
				     const struct summary *s,
				     const struct err *failure)
{
	const bool has_failed =
		failure->code || s->counts[SUMMARY_FAILED_NODES];
	uint64_t status = s->counts[SUMMARY_STATUS];

	if (!status && has_failed)
		status = RUN_FAILED;
	json_object_set_new(all, "exit_status", text_json_number(status));
	json_object_set_new(all, "writes_stored",
			    json_boolean(!has_failed || !o->writable));
	json_object_set_new(all, "error",
			    failure->code ? TEXT_JSON(text_str(failure->msg))
					  : json_null());
}

static bool summary_file_store(const char *path, const json_t *json)
{
	FILE *out = fopen(path, "we");
	bool ok;

	if (!out)
		return false;
	ok = json_dumpf(json, out, JSON_INDENT(2) | JSON_ENSURE_ASCII) == 0 &&
	     fputc('\n', out) != EOF;
	return fclose(out) == 0 && ok;
}

int summary_file_write(const struct run_options *o, const struct summary *s,
		       const struct err *failure, unsigned nodes,
		       uint64_t start_ms, uint64_t end_ms, struct err *err)
{
	const char *path = o->summary_file;
	char *dir = mem_strn(path, (size_t)(strrchr(path, '/') - path) + 1);
	json_t *json = summary_file_json(o, s, nodes, start_ms, end_ms);
	int rv = process_make_dir(dir, 0777, err);

	summary_file_add_outcome(json, o, s, failure);
	if (!rv && !summary_file_store(path, json))
		rv = err_set(err, -errno, "%s: %m", path);
	json_decref(json);
	free(dir);
	return rv ? err_wrap(err, rv, "cannot write --summary-json") : 0;
}
