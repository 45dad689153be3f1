apiVersion: v2
name: acached
description: A distributed cache between training jobs and their storage, with a CSI driver
type: application
version: 0.11.0
appVersion: 0.11.0
kubeVersion: ">=1.26.0-0"
keywords: [cache, csi, fuse, s3]
