#include "ufs/s3/s3_config.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/mem.h"
#include "codec/text.h"
#include "runtime/config/textfile.h"
#include "ufs/http/http_op.h"
#include "ufs/s3/s3_profile.h"

#define DEFAULT_REGION "us-east-1"

enum {
	MAX_CA_FILE = 16 << 20,
	MIN_BUCKET = 3,
	MAX_BUCKET = 63,
	MIN_PART_MIB = 5,
	MAX_COPY_MIB = 5 << 10,
};

static int set_verify(struct s3_config *c, const struct ufs_options *o,
		      struct err *err)
{
	const char *v = ufs_option_text(o, "s3.verify", NULL);

	c->verify = S3_VERIFY_CRC32C;
	return v && !s3_verify_parse(v, &c->verify)
		       ? err_set(err, -EINVAL,
				 "s3.verify=%s: expected none, crc32c or md5",
				 v)
		       : 0;
}

static int read_bool(const struct ufs_options *o, const char *name, bool *out,
		     struct err *err)
{
	return ufs_option_bool(ufs_option_find(o, name), out, err);
}

/* How requests are made, wherever they go. */
static int set_requests(struct s3_config *c, const struct ufs_options *o,
			struct err *err)
{
	const char *provider = ufs_option_text(o, S3_OPTION_PROVIDER, NULL);
	unsigned version = c->dialect->list_v1 ? 1 : 2;

	if (ufs_option_number(ufs_option_find(o, "s3.list-version"), 2, "",
			      &version, err))
		return -EINVAL;
	c->list_v1 = version == 1;
	/* At the end of a list it is what happens here without keys, too. */
	c->anonymous = provider && strstr(provider, ".Anonymous") &&
		       !strchr(provider, ',');
	if (read_bool(o, S3_OPTION_LIST_V1, &c->list_v1, err) ||
	    read_bool(o, "s3.anonymous", &c->anonymous, err) ||
	    read_bool(o, "s3.requester-pays", &c->requester_pays, err) ||
	    http_config_read(&c->http, &c->attempts, o, "s3", err) ||
	    http_proxies_new(&c->http.proxies, o,
			     strcmp(c->scheme, "gs") == 0 ? "gs" : "s3", err))
		return -EINVAL;
	return set_verify(c, o, err);
}

/* boto3 still reads the files of its predecessor, and of the EC2 tools. */
static const char *find_unread_keys(void)
{
	static const char *const sources[] = { "AWS_CREDENTIAL_FILE",
					       "BOTO_CONFIG", "~/.boto",
					       "/etc/boto.cfg" };

	for (size_t i = 0; i < ARRAY_SIZE(sources); i++) {
		char *path = s3_profile_path(sources[i]);
		const bool found = strchr(path, '/')
					   ? access(path, R_OK) == 0
					   : s3_variable(path) != NULL;

		free(path);
		if (found)
			return sources[i];
	}
	return NULL;
}

/* The AWS settings about the headers of a request. */
static void set_headers(struct s3_config *c, const struct s3_profile *p)
{
	const char *validation = s3_setting("AWS_RESPONSE_CHECKSUM_VALIDATION",
					    p->checksum_validation);

	c->wants_no_checksums = s3_setting_is(validation, "when_required");
	c->signs_payload = s3_setting_is(p->signs_payload, "true");
	c->wants_other_signature =
		p->signature_version &&
		!s3_setting_is(p->signature_version, "s3v4") &&
		!s3_setting_is(p->signature_version, "v4");
	c->unread_keys = find_unread_keys();
}

static int set_acl(struct s3_config *c, const struct ufs_options *o,
		   struct err *err)
{
	static const struct {
		const char *name, *hadoop;
	} acls[] = {
		{ "private", "Private" },
		{ "public-read", "PublicRead" },
		{ "public-read-write", "PublicReadWrite" },
		{ "authenticated-read", "AuthenticatedRead" },
		{ "aws-exec-read", "AwsExecRead" },
		{ "bucket-owner-read", "BucketOwnerRead" },
		{ "bucket-owner-full-control", "BucketOwnerFullControl" },
	};
	const char *acl = ufs_option_text(o, "s3.acl", NULL);

