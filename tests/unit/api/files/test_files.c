/* Path lookups, permissions and listings of the gateways, against a real master
 * on a simulated network. */
#include "lib/test.h"

#include <errno.h>
#include <linux/posix_acl.h>
#include <linux/posix_acl_xattr.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>

#include "lib/sim_quorum.h"

#include "api/files/files_state.h"
#include "base/time_ns.h"
#include "core/acl.h"
#include "fake_request.h"
#include "lib/fake_ufs.h"
#include "lib/sim.h"

#define URI      "fake://bucket"
#define AT(path) ((struct client_at){ 1, path })

enum { ANN = 1000, BOB = 1001, STAFF = 50, GUESTS = 51, AT_ONCE_MS = 60 };

static const uint8_t key[32] = "the key of a simulated cluster";
static const uint32_t bobs_groups[] = { STAFF, GUESTS };
static const struct user boss = { "boss", 0, 0,
				  .rights = USER_READ | USER_WRITE },
			 ann = { "ann", ANN, ANN,
				 .rights = USER_READ | USER_WRITE },
			 bob = { "bob", BOB,
				 BOB,   bobs_groups,
				 2,     .rights = USER_READ | USER_WRITE };

static struct fixture {
	struct sim_net *net;
	struct fake_ufs *bucket;
	struct sim_quorum masters;
	struct client *other; /* a second client, which makes the changes */
	struct config config;
	struct role_env env;
	struct api api;
	struct fake_request req;

	struct cluster_call call;
	bool done, asked;
	int code;
	struct files_found found;
	char text[512]; /* names of a page, or the value of an attribute */
	bool more;
} f;

static void finish(int code)
{
	assert_false(f.done);
	f.done = true;
	f.code = code;
}

/* Waits for the operation; returns the simulated milliseconds that passed. */
static uint64_t await(void)
{
	uint64_t ms;

	f.asked = !f.done;
	for (ms = 0; !f.done; ms++) {
		assert_true(ms < 40000);
		sim_run(f.api.loop, 1);
	}
	f.done = false;
	return ms;
}

static void on_done(struct cluster_call *, int code, const void *)
{
	finish(code);
}

static void command(struct client_operation operation)
{
	client_run(f.other, &f.call, operation, on_done);
	assert_in_range(await(), 0, AT_ONCE_MS);
	assert_int_equal(f.code, 0);
}

/* Creates an entry with the owner ANN and the group STAFF. */
static void make(const char *path, uint32_t mode)
{
	command(client_create(&(struct client_create){
		.at = AT(path), .mode = mode, .uid = ANN, .gid = STAFF }));
}

static void make_link(const char *path, const char *target)
{
	command(client_create(&(struct client_create){
		.at = AT(path), .mode = S_IFLNK | 0777, .target = target }));
}

static void set_mode(const char *path, uint32_t mode)
{
	command(client_set_attr(&(struct client_set_attr){
		.at = AT(path), .given = GIVEN_MODE, .mode = mode }));
}

static void set_xattr(const char *path, const char *name, const void *value,
		      size_t len)
{
	const struct xattr x = { { name, strlen(name) }, { value, len } };

	command(client_set_xattr(AT(path), x, 0));
}

static void mount_bucket(const char *interval)
{
	const struct mount_option o = {
		.key = { "acached.sync.interval", 21 },
		.value = { interval, interval ? strlen(interval) : 0 },
	};

	command(client_mount(&(struct client_mount){
		.path = "/data", .uri = URI, .options = { &o, !!interval } }));
}

static void on_found(struct api_request *, int code,
		     const struct files_found *found)
{
	f.found = *found;
	finish(code);
}

static int search(const struct user *user, struct files_query s)
{
	f.req.base.user = user;
	files_find(&f.req.base, &s, on_found);
	await();
	return f.code;
}

static int find(const struct user *user, const char *path, unsigned access)
{
	return search(user,
		      (struct files_query){ .path = path, .access = access });
}

static int find_place(const struct user *user, const char *path)
{
	return search(user, (struct files_query){ .path = path,
						  .parent_access = W_OK });
}

static void on_page(struct api_request *, int code,
		    const struct list_reply *page)
{
	char *to = f.text;

	*to = '\0';
	for (size_t i = 0; !code && i < page->entries.n; i++)
		to += sprintf(to, "%.*s ", (int)page->entries.at[i].name.len,
			      (const char *)page->entries.at[i].name.ptr);
	f.more = !code && page->more;
	finish(code);
}

