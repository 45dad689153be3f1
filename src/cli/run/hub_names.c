/* Implements hub_names.h. */
#include "cli/run/hub_names.h"

#include <errno.h>
#include <fnmatch.h>
#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/hub_options.h"
#include "base/mem.h"
#include "cli/run/settings.h"
#include "ufs/hub/hub_parse.h"

#define LINKS_DIR "%s/hub-cache"

/* In some library, each of these takes precedence over HF_HUB_CACHE.
 * transformers 4 warns of its three, so none is added to the environment. */
static const char *const other_caches[] = {
	"TRANSFORMERS_CACHE",
	"PYTORCH_TRANSFORMERS_CACHE",
	"PYTORCH_PRETRAINED_BERT_CACHE",
	"SENTENCE_TRANSFORMERS_HOME",
};

static bool matches(const char *pattern, const char *text)
{
	return fnmatch(pattern, text, FNM_EXTMATCH) == 0;
}

static bool is_data_set(const struct run_storage *s)
{
	return matches("hf://datasets/*", s->ufs);
}

static bool is_offline(void)
{
	const char *value = getenv("HF_HUB_OFFLINE");

	return !value || fnmatch("@(1|on|yes|true)", value,
				 FNM_EXTMATCH | FNM_CASEFOLD) == 0;
}

static bool has_by_name(const struct run_words *options)
{
	bool on = false;

	for (unsigned i = 0; i < options->n; i++)
		if (matches("*([ \t])" HUB_BY_NAME_OPTION "*([ \t])=*",
			    options->at[i]))
			on = strcasestr(options->at[i], "true") ||
			     strchr(options->at[i], '1');
	return on;
}

int hub_names_choose(struct run_settings *s, const struct run_options *o,
		     struct err *err)
{
	s->hub_cache = HUB_NAMES_NONE;
	for (unsigned i = 0; i < o->n_storages; i++) {
		if (!has_by_name(&s->ufs_options[i]))
			continue;
		if (is_data_set(&o->storages[i]))
			return err_set(
				err, -EINVAL,
				"%s: load_dataset() cannot find a mounted "
				"data set by name; omit " HUB_BY_NAME_OPTION
				", and call load_dataset(\"%s\")",
				o->storages[i].ufs, o->storages[i].mountpoint);
		s->hub_cache = s->hub_cache == HUB_NAMES_NONE && is_offline()
				       ? (int)i
				       : HUB_NAMES_LINKED;
	}
	return 0;
}

/* ---- the folder of links ---- */

static int remove_entry(const char *path, const struct stat *, int,
			struct FTW *)
{
	remove(path);
	return 0;
}

void hub_names_unlink(const char *state_dir)
{
	char *dir = mem_printf(LINKS_DIR, state_dir);

	nftw(dir, remove_entry, 8, FTW_DEPTH | FTW_PHYS | FTW_MOUNT);
	free(dir);
}

static int link_repository(const struct hub_uri *uri, const char *mountpoint,
			   const char *dir, struct err *err)
{
	char *name = hub_uri_cache_name(uri);
	char *target = mem_printf("%s/%s", mountpoint, name);
	char *path = mem_printf("%s/%s", dir, name);
	const int rv = symlink(target, path) < 0 ? -errno : 0;

	if (rv == -EEXIST)
		err_set(err, rv,
			"two storages have the name %s; "
			"give " HUB_BY_NAME_OPTION
			" to one, and load the other by path",
			uri->repo);
	else if (rv)
		err_set(err, rv, "%s: %s", path, err_text(rv));
	free(path);
	free(target);
	free(name);
	return rv;
}

int hub_names_link(const struct run_settings *s, const struct run_options *o,
		   const char *state_dir, struct err *err)
{
	struct hub_uri uri;
	char *dir;
	int rv;

	hub_names_unlink(state_dir); /* The last run may have been killed. */
	if (s->hub_cache != HUB_NAMES_LINKED)
		return 0;
	dir = mem_printf(LINKS_DIR, state_dir);
	rv = mkdir(dir, 0700) < 0 ? err_set(err, -errno, "%s: %m", dir) : 0;
	for (unsigned i = 0; !rv && i < o->n_storages; i++) {
		const struct run_storage *storage = &o->storages[i];

		if (!has_by_name(&s->ufs_options[i]) ||
		    !hub_has_uri(storage->ufs, strlen(storage->ufs)))
			continue;
		rv = hub_uri_parse(&uri, storage->ufs + strlen("hf://"), err);
		if (!rv)
			rv = link_repository(&uri, storage->mountpoint, dir,
					     err);
		hub_uri_close(&uri);
	}
	free(dir);
	return rv;
}

/* ---- the job's environment ---- */

/* In offline mode, load_dataset(NAME) takes any revision that the library has
 * prepared before.  A subfolder that only such jobs use has none. */
static void hide_prepared_data_sets(void)
{
	static const char *const places[][2] = {
		{ "XDG_CACHE_HOME", "/huggingface/datasets" },
		{ "HF_HOME", "/datasets" },
		{ "HF_DATASETS_CACHE", "" },
	};
	const char *start = getenv("HOME");
	const char *rest = "/.cache/huggingface/datasets";
	char *dir;

	for (size_t i = 0; i < ARRAY_SIZE(places); i++) {
		const char *value = getenv(places[i][0]);

		if (value && value[0]) {
			start = value;
			rest = places[i][1];
		}
	}
	dir = mem_printf("%s%s/acached-offline", start ? start : "~", rest);
	setenv("HF_DATASETS_CACHE", dir, 1);
	free(dir);
}

const char *hub_names_export(const struct run_options *o, int hub_cache,
			     const char *state_dir)
{
	bool has_data_set = false;
	char *dir;

	if (hub_cache == HUB_NAMES_NONE)
		return NULL;
	dir = hub_cache == HUB_NAMES_LINKED
		      ? mem_printf(LINKS_DIR, state_dir)
		      : mem_str(o->storages[hub_cache].mountpoint);
	setenv("HF_HUB_CACHE", dir, 1);
	setenv("HUGGINGFACE_HUB_CACHE", dir, 1);
	for (size_t i = 0; i < ARRAY_SIZE(other_caches); i++)
		if (getenv(other_caches[i]))
			setenv(other_caches[i], dir, 1);
	free(dir);
	if (!is_offline())
		return "if the command found a repository's cache read-only, "
		       "it "
		       "wanted another commit than the mounted one: mount that "
		       "with `--ufs hf://OWNER/NAME@REVISION`, or unset "
		       "HF_HUB_OFFLINE";
	setenv("HF_HUB_OFFLINE", "1", 0);
	for (unsigned i = 0; i < o->n_storages; i++)
		has_data_set |= is_data_set(&o->storages[i]);
	if (has_data_set)
		hide_prepared_data_sets();
	return "if the command could not find a repository of the Hub, add "
	       "`--ufs "
	       "hf://OWNER/NAME DIR --option " HUB_BY_NAME_OPTION
	       "=true`, or set "
	       "HF_HUB_OFFLINE=0 to let it download; load a data set by the "
	       "path "
	       "of its mountpoint";
}
