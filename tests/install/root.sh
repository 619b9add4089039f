# What debian-13, arm64 and fresh-debian share: a Debian root with a clone of this tree, and steps by name.
# They are run as SCRIPT [STEP...], and set `steps` to all of their steps before they source this.
# The root is Debian 13, unless they set `suite`.
#
# PINTLE_ROOTS names a folder in which the roots and their builds are kept between runs.
# CMAKE_BUILD_PARALLEL_LEVEL and CTEST_PARALLEL_LEVEL are passed on.
# shellcheck shell=bash disable=SC2154 # the caller sets `steps`

if [ "$(id -u)" != 0 ] || ! hash mmdebstrap; then
  echo "skipped: needs the superuser and mmdebstrap"
  exit 77
fi
for step; do
  [[ " ${steps[*]} " == *" $step "* ]] || { echo "the steps are: ${steps[*]}" >&2 && exit 2; }
done
if [ -z "${PINTLE_ROOTS:-}" ]; then
  PINTLE_ROOTS=$(mktemp -d)
  trap 'rm -rf --one-file-system "$PINTLE_ROOTS"' EXIT
fi
mkdir -p "$PINTLE_ROOTS"
root=$(realpath "$PINTLE_ROOTS")/$(basename "$0")

make_root() {
  local mirror
  mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | sed -n 1p)
  rm -rf --one-file-system "$root.new"
  tools/quiet unshare --mount mmdebstrap --variant=apt --include="mount,passwd,sudo${ccache:+,ccache}" \
    --aptopt='Acquire::Languages "none"' --dpkgopt=force-unsafe-io \
    "${suite:-trixie}" "$root.new" "${mirror:-http://deb.debian.org/debian}"
  printf '#!/bin/sh\nexit 101\n' >"$root.new/usr/sbin/policy-rc.d" # packages start no service
  chmod +x "$root.new/usr/sbin/policy-rc.d"
  mv "$root.new" "$root"
}

# A checkout touches only the files that changed, so a kept build stays warm.
copy_tree() {
  local commit
  commit=$(git stash create) # with what is not committed yet
  git init -q "$root/src"
  git -C "$root/src" fetch -q "$PWD" "${commit:-HEAD}"
  git -C "$root/src" checkout -q --force --detach FETCH_HEAD
  cp /etc/hosts /etc/resolv.conf "$root/etc"
}

# Runs commands in the clone. The root is pivoted to, because runc cannot work in a chroot.
enter() { # commands, further options of unshare
  # shellcheck disable=SC2046 # each variable is a word of its own
  unshare --mount --pid --kill-child "${@:2}" sh -ec '
    mount --bind "$0" "$0"; cd "$0"
    mount -t proc proc proc; mount --rbind /sys sys; mount --rbind /dev dev
    pivot_root . mnt; /usr/bin/umount --lazy /mnt; cd /src
    "$@"' "$root" env -i HOME=/root LANG=C.UTF-8 PATH=/usr/sbin:/usr/bin \
    ${ccache:+CMAKE_C_COMPILER_LAUNCHER=ccache CCACHE_DEPEND=1} \
    $(env | grep -E '^(PINTLE_SEED|(CMAKE_BUILD|CTEST)_PARALLEL_LEVEL|https?_proxy)=') \
    bash -ec "$1" </dev/null
}

enter_offline() { enter "ip link set lo up; $1" --net; }

run_steps() {
  ccache=$(command -v ccache || true)
  [ -d "$root" ] || make_root
  copy_tree
  [ $# -gt 0 ] || set -- "${steps[@]}"
  for step; do
    printf '\n== %s (%d s)\n' "$step" $SECONDS
    "step_$step"
  done
  echo "passed: $*"
}
