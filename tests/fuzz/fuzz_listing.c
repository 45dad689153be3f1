/*
 * Fuzzes the parsers of what storages send: listings, index pages, attributes,
 * errors and events.  fuzz_s3_xml.c covers S3's listings.  Every name that
 * comes out must be usable as a file name.
 *
 * The first byte selects the parser, and the rest is the document.
 */

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "codec/url.h"
#include "fuzz/fuzz.h"
#include "fuzz/scratch.h"
#include "master/events/s3_event.h"
#include "runtime/report/log.h"
#include "ufs/azure/azure_listing.h"
#include "ufs/gcs/gcs_json.h"
#include "ufs/gcs/gcs_xml.h"
#include "ufs/hdfs/hdfs_response.h"
#include "ufs/hub/hub_parse.h"
#include "ufs/web/web_names.h"

#define DIRECTORY_URL "http://host/d/"

static void check_name(const char *name)
{
	assert(name[0] && !strchr(name, '/'));
	assert(strcmp(name, ".") != 0 && strcmp(name, "..") != 0);
}

static void check_page(const struct keys_listing *l)
{
	struct keys_page page = { .module = "s3", .bucket = "b", .prefix = "" };
	struct ufs_req req = { .path = "" };
	struct err err;

	if (!keys_page_take(&page, l, &req, &err))
		for (size_t i = 0; i < req.n_entries; i++) {
			check_name(req.entries[i].name);
			assert(req.entries[i].stat.size <= INT64_MAX);
		}
	keys_page_close(&page);
	ufs_req_close(&req);
}

static void try_azure(const char *text, size_t len)
{
	struct keys_listing l = { 0 };
	struct err err;

	if (!azure_listing_read(&l, text, len, &err))
		check_page(&l);
	keys_listing_close(&l);
}

static void try_gcs(const char *text)
{
	const struct gcs_request_info asked = { .key = "a" };
	struct text ids = { 0 };
	struct keys_listing l = { 0 };
	struct ufs_stat st = { 0 };
	struct err err;

	if (gcs_json_page(text, &l))
		check_page(&l);
	keys_listing_close(&l);
	if (gcs_json_object(text, "a", &st))
		assert(st.size <= INT64_MAX);
	gcs_json_error(403, text, &asked, &err);
	gcs_json_error(404, text, &asked, &err);
	gcs_xml_uploads(text, "a", &ids);
	assert(!ids.len || (ids.at[0] != '\n' && !strstr(ids.at, "\n\n")));
	text_close(&ids);
}

static void try_hdfs(const char *text)
{
	json_t *answer = json_loads(text, 0, NULL);
	const char *checksum = hdfs_checksum_of(answer);
	bool more;
	const json_t *page = hdfs_page_of(answer, &more);
	struct hdfs_version version;
	struct ufs_stat st;
	struct err err;

	for (size_t i = 0; i < json_array_size(page); i++) {
		assert(hdfs_name_of(json_array_get(page, i))[0]);
		assert(hdfs_status_parse(json_array_get(page, i), &st));
		assert(st.size <= INT64_MAX);
		if (checksum)
			hdfs_version_add_checksum(&st.version, checksum);
		if (hdfs_version_parse(&st.version, &version))
			assert(version.length == st.size);
	}
	json_decref(answer);
	hdfs_error_parse(403, text, &err);
	hdfs_error_of_write(text, &err);
}

static void try_web(char kind, const char *text, size_t len)
{
	struct web_names names = { 0 };
	struct ufs_stat st;
	struct err err;
	int rv;

	if (kind == 'i')
		rv = web_index_read(&names, text, DIRECTORY_URL, "Index of",
				    &err);
	else if (kind == 'd')
		rv = web_dav_read(&names, text, DIRECTORY_URL, &err);
	else
		rv = web_urls_read(&names, text, len, DIRECTORY_URL, &err);
	for (size_t i = 0; !rv && i < names.n; i++) {
		const struct web_name *n = &names.at[i];

		assert(web_names_find(&names, n->name));
		if (n->kind == WEB_FILE)
			web_attrs_stat(&n->attrs, WEB_BY_ETAG, n->url, &st);
	}
	web_names_close(&names);
}

