/*
 * Answers the calls that change and show the mount table.
 *
 * A mount, and a change of its options, first asks the storage for entries
 * with these options, unless the caller wants no check; only then it goes into
 * the journal.  What can fail: the options, the storage (its error is the
 * answer), and the path, which the namespace refuses.
 *
 * A new mount of a distant storage keeps the page of its root that this check
 * brings, so that those names cost no request.  The root is not known in full
 * by that: what is uploaded between the mount and its first use is seen.
 */

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/option.h"
#include "base/path.h"
#include "base/snapshot_mount.h"
#include "core/namespace/tree/known_dirs.h"
#include "master/metadata/listing.h"
#include "master/metadata/own_options.h"
#include "master/serve/mount_check.h"
#include "master/serve/mount_pin.h"
#include "master/serve/serve.h"
#include "master/state/mount_roots.h"
#include "master/state/mount_turns.h"

#define LOG_MODULE "master"
#include "runtime/report/log.h"

#define PATH_BYTES 4096

#define NOT_PERSISTED_TEXT                                         \
	"the mount has unpersisted changes: write them back with " \
	"`acached fs persist`"

struct mount_op {
	struct mount_turn turn;
	struct term *term;
	struct rpc_call *call;
	const struct mount_request *req;
	struct storage *storage;
	struct storage_req probe;
	struct mount_pin pin;
	struct journal_req journal;
	struct mount_request *update; /* `req` is this one; or NULL */
	const struct update_mount_request *changes; /* which it is made of */
	bool empty;               /* the storage has nothing there */
	struct storage_page root; /* These names go into the new mount. */
	enum known_state
		known;     /* of the root with them; untried if it has others */
	unsigned learning; /* So many records of them are on their way. */
	struct mount_reply reply;
};

static struct namespace *tree(const struct term *t)
{
	return journal_namespace(t->o.journal);
}

/* Whether it was applied before, and is only asked for again: perhaps another
 * master led then.  What has become of it since is no matter. */
static bool is_done(const struct term *t, const struct origin *origin)
{
	return namespace_has_applied(tree(t), origin->client, origin->sequence);
}

/* An update is a mount request of our own. */
static void update_free(struct mount_request *u)
{
	const struct mount_option *o;
	size_t i;

	for (i = 0; i < u->options.n; i++) {
		o = &u->options.at[i];
		free((char *)(uintptr_t)o->key.ptr);
		free((char *)(uintptr_t)o->value.ptr);
		free((void *)(uintptr_t)o->sealed.ptr);
	}
	free((void *)(uintptr_t)u->options.at);
	free((char *)(uintptr_t)u->uri.ptr);
	free(u);
}

static void mount_end(struct mount_op *op)
{
	if (op->storage)
		storage_put(op->storage);
	if (op->update)
		update_free(op->update);
	free(op->pin.options);
	storage_page_free(&op->root);
	free(op);
}

/* Answers that another URI is mounted at the path already.  By -EBUSY a client
 * may put the new one in its place: not so one that has nothing. */
static void refuse_busy(const struct mount_op *op)
{
	const schema_str *path = &op->req->path, *wanted = &op->req->uri;
	struct term *t = op->term;
	char *at = mem_alloc(PATH_BYTES);
	struct mount_view v = { 0 };
	schema_str uri = { "something else", 14 };

	while (namespace_next_mount(tree(t), v.id, &v) == 0)
		if (namespace_path(tree(t), v.root, at, PATH_BYTES) ==
			    (ssize_t)path->len &&
		    memcmp(at, path->ptr, path->len) == 0)
			uri = v.uri;
	if (op->empty)
		rpc_fail(op->call, -ENOENT,
			 "mount at %.*s: %.*s stays mounted there, because "
			 "%.*s is empty; check the URI",
			 (int)path->len, path->ptr, (int)uri.len, uri.ptr,
			 (int)wanted->len, wanted->ptr);
	else
		rpc_fail(op->call, -EBUSY,
			 "mount at %.*s: %.*s is mounted there", (int)path->len,
			 path->ptr, (int)uri.len, uri.ptr);
	free(at);
}