	for (size_t i = 0; i < ARRAY_SIZE(acls); i++)
		if (s3_setting_is(acl, acls[i].name) ||
		    s3_setting_is(acl, acls[i].hadoop))
			c->acl = acls[i].name;
	if (acl && !c->acl)
		return err_set(err, -EINVAL,
			       "s3.acl=%s: expected a canned ACL, such as "
			       "private or bucket-owner-full-control",
			       acl);
	return 0;
}

static int set_encryption(struct s3_config *c, const struct ufs_options *o,
			  struct err *err)
{
	const char *how = ufs_option_text(o, "s3.encryption", NULL);
	const char *key = ufs_option_text(o, "s3.kms-key", NULL);
	const char *alluxio = ufs_option_text(o, S3_OPTION_ENCRYPT, NULL);

	if (!how && key)
		how = "aws:kms";
	else if (!how && alluxio && strcasecmp(alluxio, "true") == 0)
		how = "AES256";
	if (!how)
		return 0;
	if (strcmp(how, "aws:kms") == 0 || strcmp(how, "SSE-KMS") == 0)
		c->encryption = "aws:kms";
	else if (strcmp(how, "AES256") == 0 && !key)
		c->encryption = "AES256";
	else
		return err_set(err, -EINVAL, "s3.encryption=%s: expected %s",
			       how,
			       key ? "aws:kms, because s3.kms-key is set"
				   : "AES256 or aws:kms");
	if (key && strpbrk(key, " \r\n"))
		return err_set(
			err, -EINVAL,
			"s3.kms-key: expected a key ID, an alias or an ARN");
	c->kms_key = key ? mem_str(key) : NULL;
	return 0;
}

static int set_spill_part_size(struct s3_config *c, const struct ufs_options *o,
			       struct err *err)
{
	const bool equal = c->dialect->equal_parts ||
			   s3_dialect_of_host(c->host)->equal_parts;
	/* Two such parts fit into the memory of an upload. */
	unsigned mib = equal ? 32 : 0;

	if (ufs_option_number(ufs_option_find(o, "s3.spill-part-size"),
			      MAX_COPY_MIB, "M", &mib, err))
		return -EINVAL;
	if (mib && mib < MIN_PART_MIB)
		return err_set(err, -EINVAL,
			       "s3.spill-part-size=%u: must be at least 5M, "
			       "the minimum part size",
			       mib);
	c->spill_part_size = (uint64_t)mib << 20;
	return 0;
}

static int read_choice(const struct ufs_options *o, const char *key,
		       enum s3_choice *out, struct err *err)
{
	bool yes = false;
	const int rv = read_bool(o, key, &yes, err);

	if (ufs_option_find(o, key))
		*out = yes ? S3_YES : S3_NO;
	return rv;
}

static int set_writing(struct s3_config *c, const struct ufs_options *o,
		       struct err *err)
{
	const char *whose = ufs_option_text(o, "s3.metadata", NULL);
	unsigned mib = MAX_COPY_MIB;

	if (whose && strcmp(whose, "s3fs") == 0)
		c->metadata = S3_METADATA_S3FS;
	else if (whose && strcmp(whose, "rclone") == 0)
		c->metadata = S3_METADATA_RCLONE;
	else if (whose && strcmp(whose, "none") != 0)
		return err_set(err, -EINVAL,
			       "s3.metadata=%s: expected none, s3fs or rclone",
			       whose);
	if (read_bool(o, "s3.directory-markers", &c->directory_markers, err) ||
	    read_choice(o, "s3.parallel-copy", &c->parallel_copy, err) ||
	    set_spill_part_size(c, o, err) || set_acl(c, o, err) ||
	    ufs_option_number(ufs_option_find(o, "s3.copy-cutoff"),
			      MAX_COPY_MIB, "M", &mib, err))
		return -EINVAL;
	if (mib < MIN_PART_MIB)
		return err_set(err, -EINVAL,
			       "s3.copy-cutoff=%u: must be at least 5M, the "
			       "minimum part size",
			       mib);
	c->copy_cutoff =
		c->dialect->copies_whole ? UINT64_MAX : (uint64_t)mib << 20;
	c->default_copies = c->dialect == s3_dialect_default &&
			    !ufs_option_find(o, "s3.copy-cutoff");
	return set_encryption(c, o, err);
}

