# shellcheck shell=bash
# The help and the refusal of unknown arguments, for the bash scripts in tools. A script sources this
# file, and checks its arguments before it does anything else. Only builtins are used, because
# tools/setup runs on machines that have little else.

# Prints the script's leading comment and exits, if one of the arguments asks for help.
# Call it before the script changes its directory, because $0 may be a relative path.
help_if_asked() {
  local word line
  for word; do
    [[ $word == -h || $word == --help ]] || continue
    while IFS= read -r line && [[ $line == '#'* ]]; do
      [[ $line == '#!'* ]] || printf '%s\n' "${line:2}"
    done <"$0"
    exit 0
  done
}

# Exits with status 2, as Python's argparse does for a wrong argument.
refuse() { # reason
  echo "$0: $1; see $0 --help" >&2
  exit 2
}

# Refuses each argument that is not a group of tools/packages. Call it in the top folder.
require_groups() {
  local group
  for group; do
    [[ $'\n'$(<tools/packages) == *$'\n'"# $group"$'\n'* && $group != *' '* ]] ||
      refuse "unknown group '$group'"
  done
}