/* What the namespace's refusal means here. */
static const char *mount_error_text(int code)
{
	switch (code) {
	case -EEXIST:
	case -ENOTEMPTY:
		return "the path already exists";
	case -ENOENT:
		return "nothing is mounted there";
	case -EINVAL:
		return "not an absolute path";
	case -EINPROGRESS:
		return NOT_PERSISTED_TEXT;
	case -EROFS:
		return "the path has scratch files: remove them first";
	default:
		return err_text(code);
	}
}

/* A record with names of the root of a new mount. */
struct root_record {
	struct journal_req journal;
	struct mount_op *op;
};

/* The check's page, if there is one, saves a listing of the root. */
static void prepare_root(struct mount_op *op)
{
	struct mount_view v;

	if (op->term->loader.stopped ||
	    namespace_mount(tree(op->term), op->reply.id, &v))
		return;
	if (!op->reply.updated && op->known)
		known_dirs_end(tree(op->term), v.root, op->known);
	if (term_may_list_unasked(op->term))
		loader_prepare_outage(&op->term->loader, v.root);
}

/* The mount stands, whatever has become of the record. */
static void on_root_learned(struct journal_req *journal,
			    const struct namespace_result *res)
{
	struct root_record *r =
		container_of(journal, struct root_record, journal);
	struct mount_op *op = r->op;

	free(r);
	if (res->code && op->known)
		op->known = KNOWN_GIVEN_UP;
	if (--op->learning)
		return;
	prepare_root(op);
	rpc_reply(op->call, &op->reply);
	mount_end(op);
}

/* All records are submitted in the turn that has applied the mount, so that
 * whatever else is found out about these names comes after them. */
static void learn_root(struct mount_op *op)
{
	struct journal_record r = { .type = JOURNAL_learn };
	struct root_record *record;
	struct mount_view v;
	size_t at, n;

	if (namespace_mount(tree(op->term), op->reply.id, &v))
		return;
	loader_note_loading(&op->term->loader, v.root);
	if (op->known && !known_dirs_begin(tree(op->term), v.root))
		op->known = KNOWN_UNTRIED;
	r.learn.dir = v.root;
	for (at = 0; at < op->root.n; at += n) {
		n = op->root.n - at;
		if (n > LOADER_BATCH)
			n = LOADER_BATCH;
		r.learn.found.at = op->root.at + at;
		r.learn.found.n = n;
		record = mem_alloc(sizeof(*record));
		record->op = op;
		op->learning++;
		journal_submit(op->term->o.journal, &r, &record->journal,
			       on_root_learned);
	}
}

static void on_mounted(struct journal_req *journal,
		       const struct namespace_result *res)
{
	struct mount_op *op = container_of(journal, struct mount_op, journal);
	const struct update_mount_reply updated = { op->req->uri };
	const schema_str *path = &op->req->path;

	op->reply = (struct mount_reply){ (uint32_t)res->id, res->updated,
					  op->empty };
	if (!res->code && op->req->check)
		outage_note_checked(&op->term->loader, op->reply.id);
	if (!res->code && !res->updated && !op->term->loader.stopped)
		learn_root(op);
	mount_turn_over(op->term);
	/* A start renews the options before its own mountpoint is back. */
	if (!res->code && (op->update || !res->updated || res->n_changes))
		sessions_hold_answer(&op->term->sessions, op->call);
	if (op->learning)
		return;
	if (!res->code && op->req->check)
		prepare_root(op);
	if (res->code == -EBUSY)
		refuse_busy(op);
	else if (res->code)
		rpc_fail(op->call, res->code, "mount at %.*s: %s",
			 (int)path->len, path->ptr,
			 mount_error_text(res->code));
	else if (op->update)
		rpc_reply(op->call, &updated);
	else
		rpc_reply(op->call, &op->reply);
	mount_end(op);
}

