/* Implements ledger.h. */
#include "store/pool/ledger.h"

#include <stddef.h>
#include <sys/param.h>
#include <unistd.h>

#define LEAST_FREE_MAX (UINT64_C(256) << 20)

struct ledger ledger_read(int fd)
{
	struct ledger l = { 0 };

	if (fd >= 0)
		(void)!pread(fd, &l, sizeof(l), 0);
	return l;
}

void ledger_advise(int fd, const struct ledger_advice *advice)
{
	(void)!pwrite(fd, advice, sizeof(*advice),
		      offsetof(struct ledger, advice));
}

void ledger_request(int fd, const struct ledger_request *request)
{
	(void)!pwrite(fd, request, sizeof(*request),
		      offsetof(struct ledger, request));
}

void ledger_report(int fd, const struct ledger_report *report)
{
	(void)!pwrite(fd, report, sizeof(*report),
		      offsetof(struct ledger, report));
}

bool ledger_is_smaller(const struct ledger *l)
{
	return l->report.given && l->report.given == l->report.capacity &&
	       l->report.given < l->request.largest;
}

uint64_t ledger_limit(uint64_t keep, uint64_t room)
{
	const uint64_t least = room / LEDGER_LEAST_PART;

	if (!keep)
		return UINT64_MAX;
	return room - least > keep ? room - keep : least;
}

uint64_t ledger_least_free(uint64_t disk_size)
{
	return MIN(disk_size / LEDGER_LEAST_PART, LEAST_FREE_MAX);
}
