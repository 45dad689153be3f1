/* Implements local_login.h. */
#include "security/local_login.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/backoff.h"
#include "base/mem.h"
#include "runtime/secrets/core_dump.h"
#include "runtime/system/clock.h"
#include "wire/local_reads.h"

#define RETRY_FIRST_MS 20
#define RETRY_MAX_MS   500
#define GROUPS_MAX     1024 /* the masters certify no more */

struct login *local_login_new(const char *point)
{
	struct login *l = core_dump_secret_new(sizeof(*l));

	l->kind = LOGIN_MOUNTPOINT;
	l->use = LOGIN_FOR_PROGRAM;
	l->credential = credential_new();
	l->point = mem_str(point);
	l->account = local_login_account();
	l->source = mem_printf("the mountpoint %s", point);
	l->name = mem_printf("program %d", (int)getpid());
	return l;
}

/* FNV-1a.  The mountpoint does not rely on it. */
uint64_t local_login_account(void)
{
	gid_t ids[2 + GROUPS_MAX];
	const int n = getgroups(GROUPS_MAX, ids + 2);
	uint64_t hash = 0xcbf29ce484222325;

	ids[0] = geteuid();
	ids[1] = getegid();
	for (int i = 0; i < 2 + (n > 0 ? n : 0); i++)
		hash = (hash ^ ids[i]) * 0x100000001b3;
	return hash;
}

struct local_certificate *local_login_request(const struct login *l)
{
	struct local_certificate *request = mem_alloc(sizeof(*request));

	credential_public_key(l->credential, request->public_key);
	return request;
}

static int local_login_explain(int number, const char *action, struct err *err)
{
	const int code = number == EINTR                           ? -ECANCELED
			 : number == EIO || number == ECONNABORTED ? -EAGAIN
			 : number == EMFILE || number == ETIMEDOUT ? -EAGAIN
								   : -EACCES;

	if (number == ENOTTY || number == ENOSYS)
		return err_set(
			err, code,
			"it issues no certificates: it was unmounted, "
			"or runs an older release that you must upgrade");
	return err_set(err, code, "cannot %s it: %s", action,
		       err_text(-number));
}

/* The directory is not kept open, since that would prevent an unmount. */
static int local_login_ask_once(const struct login *l,
				struct local_certificate *r, struct err *err)
{
	int fd, number;

	if (local_login_account() != l->account)
		return err_set(err, -EACCES,
			       "the process has changed its user or groups: "
			       "open the file again");
	fd = open(l->point, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (fd < 0)
		return local_login_explain(errno, "open", err);
	number = ioctl(fd, LOCAL_CERTIFICATE_IOCTL, r) < 0 ? errno : 0;
	close(fd);
	if (number)
		return local_login_explain(number, "ask", err);
	r->masters[sizeof(r->masters) - 1] = '\0';
	if (r->len > sizeof(r->body) ||
	    (!r->code && !r->masters[strspn(r->masters, ",")]))
		return err_set(err, -EACCES, "its reply is malformed");
	if (!r->code)
		return 0;
	return err_set(err, r->code == -EAGAIN ? r->code : -EACCES, "%.*s",
		       (int)r->len, r->body);
}

int local_login_ask(const struct login *l, struct local_certificate *request,
		    uint64_t wait_ms, struct err *err)
{
	const uint64_t began_ms = clock_now_ms();

	for (unsigned retries = 0;; retries++) {
		const int rv = local_login_ask_once(l, request, err);

		if (rv != -EAGAIN || clock_now_ms() - began_ms >= wait_ms)
			return rv;
		poll(NULL, 0,
		     (int)backoff_ms(retries, RETRY_FIRST_MS, RETRY_MAX_MS));
	}
}

void local_login_ask_host(struct login *l)
{
	const int fd = open(l->point, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	struct local_host host = { 0 };

	if (fd < 0)
		return;
	if (ioctl(fd, LOCAL_HOST_IOCTL, &host) == 0 && host.name[0])
		l->host = mem_strn(host.name,
				   strnlen(host.name, sizeof(host.name)));
	l->is_read_only = host.is_read_only;
	close(fd);
}

int local_login_install(struct login *l, const struct local_certificate *reply,
			struct err *err)
{
	struct enroll_reply enrolled;
	msgpack_zone zone;
	int rv;

	if (!msgpack_zone_init(&zone, MSGPACK_ZONE_CHUNK_SIZE))
		abort();
	rv = enroll_reply_decode(&enrolled, reply->body, reply->len, &zone,
				 err);
	if (!rv)
		rv = credential_install(l->credential, &enrolled, err);
	msgpack_zone_destroy(&zone);
	if (rv)
		return rv;
	free(l->masters);
	l->masters = mem_str(reply->masters);
	return 0;
}
