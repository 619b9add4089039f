#!/usr/bin/env bash
# Compares the chart's values with the running store, and prints each difference with its steps.
# It changes nothing. templates/_env.tpl sets the variables.
#   compare.sh member    asks this pod's server. The status is 0 if they match, or one of those below.
#   compare.sh hook      asks any member, and fails if they differ
set -uo pipefail
case ${1-} in
  member | hook) ;;
  -h | --help) echo "usage: compare.sh member|hook" && exit 0 ;;
  *) echo "compare.sh: unknown command '${1-}'; usage: compare.sh member|hook" >&2 && exit 1 ;;
esac
unset ETCDCTL_WRITE_OUT

readonly differs=3 unknown=4 differs_without_quorum=5
readonly hook_seconds=60
kubectl="kubectl -n $CHART_NAMESPACE"
ctl="$kubectl exec -it $CHART_NAME-0 -- pintlectl"
peer_scheme=${ETCD_INITIAL_ADVERTISE_PEER_URLS%%:*}
# The hook has no files of a member, so its template passes on what the founders have generated.
[[ ${CHART_GENERATED-} != *peer-key* ]] || peer_scheme=https
[[ ! -v CHART_PASSWORD ]] || export ETCDCTL_USER=root ETCDCTL_PASSWORD=$CHART_PASSWORD

fetch() { curl --silent --fail --noproxy '*' --connect-timeout 3 --max-time 10 "$@"; }

# Takes the members as JSON. Too few are no difference, because a pod is not ready until it votes.
compare_voters() {
  local url host name voters=0 extra=() moved=()
  for url in $(echo "$1" | tr '}' '\n' | sed -n '/"isLearner":true/d; s/.*"peerURLs":\["\([^"]*\)".*/\1/p' | sort); do
    host=${url#*://} && host=${host%:*} && name=${host%%.*} voters=$((voters + 1))
    if [[ $name != "$CHART_NAME"-[0-$((CHART_REPLICAS - 1))] ]]; then
      extra+=("$url")
    elif [[ $url != "$peer_scheme://$host:2380" || $name.$CHART_DOMAIN. != "${host%.}".* ]]; then
      moved+=("$url")
    fi
  done
  ((!${#extra[@]})) || echo "replicas is $CHART_REPLICAS, but the store has $voters voters. These get no pod: ${extra[*]}
  To keep them, run this, and upgrade with replicas=$((voters | 1)):
    $kubectl delete statefulset $CHART_NAME --cascade=orphan
  To shrink, remove each of them while the store has a quorum, and later delete its claim:
    $ctl member list
    $ctl member remove ID"
  ((!${#moved[@]})) || echo "The values give the peers $peer_scheme://*.$CHART_DOMAIN:2380, but the store has ${moved[*]}
  Uninstall, and install with the earlier clusterDomain, headlessServiceName and tls.peerSecret.
  If the store has never served, or you will restore a backup, uninstall and delete all its data instead:
    $kubectl delete pvc,configmap -l pintle/store=$CHART_NAME"
  ((!voters || voters >= CHART_REPLICAS)) || echo "replicas is $CHART_REPLICAS, but the number of voters is $voters. A pod with an empty volume adds itself."
  ((${#extra[@]} + ${#moved[@]} == 0))
}

# pintlectl has one exit status for all failures, so only etcd's fixed messages tell a refusal from an outage.
compare_login() {
  local answer
  answer=$(pintlectl auth status 2>&1 && pintlectl user get root 2>&1)
  case $answer in
    *'Status: false'*)
      [[ -v ETCDCTL_USER && ! -v CHART_PASSWORD ]] || return 0
      echo "auth.secret is set, but the store's authentication is off, so clients need no login.
  Remove that value, or give your clients users, and then run this with the Secret's password:
    $ctl user add root
    $ctl user grant-role root root
    $ctl auth enable" ;;
    *'Status: true'*'User: root'*) return 0 ;;
    *'etcdserver: authentication failed'* | *'etcdserver: permission denied'* | *'etcdserver: user name '*)
      echo "The store's authentication is on, but auth.secret does not give root's password.
  Set auth.secret to a Secret that has it. A pod reads the Secret only when it starts.
  To do without logins, run this as root, and leave auth.secret empty:
    $ctl auth disable" ;;
    *) echo "Cannot ask the store on port 2379: ${answer##*$'\n'}" && return $unknown ;;
  esac
  return $differs
}

# Takes a member's host. The peer port needs no login, but the NetworkPolicy closes it to the hook.
list_without_quorum() {
  local tls=()
  if [[ -v CHART_RUNNING_SCHEME ]]; then
    pintlectl member list --consistency=s -w json 2>/dev/null
  else
    [[ $peer_scheme == http ]] || tls=(--cacert "$ETCD_PEER_TRUSTED_CA_FILE" --cert "$ETCD_PEER_CERT_FILE" --key "$ETCD_PEER_KEY_FILE")
    fetch "${tls[@]}" "$peer_scheme://$1:2380/members"
  fi
}

# Takes a member's host and the URL of its metrics port.
compare() {
  local list result=0
  if ! fetch --output /dev/null "$2/readyz"; then
    # Wrong values may be why there is no quorum.
    compare_voters "$(list_without_quorum "$1")" || return $differs_without_quorum
    return $unknown
  fi
  compare_login || result=$?
  list=$(pintlectl member list -w json 2>/dev/null) || return $((result ? result : unknown))
  compare_voters "$list" || result=$differs
  return $result
}

# An upgrade may be what mends a store that is down, so without an answer the pods decide.
hook() {
  local round host report doubt=''
  for ((round = 0; SECONDS < hook_seconds; round++)); do
    host=$CHART_NAME-$((round % CHART_REPLICAS)).$CHART_DOMAIN
    report=$(ETCDCTL_ENDPOINTS=$CHART_RUNNING_SCHEME://$host:2379 compare "$host" "http://$host:2381")
    case $? in
      0) return 0 ;;
      "$differs") echo "$report" && return 1 ;;
      "$differs_without_quorum") doubt=$report ;;
    esac
    sleep 1
  done
  echo "${doubt:-The store does not answer. Each pod compares the values when it starts.}"
  [[ ! $doubt ]]
}

case ${1-} in
  member) compare "$ETCD_NAME.$CHART_DOMAIN" "${ETCD_LISTEN_METRICS_URLS%%,*}" ;;
  hook) hook ;;
esac
