/*
 * Implements registration.h.
 *
 * - The kubelet restarts.  It finds the socket, and registers the driver again.
 * - The kubelet refuses the driver.  The driver logs the cause and creates its
 *   socket again, after a delay that grows from 1 s to 60 s.
 * - The kubelet does not answer for 150 s.  The driver logs a warning and
 *   creates its socket again.
 * - Either socket is removed.  The driver creates it again within a second.
 * - A new driver starts before the old one has exited.  It waits up to 30 s for
 *   the lock on `STATE/csi`.  With another state directory it replaces the
 *   sockets at once, and the old driver leaves them alone.
 */

#include "csi/registration.h"

#include <errno.h>
#include <stdlib.h>

#include "base/backoff.h"
#include "base/mem.h"
#include "csi/grpc/listener.h"
#include "runtime/report/metrics.h"

#define LOG_MODULE "csi"
#include "runtime/report/log.h"

enum {
	FIRST_RETRY_MS = 1000,
	MAX_RETRY_MS = 60000,
	/* The kubelet gives the registration, which involves the API server, a
	 * little over two minutes. */
	ANSWER_MS = 150000,
};

enum registration_state {
	REGISTRATION_WAITING,
	REGISTRATION_ACCEPTED,
	REGISTRATION_STOPPED,
};

struct csi_registration {
	const struct csi_driver *driver;
	char *path, *endpoint;
	struct grpc_listener *listener;
	enum registration_state state;
	unsigned refusals;  /* since the last success */
	struct err refusal; /* the last of them */
	struct timer retry;
};

static void csi_registration_retry(struct timer *t);

static void csi_registration_wait(struct csi_registration *r, uint64_t ms)
{
	r->state = REGISTRATION_WAITING;
	metric_set(METRIC_csi_registered, 0);
	loop_timer_stop(&r->retry);
	loop_timer_start(r->driver->loop, &r->retry, ms,
			 csi_registration_retry);
}

static void csi_registration_on_new_socket(void *owner)
{
	csi_registration_wait(owner, ANSWER_MS);
}

static void csi_registration_retry(struct timer *t)
{
	struct csi_registration *r =
		container_of(t, struct csi_registration, retry);

	if (r->refusals == 0)
		log_warn("the kubelet has not registered the driver; check "
			 "csi.registration-dir",
			 "socket=%s", r->path);
	csi_registration_wait(r, MAX_RETRY_MS);
	grpc_listener_rebind(r->listener);
}

static void csi_registration_get_info(void *owner, struct grpc_call *call,
				      const void *)
{
	const struct csi_registration *r = owner;
	Csi__GetInfoResponse info = CSI__GET_INFO_RESPONSE__INIT;
	char *versions[] = { (char *)"1.0.0" };

	info.type = (char *)"CSIPlugin";
	info.name = (char *)r->driver->name;
	info.endpoint = r->endpoint;
	info.supported_versions = versions;
	info.n_supported_versions = ARRAY_SIZE(versions);
	grpc_reply(call, &info.base);
}

static void csi_registration_accepted(struct csi_registration *r)
{
	log_info("registered with the kubelet", "driver=%s node=%s",
		 r->driver->name, r->driver->node_id);
	r->state = REGISTRATION_ACCEPTED;
	r->refusals = 0;
	metric_set(METRIC_csi_registered, 1);
	loop_timer_stop(&r->retry);
}

static void csi_registration_refused(struct csi_registration *r,
				     const char *why)
{
	const uint64_t ms =
		backoff_ms(r->refusals++, FIRST_RETRY_MS, MAX_RETRY_MS);

	log_error("the kubelet refused the registration", "retry_s=%u why=%s",
		  (unsigned)(ms / 1000), why);
	err_set(&r->refusal, -EAGAIN,
		"the kubelet refused the registration: %s", why);
	csi_registration_wait(r, ms);
}

static void csi_registration_notify(void *owner, struct grpc_call *call,
				    const void *request)
{
	const Csi__NotifyRegistrationStatusRequest *status = request;
	struct csi_registration *r = owner;

	if (r->state != REGISTRATION_STOPPED) {
		if (status->plugin_registered)
			csi_registration_accepted(r);
		else
			csi_registration_refused(r, status->error);
	}
	grpc_reply(call, NULL);
}

int csi_registration_start(struct csi_registration **out,
			   const struct csi_driver *d, const char *dir,
			   const char *endpoint, struct err *err)
{
	static const struct grpc_method methods[] = {
		{ "/pluginregistration.Registration/GetInfo", NULL,
		  csi_registration_get_info },
		{ "/pluginregistration.Registration/NotifyRegistrationStatus",
		  &csi__notify_registration_status_request__descriptor,
		  csi_registration_notify },
		{ 0 },
	};
	struct csi_registration *r = mem_alloc(sizeof(*r));
	int rv;

	r->driver = d;
	list_init(&r->retry.link);
	r->path = mem_printf("%s/%s-reg.sock", dir, d->name);
	rv = grpc_listener_open(&r->listener, d->grpc, r->path,
				csi_registration_on_new_socket, r, err);
	if (rv) {
		free(r->path);
		free(r);
		return err_wrap(err, rv, "csi.registration-dir");
	}
	r->endpoint = mem_str(endpoint);
	grpc_server_add(d->grpc, methods, r);
	csi_registration_on_new_socket(r);
	*out = r;
	return 0;
}

int csi_registration_check(const struct csi_registration *r, struct err *err)
{
	if (r->state == REGISTRATION_ACCEPTED)
		return 0;
	if (r->refusals > 0)
		return err_set(err, -EAGAIN, "%s", r->refusal.msg);
	return err_set(err, -EAGAIN,
		       "the kubelet has not registered the driver at %s yet",
		       r->path);
}

void csi_registration_stop(struct csi_registration *r)
{
	r->state = REGISTRATION_STOPPED;
	metric_set(METRIC_csi_registered, 0);
	loop_timer_stop(&r->retry);
	grpc_listener_close(r->listener);
	r->listener = NULL;
}
