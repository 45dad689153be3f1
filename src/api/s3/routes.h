/*
 * Routes an S3 request to its operation, and declares the handlers of all
 * operations.  The routing table is in routes.c.
 */
#pragma once

#include "api/s3/s3.h"

/* Returns NULL if no operation matches the request. */
const struct s3_operation *s3_route(const struct s3_request *s);

/* Lists the names of the query parameters for an error message.  Values are
 * omitted because they may be secrets. */
const char *s3_route_arguments(struct s3_request *s);

/* buckets.c */
void s3_list_buckets(struct s3_request *s);
void s3_head_bucket(struct s3_request *s);
void s3_create_bucket(struct s3_request *s);
void s3_delete_bucket(struct s3_request *s);
void s3_get_bucket_setting(struct s3_request *s);

/* get.c */
void s3_get_object(struct s3_request *s);
void s3_get_object_attributes(struct s3_request *s);

/* list.c */
void s3_list_objects(struct s3_request *s);

/* put.c */
void s3_put_object(struct s3_request *s);
void s3_copy_object(struct s3_request *s);

/* delete.c */
void s3_delete_object(struct s3_request *s);
void s3_delete_objects(struct s3_request *s);

/* multipart.c, complete.c and list_uploads.c */
void s3_create_multipart(struct s3_request *s);
void s3_upload_part(struct s3_request *s);
void s3_abort_multipart(struct s3_request *s);
void s3_complete_multipart(struct s3_request *s);
void s3_list_parts(struct s3_request *s);
void s3_list_uploads(struct s3_request *s);

/* tags.c and acl.c, for both objects and buckets */
void s3_get_tagging(struct s3_request *s);
void s3_put_tagging(struct s3_request *s);
void s3_delete_tagging(struct s3_request *s);
void s3_get_acl(struct s3_request *s);
void s3_put_acl(struct s3_request *s);
