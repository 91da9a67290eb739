#!/bin/sh
# Nextest lists the tests of a program through this script. Without root, it lists the tests that need root as ignored, so that
# nextest counts them as skipped: a test that has started can only pass or fail. In CI they run, and fail.
set -eu
"$@"
case " $* " in *" --ignored "*) ;; *) exit 0 ;; esac
if [ "$(id -u)" = 0 ] || [ "${CI-}" = true ]; then exit 0; fi

cd "$(dirname "$0")/../tests"
# Prints a pattern for each test of these files that has `require_root!` in its body.
require_root() {
  awk '
    FNR == 1 { module = FILENAME; sub(/^[^\/]*\//, "", module); sub(/\.rs$/, "", module); gsub(/\//, "::", module) }
    /^ *(pub )?fn / { name = $0; sub(/.*fn /, "", name); sub(/[(<].*/, "", name) }
    /^ *require_root!/ { print "^" module "::(.*::)?" name ": test$" }
  ' "$@"
}
case ${1##*/} in
  # All tests of these modules load eBPF programs.
  heartprobe_kernel-*) patterns='^(transmit::)?tests::' ;;
  heartprobe_tests-*) patterns=$(require_root $(find src -name '*.rs')) ;;
  e2e-*) patterns=$(require_root $(find e2e -name '*.rs')) ;;
  *) exit 0 ;;
esac
"$1" --list --format terse | grep -E "$patterns"
