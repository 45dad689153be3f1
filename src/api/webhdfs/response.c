/*
 * Sends WebHDFS responses: JSON, redirects and exceptions.
 *
 * The Hadoop client throws the Java exception that the response names, and
 * retries only after a RetriableException.  That exception is therefore
 * reserved for requests that changed nothing and could not reach part of the
 * cluster.
 */
#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>

#include "api/request/users.h"
#include "api/webhdfs/auth.h"
#include "api/webhdfs/operations.h"
#include "base/utf8.h"

/* ---- success ---- */

/* The client jars of Hadoop 3.5 lack the class that parses a Content-Type, and
 * fail on any.  All Hadoop clients accept JSON without one.  They do not name
 * themselves, so this applies to any user of Java's HTTP client that does not
 * ask for JSON. */
const char *webhdfs_json_type(struct api_request *req)
{
	const char *agent = api_request_header(req, "User-Agent");
	const char *accept = api_request_header(req, "Accept");

	if (agent && strstr(agent, "Java/") &&
	    !(accept && strstr(accept, "json")))
		return NULL;
	return "application/json";
}

static void respond_json(struct api_request *req, unsigned status,
			 json_t *value)
{
	char *body = json_dumps(value, JSON_COMPACT | JSON_ENCODE_ANY);

	json_decref(value);
	if (body)
		api_respond(req, status, webhdfs_json_type(req), body,
			    strlen(body));
	else
		api_respond(req, 500, NULL, NULL, 0);
}

void webhdfs_json(struct api_request *req, const char *key, json_t *value)
{
	respond_json(req, 200, key ? json_pack("{so}", key, value) : value);
}

void webhdfs_boolean(struct api_request *req, bool value)
{
	webhdfs_json(req, "boolean", json_boolean(value));
}

void webhdfs_done(struct api_request *req, int code)
{
	if (code)
		webhdfs_fail(req, code);
	else
		api_respond(req, 200, WEBHDFS_BYTES, NULL, 0);
}

json_t *webhdfs_string(const char *text)
{
	char *valid = utf8_for_json(text, strlen(text));
	json_t *string = json_string(valid);

	free(valid);
	return string;
}

/* ---- redirects ---- */

const char *webhdfs_host(const struct api_request *req)
{
	const char *host = api_request_header(req, "Host");

	if (!host || !host[0] || strpbrk(host, "/\\?#@ \t\""))
		return webhdfs_of(req)->gateway->address;
	return host;
}

/* Percent-encodes `s`, including the C of any "CREATE".  fsspec builds its
 * append URL by replacing every "CREATE" in the redirect URL, so that word must
 * not appear literally in a name. */
static void add_encoded(struct text *url, const char *s, bool path)
{
	const char *word;

	while ((word = strstr(s, "CREATE"))) {
		text_encode(url, s, (size_t)(word - s), path);
		text_add(url, "%43");
		s = word + 1;
	}
	text_encode(url, s, strlen(s), path);
}

static bool is_forwarded(const char *name)
{
	static const char *const dropped[] = { "op",           "data",
					       "noredirect",   "user.name",
					       "doas",         "delegation",
					       WEBHDFS_VERSION };

	for (size_t i = 0; i < ARRAY_SIZE(dropped); i++)
		if (strcasecmp(name, dropped[i]) == 0)
			return false;
	return true;
}

void webhdfs_redirect(struct api_request *req, const char *address)
{
	struct text url = { 0 };
	bool as_json = false;

	if (!webhdfs_flag(req, "noredirect", &as_json))
		return;
	text_addf(&url, "%s://%s", req->head.https ? "https" : "http",
		  address ? address : webhdfs_host(req));
	add_encoded(&url, req->head.path, true);
	text_addf(&url, "?op=%s&data=true", req->operation);
	for (const struct http_pair *p = req->head.arguments; p->name; p++) {
		if (!is_forwarded(p->name))
			continue;
		text_add(&url, "&");
		add_encoded(&url, p->name, false);
		text_add(&url, "=");
		add_encoded(&url, p->value, false);
	}
	if (webhdfs_of(req)->version)
		text_addf(&url, "&" WEBHDFS_VERSION "=%" PRIx64,
			  webhdfs_of(req)->version);
	text_addf(&url, "&%s",
		  webhdfs_redirect_token(webhdfs_of(req)->gateway->auth, req));
	if (as_json) {
		webhdfs_json(req, "Location", webhdfs_string(url.at));
	} else {
		api_response_header(req, "Location", "%s", url.at);
		api_respond(req, 307, WEBHDFS_BYTES, NULL, 0);
	}
	text_close(&url);
}

bool webhdfs_is_second_step(const struct api_request *req)
{
	const char *data = webhdfs_text(req, "data");

	return data && strcasecmp(data, "true") == 0;
}

/* ---- exceptions ---- */

void webhdfs_throw(struct api_request *req, enum webhdfs_exception exception,
		   const char *fmt, ...)
{
#define ROW(name, status, class) { status, class },
	static const struct {
		unsigned status;
		const char *class;
	} rows[] = { WEBHDFS_EXCEPTIONS(ROW) };
#undef ROW
	const char *class = rows[exception].class;
	const char *inner = strchr(class, '$');
	char *message;
	va_list args;

	va_start(args, fmt);
	if (vasprintf(&message, fmt, args) < 0)
		message = mem_str(err_text(-ENOMEM));
	va_end(args);
	err_set(&req->err, req->err.code ? req->err.code : -EINVAL, "%s",
		message);
	respond_json(req, rows[exception].status,
		     json_pack("{s{ssssso}}", "RemoteException", "exception",
			       (inner ? inner : strrchr(class, '.')) + 1,
			       "javaClassName", class, "message",
			       webhdfs_string(message)));
	free(message);
}