/* What is mounted at a path; false: nothing. */
static bool find_mount(struct term *t, const schema_str *path,
		       struct mount_view *out)
{
	return mounts_find(tree(t), *path, out);
}

/* `uri` as the mount at `path` has it, if only slashes at the end differ. */
static schema_str as_mounted(struct term *t, const schema_str *path,
			     const schema_str *uri)
{
	const size_t len = path_trimmed(uri->ptr, uri->len);
	struct mount_view v;

	if (!find_mount(t, path, &v) ||
	    path_trimmed(v.uri.ptr, v.uri.len) != len ||
	    memcmp(v.uri.ptr, uri->ptr, len) != 0)
		return *uri;
	return v.uri;
}

/* Whether the option stays as it is. */
static bool option_stays(const struct update_mount_request *req,
			 const schema_str *key)
{
	size_t i;

	for (i = 0; i < req->options.n; i++)
		if (schema_str_same(&req->options.at[i].key, key))
			return false;
	for (i = 0; i < req->unset.n; i++)
		if (schema_str_same(&req->unset.at[i], key))
			return false;
	return !req->replace || option_is_of_snapshot(key->ptr, key->len);
}

static struct mount_option copy_option(const struct mount_option *o)
{
	return (struct mount_option){
		.key = { mem_copy(o->key.ptr, o->key.len), o->key.len },
		.value = { mem_copy(o->value.ptr, o->value.len), o->value.len },
		.sealed = { mem_copy(o->sealed.ptr, o->sealed.len),
			    o->sealed.len },
	};
}

/* What the mount will be. */
static struct mount_request *update_merge(
	struct term *t, const struct update_mount_request *req,
	const struct mount_view *v)
{
	struct mount_option *options =
		mem_array(v->n_options + req->options.n + 1, sizeof(*options));
	struct mount_request *u = mem_alloc(sizeof(*u));
	struct mount_option o;
	size_t n = 0, i;

	for (i = 0; i < v->n_options; i++) {
		namespace_mount_option(tree(t), v->id, (uint32_t)i, &o);
		if (option_stays(req, &o.key) && !own_option_is_internal(&o))
			options[n++] = copy_option(&o);
	}
	for (i = 0; i < req->options.n; i++)
		options[n++] = copy_option(&req->options.at[i]);
	*u = (struct mount_request){
		.origin = req->origin,
		.path = req->path, /* the request stays */
		.uri = { mem_copy(v->uri.ptr, v->uri.len), v->uri.len },
		.uid = req->given & 1 ? req->uid : v->uid,
		.gid = req->given & 2 ? req->gid : v->gid,
		.umask = req->given & 4 ? req->umask : v->umask,
		.options = { options, n },
		.check = req->check,
	};
	return u;
}

/* The cluster key may have changed while the storage was checked. */
static bool adopt_options(const struct term *t, msgpack_zone *zone,
			  schema_mount_option_array *options)
{
	struct mount_option *copy =
		msgpack_zone_malloc(zone, (options->n + 1) * sizeof(*copy));

	if (!copy)
		abort();
	for (size_t i = 0; i < options->n; i++) {
		copy[i] = options->at[i];
		if (copy[i].sealed.len &&
		    !keys_adopt_secret(t, OPTION_SEAL_PURPOSE, copy[i].key,
				       zone, &copy[i].sealed))
			return false;
	}
	options->at = copy;
	return true;
}

