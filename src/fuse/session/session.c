#include "fuse/session/session.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <linux/fuse.h>
#include <stdatomic.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/mem.h"
#include "base/time_ns.h"
#include "fuse/session/change_clock.h"
#include "fuse/session/in_flight.h"
#include "fuse/session/memory_file.h"
#include "fuse/session/opcodes.h"
#include "fuse/session/receivers.h"
#include "runtime/loop/watch.h"
#include "runtime/report/metrics.h"
#include "runtime/secrets/secret.h"
#include "runtime/system/clock.h"
#include "runtime/system/kernel.h"
#include "wire/messages.h"

#define LOG_MODULE "fuse"
#include "runtime/report/log.h"

/* The kernel's ABI after Linux 6.1 (7.38), whose header Debian 12 has. */
#define INIT2_HAS_RESEND  (1u << 7) /* FUSE_HAS_RESEND, of flags2 */
#define INIT2_PASSTHROUGH (1u << 5) /* FUSE_PASSTHROUGH, of flags2 */
#define INIT2_DIRECT_MMAP (1u << 4) /* FUSE_DIRECT_IO_ALLOW_MMAP, of flags2 */
enum { NOTIFY_RESEND = 7, UNIQUE_INTERRUPT = 1 };

/* Flags of the answer to INIT that the handlers or libfuse's parser rely on. */
#define INIT_BINDING                                                 \
	(FUSE_POSIX_LOCKS | FUSE_FLOCK_LOCKS | FUSE_ATOMIC_O_TRUNC | \
	 FUSE_DONT_MASK | FUSE_POSIX_ACL | FUSE_HANDLE_KILLPRIV_V2 | \
	 FUSE_DO_READDIRPLUS | FUSE_READDIRPLUS_AUTO |               \
	 FUSE_EXPLICIT_INVAL_DATA | FUSE_SETXATTR_EXT)
/* Flags that only some versions of libfuse send, and that the handlers work
 * with either way.  Only read-only mountpoints have HANDLE_KILLPRIV. */
#define INIT_HARMLESS \
	(FUSE_PARALLEL_DIROPS | FUSE_HANDLE_KILLPRIV | FUSE_INIT_EXT)

enum {
	DRAIN = 64, /* requests in one go; then the loop's others */
	INIT_MAX = 256,
	CHANGES = 1024, /* the last ones, which the master knows again */
	MEMORY_MAGIC = 0x61636d31, /* "acm1": the layout of struct memory */
};

/* The memory file.  A fact is stored before the kernel learns what follows from
 * it: we may be killed between any two lines. */
struct memory {
	uint32_t magic;
	uint32_t init_len;   /* 0: the kernel's INIT has not come */
	uint32_t answer_len; /* 0: not answered */
	uint32_t padding;
	char init[INIT_MAX];
	char answer[INIT_MAX];
	struct in_flight_log in_flight_log;
	/* Requests are read to here, so that none is lost on the way to the
	 * in-flight log.  As large as libfuse says it must be. */
	alignas(4096) char rx[(1 << 20) + 4096];
	/* Changes are numbered without gaps; the last ones have the uniques of
	 * their requests here. */
	uint64_t client, last_change, changes[CHANGES];
};

/* A receiver's counterpart of memory.rx. */
struct receiver_memory {
	/* If the request has another unique, it may be missing from the log. */
	_Atomic uint64_t logged;
	char rx[IN_FLIGHT_LONG_REQUEST];
};

static_assert(RECEIVERS_MAX * sizeof(struct receiver_memory) <=
		      MEMORY_NODES - MEMORY_RECEIVERS,
	      "the receivers overlap the next region");
static_assert(sizeof(struct memory) <= SESSION_MEMORY, "it does not fit");
static_assert(sizeof(struct in_flight_long) <=
		      MEMORY_RECEIVERS - MEMORY_LONG_REQUESTS,
	      "nor do they");

