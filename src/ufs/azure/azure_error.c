/*
 * The tables that map Azure's error codes to errno values and to advice for
 * the user.
 */
#include "ufs/azure/azure_error.h"

#include <errno.h>
#include <string.h>

#include "ufs/http/http_answer.h"

#define GIVE_CREDENTIALS                                               \
	"the container is not public: set azure.key or azure.sas, or " \
	"configure an identity"
#define CHECK_ENDPOINT \
	"check azure.endpoint; for an emulator it must end in /ACCOUNT"

static const struct known_reason {
	const char *reason;
	int code;
	const char *advice; /* or NULL */
} known[] = {
	{ "BlobNotFound", -ENOENT, NULL },
	{ "PathNotFound", -ENOENT, NULL },
	{ "ContainerNotFound", -EIO, "check the container's name" },
	{ "FilesystemNotFound", -EIO, "check the container's name" },
	{ "InvalidResourceName", -EIO, "check the container's name" },
	{ "BlobArchived", -EACCES, "the blob is archived: rehydrate it first" },
	{ "BlobBeingRehydrated", -EACCES,
	  "the blob is still being rehydrated" },
	{ "BlobUsesCustomerSpecifiedEncryption", -EACCES,
	  "blobs encrypted with a customer-provided key are not supported" },
	{ "AccountIsDisabled", -EACCES, "check the account's subscription" },
	{ "AccountRequiresHttps", -EIO, "use abfss:// or wasbs://" },
	{ "AuthorizationProtocolMismatch", -EACCES,
	  "the SAS requires TLS: use abfss:// or wasbs://" },
	{ "AuthorizationSourceIPMismatch", -EACCES,
	  "the SAS must allow the address of every master and worker" },
	{ "KeyBasedAuthenticationNotPermitted", -EACCES,
	  "the account does not allow shared keys: use an identity" },
	{ "PublicAccessNotPermitted", -EACCES, GIVE_CREDENTIALS },
};

static const char *advice_for_access_error(enum azure_auth auth, int status)
{
	switch (auth) {
	case AZURE_ANONYMOUS:
		return GIVE_CREDENTIALS;
	case AZURE_KEY:
		return "check azure.key and the account name";
	case AZURE_SAS:
		return "check azure.sas: it must not have expired, and must "
		       "allow reading and listing (sp=rl) this container";
	default:
		return status == 401 ? "check that the identity belongs to the "
				       "account's tenant"
				     : "check that the identity has the role "
				       "Storage Blob Data Reader";
	}
}

static struct known_reason meaning_of(enum azure_auth auth, int status,
				      const char *reason)
{
	struct known_reason m = { reason, http_status_code(status), NULL };
	size_t i;

	for (i = 0; i < ARRAY_SIZE(known); i++)
		if (strcmp(reason, known[i].reason) == 0)
			return known[i];
	/* Azure hides private containers from anonymous requests. */
	if (auth == AZURE_ANONYMOUS && strcmp(reason, "ResourceNotFound") == 0)
		m.code = -EACCES;
	if (m.code == -EACCES) {
		m.advice = advice_for_access_error(auth, status);
	} else if (status <= 404) {
		m.code = -EIO;
		m.advice = CHECK_ENDPOINT;
	}
	return m;
}

int azure_error(enum azure_auth auth, int status, const char *reason,
		struct err *err)
{
	const struct known_reason m = meaning_of(auth, status, reason);
	const bool firewall = strcmp(reason, "AuthorizationFailure") == 0;

	return err_set(err, m.code, "%d%s%s%s%s%s", status,
		       reason[0] ? " " : "", reason, m.advice ? "; " : "",
		       m.advice ? m.advice : "",
		       firewall ? "; the account's firewall must admit every "
				  "master and worker"
				: "");
}

int azure_write_error(enum azure_auth auth, const char *reason, int code,
		      struct err *err)
{
	static const struct known_reason of_writes[] = {
		{ "DirectoryIsNotEmpty", -ENOTEMPTY,
		  "the directory is not empty" },
		{ "PathConflict", -ENOTDIR,
		  "a file and a directory would have the same name" },
		{ "SnapshotsPresent", -EBUSY,
		  "delete the blob's snapshots first" },
		{ "LeaseIdMissing", -EBUSY,
		  "another program holds a lease on the blob" },
		{ "PendingCopyOperation", -EBUSY,
		  "a copy to the blob is in progress" },
		{ "InvalidBlobType", ERR_REFUSED,
		  "only block blobs can be replaced" },
		{ "InvalidBlobOrBlock", -EIO,
		  "another program is uploading to this name; let it finish, "
		  "or delete the blob" },
		{ "BlobArchived", ERR_REFUSED,
		  "the blob is archived: rehydrate it first" },
		{ "BlobImmutableDueToLegalHold", ERR_REFUSED,
		  "a legal hold protects the blob" },
		{ "BlobUsesCustomerSpecifiedEncryption", ERR_REFUSED,
		  "blobs encrypted with a customer-provided key are not "
		  "supported" },
		{ "RequestBodyTooLarge", -EFBIG,
		  "the file is too large for a blob" },
		{ "PathIsTooDeep", -ENAMETOOLONG,
		  "move it to a path with fewer directories" },
		{ "BlobImmutableDueToPolicy", ERR_REFUSED,
		  "an immutability policy protects the blob" },
	};
	size_t i;

	for (i = 0; i < ARRAY_SIZE(of_writes); i++)
		if (strcmp(reason, of_writes[i].reason) == 0)
			return err_set(err, of_writes[i].code, "%s; %s", reason,
				       of_writes[i].advice);
	if (code != -EACCES || auth == AZURE_KEY || auth == AZURE_ANONYMOUS)
		return code;
	return err_set(err, code, "%s; writing needs %s", err->msg,
		       auth == AZURE_SAS
			       ? "a SAS with sp=rcwdl"
			       : "the role Storage Blob Data Contributor");
}
