#!/bin/sh
# Runs `zabra shell` with the options of Apache's zkCli.sh.
set -eu

server=localhost:2181
options=
while :; do
    case "${1:-}" in
        -server) server=$2; shift ;;
        -timeout) options="$options --timeout $((($2 + 999) / 1000))"; shift ;;
        -r) options="$options --allow-read-only" ;;
        -waitforconnection) ;;
        *) break ;;
    esac
    shift
done

# With --server, the shell does not log in as the superuser. Neither does Apache's.
# shellcheck disable=SC2086
exec /zabra shell --server "$server" $options "$@"
