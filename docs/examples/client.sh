#!/usr/bin/env bash
# A small Flotilla client that uses curl and jq. client.py has the same commands.
#
#     bash client.sh URLS put KEY VALUE
#     bash client.sh URLS increment KEY
#     bash client.sh URLS watch PREFIX
#     bash client.sh URLS lock NAME KEY    # holds the lock until it has written a line of stdin to KEY
#
# URLS is a comma-separated list, such as http://localhost:7001,http://localhost:7002. For a secure cluster, set
# FLOTILLA_TOKEN to a token and CURL_CA_BUNDLE to its ca.pem.
set -euo pipefail

IFS=, read -ra servers <<<"${1:-}" # The first one gets the requests.
files=$(mktemp -d)
trap 'rm -rf "$files"' EXIT

# The token is in a file, because other users of the machine could see it among curl's arguments.
touch "$files/common"
if [[ ${FLOTILLA_TOKEN:-} ]]; then echo "Authorization: Bearer $FLOTILLA_TOKEN" >>"$files/common"; fi

encode() { jq -rn --arg text "$1" '$text | @uri'; }
field() { jq -r "$1" "$files/body"; }
fail() { echo "$1" >&2; exit 1; }
# jq would silently replace the bytes that are not UTF-8.
check_text() { [[ $(jq -rn --arg text "$1." '$text') == "$1." ]] || fail 'Keys and values must be UTF-8.'; }

# next_server [SECONDS TO PAUSE]
next_server() {
  servers=("${servers[@]:1}" "${servers[0]}")
  sleep "${1:-1}"
}

# send PATH [CURL ARGUMENTS]: makes one attempt.
send() { curl -sS --connect-timeout 5 --path-as-is -H "@$files/common" "${servers[0]}$1" "${@:2}"; }

# request PATH [CURL ARGUMENTS]: leaves the response in $files, and sets $code to "ok" or the code of the error.
# A write is applied at most once, however many attempts it takes.
request() {
  local id status
  id=$(od -An -N16 -tx1 /dev/urandom | tr -d ' \n')
  for _ in {1..10}; do
    if status=$(send "$@" -H "Idempotency-Key: $id" -m 15 -o "$files/body" -D "$files/headers" -w '%{http_code}'); then
      if [[ $status == 2* ]]; then code=ok; return; fi
      # Stays empty if the error is transient, or is a proxy's.
      code=$(field 'select(.code == "lock_held" or (.retryable or .outcome == "unknown" | not)).code') || code=
      if [[ $code ]]; then return; fi
    fi
    next_server
  done
  fail 'Gave up. A write may have been applied.'
}

# expect [CODE]: exits unless the last request succeeded or failed with this code.
expect() { [[ $code == ok || $code == "${1:-}" ]] || fail "$code: $(field .detail)"; }

# put KEY VALUE [CURL ARGUMENTS]. Unlike -d, --data-raw does not read a file if the value starts with @.
put() {
  request "/v1/kv/$(encode "$1")" -X PUT --data-raw "$2" -H 'Content-Type: text/plain; charset=utf-8' "${@:3}"
}

# Compare-and-set: starts again if another client wrote first.
increment() {
  local value condition
  while :; do
    request "/v1/kv/$(encode "$1")"
    expect key_not_found
    value=1 condition='If-None-Match: *'
    if [[ $code == ok ]]; then
      value=$(field '. + 1')
      condition="If-Match: $(grep -i '^etag:' "$files/headers" | grep -o '".*"')"
    fi
    put "$1" "$value" -H "$condition"
    expect precondition_failed
    if [[ $code == ok ]]; then echo "$value"; return; fi
  done
}

# Prints the current entries, "synced", and then every change. After cursor_expired, discard them and start again.
watch() {
  local cursor='' line
  while :; do
    while read -r line; do
      case $(jq -r '.event // "end"' <<<"$line") in
        end) # The stream has ended with an error, or was refused.
          line=$(jq -r '.data // . | select(.retryable | not) | "\(.code): \(.detail)"' <<<"$line")
          if [[ $line ]]; then fail "$line"; fi
          break ;;
        bookmark) ;;
        *) jq -r '[.event, .data.key, .data.value | values] | join(" ")' <<<"$line" ;;
      esac
      cursor=$(jq -r .cursor <<<"$line")
    done < <(
      # Bookmarks keep a healthy stream above the speed limit. jq drops a line that was cut off.
      send "/v1/watch?initial=true&prefix=$(encode "$1")" -N -H 'Accept: application/x-ndjson' \
        -H "Last-Event-ID: $cursor" --speed-limit 1 --speed-time 15 | jq -c --unbuffered .
    )
    next_server
  done
}

# Renews the lease for as long as this script lives, and sends it SIGUSR1 if the lease is lost. The last attempt ends
# before the lease's 10 seconds do.
keep_alive() {
  local renewed_at=$SECONDS sent_at
  while ((SECONDS - renewed_at < 8)); do
    kill -0 $$ || return
    sent_at=$SECONDS
    # The short timeout leaves time for other nodes if this one is frozen.
    case $(send "/v1/leases/$lease/keepalive" -X POST -m 2 -o /dev/null -w '%{http_code}') in
      200) renewed_at=$sent_at; sleep 2 ;;
      401 | 403 | 404) break ;;
      *) next_server 0.2 ;;
    esac
  done
  kill -USR1 $$
}

lost() { fail 'The lock was lost, so nothing was written.'; }

lock() {
  local grant value
  request /v1/leases -d '{"ttl":"10s"}'
  expect
  lease=$(field .id)
  trap lost USR1
  keep_alive &>/dev/null &
  # Revoking the lease releases the lock. If that fails, the lease expires.
  trap 'set +e; { kill $!; send "/v1/leases/$lease" -X DELETE -m 5; } &>/dev/null; rm -rf "$files"' EXIT

  code=lock_held
  while [[ $code == lock_held ]]; do
    request "/v1/locks/$(encode "$1")" -d '{"lease":"'"$lease"'","wait":"2s","stay":true}'
  done
  expect
  grant=$(<"$files/body")
  echo "fencing token $(field .token)"

  LC_ALL=C IFS= read -r value || [[ $value ]] || fail 'There is no line to write.'
  check_text "$value"
  # A paused process learns of a loss too late, so the write itself checks that the lock is still held.
  trap '' USR1
  request /v1/txn -d "$(jq --arg key "$2" --arg value "$value" \
    '{compare: [{key, revision: .token}], "then": [{op: "put", key: $key, value: $value}]}' <<<"$grant")"
  expect
  [[ $(field .succeeded) == true ]] || lost
}

check_text "$*"
case "${2:-} $#" in
  'put 4') put "$3" "$4"; expect ;;
  'increment 3') increment "$3" ;;
  'watch 3') watch "$3" ;;
  'lock 4') lock "$3" "$4" ;;
  *) fail "$(sed -n '2,10s/^# \{0,1\}//p' "$0")" ;;
esac
