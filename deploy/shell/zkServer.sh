#!/bin/sh
# The commands of Apache's zkServer.sh that make sense in a container.
set -eu

if [ "${1:-}" = --config ]; then
    export ZOO_CONF_DIR="$2"
    shift 2
elif [ -n "${ZOOCFGDIR:-}" ]; then
    export ZOO_CONF_DIR="$ZOOCFGDIR"
fi
command=${1:-}
case "${2:-}" in
    "") set -- ;;
    */*) set -- "$2" ;;
    *) set -- "$ZOO_CONF_DIR/$2" ;;
esac

case "$command" in
    start-foreground)
        exec /zabra container "$@"
        ;;
    status)
        /zabra ready --mode "$@" && exit 0
        # Scripts look for these words.
        echo "Error contacting service. It is probably not running."
        exit 1
        ;;
    version)
        exec /zabra --version
        ;;
    *)
        echo "usage: zkServer.sh [--config DIR] start-foreground|status|version [FILE]" >&2
        echo "To stop or restart the server, stop or restart its container." >&2
        exit 2
        ;;
esac