/* Lists the directory that the last lookup found. */
static const char *list(const char *after, uint32_t limit)
{
	files_list(&f.req.base, &f.found.attr, after, limit, on_page);
	await();
	return f.code ? err_text(f.code) : f.text;
}

static void on_xattrs(struct api_request *, int code,
		      const schema_xattr_array *xattrs, void *name)
{
	const struct xattr *x = code ? NULL : files_xattr(xattrs, name);

	sprintf(f.text, "%.*s", x ? (int)x->value.len : 0,
		x ? (const char *)x->value.ptr : "");
	finish(code);
}

static const char *tag_of(const char *path)
{
	static char name[] = "user.tag";

	assert_int_equal(find(&boss, path, 0), 0);
	files_xattrs(&f.req.base, &f.found.attr, on_xattrs, name);
	await();
	return f.text;
}

static struct client *new_client(void)
{
	const char *const all[] = { sim_address(1), NULL };
	const struct client_options o = {
		.masters = all,
		.identity = { .role = RPC_CLIENT, .key = key },
	};

	return client_new(f.api.loop, &o);
}

static int setup(void **)
{
	f = (struct fixture){ .api.loop = sim_new(), .env.dir = "/" };
	f.net = sim_net_new(1);
	sim_net_join(f.net, f.api.loop);
	f.bucket = fake_ufs_new(URI, 1);
	sim_quorum_init(&f.masters, 1, f.api.loop, f.net, key);
	f.other = new_client();
	f.env.config = &f.config;
	f.api.env = &f.env;
	f.api.client = new_client();
	f.api.files = files_new(&f.api);
	fake_request_init(&f.req, &f.api, &boss);
	sim_run(f.api.loop, 100);
	make("d", S_IFDIR | 0755);
	make("d/e", S_IFDIR | 0755);
	make("d/e/f", S_IFREG | 0644);
	return 0;
}

static void on_stopped(void *)
{
	finish(0);
}

static int teardown(void **)
{
	files_stop(f.api.files, on_stopped);
	await();
	assert_int_equal(find(&boss, "/", 0), 0);
	assert_true(f.asked);
	fake_request_close(&f.req);
	client_close(f.api.client);
	client_close(f.other);
	sim_run(f.api.loop, 100);
	files_free(f.api.files);
	sim_quorum_close(&f.masters);
	fake_ufs_free(f.bucket);
	sim_net_leave(f.net, f.api.loop);
	sim_net_free(f.net);
	sim_free(f.api.loop);
	return 0;
}

/* ---- The metadata cache. ---- */

static void a_warm_path_costs_no_call(void **)
{
	struct ufs_stat st;

	fake_ufs_put(f.bucket, "a/b", 5);
	mount_bucket(NULL);
	assert_int_equal(find(&bob, "/data/a/b", R_OK), 0);
	assert_int_equal(find(&bob, "/data/a/b", R_OK), 0);
	sim_run(f.api.loop, 60000);
	assert_int_equal(find(&bob, "//data/a//b/", R_OK), 0);
	assert_false(f.asked);
	assert_string_equal(f.found.path, "/data/a/b");
	assert_string_equal(f.found.rest, "b");
	assert_int_equal(f.found.attr.length, 5);
	assert_int_equal(fake_ufs_version(f.found.attr.version.ptr,
					  f.found.attr.version.len),
			 fake_ufs_content(f.bucket, "a/b", &st.size));
}

/* Sends the request through a second loop of the process. */
static void enter_second_loop(struct api *second)
{
	*second = (struct api){ .loop = f.api.loop, .env = &f.env };
	second->client = new_client();
	second->files = files_share(f.api.files, second);
	f.req.base.api = second;
}

static void leave_second_loop(struct api *second)
{
	f.req.base.api = &f.api;
	client_close(second->client);
	files_free(second->files);
}

static void loops_share_the_cache_and_its_leases(void **)
{
	struct api second;

	enter_second_loop(&second);
	assert_int_equal(find(&bob, "/d/e/f", R_OK), 0);
	f.req.base.api = &f.api;
	assert_int_equal(find(&bob, "/d/e/f", R_OK), 0);
	assert_false(f.asked);
	set_mode("d/e/f", 0600);
	f.req.base.api = &second;
	assert_int_equal(find(&bob, "/d/e/f", R_OK), -EACCES);
	leave_second_loop(&second);
}

