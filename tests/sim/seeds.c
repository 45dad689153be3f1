#include "sim/seeds.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "lib/tempdir.h"
#include "runtime/report/log.h"
#include "sim/random.h"

#define AT_ONCE      2
#define SEED_SECONDS 120 /* of real time, then it hangs */

/* `dir` is for its files: one that fails leaves some behind. */
static pid_t begin(void (*run)(uint64_t seed), uint64_t seed, const char *dir,
		   int sum_fd, bool quiet)
{
	uint64_t sum;
	pid_t pid;

	fflush(stdout);
	pid = fork();
	if (pid < 0)
		abort();
	if (pid)
		return pid;
	if (quiet && (!freopen("/dev/null", "w", stdout) ||
		      !freopen("/dev/null", "w", stderr)))
		abort();
	setenv("TMPDIR", dir, 1);
	alarm(SEED_SECONDS);
	run(seed);
	sum = trace_sum();
	if (sum_fd >= 0 && write(sum_fd, &sum, sizeof(sum)) != sizeof(sum))
		abort();
	exit(0);
}

static bool ended_well(int status)
{
	return WIFEXITED(status) && WEXITSTATUS(status) == 0;
}

unsigned seeds_run(void (*run)(uint64_t seed), uint64_t first, uint64_t n,
		   bool all, uint64_t *bad, void (*say)(uint64_t seed))
{
	uint64_t seeds[AT_ONCE] = { 0 }, next = first, end = first + n;
	pid_t pids[AT_ONCE] = { 0 }, pid;
	char *dirs[AT_ONCE];
	unsigned failed = 0, running = 0, i;
	int status;

	while (running || next < end) {
		for (i = 0; i < AT_ONCE && next < end; i++) {
			if (pids[i])
				continue;
			seeds[i] = next++;
			dirs[i] = tempdir_make();
			pids[i] = begin(run, seeds[i], dirs[i], -1, !say);
			running++;
		}
		pid = wait(&status);
		for (i = 0; i < AT_ONCE && pids[i] != pid;)
			i++;
		if (i == AT_ONCE)
			abort();
		pids[i] = 0;
		tempdir_remove(dirs[i]);
		running--;
		if (ended_well(status))
			continue;
		if (say)
			say(seeds[i]);
		if (!failed++ || seeds[i] < *bad)
			*bad = seeds[i];
		if (!all)
			end = next;
	}
	return failed;
}

bool seeds_any_fails(void (*run)(uint64_t seed), const uint64_t *seeds,
		     unsigned n)
{
	uint64_t bad = 0;

	for (unsigned i = 0; i < n; i++)
		if (seeds_run(run, seeds[i], 1, true, &bad, nullptr))
			printf("# seed %" PRIu64 " failed\n", bad);
	return bad;
}

/* Runs one; its trace_sum(), or 0 if it failed. */
static uint64_t run_for_trace(void (*run)(uint64_t seed), uint64_t seed)
{
	char *dir = tempdir_make();
	uint64_t sum = 0;
	int status, fds[2];
	pid_t pid;

	if (pipe2(fds, O_CLOEXEC))
		abort();
	pid = begin(run, seed, dir, fds[1], false);
	if (waitpid(pid, &status, 0) != pid)
		abort();
	close(fds[1]);
	if (!ended_well(status) || read(fds[0], &sum, sizeof(sum)) < 0)
		sum = 0;
	close(fds[0]);
	tempdir_remove(dir);
	return sum;
}

/* The main of a simulation. */

static const char *self;

static void say_failed(uint64_t seed)
{
	printf("# seed %" PRIu64 " failed; again: %s --seed %" PRIu64 "\n",
	       seed, self, seed);
}

static int run_all(void (*run)(uint64_t seed), uint64_t first, uint64_t n)
{
	uint64_t bad, sum;
	unsigned failed;
	bool same;

	printf("1..2\n");
	failed = seeds_run(run, first, n, true, &bad, say_failed);
	printf("%sok 1 - %" PRIu64 " seeds from %" PRIu64 "\n",
	       failed ? "not " : "", n, first);
	sum = run_for_trace(run, first + 1);
	same = sum && sum == run_for_trace(run, first + 1);
	printf("%sok 2 - a seed repeats itself\n", same ? "" : "not ");
	return failed || !same;
}

static int run_one(void (*run)(uint64_t seed), uint64_t seed)
{
	run(seed);
	printf("seed %" PRIu64 ": ok, trace %016" PRIx64 "\n", seed,
	       trace_sum());
	return 0;
}

static uint64_t number(const char *s)
{
	return strtoull(s, NULL, 10);
}

int seeds_main(int argc, char **argv, void (*run)(uint64_t seed), unsigned cost)
{
	const char *seeds = getenv("SIM_SEEDS");
	uint64_t first = 1, n = (seeds ? number(seeds) : 40) / cost;
	int i;

	self = argv[0];
	setvbuf(stdout, NULL, _IOLBF, 0);
	for (i = 1; i + 1 < argc; i += 2) {
		if (strcmp(argv[i], "--seed") == 0)
			return run_one(run, number(argv[i + 1]));
		if (strcmp(argv[i], "--first") == 0)
			first = number(argv[i + 1]);
		else if (strcmp(argv[i], "--seeds") == 0)
			n = number(argv[i + 1]);
		else
			break;
	}
	if (i < argc) {
		fprintf(stderr, "usage: %s [--seed N | --first N --seeds M]\n",
			self);
		return 2;
	}
	log_set_level(LOG_LEVEL_ERROR);
	return run_all(run, first, n);
}

int seeds_planted(void (*run)(uint64_t seed), const char *const *names,
		  unsigned n, uint64_t enough, void (*plant)(unsigned bug))
{
	int failed = 0;
	unsigned i;
	bool found;

	setvbuf(stdout, NULL, _IOLBF, 0);
	printf("1..%u\n", n);
	for (i = 0; i < n; i++) {
		uint64_t bad = 0;

		plant(i);
		found = seeds_run(run, 1, i ? enough : 4, false, &bad, NULL) !=
			0;
		if (found)
			printf("# found by seed %" PRIu64 "\n", bad);
		failed += found != (i != 0);
		printf("%sok %u - %s\n", found == (i != 0) ? "" : "not ", i + 1,
		       names[i]);
	}
	return failed != 0;
}