struct session {
	struct loop *loop;
	int device;
	struct fuse_session *fuse;
	struct watch *watch;
	struct memory *memory;
	struct in_flight_long *long_requests; /* NULL unless they are kept */
	struct receiver_memory *receivers;    /* NULL if it cannot be mapped */
	bool populated[RECEIVERS_MAX];
	struct mutex logging; /* for receivers that add to the in-flight log */
	struct session_options o;
	void (*read_handler)(fuse_req_t req, fuse_ino_t node, size_t size,
			     off_t offset, struct fuse_file_info *fi);
	bool replaying; /* INIT's answer is not the kernel's business */
	struct fuse_init_out wanted; /* our answer to the replayed INIT */
	bool logs_requests;          /* the kernel cannot resend */
	/* INIT has no flag for them; see session_direct_is_safe(). */
	bool has_direct_fixes;
	const struct fuse_in_header *request; /* whose handler runs */
	fuse_req_t read; /* The same if it is a READ, or else NULL. */
	uint64_t read_unique;
	uint64_t inherited; /* no later request has had a change before us */
	atomic_uint in_flight;
	_Atomic uint64_t busy_since_us; /* when `in_flight` last left 0 */
	struct change_clock changes;
};

/* A reply that a receiver has deferred. */
struct late_reply {
	struct session *session;
	uint64_t made_us; /* only if it has TTLs */
	uint32_t opcode;
	struct fuse_out_header head;
	union {
		struct fuse_entry_out entry;
		struct fuse_attr_out attr;
	} body;
};

static_assert(sizeof(struct late_reply) <= RECEIVER_STATE_MAX,
	      "it is too large");

/* While a receiver handles it: a request that needs no order. */
static thread_local const struct fuse_in_header *received;

void *session_owner(fuse_req_t req)
{
	struct session *s = fuse_req_userdata(req);

	return s->o.owner;
}

void *session_owner_of(const struct session *s)
{
	return s->o.owner;
}

uint64_t session_unique(fuse_req_t req, bool *resent)
{
	const struct session *s = fuse_req_userdata(req);

	*resent = s->request->unique & UNIQUE_RESENT;
	return s->request->unique & ~UNIQUE_RESENT;
}

/* libfuse does not reveal the number of a request. */
static void session_on_read(fuse_req_t req, fuse_ino_t node, size_t size,
			    off_t offset, struct fuse_file_info *fi)
{
	struct session *s = fuse_req_userdata(req);

	s->read = req;
	s->read_unique = s->request->unique;
	s->read_handler(req, node, size, offset, fi);
	s->read = NULL;
}

uint64_t session_read_unique(fuse_req_t req)
{
	const struct session *s = fuse_req_userdata(req);

	return req == s->read ? s->read_unique : 0;
}

static const struct fuse_init_out *agreed(const struct session *s)
{
	return (const void *)(s->memory->answer +
			      sizeof(struct fuse_out_header));
}

/* libfuse 3.14 passes none of these flags on.  Before Linux 5.11 the kernel
 * does not set them, and clears the bits itself only in some cases. */
bool session_drops_privileges(fuse_req_t req)
{
	const struct session *s = fuse_req_userdata(req);
	const union {
		struct fuse_write_in write;
		struct fuse_setattr_in setattr;
		struct fuse_open_in open;
	} *in = (const void *)(s->request + 1);
	const bool unflagged = s->request->uid != 0 &&
			       !(agreed(s)->flags & FUSE_HANDLE_KILLPRIV_V2);

	switch (s->request->opcode) {
	case FUSE_WRITE:
		return unflagged ||
		       (in->write.write_flags & FUSE_WRITE_KILL_SUIDGID);
	case FUSE_SETATTR:
		return in->setattr.valid &
		       (unflagged ? FATTR_SIZE | FATTR_UID | FATTR_GID
				  : FATTR_KILL_SUIDGID);
	case FUSE_OPEN:
		return unflagged ? in->open.flags & O_TRUNC
				 : in->open.open_flags & FUSE_OPEN_KILL_SUIDGID;
	case FUSE_FALLOCATE:
		return s->request->uid != 0;
	default:
		return false;
	}
}