/* The next leader has not been told of the lease of such a reply. */
static void a_reply_from_before_a_failover_is_not_cached(void **)
{
	const schema_bytes name = { "late", 4 };
	struct lookup_reply reply = { .change = 1, .leased = INT64_MAX };
	struct cached_entry room;
	struct api second;
	uint64_t epoch;

	enter_second_loop(&second);
	assert_int_equal(find(&bob, "/d/e/f", R_OK), 0);
	reply.attr = f.found.attr;
	epoch = files_cache_epoch(second.files);
	sim_master_crash(&f.masters.at[0]);
	sim_quorum_start(&f.masters, 0);
	sim_run(f.api.loop, 10000);
	files_cache_lookup(second.files, epoch, FILES_ROOT, name, &reply);
	assert_null(files_cached(f.api.files, FILES_ROOT, name, &room));
	epoch = files_cache_epoch(second.files);
	files_cache_lookup(second.files, epoch, FILES_ROOT, name, &reply);
	assert_non_null(files_cached(f.api.files, FILES_ROOT, name, &room));
	leave_second_loop(&second);
}

static void acknowledged_changes_are_visible(void **)
{
	assert_int_equal(find(&bob, "/d/e/f", R_OK), 0);
	set_mode("d/e/f", 0600);
	assert_int_equal(find(&bob, "/d/e/f", R_OK), -EACCES);
	command(client_rename(AT("d/e"), AT("d/g"), CLIENT_RENAME_KEEP));
	assert_int_equal(find(&bob, "/d/e/f", 0), -ENOENT);
	assert_int_equal(find(&bob, "/d/g/f", 0), 0);
	make("d/e", S_IFREG | 0644);
	assert_int_equal(find(&bob, "/d/e", 0), 0);
	command(client_remove(AT("d"), REMOVE_ALL));
	assert_int_equal(find(&bob, "/d/g/f", 0), -ENOENT);
}

static void a_change_of_the_root_is_visible(void **)
{
	assert_int_equal(find(&bob, "/d", 0), 0);
	set_mode("", 0700);
	assert_int_equal(find(&bob, "/d", 0), -EACCES);
	assert_string_equal(f.req.base.denial.path, "/");
}

static void extended_attributes_are_kept_until_they_change(void **)
{
	assert_string_equal(tag_of("/d/e/f"), "");
	assert_false(f.asked);
	set_xattr("d/e/f", "user.tag", "one", 3);
	assert_string_equal(tag_of("/d/e/f"), "one");
	assert_string_equal(tag_of("/d/e/f"), "one");
	assert_false(f.asked);
	set_xattr("d/e/f", "user.tag", "two", 3);
	assert_string_equal(tag_of("/d/e/f"), "two");
}

static void the_sync_interval_is_honoured(void **)
{
	fake_ufs_put(f.bucket, "a", 5);
	mount_bucket("0");
	for (uint64_t size = 6; size < 9; size++) {
		fake_ufs_put(f.bucket, "a", size);
		sim_run(f.api.loop, 1);
		assert_int_equal(find(&bob, "/data/a", R_OK), 0);
		assert_int_equal(f.found.attr.length, size);
	}
	mount_bucket("2s");
	for (uint64_t size = 9; size < 12; size++) {
		fake_ufs_put(f.bucket, "a", size);
		sim_run(f.api.loop, 2001);
		assert_int_equal(find(&bob, "/data/a", R_OK), 0);
		assert_int_equal(f.found.attr.length, size);
	}
}

/* ---- Paths. ---- */

static void a_missing_path_yields_its_nearest_ancestor(void **)
{
	assert_int_equal(find_place(&ann, "/d/e/x/y"), -ENOENT);
	assert_string_equal(f.found.rest, "x/y");
	assert_true(S_ISDIR(f.found.parent.mode) && !f.found.attr.id);
	assert_int_equal(find_place(&bob, "/d/e/x/y"), -EACCES);
	assert_string_equal(f.req.base.denial.path, "/d/e");
	assert_int_equal(find_place(&ann, "/d/e/f/y"), -ENOTDIR);
	assert_true(S_ISREG(f.found.parent.mode));
	assert_int_equal(find(&ann, "/", R_OK), 0);
	assert_string_equal(f.found.rest, "");
	assert_int_equal(f.found.parent.id, f.found.attr.id);
}

