#!/usr/bin/env bash
# Starts a member in its pod. docs/decisions/0109-chart.md explains seeds and the marker.
#   member.sh start      waits until this member may run, and becomes the server
#   member.sh recover    makes this member the only one of its cluster, if it restarts soon
# templates/_env.tpl sets the variables.
# shellcheck disable=SC2030,SC2031 # a subshell changes ETCDCTL_USER only for itself
set -euo pipefail

state=$CHART_VOLUME/.chart
seed=$state/seed
marker_name=$CHART_NAME-founded
client_scheme=${ETCD_ADVERTISE_CLIENT_URLS%%:*}
peer_scheme=${ETCD_INITIAL_ADVERTISE_PEER_URLS%%:*}
kubectl="kubectl -n $CHART_NAMESPACE"
revision_bump=1000000000 # clients may remember revisions that a restore or a survivor lacks
recovery_minutes=10
names=() all_members='' last_said=''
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

# Takes a query and curl's options. Sets `answer` and `status`, which is 0 without a whole answer.
ask_api() {
  local host=$KUBERNETES_SERVICE_HOST path=api/v1/namespaces/$CHART_NAMESPACE/configmaps/$marker_name
  [[ $host != *:* ]] || host=[$host]
  if answer=$(echo "Authorization: Bearer $(<"$CHART_ACCOUNT/token")" |
    fetch --header @- --cacert "$CHART_ACCOUNT/ca.crt" --user-agent pintle-chart \
      --write-out '%{http_code}' "${@:2}" "https://$host:$KUBERNETES_SERVICE_PORT/$path?$1"); then
    status=${answer: -3} answer=${answer%???}
  else
    answer="curl ended with status $?" status=0
  fi
}

# Sets `marker` to its JSON, or to nothing if it does not exist.
read_marker() {
  ask_api pretty=false
  case $status in
    200) marker=$answer ;;
    404) marker='' ;;
    *) say "waiting: cannot read the ConfigMap $marker_name: $answer" && return 1 ;;
  esac
}

# Takes a field manager and its fields. Those of other managers stay.
write_marker() {
  ask_api "fieldManager=$1" --request PATCH --header 'Content-Type: application/apply-patch+yaml' \
    --data "{\"apiVersion\": \"v1\", \"kind\": \"ConfigMap\", $2, \"metadata\":
      {\"name\": \"$marker_name\", \"labels\": {\"pintle/store\": \"$CHART_NAME\"}}}"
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
  TMPDIR=$seed pintleutl snapshot restore "${source[@]}" --data-dir "$seed/data" \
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
  (umask 077 && mkdir -p "$ETCD_DATA_DIR")
  mv -T "$seed/data/member" "$ETCD_DATA_DIR/member"
  sync "$ETCD_DATA_DIR" "$seed/data" "$CHART_VOLUME"
}

# --- The other members ---

# Sets `members` to the list of `peer`, as for --initial-cluster. Members from etcd may have
# shorter host names. A list with other hosts is another cluster's, reached by a stale address.
read_members() {
  local list name tls=() pattern='"peerURLs":\["(https?://([^:"]+):[0-9]+)"(.*)'
  if [[ $peer_scheme == https ]]; then
    tls=(--cacert "$ETCD_PEER_TRUSTED_CA_FILE" --cert "$ETCD_PEER_CERT_FILE" --key "$ETCD_PEER_KEY_FILE")
  fi
  list=$(fetch --fail --show-error "${tls[@]}" "$peer_scheme://$peer:2380/members") || return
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

# Sets `peer` to the host of a member that has a quorum.
find_ready_peer() {
  local name
  for name in "${names[@]}"; do
    peer=$name.$CHART_DOMAIN
    if fetch --fail --output /dev/null "http://$peer:2381/readyz"; then return; fi
  done
  return 1
}

# --- One round of the start. A step that returns is followed by another round. ---

# Takes the list of members. The marker is sealed by now.
serve() {
  rm -rf "$seed"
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
      pintleutl recover --from "$ETCD_DATA_DIR" --bump-revision $revision_bump || say "the recovery has failed"
    fi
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
  hash=$(echo "$all_members ${CHART_RESTORE_URL-} ${CHART_RESTORE_FLAGS-} ${ETCDCTL_USER-}" | sha256sum)
  hash=${hash::12}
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
    write_marker founders "\"immutable\": true, \"data\": {\"founders\": \"${founders[*]}\"}" || true
  fi
}

await_quorum() {
  say "waiting: this volume is empty, the cluster was founded before, and no member has a quorum.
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
  touch "$state/recover"
  say "To recover, restart this member within $recovery_minutes minutes: $kubectl delete pod $ETCD_NAME"
}

case ${1-} in
  start) start ;;
  recover) request_recovery ;;
  *) fail "usage: member.sh start|recover" ;;
esac
