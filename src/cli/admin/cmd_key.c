/*
 * Implements `admin key`, which rotates the cluster key and the CA.
 *
 * The command edits only this host's key file.  The leader checks the workers
 * and clients, and the command checks the other masters.
 */

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/mem.h"
#include "cli/admin/quorum_view.h"
#include "cli/text.h"
#include "runtime/loop/timeout.h"
#include "security/keyring.h"

#define TIMEOUT_MS     15000 /* for the cluster to become ready */
#define POLL_MS        250
#define MASTER_MS      timeout_scaled(3000) /* for a follower's reply */
#define OBSTACLES_SAID 10

struct key_command {
	struct cli *cli;
	struct client_keys request;
	/* From the leader's last reply. */
	json_t *items, *obstacles;
	uint64_t n_obstacles; /* the list may be shorter */
	uint64_t retired[KEYS_RETIRED_MAX];
	size_t n_retired;
	enum key_step step;
	uint64_t key, authority, wait_ms, resealed;
	unsigned counts[KEY_RETIRED + 1]; /* by enum key_stage */
	bool done;
};

static const char *const key_stages[] = {
	[0] = "unknown",   [KEY_NEW] = "new",         [KEY_ACTIVE] = "active",
	[KEY_OLD] = "old", [KEY_RETIRED] = "retired",
};

static const char *const key_steps[] = {
	[KEY_STEP_NONE] = "status",
	[KEY_STEP_ADD] = "add",
	[KEY_STEP_ACTIVATE] = "activate",
	[KEY_STEP_RETIRE] = "retire",
};

static json_t *key_id_json(uint64_t id)
{
	return json_sprintf("%016" PRIx64, id);
}

static const char *key_item_text(const json_t *item, const char *name)
{
	return json_string_value(json_object_get(item, name));
}

/* ---- asking the masters ---- */

static json_t *key_item_json(const struct key_info *k, enum key_stage stage)
{
	json_t *item = json_pack("{so ss ss}", "id", key_id_json(k->id), "kind",
				 k->is_authority ? "ca" : "key", "state",
				 key_stages[stage]);

	if (k->certificate.len) {
		json_object_set_new(item, "subject", TEXT_JSON(k->name));
		json_object_set_new(item, "expires_ms",
				    k->expires_ms
					    ? text_json_number(k->expires_ms)
					    : json_null());
		json_object_set_new(item, "certificate",
				    TEXT_JSON(k->certificate));
	}
	return item;
}

static int key_on_reply(void *arg, const void *reply)
{
	const struct keys_reply *r = reply;
	struct key_command *c = arg;

	json_array_clear(c->items);
	json_array_clear(c->obstacles);
	memset(c->counts, 0, sizeof(c->counts));
	for (size_t i = 0; i < r->items.n; i++) {
		const struct key_info *k = &r->items.at[i];
		const uint32_t stage = k->stage <= KEY_RETIRED ? k->stage : 0;

		c->counts[stage]++;
		json_array_append_new(c->items, key_item_json(k, stage));
	}
	for (size_t i = 0; i < r->obstacles.n; i++)
		json_array_append_new(c->obstacles,
				      TEXT_JSON(r->obstacles.at[i]));
	for (c->n_retired = 0;
	     c->n_retired < r->retired.n && c->n_retired < KEYS_RETIRED_MAX;
	     c->n_retired++)
		c->retired[c->n_retired] = r->retired.at[c->n_retired];
	c->n_obstacles = r->n_obstacles;
	c->step = r->step <= KEY_STEP_RETIRE ? r->step : KEY_STEP_NONE;
	c->key = r->key;
	c->authority = r->authority;
	c->wait_ms = r->wait_ms;
	c->resealed = r->resealed;
	c->done = r->done;
	return 0;
}

static int key_ask_leader(struct key_command *c, bool perform)
{
	c->request.perform = perform;
	return cli_call(c->cli, client_keys(&c->request), key_on_reply, c);
}

static bool key_ids_contain(const uint64_t *ids, size_t n, uint64_t id)
{
	while (n-- > 0)
		if (ids[n] == id)
			return true;
	return false;
}

static int key_on_master_reply(void *arg, const void *reply)
{
	const struct master_keys_reply *r = reply;
	const schema_u64_array *ids = &r->report.accepted;
	const struct key_command *c = arg;

	if (!key_ids_contain(ids->at, ids->n, c->key))
		return err_set(&c->cli->err, -ENOKEY,
			       "it lacks the key %016" PRIx64
			       ": copy the key file to it",
			       c->key);
	if (!key_ids_contain(ids->at, ids->n, c->authority))
		return err_set(&c->cli->err, -ENOKEY,
			       "it lacks the CA %016" PRIx64
			       ": copy the CA's files to it",
			       c->authority);
	return 0;
}

