#!/usr/bin/env bash
# Starts a member in its pod. tools/chart/README.md explains seeds, the marker and the hold.
#   member.sh start      waits until this member may run, and becomes the server
#   member.sh recover    makes this member the only one of its cluster, if it restarts soon
#   member.sh accept     lets the pods become ready although their values differ from the store
# templates/_env.tpl sets the variables.
# shellcheck disable=SC2030,SC2031 # a subshell changes ETCDCTL_USER only for itself
set -euo pipefail
case ${1-} in
  start | recover | accept) ;;
  -h | --help) echo "usage: member.sh start|recover|accept" && exit 0 ;;
  *) echo "member.sh: unknown command '${1-}'; usage: member.sh start|recover|accept" >&2 && exit 1 ;;
esac

state=$CHART_VOLUME/.chart
seed=$state/seed
marker_name=$CHART_NAME-founded
core=api/v1/namespaces/$CHART_NAMESPACE
client_scheme=${ETCD_ADVERTISE_CLIENT_URLS%%:*}
peer_scheme=${ETCD_INITIAL_ADVERTISE_PEER_URLS%%:*}
given_peer_scheme=$peer_scheme
signs_tokens=true
[[ ! -v ETCD_AUTH_TOKEN ]] || signs_tokens=''
kubectl="kubectl -n $CHART_NAMESPACE"
revision_bump=1000000000 # clients may remember revisions that a restore or a survivor lacks
recovery_minutes=10
token_seconds=86400 # use does not prolong a signed token, as it does a simple one
signed_tokens='"pintle/tokens": "signed"' # marks a store that is new to the chart
compression='"pintle/compress-values": "true"' # marks one that the chart has founded
generated='' # what the founders have generated: "password", "peer-key", both or nothing
names=() all_members='' last_said='' marker='' password='' peer_key=''
for ((i = 0; i < CHART_REPLICAS; i++)); do
  names+=("$CHART_NAME-$i")
  all_members+=${all_members:+,}$CHART_NAME-$i=$peer_scheme://$CHART_NAME-$i.$CHART_DOMAIN:2380
done

say() {
  [[ $* == "$last_said" ]] || echo "chart: $*" >&2
  last_said=$*
}

fail() {
  say "$@"
  exit 1
}

fetch() { curl --silent --noproxy '*' --connect-timeout 3 --max-time 10 "$@"; }

# --- The marker ---

# Takes a path and curl's options. Sets `answer` and `status`, which is 0 without a whole answer.
ask_api() {
  local host=$KUBERNETES_SERVICE_HOST
  [[ $host != *:* ]] || host=[$host]
  if answer=$(echo "Authorization: Bearer $(<"$CHART_ACCOUNT/token")" |
    fetch --header @- --cacert "$CHART_ACCOUNT/ca.crt" --user-agent pintle-chart \
      --write-out '%{http_code}' "${@:2}" "https://$host:$KUBERNETES_SERVICE_PORT/$1"); then
    status=${answer: -3} answer=${answer%???}
  else
    answer="curl ended with status $?" status=0
  fi
}

# Sets `marker` to its JSON, or to nothing if it does not exist.
read_marker() {
  ask_api "$core/configmaps/$marker_name?pretty=false"
  case $status in
    200) marker=$answer ;;
    404) marker='' ;;
    *) say "waiting: cannot read the ConfigMap $marker_name: $answer" && return 1 ;;
  esac
}

# Takes a kind, a name, a field manager, its fields and further metadata. Those of other managers stay.
apply() {
  ask_api "$core/${1,,}s/$2?pretty=false&fieldManager=$3" --request PATCH \
    --header 'Content-Type: application/apply-patch+yaml' --data @/dev/fd/3 3<<<"{\"apiVersion\": \"v1\", \"kind\": \"$1\", $4,
      \"metadata\": {\"name\": \"$2\", \"labels\": {\"pintle/store\": \"$CHART_NAME\"}${5:+, $5}}}"
}

