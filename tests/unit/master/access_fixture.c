#include "access_fixture.h"

#include <stdio.h>
#include <string.h>

#include "core/namespace/security/subjects.h"
#include "master/state/state.h"
#include "security/ticket.h"

struct actor *admin;
struct answer last;

static struct actor actors[8];
static unsigned n_actors;
static struct credential *credential;
static msgpack_zone *zone;

const struct principal *__wrap_rpc_call_principal(const struct rpc_call *call);

const struct principal *__wrap_rpc_call_principal(const struct rpc_call *call)
{
	const uint64_t node = rpc_call_peer(call)->node;

	return node ? &actors[node - 1].principal : &principal_admin;
}

static struct actor *actor_new(struct principal p)
{
	struct actor *a = &actors[n_actors++];

	assert_true(n_actors <= ARRAY_SIZE(actors));
	*a = (struct actor){
		.principal = p,
		.identity = { .role = RPC_CLIENT,
			      .key = key,
			      .node = n_actors },
	};
	a->client = rpc_client_new(f.loop, SIM_MASTER_TCP, &a->identity);
	return a;
}

/* Only the guard sees the credential, so the connections need no TLS. */
static void give_ticket_keys(void)
{
	f.master.master->identity.credential = credential;
}

int access_setup(void **state)
{
	const struct mount_option options[] = {
		{ .key = str(WRITABLE_OPTION), .value = str("true") },
		{ .key = str(WRITE_TYPE_OPTION), .value = str("must_cache") },
		{ .key = str("acached.sync.interval"), .value = str("1h") },
	};

	setup(state);
	zone = msgpack_zone_new(4096);
	n_actors = 0;
	assert_ok(credential_from_key(&credential, key, NULL, NULL, NULL));
	give_ticket_keys();
	admin = actor_new(principal_admin);
	assert_ok(CALL(admin, mount, ORIGIN_NEXT, .path = str("/m"),
		       .uri = str(URI), .uid = 7, .gid = 8, .umask = 022,
		       .options = { options, ARRAY_SIZE(options) }));
	return 0;
}

int access_teardown(void **state)
{
	while (n_actors)
		rpc_client_close(actors[--n_actors].client);
	teardown(state);
	credential_free(credential);
	msgpack_zone_free(zone);
	return 0;
}

void restart_master(void)
{
	sim_master_stop(&f.master);
	sim_master_start(&f.master);
	sim_run(f.loop, 2000);
	assert_true(f.master.ready);
	give_ticket_keys();
}

struct actor *scoped(const char *first, const char *second)
{
	struct actor *a =
		actor_new((struct principal){ .role = PRINCIPAL_CLIENT });
	static struct answer created; /* `last` stays as it is */

	START(admin, &created, create_token, .subject.role = PRINCIPAL_CLIENT);
	assert_ok(call_wait(&created));
	a->principal.token = created.reply.create_token.subject.id;
	a->paths[0] = bytes(first);
	a->paths[1] = bytes(second ? second : "");
	a->principal.paths = (schema_bytes_array){ a->paths, second ? 2 : 1 };
	return a;
}

struct actor *local(uint32_t uid)
{
	struct actor *a =
		actor_new((struct principal){ .role = PRINCIPAL_CLIENT,
					      .has_uid = true,
					      .uid = uid,
					      .gid = uid });

	a->group = uid;
	a->principal.groups = (schema_u32_array){ &a->group, 1 };
	return a;
}

struct actor *user(const char *name, uint32_t uid, uint32_t rights)
{
	uint8_t sealed[6 + SECRET_OVERHEAD], users_key[SECRET_KEY_LEN];

	secret_derive(key, USER_SEAL_PURPOSE, users_key);
	secret_seal(users_key, name, "secret", 6, sealed);
	assert_ok(CALL(admin, set_user, ORIGIN_NEXT, .deed = USER_ADD,
		       .given = USER_GIVEN_UID | USER_GIVEN_RIGHTS |
				USER_GIVEN_KEYS,
		       .user = { .name = str(name),
				 .uid = uid,
				 .rights = rights,
				 .access_key = str(name),
				 .sealed = { sealed, sizeof(sealed) } }));
	return actor_new((struct principal){
		.role = PRINCIPAL_USER,
		.name = str(name),
		.user = user_subject_id(&last.reply.set_user.user) });
}

