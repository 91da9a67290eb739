#!/bin/sh
# Runs rustc with a crate identity that is the same in every checkout. Cargo derives `-C metadata` from the absolute path
# of dependencies outside the workspace, such as probe-common, and rustc puts it into the symbols of the object.
for argument; do
    shift
    case $argument in
    metadata=*) argument="metadata=$CARGO_PKG_NAME-$CARGO_PKG_VERSION" ;;
    esac
    set -- "$@" "$argument"
done
exec "$@"