void session_origin(fuse_req_t req, uint64_t unique, struct origin *out)
{
	const struct session *s = fuse_req_userdata(req);
	struct memory *m = s->memory;
	uint64_t n = m->last_change;

	*out = (struct origin){ .client = m->client };
	for (; unique <= s->inherited && n && m->last_change - n < CHANGES; n--)
		if (m->changes[n % CHANGES] == unique) {
			out->sequence = n;
			return;
		}
	out->sequence = m->last_change + 1;
	m->changes[out->sequence % CHANGES] = unique;
	atomic_signal_fence(memory_order_seq_cst);
	m->last_change = out->sequence;
}

uint64_t session_client(const struct session *s)
{
	return s->memory->client;
}

unsigned session_in_flight(const struct session *s)
{
	return atomic_load(&s->in_flight);
}

static const struct fuse_in_header *head_of(const void *request)
{
	return request;
}

static uint64_t init_unique(const struct session *s)
{
	return head_of(s->memory->init)->unique & ~UNIQUE_RESENT;
}

static bool kernel_offers(const struct session *s, uint32_t flag2)
{
	const struct fuse_init_in *in =
		(const void *)(s->memory->init + sizeof(struct fuse_in_header));

	return (in->flags & FUSE_INIT_EXT) && (in->flags2 & flag2);
}

static bool kernel_resends(const struct session *s)
{
	return !s->o.no_resend && kernel_offers(s, INIT2_HAS_RESEND);
}

/* The answer to INIT that the kernel got.  It holds until the unmount. */
static bool has_passthrough(const struct session *s)
{
	return agreed(s)->flags2 & INIT2_PASSTHROUGH;
}

bool session_has_passthrough(fuse_req_t req)
{
	return has_passthrough(fuse_req_userdata(req));
}

/* libfuse 3.14 does not know of it, so it is added to its answer to INIT.  A
 * mountpoint keeps the choice with which it was made.  An open that cannot use
 * the backing file of other opens must be direct, so that has to be safe. */
static void ask_for_passthrough(const struct session *s, struct iovec *body)
{
	struct fuse_init_out *out = body->iov_base;
	/* With 2, backing files could lie on overlayfs, but none could be
	 * mounted on top of us. */
	const uint32_t max_stack_depth = 1;

	if (body->iov_len != sizeof(*out) ||
	    kernel_is_disabled(KERNEL_PASSTHROUGH) ||
	    !kernel_offers(s, INIT2_PASSTHROUGH) ||
	    !(s->memory->answer_len ? has_passthrough(s) : s->has_direct_fixes))
		return;
	out->flags |= FUSE_INIT_EXT;
	out->flags2 |= INIT2_PASSTHROUGH;
	/* It follows flags2, where older headers have padding. */
	memcpy((char *)out + offsetof(struct fuse_init_out, flags2) +
		       sizeof(out->flags2),
	       &max_stack_depth, sizeof(max_stack_depth));
}

/* A mountpoint that was made without it stays so. */
static bool maps_direct(const struct session *s)
{
	if (s->memory->answer_len)
		return agreed(s)->flags2 & INIT2_DIRECT_MMAP;
	return !s->o.no_direct_mmap && kernel_offers(s, INIT2_DIRECT_MMAP);
}

bool session_direct_is_safe(fuse_req_t req)
{
	const struct session *s = fuse_req_userdata(req);

	return s->has_direct_fixes && maps_direct(s) && kernel_resends(s);
}

static void ask_for_direct_mmap(const struct session *s, struct iovec *body)
{
	struct fuse_init_out *out = body->iov_base;

	if (body->iov_len != sizeof(*out) || !maps_direct(s))
		return;
	out->flags |= FUSE_INIT_EXT;
	out->flags2 |= INIT2_DIRECT_MMAP;
}

/* Without this flag, which libfuse does not know either, the kernel would ask
 * for the attribute security.capability before each write. */
static void ask_for_writing(const struct session *s, struct iovec *body)
{
	const struct fuse_init_in *in =
		(const void *)(s->memory->init + sizeof(struct fuse_in_header));
	struct fuse_init_out *out = body->iov_base;

	if (body->iov_len != sizeof(*out) || !s->o.writable)
		return;
	out->flags &= ~(uint32_t)FUSE_HANDLE_KILLPRIV;
	if (!kernel_is_disabled(KERNEL_KILLPRIV))
		out->flags |= in->flags & FUSE_HANDLE_KILLPRIV_V2;
}