static void on_answer(struct rpc_pending *p, int code, const void *reply)
{
	struct answer *a = container_of(p, struct answer, pending);
	msgpack_sbuffer out = { 0 };
	msgpack_packer packer;

	a->done = true;
	a->code = code;
	if (code) {
		a->len = (size_t)snprintf(a->bytes, sizeof(a->bytes), "%s",
					  p->err.msg);
		return;
	}
	msgpack_packer_init(&packer, &out, msgpack_sbuffer_write);
	p->method->encode_reply(reply, &packer);
	assert_true(out.size <= sizeof(a->bytes));
	memcpy(a->bytes, out.data, a->len = out.size);
	msgpack_sbuffer_destroy(&out);
	assert_ok(p->method->decode_reply(&a->reply, a->bytes, a->len, zone,
					  NULL));
}

void call_start(struct actor *a, struct answer *out,
		const struct rpc_method *method, const void *request)
{
	out->pending = (struct rpc_pending){ .fd = -1 };
	out->done = false;
	rpc_call(a->client, method, &out->pending, request, on_answer);
}

int call_wait(struct answer *answer)
{
	for (int i = 0; i < 60000 && !answer->done; i++)
		sim_run(f.loop, 1);
	assert_true(answer->done);
	return answer->code;
}

bool last_has(const char *text)
{
	return memmem(last.bytes, last.len, text, strlen(text)) != NULL;
}

struct path_at at(const char *path)
{
	return (struct path_at){ 1, bytes(path) };
}

int stat_as(struct actor *a, const char *path)
{
	return CALL(a, stat, .path = bytes(path));
}

struct attr attr_at(const char *path)
{
	static struct answer a;

	START(admin, &a, stat, .path = bytes(path));
	return call_wait(&a) ? (struct attr){ 0 } : a.reply.stat.attr;
}

uint64_t id_of(const char *path)
{
	return attr_at(path).id;
}

uint64_t make(const char *path, uint32_t mode, uint32_t uid)
{
	assert_ok(CALL(admin, create, ORIGIN_NEXT, .at = at(path), .mode = mode,
		       .uid = uid, .gid = uid, .parents = true));
	return last.reply.create.attr.id;
}

uint64_t write_file(uint64_t ino)
{
	static const uint32_t worker = 5;

	assert_ok(CALL(admin, commit, ORIGIN_NEXT, .ino = ino,
		       .staged = { 77, 1, { &worker, 1 } }, .length = 10,
		       .type = WRITE_MUST_CACHE));
	return last.reply.commit.attr.id;
}

int create_as(struct actor *a, const char *path, uint32_t mode)
{
	return CALL(a, create, ORIGIN_NEXT, .at = at(path), .mode = mode);
}

int rename_as(struct actor *a, const char *from, const char *to)
{
	return CALL(a, rename, ORIGIN_NEXT, .from = at(from), .to = at(to));
}

int remove_as(struct actor *a, const char *path, enum remove_what what)
{
	return CALL(a, remove, ORIGIN_NEXT, .at = at(path), .what = what);
}

int chmod_as(struct actor *a, const char *path, uint32_t mode)
{
	return CALL(a, set_attr, ORIGIN_NEXT, .at = at(path),
		    .given = GIVEN_MODE, .mode = mode);
}

const char *list_as(struct actor *a, const char *path)
{
	const schema_dirent_array *entries = &last.reply.list.entries;
	static char text[256];
	size_t n = 0;

	if (CALL(a, list, .path = bytes(path)))
		return err_text(last.code);
	text[0] = '\0';
	for (size_t i = 0; i < entries->n; i++)
		n += (size_t)snprintf(text + n, sizeof(text) - n, "%s%.*s",
				      i ? " " : "",
				      (int)entries->at[i].name.len,
				      (const char *)entries->at[i].name.ptr);
	return text;
}

uint64_t ticket_for(struct actor *a, enum ticket_right right, uint64_t id)
{
	struct ticket_signer *s = ticket_signer_new(
		credential, f.master.master->identity.cluster, &a->principal);
	const uint64_t ticket = ticket_make(s, right, id);

	ticket_signer_free(s);
	assert_true(ticket != 0);
	return ticket;
}

int ticket_as(struct actor *a, enum ticket_right right, uint64_t id)
{
	const struct ticket asked = { .id = id, .right = right, .mac = 1 };
	const struct ticket *t;

	assert_ok(CALL(a, tickets, .tickets = { &asked, 1 }));
	t = last.reply.tickets.tickets.at;
	if (!t->mac)
		return t->denied ? -EACCES : -ESTALE;
	assert_int_equal(t->mac, ticket_for(a, right, id));
	return 0;
}