static void invalid_paths_are_refused(void **)
{
	char path[5000] = "/";

	assert_int_equal(find(&boss, "", 0), -EINVAL);
	assert_int_equal(find(&boss, "d", 0), -EINVAL);
	assert_int_equal(find(&boss, "/d/../d", 0), -EINVAL);
	assert_int_equal(find(&boss, "/x/.", 0), -EINVAL);
	assert_int_equal(find(&boss, "/x/.acached-y/z", 0), -EINVAL);
	assert_int_equal(
		search(&boss,
		       (struct files_query){ "/.acached-y", .internal = true }),
		-ENOENT);
	memset(path + 1, 'n', 255);
	assert_int_equal(find(&boss, path, 0), -ENOENT);
	path[256] = 'n';
	assert_int_equal(find(&boss, path, 0), -ENAMETOOLONG);
	memset(path, '/', sizeof(path) - 1);
	assert_int_equal(find(&boss, path, 0), -ENAMETOOLONG);
}

static void links_are_followed_as_the_kernel_does(void **)
{
	make_link("deep", "./d//e/");
	make_link("d/e/self", ".");
	make_link("d/up", "../deep/../e/f");
	make_link("d/top", "..");
	make_link("d/dangling", "e/new");
	for (int warm = 0; warm < 2; warm++) {
		assert_int_equal(find(&bob, "/deep/self/self/f", R_OK), 0);
		assert_string_equal(f.found.path, "/d/e/f");
		assert_int_equal(find(&bob, "/d/top/d/up", R_OK), 0);
		assert_string_equal(f.found.path, "/d/e/f");
		assert_int_equal(find(&bob, "/deep/self", R_OK), 0);
		assert_string_equal(f.found.rest, "e");
		assert_int_equal(find(&bob, "/d/top", R_OK), 0);
		assert_string_equal(f.found.path, "/");
	}
	assert_int_equal(find_place(&ann, "/d/dangling"), -ENOENT);
	assert_string_equal(f.found.path, "/d/e/new");
	assert_int_equal(
		search(&bob, (struct files_query){ "/d/up", .link = true }), 0);
	assert_string_equal(f.found.attr.target.ptr, "../deep/../e/f");
	set_mode("d/e", 0700);
	assert_int_equal(find(&bob, "/d/up", R_OK), -EACCES);
}

static void links_cannot_bypass_path_restrictions(void **)
{
	make(".acached-x", S_IFREG | 0644);
	make_link("own", ".acached-x");
	make_link("absolute", "/d");
	make_link("d/out", "../../d");
	make_link("round", "round");
	assert_int_equal(find(&boss, "/own", 0), -EINVAL);
	assert_int_equal(find(&boss, "/absolute/e", 0), -ENOENT);
	assert_int_equal(find(&boss, "/d/out", 0), -ENOENT);
	assert_int_equal(find_place(&boss, "/absolute"), -EXDEV);
	assert_int_equal(find_place(&boss, "/d/out/x"), -EXDEV);
	assert_int_equal(find(&boss, "/round", 0), -ELOOP);
}

static void a_target_with_a_final_slash_must_be_a_directory(void **)
{
	make_link("slash", "d/e/f/");
	make_link("dot", "d/e/f/.");
	make_link("plain", "d/e/f");
	make_link("indirect", "plain/");
	assert_int_equal(find(&bob, "/slash", R_OK), -ENOTDIR);
	assert_true(S_ISREG(f.found.parent.mode));
	assert_int_equal(find(&bob, "/dot", R_OK), -ENOTDIR);
	assert_int_equal(find(&bob, "/indirect", R_OK), -ENOTDIR);
}

/* The target and the rest of the path together are longer than PATH_MAX. */
static void a_long_target_is_not_a_loop(void **)
{
	char target[4096], *end = target;

	while (end < target + 4090)
		end = stpcpy(end, "d/../");
	strcpy(end, "d//./");
	make_link("long", target);
	assert_int_equal(find(&bob, "/long/e/f", R_OK), 0);
	assert_string_equal(f.found.path, "/d/e/f");
}

/* ---- Permissions. ---- */

