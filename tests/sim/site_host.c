/* A host of the write-back simulations (site.h), with blocking calls. */

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "lib/sim.h"
#include "sim/site.h"

#define LOG_MODULE "sim"
#include "runtime/report/log.h"

#define WRITE_BYTES (1 << 20)
/* Valid until the end of the enclosing expression. */
#define AT(path) ((struct client_at){ 1, text_of("/data/%s", path).s })

struct wait {
	struct cluster_call call;
	struct writer_op op;
	struct client_read read;
	void *reply;
	size_t size;
	bool done;
	ssize_t code;
};

struct text text_of(const char *fmt, ...)
{
	struct text text;
	va_list ap;

	va_start(ap, fmt);
	vsnprintf(text.s, sizeof(text.s), fmt, ap);
	va_end(ap);
	return text;
}

void host_start(struct host *h)
{
	static const char *const masters[] = { SIM_MASTER_TCP, NULL };
	const struct client_options o = {
		.masters = masters,
		.identity = { .role = RPC_CLIENT, .key = h->worker.key },
		.leader_wait_ms = h->leader_wait_ms,
		.host = h->worker.host,
	};

	sim_worker_init(&h->worker);
	sim_worker_start(&h->worker);
	sim_run(h->worker.near, 1000);
	h->loop = sim_new_beside(h->worker.near);
	sim_net_join(h->worker.net, h->loop);
	for (unsigned i = 0; i < HOST_JOBS; i++)
		h->clients[i] = client_new(h->loop, &o);
	h->client = h->clients[0];
}

void hosts_select_job(struct host *hosts, unsigned n, unsigned job)
{
	while (n--)
		hosts[n].client = hosts[n].clients[job];
}

void host_vanish(struct host *h)
{
	sim_net_crash(h->worker.net, h->loop);
	sim_net_crash(h->worker.net, h->worker.loop);
	for (unsigned i = 0; i < HOST_JOBS; i++)
		client_close(h->clients[i]);
	sim_worker_stop(&h->worker);
	sim_worker_close(&h->worker);
	sim_run(h->worker.near, 10);
	sim_net_leave(h->worker.net, h->loop);
	sim_free(h->loop);
}

static ssize_t host_await(const struct host *h, const struct wait *w)
{
	for (unsigned ms = 0; !w->done; ms += 2) {
		if (ms > HANG_MS)
			fail("a call of %s hangs", h->worker.host);
		sim_run(h->worker.near, 2);
	}
	return w->code;
}

static void on_reply(struct cluster_call *call, int code, const void *reply)
{
	struct wait *w = container_of(call, struct wait, call);

	if (!code && w->size)
		memcpy(w->reply, reply, w->size);
	w->done = true;
	w->code = code;
}

int host_call(struct host *h, struct client_operation operation, void *reply,
	      size_t size)
{
	struct wait w = { .reply = reply, .size = size };
	unsigned attempts = 0;

	/* Unlike a real driver, the fake storage does not retry a lookup. */
	do {
		w.done = false;
		client_run(h->client, &w.call, operation, on_reply);
	} while (host_await(h, &w) == -EIO && ++attempts < 10);
	return (int)w.code;
}

static void host_expect(const struct host *h, const char *call,
			const char *path, int code)
{
	if (code)
		fail("%s: %s %s: %s", h->worker.host, call, path,
		     err_text(code));
	log_info("job", "ms=%llu host=%s %s=%s",
		 (unsigned long long)loop_now_ms(h->loop), h->worker.host, call,
		 path);
}

struct writer *host_open(struct host *h, const char *path, enum write_type type)
{
	const struct text full = text_of("/data/%s", path);
	const struct client_create create = {
		.at = { 1, full.s },
		.mode = S_IFREG | 0644,
		.parents = true,
		.writing = true,
	};
	struct stat_reply st = { 0 };
	struct plan_write_reply planned = { 0 };
	int rv = host_call(h, client_create(&create), NULL, 0);
	const struct writer_options o = {
		.attr = &planned.attr,
		.plan = &planned.plan,
		.anew = rv != 0,
		.created = rv == 0,
	};

