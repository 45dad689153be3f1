/* Implements settings.h. */

#include "cli/alluxio/settings.h"

#include <ctype.h>
#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>

#include "base/defs.h"

/* Parses a decimal number, and skips the blanks after it. */
static bool settings_number(const char *text, double *n, const char **unit)
{
	char *end;

	if (!isdigit((unsigned char)text[0]) || strpbrk(text, "xX"))
		return false;
	*n = strtod(text, &end);
	*unit = end + strspn(end, " ");
	return true;
}

bool alluxio_parse_size(const char *text, uint64_t *bytes)
{
	static const char letters[] = "kmgtp";
	const char *unit, *letter;
	double n;

	if (!settings_number(text, &n, &unit))
		return false;
	letter = *unit ? strchr(letters, tolower((unsigned char)*unit)) : NULL;
	if (letter) {
		n *= (double)(UINT64_C(1024) << 10 * (letter - letters));
		unit += unit[1] == 'i' ? 2 : 1;
	}
	if ((*unit && strcasecmp(unit, "b") != 0) || n >= 0x1p62)
		return false;
	*bytes = (uint64_t)n;
	return true;
}

bool alluxio_parse_time(const char *text, int64_t *ms)
{
	static const struct {
		const char *name;
		double ms;
	} units[] = {
		{ "", 1 },       { "ms", 1 },       { "millisecond", 1 },
		{ "s", 1e3 },    { "sec", 1e3 },    { "second", 1e3 },
		{ "m", 6e4 },    { "min", 6e4 },    { "minute", 6e4 },
		{ "h", 3.6e6 },  { "hr", 3.6e6 },   { "hour", 3.6e6 },
		{ "d", 8.64e7 }, { "day", 8.64e7 },
	};
	const bool negative = text[0] == '-';
	const char *unit;
	double n;

	if (!settings_number(text + negative, &n, &unit))
		return false;
	for (size_t i = 0; i < ARRAY_SIZE(units); i++)
		if (strcasecmp(unit, units[i].name) == 0 &&
		    n * units[i].ms < 1e13) {
			*ms = (int64_t)(n * units[i].ms) * (negative ? -1 : 1);
			return true;
		}
	return false;
}

#define STORAGE_OPTION                                                    \
	"a storage option, which applies only as an --option of a mount " \
	"whose storage has it"
#define STATE_DIR "acached keeps all its files below state.dir"

/* The first pattern that matches applies. */
static const struct {
	const char *pattern, *advice;
} settings_advice[] = {
	{ "alluxio.underfs.*", STORAGE_OPTION },
	{ "alluxio.job.*", "not needed: masters and workers run the jobs" },
	{ "alluxio.zookeeper.*",
	  "not needed: list the masters in master.addresses" },
	{ "alluxio.master.journal.folder",
	  "acached cannot read Alluxio's journal, and keeps its own below "
	  "state.dir" },
	{ "alluxio.master.*journal.*",
	  "not needed: the masters replicate the journal over master.listen" },
	{ "alluxio.master.metastore*",
	  "not needed: the masters keep the namespace in memory" },
	{ "alluxio.master.*backup.*", "schedule `acached admin backup`" },
	{ "alluxio.home", STATE_DIR },
	{ "alluxio.*.dir", STATE_DIR },
	{ "alluxio.*fuse.*",
	  "start a mountpoint with `acached --role=fuse MOUNTPOINT`; see the "
	  "fuse keys in acached.conf(5)" },
	{ "alluxio.user.metadata.cache.*",
	  "not needed: mountpoints cache metadata under a lease" },
	{ "alluxio.user.short.circuit.*",
	  "not needed: local files are always read directly" },
	{ "alluxio.worker.data.server.domain.socket.*",
	  "not needed: local files are always read directly" },
	{ "alluxio.user.file.passive.cache.enabled",
	  "a read from another host leaves no copy on the reader's host" },
	{ "alluxio.user.file.readtype.default",
	  "reads are cached, except below a path that has `acached fs "
	  "setReplication --max 0`" },
	{ "alluxio.user.file.replication.durable",
	  "set replication.durable on the masters" },
	{ "alluxio.user.file.replication.*",
	  "use `acached fs setReplication`" },
	{ "alluxio.user.file.create.ttl*", "use `acached fs setTtl`" },
	{ "alluxio.user.file.metadata.*",
	  "use the mount option acached.sync.interval" },
	{ "alluxio.user.block.size.*",
	  "block.size applies to the whole cluster" },
	{ "alluxio.user.*policy*",
	  "a hash function assigns blocks to workers" },
	{ "alluxio.user.client.cache.*", "run a worker on the client's host" },
	{ "alluxio.worker.tieredstore.level?.watermark.*",
	  "not needed: a worker evicts when a directory reaches its capacity" },
	{ "alluxio.worker.ramdisk.size",
	  "worker.dirs gives each cache directory its own capacity" },
	{ "alluxio.security.*",
	  "processes authenticate with cluster.key-file, and gateway users are "
	  "added with `acached admin user`" },
	{ "alluxio.s3.*", "see api.s3 in acached.conf(5)" },
	{ "alluxio.proxy.*", "see api.s3 in acached.conf(5)" },
	{ "alluxio.*.web.*",
	  "see api.web and the http keys in acached.conf(5)" },
	{ "fs.*", STORAGE_OPTION },
	{ "s3a.*", STORAGE_OPTION },
	{ "aws.*", STORAGE_OPTION },
};

const char *alluxio_setting_advice(const char *key)
{
	for (size_t i = 0; i < ARRAY_SIZE(settings_advice); i++)
		if (fnmatch(settings_advice[i].pattern, key, 0) == 0)
			return settings_advice[i].advice;
	return "acached has no such setting";
}