static int set_dialect(struct s3_config *c, const struct ufs_options *o,
		       struct err *err)
{
	const char *name = ufs_option_text(o, "s3.dialect", NULL);

	if (!name)
		name = c->scheme;
	c->dialect = s3_dialect_named(name);
	if (!c->dialect)
		return err_set(err, -EINVAL,
			       "s3.dialect=%s: expected " S3_DIALECT_NAMES,
			       name);
	if (c->dialect->variables.id)
		c->variables = &c->dialect->variables;
	return 0;
}

static bool is_bucket(const char *s, size_t len)
{
	size_t i;

	if (len < MIN_BUCKET || len > 4 * MAX_BUCKET)
		return false;
	for (i = 0; i < len; i++)
		if (!strchr("abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUV"
			    "WXYZ0123456789.-_",
			    s[i]))
			return false;
	return true;
}

static int set_bucket(struct s3_config *c, const char *root, struct err *err)
{
	size_t len = strcspn(root, "/");
	const char *rest = root + len + (root[len] == '/');
	size_t end = strlen(rest);

	if (strncmp(root, "arn:aws", strlen("arn:aws")) == 0)
		return err_set(err, -EINVAL,
			       "%s: ARNs are not supported; give the bucket's "
			       "name, or the alias of the access point",
			       root);
	if (!is_bucket(root, len))
		return err_set(err, -EINVAL,
			       "\"%.*s\" is not a valid bucket name", (int)len,
			       root);
	while (end && rest[end - 1] == '/')
		end--;
	c->bucket = mem_strn(root, len);
	c->prefix = end ? mem_printf("%.*s/", (int)end, rest) : mem_str("");
	return 0;
}

/* Tencent's buckets end with the number of their account, which Alluxio has in
 * an option. */
static int add_app_id(struct s3_config *c, const struct ufs_options *o,
		      struct err *err)
{
	const char *id = ufs_option_text(o, S3_OPTION_APP_ID, NULL);
	char *name = c->bucket, *dash = strrchr(name, '-');

	if (!id || (dash && strcmp(dash + 1, id) == 0))
		return 0;
	if (id[strspn(id, "0123456789")])
		return err_set(err, -EINVAL,
			       S3_OPTION_APP_ID "=%s: expected a number", id);
	c->bucket = mem_printf("%s-%s", name, id);
	free(name);
	return 0;
}

static bool is_host(const char *s, size_t len)
{
	return len && strspn(s, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRST"
				"UVWXYZ0123456789.-_:[]") >= len;
}

/* Amazon's host of a region, the caller's. */
static char *amazon_host(const struct s3_config *c, const char *region)
{
	return s3_endpoint_host(S3_STORAGE, c->wanted, region);
}

/* Whether what Amazon's tools are told of places is meant for another cloud
 * than this mount's. */
static bool has_own_hosts(const struct s3_config *c)
{
	return c->dialect->before_region || c->dialect->host;
}

/* The region that somebody has named, or NULL. */
static const char *find_region(const struct s3_config *c,
			       const struct ufs_options *o,
			       const struct s3_profile *p)
{
	const char *region;

	if (has_own_hosts(c) || c->dialect->region)
		return ufs_option_text(o, "s3.region", NULL);
	region = ufs_option_text(o, "s3.region", "AWS_REGION");
	if (!region)
		region = ufs_option_text(o, "s3.region", "AWS_DEFAULT_REGION");
	return region ? region : p->region;
}

static void set_region(struct s3_config *c, const char *named, const char *host)
{
	if (!named)
		named = c->dialect->region;
	c->region =
		named ? mem_str(named) : s3_dialect_region(c->dialect, host);
	if (!c->region)
		c->region = mem_str(DEFAULT_REGION);
}