	if (!rv || rv == -EEXIST)
		rv = host_call(h, client_stat(full.s, false), &st, sizeof(st));
	if (!rv)
		rv = host_call(h,
			       client_plan_write(st.attr.ino ? st.attr.ino
							     : st.attr.id),
			       &planned, sizeof(planned));
	host_expect(h, "write", path, rv);
	planned.plan.type = type;
	return writer_new(h->client, &o);
}

static void on_edited(struct writer_op *op, ssize_t result)
{
	struct wait *w = container_of(op, struct wait, op);

	w->done = true;
	w->code = result;
}

static void host_edit(struct host *h, struct writer *writer,
		      struct writer_op op)
{
	struct wait w = { .op = op };

	w.op.done = on_edited;
	writer_run(writer, &w.op);
	if (host_await(h, &w) < 0)
		fail("%s cannot write: %s", h->worker.host, w.op.err.msg);
}

void host_append(struct host *h, struct writer *w, void *bytes, size_t len,
		 bool background)
{
	const struct writer_op commit = {
		.verb = WRITER_COMMIT,
		.background = background,
	};

	for (size_t at = 0; at < len; at += WRITE_BYTES) {
		const struct writer_op write = {
			.verb = background ? WRITER_APPEND : WRITER_WRITE,
			.offset = writer_length(w),
			.len = len - at < WRITE_BYTES ? len - at : WRITE_BYTES,
			.buf = (char *)bytes + at,
		};

		host_edit(h, w, write);
	}
	host_edit(h, w, commit);
}

void host_save(struct host *h, const char *path, void *bytes, size_t len)
{
	struct writer *w = host_open(h, path, WRITE_ASYNC_THROUGH);

	host_append(h, w, bytes, len, false);
	writer_close(w);
}

static void on_read(struct client_read *read, ssize_t n)
{
	struct wait *w = container_of(read, struct wait, read);

	w->done = true;
	w->code = n;
}

ssize_t host_load(struct host *h, const char *path, void *bytes, size_t len)
{
	struct wait w = { .read = { .buf = bytes, .len = len } };
	struct stat_reply st = { 0 };
	const int rv = host_call(h, client_stat(AT(path).path, false), &st,
				 sizeof(st));

	if (rv == -ENOENT)
		return rv;
	host_expect(h, "read", path, rv);
	w.read.id = st.attr.id;
	w.read.length = st.attr.length;
	client_read(h->client, &w.read, on_read);
	if (host_await(h, &w) < 0)
		fail("%s cannot read %s: %s", h->worker.host, path,
		     w.read.err.msg);
	return w.code;
}

void host_rename(struct host *h, const char *from, const char *to)
{
	const int rv = host_call(
		h, client_rename(AT(from), AT(to), CLIENT_RENAME_OVER), NULL,
		0);

	host_expect(h, "rename_to", to, rv);
}

void host_link(struct host *h, const char *from, const char *to)
{
	const int rv = host_call(
		h, client_link(AT(from), AT(to), WRITE_ASYNC_THROUGH), NULL, 0);

	host_expect(h, "link_to", to, rv);
}

void host_symlink(struct host *h, const char *target, const char *path)
{
	const struct text full = text_of("/data/%s", path);
	const struct client_create create = {
		.at = { 1, full.s },
		.mode = S_IFLNK | 0777,
		.target = target,
	};

	host_expect(h, "symlink", path,
		    host_call(h, client_create(&create), NULL, 0));
}

void host_remove(struct host *h, const char *path, enum remove_what what)
{
	int rv = host_call(h, client_remove(AT(path), what), NULL, 0);

	/* A recovery may have left files under other names. */
	if (rv == -ENOTEMPTY)
		rv = host_call(h, client_remove(AT(path), REMOVE_ALL), NULL, 0);
	if (rv != -ENOENT)
		host_expect(h, "remove", path, rv);
}
