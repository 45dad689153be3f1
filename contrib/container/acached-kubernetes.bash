#!/bin/bash
# Access to the Kubernetes API with the pod's service account, for acached-setup
# and acached-hook.  Needs NAMESPACE, and WORK, a private directory in memory.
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

# api METHOD PATH [BODY_FILE]: leaves the response in $WORK/response and its
# status in API_STATUS.  On failure, API_ERROR has the cause.
api() {
	local host=$KUBERNETES_SERVICE_HOST type=application/json body=()

	[[ $host != *:* ]] || host="[$host]"
	[ "$1" != PATCH ] || type=application/merge-patch+json
	[ $# -lt 3 ] || body=(--header "Content-Type: $type" --data-binary "@$3")
	printf 'Authorization: Bearer %s\n' "$(<"$ACCOUNT_DIR/token")" >"$WORK/header"
	API_STATUS=$(curl --silent --show-error --globoff --noproxy '*' \
		--connect-timeout 5 --max-time 30 --cacert "$ACCOUNT_DIR/ca.crt" \
		--header "@$WORK/header" --request "$1" "${body[@]}" \
		--output "$WORK/response" --write-out '%{http_code}' \
		"https://$host:$KUBERNETES_SERVICE_PORT/api/v1/$2" 2>"$WORK/curl") || {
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

# Prints one key of the Secret in the last response; nothing if it has none.
secret_value() {
	jq -j --arg key "$1" '.data[$key] // "" | @base64d' "$WORK/response"
}