/* The host where no endpoint is named, the caller's; or NULL with a sentence.
 */
static char *default_host(const struct s3_config *c, const char *region,
			  struct err *err)
{
	char *host;

	if (c->dialect == s3_dialect_default)
		return amazon_host(c, region ? region : DEFAULT_REGION);
	if (region && !s3_config_is_region(region))
		region = NULL;
	host = s3_dialect_host(c->dialect, region);
	if (!host)
		err_set(err, -EINVAL,
			"the bucket's endpoint is unknown: set an option such "
			"as %s",
			c->dialect->example);
	return host;
}

/* Whether the path is sent and signed as it is written. */
static bool is_plain_path(const char *path)
{
	return !path[strspn(path, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQ"
				  "RSTUVWXYZ0123456789.-_~/")] &&
	       !strstr(path, "//") && !strstr(path, "/.");
}

/* The same of "[https://]host[:port][/path]".  Sets the path. */
static char *endpoint_host(struct s3_config *c, const char *endpoint,
			   struct err *err)
{
	const char *at = endpoint;
	size_t len, host_len;

	if (strncasecmp(at, "http://", 7) == 0) {
		c->tls = false;
		at += 7;
	} else if (strncasecmp(at, "https://", 8) == 0) {
		c->tls = true;
		at += 8;
	}
	len = strlen(at);
	while (len && at[len - 1] == '/')
		len--;
	host_len = strcspn(at, "/");
	if (host_len < len)
		c->endpoint_path = mem_strn(at + host_len, len - host_len);
	if (is_host(at, host_len) &&
	    (!c->endpoint_path || is_plain_path(c->endpoint_path)))
		return mem_strn(at, host_len);
	err_set(err, -EINVAL,
		"s3.endpoint=%s: expected http://HOST[:PORT][/PATH] or "
		"https://HOST[:PORT][/PATH]",
		endpoint);
	return NULL;
}

/* Ports do not count. */
static bool is_endpoint_of(const char *endpoint, const char *host)
{
	const char *at = strstr(endpoint, "://");
	const size_t len = strcspn(host, ":");

	at = at ? at + strlen("://") : endpoint;
	return strcspn(at, ":/") == len && strncasecmp(at, host, len) == 0;
}

/* Returns the profile's addressing_style, unless an option or the dialect leads
 * away from the server that the AWS settings name. */
static const char *find_style(const struct s3_config *c,
			      const struct s3_profile *p, const char *host)
{
	const char *endpoint = s3_endpoint_configured(
		S3_STORAGE, &(struct ufs_options){ 0 }, p);
	const bool is_named = endpoint ? is_endpoint_of(endpoint, host)
				       : s3_endpoint_is_in_aws(host);

	return is_named && !has_own_hosts(c) ? p->addressing_style : NULL;
}

/* Whether the bucket goes into the path: where its own name in the domain
 * system is not sure to exist, or not to fit a certificate. */
static bool default_path_style(const struct s3_config *c, const char *host,
			       const char *style)
{
	const bool is_address =
		host[0] == '[' || !host[strspn(host, "0123456789.:")];

	if (is_address || strlen(c->bucket) > MAX_BUCKET ||
	    s3_setting_is(style, "path"))
		return true;
	if (s3_setting_is(style, "virtual"))
		return strpbrk(c->bucket, "ABCDEFGHIJKLMNOPQRSTUVWXYZ_") ||
		       (c->tls && strchr(c->bucket, '.'));
	return (!c->dialect->bucket_in_host && !s3_endpoint_is_in_aws(host)) ||
	       strchr(c->bucket, '.');
}

static void drop_default_port(const struct s3_config *c, char *host)
{
	const char *port = c->tls ? ":443" : ":80";
	size_t len = strlen(host), n = strlen(port);

	if (len > n && strcmp(host + len - n, port) == 0)
		host[len - n] = '\0';
}