static void submit_mount(struct mount_op *op, struct journal_record *r)
{
	struct term *t = op->term;
	struct snapshot_mounts used;
	msgpack_zone zone;
	struct err err;
	int rv = 0;

	if (!msgpack_zone_init(&zone, 1024))
		abort();
	if (!adopt_options(t, &zone, &r->mount.options))
		rv = err_set(
			&err, -EBADMSG,
			"an option is encrypted with a retired cluster key: "
			"check cluster.key-file");
	/* They may have been unmounted while the manifest was checked. */
	if (!rv && uri_is_snapshot(r->mount.uri.ptr, r->mount.uri.len))
		rv = snapshot_mounts_find(tree(t), r->mount.options, &used,
					  &err);
	if (!rv || is_done(t, &op->req->origin)) {
		journal_submit(t->o.journal, r, &op->journal, on_mounted);
	} else {
		rpc_fail_err(op->call, rv, &err);
		mount_turn_over(t);
		mount_end(op);
	}
	msgpack_zone_destroy(&zone);
}

static int mount_keep_pin(struct mount_op *op, struct err *err)
{
	struct mount_view v;

	if (is_done(op->term, &op->req->origin) ||
	    !find_mount(op->term, &op->req->path, &v))
		return 0;
	if (mount_pin_follows(op->req) && !mount_turn_starts_run(op->term))
		return err_set(err, -EINVAL,
			       "only `acached run` can set hf.follow; to get "
			       "another commit, unmount first");
	return mount_pin_keep(&op->pin, tree(op->term), &v, op->req, err);
}

/* Returns the memory of the record's new options, or NULL. */
static void *mount_attach_sync_default(struct term *t, struct mount_record *r)
{
	struct mount_option *options;
	struct mount_view v;

	if (find_mount(t, &r->path, &v)
		    ? !own_options_default_to_auto_sync(tree(t), v.id)
		    : !t->o.syncs_new_mounts)
		return NULL;
	options = mem_array(r->options.n + 1, sizeof(*options));
	for (size_t i = 0; i < r->options.n; i++)
		options[i] = r->options.at[i];
	options[r->options.n++] = own_option_for_auto_sync();
	r->options.at = options;
	return options;
}

static void on_mount_turn(struct mount_turn *turn)
{
	struct mount_op *op = container_of(turn, struct mount_op, turn);
	struct journal_record r = { .type = JOURNAL_mount };
	const struct mount_request *req;
	struct mount_view v;
	void *options, *with_default;

	if (op->changes && find_mount(op->term, &op->req->path, &v)) {
		update_free(op->update);
		op->req = op->update = update_merge(op->term, op->changes, &v);
	}
	if (mount_keep_pin(op, &op->probe.err)) {
		rpc_fail_err(op->call, -EINVAL, &op->probe.err);
		mount_turn_over(op->term);
		mount_end(op);
		return;
	}
	req = op->req;
	/* A first try was quicker, and newer names may be known by now. */
	if (is_done(op->term, &req->origin))
		storage_page_free(&op->root);
	r.stamp.client = req->origin.client;
	r.stamp.sequence = req->origin.sequence;
	r.mount.path = req->path;
	r.mount.uri = as_mounted(op->term, &req->path, &req->uri);
	r.mount.uid = req->uid;
	r.mount.gid = req->gid;
	r.mount.umask = req->umask;
	r.mount.options = mount_pin_options(&op->pin, req);
	r.mount.update = op->update != NULL;
	with_default = mount_attach_sync_default(op->term, &r.mount);
	options = mount_root_attach(op->term, op->storage, &r.mount);
	submit_mount(op, &r);
	free(with_default);
	free(options);
}

static void journal_mount(struct mount_op *op)
{
	mount_turn_wait(op->term, &op->turn, on_mount_turn);
}

static void mount_refuse(struct mount_op *op, struct storage_req *probe)
{
	const schema_str *uri = &op->req->uri;

	if (strncmp(probe->err.msg, "mount ", 6) != 0)
		err_wrap(&probe->err, probe->code, "mount %.*s", (int)uri->len,
			 uri->ptr);
	if (probe->code != -EAGAIN) /* The command waits out a rate limit. */
		log_warn("mount rejected", "error=\"%s\"", probe->err.msg);
	if (probe->code == -EIO && probe->is_rejected && !op->changes)
		probe->code = probe->err.code = -EREMOTEIO; /* wire/mounts.h */
	rpc_fail_err(op->call, probe->code, &probe->err);
	mount_end(op);
}

