/* Builds the requests that administer a cluster: users, gateways, masters, and
 * the metrics and logs of any process.  See operations.h. */

#include "client/calls/operations_private.h"

#include "wire/format.h"

/* Users. */

struct client_operation client_users(uint64_t known)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(users),
		.request.users = { .known = known },
	};
}

struct client_operation client_set_user(enum user_action deed, uint32_t given,
					const struct user_info *user)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(set_user),
		.changes = true,
		.request.set_user = { .deed = deed,
				      .given = given,
				      .user = *user },
	};
}

struct client_operation client_set_token(enum token_action deed,
					 const char *user, uint64_t number,
					 uint64_t life_ms)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(set_token),
		.changes = true,
		.request.set_token = {
			.deed = deed,
			.user = str_of(user),
			.number = number,
			.life_ms = life_ms,
		},
	};
}

struct client_operation client_token(const char *user, uint64_t number)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(token),
		.request.token = { .user = str_of(user), .number = number },
	};
}

/* Join tokens, identities and the TLS policy. */

struct client_operation client_create_token(const struct subject_info *token,
					    uint64_t ttl_ms,
					    const char *masters)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(create_token),
		.changes = true,
		.request.create_token = { .subject = *token,
					  .ttl_ms = ttl_ms,
					  .masters = str_of(masters) },
	};
}

struct client_operation client_subjects(bool identities, uint64_t after)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(subjects),
		.request.subjects = { identities, after },
	};
}

struct client_operation client_revoke(bool identity, uint64_t id)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(revoke),
		.changes = true,
		.request.revoke = { .id = id, .identity = identity },
	};
}

struct client_operation client_keys(const struct client_keys *what)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(keys),
		.request.keys = { .step = what->step,
				  .newest = what->newest,
				  .perform = what->perform,
				  .force = what->force },
	};
}

struct client_operation client_master_keys(void)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(master_keys),
	};
}

struct client_operation client_tls_policy(enum tls_action action)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(tls_policy),
		.changes = action != TLS_STATUS,
		.request.tls_policy = { .action = action },
	};
}

/* Locality. */

struct client_operation client_announce_gateway(
	const struct client_gateway *gateway)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(announce_face),
		.endless = true,
		.request.announce_face = {
			.address = str_of(gateway->address),
			.host = str_of(gateway->host),
			.socket = str_of(gateway->socket),
			.ips = gateway->ips,
			.worker = gateway->worker,
			.https = gateway->https,
			.name = str_of(gateway->name ? gateway->name : ""),
			.needs_proof = gateway->needs_proof,
		},
	};
}

struct client_operation client_choose_gateway(
	const struct client_gateway *asked, const char *from, uint64_t id,
	uint64_t offset)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(choose_face),
		.request.choose_face = {
			.id = id,
			.offset = offset,
			.client = str_of(from),
			.host = str_of(asked->host),
			.worker = asked->worker,
			.https = asked->https,
			.trusts_names = !asked->needs_proof,
		},
	};
}

struct client_operation client_block_hosts(uint64_t id, uint32_t first,
					   uint32_t n)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(block_hosts),
		.request.block_hosts = { id, first, n },
	};
}

/* Masters. */

struct client_operation client_leader(void)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(leader),
		.request.leader = { .wait = true },
	};
}

struct client_operation client_quorum(void)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(quorum),
		.request.quorum = { .all = true },
	};
}

struct client_operation client_add_master(uint64_t id, const char *address)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(join),
		.request.join = { .id = id, .address = str_of(address) },
	};
}

struct client_operation client_remove_master(const char *master)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(remove_member),
		.request.remove_member = { str_of(master) },
	};
}

struct client_operation client_hand_over(const char *master)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(hand_over),
		.request.hand_over = { str_of(master) },
	};
}

struct client_operation client_upgrade(bool finalize)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(upgrade),
		.request.upgrade.format = finalize ? FORMAT_NEWEST : 0,
	};
}

struct client_operation client_reset(enum reset_step step)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(reset),
		.request.reset.step = step,
	};
}

struct client_operation client_backup(void)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(backup),
		.request.backup = { .all = true },
	};
}

struct client_operation client_checkpoint(uint64_t index, uint64_t offset,
					  void *to, uint32_t len)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(checkpoint),
		.data = to,
		.data_len = len,
		.request.checkpoint = { .index = index,
					.offset = offset,
					.len = len },
	};
}

struct client_operation client_report(void)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(report),
		.request.report = { .all = true },
	};
}

struct client_operation client_journal(uint64_t after)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(journal_dump),
		.request.journal_dump = { .after = after },
	};
}

struct client_operation client_compare_masters(void)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(compare),
		.request.compare = { .all = true },
	};
}

struct client_operation client_fsck_tree(void)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(fsck_tree),
		.request.fsck_tree = { .checkpoints = true },
	};
}

/* Any process. */

struct client_operation client_metrics(void)
{
	return (struct client_operation){
		.method = RPC_PROCESS_METHOD(metrics),
		.request.metrics = { .all = true },
	};
}

struct client_operation client_log_lines(uint32_t limit)
{
	return (struct client_operation){
		.method = RPC_PROCESS_METHOD(log_lines),
		.request.log_lines = { .limit = limit },
	};
}

struct client_operation client_settings(void)
{
	return (struct client_operation){
		.method = RPC_PROCESS_METHOD(settings),
		.request.settings = { .all = true },
	};
}

struct client_operation client_of_worker(uint32_t worker,
					 struct client_operation operation)
{
	operation.worker = worker;
	operation.now = true;
	return operation;
}

struct client_operation client_log_level(const char *module, const char *level)
{
	return (struct client_operation){
		.method = RPC_PROCESS_METHOD(log_level),
		.request.log_level = { .module = str_of(module),
				       .level = str_of(level) },
	};
}