static int key_check_followers(struct key_command *c)
{
	struct quorum_view q = { 0 };
	const int rv = quorum_view_fetch_current(c->cli, &q);

	for (size_t i = 0; !rv && q.n > 1 && i < q.n; i++) {
		const struct quorum_member *m = &q.members[i];
		const int code = cli_call_at(
			c->cli, *m->addresses ? m->addresses : m->address,
			MASTER_MS, client_master_keys(), key_on_master_reply,
			c);
		char *text;

		if (!code)
			continue;
		text = mem_printf("master %s: %s", m->address, c->cli->err.msg);
		json_array_insert_new(c->obstacles, 0,
				      TEXT_JSON(text_str(text)));
		c->n_obstacles++;
		free(text);
	}
	quorum_view_free(&q);
	return rv;
}

static int key_check(struct key_command *c)
{
	const int rv = key_ask_leader(c, false);

	return rv || c->step == KEY_STEP_NONE ? rv : key_check_followers(c);
}

/* ---- output ---- */

static void key_print_item(FILE *out, const json_t *item)
{
	const char *subject = key_item_text(item, "subject");
	const time_t expires_s =
		json_integer_value(json_object_get(item, "expires_ms")) / 1000;
	char date[32];
	struct tm tm;

	fprintf(out, "%-4s %s  %s",
		strcmp(key_item_text(item, "kind"), "ca") ? "key" : "CA",
		key_item_text(item, "id"), key_item_text(item, "state"));
	if (subject)
		fprintf(out, "%*s%s",
			9 - (int)strlen(key_item_text(item, "state")), "",
			TEXT_PATH(subject));
	if (expires_s && gmtime_r(&expires_s, &tm) &&
	    strftime(date, sizeof(date), "%Y-%m-%d", &tm))
		fprintf(out, ", valid until %s", date);
	fputc('\n', out);
}

static void key_print_obstacles(const struct key_command *c, FILE *out,
				size_t limit)
{
	size_t i;

	for (i = 0; i < json_array_size(c->obstacles) && i < limit; i++) {
		const char *text =
			json_string_value(json_array_get(c->obstacles, i));

		fprintf(out, "not ready: %s\n", TEXT_PATH(text ? text : "?"));
	}
	if (c->n_obstacles > i)
		fprintf(out, "not ready: %" PRIu64 " more\n",
			c->n_obstacles - i);
}

static int key_status(struct key_command *c)
{
	struct cli *cli = c->cli;

	if (key_check(c))
		return cli_failed(cli);
	if (cli->json)
		return cli_print_json(
			cli, json_pack("{sO ss? sO}", "keys", c->items, "next",
				       c->step ? key_steps[c->step] : NULL,
				       "not_ready", c->obstacles));
	for (size_t i = 0; i < json_array_size(c->items); i++)
		key_print_item(cli->out, json_array_get(c->items, i));
	key_print_obstacles(c, cli->out, SIZE_MAX);
	if (c->step)
		fprintf(cli->out, "next step: acached admin key %s\n",
			key_steps[c->step]);
	return CLI_DONE;
}

static int key_print_authorities(struct key_command *c)
{
	json_t *list;

	if (key_ask_leader(c, false))
		return cli_failed(c->cli);
	list = json_array();
	for (size_t i = 0; i < json_array_size(c->items); i++) {
		const json_t *item = json_array_get(c->items, i);
		const char *pem = key_item_text(item, "certificate");

		if (!pem || !strcmp(key_item_text(item, "state"), "retired"))
			continue;
		json_array_append_new(list, json_string(pem));
		if (!c->cli->json)
			fputs(pem, c->cli->out);
	}
	if (c->cli->json)
		return cli_print_json(c->cli, list);
	json_decref(list);
	return CLI_DONE;
}

static int key_refuse(const struct key_command *c)
{
	const char *first = json_string_value(json_array_get(c->obstacles, 0));

	if (c->n_obstacles > 1 && !c->cli->json)
		key_print_obstacles(c, c->cli->errors, OBSTACLES_SAID);
	return cli_fail(c->cli,
			"the cluster is not ready, and nothing was changed: "
			"%s; --force goes ahead anyway",
			first ? first
			      : "the leader was just elected, and has not "
				"heard from all processes yet");
}

/* ---- this host's key file ---- */