static void throw_denial(struct api_request *req)
{
	static const char *const actions[] = {
		"NONE", "EXECUTE",      "WRITE",      "WRITE_EXECUTE",
		"READ", "READ_EXECUTE", "READ_WRITE", "ALL",
	};
	const struct denial *d = &req->denial;
	/* Modifying a directory needs both, but Hadoop reports only WRITE. */
	const unsigned access = d->access == (W_OK | X_OK) ? W_OK : d->access;
	char bits[] = "drwxrwxrwx";

	if (!d->access) {
		webhdfs_throw(req, THROW_ACCESS,
			      "Permission denied. user=%s is not the owner of "
			      "inode=%s",
			      req->user->name, d->path);
		return;
	}
	for (unsigned i = 0; i < 9; i++)
		if (!(d->mode & (0400U >> i)))
			bits[1 + i] = '-';
	if (!S_ISDIR(d->mode))
		bits[0] = '-';
	if (d->mode & S_ISVTX)
		bits[9] = d->mode & S_IXOTH ? 't' : 'T';
	webhdfs_throw(req, THROW_ACCESS,
		      "Permission denied: user=%s, access=%s, "
		      "inode=\"%s\":%s:%s:%s",
		      req->user->name, actions[access & 7], d->path,
		      users_owner_name(req->api->users, d->uid),
		      users_group_name(req->api->users, d->gid), bits);
}

static enum webhdfs_exception exception_of(const struct api_request *req,
					   int code)
{
	if (code == ERR_THROTTLED)
		return THROW_THROTTLED;
	switch (err_errno(code)) {
	case EACCES:
	case EPERM:
	case EROFS:
		return THROW_ACCESS;
	case ENOKEY:
	case EKEYREJECTED:
		return THROW_UNAUTHORIZED;
	case EKEYEXPIRED:
		return THROW_INVALID_TOKEN;
	case EEXIST:
		return THROW_EXISTS;
	case ENOTDIR:
		return THROW_NOT_DIRECTORY;
	case EDQUOT:
		return THROW_QUOTA;
	case EINVAL:
	case ENAMETOOLONG:
		return THROW_ILLEGAL_ARGUMENT;
	case EOPNOTSUPP:
		return THROW_UNSUPPORTED;
	case ETIMEDOUT:
	case EAGAIN:
		return req->changes ? THROW_IO : THROW_RETRIABLE;
	default:
		return THROW_IO;
	}
}

/* Hadoop's "not found" message differs by operation. */
static void throw_missing(struct api_request *req)
{
	static const struct {
		const char *operations, *before, *after;
	} messages[] = {
		{ " OPEN APPEND GETFILECHECKSUM ", "File ", " not found." },
		{ " LISTSTATUS LISTSTATUS_BATCH ", "File ",
		  " does not exist." },
		{ " CHECKACCESS GETECPOLICY ", "Path not found: ", "" },
		{ " GETACLSTATUS GETXATTRS LISTXATTRS REMOVEXATTR ",
		  "cannot find ", "" },
		{ " GETQUOTAUSAGE ", "File/Directory does not exist: ", "" },
		{ " SETTIMES ", "File/Directory ", " does not exist." },
		{ " SETPERMISSION SETOWNER SETXATTR SETACL "
		  "REMOVEACL "
		  "MODIFYACLENTRIES REMOVEACLENTRIES REMOVEDEFAULTACL ",
		  "Directory/File does not exist ", "" },
		{ NULL, "File does not exist: ", "" },
	};
	const char *word = api_request_printf(req, " %s ", req->operation);
	size_t i = 0;

	while (messages[i].operations && !strstr(messages[i].operations, word))
		i++;
	webhdfs_throw(req, THROW_NOT_FOUND, "%s%s%s", messages[i].before,
		      req->path ? req->path : "", messages[i].after);
}

void webhdfs_not_directory(struct api_request *req,
			   enum webhdfs_exception exception,
			   const struct files_found *f)
{
	/* No name follows the file if a link's target ends in a slash. */
	const size_t below = f->rest[0] ? strlen(f->rest) + 1 : 0;

	webhdfs_throw(req, exception, "%.*s (is not a directory)",
		      (int)(strlen(f->path) - below), f->path);
}

void webhdfs_fail(struct api_request *req, int code)
{
	if ((code == -EACCES || code == -EPERM) && req->denial.path &&
	    req->user)
		throw_denial(req);
	else if (code == -ENOENT)
		throw_missing(req);
	else if (code == -ENOTEMPTY)
		webhdfs_throw(req, THROW_NOT_EMPTY,
			      "`%s is non empty': Directory is not empty",
			      req->path);
	else
		webhdfs_throw(req, exception_of(req, code), "%s",
			      req->err.msg[0] ? req->err.msg : err_text(code));
}

bool webhdfs_is_found(struct api_request *req, int code)
{
	if (code)
		webhdfs_fail(req, code == -ENOTDIR ? -ENOENT : code);
	return !code;
}

bool webhdfs_is_file(struct api_request *req, int code,
		     const struct files_found *found)
{
	if (!webhdfs_is_found(req, code))
		return false;
	if (!S_ISREG(found->attr.mode))
		webhdfs_throw(req, THROW_NOT_FOUND, "Path is not a file: %s",
			      req->path);
	return S_ISREG(found->attr.mode);
}