/* What follows from the host of the endpoint. */
static void set_host(struct s3_config *c, const char *host)
{
	struct text base = { 0 };

	free(c->host);
	free(c->origin);
	free(c->base);
	c->host = c->path_style || c->custom_domain
			  ? mem_str(host)
			  : mem_printf("%s.%s", c->bucket, host);
	c->origin = mem_printf("http%s://%s", c->tls ? "s" : "", c->host);
	text_addf(&base, "%s/", c->endpoint_path ? c->endpoint_path : "");
	if (c->path_style && !c->custom_domain) {
		text_encode(&base, c->bucket, strlen(c->bucket), false);
		text_add(&base, "/");
	}
	c->base = base.at;
}

/* Hadoop's schemes take the dialect from the host.  s3:// does not: journals
 * have such mounts, which work by Amazon's defaults and may not by others. */
static void recognise_vendor(struct s3_config *c, const struct ufs_options *o,
			     const char *host)
{
	if (c->dialect == s3_dialect_default && strcmp(c->scheme, "s3") != 0 &&
	    !ufs_option_text(o, "s3.dialect", NULL))
		c->dialect = s3_dialect_of_host(host);
}

static int set_place(struct s3_config *c, const struct ufs_options *o,
		     const struct s3_profile *p, struct err *err)
{
	const char *region = find_region(c, o, p);
	const char *endpoint =
		has_own_hosts(c) ? ufs_option_text(o, "s3.endpoint", NULL)
				 : s3_endpoint_configured(S3_STORAGE, o, p);
	char *host, *amazon;
	int rv;

	c->tls = true;
	if (read_bool(o, "s3.tls", &c->tls, err) ||
	    read_bool(o, "s3.custom-domain", &c->custom_domain, err))
		return -EINVAL;
	if (c->custom_domain && !endpoint)
		return err_set(err, -EINVAL,
			       "s3.custom-domain requires s3.endpoint: set it "
			       "to the domain");
	host = endpoint ? endpoint_host(c, endpoint, err)
			: default_host(c, region, err);
	if (!host)
		return -EINVAL;
	drop_default_port(c, host);
	recognise_vendor(c, o, host);
	set_region(c, region, host);
	amazon = amazon_host(c, c->region);
	c->amazon = strcasecmp(host, amazon) == 0;
	free(amazon);
	c->path_style = default_path_style(c, host, find_style(c, p, host));
	rv = read_bool(o, "s3.path-style", &c->path_style, err);
	c->virtual_by_profile = !c->path_style &&
				default_path_style(c, host, NULL) &&
				!ufs_option_find(o, "s3.path-style");
	set_host(c, host);
	free(host);
	return rv;
}

void s3_config_use_path_style(struct s3_config *c)
{
	char *host;

	if (c->path_style || c->custom_domain)
		return;
	host = mem_str(c->host + strlen(c->bucket) + 1);
	c->path_style = true;
	set_host(c, host);
	free(host);
}

bool s3_config_is_amazon(const struct s3_config *c)
{
	return s3_endpoint_is_amazon(c->host);
}

bool s3_config_is_region(const char *region)
{
	size_t len = strlen(region);

	return len &&
	       strspn(region, "abcdefghijklmnopqrstuvwxyz0123456789-") >= len;
}

void s3_config_move(struct s3_config *c, const char *region)
{
	char *host;

	free(c->region);
	c->region = mem_str(region);
	if (!c->amazon)
		return;
	host = amazon_host(c, region);
	set_host(c, host);
	free(host);
}

/* OpenSSL passes over what it does not take for PEM, without a word. */
static int check_ca(const char *path, struct err *err)
{
	struct textfile f;
	struct stat st;
	int rv = textfile_open(&f, path, MAX_CA_FILE, err);

	if (rv)
		return rv;
	if (!strstr(f.text, "-----BEGIN "))
		rv = err_set(err, -EINVAL,
			     "%s: the file contains no PEM certificate", path);
	else if (stat(path, &st) == 0 && S_ISREG(st.st_mode) &&
		 (size_t)st.st_size != f.len)
		rv = err_set(
			err, -EINVAL,
			"%s: the file has a byte-order mark or is in UTF-16; "
			"save it as UTF-8 without a byte-order mark",
			path);
	textfile_close(&f);
	return rv;
}

