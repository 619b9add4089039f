# Under a real systemd, the server and the name server run without root, and a flag that needs root gets it.
# shellcheck shell=bash
. ./lib.sh

status_at() { cat "/proc/$(ss -Hlntp sport = ":$1" | grep -om1 'pid=[0-9]*' | cut -d= -f2)/status"; }
is_confined() {
  [ "$(status_at "$1" | grep -cE '^(Cap...:.0{16}|NoNewPrivs:.1|Seccomp:.2|Uid:.[1-9].*)$')" = 8 ]
}

pintle-kube up || fail up
pintle-kube status
for port in 6443 2380 10053 10256; do
  once "port $port is served without privileges" "is_confined $port"
done
kubectl run web --image nginx:1 --port 80 --expose
check "a pod finds a Service" 'kubectl exec web -- timeout 20 wget -O- web'
once "its log can be read" 'kubectl logs web'
once "a backup is made" 'pintle-kube backup /root/backup'
for pid in $(pgrep -x pintle-kube); do
  echo "$(tr '\0' ' ' <"/proc/$pid/cmdline" | cut -d ' ' -f 2) $(grep ^Pss: "/proc/$pid/smaps_rollup")"
done

printf '%s\n' 'apiVersion: audit.k8s.io/v1' 'kind: Policy' 'rules: [{level: Metadata}]' >/root/policy.yaml
pintle-kube up --audit-policy-file=/root/policy.yaml --audit-log-path=/var/log/audit.log || fail audit
check "the audit log is written" 'test -s /var/log/audit.log'
check "status says why the server is root" 'pintle-kube status | grep "server runs as root"'
pintle-kube up --unset=audit-policy-file,audit-log-path || fail unset
once "it is confined again" 'is_confined 6443'
