#!/bin/sh
# Completes the files of the image with a shell in the directory $1, which has bin/busybox and bin/bash.
# The Dockerfile and `cargo xtask image --shell` both run it.
set -eu
source=$(dirname "$0")

mkdir -p "$1/etc" "$1/usr/bin" "$1/conf" "$1/logs" "$1/tmp"
cp "$source/docker-entrypoint.sh" "$1/"
cp "$source/nc" "$source/zkServer.sh" "$source/zkCli.sh" "$1/bin/"
cp "$source/passwd" "$source/group" "$1/etc/"
while read -r command; do
    ln -s busybox "$1/bin/$command"
done <"$source/commands.txt"
ln -s /bin/busybox "$1/usr/bin/env"
ln -s /zabra "$1/bin/zabra"

chmod 755 "$1/docker-entrypoint.sh" "$1/bin" "$1/bin/nc" "$1"/bin/zk*.sh "$1/etc" "$1/usr" "$1/usr/bin"
chmod 644 "$1/etc/passwd" "$1/etc/group"
# Charts write there as any user.
chmod 1777 "$1/conf" "$1/logs" "$1/tmp"