static void the_first_matching_class_decides(void **)
{
	const struct user eve = { "eve", 7, 7, .rights = USER_READ };

	set_mode("d/e/f", 0046);
	assert_int_equal(find(&ann, "/d/e/f", R_OK), -EACCES);
	assert_int_equal(find(&bob, "/d/e/f", R_OK), 0);
	assert_int_equal(find(&bob, "/d/e/f", W_OK), -EACCES);
	assert_int_equal(f.req.base.denial.access, W_OK);
	assert_int_equal(find(&eve, "/d/e/f", R_OK), 0);
	set_mode("d", 0754);
	assert_int_equal(find(&eve, "/d/e/missing", 0), -EACCES);
	assert_string_equal(f.req.base.denial.path, "/d");
	set_mode("d", 0);
	assert_int_equal(find(&boss, "/d/e/f", R_OK | W_OK), 0);
}

static void rights_hold_for_uid_0_too(void **)
{
	const struct user reader = { "r", .rights = USER_READ };
	const struct user writer = { "w", .rights = USER_WRITE };

	assert_int_equal(find(&reader, "/d/e/f", R_OK), 0);
	assert_int_equal(find_place(&reader, "/d/e/f"), -EACCES);
	assert_null(f.req.base.denial.path);
	assert_int_equal(find_place(&writer, "/d/e/f"), 0);
	assert_int_equal(find(&writer, "/d/e/f", 0), -EACCES);
	assert_int_equal(find(&writer, "/d/e/f", R_OK | W_OK), -EACCES);
}

/* Others may do everything, and the staff may read. */
static void set_acl(const char *path, unsigned tag, uint32_t id,
		    unsigned granted, unsigned mask)
{
	struct {
		struct posix_acl_xattr_header head;
		struct posix_acl_xattr_entry at[5];
	} acl = { { POSIX_ACL_XATTR_VERSION },
		  { { ACL_USER_OBJ, 7, UINT32_MAX },
		    { ACL_GROUP_OBJ, R_OK, UINT32_MAX },
		    { ACL_GROUP_OBJ, R_OK, UINT32_MAX },
		    { ACL_MASK, mask, UINT32_MAX },
		    { ACL_OTHER, 7, UINT32_MAX } } };

	acl.at[tag == ACL_USER ? 1 : 2] =
		(struct posix_acl_xattr_entry){ tag, granted, id };
	set_xattr(path, ACL_ACCESS_NAME, &acl, sizeof(acl));
}

static void on_checked(struct api_request *, int code)
{
	finish(code);
}

static void an_acl_grants_and_refuses(void **)
{
	set_acl("d/e/f", ACL_USER, BOB, W_OK, 7);
	assert_int_equal(find(&bob, "/d/e/f", W_OK), 0);
	assert_int_equal(find(&bob, "/d/e/f", R_OK), -EACCES);
	assert_false(f.asked);
	set_acl("d/e/f", ACL_USER, BOB, W_OK, R_OK);
	assert_int_equal(find(&bob, "/d/e/f", W_OK), -EACCES);

	/* A single group of Bob's has to grant all requested bits. */
	set_acl("d/e/f", ACL_GROUP, GUESTS, W_OK, 7);
	assert_int_equal(find(&bob, "/d/e/f", 0), 0);
	files_check(&f.req.base, &f.found.attr, "/d/e/f", R_OK | W_OK,
		    on_checked);
	await();
	assert_int_equal(f.code, -EACCES);
	assert_int_equal(find(&bob, "/d/e/f", R_OK), 0);
	assert_int_equal(find(&bob, "/d/e/f", W_OK), 0);

	set_acl("d", ACL_USER, BOB, R_OK, 7);
	assert_int_equal(find(&bob, "/d/e/f", 0), -EACCES);
}

/* ---- Listings. ---- */

static void a_listing_starts_after_any_name(void **)
{
	char after[400] = "";

	fake_ufs_put(f.bucket, "b", 1);
	fake_ufs_put(f.bucket, "d/x", 1);
	fake_ufs_put(f.bucket, "\xc3\xa4", 1);
	mount_bucket(NULL);
	assert_int_equal(find(&boss, "/data", R_OK), 0);
	assert_string_equal(list("c", 1), "d ");
	assert_true(f.more);
	assert_string_equal(list("d", 9), "\xc3\xa4 ");
	assert_false(f.more);
	assert_string_equal(list("", 9), "b d \xc3\xa4 ");
	assert_string_equal(list("b/c", 1), "d ");
	assert_string_equal(list(memset(after, 'b', 399), 1), "d ");
	assert_string_equal(list("\xff", 9), "");
	assert_int_equal(find(&boss, "/data", R_OK), 0);
	assert_int_equal(find(&boss, "/data/b", R_OK), 0);
	assert_false(f.asked);
}