static size_t flatten(char *to, size_t room, const struct iovec *iov, int n)
{
	size_t len = 0;
	int i;

	for (i = 0; i < n; len += iov[i++].iov_len) {
		assert(len + iov[i].iov_len <= room);
		memcpy(to + len, iov[i].iov_base, iov[i].iov_len);
	}
	return len;
}

/*
 * The first process keeps and sends the answer; a later one sends it only
 * if its predecessor may not have: if it had, the kernel says ENOENT.
 */
static ssize_t answer_init(struct session *s, int fd, struct iovec *iov, int n)
{
	struct memory *m = s->memory;
	struct fuse_init_out *out = iov[n - 1].iov_base;
	char answer[INIT_MAX] = { 0 };
	const size_t head = sizeof(struct fuse_out_header);
	size_t len;

	ask_for_passthrough(s, &iov[n - 1]);
	ask_for_direct_mmap(s, &iov[n - 1]);
	ask_for_writing(s, &iov[n - 1]);
	len = flatten(answer, sizeof(answer), iov, n);
	/* libfuse 3.14 drops it, which serializes a directory's lookups.  It is
	 * not recorded, because release 0.3.0 compares every byte. */
	if (iov[n - 1].iov_len == sizeof(*out))
		out->flags |= FUSE_PARALLEL_DIROPS;
	/* The handlers choose which entries of a listing get attributes
	 * (listing_attrs.h), and work either way.  The record keeps the flag,
	 * because it tells a dataset mountpoint from the others. */
	if (iov[n - 1].iov_len == sizeof(*out))
		out->flags &= ~(uint32_t)FUSE_READDIRPLUS_AUTO;
	memcpy(&s->wanted, answer + head, sizeof(s->wanted));
	if (m->answer_len)
		return (ssize_t)len;
	if (writev(fd, iov, n) < 0 && !(s->replaying && errno == ENOENT))
		return -1;
	memcpy(m->answer, answer, len);
	atomic_signal_fence(memory_order_seq_cst);
	m->answer_len = (uint32_t)len;
	s->logs_requests = !kernel_resends(s);
	if (s->logs_requests)
		log_info("recording FUSE requests to replay them after a "
			 "restart",
			 "why=\"%s\"", "the kernel cannot resend requests");
	return (ssize_t)len;
}

/* Any thread. */
static void reply_note_sent(struct session *s,
			    const struct fuse_out_header *head,
			    uint64_t busy_us)
{
	if (s->logs_requests)
		in_flight_forget(&s->memory->in_flight_log, s->long_requests,
				 head->unique);
	if (head->error && head->error != -ENOENT && head->error != -ENOSYS)
		metric_add(METRIC_upcall_errors, 1);
	change_clock_end(&s->changes, head->unique);
	if (atomic_fetch_sub(&s->in_flight, 1) == 1) {
		metric_observe_us(METRIC_fuse_busy_us, busy_us);
		metric_set(METRIC_upcalls_in_flight, session_in_flight(s));
	}
}

bool session_reply_from_pipe(fuse_req_t req, const struct fuse_out_header *head,
			     int pipe)
{
	struct session *s = fuse_req_userdata(req);
	const uint64_t busy_us = clock_now_us() - s->busy_since_us;

	if (splice(pipe, NULL, s->device, NULL, head->len, SPLICE_F_NONBLOCK) !=
	    (ssize_t)head->len)
		return false;
	reply_note_sent(s, head, busy_us);
	fuse_reply_none(req);
	return true;
}

/* Any thread. */
static ssize_t reply_send(struct session *s, struct iovec *iov, int n)
{
	const struct fuse_out_header *head = iov[0].iov_base;
	/* Taken first, because the woken program may preempt this thread. */
	const uint64_t busy_us = clock_now_us() - s->busy_since_us;
	ssize_t rv;

	if (!s->memory->answer_len || s->replaying)
		if ((head->unique & ~UNIQUE_RESENT) == init_unique(s))
			return answer_init(s, s->device, iov, n);
	rv = writev(s->device, iov, n);
	if (!head->unique || (head->unique & UNIQUE_INTERRUPT))
		return rv; /* a notification; or "ask again" to INTERRUPT */
	reply_note_sent(s, head, busy_us);
	return rv;
}