/* Nothing was listed: that may be so, but not of what is no directory. */
static void on_root(struct storage_req *probe)
{
	struct mount_op *op = container_of(probe, struct mount_op, probe);

	storage_req_close(probe);
	op->empty = true;
	if (probe->code == -ENOTDIR)
		mount_refuse(op, probe);
	else
		journal_mount(op);
}

static bool wants_writing(const struct mount_request *req)
{
	struct own_options own;

	return !own_options_read(req->options.at, req->options.n, &own, NULL) &&
	       own.writable;
}

static void on_probed(struct storage_req *probe)
{
	struct mount_op *op = container_of(probe, struct mount_op, probe);
	/* A job must also learn that the URI has become a file. */
	const bool is_new =
		!op->update || mount_turn_starts_clean_run(op->term);
	const bool empty = op->req->check && is_new && !probe->page.n &&
			   !probe->more && !probe->skipped;

	if (!probe->code && !probe->writes && wants_writing(op->req))
		probe->code = err_set(&probe->err, -EROFS,
				      "acached cannot write to this kind of "
				      "storage: omit --writable");
	if (probe->distant) {
		op->root = probe->page;
		if (op->req->check && wants_writing(op->req) && !probe->more)
			op->known = KNOWN_LISTED;
		probe->page = (struct storage_page){ 0 };
	}
	storage_req_close(probe);
	if (probe->code) {
		mount_refuse(op, probe);
	} else if (empty) {
		storage_stat(op->storage, probe, "", on_root);
	} else {
		journal_mount(op);
	}
}

static void mount_probe(struct mount_op *op);

static void on_pin_found(struct storage_req *probe)
{
	struct mount_op *op = container_of(probe, struct mount_op, probe);

	if (!probe->code)
		mount_pin_take(&op->pin, &probe->page.at[0]);
	storage_req_close(probe);
	storage_put(op->storage);
	op->storage = NULL;
	if (probe->code)
		mount_refuse(op, probe);
	else
		mount_probe(op);
}

static void mount_probe(struct mount_op *op)
{
	const struct mount_request *req = op->req;
	const struct storage_look look = { req->uid, req->gid, req->umask };
	const schema_mount_option_array options =
		mount_pin_options(&op->pin, req);
	struct term *t = op->term;
	struct err err = { 0 };
	struct mount_view there;
	const int rv = mounts_open(&t->mounts, tree(t), &req->uri, options.at,
				   options.n, &look, &op->storage, &err);

	if (rv) {
		rpc_fail_err(op->call, rv, &err);
		mount_end(op);
		return;
	}
	storage_expect_root(
		op->storage, mount_root_kept(t, req->path, req->uri, options),
		wants_writing(req) && !mount_turn_starts_clean_run(t));
	if (mount_pin_is_missing(&op->pin, req))
		storage_stat(op->storage, &op->probe, "", on_pin_found);
	else if (req->check && !find_mount(t, &req->path, &there))
		storage_list_root(op->storage, &op->probe, on_probed);
	else if (req->check || mount_pin_moves(&op->pin))
		storage_list(op->storage, &op->probe, "", 1, on_probed);
	else
		storage_check(op->storage, &op->probe, on_probed);
}

/* Opens it and asks it something; then it is journalled.  `changes`, or NULL:
 * `req` is made of them, and taken. */
static void mount_begin(struct term *t, struct rpc_call *call,
			const struct mount_request *req,
			struct mount_request *update,
			const struct update_mount_request *changes)
{
	struct mount_op *op = mem_alloc(sizeof(*op));
	struct err err = { 0 };
	int rv;

	op->term = t;
	op->call = call;
	op->req = req;
	op->update = update;
	op->changes = changes;
	if (is_done(t, &req->origin)) { /* the journal has its answer */
		journal_mount(op);
		return;
	}
	rv = mount_check_options(req, t->o.most_workers != 0, &err);
	if (!rv)
		rv = mount_keep_pin(op, &err);
	if (rv) {
		rpc_fail_err(call, rv, &err);
		mount_end(op);
		return;
	}
	mount_probe(op);
}