static void a_listing_revalidates_once(void **)
{
	uint64_t lists;

	fake_ufs_put(f.bucket, "a", 1);
	fake_ufs_put(f.bucket, "b", 1);
	mount_bucket("0");
	assert_int_equal(find(&boss, "/data", R_OK), 0);
	assert_string_equal(list("", 1), "a ");
	lists = fake_ufs_numbers(f.bucket)->lists;
	sim_run(f.api.loop, 10);
	assert_string_equal(list("a", 1), "b ");
	assert_int_equal(fake_ufs_numbers(f.bucket)->lists, lists);
	fake_ufs_put(f.bucket, "c", 1);
	sim_run(f.api.loop, 10);
	assert_string_equal(list("b", 1), "c ");
}

static void make_aged(const char *path, uint32_t mode, int hours)
{
	make(path, mode);
	command(client_set_attr(&(struct client_set_attr){
		.at = AT(path),
		.given = GIVEN_TIME,
		.mtime_ns =
			(uint64_t)(time(NULL) - hours * 3600L) * TIME_NS_S }));
}

static int find_internal(const char *path)
{
	return search(&boss,
		      (struct files_query){ .path = path, .internal = true });
}

static void uploads_are_hidden_and_old_ones_removed(void **)
{
	make_aged("d/.acached-other", S_IFREG, 25);
	make_aged("d/.acached-upload-dir", S_IFDIR, 25);
	make_aged("d/.acached-upload-old", S_IFREG, 25);
	make_aged("d/.acached-upload-young", S_IFREG, 23);
	assert_int_equal(find(&boss, "/d", R_OK), 0);
	assert_string_equal(list("", 1), "e ");
	sim_run(f.api.loop, 100);
	assert_int_equal(find_internal("/d/.acached-upload-old"), -ENOENT);
	assert_int_equal(find_internal("/d/.acached-other"), 0);
	assert_int_equal(find_internal("/d/.acached-upload-dir"), 0);
	assert_int_equal(find_internal("/d/.acached-upload-young"), 0);
}

static void a_listing_ends_with_its_directory_or_client(void **)
{
	assert_int_equal(find(&boss, "/d/e", R_OK), 0);
	f.req.base.over = true;
	assert_string_equal(list("", 9), err_text(-ECANCELED));
	f.req.base.over = false;
	command(client_remove(AT("d/e"), REMOVE_ALL));
	assert_string_equal(list("", 9), err_text(-ENOENT));
}

TEST_MAIN(TEST_WITH(a_warm_path_costs_no_call),
	  TEST_WITH(loops_share_the_cache_and_its_leases),
	  TEST_WITH(a_reply_from_before_a_failover_is_not_cached),
	  TEST_WITH(acknowledged_changes_are_visible),
	  TEST_WITH(a_change_of_the_root_is_visible),
	  TEST_WITH(extended_attributes_are_kept_until_they_change),
	  TEST_WITH(the_sync_interval_is_honoured),
	  TEST_WITH(a_missing_path_yields_its_nearest_ancestor),
	  TEST_WITH(invalid_paths_are_refused),
	  TEST_WITH(links_are_followed_as_the_kernel_does),
	  TEST_WITH(links_cannot_bypass_path_restrictions),
	  TEST_WITH(a_target_with_a_final_slash_must_be_a_directory),
	  TEST_WITH(a_long_target_is_not_a_loop),
	  TEST_WITH(the_first_matching_class_decides),
	  TEST_WITH(rights_hold_for_uid_0_too),
	  TEST_WITH(an_acl_grants_and_refuses),
	  TEST_WITH(a_listing_starts_after_any_name),
	  TEST_WITH(a_listing_revalidates_once),
	  TEST_WITH(uploads_are_hidden_and_old_ones_removed),
	  TEST_WITH(a_listing_ends_with_its_directory_or_client))
