# The guest's part of ./arm64: the store's turns, and then archive.sh.
# shellcheck shell=bash
. ./lib.sh

if [ "$BOOT" = 1 ]; then
  uname -a
  once "this is arm64 with pages of 16 kB" '[ "$(uname -m) $(getconf PAGESIZE)" = "aarch64 16384" ]'
  tar -C /stock -xf /stock/stores.tar
  for size in 4096 16384; do
    bash store-turn.sh /stock/stores/$size /stock/bin
  done
  tar -C /stock --sparse -cf /stock/stores.tar stores
  curl -fsS -T /stock/stores.tar 192.0.2.1
fi
. ./archive.sh