static int key_load_file(const struct key_command *c, struct keyring *ring)
{
	const int rv = cli_need_key(c->cli);

	return rv ? rv : keyring_load(ring, c->cli->key_file, &c->cli->err);
}

/* Old backups need the key, so it moves to a file of its own. */
static int key_archive(const struct key_command *c, const uint8_t *key)
{
	struct cli *cli = c->cli;
	char *file = mem_printf("%s.retired-%016" PRIx64, cli->key_file,
				keyring_key_id(key));
	const int fd =
		open(file, O_WRONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600);
	const int rv = fd < 0 ? err_set(&cli->err, -errno, "%s: %m", file)
			      : secret_keys_store(key, 1, file, &cli->err);

	if (fd >= 0)
		close(fd);
	if (!rv && !cli->json)
		fprintf(cli->out,
			"The retired key is now in %s. Keep it with the "
			"backups "
			"that were made before the rotation.\n",
			file);
	free(file);
	return rv;
}

/* Removes the retired keys from `ring`, and archives them. */
static int key_drop_retired(const struct key_command *c, struct keyring *ring)
{
	unsigned n = 0;
	int rv = 0;

	if (keyring_find(ring, c->key) < 0)
		return err_set(&c->cli->err, -ENOKEY,
			       "%s lacks the active key %016" PRIx64
			       ": copy the current key file to this host",
			       c->cli->key_file, c->key);
	for (unsigned i = 0; i < ring->n && !rv; i++)
		if (key_ids_contain(c->retired, c->n_retired,
				    keyring_key_id(ring->keys[i])))
			rv = key_archive(c, ring->keys[i]);
		else
			memmove(ring->keys[n++], ring->keys[i], SECRET_KEY_LEN);
	ring->n = n;
	return rv;
}

static int key_clean_file(const struct key_command *c)
{
	struct keyring ring = { 0 };
	int rv = key_load_file(c, &ring);
	const unsigned before = ring.n;

	if (!rv)
		rv = key_drop_retired(c, &ring);
	if (!rv && ring.n < before)
		rv = secret_keys_store(ring.keys[0], ring.n, c->cli->key_file,
				       &c->cli->err);
	keyring_wipe(&ring);
	return rv;
}

/* Appends a key, unless the file has one already that is not active yet. */
static int key_extend_file(const struct key_command *c, uint64_t *id)
{
	struct keyring ring = { 0 };
	int rv = key_load_file(c, &ring);

	if (!rv)
		rv = key_drop_retired(c, &ring);
	if (!rv && keyring_find(&ring, c->key) == (int)ring.n - 1) {
		if (ring.n < SECRET_KEYS_MAX)
			secret_random(ring.keys[ring.n++], SECRET_KEY_LEN);
		else
			rv = err_set(&c->cli->err, -E2BIG,
				     "%s has %u keys already: run `acached "
				     "admin key retire` first",
				     c->cli->key_file, ring.n);
	}
	if (!rv) {
		*id = keyring_key_id(ring.keys[ring.n - 1]);
		rv = secret_keys_store(ring.keys[0], ring.n, c->cli->key_file,
				       &c->cli->err);
	}
	keyring_wipe(&ring);
	return rv;
}

/* ---- the steps ---- */

static int key_add(struct key_command *c)
{
	struct cli *cli = c->cli;
	uint64_t id = 0;

	if (key_check(c))
		return cli_failed(cli);
	if (c->n_obstacles && !c->request.force)
		return key_refuse(c);
	if (key_extend_file(c, &id))
		return cli_failed(cli);
	if (cli->json)
		return cli_print_json(
			cli,
			json_pack("{so so}", "key", key_id_json(id), "file",
				  TEXT_JSON(text_str(cli->key_file))));
	fprintf(cli->out,
		"%s has the new key %016" PRIx64 ".\nCopy that file to every "
		"host that has the cluster key, and then run `acached admin "
		"key activate`.\n",
		cli->key_file, id);
	return CLI_DONE;
}

static bool key_has_work(const struct key_command *c)
{
	return c->counts[KEY_OLD] ||
	       (c->step == KEY_STEP_ACTIVATE && c->counts[KEY_NEW]);
}

/* Takes the step once the cluster is ready.  Returns 0 without `c->done` if it
 * does not become ready, or if there is nothing to do. */
