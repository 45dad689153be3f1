/*
 * Turns off one heuristic, so that the benchmark `compare` can measure its use.
 *
 * acached_heuristics is acached linked with these replacements (--wrap).  The
 * environment variable WITHOUT_HEURISTIC names the one that is off.  If
 * USED_HEURISTICS names a directory, each one that acts creates a file there.
 */

#include <fcntl.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "core/policy/listing_policy.h"
#include "core/policy/preload.h"
#include "fuse/read/pager.h"
#include "worker/readahead/sweep.h"

#define WRAPS(function) typeof(function) __real_##function, __wrap_##function

WRAPS(sweep_follow);
WRAPS(pager_watch);
WRAPS(direct_io_choose);
WRAPS(listing_policy_enter);
WRAPS(preload_is_candidate);

enum heuristic { SWEEP, PAGER, DIRECT_IO, NEIGHBOURS, PRELOAD, NO_HEURISTIC };

static const char *const names[NO_HEURISTIC] = { "sweep", "pager", "direct-io",
						 "neighbours", "preload" };
static enum heuristic off = NO_HEURISTIC;

__attribute__((constructor)) static void heuristics_init(void)
{
	const char *name = getenv("WITHOUT_HEURISTIC");

	if (!name)
		return;
	for (off = SWEEP; off < NO_HEURISTIC; off++)
		if (strcmp(name, names[off]) == 0)
			return;
	fprintf(stderr,
		"WITHOUT_HEURISTIC=%s names no heuristic; use sweep, pager, "
		"direct-io, neighbours or preload\n",
		name);
	exit(2);
}

/* Returns `acts`. */
static bool heuristics_note(enum heuristic h, bool acts)
{
	static atomic_bool noted[NO_HEURISTIC];
	const char *dir;
	char *path;
	int fd;

	if (!acts || atomic_exchange(&noted[h], true) ||
	    !(dir = getenv("USED_HEURISTICS")))
		return acts;
	path = mem_printf("%s/%s", dir, names[h]);
	fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0644);
	if (fd >= 0)
		close(fd);
	free(path);
	return true;
}

bool __wrap_sweep_follow(struct file *f, uint64_t offset, bool backward)
{
	return off != SWEEP &&
	       heuristics_note(SWEEP, __real_sweep_follow(f, offset, backward));
}

void __wrap_pager_watch(struct pager *p, fuse_ino_t node, uint64_t length)
{
	if (heuristics_note(PAGER, off != PAGER))
		__real_pager_watch(p, node, length);
}

enum direct_choice __wrap_direct_io_choose(struct direct_io *d,
					   struct direct_open *o)
{
	const enum direct_choice choice =
		off == DIRECT_IO ? DIRECT_NO : __real_direct_io_choose(d, o);

	heuristics_note(DIRECT_IO, choice != DIRECT_NO);
	return choice;
}

unsigned __wrap_listing_policy_enter(struct listing_policy *p,
				     const struct listing_entry *e,
				     uint64_t now_ms)
{
	const unsigned level =
		off == NEIGHBOURS ? 0
				  : __real_listing_policy_enter(p, e, now_ms);

	heuristics_note(NEIGHBOURS, level);
	return level;
}

bool __wrap_preload_is_candidate(const struct preload_node *node)
{
	return off != PRELOAD &&
	       heuristics_note(PRELOAD, __real_preload_is_candidate(node));
}