static void try_hub(const char *text)
{
	struct text page = { 0 }, next = { 0 };
	struct hub_revision revision;
	struct hub_entry e;
	struct hub_uri uri;

	if (!hub_uri_parse(&uri, text, NULL))
		assert(!strpbrk(uri.repo, "?#%@") &&
		       !strstr(uri.folder, "/../"));
	hub_uri_close(&uri);
	if (hub_revision_parse(&revision, text))
		assert(hub_is_commit(revision.commit));
	if (hub_page_parse(&page, text, "d", false))
		for (size_t at = 0; hub_page_next(&page, &at, &e);)
			assert(e.name[0] && !strchr(e.name, '/') &&
			       e.size >= -1);
	text_clear(&page);
	if (hub_page_parse(&page, text, "", true))
		for (size_t at = 0; hub_page_next(&page, &at, &e);)
			assert(e.name[0] != '/' &&
			       (!e.oid[0] || hub_is_commit(e.oid)));
	hub_link_parse(&next, text, DIRECTORY_URL);
	assert(!next.len || url_same_origin(next.at, DIRECTORY_URL));
	assert(hub_rate_limit_parse(text) >= -1);
	text_close(&page);
	text_close(&next);
}

static void try_event(const char *text, size_t len)
{
	struct s3_event e = { 0 };
	struct err err;

	if (!s3_event_parse(&e, text, len, &err))
		assert(e.n <= EVENT_KEYS && (!e.n || e.bucket));
	s3_event_close(&e);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	char *text;

	if (!size)
		return 0;
	log_set_level(LOG_LEVEL_NONE);
	text = memcpy(mem_alloc(size), data + 1, size - 1);
	if (data[0] == 'a')
		try_azure(text, size - 1);
	else if (data[0] == 'g')
		try_gcs(text);
	else if (data[0] == 'h')
		try_hdfs(text);
	else if (data[0] == 'f')
		try_hub(text);
	else if (data[0] == 'e')
		try_event(text, size - 1);
	else
		try_web((char)data[0], text, size - 1);
	free(text);
	return 0;
}

