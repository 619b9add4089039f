# One turn on a store's folder, which hosts with different page sizes pass to each other.
#   bash store-turn.sh FOLDER PROGRAMS [EMULATOR...]
# It checks what the last turn has left, writes, and kills the member while a client writes.
# FOLDER/expected has the acknowledged pairs, and FOLDER/hash a revision and its hash.
# shellcheck shell=bash
set -euo pipefail
folder=$1 programs=$2 emulator=("${@:3}") member='' turn=$SRANDOM

fail() { echo "FAILED: $folder: $*" && tail -n 20 log && exit 1; }
run() { "${emulator[@]}" "$programs/$1" "${@:2}"; }
ctl() { run pintlectl --dial-timeout 90s --command-timeout 90s "$@"; }
put() { printf %s "$2" | ctl put "$1" >/dev/null && printf '%s\t%s\n' "$1" "$2" >>expected; }
hash_at() { ctl endpoint hashkv --rev "$1" -w json | grep -oE '"hash": ?[0-9]+'; }

start() { # DATA
  : >log
  "${emulator[@]}" "$programs/pintle" --data-dir "$1" >>log 2>&1 &
  member=$!
  local end=$((SECONDS + 180))
  until grep -q 'ready to serve client requests' log; do
    { kill -0 $member && [ $SECONDS -lt $end ]; } || fail "the member does not start"
    sleep 0.5
  done
}

stop() { # SIGNAL
  kill "-$1" $member
  wait $member 2>/dev/null || true
  member=''
  # A store that does not open is rebuilt from the log, which must not pass for success.
  ! grep -iE 'damage|corrupt|set aside|rebuil' log || fail "the member has repaired its data"
}

compare() { # WHEN
  local revision hash
  ctl get --prefix '' | paste - - | sort >found
  [ -z "$(sort expected | comm -23 - found)" ] || fail "writes are missing $1"
  read -r revision hash <./hash
  [ "$(hash_at "$revision")" = "$hash" ] || fail "the hash differs $1"
  echo "ok: $(basename "$folder") has its $(wc -l <expected) writes $1"
}

# The values fill leaves and overflow pages of each size. Their bytes are negative in a signed char.
write() {
  local size revision
  for size in 1 900 1100 3000 3500 3900 4200 9000 70000; do
    put "é$turn-$size" "$(printf "%${size}s" '' | sed 's/ /ÿ/g')"
  done
  revision=$(ctl get none -w json | grep -oP '"revision": ?\K\d+')
  echo "$revision $(hash_at "$revision")" >./hash
}

kill_under_load() {
  local n=0 writer
  set -m # the writer and its client get a process group
  while put "load$turn-$((n += 1))" value; do :; done 2>/dev/null &
  writer=$!
  set +m
  until grep -q "^load$turn-5" expected; do
    kill -0 $writer || fail "a write has failed"
    sleep 0.1
  done
  stop KILL
  kill -- -$writer 2>/dev/null || true
  wait $writer 2>/dev/null || true
}

# These write a new file, with this host's page size. The next turn still gets the old one.
check_rewrites() {
  cp -a data copy
  start copy
  compare "after kill -9"
  ctl defrag >/dev/null
  compare "after a defragmentation"
  ctl snapshot save snapshot >/dev/null 2>>log
  stop TERM
  run pintleutl snapshot restore snapshot --data-dir restored >>log 2>&1
  start restored
  compare "after a restore"
  stop TERM
  rm -r copy restored snapshot
}

trap '[ -z "$member" ] || kill -KILL $member' EXIT
export LC_ALL=C
ulimit -v $((400 << 20)) # less than a kernel with addresses of 39 bits offers
mkdir -p "$folder"
cd "$folder"
start data
[ ! -e expected ] || compare "from the other host"
write
stop TERM # now these writes are in the store's pages, and not only in the log
start data
kill_under_load
find data -size +8M -exec fallocate --dig-holes {} \; # so that copies leave out the reserved space
check_rewrites