/* Each role opens it, wherever it runs. */
static int set_ca_file(struct s3_config *c, const struct ufs_options *o,
		       const struct s3_profile *p, struct err *err)
{
	const char *file = ufs_option_text(o, "s3.ca-file", "AWS_CA_BUNDLE");
	const bool is_option = ufs_option_find(o, "s3.ca-file") != NULL;
	const char *name = !file       ? "ca_bundle"
			   : is_option ? "s3.ca-file"
				       : "AWS_CA_BUNDLE";
	char *path;
	int rv = 0;

	if (!file)
		file = p->ca_file;
	if (!file)
		return 0;
	path = s3_profile_path(file);
	if (is_option && path[0] != '/')
		rv = err_set(err, -EINVAL,
			     "s3.ca-file=%s: expected an absolute path", file);
	else if ((rv = check_ca(path, err)))
		err_wrap(err, rv, "%s", name);
	if (rv) {
		free(path);
		return c->tls ? rv : 0; /* who gives out keys may want it */
	}
	c->ca_file = path;
	return 0;
}

/* What its profile says, if only of the place. */
static int load_profile(struct s3_profile *p, const struct ufs_options *o,
			struct err *err)
{
	struct s3_profile_place at;
	int rv;

	s3_profile_find(&at, o);
	rv = s3_profile_load(p, &at, err);
	s3_profile_place_close(&at);
	return rv;
}

static int set_bucket_and_place(struct s3_config *c, const char *root,
				const struct ufs_options *o,
				const struct s3_profile *p, struct err *err)
{
	int rv = set_bucket(c, root, err);

	c->wanted = s3_endpoint_wanted(p);
	if (p->s3_dualstack)
		c->wanted.dualstack = s3_setting_is(p->s3_dualstack, "true");
	if (!rv)
		rv = add_app_id(c, o, err);
	if (!rv)
		rv = set_dialect(c, o, err);
	return rv ? rv : set_place(c, o, p, err);
}

int s3_config_load_place(struct s3_config *c, const char *scheme,
			 const char *root, const struct ufs_options *o,
			 struct err *err)
{
	struct s3_profile p;
	int rv;

	*c = (struct s3_config){ .scheme = scheme };
	rv = load_profile(&p, o, err);
	if (rv)
		return rv;
	free(p.addressing_style);
	free(p.s3_dualstack);
	p.addressing_style = p.s3_dualstack = NULL;
	rv = set_bucket_and_place(c, root, o, &p, err);
	s3_profile_close(&p);
	if (rv)
		s3_config_close(c);
	return rv;
}

int s3_config_load(struct s3_config *c, const char *scheme, const char *root,
		   const struct ufs_options *o, struct err *err)
{
	struct s3_profile p;
	int rv;

	*c = (struct s3_config){ .scheme = scheme };
	rv = load_profile(&p, o, err);
	if (rv)
		return rv;
	rv = ufs_options_check(o, err);
	if (!rv)
		rv = set_bucket_and_place(c, root, o, &p, err);
	if (!rv)
		rv = set_ca_file(c, o, &p, err);
	if (!rv)
		rv = set_requests(c, o, err);
	if (!rv)
		rv = read_choice(o, "s3.trust-etags", &c->trust_etags, err);
	if (!rv)
		rv = set_writing(c, o, err);
	if (!rv)
		set_headers(c, &p);
	s3_profile_close(&p);
	if (rv)
		s3_config_close(c);
	return rv;
}

void s3_config_close(struct s3_config *c)
{
	free(c->bucket);
	free(c->prefix);
	free(c->host);
	free(c->endpoint_path);
	free(c->base);
	free(c->origin);
	free(c->region);
	free(c->ca_file);
	http_proxies_unref(c->http.proxies);
	free(c->kms_key);
	*c = (struct s3_config){ 0 };
}