/* The kernel starts a TTL when it gets the reply, but the lease that covers it
 * has been running since the reply was made. */
static void reply_shorten_ttl(const struct late_reply *r, uint64_t *seconds,
			      uint32_t *ns)
{
	const uint64_t waited = (clock_now_us() - r->made_us) * 1000,
		       ttl = *seconds * TIME_NS_S + *ns,
		       left = ttl > waited ? ttl - waited : 0;

	*seconds = left / TIME_NS_S;
	*ns = (uint32_t)(left % TIME_NS_S);
}

static void reply_send_late(void *state)
{
	struct late_reply *r = state;
	struct fuse_entry_out *e = &r->body.entry;
	struct fuse_attr_out *a = &r->body.attr;

	if (r->opcode == FUSE_LOOKUP) {
		reply_shorten_ttl(r, &e->entry_valid, &e->entry_valid_nsec);
		reply_shorten_ttl(r, &e->attr_valid, &e->attr_valid_nsec);
	} else if (r->opcode == FUSE_GETATTR) {
		reply_shorten_ttl(r, &a->attr_valid, &a->attr_valid_nsec);
	}
	reply_send(r->session, &(struct iovec){ &r->head, r->head.len }, 1);
}

/*
 * Whether other replies may overtake this one.  The kernel applies these when
 * the program wakes up, so their order was never certain.  The handlers need no
 * result either: a request that was just read stays until it is answered.
 */
static bool reply_can_wait(const struct session *s, const struct iovec *iov)
{
	const struct fuse_out_header *head = iov[0].iov_base;
	const struct fuse_entry_out *entry;

	if (!received || received->unique != head->unique)
		return false;
	if (head->error)
		return head->error == -ENOTTY || head->error == -ENODATA;
	switch (received->opcode) {
	case FUSE_LOOKUP:
		entry = iov[1].iov_base;
		return s->o.is_at_rest(s->o.owner, entry->nodeid);
	case FUSE_READ: /* at the end of the file */
		return head->len == sizeof(*head);
	case FUSE_GETATTR:
	case FUSE_OPEN:
	case FUSE_FLUSH:
	case FUSE_RELEASE:
		return true;
	default:
		return false;
	}
}

/* Any thread. */
static ssize_t io_writev(int, struct iovec *iov, int n, void *userdata)
{
	const size_t at = offsetof(struct late_reply, head);
	struct session *s = userdata;
	struct late_reply *r = NULL;

	if (reply_can_wait(s, iov))
		r = receiver_defer(reply_send_late);
	if (!r)
		return reply_send(s, iov, n);
	r->session = s;
	r->opcode = received->opcode;
	if (r->opcode == FUSE_LOOKUP || r->opcode == FUSE_GETATTR)
		r->made_us = clock_now_us();
	return (ssize_t)flatten((char *)r + at, sizeof(*r) - at, iov, n);
}

/* Never called: we read ourselves. */
static ssize_t io_read(int fd, void *buf, size_t len, void *)
{
	return read(fd, buf, len);
}

static void keep_init(struct session *s, const void *request, size_t len)
{
	assert(len <= INIT_MAX);
	memcpy(s->memory->init, request, len);
	atomic_signal_fence(memory_order_seq_cst);
	s->memory->init_len = (uint32_t)len;
}

void session_refuse(struct session *s, const void *request, int refusal)
{
	struct fuse_out_header out = {
		.len = sizeof(out),
		.error = -refusal,
		.unique = head_of(request)->unique,
	};
	struct iovec iov = { &out, sizeof(out) };

	reply_send(s, &iov, 1);
}

