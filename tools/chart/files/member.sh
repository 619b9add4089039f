#!/usr/bin/env bash
# Starts a member in its pod. docs/decisions/0109-chart.md explains seeds, the marker and the hold.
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
kubectl="kubectl -n $CHART_NAMESPACE"
revision_bump=1000000000 # clients may remember revisions that a restore or a survivor lacks
recovery_minutes=10
token_seconds=86400 # use does not prolong a signed token, as it does a simple one
signed_tokens='"pintle/tokens": "signed"' # marks a store that is new to the chart
compression='"pintle/compress-values": "true"' # marks one that the chart has founded
names=() all_members='' last_said='' marker=''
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
  password=${ETCDCTL_PASSWORD-}
  if [[ -v ETCDCTL_PASSWORD && ! $password =~ ^[^[:space:]]+$ ]]; then
    fail "the password in auth.secret is empty, or has a space or a line end"
  fi
  unset "${!ETCD@}"
  export ETCDCTL_ENDPOINTS=unix://client:0 ETCDCTL_DIAL_TIMEOUT=1m ETCDCTL_COMMAND_TIMEOUT=1m
  pintle --data-dir empty --log-level error --listen-peer-urls unix://peer:0 \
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
  echo "$all_members ${CHART_RESTORE_URL-} ${CHART_RESTORE_FLAGS-} ${ETCDCTL_USER-}" | sha256sum | cut -c -12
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
      exec sleep infinity # the server reaps no children, so ending would leave a zombie
    fi
  done
}

# --- Tokens ---

# The first member's key wins, because the Secret is immutable. The volume's copy serves while the
# API server is down, and brings back a deleted Secret. The key is the text of the field, undecoded.
# The marker owns the Secret, so a later store with this name does not accept this one's tokens.
# A store whose marker does not ask for signed tokens keeps simple ones, because its clients may never log in again.
share_token_key() {
  local key secret=$CHART_NAME-token-key
  key=$(grep -sxE '.{64}' "$state/token-key") || true
  if ! read_marker 2>/dev/null; then
    : # only the volume's copy can serve
  elif [[ ! $key && $(marker_entry pintle/tokens) != signed ]]; then
    ask_api "$core/secrets/$secret?pretty=false"
    [[ $status != 404 ]] || return 0
  else
    apply Secret "$secret" "$ETCD_NAME" \
      "\"immutable\": true, \"data\": {\"key\": \"${key:-$(head -c 32 /dev/urandom | sha256sum | cut -c -64)}\"}" \
      "\"ownerReferences\": [{\"apiVersion\": \"v1\", \"kind\": \"ConfigMap\", \"name\": \"$marker_name\", \"uid\": \"$(marker_entry uid)\"}]"
    [[ $status != 4* ]] || ask_api "$core/secrets/$secret?pretty=false"
  fi
  if [[ $status == 20[01] && $answer =~ \"key\":\"([^\"]{64})\" ]]; then
    [[ $key == "${BASH_REMATCH[1]}" ]] || (umask 077 && echo "${BASH_REMATCH[1]}" >"$state/token-key") || true
    key=${BASH_REMATCH[1]}
  elif [[ ! $key ]]; then
    say "cannot get a key from the Secret $secret (HTTP status $status), so this member cannot share logins"
    return 1
  fi
  (umask 077 && echo "$key" >"$CHART_TOKEN_KEY")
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
  [[ ! -v CHART_TOKEN_KEY || -v ETCD_AUTH_TOKEN ]] || share_token_key || [[ -e $state/marked ]] || return 0
  [[ -v ETCD_COMPRESS_VALUES ]] || choose_compression
  rm -rf "$seed"
  is_remembered || echo "not ready: comparing the values with the store" >"$CHART_HOLD"
  compare_values &
  [[ -e $state/marked ]] || touch "$state/marked"
  ETCD_INITIAL_CLUSTER=$1 exec pintle
}

resume() {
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

prepare_founding() {
  local hash name founders=() missing=()
  hash=$(settings_hash)
  # Members with wrong names would never meet. A sole member serves all the same.
  if ((CHART_REPLICAS > 1)) && [[ $(name_fault) ]]; then
    say "waiting: $(name_fault)"
    return
  fi
  [[ $(seed_id) == "$hash"-* ]] || make_seed "$hash"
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
  else
    # A store that an image before 0.7 founds must not begin to compress with an upgrade.
    local marks=$signed_tokens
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
  read_marker || return 0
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
