#!/bin/sh
# The path of the official image's entry point. zkServer.sh does its work when it starts the server.
exec "$@"