void session_handle(struct session *s, void *request, size_t len)
{
	const struct fuse_buf buf = { .mem = request, .size = len };

	s->request = head_of(request);
	/* No later opcode has a handler.  Do not leave those to libfuse: some
	 * builds of 3.18 never answer FUSE_STATX. */
	if (s->request->opcode > FUSE_TMPFILE)
		session_refuse(s, request, ENOSYS);
	else
		fuse_session_process_buf(s->fuse, &buf);
}

/* The kernel has sent as many of the requested bytes as it has cached. */
static void note_probe(struct session *s, const struct fuse_in_header *head)
{
	const struct fuse_notify_retrieve_in *in = (const void *)(head + 1);

	if (s->o.probed)
		s->o.probed(s->o.owner, head->nodeid, in->size > 0);
}

/* Any thread. */
static void session_count(struct session *s, const struct fuse_in_header *head)
{
	opcode_count(head);
	if (head->opcode != FUSE_INIT && opcode_is_answered(head) &&
	    atomic_fetch_add(&s->in_flight, 1) == 0)
		s->busy_since_us = clock_now_us();
}

/* A request, just read or replayed from the in-flight log. */
static void process(struct session *s, void *request, size_t len)
{
	const struct fuse_in_header *head = head_of(request);

	if (s->o.writable && !received &&
	    (head->opcode == FUSE_FLUSH
		     ? !s->o.is_at_rest(s->o.owner, head->nodeid)
		     : opcode_is_change(head)))
		change_clock_begin(&s->changes, head);
	if (head->opcode == FUSE_INIT)
		keep_init(s, request, len);
	if (head->opcode == FUSE_NOTIFY_REPLY)
		note_probe(s, head);
	else if (!s->o.writable && opcode_is_write(head))
		session_refuse(s, request, EROFS);
	else if (len < head->len) /* the log had no space for it */
		session_refuse(s, request, EIO);
	else if (!s->o.screen || !s->o.screen(s->o.owner, s, request, len))
		session_handle(s, request, len);
}

/* Any thread.  Returns NULL and sets errno if there is no request. */
static struct fuse_in_header *session_read(struct session *s, void *rx)
{
	ssize_t n;

	do /* ENOENT: the request was taken back meanwhile. */
		n = read(s->device, rx, sizeof(s->memory->rx));
	while (n < 0 && (errno == EINTR || errno == ENOENT));
	if (n >= (ssize_t)sizeof(struct fuse_in_header)) {
		session_count(s, rx);
		return rx;
	}
	if (n >= 0)
		errno = EPROTO;
	return NULL;
}

static bool session_needs_order(void *session,
				const struct fuse_in_header *head)
{
	const struct session *s = session;

	return !opcode_commutes(head) || (head->unique & UNIQUE_RESENT) ||
	       !s->o.is_at_rest(s->o.owner, head->nodeid);
}

static void on_readable(void *owner, int, unsigned)
{
	struct session *s = owner;
	struct memory *m = s->memory;
	struct fuse_in_header *head;

	for (int i = 0; i < DRAIN && s->watch; i++) {
		head = session_read(s, m->rx);
		if (!head && errno == EAGAIN) {
			if (s->o.drained)
				s->o.drained(s->o.owner);
			break;
		}
		if (!head) {
			if (errno != ENODEV)
				log_error("cannot read FUSE requests",
					  "errno=%d", errno);
			session_stop(s);
			s->o.ended(s->o.owner);
			break;
		}
		if (s->logs_requests && opcode_is_answered(head))
			in_flight_keep(&m->in_flight_log, s->long_requests,
				       head, head->len);
		process(s, head, head->len);
	}
	metric_set(METRIC_upcalls_in_flight, atomic_load(&s->in_flight));
	if (s->watch && m->answer_len && receivers_try_start(s->o.receivers))
		watch_set(s->watch, 0);
}

/* ---- receivers ---- */

/* A page fault while the process is being killed would fail the request. */
static void session_populate(struct session *s, unsigned index)
{
	struct receiver_memory *m = &s->receivers[index];
	const size_t len = s->o.writable ? sizeof(m->rx) : FUSE_MIN_READ_BUFFER;

	/* The old header must stay whole for session_log_received(). */
	m->logged = head_of(m->rx)->unique;
	memset(m->rx + sizeof(struct fuse_in_header), 0,
	       len - sizeof(struct fuse_in_header));
	s->populated[index] = true;
}