void serve_mount(void *role, struct rpc_call *call, const void *request)
{
	mount_begin(role, call, request, NULL, NULL);
}

/* update */

void serve_update_mount(void *role, struct rpc_call *call, const void *request)
{
	const struct update_mount_request *req = request;
	struct mount_request *update;
	struct term *t = role;
	struct mount_view v = { 0 };

	if (!find_mount(t, &req->path, &v) && !is_done(t, &req->origin)) {
		rpc_fail(call, -ENOENT, "%.*s: %s", (int)req->path.len,
			 req->path.ptr, mount_error_text(-ENOENT));
		return;
	}
	update = update_merge(t, req, &v);
	mount_begin(t, call, update, update, req);
}

/* unmount */

struct unmount_op {
	struct mount_turn turn;
	struct term *term;
	struct rpc_call *call;
	const struct unmount_request *req;
	struct journal_req journal;
};

static void on_unmounted(struct journal_req *journal,
			 const struct namespace_result *res)
{
	struct unmount_op *op =
		container_of(journal, struct unmount_op, journal);
	const struct unmount_reply reply = { true };
	const schema_str *path = &op->req->path;

	mount_turn_over(op->term);
	if (res->code)
		rpc_fail(op->call, res->code, "unmount %.*s: %s",
			 (int)path->len, path->ptr,
			 res->code == -EINVAL  ? "nothing is mounted there"
			 : res->code == -EBUSY ? "there are mounts below it"
			 : res->code == -EINPROGRESS ? NOT_PERSISTED_TEXT
				 ", or discard them with --force"
						     : err_text(res->code));
	else
		rpc_reply(op->call, &reply);
	free(op);
}

static void on_unmount_turn(struct mount_turn *turn)
{
	struct unmount_op *op = container_of(turn, struct unmount_op, turn);
	struct journal_record r = { .type = JOURNAL_unmount };
	struct err err;

	if (!is_done(op->term, &op->req->origin) &&
	    mounts_check_unused(tree(op->term), op->req->path, &err)) {
		rpc_fail_err(op->call, err.code, &err);
		mount_turn_over(op->term);
		free(op);
		return;
	}
	r.stamp.client = op->req->origin.client;
	r.stamp.sequence = op->req->origin.sequence;
	r.unmount.path = op->req->path;
	r.unmount.force = op->req->force;
	sessions_hold_answer(&op->term->sessions, op->call);
	journal_submit(op->term->o.journal, &r, &op->journal, on_unmounted);
}

void serve_unmount(void *role, struct rpc_call *call, const void *request)
{
	struct unmount_op *op = mem_alloc(sizeof(*op));
	struct term *t = role;

	op->term = t;
	op->call = call;
	op->req = request;
	mount_turn_wait(t, &op->turn, on_unmount_turn);
}

/* mounts */

