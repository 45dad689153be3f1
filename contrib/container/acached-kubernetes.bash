#!/bin/bash
# Access to the Kubernetes API with the pod's service account, for the scripts
# acached-*.  Needs NAMESPACE, and WORK, a private directory in memory.
# Secrets travel in files and pipes, never in arguments.

ACCOUNT_DIR=/var/run/secrets/kubernetes.io/serviceaccount

log() {
	printf '%s\n' "$*" >&2
}

die() {
	log "$*"
	# `kubectl describe pod` shows this file.
	{ printf '%s\n' "$*" >/dev/termination-log; } 2>/dev/null
	exit 1
}

# cluster ARGUMENT...: runs acached.  On failure, CLUSTER_ERROR has the cause.
cluster() {
	local status

	timeout "${TIMEOUT:-60}" acached "$@" >"$WORK/output" 2>"$WORK/errors"
	status=$?
	CLUSTER_ERROR=$(<"$WORK/errors")
	[ $status != 124 ] || CLUSTER_ERROR="acached $1 $2 timed out. $CLUSTER_ERROR"
	return $status
}

# api METHOD PATH [BODY_FILE]: leaves the response in $WORK/response and its
# status in API_STATUS.  On failure, API_ERROR has the cause.  A relative PATH
# is in the core group.
api() {
	local host=$KUBERNETES_SERVICE_HOST type=application/json body=() path=$2

	[[ $path == /* ]] || path=/api/v1/$path
	[[ $host != *:* ]] || host="[$host]"
	[ "$1" != PATCH ] || type=application/merge-patch+json
	[ $# -lt 3 ] || body=(--header "Content-Type: $type" --data-binary "@$3")
	printf 'Authorization: Bearer %s\n' "$(<"$ACCOUNT_DIR/token")" >"$WORK/header"
	API_STATUS=$(curl --silent --show-error --globoff --noproxy '*' \
		--connect-timeout 5 --max-time 30 --cacert "$ACCOUNT_DIR/ca.crt" \
		--header "@$WORK/header" --request "$1" "${body[@]}" \
		--header "Accept: ${API_ACCEPT:-application/json}" \
		--output "$WORK/response" --write-out '%{http_code}' \
		"https://$host:$KUBERNETES_SERVICE_PORT$path" 2>"$WORK/curl") || {
		API_STATUS=0
		API_ERROR="the Kubernetes API does not respond: $(<"$WORK/curl")"
		return 1
	}
	[[ $API_STATUS != 2* ]] || return 0
	# shellcheck disable=SC2034 # for the callers
	API_ERROR=$(jq -er .message "$WORK/response" 2>/dev/null) ||
		API_ERROR="the Kubernetes API answered with status $API_STATUS"
	return 1
}

# api_get KIND/NAME: an object in the pod's namespace.
api_get() {
	api GET "namespaces/$NAMESPACE/$1"
}

# api_get_daemonset COMPONENT
api_get_daemonset() {
	api GET "/apis/apps/v1/namespaces/$NAMESPACE/daemonsets/$FULL_NAME-$1"
}

# pod_warn NAMESPACE NAME UID REASON TEXT: gives the pod an event, unless it still
# has the same one.
pod_warn() {
	jq -n --arg namespace "$1" --arg name "$2" --arg uid "$3" --arg reason "$4" --arg text "$5" \
		--arg digest "$(sha256sum <<<"$*")" --arg source "${0##*/}" '(now | todate) as $now | {
		metadata: {name: "acached.\($digest[:32])"},
		involvedObject: {apiVersion: "v1", kind: "Pod", $name, $namespace, $uid},
		type: "Warning", $reason, message: $text[:1000], count: 1,
		source: {component: $source},
		firstTimestamp: $now, lastTimestamp: $now}' >"$WORK/request"
	api POST "namespaces/$1/events" "$WORK/request" || [ "$API_STATUS" = 409 ] ||
		log "cannot create an event for the pod $1/$2: $API_ERROR"
}

# Whether the node in the last response is cordoned, or an autoscaler is removing it.
node_is_leaving() {
	jq -e '.spec.unschedulable or .metadata.deletionTimestamp or any(.spec.taints[]?.key;
		IN("ToBeDeletedByClusterAutoscaler", "karpenter.sh/disrupted", "karpenter.sh/disruption"))' \
		"$WORK/response" >/dev/null
}

# Prints one key of the Secret in the last response; nothing if it has none.
secret_value() {
	jq -j --arg key "$1" '.data[$key] // "" | @base64d' "$WORK/response"
}