static struct fuse_in_header *session_receive(void *session, unsigned index)
{
	struct session *s = session;
	struct receiver_memory *m = &s->receivers[index];
	struct fuse_in_header *head;

	if (!s->populated[index])
		session_populate(s, index);
	head = session_read(s, m->rx);
	if (head && s->logs_requests && opcode_is_answered(head)) {
		mutex_lock(&s->logging);
		in_flight_keep(&s->memory->in_flight_log, s->long_requests,
			       head, head->len);
		mutex_unlock(&s->logging);
		m->logged = head->unique;
	}
	metric_set(METRIC_upcalls_in_flight, session_in_flight(s));
	return head;
}

static void session_on_received(void *session, struct fuse_in_header *head,
				bool in_order)
{
	received = in_order ? NULL : head;
	process(session, head, head->len);
	received = NULL;
}

static void session_on_recalled(void *session)
{
	watch_set(((struct session *)session)->watch, WATCH_READ);
}

static const struct receivers_ops session_receivers_ops = {
	.read = session_receive,
	.needs_order = session_needs_order,
	.handle = session_on_received,
	.recalled = session_on_recalled,
};

/* Logs the requests that the previous process's receivers had only read. */
static void session_log_received(struct session *s)
{
	struct in_flight_log *log = &s->memory->in_flight_log;
	const struct fuse_in_header *head;

	for (unsigned i = 0; s->receivers && i < RECEIVERS_MAX; i++) {
		head = head_of(s->receivers[i].rx);
		if (head->unique != s->receivers[i].logged &&
		    opcode_is_answered(head) &&
		    !in_flight_has(log, head->unique))
			in_flight_keep(log, s->long_requests, head, head->len);
		s->receivers[i].logged = head->unique;
	}
}

/* ---- startup ---- */

static uint64_t init_flags(const struct fuse_init_out *out)
{
	return (uint64_t)out->flags2 << 32 | out->flags;
}

/*
 * Checks that we can serve the kernel on the terms that it already has.  Our
 * answer need not equal the first one.  libfuse puts its own minor version into
 * it, but parses requests by the kernel's, and most other fields are tuning.
 */
static int check_agreement(const struct session *s, struct err *err)
{
	const struct fuse_init_out *has = agreed(s), *wants = &s->wanted;
	const uint64_t missing = init_flags(wants) & ~init_flags(has);
	const uint64_t extra = init_flags(has) & ~init_flags(wants);

	if (has->major == wants->major && has->max_write <= wants->max_write &&
	    !(missing & INIT_BINDING) && !(extra & ~(uint64_t)INIT_HARMLESS))
		return 0;
	return err_set(err, -EPROTO,
		       "the mountpoint was created with other options or by an "
		       "incompatible version of acached (FUSE flags %#" PRIx64
		       ", not %#" PRIx64 "): unmount it and mount it again",
		       init_flags(has), init_flags(wants));
}

/* libfuse wants an INIT first; the kernel says it once. */
static int replay_init(struct session *s, struct err *err)
{
	struct memory *m = s->memory;
	const struct fuse_buf buf = { .mem = m->init, .size = m->init_len };

	s->replaying = true;
	fuse_session_process_buf(s->fuse, &buf);
	s->replaying = false;
	s->logs_requests = !kernel_resends(s);
	return m->answer_len ? check_agreement(s, err) : 0;
}

static void replay_one(void *owner, void *request, size_t len)
{
	session_count(owner, request);
	process(owner, request, len);
}

/* What our predecessor left unanswered comes again, once. */
static void take_over(struct session *s)
{
	const struct fuse_out_header ask = {
		.len = sizeof(ask),
		.error = NOTIFY_RESEND,
	};
	struct memory *m = s->memory;
	const struct fuse_in_header *rx = head_of(m->rx);

	if (!m->init_len && rx->len && rx->opcode == FUSE_INIT)
		process(s, m->rx, rx->len); /* was read, and no more */
	if (s->logs_requests) {
		if (rx->len && opcode_is_answered(rx) &&
		    rx->opcode != FUSE_INIT)
			in_flight_keep_if_new(&m->in_flight_log,
					      s->long_requests, m->rx, rx->len);
		session_log_received(s);
		in_flight_replay(&m->in_flight_log, s->long_requests,
				 replay_one, s);
	} else if (write(s->device, &ask, sizeof(ask)) < 0) {
		log_warn("cannot make the kernel resend FUSE requests",
			 "errno=%d", errno);
	}
}

