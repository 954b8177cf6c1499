#!/bin/sh
# Stands in for kubectl. Objects and ports are files in the working directory.
echo "$*" >> calls
# A test can add commands.
[ -e more ] && . ./more
case "$1 $2 $3" in
"auth whoami"*) [ ! -e no-whoami ] && printf jane@example.com ;;
zk*) shift; exec "$PLUGIN" --timeout=60 "$@" ;;
config*) echo current ;;
"get zookeeperclusters.zookeeper.ensemble.dev --"*) cat clusters ;;
"get zookeeperclusters.zookeeper.ensemble.dev demo") cat cluster ;;
"get pods"*=operator) cat operators ;;
"get pods"*) cat pods 2>/dev/null || echo '{"items": []}' ;;
"get lease/"* | "get events"*) cat "${2%/*}" ;;
logs*) cat "$2.${3#--container=}.log" ;;
"get secret/"*) cat "${2#secret/}" ;;
port-forward*)
    [ -e forbidden ] &&
        { echo 'error: pods "a" is forbidden: User "b" cannot create resource "pods/portforward"' >&2; exit 1; }
    port=$(cat "${2#pod/}$3" 2>/dev/null) ||
        { printf 'E1229 03:15:33 a log line\nerror: pod is not running\n' >&2; exit 1; }
    # As behind a wrapper, the forwarder is not the process that the plugin started.
    sleep 600 &
    echo $! >> forwarders
    echo "Forwarding from 127.0.0.1:$port -> ${3#:}"
    wait
    ;;
*) echo "Error from server (NotFound): $3 not found" >&2; exit 1 ;;
esac