static int key_perform(struct key_command *c, uint64_t timeout_ms)
{
	const uint64_t start_ms = loop_now_ms(c->cli->loop);
	bool has_said = false;

	for (;;) {
		int rv = key_check(c);
		const uint64_t waited_ms = loop_now_ms(c->cli->loop) - start_ms;
		const bool is_ready = !c->n_obstacles && !c->wait_ms;

		if (rv || (c->step == KEY_STEP_RETIRE && !key_has_work(c)))
			return rv;
		/* The leader needs a moment to notice a new CA in its files. */
		if (!key_has_work(c) && !c->n_obstacles &&
		    waited_ms > MASTER_MS)
			return 0;
		if (key_has_work(c) && (is_ready || c->request.force))
			rv = key_ask_leader(c, true);
		if (rv || c->done ||
		    (c->n_obstacles && waited_ms >= timeout_ms))
			return rv;
		if (c->wait_ms > TIMEOUT_MS && !has_said && !c->cli->json)
			fprintf(c->cli->errors,
				"Waiting %" PRIu64 " s for clients to renew "
				"their access to open files.\n",
				c->wait_ms / 1000);
		has_said |= c->wait_ms > TIMEOUT_MS;
		cli_wait(c->cli, POLL_MS);
	}
}

static int key_tell_done(const struct key_command *c)
{
	struct cli *cli = c->cli;

	if (cli->json)
		return cli_print_json(
			cli, json_pack("{so so so}", "key", key_id_json(c->key),
				       "ca", key_id_json(c->authority),
				       "encrypted_secrets",
				       text_json_number(c->resealed)));
	if (c->step == KEY_STEP_RETIRE)
		fprintf(cli->out,
			"%s The key %016" PRIx64 " and the CA %016" PRIx64
			" are active.\n",
			c->done ? "The old keys and CAs are retired."
				: "No old key or CA is in use.",
			c->key, c->authority);
	else
		fprintf(cli->out,
			"The key %016" PRIx64 " and the CA %016" PRIx64
			" are active. Stored secrets encrypted again: %" PRIu64
			".\nThe old ones work until you run `acached admin key "
			"retire`.\n",
			c->key, c->authority, c->resealed);
	return CLI_DONE;
}

static int key_take_step(struct key_command *c)
{
	const char *timeout = cli_flag_value(c->cli, 't');
	uint64_t timeout_ms = TIMEOUT_MS;
	struct keyring ring = { 0 };
	struct cli *cli = c->cli;

	if (timeout && text_parse_time(timeout, &timeout_ms))
		return cli_misuse(cli,
				  "--timeout %s: expected a time, such as 30s "
				  "or 5m",
				  timeout);
	if (cli_connect(cli))
		return cli_failed(cli);
	if (key_load_file(c, &ring) == 0)
		c->request.newest = keyring_key_id(ring.keys[ring.n - 1]);
	keyring_wipe(&ring);
	if (key_perform(c, timeout_ms))
		return cli_failed(cli);
	if (!c->done && c->n_obstacles &&
	    (key_has_work(c) || c->step == KEY_STEP_ACTIVATE))
		return key_refuse(c);
	if (!c->done && c->step == KEY_STEP_ACTIVATE)
		return cli_fail(cli, "the leader has no new key or CA: run "
				     "`acached admin key add` first");
	if (!c->done && c->counts[KEY_NEW])
		return cli_fail(cli, "the new key or CA is not active yet: run "
				     "`acached admin key activate` first");
	if (c->step == KEY_STEP_RETIRE && key_clean_file(c))
		cli_warn(cli,
			 "cannot remove the retired key from this host's key "
			 "file: %s",
			 cli->err.msg);
	return key_tell_done(c);
}

int cmd_key(struct cli *cli, int argc, char **argv)
{
	const char *word = argc ? argv[0] : "status";
	struct key_command c = { .cli = cli,
				 .request.force = cli_flag(cli, 'f') };
	const bool prints_ca = strcmp(word, "ca") == 0;
	unsigned step = 0;
	int status;

	while (!prints_ca && step < ARRAY_SIZE(key_steps) &&
	       strcmp(word, key_steps[step]) != 0)
		step++;
	if (step == ARRAY_SIZE(key_steps))
		return cli_misuse(cli,
				  "expected status, add, activate, retire or "
				  "ca, not \"%s\"",
				  word);
	c.request.step = step;
	c.items = json_array();
	c.obstacles = json_array();
	if (prints_ca)
		status = key_print_authorities(&c);
	else if (step == KEY_STEP_NONE)
		status = key_status(&c);
	else if (step == KEY_STEP_ADD)
		status = key_add(&c);
	else
		status = key_take_step(&c);
	json_decref(c.items);
	json_decref(c.obstacles);
	return status;
}