void fuzz_seeds(fuzz_seed_fn give)
{
	GIVE_TEXT(give, "azure",
		  "a<EnumerationResults><Blobs><Blob><Name Encoded=\"true\">"
		  "a%20b</Name><Properties><Last-Modified>Mon, 12 Oct 2009 "
		  "17:50:30 GMT</Last-Modified><Etag>0x8D</Etag>"
		  "<Content-Length>7</Content-Length><ResourceType>file"
		  "</ResourceType></Properties><Metadata><hdi_isfolder>true"
		  "</hdi_isfolder></Metadata></Blob><BlobPrefix><Name>d/</Name>"
		  "</BlobPrefix></Blobs><NextMarker>m</NextMarker>"
		  "</EnumerationResults>");
	GIVE_TEXT(give, "gcs-uploads",
		  "g<ListMultipartUploadsResult><Upload><Key>a</Key><UploadId>u"
		  "</UploadId></Upload></ListMultipartUploadsResult>");
	GIVE_TEXT(give, "gcs-error", "g<Error><Message>m</Message></Error>");
	GIVE_TEXT(give, "gcs-page",
		  "g{\"kind\":\"storage#objects\",\"nextPageToken\":\"t\","
		  "\"prefixes\":[\"d/\"],\"items\":[{\"name\":\"a\\u0001\","
		  "\"size\":\"7\",\"generation\":\"12\","
		  "\"updated\":\"2009-10-12T17:50:30.000Z\"}]}");
	GIVE_TEXT(
		give, "gcs-object",
		"g{\"name\":\"a\",\"size\":\"7\",\"generation\":\"12\","
		"\"updated\":\"2009-10-12T17:50:30Z\",\"error\":{\"message\":"
		"\"No such object\",\"errors\":[{\"reason\":\"notFound\"}]}}");
	GIVE_TEXT(
		give, "hdfs-page",
		"h{\"DirectoryListing\":{\"partialListing\":{\"FileStatuses\":"
		"{\"FileStatus\":[{\"pathSuffix\":\"a\",\"type\":\"FILE\","
		"\"length\":7,\"modificationTime\":1255369830000,"
		"\"fileId\":16390,\"permission\":\"644\",\"symlink\":\"b\"}]}},"
		"\"remainingEntries\":1},"
		"\"FileChecksum\":{\"bytes\":\"00ff\"}}");
	GIVE_TEXT(give, "hdfs-error",
		  "h{\"RemoteException\":{\"exception\":\"StandbyException\","
		  "\"message\":\"Permission denied\\n\\tat org\"}}");
	GIVE_TEXT(give, "hub-uri", "fdatasets/o/n@refs/pr/1%2Fa/b/c/");
	GIVE_TEXT(give, "hub-revision",
		  "f{\"sha\":\"0123456789abcdef0123456789abcdef01234567\","
		  "\"gated\":\"auto\","
		  "\"lastModified\":\"2009-10-12T17:50:30Z\"}");
	GIVE_TEXT(give, "hub-page",
		  "f[{\"type\":\"file\",\"size\":7,\"path\":\"d/a\"},"
		  "{\"type\":\"directory\",\"path\":\"d/e\"}]");
	GIVE_TEXT(give, "hub-link",
		  "f<a>; rel=prev, <http://host/d?c=1>; rel=\"next\"");
	GIVE_TEXT(give, "hub-limit", "f\"api\";r=1;t=9, \"b\"; r=0; t=55");
	GIVE_TEXT(give, "index-html",
		  "i<html><title>Index of /d/</title><!-- x --><a href=\"../\">"
		  "</a><A HREF='a%20b&amp;&#x63;'>a</A><a href=/d/e/>e</a>"
		  "<a href=\"http://host/d/f?x#y\">f</a></html>");
	GIVE_TEXT(give, "index-json",
		  "i[{\"name\":\"a\",\"type\":\"file\",\"size\":7,\"mtime\":"
		  "\"Mon, 12 Oct 2009 17:50:30 GMT\"},"
		  "{\"name\":\"d\",\"type\":\"directory\"}]");
	GIVE_TEXT(give, "webdav",
		  "d<D:multistatus xmlns:D=\"DAV:\"><D:response><D:href>/d/"
		  "</D:href><D:propstat><D:prop><D:resourcetype><D:collection/>"
		  "</D:resourcetype></D:prop><D:status>HTTP/1.1 200 OK"
		  "</D:status></D:propstat></D:response><D:response><D:href>"
		  "/d/a%20b</D:href><D:propstat><D:prop><D:getcontentlength>7"
		  "</D:getcontentlength><D:getetag>W/\"e\"</D:getetag>"
		  "<D:getlastmodified>Mon, 12 Oct 2009 17:50:30 GMT"
		  "</D:getlastmodified></D:prop><D:status>HTTP/1.1 200 OK"
		  "</D:status></D:propstat></D:response></D:multistatus>");
	GIVE_TEXT(give, "urls",
		  "u# comment\nhttp://host/d/a%20b?x=1\r\nhttps://h/b c/d\n"
		  "\"e\" 'f' # g\nh i.j #k\n");
	GIVE_TEXT(
		give, "event",
		"e{\"Records\":[{\"eventName\":\"ObjectRemoved:Delete\",\"s3\":"
		"{\"bucket\":{\"name\":\"b\"},\"object\":{\"key\":\"a+%2F\"}}}]"
		"}");
}