write_marker() {
  apply ConfigMap "$marker_name" "$@"
  [[ $status == 20[01] ]] || { say "cannot write the ConfigMap $marker_name: $answer" && return 1; }
}

marker_entry() { [[ ! $marker =~ \"$1\":\"([^\"]*)\" ]] || echo "${BASH_REMATCH[1]}"; }
is_sealed() { [[ $marker == *'"immutable":true'* ]]; }
forbid_founding() { write_marker existing '"immutable": true'; }

# --- The volume ---

# Takes a path and a line. After a crash, the file has its old content or the new one.
save() (
  umask 077
  [[ ! -f $1 || $(<"$1") != "$2" ]] || return 0
  echo "$2" >"$1.new" && sync "$1.new" && mv "${@:3}" "$1.new" "$1" && sync "${1%/*}"
)

# A log, a store or an interrupted conversion, of Pintle or of etcd. The server judges their state.
has_data() {
  local path
  for path in "$ETCD_DATA_DIR"/{member/wal/*.seg,member/wal/0*.wal,member/snap/{db,store.mdb},MOVING-*}; do
    [[ ! -f $path ]] || return 0
  done
  return 1
}

# The server listens only on sockets in the seed's folder, so no client sees it without a password.
save_empty_snapshot() (
  cd "$seed"
  password=${ETCDCTL_PASSWORD-$password}
  if [[ (-v ETCDCTL_PASSWORD || $generated == *password*) && ! $password =~ ^[^[:space:]]+$ ]]; then
    fail "root's password in the Secret is empty, or has a space or a line end"
  fi
  # A generated password is too long to guess, and a slow hash would let logins time out on a busy node.
  local cost=()
  [[ -v ETCDCTL_PASSWORD || ! $password =~ ^[0-9a-f]{48}$ ]] || cost=(--bcrypt-cost 4)
  unset "${!ETCD@}" PINTLE_USER_FILE
  export ETCDCTL_ENDPOINTS=unix://client:0 ETCDCTL_DIAL_TIMEOUT=1m ETCDCTL_COMMAND_TIMEOUT=1m
  pintle --data-dir empty --log-level error "${cost[@]}" --listen-peer-urls unix://peer:0 \
    --listen-client-urls unix://client:0 --advertise-client-urls unix://client:0 &
  trap 'kill $!; wait' EXIT
  until [[ -S client:0 ]]; do
    kill -0 $!
    sleep 0.1
  done
  if [[ $password ]]; then
    echo "$password" | pintlectl user add root --interactive=false
    pintlectl role add root
    pintlectl user grant-role root root
    pintlectl auth enable
    export ETCDCTL_USER=root ETCDCTL_PASSWORD=$password
  fi
  pintlectl snapshot save empty.db
)

settings_hash() {
  local members=${all_members//=$peer_scheme:/=$given_peer_scheme:}
  echo "$members ${CHART_RESTORE_URL-} ${CHART_RESTORE_FLAGS-} ${ETCDCTL_USER-}${CHART_GENERATE-}" | sha256sum | cut -c -12
}

# Takes the hash of the settings. The id comes last, so only a whole seed has one.
make_seed() {
  local source=("$seed/empty.db")
  rm -f "$seed/id"
  rm -rf "$seed"
  mkdir "$seed"
  if [[ -v CHART_RESTORE_URL ]]; then
    read -ra source <<<"${CHART_RESTORE_FLAGS-} --mark-compacted --bump-revision=$revision_bump"
    source+=("$CHART_RESTORE_URL" ${CHART_RESTORE_IDENTITY:+"--identity=$CHART_RESTORE_IDENTITY"})
  else
    save_empty_snapshot
  fi
  # An image before 0.7 ignores the variable, where it would refuse the flag.
  ETCD_COMPRESS_VALUES=${ETCD_COMPRESS_VALUES-true} TMPDIR=$seed \
    pintleutl snapshot restore "${source[@]}" --data-dir "$seed/data" \
    --name "$ETCD_NAME" --initial-cluster "$all_members" \
    --initial-advertise-peer-urls "$ETCD_INITIAL_ADVERTISE_PEER_URLS"
  echo "$1-$(</proc/sys/kernel/random/uuid)" >"$seed/id.new"
  sync "$seed/id.new"
  mv "$seed/id.new" "$seed/id"
  sync "$seed" "$state" "$CHART_VOLUME"
}

seed_id() { [[ ! -d $seed/data/member || ! -f $seed/id ]] || echo "$(<"$seed/id")"; }
is_founder() { [[ $(seed_id) && $(marker_entry founders) == *"$(seed_id)"* ]]; }

use_seed() {
  say "founding the cluster"
  if [[ ! -v CHART_RESTORE_URL && $(seed_id) == "$(settings_hash)"-* ]]; then remember "$CHART_VALUES"; fi
  (umask 077 && mkdir -p "$ETCD_DATA_DIR")
  mv -T "$seed/data/member" "$ETCD_DATA_DIR/member"
  sync "$ETCD_DATA_DIR" "$seed/data" "$CHART_VOLUME"
}

# --- The other members ---

# Prints nothing if this pod's name resolves.
name_fault() {
  getent hosts "$ETCD_NAME.$CHART_DOMAIN" >/dev/null ||
    echo "$ETCD_NAME.$CHART_DOMAIN does not resolve. If clusterDomain is wrong, uninstall, and install
  with the right one. This pod's resolver has: $(grep ^search /etc/resolv.conf)"
}

fetch_members() {
  local tls=()
  if [[ $peer_scheme == https ]]; then
    tls=(--cacert "$ETCD_PEER_TRUSTED_CA_FILE" --cert "$ETCD_PEER_CERT_FILE" --key "$ETCD_PEER_KEY_FILE")
  fi
  fetch --fail --show-error "${tls[@]}" "$peer_scheme://$peer:2380/members" 2>&1
}

# Sets `members` to the list of `peer`, as for --initial-cluster. Members from etcd may have
# shorter host names. A list with other hosts is another cluster's, reached by a stale address.
read_members() {
  local list name pattern='"peerURLs":\["(https?://([^:"]+):[0-9]+)"(.*)'
  list=$(fetch_members) || { say "waiting: cannot ask $peer on port 2380: $list" && return 1; }
  members=''
  while [[ $list =~ $pattern ]]; do
    name=${BASH_REMATCH[2]%%.*} list=${BASH_REMATCH[3]}
    if [[ $name.$CHART_DOMAIN. != "${BASH_REMATCH[2]%.}".* ]]; then
      say "waiting: $peer lists the member ${BASH_REMATCH[1]}, which is not in $CHART_DOMAIN"
      return 1
    fi
    members+=${members:+,}$name=${BASH_REMATCH[1]}
  done
  [[ $members ]]
}

# Sets `peer` to the host of a member that has a quorum. Sets `blocked` if one runs but port 2381 takes no connection.
find_ready_peer() {
  local name
  blocked=''
  for name in "${names[@]}"; do
    peer=$name.$CHART_DOMAIN
    case $(fetch --output /dev/null --write-out '%{http_code},%{num_connects}' "http://$peer:2381/readyz") in
      200,*) return 0 ;;
      000,0) ! fetch_members >/dev/null || blocked="cannot reach port 2381 of $peer, which runs. Open that port between the members." ;;
    esac
  done
  return 1
}

# --- The values. The pod does not become ready while the file CHART_HOLD exists. ---

# A full volume must not keep the server from starting.
remember() { echo "$1" >"$state/values" || true; }
is_remembered() { grep -qsxF -- "$CHART_VALUES" "$state/values"; }

# Takes the accepted values, and whether the store matches them. The templates read both.
publish() {
  write_marker 'values&force=true' '"immutable": true' "\"annotations\": {\"pintle/values\": \"$1\", \"pintle/matches\": \"$2\"}"
}

are_values_unchanged() {
  is_remembered || { read_marker 2>/dev/null && [[ $(marker_entry pintle/values) == "$CHART_VALUES" ]]; }
}

release_hold() {
  is_remembered || remember "$CHART_VALUES"
  rm -f "$CHART_HOLD"
}

# Runs beside the server until the store has answered and the pod is no longer held.
compare_values() {
  local report result matches shown='' round=0
  # The pause grows to ten seconds, because each round may cost the store some logins.
  while sleep $((++round < 45 ? 1 + round / 5 : 10)); do
    if [[ -e $CHART_HOLD ]] && are_values_unchanged; then release_hold; fi
    result=0 matches=true
    report=$(name_fault && bash "${0%/*}/compare.sh" member) || result=$? matches=false
    if $matches; then release_hold; fi
    if [[ -e $CHART_HOLD ]]; then
      report="not ready: ${report:-waiting for a quorum, to compare the values with the store}"
      echo "$report" >"$CHART_HOLD"
      [[ ! $marker || $(marker_entry pintle/values) ]] || publish none false || true
    else
      report=${report:+warning: $report}
    fi
    [[ ! $report || $report == "$shown" ]] || say "$report"
    shown=$report
    if [[ $result == [03] && ! -e $CHART_HOLD ]]; then
      until publish "$CHART_VALUES" $matches; do sleep 30; done
      # A new volume needs the marker and the Secrets, so the members bring back any that is deleted.
      while [[ $generated ]] && sleep 30; do { use_generated && share_token_key; } || true; done
      exec sleep infinity # the server reaps no children, so ending would leave a zombie
    fi
  done
}

# --- Secrets that the members make ---

# Takes the end of a Secret's name, and `new` if one may be made. Sets `secret` to its field, undecoded.
# The first member's value wins, because the Secret is immutable. The volume's copy serves while the
# API server is down, and brings back a deleted Secret. A copy that differs is set aside, because it
# may be the only one of this volume's password.
# The marker owns the keys, so that a later store with this name gets others. The password outlives
# the marker, because the backups need it.
share_secret() {
  local name=$CHART_NAME-$1 field=password owner='' content
  secret=$(cat "$state/$1" 2>/dev/null) || true
  if [[ $1 == *-key ]]; then
    field=key
    owner="\"ownerReferences\": [{\"apiVersion\": \"v1\", \"kind\": \"ConfigMap\", \"name\": \"$marker_name\", \"uid\": \"$(marker_entry uid)\"}]"
  fi
  if ((status)); then ask_api "$core/secrets/$name?pretty=false"; fi # it has just been asked for the marker
  if [[ $status == 404 && ($secret || ${2-} == new) && ($marker || ! $owner) ]]; then
    content="\"data\": {\"$field\": \"$secret\"}"
    [[ $secret ]] || content="\"stringData\": {\"$field\": \"$(head -c 32 /dev/urandom | sha256sum | cut -c -48)\"}"
    apply Secret "$name" "$ETCD_NAME" "\"immutable\": true, $content" "$owner"
    [[ $status != 4* ]] || ask_api "$core/secrets/$name?pretty=false"
  fi
  if [[ $status == 20[01] && $answer =~ \"$field\":\"([A-Za-z0-9+/=]+)\" ]]; then
    secret=${BASH_REMATCH[1]}
    save "$state/$1" "$secret" --backup=numbered || true
  fi
  [[ $secret ]]
}

# Takes the end of the Secret's name.
miss_secret() {
  say "cannot get the Secret $CHART_NAME-$1 (HTTP status $status). If it was deleted, a running member brings it back."
  return 1
}

# Takes base64, and sets `password`.
decode_password() {
  local digits=ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/ text=${1//=/}
  local at before bits=0 escapes=''
  for ((at = 0; at < ${#text}; at++)); do
    before=${digits%%"${text:at:1}"*}
    bits=$(((bits << 6 | ${#before}) & 0xffff))
    ((at % 4 == 0)) || printf -v escapes '%s\\x%02x' "$escapes" $((bits >> (6 - at % 4 * 2) & 0xff))
  done
  printf -v password %b "$escapes"
}

# Switches the peers' URLs and files to what `generated` says, unless the values bring a certificate.
choose_peer_scheme() {
  local scheme=http
  [[ $generated != *peer-key* ]] || scheme=https
  [[ $given_peer_scheme == http && $scheme != "$peer_scheme" ]] || return 0
  all_members=${all_members//=$peer_scheme:/=$scheme:}
  ETCD_INITIAL_ADVERTISE_PEER_URLS=${ETCD_INITIAL_ADVERTISE_PEER_URLS/$peer_scheme:/$scheme:}
  ETCD_LISTEN_PEER_URLS=${ETCD_LISTEN_PEER_URLS//$peer_scheme:/$scheme:}
  peer_scheme=$scheme
  # The CA signs only for members, and a name may still resolve to its pod's former address.
  local tls=(ETCD_PEER_{CERT,KEY}_FILE="$CHART_PEER_TLS/peer.pem" ETCD_PEER_TRUSTED_CA_FILE="$CHART_PEER_TLS/peer-ca.crt"
    ETCD_PEER_{CLIENT_CERT_AUTH,SKIP_CLIENT_SAN_VERIFICATION}"=true")
  if [[ $scheme == https ]]; then export "${tls[@]}"; else unset "${tls[@]%%=*}"; fi
}

# Reads the marker, and sets `generated`. A member with data follows the note on its volume, which
# serves while the API server is down, and brings the annotation back to a new marker.
learn_generated() {
  local note=$state/generated
  if has_data && [[ -s $note || -e $state/marked ]]; then
    generated=$(cat "$note" 2>/dev/null) || return 0 # it has served without
    if read_marker 2>/dev/null && [[ ! $(marker_entry pintle/generated) ]]; then
      write_marker generated '"immutable": true' "\"annotations\": {$signed_tokens, \"pintle/generated\": \"$generated\"}" || return 0
      marker=$answer
    fi
  else
    read_marker || return
    generated=$(marker_entry pintle/generated)
    if [[ $generated ]]; then save "$note" "$generated"; else rm -f "$note"; fi
  fi
}

# Prepares the login of pintlectl and the peer certificate, unless the values bring their own.
use_generated() {
  learn_generated || return
  choose_peer_scheme
  if [[ $generated != *password* || -v ETCDCTL_USER ]]; then
    rm -f "${PINTLE_USER_FILE-}"
  elif share_secret generated-password || miss_secret generated-password; then
    decode_password "$secret"
    save "$PINTLE_USER_FILE" "root:$password" || return
  else
    has_data || return # the server itself needs no password
  fi
  [[ $peer_scheme != "$given_peer_scheme" ]] || return 0
  share_secret generated-peer-key || miss_secret generated-peer-key || return
  [[ $secret != "$peer_key" ]] || return 0
  mkdir -p "$CHART_PEER_TLS" &&
    (cd "$CHART_PEER_TLS" && echo "$secret" | pintleutl peer-certificate "$ETCD_NAME.$CHART_DOMAIN") && peer_key=$secret
}

# A store whose marker does not ask for signed tokens keeps simple ones, because its clients may never log in again.
share_token_key() {
  local may=''
  [[ $signs_tokens && (-v ETCDCTL_USER || $generated == *password*) ]] || return 0
  read_marker 2>/dev/null || true
  [[ $(marker_entry pintle/tokens) != signed ]] || may=new
  if ! share_secret token-key $may; then
    [[ $status == 404 && ! $may ]] || miss_secret token-key
    return
  fi
  save "$CHART_TOKEN_KEY" "$secret" || return
  export ETCD_AUTH_TOKEN=jwt,sign-method=HS256,priv-key=$CHART_TOKEN_KEY,ttl=$((${ETCD_AUTH_TOKEN_TTL:-0} ? ETCD_AUTH_TOKEN_TTL : token_seconds))s
}

# --- Compression ---

# The volume's note serves while the API server is down, and outlives a deleted marker.
choose_compression() {
  local note=$state/compresses
  read_marker 2>/dev/null || true
  if [[ $(marker_entry pintle/compress-values) ]]; then
    touch "$note" || true
  elif [[ -e $note ]]; then
    write_marker compression '"immutable": true' "\"annotations\": {$compression}" || true
  else
    return 0
  fi
  export ETCD_COMPRESS_VALUES=true
}

# --- One round of the start. A step that returns is followed by another round. ---

# Takes the list of members. The marker is sealed by now.
serve() {
  # A member that has served before starts even without the API server.
  share_token_key || [[ -e $state/marked ]] || return 0
  [[ -v ETCD_COMPRESS_VALUES ]] || choose_compression
  rm -rf "$seed"
  is_remembered || echo "not ready: comparing the values with the store" >"$CHART_HOLD"
  compare_values &
  [[ -e $state/marked ]] || touch "$state/marked"
  ETCD_INITIAL_CLUSTER=$1 exec pintle
}

resume() {
  use_generated || return 0
  # A forgotten request must not split the cluster at some later outage.
  if [[ $(find "$state" -maxdepth 1 -name recover -mmin -$recovery_minutes) ]]; then
    rm "$state/recover"
    sync "$state"
    if find_ready_peer; then
      say "not recovering: $peer has a quorum"
    else
      # The store keeps its form, because a plain copy may not fit.
      (unset ETCD_COMPRESS_VALUES; pintleutl recover --from "$ETCD_DATA_DIR" --bump-revision $revision_bump) ||
        say "the recovery has failed"
    fi
  fi
  if [[ ! -e $state/marked ]]; then # the data may come from another chart
    read_marker && { is_sealed || write_marker tokens '"immutable": true' "\"annotations\": {$signed_tokens}"; } || return 0
  fi
  if forbid_founding || [[ -e $state/marked ]]; then serve "$all_members"; fi
}

join_peer() {
  read_members || return 0
  if ! is_sealed; then
    forbid_founding || true
  elif [[ ,$members == *",$ETCD_NAME="* ]]; then
    say "joining the cluster of $peer"
    serve "$members"
  else
    say "asking to be added: $(ETCDCTL_ENDPOINTS=$client_scheme://$peer:2379 pintlectl member add \
      "$ETCD_NAME" --promote --peer-urls "$ETCD_INITIAL_ADVERTISE_PEER_URLS" 2>&1)"
  fi
}

# Sets `password`, and `password_id` to the start of its Secret's uid, so that only seeds with the same
# password found a store. A restored store keeps its users, so it only takes a Secret that is left.
choose_password() {
  local may=new
  [[ ! -v CHART_RESTORE_URL ]] || may=''
  if share_secret generated-password $may && [[ $status == 20[01] && $answer =~ \"uid\":\"(.{8}) ]]; then
    password_id=${BASH_REMATCH[1]}
    decode_password "$secret"
  elif [[ $status == 404 && ! $may ]]; then
    generated=${generated#password} && generated=${generated# } password_id=none
  else
    miss_secret generated-password
  fi
}

prepare_founding() {
  local hash password_id name founders=() missing=()
  hash=$(settings_hash)
  # Members with wrong names would never meet. A sole member serves all the same.
  if ((CHART_REPLICAS > 1)) && [[ $(name_fault) ]]; then
    say "waiting: $(name_fault)"
    return
  fi
  generated=${CHART_GENERATE-} password=''
  if [[ $generated && $(pintleutl --help 2>&1) != *peer-certificate* ]]; then
    say "waiting: this image is too old to close a new store. Use the chart's own, or set auth.generate and tls.generatePeer to false."
    return
  fi
  if [[ $generated == *password* ]]; then
    choose_password || return 0
    hash+=-$password_id
  fi
  [[ $(seed_id) == "$hash"-* ]] || (choose_peer_scheme; make_seed "$hash")
  if [[ $(marker_entry "$ETCD_NAME") != "$(seed_id)" ]]; then
    write_marker "$ETCD_NAME" "\"data\": {\"$ETCD_NAME\": \"$(seed_id)\"}" || true
    return
  fi
  for name in "${names[@]}"; do
    founders+=("$(marker_entry "$name")")
    [[ ${founders[-1]} == "$hash"-* ]] || missing+=("$name")
  done
  if ((${#missing[@]})); then
    say "waiting for ${missing[*]}: a new cluster needs all pods, with empty volumes and the same values"
  elif [[ $generated != *peer-key* ]] || share_secret generated-peer-key new || miss_secret generated-peer-key; then
    local marks=$signed_tokens${generated:+", \"pintle/generated\": \"$generated\""}
    # A store that an image before 0.7 founds must not begin to compress with an upgrade.
    [[ $(pintle --help 2>&1) != *--compress-values* ]] || marks+=", $compression"
    write_marker founders "\"immutable\": true, \"data\": {\"founders\": \"${founders[*]}\"}" \
      "\"annotations\": {$marks}" || true
  fi
}

await_quorum() {
  say "waiting: this volume is empty, the cluster was founded before, and no member has a quorum.
  If other pods are ready, let this one reach them on ports 2379 to 2381.
  If the data is in claims with another name, uninstall, and correct persistence.claimName.
  If a majority still has its volumes, get those pods running. This member then repairs itself.
  If one is Pending because this pod has taken the node of its volume, make room:
    $kubectl delete pvc/$CHART_CLAIM pod/$ETCD_NAME
  If most volumes are lost for good, go on from a pod that has one. It may lack the last writes:
    $kubectl exec POD -- bash /chart/member.sh recover && $kubectl delete pod POD
  If all are lost, uninstall the release, run this, and install it with bootstrap=true and restore.url:
    $kubectl delete pvc,configmap -l pintle/store=$CHART_NAME"
}

start_blank() {
  local stray
  use_generated || return 0
  stray=$(find "$CHART_VOLUME" -path "$state" -prune -o -type d -name 'member*' -print -quit 2>/dev/null) || true
  if is_sealed && is_founder; then
    use_seed
    serve "$all_members"
  elif find_ready_peer; then
    join_peer
  elif [[ $blocked ]] && is_sealed; then
    say "waiting: $blocked"
  elif [[ $stray && $stray != "$ETCD_DATA_DIR"/member* ]]; then
    say "waiting: $ETCD_DATA_DIR has no data, but $stray exists. Check persistence.dataDir."
  elif is_sealed || [[ $stray || $CHART_BOOTSTRAP != true ]]; then
    await_quorum
  else
    prepare_founding
  fi
}

start() {
  trap exit TERM # the first process of a container has no default action
  mkdir -p "$state"
  while true; do
    if has_data; then
      resume
    elif [[ " ${names[*]} " == *" $ETCD_NAME "* ]]; then
      start_blank
    else
      say "waiting: the release has $CHART_REPLICAS members. Scale back, and change its value replicas."
    fi
    sleep 1
  done
}

# The server holds the directory's lock, so the work is left to the next start.
request_recovery() {
  has_data || fail "$ETCD_NAME has no data to recover from"
  use_generated
  if find_ready_peer; then fail "$peer has a quorum, so no recovery is needed"; fi
  [[ ! $blocked ]] || fail "$blocked"
  touch "$state/recover"
  say "To recover, restart this member within $recovery_minutes minutes: $kubectl delete pod $ETCD_NAME"
}

case ${1-} in
  start) start ;;
  recover) request_recovery ;;
  accept) publish "$CHART_VALUES" false ;;
esac