static int map_memory(struct session *s, struct err *err)
{
	struct memory *m;
	struct stat st;
	unsigned i;

	if (fstat(s->o.memory, &st) || (st.st_size < (off_t)sizeof(*m) &&
					ftruncate(s->o.memory, sizeof(*m))))
		return err_set(err, -errno,
			       "cannot map the mountpoint's memory file: %m");
	m = mmap(NULL, sizeof(*m), PROT_READ | PROT_WRITE,
		 MAP_SHARED | MAP_POPULATE, s->o.memory, 0);
	if (m == MAP_FAILED)
		return err_set(err, -errno,
			       "cannot map the mountpoint's memory file: %m");
	if (m->magic && m->magic != MEMORY_MAGIC)
		return err_set(
			err, -EPROTO,
			"the mountpoint was created by an incompatible "
			"version of acached: unmount it and mount it again");
	m->magic = MEMORY_MAGIC;
	s->memory = m;
	if (s->o.writable)
		s->long_requests =
			memory_file_map(s->o.memory, MEMORY_LONG_REQUESTS,
					sizeof(*s->long_requests));
	s->receivers = memory_file_map(s->o.memory, MEMORY_RECEIVERS,
				       RECEIVERS_MAX * sizeof(*s->receivers));
	while (!m->client)
		secret_random(&m->client, sizeof(m->client));
	for (i = 0; i < CHANGES; i++)
		if (m->changes[i] > s->inherited)
			s->inherited = m->changes[i];
	return 0;
}

static int open_fuse(struct session *s, struct err *err)
{
	static const struct fuse_custom_io io = {
		.read = io_read,
		.writev = io_writev,
	};
	char name[] = "acached";
	char *argv[] = { name, NULL };
	struct fuse_args args = FUSE_ARGS_INIT(1, argv);
	struct fuse_lowlevel_ops ops = *s->o.ops;
	int flags = fcntl(s->device, F_GETFL);

	if (flags < 0 || fcntl(s->device, F_SETFL, flags | O_NONBLOCK))
		return err_set(err, -errno, "/dev/fuse: %m");
	s->read_handler = ops.read;
	if (ops.read)
		ops.read = session_on_read;
	s->fuse = fuse_session_new(&args, &ops, sizeof(ops), s);
	if (!s->fuse)
		return err_set(err, -EINVAL,
			       "cannot create the libfuse session");
	return fuse_session_custom_io(s->fuse, &io, s->device)
		       ? err_set(err, -EINVAL,
				 "cannot create the libfuse session")
		       : 0;
}

int session_new(struct session **out, struct loop *loop,
		const struct session_options *o, struct err *err)
{
	struct session *s = mem_alloc(sizeof(*s));
	int rv;

	s->loop = loop;
	s->device = o->device;
	s->o = *o;
	s->has_direct_fixes = !kernel_is_before(6, 9);
	mutex_init(&s->logging);
	change_clock_init(&s->changes);
	rv = map_memory(s, err);
	if (!rv)
		rv = open_fuse(s, err);
	if (!rv && s->memory->init_len)
		rv = replay_init(s, err);
	if (rv)
		return rv; /* and the process ends: nothing may be closed */
	if (o->starts > 0)
		take_over(s);
	s->watch = watch_new(loop, s->device, on_readable, s);
	watch_set(s->watch, WATCH_READ);
	if (s->receivers)
		receivers_attach(o->receivers, s->device,
				 &session_receivers_ops, s);
	*out = s;
	return 0;
}

void session_stop(struct session *s)
{
	receivers_stop(s->o.receivers);
	if (s->watch)
		watch_free(s->watch);
	s->watch = NULL;
}
