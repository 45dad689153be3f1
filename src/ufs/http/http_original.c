/*
 * Implements http_original.h.
 */
#include "ufs/http/http_original.h"

#include <errno.h>
#include <fnmatch.h>
#include <stdatomic.h>

#define LOG_MODULE "ufs"
#include "runtime/report/log.h"

bool http_original_drops(const struct ufs_write *w, const char *name)
{
	static const char *const outdated[] = {
		"*@(md5|checksum|chksum|xxh|blake[23]|crc[36])*",
		"*sha?([-_])@(1|224|256|3|512)*",
		("?(@(content|data|file|object)?([-_]))@(crc|digest|etag|hash|"
		 "sha)"),
		"?(*[-_])@([abcm]time|modtime)?([-_]*)",
		"?(*last?([-_]))modified?([-_]@(at|date|millis|time))",
		"@(s3cmd|mc)-attrs", /* They contain both. */
	};

	if (!w->edits)
		return false;
	for (size_t i = 0; i < ARRAY_SIZE(outdated); i++)
		if (fnmatch(outdated[i], name, FNM_EXTMATCH | FNM_CASEFOLD) ==
		    0)
			return true;
	return false;
}

bool http_original_seen(struct http_write *x, int code)
{
	/* A log file may be uploaded every few seconds. */
	static _Atomic uint64_t quiet_until_ms;
	const uint64_t now_ms = loop_now_ms(x->ufs->env.loop);

	if (code && (!x->w->edits || (code != -ENOENT && code != -EACCES))) {
		http_write_end(x, code);
		return false;
	}
	if (code == -EACCES && now_ms >= quiet_until_ms) {
		quiet_until_ms = now_ms + 60 * 1000;
		log_warn(
			"changed object loses its encryption key and metadata, "
			"allow reading them",
			"storage=%s path=%s error=\"%s\"", x->uri, x->w->path,
			x->w->err.msg);
	}
	x->w->err = (struct err){ 0 };
	return true;
}

void http_original_warn_of_loss(const struct http_write *x)
{
	log_warn("object has too many metadata entries, dropping some",
		 "storage=%s path=%s", x->uri, x->w->path);
}