static void describe_mount(struct term *t, const struct mount_view *v,
			   bool keys, struct mount_info *out)
{
	const struct own_options own = own_options_of(tree(t), v->id);
	char *path = mem_alloc(PATH_BYTES);
	struct mount_view source = { 0 };
	struct mount_option *options;
	uint32_t i, n = 0;

	if (keys)
		source = snapshot_source(tree(t), v);
	options = mem_array(v->n_options + source.n_options + 1,
			    sizeof(*options));
	for (i = 0; i < source.n_options; i++) {
		namespace_mount_option(tree(t), source.id, i, &options[n]);
		n += !own_option(&options[n].key);
	}
	if (namespace_path(tree(t), v->root, path, PATH_BYTES) < 0)
		path[0] = '\0';
	for (i = 0; i < v->n_options; i++) {
		namespace_mount_option(tree(t), v->id, i, &options[n]);
		if (!keys)
			options[n].sealed = (schema_bytes){ 0 };
		if (keys ? own_option(&options[n].key)
			 : own_option_is_internal(&options[n]))
			continue; /* it opens no storage, or is internal */
		n++;
	}
	*out = (struct mount_info){
		.id = v->id,
		.path = str_of(path),
		.uri = v->uri,
		.uid = v->uid,
		.gid = v->gid,
		.umask = v->umask,
		.options = { options, n },
		.root_record = own_options_root(tree(t),
						source.id ? source.id : v->id),
		.root_is_fixed = own.writable,
		.no_preload = !own.preload,
		.background_requests = own.background_requests,
	};
}

/* A value that cannot be decrypted stays as it is, so that the worker fails to
 * open only that mount. */
static void decrypt_options(const struct keyring *ring, msgpack_zone *zone,
			    const schema_mount_option_array *options)
{
	struct mount_option *o = (struct mount_option *)(uintptr_t)options->at;
	char *name, *value;

	for (; o < options->at + options->n; o++) {
		if (o->sealed.len < SECRET_OVERHEAD)
			continue;
		name = mem_strn(o->key.ptr, o->key.len);
		value = msgpack_zone_malloc(zone, o->sealed.len);
		if (value &&
		    !keyring_open(ring, OPTION_SEAL_PURPOSE, name,
				  o->sealed.ptr, o->sealed.len, value)) {
			o->value =
				(schema_str){ value,
					      o->sealed.len - SECRET_OVERHEAD };
			o->sealed = (schema_bytes){ 0 };
		}
		free(name);
	}
}

/* For a worker without the cluster key.  It has its role from a certificate, so
 * its connection is encrypted or local. */
static void reply_decrypted(const struct term *t, struct rpc_call *call,
			    const struct mounts_reply *reply)
{
	struct keyring ring;
	msgpack_zone zone;

	if (!msgpack_zone_init(&zone, 1024))
		abort();
	keyring_current(&ring, t->o.identity->credential, t->o.identity->key);
	for (size_t i = 0; i < reply->mounts.n; i++)
		decrypt_options(&ring, &zone, &reply->mounts.at[i].options);
	keyring_wipe(&ring);
	rpc_reply(call, reply);
	msgpack_zone_destroy(&zone);
}

void serve_mounts(void *role, struct rpc_call *call, const void *request)
{
	const struct mounts_request *req = request;
	const bool decrypts =
		req->keys && rpc_call_principal(call)->role == PRINCIPAL_WORKER;
	struct mounts_reply reply = { 0 };
	struct mount_info *infos;
	struct namespace_totals totals;
	struct term *t = role;
	struct mount_view v;
	uint32_t at = 0;
	size_t n = 0, i;

	if (req->keys && !decrypts && !rpc_call_peer(call)->has_key) {
		rpc_fail(call, -EACCES,
			 "only workers and administrators may read storage "
			 "credentials");
		return;
	}
	namespace_totals(tree(t), &totals);
	infos = mem_array(totals.mounts + 1, sizeof(*infos));
	while (n < totals.mounts &&
	       namespace_next_mount(tree(t), at, &v) == 0) {
		describe_mount(t, &v, req->keys, &infos[n++]);
		at = v.id;
	}
	reply.mounts = (schema_mount_info_array){ infos, n };
	if (req->keys)
		reply.limits = own_options_read_limits(tree(t));
	if (decrypts)
		reply_decrypted(t, call, &reply);
	else
		rpc_reply(call, &reply);
	for (i = 0; i < n; i++) {
		free((char *)(uintptr_t)infos[i].path.ptr);
		free((void *)(uintptr_t)infos[i].options.at);
	}
	free((void *)(uintptr_t)reply.limits.at);
	free(infos);
}
