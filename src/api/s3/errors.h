/* The S3 error codes that the gateway returns, with their HTTP statuses. */
#pragma once

#define S3_ERRORS(E)                                           \
	E(AccessControlListNotSupported, 400)                  \
	E(AccessDenied, 403)                                   \
	E(AuthorizationHeaderMalformed, 400)                   \
	E(AuthorizationQueryParametersError, 400)              \
	E(BadDigest, 400)                                      \
	E(BucketAlreadyExists, 409)                            \
	E(BucketAlreadyOwnedByYou, 409)                        \
	E(BucketNotEmpty, 409)                                 \
	E(ConditionalRequestConflict, 409)                     \
	E(EntityTooLarge, 400)                                 \
	E(EntityTooSmall, 400)                                 \
	E(IncompleteBody, 400)                                 \
	E(InsufficientStorage, 507)                            \
	E(InternalError, 500)                                  \
	E(InvalidAccessKeyId, 403)                             \
	E(InvalidArgument, 400)                                \
	E(InvalidBucketName, 400)                              \
	E(InvalidBucketState, 409)                             \
	E(InvalidDigest, 400)                                  \
	E(InvalidPart, 400)                                    \
	E(InvalidPartNumber, 416)                              \
	E(InvalidPartOrder, 400)                               \
	E(InvalidRange, 416)                                   \
	E(InvalidRequest, 400)                                 \
	E(InvalidStorageClass, 400)                            \
	E(InvalidTag, 400)                                     \
	E(KeyTooLongError, 400)                                \
	E(MalformedTrailerError, 400)                          \
	E(MalformedXML, 400)                                   \
	E(MaxMessageLengthExceeded, 400)                       \
	E(MetadataTooLarge, 400)                               \
	E(MethodNotAllowed, 405)                               \
	E(MissingContentLength, 411)                           \
	E(NoSuchBucket, 404)                                   \
	E(NoSuchBucketPolicy, 404)                             \
	E(NoSuchCORSConfiguration, 404)                        \
	E(NoSuchKey, 404)                                      \
	E(NoSuchLifecycleConfiguration, 404)                   \
	E(NoSuchPublicAccessBlockConfiguration, 404)           \
	E(NoSuchTagSet, 404)                                   \
	E(NoSuchUpload, 404)                                   \
	E(NoSuchVersion, 404)                                  \
	E(NoSuchWebsiteConfiguration, 404)                     \
	E(NotImplemented, 501)                                 \
	E(ObjectLockConfigurationNotFoundError, 404)           \
	E(OwnershipControlsNotFoundError, 404)                 \
	E(PathConflict, 409)                                   \
	E(PreconditionFailed, 412)                             \
	E(ReplicationConfigurationNotFoundError, 404)          \
	E(RequestTimeTooSkewed, 403)                           \
	E(ServerSideEncryptionConfigurationNotFoundError, 404) \
	E(ServiceUnavailable, 503)                             \
	E(SignatureDoesNotMatch, 403)                          \
	E(SlowDown, 503)                                       \
	E(XAmzContentSHA256Mismatch, 400)

enum s3_error {
	S3_NO_ERROR,
#define S3_ERROR_ENUM(name, status) S3_##name,
	S3_ERRORS(S3_ERROR_ENUM)
#undef S3_ERROR_ENUM
};

const char *s3_error_name(enum s3_error error);
unsigned s3_error_status(enum s3_error error);

/* Maps a negative error code from the cluster or api/files to an S3 error.
 * PathConflict is specific to acached: the path has a file where a directory is
 * needed, or vice versa. */
enum s3_error s3_error_of(int code);
